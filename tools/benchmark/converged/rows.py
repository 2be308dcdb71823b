"""What applications do in one mount's directory, and the goals."""

import fcntl
import itertools
import json
import os
import random
import sqlite3
import subprocess
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path
from typing import NamedTuple

from ..rebalance.files import MIB, WrongResult
from .tree import Tree

FOLDERS = 10
PAGE = random.Random(0).randbytes(9000)
BLOCK = random.Random(1).randbytes(MIB)
WRITER_HEAD_START_S = 0.5
WRITER_FILE_MIB = 256
STREAMED_FILES = 16
LINE_BYTES, SESSION_BYTES = 100, 1000


class Sizes(NamedTuple):
    seconds: float  # of a row that repeats a call
    file_mib: int
    pages: int
    rate_mbit: int  # of a port
    image_mib: int


class Done(NamedTuple):
    amount: float  # operations, or MiB
    seconds: float


def timed(amount: int, action: Callable[[], object]) -> Done:
    begun = time.monotonic()
    action()
    return Done(amount, time.monotonic() - begun)


def repeat(count: int, call: Callable[[int], object], threads: int = 1) -> Done:
    with ThreadPoolExecutor(threads) as pool:
        return timed(count, lambda: list(pool.map(call, range(count)) if threads > 1 else map(call, range(count))))


def store(path: str, syncs: bool = False) -> None:
    with open(path, "xb", buffering=0) as file:
        file.write(PAGE)
        if syncs:
            os.fsync(file)


def numbered(number: int, size: int) -> bytes:
    return b"%020d" % number + BLOCK[20:size]


class Work:
    def __init__(self, top: Path, sizes: Sizes, tree: Tree) -> None:
        self.top, self.sizes, self.tree = top, sizes, tree
        self.golden_image = top.parent / "golden-image"  # It serves all mounts and rounds.
        self.pages = [f"{top}/{n % FOLDERS}/page{n}" for n in range(sizes.pages)]
        random.Random(2).shuffle(self.pages)  # so that nobody can read ahead
        for folder in range(FOLDERS):
            (top / str(folder)).mkdir(parents=True)

    def write_large(self, name: str, mib: int) -> None:
        with open(self.top / name, "xb", buffering=0) as file:
            file.writelines([BLOCK] * mib)
            os.fsync(file)

    def write_stream(self) -> Done:
        return timed(self.sizes.file_mib, lambda: self.write_large("large", self.sizes.file_mib))

    def write_streams(self) -> Done:
        mib = self.sizes.file_mib // STREAMED_FILES
        done = repeat(STREAMED_FILES, lambda n: self.write_large(f"large{n}", mib), threads=4)
        return done._replace(amount=self.sizes.file_mib)

    def clone(self, command: str = "cp large clone") -> Done:
        return timed(self.sizes.file_mib, lambda: subprocess.run(command, shell=True, cwd=self.top, check=True))

    def clone_and_sync(self) -> Done:
        return self.clone("cp large clone && sync clone")

    def remove_clone(self) -> None:
        """The sync keeps its pages from being written during the next row."""
        with open(self.top / "clone", "rb") as file:
            os.fsync(file)
            if file.read() != BLOCK * self.sizes.file_mib:
                raise WrongResult("the copy differs from the large file")
            os.unlink(file.name)

    def make_golden_image(self) -> None:
        if not self.golden_image.exists():
            with open(self.golden_image, "xb", buffering=0) as file:
                file.writelines(numbered(number, MIB) for number in range(self.sizes.image_mib))
                os.fsync(file)

    def copy_image(self) -> Done:
        return timed(self.sizes.image_mib,
                     lambda: subprocess.run(["cp", self.golden_image, self.top / "guest"], check=True))

    def check_image(self) -> None:
        with open(self.top / "guest", "rb") as file:
            os.fsync(file)
            if any(file.read(MIB) != numbered(number, MIB) for number in range(self.sizes.image_mib)) or file.read():
                raise WrongResult("the copy differs from the image")
        os.unlink(file.name)

    def read_stream(self) -> Done:
        def read() -> None:
            buffer = bytearray(MIB // 8)
            with open(self.top / "large", "rb", buffering=0) as file:
                size = sum(iter(lambda: file.readinto(buffer) or 0, 0))
            if size != self.sizes.file_mib * MIB or not BLOCK.endswith(buffer):
                raise WrongResult("the large file is not as it was written")

        return timed(self.sizes.file_mib, read)

    def fio(self, name: str, side: str, *options: str) -> Done:
        output = subprocess.run(["fio", "--name=row", f"--filename={self.top / name}", f"--rw=rand{side}", "--bs=4k",
                                 "--direct=1", "--ioengine=libaio", "--randrepeat=0", "--time_based",
                                 f"--runtime={round(1000 * self.sizes.seconds)}ms", "--output-format=json", *options],
                                check=True, stdout=subprocess.PIPE, text=True).stdout
        job = json.loads(output[output.index("{"):])["jobs"][0]
        sides = job["read"], job["write"]
        return Done(sum(each["total_ios"] for each in sides), max(each["runtime"] for each in sides) / 1000)

    def read_direct(self) -> Done:
        return self.fio("large", "read")

    def read_direct_x16(self) -> Done:
        return self.fio("large", "read", "--iodepth=16")

    def mix_large(self) -> Done:
        return self.fio("large", "rw", "--bs=1m", "--rwmixwrite=10", "--iodepth=4", "--end_fsync=1")

    def mix_small(self) -> Done:
        return self.fio("large", "rw", "--bs=16k", "--rwmixwrite=30", "--iodepth=16", "--end_fsync=1")

    def write_image(self) -> Done:
        return self.fio("image", "write", "--iodepth=16", "--fsync=64", "--size=8g", "--fallocate=truncate")

    def commit(self) -> Done:
        with closing(sqlite3.connect(self.top / "database", isolation_level=None)) as database:
            database.executescript("pragma journal_mode=wal; create table numbers(n)")
            return repeat(self.sizes.pages // 3, lambda n: database.execute("insert into numbers values(?)", (n,)))

    def create(self) -> Done:
        return repeat(self.sizes.pages, lambda n: store(self.pages[n]), threads=16)

    def deliver_mail(self) -> Done:
        def deliver(n: int) -> None:
            store(f"{self.top}/0/mail{n}", syncs=True)
            os.rename(f"{self.top}/0/mail{n}", f"{self.top}/1/mail{n}")

        return repeat(self.sizes.pages // 2, deliver, threads=8)

    def read_page(self, n: int) -> None:
        with open(self.pages[n % len(self.pages)], "rb", buffering=0) as file:
            if file.read(1 << 16) != PAGE:
                raise WrongResult(f"page {n} is not as it was written")

    def read_pages(self) -> Done:
        return repeat(self.sizes.pages, self.read_page)

    def read_pages_thrice(self) -> Done:
        return repeat(3 * self.sizes.pages, self.read_page)

    def beside_writer(self, call: Callable[[int], object]) -> Done:
        stop = threading.Event()

        def write() -> None:
            with open(self.top / "copy", "wb", buffering=0) as file:
                for n in itertools.takewhile(lambda _: not stop.is_set(), itertools.count()):
                    os.pwrite(file.fileno(), BLOCK, n % WRITER_FILE_MIB * MIB)

        with ThreadPoolExecutor(1) as pool:
            writer = pool.submit(write)
            try:
                time.sleep(WRITER_HEAD_START_S)
                calls, begun = 0, time.monotonic()
                while calls == 0 or (calls < self.sizes.pages and time.monotonic() < begun + self.sizes.seconds):
                    call(calls)
                    calls += 1
                return Done(calls, time.monotonic() - begun)
            finally:
                stop.set()
                writer.result()

    def read_beside_writer(self) -> Done:
        return self.beside_writer(self.read_page)

    def create_beside_writer(self) -> Done:
        return self.beside_writer(lambda n: store(f"{self.top}/2/new{n}"))

    def make_tree(self) -> None:
        self.tree.make()

    def commit_tree(self) -> None:
        self.tree.commit()

    def rsync_tree(self) -> Done:
        return timed(self.tree.files, lambda: self.tree.rsync(self.top / "tree"))

    def check_out_tree(self) -> Done:
        return timed(self.tree.files, lambda: self.tree.check_out(self.top / "tree"))

    def copy_tree(self) -> Done:
        return timed(self.tree.files, lambda: self.tree.copy(self.top / "tree"))

    def check_tree(self) -> None:
        self.tree.check_and_remove(self.top / "tree")

    def append_lines(self) -> Done:
        def append(number: int) -> None:
            with open(self.top / "log", "ab", buffering=0) as file:
                file.write(numbered(number, LINE_BYTES))

        return repeat(self.sizes.pages, append)

    def check_log(self) -> None:
        if (self.top / "log").read_bytes() != b"".join(numbered(n, LINE_BYTES) for n in range(self.sizes.pages)):
            raise WrongResult("the log is not as it was written")

    def update_session(self) -> Done:
        """Makes the system calls of PHP's handler for sessions in files."""
        def update(number: int) -> None:
            file = os.open(self.top / "session", os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW, 0o600)
            try:
                fcntl.flock(file, fcntl.LOCK_EX)
                found = os.pread(file, os.fstat(file).st_size, 0)
                if found != (numbered(number - 1, SESSION_BYTES) if number else b""):
                    raise WrongResult("the session is not as it was written")
                os.pwrite(file, numbered(number, SESSION_BYTES), 0)
            finally:
                os.close(file)

        return repeat(self.sizes.pages, update)


class Row(NamedTuple):
    run: Callable[[Work], Done]
    ratio_min: float | None = None  # to GlusterFS, beside a secondary at 1 Gbit/s
    needs: tuple[str, ...] = ()  # earlier rows
    is_cold: bool = False  # on a new mount
    rest_s: float = 0  # before it
    is_bulk: bool = False  # counts MiB
    is_alone: bool = True  # otherwise its CPU time cannot be told
    prepare: Callable[[Work], None] | None = None  # neither timed nor counted
    check: Callable[[Work], None] | None = None  # likewise
    switch: str = ""  # an option of voldfs that is on for this row only
    round_trips_max: float | None = None  # for a file
    requests_max: float | None = None  # for an operation

    @property
    def is_counted(self) -> bool:
        return bool(self.round_trips_max or self.requests_max)


def tree_row(run: Callable[[Work], Done], prepare: Callable[[Work], None], round_trips_max: float) -> Row:
    return Row(run, is_cold=True, prepare=prepare, check=Work.check_tree, round_trips_max=round_trips_max)


ROWS = {
    "write-stream": Row(Work.write_stream, 0.95, is_bulk=True),
    "write-stream-x4": Row(Work.write_streams, 1.1, is_bulk=True),
    "copy-large": Row(Work.clone, 4, ("write-stream",), is_cold=True, is_bulk=True, check=Work.remove_clone),
    "copy-large-synced": Row(Work.clone_and_sync, None, ("write-stream",), is_cold=True, is_bulk=True,
                             check=Work.remove_clone),
    "read-stream": Row(Work.read_stream, 1.2, ("write-stream",), is_cold=True, is_bulk=True),
    "read-4k-direct": Row(Work.read_direct, 1.5, ("write-stream",)),
    "read-4k-direct-x16": Row(Work.read_direct_x16, 2, ("write-stream",)),
    "busy-image-1m": Row(Work.mix_large, 1.2, ("write-stream",), is_bulk=True),
    "busy-image-16k": Row(Work.mix_small, 1.2, ("write-stream",)),
    "write-4k-image-x16": Row(Work.write_image),
    "sqlite-commits": Row(Work.commit),
    "create-x16": Row(Work.create),
    "mail-x8": Row(Work.deliver_mail),
    "small-read-cold": Row(Work.read_pages, 1.3, ("create-x16",), is_cold=True),
    "small-read-again": Row(Work.read_pages_thrice, 3, ("create-x16", "small-read-cold"), rest_s=4),
    "small-read-beside-writer": Row(Work.read_beside_writer, 2, ("create-x16",), is_cold=True, is_alone=False),
    "create-beside-writer": Row(Work.create_beside_writer, 4, is_alone=False),
    "rsync-tree": tree_row(Work.rsync_tree, Work.make_tree, 11),
    "git-checkout": tree_row(Work.check_out_tree, Work.commit_tree, 4),
    "cp-tree": tree_row(Work.copy_tree, Work.make_tree, 4),
    "append-log": Row(Work.append_lines, is_cold=True, check=Work.check_log, requests_max=3),
    "php-session": Row(Work.update_session, is_cold=True, requests_max=5),
    "clone-image": Row(Work.copy_image, 30, is_cold=True, is_bulk=True, prepare=Work.make_golden_image,
                       check=Work.check_image, switch="brick.reflink-copies"),
}
SHARING_ROWS = ("clone-image",)  # Only file systems that share blocks run these by default, and have goals for them.
PROGRAMS = {"*-4k-*": "fio", "busy-*": "fio", "rsync-*": "rsync", "git-*": "git"}  # that rows need
# Further goals, by Mbit/s, seat and row.
RATIOS_MIN = {(200, "secondary", "write-stream"): 1.6, (200, "primary", "write-stream"): 1.6,
              (10_000, "secondary", "write-stream"): 1.1}
