"""Finds out with FIEMAP which blocks of its disk a file on a brick occupies."""

import fcntl
import os
import stat
import struct
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from machines import Disk

BLOCK = 4096
FS_IOC_FIEMAP = 0xC020660B
FIEMAP_FLAG_SYNC = 0x1
EXTENT_LAST, EXTENT_UNKNOWN, EXTENT_INLINE, EXTENT_SHARED = 0x1, 0x2, 0x200, 0x2000
HEADER, EXTENT = struct.Struct("=QQIII4x"), struct.Struct("=QQQ16xI12x")
EXTENTS_PER_CALL = 256


def extents(file: int, flags: int) -> Iterator[tuple[int, int, int, int]]:
    """Yields the offset in the file, the offset on the disk, the length and the flags of each extent."""
    start = 0
    while True:
        request = bytearray(HEADER.pack(start, 1 << 62, flags, 0, EXTENTS_PER_CALL))
        request += bytes(EXTENTS_PER_CALL * EXTENT.size)
        fcntl.ioctl(file, FS_IOC_FIEMAP, request)
        found = list(EXTENT.iter_unpack(request[HEADER.size:]))[:HEADER.unpack_from(request)[3]]
        yield from found
        if not found or found[-1][3] & EXTENT_LAST:
            return
        start = found[-1][0] + found[-1][2]


@contextmanager
def opened(path: Path) -> Iterator[int]:
    file = os.open(path, os.O_RDONLY | os.O_NOATIME)
    try:
        yield file
    finally:
        os.close(file)


def blocks(path: Path, only_shared: bool = False, syncs: bool = False) -> dict[int, int]:
    """Returns the disk's block for each block of the file. Data that is not yet written back has none, unless the call
    `syncs` it. A file that has gone has no blocks."""
    with suppress(FileNotFoundError, NotADirectoryError), opened(path) as file:
        return {(offset + at) // BLOCK: (place + at) // BLOCK
                for offset, place, length, flags in extents(file, FIEMAP_FLAG_SYNC * syncs)
                if not flags & (EXTENT_UNKNOWN | EXTENT_INLINE) and (flags & EXTENT_SHARED or not only_shared)
                for at in range(0, length, BLOCK)}
    return {}


def on_brick(disk: Disk, path: str) -> Path:
    return Path(f"{disk.path}/brick{path}")


def file_size(path: Path) -> int | None:
    """Returns None unless the path is a regular file."""
    with suppress(FileNotFoundError, NotADirectoryError):
        status = path.lstat()
        return status.st_size if stat.S_ISREG(status.st_mode) else None
    return None


def snapshot_store_blocks(disk: Disk) -> set[int]:
    paths = [Path(directory, name) for directory, _, names in os.walk(on_brick(disk, "/.voldfs/past"))
             for name in names]
    return {block for path in paths if file_size(path) for block in blocks(path).values()}
