"""The workloads, each of one thread, and their goals. Every workload checks its result outside of the measured time."""

import io
import os
import random
import subprocess
import tarfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import NamedTuple

from ..rebalance.files import MIB, WrongResult
from .target import Target

TREE = "/usr/include/linux"
READ_BLOCK = random.Random(0).randbytes(MIB)

Figures = dict[str, float]  # "rate", and the mount's counters for one call or file


class Sizes(NamedTuple):
    write_s: float  # a file is written for this long, or until it has file_mib
    file_mib: int


def contents(archive: bytes) -> dict[str, bytes | None]:
    with tarfile.open(fileobj=io.BytesIO(archive)) as tar:
        return {member.name: file.read() if (file := tar.extractfile(member)) else None for member in tar}


class Archive:
    """Of TREE, in memory."""

    def __init__(self, work: str) -> None:
        self.path = f"{work}/tree.tar"
        subprocess.run(["tar", "cf", self.path, "--dereference", "--hard-dereference", "-C", TREE, "."], check=True)
        with open(self.path, "rb") as file:
            self.contents = contents(file.read())


class Run:
    """One round on one target."""

    def __init__(self, target: Target, number: int, sizes: Sizes, archive: Archive) -> None:
        self.target, self.sizes, self.archive = target, sizes, archive
        self.tree = f"{target.mount}/tree{number}"
        self.seconds = 0.0
        self.counted: dict[str, int] = {}

    @contextmanager
    def timed(self) -> Iterator[None]:
        self.target.machine.sync()
        self.target.machine.await_quiet()
        before, begun = self.target.counters(), time.monotonic()
        yield
        self.seconds = time.monotonic() - begun
        self.counted = {name: count - before.get(name, 0) for name, count in self.target.counters().items()}

    def figures(self, calls: int, units_per_call: float = 1) -> Figures:
        return {"rate": calls * units_per_call / self.seconds} | {name: n / calls for name, n in self.counted.items()}

    def write(self, size: int, flags: int, units_per_call: float) -> Figures:
        path, block = f"{self.target.mount}/written", random.randbytes(size)
        calls, calls_max = 0, self.sizes.file_mib * MIB // size
        with self.timed():
            file = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL | flags, 0o644)
            until = time.monotonic() + self.sizes.write_s
            while calls == 0 or (calls < calls_max and time.monotonic() < until):
                os.write(file, block)
                calls += 1
            os.fsync(file)
            os.close(file)
        with open(path, "rb") as written:
            written.seek((calls - 1) * size)
            if written.read() != block:
                raise WrongResult("the file does not end with the last block")
        os.unlink(path)
        return self.figures(calls, units_per_call)

    def write_blocks(self, kib: int) -> Figures:
        return self.write(kib * 1024, 0, kib / 1024)

    def read(self) -> Figures:
        path, buffer = f"{self.target.mount}/read", bytearray(MIB)
        if not os.path.exists(path):
            with open(path, "xb") as new:
                new.writelines([READ_BLOCK] * self.sizes.file_mib)
        self.target.make_cold()
        with self.timed(), open(path, "rb", buffering=0) as file:
            size = sum(iter(lambda: file.readinto(buffer) or 0, 0))
        if size != self.sizes.file_mib * MIB or buffer != READ_BLOCK:
            raise WrongResult("the file is not what was written")
        return self.figures(self.sizes.file_mib)

    def command(self, *command: str) -> Figures:
        self.target.machine.run(command[0], "--version")  # the program itself is not to be cold
        with self.timed():
            self.target.machine.run(*command)
        return self.figures(len(self.archive.contents))

    def extract(self) -> Figures:
        os.mkdir(self.tree)
        return self.command("tar", "xf", self.archive.path, "-C", self.tree)

    def cold_command(self, *command: str) -> Figures:
        if not os.path.exists(self.tree):
            self.extract()
        self.target.make_cold()
        return self.command(*command)

    def pack(self) -> Figures:
        output = f"{self.target.place.work}/packed.tar"
        figures = self.cold_command("tar", "cf", output, "-C", self.tree, ".")
        with open(output, "rb") as file:
            if contents(file.read()) != self.archive.contents:
                raise WrongResult("the tree is not what was extracted")
        return figures

    def find(self) -> Figures:
        output = f"{self.target.place.work}/found"
        figures = self.cold_command("find", self.tree, "-fls", output)
        with open(output, "rb") as file:
            if len(file.readlines()) != len(self.archive.contents):
                raise WrongResult("find has not listed each file once")
        return figures

    def remove(self) -> Figures:
        figures = self.cold_command("rm", "-r", self.tree)
        if os.path.exists(self.tree):
            raise WrongResult("the tree is still there")
        return figures


class Row(NamedTuple):
    label: str
    measure: Callable[[Run], Figures]
    ratio_min: float  # to GlusterFS, both in the clear
    round_trips_max: float | None = None  # for one call or file
    is_bulk: bool = False  # wire and disk limit it


ROWS = {
    "write-4k": Row("write 4 KiB, MiB/s", lambda run: run.write_blocks(4), 3, 0.1),
    "append": Row("append 100 bytes, lines/s", lambda run: run.write(100, os.O_APPEND, 1), 2, 0.1),
    "write-128k": Row("write 128 KiB, MiB/s", lambda run: run.write_blocks(128), 1.5, is_bulk=True),
    "write-1m": Row("write 1 MiB, MiB/s", lambda run: run.write_blocks(1024), 1.5, is_bulk=True),
    "read": Row("cold read, MiB/s", Run.read, 2, is_bulk=True),
    "tar-x": Row("tar x, files/s", Run.extract, 3, 3),
    "tar-c": Row("cold tar c, files/s", Run.pack, 3, 1.5),
    "find": Row("cold find -ls, files/s", Run.find, 4),
    "rm": Row("cold rm -r, files/s", Run.remove, 2, 1.3),
}
