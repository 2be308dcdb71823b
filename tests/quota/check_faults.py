"""Random operations meet faults. After each fault every quota must equal a walk of its tree, without any command.

The operations cross borders, make and punch holes, and move the nested quotas that come and go meanwhile.
VOLDFS_SEED repeats the choices, but not their timing."""

import argparse
import collections
import contextlib
import ctypes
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
from quota_site import MIB, SLACK, Site, error_of, expect_between, in_sandbox, pid_of, walk

TREES = ("a", "b", "free")
SHUTDOWN, NO_LOG_FLUSH = 0x8004587D, 2  # the ioctl of ext4 and xfs
PUNCH_HOLE, EXCHANGE, AT_FDCWD = 3, 2, -100
LIBC = ctypes.CDLL(None)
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
            file.seek(self.random.choice((0, 5000, self.random.randrange(8 * MIB))))
            file.write(b"x" * self.random.randrange(self.random.choice((20_000,) * 9 + (2 * MIB,))))

    def allocate(self, path: Path, mode: int) -> None:
        with open(path, "r+b") as file:
            offset, size = (ctypes.c_int64(self.random.randrange(1, 3 * MIB)) for _ in range(2))
            LIBC.fallocate(file.fileno(), mode, offset, size)

    def exchange(self, one: Path, other: Path) -> None:
        LIBC.renameat2(AT_FDCWD, bytes(one), AT_FDCWD, bytes(other), EXCHANGE)

    def step(self) -> None:
        tree, other_tree = self.random.choices(TREES, k=2)
        file, other, directory = self.place(tree, "f"), self.place(other_tree, "f"), self.place(tree, "d")
        error_of(*self.random.choice([
            *[(self.write, file, False)] * 4, (self.write, file, True), (os.unlink, file), (os.link, file, other),
            (os.truncate, file, self.random.randrange(4 * MIB)), (os.rename, file, other), (os.rename, other, file),
            (os.symlink, "/none/none", file), (os.mkdir, directory), (os.mkdir, directory), (os.rmdir, directory),
            (os.rename, directory, self.place(other_tree, "d")), (os.link, other, file), (self.exchange, file, other),
            (self.allocate, file, self.random.choice((0, PUNCH_HOLE)))]))
        self.steps += 1

    def work(self, stop: threading.Event) -> None:
        while not stop.is_set():
            self.step()


class Trial:
    def __init__(self, work: Path) -> None:
        self.work, self.disks, self.random = work, 0, random.Random(seed)
        self.most_quotas = 0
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
        self.change_inner_quotas()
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

    def change_inner_quotas(self) -> None:
        """A worker may take the directory away first."""
        for verb in self.random.choices(("limit-usage", "limit-usage", "remove"), k=6):
            path = self.workers[0].place(self.random.choice(TREES), "d").relative_to(self.site.root)
            self.site.node.ask("volume", "quota", "vol", verb, f"/{path}", *["1TB"] * (verb != "remove"),
                               statuses=(0, 1, 3))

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
            eventually(lambda: self.compare_with_walks(held.fileno()))

    def compare_with_walks(self, held_in_a: int) -> None:
        slack = MIB if options.file_system == "xfs" else SLACK  # it preallocates
        answer = self.site.quota("list")
        expect("doubts", [answer[key] for key in ("silent", "counting")], [[], False])
        used = {each["path"]: (each["bytes"]["used"], each["objects"]["used"]) for each in answer["quotas"]}
        walks = {path: walk(self.site.root / path[1:], [held_in_a] * (path in ("/", "/a"))) for path in used}
        names = collections.Counter(each.st_ino for each in walks["/"])
        for path, found in walks.items():
            inside = collections.Counter(each.st_ino for each in found)
            only_here = [each for each in found if inside[each.st_ino] == names[each.st_ino]]
            expect_between(path, used[path], only_here, found, slack)
        # A file with names in several quotas counts for one of them.
        both = walks["/a"] + walks["/b"]
        elsewhere = {each.st_ino for path in used if path.startswith("/free") for each in walks[path]}
        expect_between("/a and /b", (used["/a"][0] + used["/b"][0], used["/a"][1] + used["/b"][1] - 1),
                       [each for each in both if each.st_ino not in elsewhere], both, slack)
        self.most_quotas = max(self.most_quotas, len(used))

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
        if self.site.usage("")[1] < 30 or self.most_quotas <= 3:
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
