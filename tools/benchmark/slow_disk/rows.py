"""The old files of a volume, and the work on them."""

import mmap
import os
import random
import time
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from ..converged.rows import BLOCK, PAGE, store
from ..rebalance.files import MIB, WrongResult
from ..replica.rows import SMALL_BYTES, write_synced
from .site import Site

THREADS = 8
FILES_OF_A_DIRECTORY = 5
RETURN_MAX_S = 600
RETRY_S = 0.1


class Sizes(NamedTuple):
    seconds: float  # of a row that repeats a call
    directories: int
    image_gib: int  # allocated, but not written
    written_mib: int  # of the image that the blackout meets
    blackout_writes: int
    blackout_creates: int


FULL = Sizes(10, 400, 100, 512, 32, 200)
QUICK = Sizes(1, 20, 4, 64, 4, 10)


class Work:
    """Each target gets the same calls in the same order."""

    def __init__(self, site: Site, sizes: Sizes) -> None:
        self.site, self.sizes, self.random = site, sizes, random.Random(0)
        self.image, self.written = site.top / "image", site.top / "written"
        self.directories = [site.top / f"{number // 20}/{number}" for number in range(sizes.directories)]
        self.files = [f"{each}/page{number}" for each in self.directories for number in range(FILES_OF_A_DIRECTORY)]

    def fill(self, rows: Iterable["Row"]) -> None:
        """Makes the files that these rows need."""
        for make in dict.fromkeys(make for row in rows for make in row.needs):
            make(self)

    def make_tree(self) -> None:
        for directory in self.directories:
            directory.mkdir(parents=True)
        with ThreadPoolExecutor(THREADS) as pool:
            list(pool.map(store, self.files))

    def make_image(self) -> None:
        with open(self.image, "xb", buffering=0) as file:
            for gib in range(self.sizes.image_gib):
                os.posix_fallocate(file.fileno(), gib << 30, 1 << 30)

    def make_written(self) -> None:
        with open(self.written, "xb", buffering=0) as file:
            file.writelines([BLOCK] * self.sizes.written_mib)
            os.fsync(file)

    def rate(self, call: Callable[[int], object], calls_max: int = 1 << 60) -> float:
        """Calls a second, of all threads together."""
        begun = time.monotonic()

        def repeat(thread: int) -> int:
            calls = 0
            for number in range(thread, calls_max, THREADS):
                call(number)
                calls += 1
                if time.monotonic() > begun + self.sizes.seconds:
                    break
            return calls

        with ThreadPoolExecutor(THREADS) as pool:
            return sum(pool.map(repeat, range(THREADS))) / (time.monotonic() - begun)

    def read_small(self) -> float:
        files = self.random.sample(self.files, len(self.files))

        def read(number: int) -> None:
            if Path(files[number]).read_bytes() != PAGE:
                raise WrongResult(f"{files[number]} is not as it was written")

        return self.rate(read, len(files))

    def create_small(self) -> float:
        """One file for each directory, which is thus cold."""
        directories = self.random.sample(self.directories, len(self.directories))
        return self.rate(lambda number: store(f"{directories[number]}/new"), len(directories))

    def write_image(self, syncs: bool = False) -> float:
        image = os.open(self.image, os.O_WRONLY | os.O_DIRECT)
        block = mmap.mmap(-1, SMALL_BYTES)
        block.write(BLOCK[:SMALL_BYTES])

        def write(number: int) -> None:
            place = random.Random(2 * number + syncs)
            os.pwrite(image, block, place.randrange(0, self.sizes.image_gib << 30, SMALL_BYTES))
            if syncs:
                os.fsync(image)

        try:
            return self.rate(write)
        finally:
            self.site.set_delayed(False)  # what the servers have yet to write could take minutes
            os.close(image)

    def write_image_synced(self) -> float:
        return self.write_image(syncs=True)

    def is_back(self) -> bool:
        with suppress(OSError):
            (self.site.top / f"after{time.monotonic_ns()}").mkdir()
            return Path(self.files[0]).read_bytes() == PAGE
        return False

    def return_from_blackout(self) -> float:
        self.site.set_delayed(False)  # so that all changes are recent
        for directory in self.random.sample(self.directories, self.sizes.blackout_creates):
            store(f"{directory}/last")
        part = self.sizes.written_mib * MIB // self.sizes.blackout_writes
        blocks = {number * part + self.random.randrange(0, part, SMALL_BYTES): self.random.randbytes(SMALL_BYTES)
                  for number in reversed(range(self.sizes.blackout_writes))}
        for offset, block in blocks.items():
            write_synced(self.written, block, offset)
        self.site.black_out()
        self.site.mount_disks()
        begun = time.monotonic()
        self.site.boot()
        while not self.is_back():
            if time.monotonic() > begun + RETURN_MAX_S:
                raise WrongResult(f"the volume is not back within {RETURN_MAX_S} s")
            time.sleep(RETRY_S)
        seconds = time.monotonic() - begun
        self.site.set_delayed(False)
        with open(self.written, "rb", buffering=0) as file:
            if any(os.pread(file.fileno(), SMALL_BYTES, offset) != block for offset, block in blocks.items()):
                raise WrongResult("a synced write is lost")
        return seconds


class Row(NamedTuple):
    label: str
    measure: Callable[[Work], float]
    needs: tuple[Callable[[Work], None], ...]  # what makes its files
    is_cost: bool = False  # less is better
    value_max: float | None = None
    advantage_min: float | None = None  # over GlusterFS


ROWS = {
    "small-read-cold": Row("read cold small files, files/s", Work.read_small, (Work.make_tree,)),
    "create-cold": Row("create in cold directories, files/s", Work.create_small, (Work.make_tree,)),
    "write-4k-image": Row("write 4 KiB to an image, calls/s", Work.write_image, (Work.make_image,)),
    "write-4k-image-fsync": Row("the same with fsync, calls/s", Work.write_image_synced, (Work.make_image,),
                                advantage_min=0.9),
    # The last one, because it leaves the volume unhealed.
    "blackout": Row("return from a blackout, s", Work.return_from_blackout,
                    (Work.make_tree, Work.make_image, Work.make_written), is_cost=True, value_max=20),
}
