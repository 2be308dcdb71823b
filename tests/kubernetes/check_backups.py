"""Claims are read from a snapshot and restored, and a directory is replaced under its pods."""

import shutil

import kube
import pods
import sidecars
from check_claims import READ_ONLY
from check_static import await_event, static
from harness.checks import expect
from stage import page_objects, step


def read_snapshot(stage, directory):
    path = directory.relative_to(stage.mount.path)
    volume, claim = static("monday", f"vol@monday/{path}")
    volume["spec"]["accessModes"] = claim["spec"]["accessModes"] = ["ReadOnlyMany"]
    kube.create(*static("mistaken", f"vol@monday/{path}#2"), pods.pod("mistaken", "mistaken"))
    pods.start(volume, claim, pods.pod("backup", "monday"),
               pods.pod("browser", "data", mount={"subPath": ".snaps/monday"}))
    for name in ("backup", "browser"):
        expect(f"what {name} reads", pods.shell(name, "cat /data/file"), "monday")
        pods.expect_error(name, "touch /data/new", READ_ONLY)
    await_event("mistaken", "A snapshot is read-only")
    kube.delete("pods", "backup", "browser", "mistaken")
    kube.delete("pvc", "monday", "mistaken")
    kube.delete("pv", "monday-static", "mistaken-static")


def restore(stage, directory):
    stage.follow("Backups", 1)
    expect("the restored file", pods.shell("app", "cat /data/file"), "monday")
    shutil.rmtree(directory)
    stage.follow("Backups", 1)
    kube.eventually(lambda: expect("the file after the whole directory was restored",
                                   pods.shell("app", "cat /data/file"), "monday"))
    kube.eventually(lambda: expect("the liveness probe has restarted the container",
                                   pods.containers()["app"]["restartCount"] > 0, True))


def replace(stage):
    directory = stage.mount.path / "site"
    directory.mkdir()
    old = pods.Writing("old", stage.mount.path / "site.old/old")
    volume, claim = static("site-reader", "vol/site#2")
    volume["spec"]["mountOptions"] = ["ro"]
    pods.start(*static("site", "vol/site"), pods.writer("old", "site"))
    directory.rename(old.file.parent)
    directory.mkdir()
    pods.start(pods.writer("fresh", "site"), volume, claim, pods.pod("site-reader", "site-reader"))
    pods.Writing("fresh", directory / "fresh").expect_unharmed()
    old.expect_unharmed()
    expect("what the pod of the second volume sees", pods.shell("site-reader", "ls /data"), "fresh")
    pods.expect_error("site-reader", "touch /data/new", READ_ONLY)
    kube.delete("pods", "old", "fresh", "site-reader")
    kube.delete("pvc", "site", "site-reader")
    kube.delete("pv", "site-static", "site-reader-static")


def backups(stage):
    with step("a snapshot is read as a static volume and as a subPath"):
        claim, pod = page_objects("A claim")
        pod["spec"]["containers"][0]["livenessProbe"]["periodSeconds"] = 2
        kube.create(claim, pod)
        directory = stage.mount.path / sidecars.provision("data")
        pods.await_running("app")
        pods.shell("app", "echo monday >/data/file")
        stage.follow("Backups", 0)
        pods.shell("app", "echo tuesday >/data/file")
        read_snapshot(stage, directory)
    with step("the page's commands restore a claim under its pod, also after its directory was removed"):
        restore(stage, directory)
        kube.delete("pod", "app")
        sidecars.delete("data")
    with step("a directory is replaced: a new pod gets the new one, and an old pod goes on"):
        replace(stage)
        stage.writer.expect_unharmed()
