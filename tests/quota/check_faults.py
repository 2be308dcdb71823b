"""Random operations meet faults. After each fault the usage must equal a walk of the tree, without any command.

VOLDFS_SEED repeats the choices, but not their timing."""

import argparse
import contextlib
import fcntl
import os
import random
import signal
import struct
import threading
from collections.abc import Callable, Iterator
from pathlib import Path

from harness.builds import Build
from harness.checks import Failed, eventually, expect, run
from harness.cluster import terminate
from quota_site import MIB, Site, error_of, in_sandbox, pid_of

TREES = ("a", "b", "free")
SHUTDOWN, NO_LOG_FLUSH = 0x8004587D, 2  # the ioctl of ext4 and xfs
STEPS = 150  # of each worker, before and after a fault


class Worker:
    def __init__(self, root: Path, seed: float) -> None:
        self.root, self.random, self.steps = root, random.Random(seed), 0

    def place(self, tree: str, kind: str) -> Path:
        above = [f"d{self.random.randrange(3)}" for _ in range(self.random.randrange(3))]
        return self.root.joinpath(tree, *above, f"{kind}{self.random.randrange(3 if kind == 'd' else 6)}")

    def write(self, path: Path, removes: bool) -> None:
        with open(path, self.random.choice(("wb", "ab", "r+b")), buffering=0) as file:
            if removes:
                path.unlink()
            file.seek(self.random.choice((0, 5000, MIB)))
            file.write(bytes(self.random.randrange(20_000)))

    def step(self) -> None:
        tree = self.random.choice(TREES)
        file, other, directory = self.place(tree, "f"), self.place(tree, "f"), self.place(tree, "d")
        error_of(*self.random.choice([
            *[(self.write, file, False)] * 4, (self.write, file, True), (os.unlink, file), (os.link, file, other),
            (os.truncate, file, self.random.randrange(4 * MIB)), (os.rename, file, other), (os.rename, other, file),
            (os.symlink, "/none/none", file), (os.mkdir, directory), (os.mkdir, directory), (os.rmdir, directory),
            (os.rename, directory, self.place(tree, "d"))]))
        self.steps += 1

    def work(self, stop: threading.Event) -> None:
        while not stop.is_set():
            self.step()


class Trial:
    def __init__(self, work: Path) -> None:
        self.work, self.disks, self.random = work, 0, random.Random(seed)
        bricks = [brick for _ in range(3 if options.replica == 1 else 2) for brick in self.new_set()]
        self.site = Site(work, Build.at("new", options.build), bricks, options.replica)
        self.workers = [Worker(root, self.random.random()) for root in (self.site.root, self.site.mount("second"))]
        for tree in TREES:
            (self.site.root / tree).mkdir()

    def new_set(self) -> list[Path]:
        disks = [self.work / f"disk{self.disks + each}" for each in range(options.replica)]
        self.disks += len(disks)
        for disk in disks:
            disk.mkdir()
            run("truncate", "--size=4G", f"{disk}.image")
            run(f"mkfs.{options.file_system}", "-q", f"{disk}.image")
            run("mount", "-o", "loop", f"{disk}.image", disk)
        return [disk / "brick" for disk in disks]

    def await_steps(self) -> None:
        for worker, goal in [(each, each.steps + STEPS) for each in self.workers]:
            eventually(lambda: expect("the worker goes on", worker.steps >= goal, True))

    def under_load(self, fault: Callable[[], None]) -> None:
        stop = threading.Event()
        threads = [threading.Thread(target=worker.work, args=[stop]) for worker in self.workers]
        for thread in threads:
            thread.start()
        self.await_steps()
        fault()
        self.await_steps()
        stop.set()
        for thread in threads:
            thread.join()

    @contextlib.contextmanager
    def no_restarts(self) -> Iterator[None]:
        self.site.node.daemon.send_signal(signal.SIGSTOP)
        yield
        self.site.node.daemon.send_signal(signal.SIGCONT)

    def victim(self) -> Path:
        """A plain brick or a primary, once all are whole."""
        def choose() -> None:
            live = self.site.change("status")["bricks"].values()
            expect("whole", all(each["online"] and each.get("replica", {}).get("settled", True) for each in live), True)
            serving = [each["pid"] for each in live if each.get("replica", {}).get("serves", True)]
            chosen[:] = [brick for brick in self.site.bricks if pid_of(brick) in serving]
            expect("bricks that serve", len(chosen), len(self.site.bricks) // options.replica)

        chosen: list[Path] = []
        eventually(choose)
        return self.random.choice(chosen)

    def set_quotas(self) -> None:
        eventually(lambda: self.site.quota("enable"))
        for path in ("/a", "/b", "/"):
            eventually(lambda: self.site.quota("limit-usage", path, "1TB"))

    def kill(self) -> None:
        os.kill(pid_of(self.victim()), signal.SIGKILL)

    def restart(self) -> None:
        terminate(pid_of(self.victim()))

    def cut_power(self) -> None:
        """btrfs cannot be shut down, so it loses nothing."""
        brick = self.victim()
        pid, disk = pid_of(brick), brick.parent
        with self.no_restarts():
            os.kill(pid, signal.SIGKILL)
            if options.file_system != "btrfs":
                descriptor = os.open(disk, os.O_RDONLY)
                fcntl.ioctl(descriptor, SHUTDOWN, struct.pack("I", NO_LOG_FLUSH))
                os.close(descriptor)
            eventually(lambda: run("umount", disk))
            eventually(lambda: run("mount", "-o", "loop", f"{disk}.image", disk))

    def rebalance(self) -> None:
        self.victim()
        added = self.new_set()
        self.site.change("add-brick", *self.site.names(added), "force")
        self.site.bricks += added
        eventually(lambda: self.site.change("rebalance", "start", "force"))

    def remove_brick(self) -> None:
        self.leaving = self.site.names(self.site.bricks[:options.replica])
        self.site.change("remove-brick", *self.leaving, "start")

    def expect_exact(self) -> None:
        with open(self.site.root / "a/held", "wb", buffering=0) as held:
            os.unlink(held.name)
            held.write(bytes(10_000))
            for tree, open_files in (("a", [held.fileno()]), ("b", []), ("", [held.fileno()])):
                self.site.expect_exact(tree, open_files)

    def run(self) -> None:
        faults = [self.kill, self.restart, self.cut_power] * options.rounds
        self.random.shuffle(faults)
        for fault in (self.set_quotas, *faults, self.rebalance, self.remove_brick):
            print(fault.__name__)
            self.under_load(fault)
            if fault == self.rebalance:
                eventually(lambda: expect("rebalance", self.site.change("rebalance", "status")["task"]["state"],
                                          "completed"))
            if fault == self.remove_brick:
                eventually(lambda: self.site.change("remove-brick", *self.leaving, "commit"))
            self.expect_exact()
        if self.site.usage("a")[1] < 10:
            raise Failed("the workers have made next to nothing")


parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("build", type=Path)
parser.add_argument("--replica", type=int, default=1)
parser.add_argument("--file-system", choices=("ext4", "xfs", "btrfs"), default="ext4")
parser.add_argument("--rounds", type=int, default=1, help="of each kind of outage")
options = parser.parse_args()
seed = int(os.environ.get("VOLDFS_SEED", random.getrandbits(32)))
print(f"VOLDFS_SEED={seed}")
in_sandbox(lambda work: Trial(work).run())
