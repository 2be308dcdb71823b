#!/usr/bin/python3 -B
"""check_status.py BUILD: `voldctl status`, doctor and the notes of commands, while a replica 3 loses its servers."""

import os
import re
import shutil
import signal
import sys
import tempfile
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
from harness import sandbox  # noqa: E402
from harness.builds import Build  # noqa: E402
from harness.checks import eventually, expect, run  # noqa: E402
from harness.cluster import DONE, Cluster  # noqa: E402
from harness.mounts import Mount  # noqa: E402
from upgrade import logs, replication  # noqa: E402

ABOUT_OLD_RELEASES = r"[Oo]lder|too old|can no longer|first (0\.1\.0 )?release"


def expect_said(node, line, status, wanted="", unwanted=ABOUT_OLD_RELEASES):
    said = node.said(*line.split(), statuses=(status,))
    expect(f"whether `{line}` says {wanted!r}, and {unwanted!r}:\n{said}",
           (bool(re.search(wanted, said, re.DOTALL)), bool(re.search(unwanted, said))), (True, False))


def await_said(*arguments, **keywords):
    eventually(lambda: expect_said(*arguments, **keywords))


def slips_get_the_nearest_word(node):
    for line, status, meant in (("stauts", 2, "`status`"), ("volume stauts", 2, "`status`"),
                                ("volume sta vol", 2, "`start` or `status`"), ("volume info --jsno", 2, "--json"),
                                ("volume rebalance vol status --wach", 2, "--watch"),
                                ("volume heal vol inof", 2, "`info`"), ("volume status vol detial", 2, "`detail`"),
                                ("volume set vol write-behnd on", 1, r"\w+\.write-behind"),
                                ("volume get vol min-fre", 1, "brick.min-free")):
        expect_said(node, line, status, rf"Did you mean {meant}\?", "rename")
    expect_said(node, "volume xyzzy", 2, "volume --help", "Did you mean")


def removal_waits_for_its_commit(node, work):
    old, new = (f"{node.address}:{work / name}" for name in ("old", "new"))
    expect_said(node, f"volume create plain {old} force", 0)
    await_said(node, "status", 0, "plain +stopped")
    node.ctl("volume", "start", "plain", statuses=DONE)
    await_said(node, "status", 0, "plain +healthy")
    expect_said(node, f"volume replace-brick plain {old} {new} start force", 0)
    commit = f"volume remove-brick plain {old} commit"
    await_said(node, "status", 1, f"is being removed from the volume.*voldctl {commit}")
    await_said(node, commit, 0)
    await_said(node, "status", 0, "plain +healthy +Distribute +1 of 1")


def rebalance_leaves_files(cluster, work):
    """Each remedy that status gives for a task must end its finding."""
    node, bricks = cluster.first, [work / "linked1", work / "linked2"]
    bricks[0].mkdir()
    (work / "backup").mkdir()
    for number in range(40):
        (bricks[0] / str(number)).write_text("data")
        os.link(bricks[0] / str(number), work / "backup" / str(number))
    node.ctl("volume", "create", "linked", f"{node.address}:{bricks[0]}", "force")
    node.ctl("volume", "start", "linked", statuses=DONE)
    await_said(node, "status", 0, "linked +healthy", unwanted="Running")
    expect_said(node, f"volume add-brick linked {node.address}:{bricks[1]} force", 0, unwanted="root file system")
    rebalance = "volume rebalance linked"
    await_said(node, f"{rebalance} start", 0)
    skipped = rf"not all files were moved \([1-9]\d* skipped.*voldctl {rebalance} start force.*voldctl {rebalance} stop"
    await_said(node, "status", 1, skipped)
    expect_said(node, f"{rebalance} stop", 0)
    await_said(node, "status", 0, "All is well")
    expect_said(node, f"{rebalance} start force", 0)
    await_said(node, "status", 1, skipped)
    shutil.rmtree(work / "backup")
    expect_said(node, f"{rebalance} start force", 0)
    await_said(node, "status", 0, "All is well", unwanted="Running")

    expect_said(node, f"volume remove-brick linked {node.address}:{bricks[1]} start", 0)
    expect_said(node, f"volume remove-brick linked {node.address}:{bricks[1]} stop", 0)
    await_said(node, "status", 1, f"remove-brick of volume linked was stopped.*voldctl {rebalance} fix-layout start")
    expect_said(node, f"{rebalance} fix-layout start", 0)
    await_said(node, "status", 0, "All is well", unwanted="Running")


def bricks_on_the_root_file_system(node):
    if os.stat("/var/tmp").st_dev != os.stat("/").st_dev:
        print("The warning about the root file system is not checked: /var/tmp is on another one.")
        return
    with tempfile.TemporaryDirectory(prefix="voldfs-status-", dir="/var/tmp") as on_root:
        expect_said(node, f"volume add-brick linked {node.address}:{on_root}/brick force", 0,
                    f"Brick {on_root}/brick is on the root file system")
        expect_said(node, "volume stop linked", 0)
        expect_said(node, "volume delete linked", 0)


def servers_die(cluster, work):
    first, second, third = cluster.nodes
    replication.make_primary(cluster, first)
    for node in cluster.nodes:
        node.stop()
    await_said(first, "status", 3, "vol +healthy .*systemctl start voldmgmt")
    os.kill(int((work / "new/.voldfs/lock").read_text()), signal.SIGKILL)
    await_said(second, "status", 1, f"plain +down .*vol +healthy .*or do not respond: {first.address}:{work}/new")
    os.kill(third.brick_pid(), signal.SIGKILL)
    await_said(first, "status", 1, "vol +degraded +Replicate +2 of 3")
    os.kill(second.brick_pid(), signal.SIGKILL)
    waits = ("waiting for a quorum, which requires 2 of its 3 replicas. "
             f"These replicas are offline or have a faulty disk: {second.brick_name}, {third.brick_name}")
    await_said(first, "status", 1, f"vol +down .*{waits}")
    await_said(first, "doctor", 1, waits)
    expect_said(first, "volume status vol", 3, "Health of volume vol: down", "in sync")
    for node in cluster.nodes:
        node.start(node.build)
    await_said(first, "status", 0, "All is well")


def check(build, work):
    run("mkfs.ext4", "-q", "-I", "512", work / "image", "2G")  # doctor would warn of a machine's full disk
    run("mount", "-o", "loop", work / "image", work)
    cluster = Cluster(work, build)
    cluster.is_one_set = True
    cluster.join()
    first = cluster.first
    await_said(first, "status", 0, "no volumes.*All is well")
    expect_said(first, f"volume create x replica 3 {' '.join(n.brick_name + 'x' for n in cluster.nodes)} force", 0)
    expect_said(first, "volume delete x", 0)
    cluster.create_volume({"brick.min-free": "0"})
    mount = Mount(work, cluster, build, "tcp")
    disk = os.statvfs(mount.path)

    def is_well():
        shown = first.ask("status")
        expect("the status", (shown["ok"], shown["attention"], [node["state"] for node in shown["nodes"]]),
               (True, [], ["up"] * 3))
        expect("the jobs of the bricks",
               [type(brick["jobs"]) for brick in first.ask("volume", "status", "vol")["bricks"].values()], [list] * 3)
        expect("the volume", [shown["volumes"][0][key] for key in ("name", "health", "clients", "total_bytes")],
               ["vol", "healthy", 1, disk.f_blocks * disk.f_frsize])

    eventually(is_well)
    said = first.said("volume", "quota", "vol", "enable", statuses=DONE)
    expect(f"a note on older releases in {said!r}", bool(re.search(ABOUT_OLD_RELEASES, said)), False)
    await_said(first, "doctor", 0, "Nothing is wrong")
    slips_get_the_nearest_word(first)
    removal_waits_for_its_commit(first, work)
    rebalance_leaves_files(cluster, work)
    bricks_on_the_root_file_system(first)
    servers_die(cluster, work)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="voldfs-status-", dir="/var/tmp") as name:
        given = Build.at("new", Path(sys.argv[1])), Path(name)
        sys.exit(sandbox.run(lambda: logs.shown_on_failure(given[1], lambda: check(*given))))
