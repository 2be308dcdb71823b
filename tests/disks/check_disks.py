#!/usr/bin/python3 -B
"""check_disks.py BUILD CHECK: a managed volume on disks that fail, fill up or differ."""

import contextlib
import ctypes
import errno
import os
import re
import signal
import struct
import sys
import tempfile
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "tools"))
from benchmark.drive import Drive  # noqa: E402
from harness import sandbox  # noqa: E402
from harness.builds import Build  # noqa: E402
from harness.checks import eventually, expect, run  # noqa: E402
from harness.cluster import DONE, Cluster  # noqa: E402
from harness.mounts import Mount  # noqa: E402
from upgrade import logs, replication  # noqa: E402
from upgrade.interfaces import http_get  # noqa: E402

# What a read can end with (Linux, block/blk-core.c). A kernel that lacks one of them gives EIO.
BLOCK_ERRORS = (errno.ENODATA, errno.EIO, errno.EILSEQ, errno.EREMOTEIO, errno.ETIMEDOUT, errno.ENOLINK, errno.EBADE,
                errno.ETIME, errno.ENODEV)
CONTENT = b"precious\n" * 10_000


class Site:
    """Three nodes with a disk each. With `has_drive` the first disk can get a bad sector."""

    def __init__(self, build, work, file_system="ext4", is_replicated=True, has_drive=False):
        self.disks = [work / f"disk{number}" for number in range(3)]
        for disk in self.disks:
            image = disk.with_suffix(".img")
            disk.mkdir()
            run("truncate", "--size=320M", image)
            run(f"mkfs.{file_system}", "-q", image)
            if has_drive and disk == self.disks[0]:
                self.drive = Drive(str(image), os.open(image, os.O_RDWR))
                self.drive.mount(str(disk))
            else:
                run("mount", "-o", "loop", image, disk)
        self.cluster = Cluster(work, build)
        self.cluster.is_one_set = is_replicated
        self.first, self.nodes = self.cluster.first, self.cluster.nodes
        for node, disk in zip(self.nodes, self.disks, strict=True):
            node.brick = disk / "brick"
        self.cluster.join()
        self.cluster.create_volume({"brick.min-free": "0", "brick.write-protect": "off"})
        self.mount = Mount(work, self.cluster, build, "tcp")

    def remount(self):
        self.mount.unmount()
        self.mount.mount(self.mount.build)

    def await_swept(self):
        def is_swept():
            bricks = self.first.ask("volume", "status", "vol")["bricks"].values()
            replicas = [brick.get("replica", {}) for brick in bricks]
            expect("a swept primary", any(each.get("settled") and each.get("swept") for each in replicas), True)
        eventually(is_swept)

    def verify(self, *more):
        self.await_swept()
        self.first.ctl("volume", "heal", "vol", "verify", *more)
        self.await_swept()

    def expect_said(self, line, wanted, statuses=(0, 1)):
        said = self.first.said(*line.split(), statuses=statuses)
        expect(f"whether `{line}` says {wanted!r}:\n{said}", bool(re.search(wanted, said, re.DOTALL)), True)


def first_byte_on_xfs(path):
    run("sync", "-f", path)
    return 512 * int(re.search(r"0: \[0\.\.\d+\]: (\d+)", run("xfs_bmap", path))[1])


def bad_sectors(build, work):
    site = Site(build, work, "xfs", has_drive=True)
    names = sorted(f"a rather long name, number {number}" for number in range(40))
    (site.mount.path / "dir").mkdir()
    for name in names:
        (site.mount.path / "dir" / name).write_bytes(CONTENT)
    for error, name in zip(BLOCK_ERRORS, names, strict=False):
        site.await_swept()
        site.drive.spoil(first_byte_on_xfs(site.first.brick / "dir" / name), error)
        site.verify()
        run("sync", "-f", site.first.brick)
        expect(f"whether the sector with {errno.errorcode[error]} is still bad", site.drive.is_spoilt(), False)
        expect("the repaired copy", (site.first.brick / "dir" / name).read_bytes(), CONTENT)
        site.expect_said("doctor", f"disk0/brick of volume vol has found damage.*{name}")
    block = first_byte_on_xfs(site.first.brick / "dir")
    for error in (errno.ENODATA, errno.EILSEQ):
        site.first.ctl("volume", "reset-brick", "vol", site.first.brick_name, "start", statuses=DONE)
        eventually(lambda: run("umount", site.disks[0]))
        site.drive.mount(str(site.disks[0]))
        site.drive.spoil(block, error)
        site.first.ctl("volume", "reset-brick", "vol", *[site.first.brick_name] * 2, "commit", statuses=DONE)
        eventually(lambda: site.expect_said("volume quarantine vol", "/dir\n.*needs-fsck", (0, 3)))
        site.await_swept()
        replication.make_primary(site.cluster, site.first)
        site.remount()
        expect("the names", sorted(os.listdir(site.mount.path / "dir")), names)
        expect("a file", (site.mount.path / "dir" / names[-1]).read_bytes(), CONTENT)
        site.await_swept()


def fill_and_snapshot(disk):
    for size in ("1M", "64k", "4k", "4k"):
        run("dd", "if=/dev/zero", f"of={disk}/filler", f"bs={size}", "oflag=append", "conv=notrunc", statuses=(1,))
        run("sync", "-f", disk)
    run("btrfs", "subvolume", "snapshot", "-r", disk, disk / "hourly")


def full_btrfs(build, work, is_replicated=False):
    site = Site(build, work, "btrfs", is_replicated)
    files = [site.mount.path / name for name in site.cluster.name_on_each_brick("", "file")]

    def pid_of_first():
        bricks = site.first.ask("volume", "status", "vol", statuses=DONE)["bricks"].values()
        pids = [each["pid"] for each in bricks if "pid" in each and each["listen"].startswith(site.first.address)]
        expect("the processes of the first brick", len(pids), 1)
        return pids[0]

    for file in files:
        file.write_bytes(CONTENT)
    pid = pid_of_first()
    fill_and_snapshot(site.disks[0])
    for ending in (signal.SIGKILL, signal.SIGTERM, None):
        for _ in range(2):
            expect("the files", [file.read_bytes() for file in files], [CONTENT] * 3)
            site.remount()
        expect("the brick's process", pid_of_first(), pid)
        if ending:
            os.kill(pid, ending)
            eventually(lambda old=pid: expect("a new process", pid_of_first() != old, True))
            pid = pid_of_first()
    run("btrfs", "subvolume", "delete", site.disks[0] / "hourly")
    (site.disks[0] / "filler").unlink()
    run("btrfs", "filesystem", "sync", site.disks[0])
    eventually(lambda: run("cp", files[1], files[0]))
    if is_replicated:
        replication.await_health(site.cluster)


def full_btrfs_replica(build, work):
    full_btrfs(build, work, is_replicated=True)


def last_copies(build, work):
    site = Site(build, work)
    first, second, third = site.nodes
    (site.mount.path / "file").write_bytes(CONTENT)
    site.remount()
    site.await_swept()
    for node in site.nodes:
        with open(node.brick / "file", "r+") as file:
            file.write(node.name)
    site.verify()
    replace = f"volume replace-brick vol {third.brick_name} {third.brick_name}2 start force"
    for line in (replace, f"volume reset-brick vol {third.brick_name} start",
                 f"volume remove-brick vol replica 2 {third.brick_name} force"):
        site.expect_said(line, "may have the only intact copy", (1,))
    site.expect_said(f"volume ok-to-stop {third.address}", "only with copies that .* differ without a majority", (1,))

    # A heal has to change the tied file.
    os.kill(third.brick_pid(), signal.SIGKILL)
    (site.mount.path / "file").write_bytes(b"new")
    eventually(lambda: site.expect_said("doctor", "may be the only intact copy.*Restore"))
    site.verify()
    site.expect_said("volume quarantine vol discard all", "may contain the only intact copy", (1, 3))
    site.expect_said(replace, "quarantine of brick .* may contain the only intact copy", (1,))
    (kept,) = (entry for brick in first.ask("volume", "quarantine", "vol")["bricks"] for entry in brick["entries"])
    first.ctl("volume", "quarantine", "vol", "restore", kept["id"], work / "kept")
    expect("the kept copy", (work / "kept").read_bytes(), b"node3" + CONTENT[5:])
    first.ctl("volume", "quarantine", "vol", "discard", "all", "force")
    first.ctl("volume", "ok-to-stop", third.address)

    # What doctor advises for an erased replica works.
    run("rm", "-rf", second.brick, statuses=(0, 1))
    eventually(lambda: site.expect_said("doctor", "was erased.*reset-brick", (1,)))
    eventually(lambda: first.ctl("volume", "ok-to-stop", third.address, statuses=(1,)))
    first.ctl("volume", "reset-brick", "vol", second.brick_name, "start", statuses=DONE)
    run("rm", "-rf", second.brick, statuses=(0, 1))
    commit = "volume", "reset-brick", "vol", second.brick_name, second.brick_name, "commit", "force"
    eventually(lambda: first.ctl(*commit, statuses=DONE))
    replication.await_health(site.cluster)
    expect("the healed copy", (second.brick / "file").read_bytes(), b"new")


@contextlib.contextmanager
def refused_opens(path):
    """Makes each open of the file fail with EPERM, as a virus scanner would. See fanotify(7)."""
    class_content, mark_add, open_permission, deny, at_cwd = 4, 1, 0x10000, 2, -100
    libc = ctypes.CDLL(None, use_errno=True)
    group = libc.fanotify_init(class_content, os.O_RDONLY)
    marked = libc.fanotify_mark(group, mark_add, ctypes.c_uint64(open_permission), at_cwd, bytes(path))
    expect(f"the result of fanotify_mark (errno {ctypes.get_errno()})", marked, 0)
    scanner = os.fork()
    while scanner == 0:
        for *_, opened, _ in struct.iter_unpack("IBBHQii", os.read(group, 4096)):
            os.write(group, struct.pack("iI", opened, deny))
            os.close(opened)
    os.close(group)
    try:
        yield
    finally:
        os.kill(scanner, signal.SIGKILL)
        os.waitpid(scanner, 0)


def verifications(build, work):
    site = Site(build, work)

    def expect_metric(wanted):
        said = http_get(str(site.first.directory / "run/voldmgmt.socket"), "/metrics")
        expect(f"whether the metrics have {wanted}", bool(re.search(f"^voldfs_replica_{wanted}$", said, re.M)), True)

    replication.make_primary(site.cluster, site.first)
    (site.mount.path / "dir").mkdir()
    (site.mount.path / "dir/refused").write_bytes(CONTENT)
    (site.mount.path / "later").write_bytes(CONTENT)
    site.remount()
    long_ago = int(time.time()) - 41 * 86400
    for node in site.nodes:
        os.utime(node.brick / ".voldfs/replica/verified", (long_ago, long_ago))
    site.expect_said("doctor", "overdue for a verification")
    expect_metric(f"verified_timestamp_seconds.* {long_ago}")

    # A date from a clock that was ahead proves nothing.
    for node in site.nodes:
        os.utime(node.brick / ".voldfs/replica/verified", (long_ago + 400 * 86400,) * 2)
    site.expect_said("doctor", "overdue for a verification")
    expect_metric("verified_timestamp_seconds.* 0")

    # An error that is no damage leaves one inode out.
    later = site.nodes[2].brick / "later"
    with refused_opens(site.nodes[1].brick / "dir/refused"):
        later.write_bytes(CONTENT.upper())
        site.verify()
    expect("the copy behind the error", later.read_bytes(), CONTENT)
    site.expect_said("doctor", "could not be verified completely. The comparison skipped /dir")
    eventually(lambda: expect_metric("verification_failing.* 1"))
    site.verify()
    eventually(lambda: expect_metric("verification_failing.* 0"))
    site.expect_said("doctor", r"\A(?!.*(verified|overdue|metadata sweep))")


def new_files(build, work):
    """What is put into the primary's brick goes to the quarantine, from where the administrator can bring it in."""
    site = Site(build, work)
    replication.make_primary(site.cluster, site.first)
    (site.mount.path / "dir").mkdir()
    (site.mount.path / "dir/old").write_bytes(CONTENT)
    site.await_swept()
    (site.first.brick / "dir/tree").mkdir()
    names = "dir/new", "dir/tree/new"
    for name in names:
        (site.first.brick / name).write_bytes(CONTENT)
    site.remount()
    expect("the names", os.listdir(site.mount.path / "dir"), ["old"])
    site.verify()
    site.expect_said("status", "volume quarantine vol restore")
    listed = site.first.said("volume", "quarantine", "vol")
    for entry, path in re.findall(r"(disputed-\w+)\s.*?/(dir/\w+)", listed, re.DOTALL):
        site.first.ctl("volume", "quarantine", "vol", "restore", entry, str(site.mount.path / path))
    site.verify()
    for node in site.nodes:
        for name in (*names, "dir/old"):
            expect(f"{name} in {node.brick}", (node.brick / name).read_bytes(), CONTENT)


def snapshot_in_brick(build, work):
    """A read-only btrfs snapshot can be neither moved nor emptied, so the administrator must learn its path."""
    site = Site(build, work, "btrfs")
    replication.make_primary(site.cluster, site.first)
    (site.mount.path / "dir").mkdir()
    site.await_swept()
    snapshot = site.nodes[1].brick / "dir/hourly"
    run("btrfs", "subvolume", "snapshot", "-r", site.disks[1], snapshot)
    site.first.ctl("volume", "heal", "vol", "verify")
    eventually(lambda: site.expect_said("doctor", "Cannot write /dir/hourly: Read-only file system"))
    run("btrfs", "subvolume", "delete", snapshot)
    replication.await_health(site.cluster)


def min_free(build, work):
    site = Site(build, work)
    site.first.ctl("volume", "set", "vol", "cluster.min-free-disk", "50%")
    site.cluster.await_agreement()
    filler = site.disks[1] / "filler"
    run("fallocate", "--length=120M", filler)
    run("dd", "if=/dev/zero", f"of={site.mount.path}/file", "bs=1M", "count=60", "conv=fsync", statuses=(1,))
    site.expect_said("status", f"error .*{site.nodes[1].brick_name} of volume vol: it is full.*min-free 1", (1,))
    filler.unlink()
    eventually(lambda: site.expect_said("status", "All is well", (0,)))


def unreadable_directory(build, work):
    """A removal moves the files of all other directories, and is not complete."""
    site = Site(build, work, is_replicated=False)
    leaving, disk = site.nodes[1], site.disks[1]
    for number in range(12):
        (site.mount.path / f"dir{number}").mkdir()
        for name in site.cluster.name_on_each_brick(f"dir{number}", "file"):
            (site.mount.path / f"dir{number}" / name).write_bytes(CONTENT)
    site.mount.unmount()
    site.first.ctl("volume", "stop", "vol", statuses=DONE)
    eventually(lambda: run("umount", disk))
    image = disk.with_suffix(".img")
    run("debugfs", "-w", "-R", "zap_block -f /brick/dir5 -p 85 0", image)
    run("mount", "-o", "loop,errors=continue", image, disk)
    site.first.ctl("volume", "start", "vol", statuses=DONE)
    site.cluster.await_bricks()
    removal = f"volume remove-brick vol {leaving.brick_name}"
    site.first.ctl(*removal.split(), "start")

    def files_left():
        return [name for number in range(12) if number != 5 for name in leaving.brick.glob(f"dir{number}/file*")]

    eventually(lambda: expect("the readable files that have not moved", files_left(), []))
    eventually(lambda: site.expect_said(f"{removal} commit", "not complete.*/dir5: The brick cannot read it", (1,)))
    site.expect_said("doctor", r"is blocked \(")


if __name__ == "__main__":
    checks = {each.__name__: each
              for each in (bad_sectors, full_btrfs, full_btrfs_replica, last_copies, min_free, new_files,
                           snapshot_in_brick, unreadable_directory, verifications)}
    with tempfile.TemporaryDirectory(prefix="voldfs-disks-", dir="/var/tmp") as folder:
        given = Build.at("new", Path(sys.argv[1])), Path(folder)
        sys.exit(sandbox.run(lambda: logs.shown_on_failure(given[1], lambda: checks[sys.argv[2]](*given))))
