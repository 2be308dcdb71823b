"""What a user does with claims while nothing fails."""

import json
import os
import signal

import kube
import pods
import sidecars
from harness.checks import expect, run
from harness.cluster import VOLUME
from stage import only_pid, page_objects, step

READ_ONLY = "Read-only file system"


def flags_of(path):
    return set(run("findmnt", "--noheadings", "--output=VFS-OPTIONS", path).split()[-1].split(","))


def stats_of(pod):
    summary = json.loads(kube.ask_kubelet("/stats/summary"))
    return next((volume for each in summary["pods"] if each["podRef"]["name"] == pod
                 for volume in each.get("volume", []) if volume["name"] == "data"), {})


def await_health(pod, abnormal):
    kube.eventually(lambda: expect(f"kubelet's health of the volume of {pod}", stats_of(pod).get("volumeHealthStats"),
                                   {"abnormal": abnormal}))


def first_claim(stage):
    kube.create(*page_objects("A claim"))
    directory = stage.mount.path / sidecars.provision("data")
    pods.await_running("app")
    pods.shell("app", "echo hello >/data/file")
    expect("the pod's file on the volume", (directory / "file").read_text(), "hello\n")
    expect("the size", pods.size_of("app"), 1 << 30)
    stage.follow("A claim", 1)
    sidecars.resize("data")
    kube.eventually(lambda: expect("the new size", pods.size_of("app"), 2 << 30))
    kube.delete("pod", "app")
    sidecars.delete("data")
    expect("the deleted claim's directory exists", directory.exists(), False)


def limits_and_stats(stage):
    directory = stage.claim("small")
    pods.start(pods.pod("filler", "small"))
    pods.expect_limit("filler", 8)
    kube.patch("pvc", "small", {"spec": {"resources": {"requests": {"storage": "16Mi"}}}})
    sidecars.resize("small")
    kube.eventually(lambda: pods.expect_limit("filler", 16))

    def usage():
        stats = stats_of("filler")
        expect("kubelet's capacity, used MiB and inodes", (stats.get("capacityBytes"), stats.get("usedBytes", 0) >> 20,
               stats.get("inodes", 0)), (16 << 20, 15, 0))
        expect("used and available bytes", stats["usedBytes"] + stats["availableBytes"], 16 << 20)

    kube.eventually(usage)
    await_health("filler", abnormal=False)
    daemon = only_pid("voldfs", directory.name)
    os.kill(daemon, signal.SIGSTOP)
    await_health("filler", abnormal=True)
    os.kill(daemon, signal.SIGCONT)
    await_health("filler", abnormal=False)
    expect("the restarts of the pod", pods.containers()["filler"]["restartCount"], 0)


def lost_limits(stage):
    for verb in ("disable", "enable"):
        stage.cluster.first.ctl("volume", "quota", VOLUME, verb)
    kube.eventually(lambda: expect("the limit is gone", pods.size_of("filler") > 16 << 20, True))
    stage.follow("Lost limits")
    kube.eventually(lambda: pods.expect_limit("filler", 16))
    kube.delete("pod", "filler")
    sidecars.delete("small")


def access_modes(stage):
    modes = {"once": "ReadWriteOnce", "alone": "ReadWriteOncePod", "readers": "ReadOnlyMany"}
    for name, mode in modes.items():
        (stage.claim(name, mode=mode) / "file").write_text(name)
    users = ("once-1", "once-2", "alone-1", "readers-1", "readers-2")
    pods.start(*(pods.pod(name, name[:-2]) for name in users))
    for name in users:
        expect(f"what {name} reads", pods.shell(name, "cat /data/file"), name[:-2])
    pods.shell("once-1", "echo shared >/data/file")
    expect("what the other pod reads", pods.shell("once-2", "cat /data/file"), "shared")
    pods.expect_error("readers-1", "touch /data/new", READ_ONLY)
    pods.shell("alone-1", "echo first >/data/file")
    kube.create(pods.pod("alone-2", "alone"))
    kube.eventually(lambda: expect("why the second pod waits", [
        each.get("reason") for each in kube.get("pod", "alone-2")["status"].get("conditions", [])], ["Unschedulable"]))
    kube.delete("pods", *users)
    pods.await_running("alone-2")
    expect("what the next pod reads", pods.shell("alone-2", "cat /data/file"), "first")
    kube.delete("pod", "alone-2")
    sidecars.delete(*modes)


def reader_mode_first(stage):
    claim = pods.claim("mixed", mode="ReadOnlyMany")
    claim["spec"]["accessModes"].append("ReadWriteMany")
    kube.create(claim)
    writer = pods.Writing("mixed", stage.mount.path / sidecars.provision("mixed") / "mixed")
    pods.start(pods.writer("mixed", "mixed"))
    writer.expect_unharmed()
    kube.delete("pod", "mixed")
    sidecars.delete("mixed")


def ways_to_mount(stage):
    kube.patch("storageclass", "voldfs", {"mountOptions": ["noexec", "connections=4"]})
    directory = stage.claim("ways")
    kube.patch("storageclass", "voldfs", {"mountOptions": None})
    directory.chmod(0o700)
    (directory / "old").touch()
    pods.start(pods.pod("member", "ways", runAsUser=1000, fsGroup=2000),
               pods.pod("reader", "ways", read_only=True, fsGroup=3000),
               pods.pod("part", "ways", mount={"subPath": "a/b"}))
    pods.shell("member", "touch /data/new")
    expect("groups and modes", pods.shell("member", "cd /data; stat -c '%n %g %a' . new old").splitlines(),
           [". 2000 2770", "new 2000 644", "old 0 644"])
    pods.shell("part", "echo below >/data/file")
    expect("what the reader sees of the subPath", pods.shell("reader", "cat /data/a/b/file"), "below")
    pods.expect_error("reader", "touch /data/other", READ_ONLY)
    for name, access in (("reader", "ro"), ("member", "rw")):
        expect(f"the flags that the node's mount for {name} lacks",
               {access, "nosuid", "nodev", "noexec"} - flags_of(pods.target(name)), set())
    pods.expect_error("member", "cp /bin/busybox /data/true; /data/true", "Permission denied")
    expect("the daemon with the class's option", only_pid("voldfs", "connections=4"),
           only_pid("voldfs", directory.name))
    kube.delete("pods", "member", "reader", "part")
    sidecars.delete("ways")


def claims(stage):
    with step("the page's claim is made, used, expanded and deleted"):
        first_claim(stage)
    with step("a limit holds and grows, and kubelet knows usage and health"):
        limits_and_stats(stage)
    with step("the page's command sets lost limits again"):
        lost_limits(stage)
    with step("all access modes"):
        access_modes(stage)
        reader_mode_first(stage)
    with step("fsGroup, subPath, read-only and mount options"):
        ways_to_mount(stage)
