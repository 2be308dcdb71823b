#!/usr/bin/python3 -B
"""check_stored.py BUILD ARCHIVE [--record=KIND] [--days-back=N]

Opens what a release has stored, with the programs of BUILD. ARCHIVE holds an ext4 image with all files of a stopped
cluster: bricks, maps, management logs, a mount's map cache, a backup, and what the release has shown of them. It is an
image because replicas know their files by inode.

With --record, BUILD is that of a release, and ARCHIVE is written. The archive of a release never changes afterwards.
The kind quotas-claim needs voldcsi in that build. tests/csi/check_released.py opens its claim with the driver.
The kinds keys, mirror and imports have modules of their own, and so should each new kind."""

import argparse
import importlib
import json
import os
import select
import signal
import sys
import tempfile
from pathlib import Path

TESTS = Path(__file__).resolve().parents[1]
sys.path[:0] = [str(TESTS), str(TESTS.parent / "tools")]
from harness import sandbox  # noqa: E402
from harness.builds import Build  # noqa: E402
from harness.checks import WAIT_S, Failed, eventually, expect, run  # noqa: E402
from harness.cluster import VOLUME, Cluster, terminate  # noqa: E402
from harness.mounts import Mount  # noqa: E402
from stored import image, lagging_mirror, named_keys, unfinished_imports  # noqa: E402
from stored.image import WORK  # noqa: E402
from upgrade import growth, logs, nested_quotas, quotas, rebalance, replication, snapshots, tree  # noqa: E402

# Each has record(build, scratch), which returns the record, and check(build, record, scratch).
MODULES = {"keys": named_keys, "mirror": lagging_mirror, "imports": unfinished_imports}
UNPROTECTED = Path("/run/unprotected")  # a bind mount of WORK, which leaves out the bricks' write protection
OPTIONS = {"brick.min-free": "0", "user.owner": "a release"}
ORPHANS_CURSOR = "trusted.voldfs.orphans"
WITH_SNAPSHOTS = ("snapshots", "quotas-claim")
ONE_SET = ("replicated", "quotas-quarantine", *WITH_SNAPSHOTS)
SCHEDULE = "2x52w"
SOUND, ROTTEN = b"sound " * 2048, b"rotten" * 2048  # whole blocks, by which a restarted replica counts


def options_of(kind):
    return (OPTIONS | ({"features.snapshots": "on", "snapshot.keep": SCHEDULE} if kind in WITH_SNAPSHOTS else {})
            | ({"csi.claims-directory": "/claims"} if kind == "quotas-claim" else {}))


def look(mount):
    root = mount.path / "tree"
    return json.loads(json.dumps({"tree": tree.snapshot(root), "identities": tree.identities(root)}))


def bricks_of(cluster):
    return [node.brick for node in cluster.nodes] + [cluster.added_brick] * cluster.is_grown


def stop_management(cluster):
    for node in cluster.nodes:
        node.stop()


def quarantined(cluster):
    bricks = cluster.first.ask("volume", "quarantine", VOLUME)["bricks"]
    return [entry for brick in bricks for entry in brick["entries"] if entry["disputed"]]


def fill_quarantine(cluster, mount):
    """Lets a copy rot. The verification that finds it also gives all files their digests."""
    replication.make_primary(cluster, cluster.first)
    (mount.path / "rots").write_bytes(SOUND)
    run("sync", mount.path / "rots")
    run("mount", "--mkdir", "--bind", WORK, UNPROTECTED)
    copy = UNPROTECTED / cluster.nodes[1].brick.name / "rots"
    before = copy.stat()
    copy.write_bytes(ROTTEN)
    os.utime(copy, ns=(before.st_atime_ns, before.st_mtime_ns))
    run("umount", UNPROTECTED)
    cluster.first.ctl("volume", "heal", VOLUME, "verify")
    eventually(lambda: expect("the quarantine", [entry["state"] for entry in quarantined(cluster)], ["settled"]))
    replication.await_health(cluster)
    return quarantined(cluster)


def expect_quarantine(cluster, mount, stored, scratch):
    replication.await_health(cluster)
    found = quarantined(cluster)
    expect(f"whether the quarantine is as stored:\n{stored}\n{found}\n", image.is_part(stored, found), True)
    cluster.first.ctl("volume", "quarantine", VOLUME, "restore", stored[0]["id"], scratch / "kept")
    expect("the kept copy", (scratch / "kept").read_bytes(), ROTTEN)
    expect("the repaired file", (mount.path / "rots").read_bytes(), SOUND)


def fill_snapshots(cluster, mount):
    """Makes a manual snapshot, a scheduled one, and changes after each. Returns the manual one's tree."""
    root = mount.path / "tree"
    kept = snapshots.describe(root)
    snapshots.take(cluster)
    with open(root / "large", "r+b") as file:
        file.seek(1_000_000)
        file.write(b"overwritten" * 10_000)
    (root / "dangling").unlink()
    cluster.first.ctl("snapshot", "config", VOLUME, "keep", SCHEDULE)
    eventually(lambda: expect("the snapshots", len(os.listdir(root / ".snaps")), 2))
    os.truncate(root / "sparse1", 1 << 20)
    return kept


def expect_snapshots(cluster, build, stored, scratch):
    found = json.loads(json.dumps(snapshots.content(cluster, build, scratch)))
    expect("the stored snapshot", found, stored)
    cluster.first.ctl("snapshot", "delete", snapshots.NAME)
    # Its layer is the first. The replicas would differ if they were killed while they remove it.
    eventually(lambda: expect("the bricks that still have the deleted snapshot's layer",
                              [brick for brick in bricks_of(cluster) if (brick / ".voldfs/past/1").exists()], []))


def fill_claim(cluster, build, mount, scratch):
    """Only this step needs gRPC, so it imports the driver's tests late."""
    os.environ["GRPC_ENABLE_FORK_SUPPORT"] = "0"
    sys.path.append(str(TESTS / "csi"))
    cluster.first.ctl("volume", "set", VOLUME, "csi.claims-directory", "/claims")
    (scratch / "node").mkdir()
    return importlib.import_module("released").record(scratch / "node", build, cluster, mount.path)


def ctimes(root):
    return {name: path.lstat().st_ctime_ns for name, path in tree.entries(root)}


def servers_keys(cluster):
    return [(brick / ".voldfs/servers-key").read_text() for brick in bricks_of(cluster)]


def expect_ctimes(cluster, mount, stored):
    """The last replica is the primary. It has the former primary's ctimes only in its table."""
    expect("whether the last replica's own ctimes differ", ctimes(cluster.nodes[-1].brick / "tree") != stored, True)
    expect("the stored ctimes", ctimes(mount.path / "tree"), stored)


def record_volume(build, scratch, kind):
    cluster = Cluster(WORK, build)
    cluster.is_one_set = kind in ONE_SET
    cluster.join()
    cluster.create_volume(OPTIONS)
    if kind == "quotas-claim":  # so that the replica that falls behind has made none of the ctimes
        replication.make_primary(cluster, cluster.first)
    mount = Mount(WORK, cluster, build, "tcp")
    tree.make(mount.path / "tree", image.Compressible(1))
    if kind == "rebalanced":
        growth.grow(cluster, [mount])
        rebalance.rebalance(cluster)
        cluster.first.ctl("volume", "reset", VOLUME, "cluster.rebal-throttle")
    quarantine = []
    if kind == "quotas-quarantine":
        quotas.set_up(cluster, mount.path)
        quarantine = fill_quarantine(cluster, mount)
    more = {}
    if kind == "quotas-claim":
        nested_quotas.set_up(cluster, mount.path)
        more["claim"] = fill_claim(cluster, build, mount, scratch)
    snapshot = fill_snapshots(cluster, mount) if kind in WITH_SNAPSHOTS else None
    cluster.expect_options(options_of(kind))
    cluster.await_agreement()
    cluster.first.ctl("backup", WORK / "backup.json")
    volumes = cluster.first.volumes()
    stop_management(cluster)
    running = bricks_of(cluster)
    if cluster.is_one_set:  # one replica misses the last changes, so the others' logs are needed
        terminate(int((running.pop() / ".voldfs/lock").read_text()))
    for number in range(tree.FILES):
        (mount.path / f"tree/late{number}").write_text(f"written last, {number}")
    (mount.path / "tree/sparse0").unlink()
    os.chmod(mount.path / "tree/large", 0o600)
    if kind == "quotas-claim":
        more |= {"ctimes": ctimes(mount.path / "tree"), "servers_keys": servers_keys(cluster)}
    stored = {"volumes": volumes, "quarantine": quarantine, "snapshot": snapshot, **more, **look(mount)}
    mount.unmount()
    for brick in running:
        terminate(int((brick / ".voldfs/lock").read_text()))
    mount.path.rmdir()
    return stored


def kill_and_check(cluster, build):
    """Returns the errors that voldcheck finds."""
    if cluster.is_one_set:
        replication.await_health(cluster)
    stop_management(cluster)
    processes = [os.pidfd_open(int((brick / ".voldfs/lock").read_text())) for brick in bricks_of(cluster)]
    for process in processes:  # at once, or the last replicas would go on without the first
        signal.pidfd_send_signal(process, signal.SIGKILL)
    for process in processes:
        expect("whether a killed brick has ended", bool(select.select([process], [], [], WAIT_S)[0]), True)
        os.close(process)
    command = (build.bin / "voldcheck", *["--compare"] * cluster.is_one_set, *bricks_of(cluster))
    errors = [line for line in run(*command, statuses=(0, 1)).splitlines() if line.startswith("error ")]
    if not errors:
        run(*command)  # fails if it complains of something else
    return errors


def expect_sound_bricks(cluster, build):
    errors = kill_and_check(cluster, build)
    # The kill can come when only some replicas have stored the cursor of the search for orphans. The next start must
    # end that difference. It also resumes the search, so the second kill waits until that has ended.
    if errors and all(line.endswith(f" in: {ORPHANS_CURSOR}") for line in errors):
        for node in cluster.nodes:
            node.start(build)
        cluster.await_agreement()
        eventually(lambda: expect("the bricks that owe a search for orphans", [
            brick for brick in bricks_of(cluster) if ORPHANS_CURSOR in os.listxattr(brick / ".voldfs/index")], []))
        errors = kill_and_check(cluster, build)
    if errors:
        raise Failed("\n".join(["voldcheck finds:", *errors]))


def start_cluster(build, stored):
    cluster = Cluster(WORK, build)
    cluster.is_one_set, cluster.is_grown = stored["kind"] in ONE_SET, stored["kind"] == "rebalanced"
    cluster.await_agreement()
    image.expect_part("the volumes", cluster.first.volumes(), stored["volumes"])
    cluster.await_bricks()
    return cluster


def start(build, archive, scratch):
    """Returns the running cluster, and what the release has shown of it."""
    stored = image.unpack(archive, scratch)
    return start_cluster(build, stored), stored


def check_volume(build, stored, scratch):
    cluster = start_cluster(build, stored)
    if cluster.is_one_set:  # the replica that was behind serves the files
        replication.make_primary(cluster, cluster.nodes[-1])
    if stored["kind"] == "quotas-quarantine":
        quotas.expect_figures(cluster)
    if stored["kind"] == "quotas-claim":
        nested_quotas.expect_figures(cluster)

    stop_management(cluster)  # so that the mount goes by its stored map
    mount = Mount(WORK, cluster, build, "tcp")
    for what, found in look(mount).items():
        expect(f"the stored {what}", found, stored[what])
    if "ctimes" in stored:
        expect_ctimes(cluster, mount, stored["ctimes"])
    tree.change(mount.path / "tree")
    changed = look(mount)
    mount.unmount()

    for node in cluster.nodes:
        node.start(build)
    cluster.await_agreement()
    cluster.first.ctl("volume", "set", VOLUME, "user.owner", "the next release")
    cluster.first.ctl("restore", WORK / "backup.json")
    cluster.expect_options(options_of(stored["kind"]))
    mount.mount(build)
    expect("the changed tree", look(mount)["tree"], changed["tree"])
    if stored["kind"] == "quotas-quarantine":
        quotas.expect_enforced(cluster, mount.path)
        quotas.upgrade(cluster, mount.path)
        expect_quarantine(cluster, mount, stored["quarantine"], scratch)
    if stored["kind"] == "quotas-claim":
        nested_quotas.expect_enforced(cluster, mount.path)
        snapshots.take(cluster, "with-the-stored-key")  # the other servers' bricks refuse this without the key
        expect("the servers' keys", servers_keys(cluster), stored["servers_keys"])
    if stored["kind"] in WITH_SNAPSHOTS:
        expect_snapshots(cluster, build, stored["snapshot"], scratch)
    mount.unmount()
    expect_sound_bricks(cluster, build)


def record(build, archive, scratch, kind):
    image.create(scratch)
    stored = MODULES[kind].record(build, scratch) if kind in MODULES else record_volume(build, scratch, kind)
    image.pack(archive, scratch, {"kind": kind, **stored})


def check(build, archive, scratch):
    stored = image.unpack(archive, scratch)
    (MODULES[stored["kind"]].check if stored["kind"] in MODULES else check_volume)(build, stored, scratch)
    logs.expect_none(WORK, logs.ERROR_LINE)
    logs.expect_none(WORK, image.LOG_GIVEN_UP)


def set_clock_back(days):
    """Affects the programs that are started afterwards, but not the kernel's time stamps."""
    run("mount", "-t", "tmpfs", "tmpfs", "/dev/shm")  # libfaketime leaves files there.
    os.environ.update(LD_PRELOAD="/usr/$LIB/faketime/libfaketimeMT.so.1", FAKETIME=f"-{days}d",
                      DONT_FAKE_MONOTONIC="1", NO_FAKE_STAT="1")


def main():
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("build", type=Path)
    parser.add_argument("archive", type=Path)
    parser.add_argument("--record", choices=("plain", "rebalanced", *ONE_SET, *MODULES))
    parser.add_argument("--days-back", type=int, metavar="N", help="set the programs' clock back by so many days")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="voldfs-stored-", dir="/var/tmp") as scratch:
        given = (Build.at("new", options.build), options.archive.resolve(), Path(scratch))

        def work():
            if options.days_back:
                set_clock_back(options.days_back)
            return record(*given, options.record) if options.record else check(*given)

        return sandbox.run(lambda: logs.shown_on_failure(WORK, work))


if __name__ == "__main__":
    sys.exit(main())
