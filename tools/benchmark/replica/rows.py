"""The workloads and their goals. Those that a volume without replicas has too are taken from network/."""

import os
import random
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple, cast

from ..network import rows as network
from ..network.target import Target
from ..rebalance.files import MIB, WrongResult
from .target import ReplicaSet

SMALL_BYTES = 4096
PREPARING_THREADS = 16
FILES_OF_A_DIRECTORY = 100
SILENCE_AFTER_PAUSE_S = 2


class Sizes(NamedTuple):
    seconds: float  # of a row that repeats a call
    file_mib: int
    healed_files: int
    image_mib: int


def write_synced(path: Path, data: bytes, offset: int = 0) -> None:
    with open(path, "r+b", buffering=0) as file:
        os.pwrite(file.fileno(), data, offset)
        os.fsync(file)


class Run:
    """One round on one volume."""

    def __init__(self, volume: ReplicaSet, number: int, sizes: Sizes, archive: network.Archive) -> None:
        self.volume, self.number, self.sizes = volume, number, sizes
        # A volume has all that those rows use of a target.
        self.plain = network.Run(cast(Target, volume), number, network.Sizes(sizes.seconds, sizes.file_mib), archive)

    def new_directory(self, name: str) -> Path:
        directory = Path(self.volume.mount, f"{name}{self.number}")
        directory.mkdir()
        return directory

    def rate(self, call: Callable[[int], object]) -> float:
        calls = 0
        with self.plain.timed():
            until = time.monotonic() + self.sizes.seconds
            while calls == 0 or time.monotonic() < until:
                call(calls)
                calls += 1
        return calls / self.plain.seconds

    def create(self) -> float:
        directory = self.new_directory("create")
        return self.rate(lambda n: (directory / str(n)).touch(exist_ok=False))

    def mkdir(self) -> float:
        directory = self.new_directory("mkdir")
        return self.rate(lambda n: (directory / str(n)).mkdir())

    def rename(self) -> float:
        directory = self.new_directory("rename")
        (directory / "0").touch()
        return self.rate(lambda n: (directory / str(n)).rename(directory / str(n + 1)))

    def write_and_sync(self) -> float:
        block = random.randbytes(SMALL_BYTES)
        with open(self.new_directory("fsync") / "file", "xb", buffering=0) as file:
            def call(_: int) -> None:
                file.write(block)
                os.fsync(file)

            return self.rate(call)

    def standstill(self) -> float:
        path = self.new_directory("standstill") / "file"
        path.touch()
        write_synced(path, b"before")
        pauses: list[float] = []
        with self.volume.place.switch.silenced(self.volume.leader()):
            while not pauses or sum(pauses) - max(pauses) < SILENCE_AFTER_PAUSE_S:
                begun = time.monotonic()
                write_synced(path, random.randbytes(SMALL_BYTES))
                pauses.append(time.monotonic() - begun)
        self.volume.make_cold()  # waits for the heal, and connects to all again
        return max(pauses)

    def heal(self, change: Callable[[], object], paths: list[Path], data: bytes, offset: int) -> float:
        """Seconds from the start of a replica that has missed `change` until it is healed. It must then have `data`."""
        away = max(set(self.volume.hosts) - {self.volume.leader()})
        self.volume.await_heal()
        self.volume.stop_replica(away)
        change()
        self.volume.machine.unmount(self.volume.mount)  # so that the client has nothing left to tell the bricks
        with self.plain.timed():
            self.volume.restart_replica(away)
            self.volume.await_heal()
        for path in paths:
            top = self.volume.brick(away) + self.volume.below
            with open(top / path.relative_to(self.volume.mount), "rb") as file:
                if os.pread(file.fileno(), len(data), offset) != data:
                    raise WrongResult(f"{path} is not healed")
        self.volume.attach()
        return self.plain.seconds

    def heal_files(self) -> float:
        top, count = Path(self.volume.mount, "healed"), self.sizes.healed_files
        paths = [top / str(n % max(1, count // FILES_OF_A_DIRECTORY)) / str(n) for n in range(count)]

        def write_all(data: bytes, mode: str) -> None:
            def write(path: Path) -> None:
                with open(path, mode) as file:
                    file.write(data)

            with ThreadPoolExecutor(PREPARING_THREADS) as executor:
                list(executor.map(write, paths))

        if not top.exists():
            for directory in {path.parent for path in paths}:
                directory.mkdir(parents=True)
            write_all(bytes(SMALL_BYTES), "xb")
        data = random.randbytes(SMALL_BYTES)
        return self.heal(lambda: write_all(data, "r+b"), paths, data, 0)

    def heal_image(self) -> float:
        path, data, offset = Path(self.volume.mount, "image"), random.randbytes(MIB), self.sizes.image_mib // 2 * MIB
        if not path.exists():
            with open(path, "xb", buffering=0) as file:
                file.writelines([network.READ_BLOCK] * self.sizes.image_mib)
                os.fsync(file)
        return self.heal(lambda: write_synced(path, data, offset), [path], data, offset)


class Row(NamedTuple):
    label: str  # may name the fields of Sizes
    measure: Callable[[Run], float]
    advantage_min: float | None = None  # over GlusterFS
    is_cost: bool = False  # less is better
    value_max: float | None = None


def plain_row(name: str, advantage_min: float | None) -> Row:
    row = network.ROWS[name]
    return Row(row.label, lambda run: row.measure(run.plain)["rate"], advantage_min)


ROWS = {
    "create": Row("create, files/s", Run.create, 3),
    "mkdir": Row("mkdir, directories/s", Run.mkdir, 3),
    "rename": Row("rename, files/s", Run.rename, 3),
    **{name: plain_row(name, 3) for name in ("tar-x", "tar-c", "find", "rm")},
    "write-1m": plain_row("write-1m", 1.5),
    "read": plain_row("read", None),
    "fsync-4k": Row("write 4 KiB and fsync, calls/s", Run.write_and_sync, 1.5),
    "heal-files": Row("heal {healed_files:,} changed files, s", Run.heal_files, 5, is_cost=True),
    "heal-image": Row("heal 1 MiB of {image_mib:,} MiB, s", Run.heal_image, 5, is_cost=True),
    "standstill": Row("a server falls silent: pause, s", Run.standstill, 5, is_cost=True),
    "memory": Row("a replica's peak memory, MiB", lambda run: run.volume.peak_mib(), is_cost=True, value_max=160),
}
