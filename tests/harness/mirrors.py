"""What the tests of mirrors share: finding the process that copies, and judging the holes of a copy."""

import errno
import os
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path

WORKER_FLAG = b"--mirror_worker"
# A file with fewer holes than this may not count as sparse, because its attributes and extents take blocks too.
HOLE_BYTES_MIN = 64 << 10


def workers_among(pids: Iterable[int]) -> list[int]:
    found = []
    for pid in pids:
        with suppress(FileNotFoundError, ProcessLookupError):
            if any(word.startswith(WORKER_FLAG) for word in Path(f"/proc/{pid}/cmdline").read_bytes().split(b"\0")):
                found.append(pid)
    return found


def parent_of_process(pid: int) -> int | None:
    """Returns None if the process has ended."""
    with suppress(FileNotFoundError, ProcessLookupError):
        return int(Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[1])
    return None


def holes_of(path: str | bytes | Path) -> list[range]:
    file = os.open(path, os.O_RDONLY)
    try:
        holes, size, at = [], os.fstat(file).st_size, 0
        while at < size and (begin := os.lseek(file, at, os.SEEK_HOLE)) < size:
            try:
                at = os.lseek(file, begin, os.SEEK_DATA)
            except OSError as error:
                if error.errno != errno.ENXIO:
                    raise
                at = size
            holes.append(range(begin, at))
        return holes
    finally:
        os.close(file)


def filled_holes(original: list[range], copy: list[range]) -> list[range]:
    """Returns the large holes of a file that are not holes in its copy."""
    return [hole for hole in original if len(hole) >= HOLE_BYTES_MIN
            and not any(each.start <= hole.start and hole.stop <= each.stop for each in copy)]
