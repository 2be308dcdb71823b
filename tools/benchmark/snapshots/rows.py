"""The files that are older than a snapshot, and the work on them."""

import mmap
import os
import random
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import NamedTuple

from ..converged.rows import BLOCK, PAGE, store
from ..rebalance.files import MIB, WrongResult
from ..replica.rows import SMALL_BYTES
from .site import Volume

FILL_THREADS = 16
FILES_OF_A_DIRECTORY = 50
PIECE_BYTES = 256 << 10  # what a first overwrite keeps


class Sizes(NamedTuple):
    files: int  # of a row
    file_mib: int
    snapshots: int  # of the volume with many; 0 leaves it out
    pause_files: tuple[int, ...]


FULL = Sizes(300, 64, 200, (1000, 10_000))
QUICK = Sizes(20, 2, 3, (20, 100))


@contextmanager
def direct_writer(path: Path, size: int) -> Iterator[Callable[[int], int]]:
    """Yields what writes a block at an offset. Syncs at the end."""
    with open(os.open(path, os.O_WRONLY | os.O_DIRECT), "wb", buffering=0) as file, mmap.mmap(-1, size) as block:
        block.write(BLOCK[:size][::-1])
        yield partial(os.pwrite, file.fileno(), block)
        os.fsync(file)


def append(path: Path, mib: int) -> None:
    with open(path, "ab", buffering=0) as file:
        file.writelines([BLOCK] * mib)
        os.fsync(file)


def rate(call: Callable[[str], object], paths: list[str]) -> float:
    begun = time.monotonic()
    for path in paths:
        call(path)
    return len(paths) / (time.monotonic() - begun)


def make_directories(top: Path, files: int) -> list[str]:
    """Returns the paths of so many files in them."""
    paths = [f"{top}/{number // FILES_OF_A_DIRECTORY}/file{number}" for number in range(files)]
    for path in paths[::FILES_OF_A_DIRECTORY]:
        os.makedirs(os.path.dirname(path))
    return paths


def expect_content(path: str, wanted: bytes) -> None:
    if Path(path).read_bytes() != wanted:
        raise WrongResult(f"{path} is not as it was written")


class Work:
    """The files of one round on one volume. No row changes what another one changes."""

    def __init__(self, volume: Volume, number: int, sizes: Sizes, needed: set[str]) -> None:
        """Makes the image, and those of the other files and trees that are `needed`."""
        self.volume, self.sizes, self.top = volume, sizes, volume.top / f"round{number}"
        self.top.mkdir()
        self.small, self.doomed, self.unborn = (make_directories(self.top / name, sizes.files * (name in needed))
                                                for name in ("small", "doomed", "old"))
        with ThreadPoolExecutor(FILL_THREADS) as pool:
            list(pool.map(store, self.small + self.doomed))
        self.image, self.large, self.log, self.cut = (self.top / name for name in ("image", "large", "log", "cut"))
        for path in (self.image, self.large, self.log, self.cut):
            if path == self.image or path.name in needed:
                append(path, 1 if path == self.log else sizes.file_mib)
        self.overwritten: set[Path] = set()

    def leave_records(self) -> None:
        """Gives the newest snapshot a piece of the image, whose content stays."""
        with open(self.image, "r+b", buffering=0) as file:
            os.pwrite(file.fileno(), BLOCK[:SMALL_BYTES], self.volume.snapshots % self.sizes.file_mib * MIB)

    def check_snapshot(self) -> None:
        def then(path: Path | str) -> str:
            return str(self.volume.newest_snapshot() / Path(path).relative_to(self.volume.top))

        expect_content(then(self.image), BLOCK * self.sizes.file_mib)
        if self.cut.exists():
            expect_content(then(self.cut), BLOCK * self.sizes.file_mib)
        for path in self.small[-1:] + self.doomed[-1:]:
            expect_content(then(path), PAGE)

    def read_large(self) -> float:
        wanted = BLOCK * self.sizes.file_mib
        return self.sizes.file_mib * rate(partial(expect_content, wanted=wanted), [str(self.large)])

    def read_small(self) -> float:
        return rate(partial(expect_content, wanted=PAGE), self.small)

    def create_in_old(self) -> float:
        return rate(store, self.unborn)

    def create_in_new(self) -> float:
        return rate(store, make_directories(self.top / "new", self.sizes.files))

    def append_large(self) -> float:
        return self.sizes.file_mib * rate(lambda path: append(Path(path), self.sizes.file_mib), [str(self.log)])

    def append_small(self) -> float:
        def extend(path: str) -> None:
            with open(path, "ab", buffering=0) as file:
                file.write(PAGE)

        return rate(extend, self.small)

    def remove(self) -> float:
        return rate(os.unlink, self.doomed)

    def truncate(self) -> float:
        """Returns the most KiB that any replica's disk has written for it."""
        before = self.volume.servers.written_kib()
        with open(self.cut, "r+b", buffering=0) as file:
            file.truncate(0)
            os.fsync(file)
        return max(now - then for now, then in zip(self.volume.servers.written_kib(), before))

    def overwrite(self, path: Path, offsets: Sequence[int], size: int, again: bool) -> float:
        if again and path not in self.overwritten:
            self.overwrite(path, offsets, size, again=False)
        self.overwritten.add(path)
        begun = time.monotonic()
        with direct_writer(path, size) as write:
            for offset in offsets:
                write(offset)
        return len(offsets) / (time.monotonic() - begun)

    def overwrite_randomly(self, again: bool = False) -> float:
        pieces = range(0, self.sizes.file_mib * MIB, PIECE_BYTES)
        return self.overwrite(self.image, random.Random(0).sample(pieces, len(pieces)), SMALL_BYTES, again)

    def overwrite_in_order(self, again: bool = False) -> float:
        return self.overwrite(self.large, range(0, self.sizes.file_mib * MIB, MIB), MIB, again)


def fill_for_pause(volume: Volume, files: int) -> None:
    def fill_directory(first: int) -> None:
        os.makedirs(directory := f"{volume.top}/{first // 10_000}/{first}")
        for number in range(first, min(first + FILES_OF_A_DIRECTORY, files)):
            os.mknod(f"{directory}/file{number}")

    with ThreadPoolExecutor(FILL_THREADS) as pool:
        list(pool.map(fill_directory, range(0, files, FILES_OF_A_DIRECTORY)))
    append(volume.top / "image", 1)


def longest_pause_s(volume: Volume) -> float:
    longest = 0.0
    with direct_writer(volume.top / "image", SMALL_BYTES) as write, ThreadPoolExecutor(1) as pool:
        write(0)
        taken = pool.submit(volume.take_snapshot)
        while not taken.done():
            begun = time.monotonic()
            write(0)
            longest = max(longest, time.monotonic() - begun)
        taken.result()
    return longest


class Row(NamedTuple):
    label: str
    measure: Callable[[Work], float]
    kept_min: float | None = None  # the rate with one snapshot, divided by that with none
    needs: str = ""  # the name of a file or tree of Work
    kept_min_sharing: float | None = None  # replaces kept_min on a file system that shares blocks


TRUNCATE = "truncate"
COMPARED = {
    "read-large": Row("read a large file, MiB/s", Work.read_large, 0.85, "large"),
    "read-small": Row("read small files, files/s", Work.read_small, 0.85, "small"),
    "create-old": Row("create in old directories, files/s", Work.create_in_old, 0.85, "old"),
    "create-new": Row("create in new directories, files/s", Work.create_in_new, 0.85),
    "append-large": Row("append to one file, MiB/s", Work.append_large, 0.85, "log"),
    "append-small": Row("append once to each file, files/s", Work.append_small, 0.85, "small"),
    "remove": Row("remove, files/s", Work.remove, 0.5, "doomed"),
    "first-4k": Row("first overwrite of 4 KiB, calls/s", Work.overwrite_randomly, kept_min_sharing=0.6),
    "second-4k": Row("second overwrite of 4 KiB, calls/s", partial(Work.overwrite_randomly, again=True), 0.8),
    "first-1m": Row("first overwrite in order, MiB/s", Work.overwrite_in_order, needs="large"),
    "second-1m": Row("second overwrite in order, MiB/s", partial(Work.overwrite_in_order, again=True), 0.8, "large"),
    TRUNCATE: Row("truncate, KiB that a disk writes", Work.truncate, needs="cut"),
    "memory": Row("a replica's peak memory, MiB", lambda work: work.volume.peak_mib()),
}
PAUSE = "pause"
ROWS = (*COMPARED, PAUSE)
