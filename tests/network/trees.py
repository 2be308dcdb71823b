"""Makes, changes, copies and compares trees. Each call on a file system has a deadline."""

import hashlib
import math
import os
import random
import stat
import threading
import time
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from harness.checks import Failed, run

# A brick waits 30 s for a send. It may then go on without a log line, so only the caller sees that timeout.
STALL_S = 25
WATCH_INTERVAL_S = 1
THREADS = 16
BLOCK_BYTES = 1 << 20
DIRECTORIES = 8
SMALL_SIZES = (0, 100, 4096, 20_000, 65_536, 65_536, 131_072)
XATTR = "user.tag"


class Watchdog:
    """Ends the calls on a mount once one of them has stalled. Any thread may use it."""

    def __init__(self) -> None:
        self.pending: dict[int, tuple[float, str]] = {}  # each thread's deadline and call
        self.stalled: str | None = None

    def start(self, mount: Path) -> None:
        threading.Thread(target=self.watch, args=(mount,), daemon=True).start()

    def watch(self, mount: Path) -> None:
        while not self.stalled:
            time.sleep(WATCH_INTERVAL_S)
            deadline, what = min(self.pending.copy().values(), default=(math.inf, ""))
            if time.monotonic() >= deadline:
                self.stalled = what
        # No signal ends a call that the mount has taken. This aborts the FUSE connection even if the mount is busy.
        run("umount", "--force", "--no-canonicalize", mount, statuses=(0, 32))

    def call(self, function: Callable[..., Any], *arguments: Any, on: Path | None = None) -> Any:
        """`on` names the file if the first argument does not."""
        thread = threading.get_ident()
        self.pending[thread] = time.monotonic() + STALL_S, f"{function.__name__} of {on or arguments[0]}"
        try:
            return function(*arguments)
        finally:
            del self.pending[thread]
            if self.stalled:
                raise Failed(f"{self.stalled} has stalled for {STALL_S} s")


watchdog = Watchdog()
call = watchdog.call


def in_parallel(function: Callable[[Any], Any], items: Iterable[Any]) -> list[Any]:
    with ThreadPoolExecutor(THREADS) as executor:
        return list(executor.map(function, items))


@contextmanager
def opened(path: Path, flags: int) -> Iterator[int]:
    descriptor = call(os.open, path, flags, 0o644)
    try:
        yield descriptor
    finally:
        call(os.close, descriptor, on=path)


def write(path: Path, data: bytes, flags: int = os.O_CREAT | os.O_TRUNC) -> None:
    """Syncs each full block, so that no single call has to wait for a whole large file."""
    with opened(path, os.O_WRONLY | flags) as descriptor:
        while data:
            count = call(os.write, descriptor, data[:BLOCK_BYTES], on=path)
            data = data[count:]
            if count == BLOCK_BYTES:
                call(os.fdatasync, descriptor, on=path)


def digest(path: Path) -> str:
    result = hashlib.sha256()
    with opened(path, os.O_RDONLY) as descriptor:
        while block := call(os.read, descriptor, BLOCK_BYTES, on=path):
            result.update(block)
    return result.hexdigest()[:16]


def describe(root: Path) -> dict[str, tuple[Any, ...]]:
    """Returns the mode of everything below `root`, and the size, content and attribute of each file."""
    def look(path: Path) -> tuple[tuple[Any, ...], list[Path]]:
        status = call(os.lstat, path)
        mode = stat.filemode(status.st_mode)
        if stat.S_ISDIR(status.st_mode):
            return (mode,), [path / name for name in call(os.listdir, path)]
        if stat.S_ISLNK(status.st_mode):
            return (mode, call(os.readlink, path)), []
        tag = call(os.getxattr, path, XATTR) if XATTR in call(os.listxattr, path) else None
        return (mode, status.st_size, digest(path), tag), []

    found, level = {}, [root]
    while level:
        seen = in_parallel(look, level)
        found |= {str(path.relative_to(root)): facts for path, (facts, _) in zip(level, seen, strict=True)}
        level = [child for _, children in seen for child in children]
    return found


def copy(source: Path, target: Path, every: int = 1) -> None:
    """Copies one in `every` of the files and symbolic links, with the directories that they need."""
    def copy_one(name: Path) -> None:
        if (source / name).is_symlink():
            call(os.symlink, os.readlink(source / name), target / name)
        else:
            write(target / name, (source / name).read_bytes())

    names = sorted(path.relative_to(source) for path in source.rglob("*") if path.is_symlink() or path.is_file())
    names = names[::every]
    directories = {parent for name in names for parent in name.parents}
    for depth in sorted({len(directory.parts) for directory in directories}):
        in_parallel(lambda path: call(os.mkdir, path), [target / d for d in directories if len(d.parts) == depth])
    in_parallel(copy_one, names)


def generate(root: Path, chance: random.Random, small_files: int, large_bytes: int) -> None:
    """Makes the directories d0, d1, and so on. The first two have one large file each."""
    for number in range(DIRECTORIES):
        (root / f"d{number}").mkdir(parents=True)
    for number in range(small_files):
        write(root / f"d{number % DIRECTORIES}/small{number}", chance.randbytes(chance.choice(SMALL_SIZES)))
    for number in range(2):
        write(root / f"d{number}/large", chance.randbytes(large_bytes + chance.randrange(4096)))


def change(roots: list[Path], chance: random.Random, count: int) -> None:
    """Makes the same `count` random changes in each directory of all `roots`, which `generate` has made."""
    def change_directory(name: str, own: random.Random) -> None:
        for _ in range(count):
            files = sorted(path.name for path in (roots[0] / name).glob("small*"))
            new, data = f"{own.getrandbits(48):x}", own.randbytes(own.choice(SMALL_SIZES))
            action = own.choice(list(CHANGES.values())) if files else CHANGES["create"]
            old = own.choice(files) if files else ""
            for root in roots:
                action(root / name / old, root / name / f"small{new}", data)

    work = [(f"d{number}", random.Random(chance.random())) for number in range(DIRECTORIES)]
    in_parallel(lambda each: change_directory(*each), work)


# Each change gets an existing file, an unused name and random data.
CHANGES: dict[str, Callable[[Path, Path, bytes], object]] = {
    "create": lambda old, new, data: write(new, data),
    "append": lambda old, new, data: write(old, data, os.O_APPEND),
    "overwrite": lambda old, new, data: write(old, data, 0),
    "truncate": lambda old, new, data: call(os.truncate, old, len(data)),
    "rename": lambda old, new, data: call(os.rename, old, new),
    "link": lambda old, new, data: call(os.link, old, new),
    "unlink": lambda old, new, data: call(os.unlink, old),
    "chmod": lambda old, new, data: call(os.chmod, old, 0o600),
    "setxattr": lambda old, new, data: call(os.setxattr, old, XATTR, data[:16]),
    "symlink": lambda old, new, data: call(os.symlink, old.name, new.with_name(f"link-{new.name}")),
    "mkdir": lambda old, new, data: call(os.mkdir, new.with_name(f"directory-{new.name}")),
}
