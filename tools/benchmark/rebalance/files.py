"""The files that are rebalanced: writing them, checking them, and finding them on the bricks."""

import os
import random
import stat
from collections import Counter
from collections.abc import Iterator
from typing import NamedTuple

MIB = 1 << 20
STUB_MODE = stat.S_ISVTX  # in voldfs and in GlusterFS


class WrongResult(Exception):
    """A file system has done something wrong, so its figures do not count."""


def paths_below(top: str) -> Iterator[str]:
    """Of all files, relative to `top`. A name that a listing repeats is repeated here."""
    with os.scandir(top) as entries:
        for entry in entries:
            if entry.is_dir(follow_symlinks=False):
                yield from (f"{entry.name}/{path}" for path in paths_below(entry.path))
            else:
                yield entry.name


def expect_names(found: list[str], expected: list[str]) -> None:
    difference = Counter(found)
    difference.subtract(expected)
    wrong = {name: count for name, count in difference.items() if count}
    if wrong:
        name, count = next(iter(wrong.items()))
        raise WrongResult(f"{len(wrong)} names are wrong: {name} is {'missing' if count < 0 else 'one too many'}")


class Tree(NamedTuple):
    """Files of one size. The content of each follows from its path."""

    files: int
    file_bytes: int
    directories: int

    def paths(self) -> list[str]:
        return [f"d{n % self.directories}/f{n}" for n in range(self.files)]

    def chunks(self, path: str) -> Iterator[bytes]:
        """Each is the one before, shifted by a byte. New random bytes would take longer than the disk."""
        pool = random.Random(path).randbytes(min(MIB, self.file_bytes) + self.file_bytes // MIB)
        for n, offset in enumerate(range(0, self.file_bytes, MIB)):
            yield pool[n:n + min(MIB, self.file_bytes - offset)]

    def write(self, top: str) -> None:
        for n in range(self.directories):
            os.makedirs(f"{top}/d{n}")
        for path in self.paths():
            with open(f"{top}/{path}", "xb") as file:
                file.writelines(self.chunks(path))

    def check(self, top: str) -> None:
        expect_names(list(paths_below(top)), self.paths())
        for path in self.paths():
            with open(f"{top}/{path}", "rb") as file:
                if any(file.read(len(chunk)) != chunk for chunk in self.chunks(path)) or file.read(1):
                    raise WrongResult(f"the content of {path} has changed")


def holds_file(path: str) -> bool:
    """Whether a brick has the file itself there, and not a stub."""
    return os.path.exists(path) and stat.S_IMODE(os.stat(path).st_mode) != STUB_MODE


def locate(tree: Tree, tops: list[str]) -> list[int]:
    """The brick of each file, as an index of `tops`, which are the tree's directories on the bricks."""
    bricks = []
    for path in tree.paths():
        holders = [n for n, top in enumerate(tops) if holds_file(f"{top}/{path}")]
        if len(holders) != 1:
            raise WrongResult(f"{path} lies on {len(holders)} bricks")
        bricks += holders
    return bricks


class Movement(NamedTuple):
    """Numbers of files."""

    moved: int
    minimum: int  # that gives each brick as many as it has afterwards

    @classmethod
    def between(cls, before: list[int], after: list[int]) -> "Movement":
        gains = Counter(after) - Counter(before)
        return cls(sum(old != new for old, new in zip(before, after, strict=True)), gains.total())
