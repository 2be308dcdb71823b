"""Describes a tree with everything that a mirror has to keep, and compares a copy with such a description."""

import hashlib
import os
import stat
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field, replace
from pathlib import Path

from harness.checks import Failed, expect
from harness.mirrors import filled_holes, holes_of

READERS = 4


@dataclass(frozen=True)
class Entry:
    mode: str
    owner: tuple[int, int]
    mtime_ns: int
    attributes: tuple[tuple[str, str], ...]
    content: object  # a file's size and digest, a symbolic link's target, or a device's number
    links: int  # It is 0 for a directory.
    first_name: bytes = b""  # of the same inode
    holes: list[range] = field(default_factory=list, compare=False, repr=False)


Tree = dict[bytes, Entry]


def short(data: bytes) -> str:
    return data.hex() if len(data) <= 48 else hashlib.sha256(data).hexdigest()[:16]


def describe_one(path: bytes) -> tuple[int, Entry]:
    status, content, holes = os.lstat(path), None, []
    attributes = tuple((name, short(os.getxattr(path, name, follow_symlinks=False)))
                       for name in sorted(os.listxattr(path, follow_symlinks=False)))
    if stat.S_ISREG(status.st_mode):
        with open(path, "rb", buffering=0) as file:
            content = status.st_size, hashlib.file_digest(file, "sha256").hexdigest()[:16]
        holes = holes_of(path) if status.st_blocks * 512 < status.st_size else []
    elif stat.S_ISLNK(status.st_mode):
        content = os.readlink(path)
    elif not stat.S_ISDIR(status.st_mode):
        content = status.st_rdev
    return status.st_ino, Entry(stat.filemode(status.st_mode), (status.st_uid, status.st_gid), status.st_mtime_ns,
                                attributes, content, 0 if stat.S_ISDIR(status.st_mode) else status.st_nlink,
                                holes=holes)


def describe(root: Path) -> Tree:
    """The paths begin with a dot, which is the root."""
    top, found, level = os.fsencode(root), {}, [b"."]

    def visit(path: bytes) -> tuple[int, Entry, list[bytes]]:
        number, entry = describe_one(top + b"/" + path)
        return number, entry, os.listdir(top + b"/" + path) if entry.mode[0] == "d" else []

    with ThreadPoolExecutor(READERS) as readers:
        while level:
            visited = dict(zip(level, readers.map(visit, level), strict=True))
            found |= visited
            level = [path + b"/" + name for path, (_, _, names) in visited.items() for name in names]
    first: dict[int, bytes] = {}
    return {path: replace(entry, first_name=first.setdefault(number, path))
            for path, (number, entry, _) in sorted(found.items())}


def expect_copy(what: str, root: Path, wanted: Tree, has_holes: bool = True) -> None:
    """A snapshot does not record where each hole was, so only live files are expected to have them."""
    try:
        found = describe(root)
    except OSError as error:
        raise Failed(f"{what} cannot be read: {error}") from error
    expect(what, found, wanted)
    filled = {path: holes for path in wanted if (holes := filled_holes(wanted[path].holes, found[path].holes))}
    expect(f"the holes that are filled in {what}", filled if has_holes else {}, {})
