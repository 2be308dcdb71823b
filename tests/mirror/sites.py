"""Two clusters of one server each, in network namespaces of their own. Each has one volume, which is mounted."""

import json
import os
import random
import re
import shlex
import signal
import subprocess
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from benchmark.disk import Disk, end_processes
from harness.builds import Build
from harness.checks import WAIT_S, Failed, eventually, expect, run
from harness.cluster import DONE, Node
from harness.mirrors import workers_among
from harness.network import Host, Link, Network
from mirror.trees import Tree, describe, expect_copy

KIB, MIB = 1 << 10, 1 << 20
DISK_GIB, INODES = 2, 50_000
POLL_S = 0.1  # Each look at the status is a process.
SLICE_S = 0.01  # A worker that is to be caught in a phase runs so long at a time.
FORMER, TEMPORARY = "before-mirror", "before-restore"


@dataclass(frozen=True)
class Shape:
    bricks: int = 1
    replicas: int = 1  # of each brick
    gib: int = DISK_GIB
    inodes: int = INODES
    is_xfs: bool = False
    has_own_disk: bool = True  # Without one, the bricks are in the work directory.


class Site:
    """All bricks share one disk."""

    def __init__(self, work: Path, number: int, build: Build, host: Host, volume: str, shape: Shape) -> None:
        self.work, self.build, self.host, self.volume, self.shape = work, build, host, volume, shape
        self.node = Node(work, number, build, host)
        self.disk, self.root = work / f"{volume}-disk", work / volume
        if not shape.has_own_disk:
            self.disk.mkdir(exist_ok=True)
        elif shape.is_xfs:
            run("mkfs.xfs", "-q", "-d", f"file,name={self.disk}.image,size={shape.gib}g")
            run("mount", "--mkdir", "-o", "loop", f"{self.disk}.image", self.disk)
            os.unlink(f"{self.disk}.image")
        else:
            directory = os.open(work, os.O_RDONLY)
            Disk(directory, str(self.disk), shape.gib, shape.inodes)
            os.close(directory)
        self.bricks: list[Path] = []

    def install(self) -> None:
        self.node.await_daemon()
        kind = ("replica", str(self.shape.replicas)) if self.shape.replicas > 1 else ()
        self.ask("volume", "create", self.volume, *kind, *self.new_bricks(self.shape.bricks), "force")
        self.ask("volume", "start", self.volume)
        self.await_health()
        self.secret = self.keep_secret("secret", self.node.ctl("volume", "secret", self.volume))
        self.mount(self.root)

    def new_bricks(self, count: int) -> list[str]:
        new = [self.disk / f"brick{len(self.bricks) + number}" for number in range(count * self.shape.replicas)]
        self.bricks += new
        return [f"{self.host.address}:{brick}" for brick in new]

    def keep_secret(self, name: str, text: str) -> Path:
        path = self.work / f"{self.volume}.{name}"
        path.touch(mode=0o600)
        path.write_text(text)
        return path

    def add_key(self, name: str, *right: str) -> Path:
        return self.keep_secret(name, self.node.ctl("volume", "key", self.volume, "add", name, *right, statuses=DONE))

    @property
    def address(self) -> str:
        return f"{self.host.address}:/{self.volume}"

    def mount(self, place: Path) -> None:
        place.mkdir()
        options = f"transport=tcp,secret={self.secret},map-cache={place}.maps,log-file={place}.log"
        eventually(lambda: run(*self.host.enter, self.build.bin / "mount.voldfs", self.address, place, "-o", options))

    # Commands

    def attempt(self, *words: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run([*self.node.voldctl(), *words], stdin=subprocess.DEVNULL, capture_output=True, text=True,
                              check=False, timeout=10 * WAIT_S)

    def ask(self, *words: str, statuses: tuple[int, ...] = DONE) -> Any:
        done = self.attempt("--json", *words)
        if done.returncode not in statuses:
            raise Failed(f"voldctl {shlex.join(words)} has ended with {done.returncode}: {done.stderr}{done.stdout}")
        return json.loads(done.stdout)

    def mirror(self, verb: str, *words: str) -> Any:
        return self.ask("mirror", verb, self.volume, *words)

    def expect_refusal(self, words: tuple[str, ...], *wanted: str) -> None:
        done = self.attempt(*words)
        expect(f"the exit status of voldctl {shlex.join(words)} ({done.stdout}{done.stderr})", done.returncode, 1)
        expect_advice(f"the refusal of voldctl {shlex.join(words)}", done.stderr, *wanted)

    def overview(self) -> Any:
        return self.ask("mirror", "status", self.volume, statuses=(*DONE, 1))

    def status(self) -> Any:
        """Returns the record of the volume as a mirror."""
        mirrors = self.overview().get("mirrors", [])
        expect(f"the number of mirrors in the status of {self.volume}", len(mirrors), 1)
        return mirrors[0]

    def await_status(self, what: str, is_reached: Callable[[Any], object], within_s: float = WAIT_S) -> Any:
        seen = []

        def look() -> None:
            seen[:] = [self.status()]
            if not is_reached(seen[0]):
                raise Failed(f"not within {within_s} s: {what}. The status is {seen[0]}")

        eventually(look, within_s, POLL_S)
        return seen[0]

    def await_snapshot(self, name: str, within_s: float = WAIT_S) -> Any:
        """Returns the round that has brought it."""
        return self.await_status(f"{self.volume} has the snapshot {name}", lambda mirror: mirror["snapshot"] == name,
                                 within_s)["last_round"]

    def await_error(self, *wanted: str) -> None:
        error = self.await_status("the mirror reports an error", lambda mirror: mirror["error"])["error"]
        expect_advice("the mirror's error", error, *wanted)

    def snapshots(self) -> list[str]:
        return [each["name"] for each in self.ask("snapshot", "list", self.volume)["snapshots"]]

    def snapshot(self, name: str) -> Path:
        return self.root / ".snaps" / name

    def former_files(self) -> Path:
        """Returns the newest snapshot of what the volume had before it became a mirror."""
        names = [name for name in self.snapshots() if name.startswith(FORMER)]
        expect(f"whether {self.volume} has a snapshot of its former files", bool(names), True)
        return self.snapshot(names[-1])

    def await_health(self) -> None:
        def is_healthy() -> None:
            bricks = self.ask("volume", "status", self.volume)["bricks"]
            expect("the bricks that are offline or unclean",
                   [name for name, brick in bricks.items() if not brick["online"] or brick.get("unclean")], [])
            sets = self.ask("volume", "heal", self.volume, "info")["sets"] if self.shape.replicas > 1 else []
            expect("the states of the sets", {each["state"] for each in sets} - {"healthy"}, set())

        eventually(is_healthy, poll_s=POLL_S)

    def grow(self) -> None:
        """Adds a brick or a set, and rebalances."""
        self.ask("volume", "add-brick", self.volume, *self.new_bricks(1), "force")
        self.await_health()
        self.ask("volume", "rebalance", self.volume, "start")
        eventually(lambda: expect("the rebalance", self.ask("volume", "rebalance", self.volume, "status")["task"]
                                  ["state"], "completed"), poll_s=POLL_S)

    def lose_brick(self, index: int) -> None:
        """Replaces a plain brick with an empty one. REQUIRES: brick.write-protect is off."""
        pid, path = self.brick_pids()[index], self.bricks[index]
        (path / ".voldfs/brick.json").unlink()
        kill(pid)
        self.bricks[index] = path.with_name(f"{path.name}-new")
        old, new = (f"{self.host.address}:{each}" for each in (path, self.bricks[index]))
        eventually(lambda: self.ask("volume", "replace-brick", self.volume, old, new, "commit", "force"))
        self.await_health()

    # Processes

    def processes(self) -> list[int]:
        own, found = os.stat(f"/run/netns/{self.host.name}").st_ino, []
        for process in Path("/proc").glob("[0-9]*"):
            with suppress(FileNotFoundError, ProcessLookupError):
                if os.stat(process / "ns/net").st_ino == own:
                    found.append(int(process.name))
        return found

    def worker(self) -> int:
        found: list[int] = []

        def look() -> None:
            found[:] = workers_among(self.processes())
            expect(f"the number of workers of {self.volume}", len(found), 1)

        eventually(look)
        return found[0]

    def brick_pids(self) -> list[int]:
        return [int((brick / ".voldfs/lock").read_text()) for brick in self.bricks]

    def kill_management(self) -> None:
        self.node.daemon.kill()
        self.node.daemon.wait()

    def freeze_in(self, phase: str, goal: str, worker: int, further_slices: int = 0) -> bool:
        """Lets a stopped worker run in short slices until its round is in that phase, and leaves it stopped there.
        Returns False, and lets it run, if the round has ended first."""
        deadline = time.monotonic() + WAIT_S
        while time.monotonic() < deadline:
            run_slice(worker)
            mirror = self.status()
            if mirror["snapshot"] == goal:
                os.kill(worker, signal.SIGCONT)
                return False
            if (mirror.get("round") or {}).get("phase") == phase:
                for _ in range(further_slices):
                    run_slice(worker)
                return True
        raise Failed(f"not within {WAIT_S} s: the phase {phase}. The status is {mirror}")

    def cut_link(self) -> None:
        run("ip", "route", "add", "blackhole", self.host.address, "table", "local")

    def repair_link(self) -> None:
        run("ip", "route", "delete", "blackhole", self.host.address, "table", "local")

    def received_bytes(self) -> int:
        """Counts what the router has sent to this site, with all headers."""
        line = next(line for line in Path("/proc/net/dev").read_text().splitlines()
                    if line.strip().startswith(f"{self.host.name}:"))
        return int(line.partition(":")[2].split()[8])


def run_slice(worker: int) -> None:
    os.kill(worker, signal.SIGCONT)
    time.sleep(SLICE_S)
    os.kill(worker, signal.SIGSTOP)


def kill(*pids: int) -> None:
    end_processes(pids, signal.SIGKILL)


def expect_advice(what: str, text: str, *wanted: str) -> None:
    """The text must be whole sentences, with each of the wanted words. A word may have alternatives, after a |."""
    print(f"  {what}: {text.strip()}", flush=True)
    expect(f"whether {what} ends with a period or a command: {text}",
           bool(re.search(r"(\.|: voldctl .*)$", text)), True)
    expect(f"the words that {what} lacks: {text}",
           [words for words in wanted if not any(word in text.lower() for word in words.split("|"))], [])


@dataclass(frozen=True)
class Cost:
    """What a round has cost, by its own record and by the link's counter."""

    requests: int
    bytes: int
    link_bytes: int

    def expect_below(self, what: str, limit_bytes: int) -> None:
        print(f"  {what}: {self}", flush=True)
        expect(f"whether {what} has sent under {limit_bytes} bytes, with {self}",
               max(self.bytes, self.link_bytes) < limit_bytes, True)


class Sites:
    """The volume `vol` of the source, and the volume `copy`, which is not yet its mirror."""

    def __init__(self, work: Path, build: Build, seed: int, source: Shape = Shape(), copy: Shape = Shape(),
                 link: Link = Link(), changes_max: int | None = None) -> None:
        self.work, self.chance = work, random.Random(seed)
        network = Network(seed)
        hosts = network.add_host("source"), network.add_host("mirror", link)
        if changes_max:
            os.environ["VOLDFS_MIRROR_CHANGES_MAX"] = str(changes_max)
        self.source = Site(work, 1, build, hosts[0], "vol", source)
        self.copy = Site(work, 2, build, hosts[1], "copy", copy)
        self.source.install()
        self.copy.install()
        self.key = self.source.add_key("offsite", "snapshots")
        self.trees: dict[str, Tree] = {}  # what the source's files were at each snapshot
        self.count = 0

    def take(self, is_described: bool = True) -> str:
        """Takes a snapshot at the source, and returns its name."""
        self.count += 1
        name = f"s{self.count}"
        if is_described:
            self.trees[name] = describe(self.source.root)
        self.source.ask("snapshot", "create", name, self.source.volume, "no-timestamp")
        return name

    def create(self, *force: str, keep: str | None = "off") -> None:
        self.copy.mirror("create", self.source.address, f"--key={self.key}", *force)
        if keep:
            self.copy.ask("snapshot", "config", self.copy.volume, "keep", keep)

    def start(self, *force: str) -> Cost:
        """Takes a snapshot, creates the mirror, and waits for the first copy."""
        name = self.take()
        self.create(*force)
        return self.round(name, lambda: self.copy.mirror("start"))

    def round(self, name: str | None = None, begin: Callable[[], object] = lambda: None) -> Cost:
        """Waits for a snapshot, by default a new one, and compares the mirror with it."""
        before = self.copy.received_bytes()
        name = name or self.take()
        begin()
        record = self.copy.await_snapshot(name)
        cost = Cost(record["requests"], record["bytes"], self.copy.received_bytes() - before)
        self.expect_mirrored(name)
        return cost

    def expect_mirrored(self, name: str) -> None:
        self.expect_snapshot(name)
        self.expect_files(name)

    def expect_snapshot(self, name: str) -> None:
        expect_copy(f"the mirror's snapshot {name}", self.copy.snapshot(name), self.trees[name], has_holes=False)

    def expect_files(self, name: str) -> None:
        expect_copy(f"the mirror's files, which should be those of {name}", self.copy.root, self.trees[name])

    def expect_all_snapshots(self) -> None:
        for name in self.copy.snapshots():
            if not name.startswith(FORMER):
                expect(f"whether the source has had the mirror's snapshot {name}", name in self.trees, True)
                self.expect_snapshot(name)

    def freeze_round(self, phase: str, further_slices: int = 0) -> tuple[str, int | None]:
        """Takes a snapshot. Returns its name, and the worker if that could be stopped in this phase of the round."""
        worker = self.copy.worker()
        os.kill(worker, signal.SIGSTOP)
        name = self.take()
        return name, worker if self.copy.freeze_in(phase, name, worker, further_slices) else None

    def write(self, name: str, size: int) -> Path:
        """Makes a file of random data at the source."""
        path = self.source.root / name
        path.parent.mkdir(parents=True, exist_ok=True)
        with open(path, "wb") as file:
            for done in range(0, size, MIB):
                file.write(self.chance.randbytes(min(MIB, size - done)))
        return path


MakeSites = Callable[..., Sites]  # It takes the arguments of Sites that follow the seed.
