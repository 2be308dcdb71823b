#!/usr/bin/python3 -B
"""Checks that keeping for a snapshot stalls nobody else: on replica 3, with cold caches and spinning disks.

A phase passes if no replica leaves, and the median statfs of another mount stays below 50 ms. Needs root, an optimized
build, and a machine with nothing else to do."""

import argparse
import os
import random
import re
import statistics
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor, wait
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "tools"))
from benchmark.disk import SpinningDisk  # noqa: E402
from disks.check_spinning import MIB, PAGE, scattered, write_direct, write_image, write_synced  # noqa: E402
from harness import sandbox  # noqa: E402
from harness.builds import Build  # noqa: E402
from harness.checks import expect, run  # noqa: E402
from harness.cluster import DONE, VOLUME, Cluster  # noqa: E402
from harness.mounts import Mount  # noqa: E402
from upgrade import logs, replication  # noqa: E402

PHASES = ("writes", "truncate", "chown", "link", "remove")
STATFS_MAX_MS, STATFS_EVERY_S = 50, 0.1
DEPARTURES = r"(?:replica_removed|primary_abdicates|primary_ends) .*"
FILES_OF_A_DIRECTORY, THREADS = 100, 8
INODES_OF_A_FILE, SPARE_INODES = 30, 100_000  # ample for the records of all phases, and their folders
TIMED_OUT = 124  # timeout(1)


class Site:
    """A managed set with two mounts. Its disks begin without delay."""

    def __init__(self, build, work, options):
        self.build, self.work = build, work
        root_fd, inodes = os.open(work, os.O_RDONLY), SPARE_INODES + INODES_OF_A_FILE * options.files
        gib = 8 + ((inodes * PAGE + 4 * options.mib * MIB) >> 30)
        self.disks = [SpinningDisk(root_fd, str(work / f"disk{number}"), gib, inodes) for number in range(3)]
        os.close(root_fd)
        self.cluster = Cluster(work, build)
        self.cluster.is_one_set = True
        for node, disk in zip(self.cluster.nodes, self.disks, strict=True):
            node.brick = Path(disk.directory, "brick")
        self.cluster.join()
        self.cluster.create_volume({"transport.encryption": "off"})
        replication.await_health(self.cluster)
        self.worker, self.bystander = (Mount(work, self.cluster, build, transport) for transport in ("auto", "tcp"))

    def set_delayed(self, is_delayed):
        for disk in self.disks:
            disk.drive.set_delayed(is_delayed)

    def make_cold(self):
        """Turns the delay on before the bricks start, so that their own reading warms the caches no sooner."""
        for mount in (self.worker, self.bystander):
            mount.unmount()
        self.cluster.first.ctl("volume", "stop", VOLUME, statuses=DONE)
        self.cluster.await_bricks(online=False)
        for disk in self.disks:
            disk.unmount()
            disk.mount()
        self.set_delayed(True)
        self.cluster.first.ctl("volume", "start", VOLUME, statuses=DONE)
        replication.await_health(self.cluster)
        for mount in (self.worker, self.bystander):
            mount.mount(self.build)

    def departures(self):
        """Each with its time. A process that was started anew has left too."""
        texts = [log.read_text(errors="replace") for log in self.work.glob("node*/log/brick-*.log")]
        expect("the number of the bricks' logs", len(texts), len(self.disks))
        lines = {line for text in texts for line in text.splitlines() if re.search(DEPARTURES, line)}
        return lines | {f"{node.name} has the process {node.brick_pid()}" for node in self.cluster.nodes}

    def seeks(self):
        return sum(disk.drive.counts().seeks for disk in self.disks) // len(self.disks)

    def broken_snapshots(self):
        bricks = self.cluster.first.ask("volume", "status", VOLUME)["bricks"].values()
        listed = [each for brick in bricks for each in brick.get("snapshots", {}).get("list", [])]
        expect("whether a brick lists a snapshot", bool(listed), True)
        return [each["name"] for each in listed if each["broken"]]


class Work:
    def __init__(self, top, options):
        self.top, self.options = top, options
        self.image, self.tree, self.links = top / "image", top / "tree", top / "links"

    def prepare(self, phase):
        with ThreadPoolExecutor(THREADS) as pool:
            if phase in ("writes", "truncate"):
                if not self.image.exists():
                    write_image(self.image, self.options.mib)
            elif not self.tree.exists():
                self.tree.mkdir()
                list(pool.map(self.fill_directory, range(0, self.options.files, FILES_OF_A_DIRECTORY)))
            elif self.links.exists():  # or no file would lose its last name
                list(pool.map(lambda each: run("rm", "-r", each), self.links.iterdir()))

    def fill_directory(self, first):
        (directory := self.tree / str(first)).mkdir()
        for number in range(first, min(first + FILES_OF_A_DIRECTORY, self.options.files)):
            os.mknod(directory / f"file{number}")

    def perform(self, phase):
        if phase == "writes":
            write_direct(self.image, scattered(self.options.writes, self.options.mib * MIB), PAGE, THREADS)
            run("sync", self.image, timeout_s=None)
        elif phase == "truncate":
            os.truncate(self.image, 0)
        else:
            command = {"chown": ["chown", "-R", "1000:1000", self.tree], "link": ["cp", "-al", self.tree, self.links],
                       "remove": ["rm", "-r", self.tree]}[phase]
            run("timeout", str(self.options.seconds), *command, statuses=(0, TIMED_OUT), timeout_s=None)
        write_synced(self.top / f"after-{phase}", b"commits the journals")


def statfs_times_ms(path, work):
    """A slow call also counts for those that were due meanwhile. Otherwise a stall of any length would count once."""
    times = []
    while True:
        begun = time.monotonic()
        os.statvfs(path)
        took_s = time.monotonic() - begun
        times += [1000 * (took_s - due * STATFS_EVERY_S) for due in range(1 + int(took_s / STATFS_EVERY_S))]
        if wait([work], STATFS_EVERY_S - took_s % STATFS_EVERY_S).done:
            work.result()
            return sorted(times)


def passes(site, work, phase, takes_snapshot):
    preparing = time.monotonic()
    work.prepare(phase)
    run("sync", "--file-system", *(disk.directory for disk in site.disks), timeout_s=None)
    if takes_snapshot:
        site.cluster.first.ctl("snapshot", "create", f"before-{phase}", VOLUME, "no-timestamp")
    site.make_cold()
    earlier, seeks, begun = site.departures(), site.seeks(), time.monotonic()
    with ThreadPoolExecutor(1) as pool:
        times = statfs_times_ms(site.bystander.path, pool.submit(work.perform, phase))
    took_s, seeks = time.monotonic() - begun, site.seeks() - seeks
    left, median = sorted(site.departures() - earlier), statistics.median(times)
    is_passed = not left and median < STATFS_MAX_MS
    print(f"{phase:9}{'ok' if is_passed else 'FAILED':7}{took_s:.0f} s after {begun - preparing:.0f} s of preparation, "
          f"{seeks} seeks a disk; statfs: median {median:.1f} ms, 90% {times[len(times) * 9 // 10]:.0f} ms, "
          f"longest {times[-1]:.0f} ms; departures: {len(left)}", *left, sep="\n  ", flush=True)
    site.set_delayed(False)
    replication.await_health(site.cluster)
    if takes_snapshot:
        expect("the broken snapshots", site.broken_snapshots(), [])  # for which nothing need be kept
    return is_passed


def check(folder, options):
    site = Site(Build.at("new", options.build), folder, options)
    work = Work(site.worker.path, options)
    phases = [phase for phase in PHASES if phase in (options.phase or PHASES)]
    failed = [phase for phase in phases if not passes(site, work, phase, not options.no_snapshot)]
    expect("the phases that have failed", failed, [])


def parse_arguments():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("build", type=Path)
    parser.add_argument("--phase", action="append", choices=PHASES, help="only this one; may be repeated")
    parser.add_argument("--files", type=int, default=100_000, help="of the tree (default: %(default)s)")
    parser.add_argument("--mib", type=int, default=2048, help="of the image (default: %(default)s)")
    parser.add_argument("--writes", type=int, default=1000, help="of 4 KiB, all over it (default: %(default)s)")
    parser.add_argument("--seconds", type=int, default=0, help="end chown, cp and rm after so long (default: never)")
    parser.add_argument("--no-snapshot", action="store_true", help="take none, for comparison")
    options = parser.parse_args()
    if options.files < 1 or options.seconds < 0 or not 0 < options.writes <= options.mib * MIB // PAGE:
        parser.error("the numbers must be positive, and the image needs 4 KiB for each write")
    return options


if __name__ == "__main__":
    given = parse_arguments()
    seed = int(os.environ.get("VOLDFS_SEED") or random.randrange(1 << 32))
    print(f"VOLDFS_SEED={seed}", flush=True)
    random.seed(seed)
    sandbox.LIMIT_S = 4 * 3600
    with tempfile.TemporaryDirectory(prefix="voldfs-keeping-", dir="/var/tmp") as name:
        sys.exit(sandbox.run(lambda: logs.shown_on_failure(Path(name), lambda: check(Path(name), given))))
