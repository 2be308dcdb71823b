"""The archive: many empty files that nobody changes. They take inodes, and give heals and rebalances work to do."""

import os
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from harness.checks import expect
from model import ARCHIVE, READERS, Timer

FILES_PER_DIRECTORY = 100


def archive_names(files: int) -> dict[str, list[str]]:
    return {f"{ARCHIVE}/{first}": sorted(map(str, range(first, min(first + FILES_PER_DIRECTORY, files))))
            for first in range(0, files, FILES_PER_DIRECTORY)}


def make_archive(root: Path, files: int) -> None:
    def fill(directory: str, names: list[str]) -> None:
        os.makedirs(f"{root}{directory}")
        for name in names:
            os.mknod(f"{root}{directory}/{name}", 0o644)

    wanted = archive_names(files)
    with ThreadPoolExecutor(READERS) as writers:
        list(writers.map(fill, wanted, wanted.values()))


def expect_archive(what: str, root: Path, timed: Timer, files: int) -> None:
    """`root` is that of a mount or of a snapshot."""
    for directory, names in archive_names(files).items():
        with timed(f"listing {directory}"):
            found = sorted(os.listdir(f"{root}{directory}"))
        expect(f"{what}: the names in {directory}", found, names)
