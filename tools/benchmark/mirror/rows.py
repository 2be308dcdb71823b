"""The changes whose way to the other site is timed."""

import os
import random
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

from ..rebalance.files import WrongResult
from .site import Copier

MIB = 1 << 20
LARGE_FILES = 4
SMALL_BYTES, TINY_BYTES = 9000, 100
FILES_PER_DIRECTORY = 100
CHANGES = 10
WRITERS = 4


class Sizes(NamedTuple):
    large_mib: int  # of all large files together
    small_files: int
    many_files: int


FULL, QUICK = Sizes(512, 2000, 100_000), Sizes(16, 50, 200)


class Change(NamedTuple):
    directory: str
    paths: list[str]  # of the files that were written, from the volume's root


def write_files(top: Path, directory: str, count: int, size: int) -> Change:
    """The data is random, so that nothing can compress it."""
    def fill(first: int) -> None:
        (top / paths[first]).parent.mkdir(parents=True, exist_ok=True)
        for path in paths[first:first + FILES_PER_DIRECTORY]:
            (top / path).write_bytes(os.urandom(size))

    paths = [f"{directory}/{number // FILES_PER_DIRECTORY}/{number}" for number in range(count)]
    with ThreadPoolExecutor(WRITERS) as writers:
        list(writers.map(fill, range(0, count, FILES_PER_DIRECTORY)))
    return Change(directory, paths)


def large(copier: Copier, sizes: Sizes, number: int) -> Change:
    return write_files(copier.source, f"large{number}", LARGE_FILES, sizes.large_mib * MIB // LARGE_FILES)


def small(copier: Copier, sizes: Sizes, number: int) -> Change:
    return write_files(copier.source, f"small{number}", sizes.small_files, SMALL_BYTES)


def changes(copier: Copier, sizes: Sizes, number: int) -> Change:
    """Appends to ten files all over the tree."""
    if number == 0:
        copier.prepare(*write_files(copier.source, "many", sizes.many_files, TINY_BYTES))
        copier.hold()
    chosen = random.Random(number).sample(range(sizes.many_files), min(CHANGES, sizes.many_files))
    paths = [f"many/{each // FILES_PER_DIRECTORY}/{each}" for each in chosen]
    for path in paths:
        with open(copier.source / path, "ab") as file:
            file.write(os.urandom(TINY_BYTES))
    return Change("many", paths)


def check_copy(copier: Copier, change: Change) -> None:
    for path in change.paths:
        if (copier.copy / path).read_bytes() != (copier.source / path).read_bytes():
            raise WrongResult(f"the copy of {path} differs from it")


class Row(NamedTuple):
    label: str
    make: Callable[[Copier, Sizes, int], Change]  # The number counts the rounds from 0.
    amount: Callable[[Sizes], int] | None  # The figure is this amount per second. Without one it is the time.


LARGE, SMALL, TEN_CHANGES = "large", "small", "changes"
ROWS = {
    LARGE: Row("large files, MiB/s", large, lambda sizes: sizes.large_mib),
    SMALL: Row("new small files, files/s", small, lambda sizes: sizes.small_files),
    TEN_CHANGES: Row("ten changes among many files, s", changes, None),
}
