"""The model of a tree, how a tree is read from a mount, and how two trees and a diff are judged."""

import os
import stat
import zlib
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager
from dataclasses import dataclass, field
from pathlib import Path

from harness import acls
from harness.checks import Failed, expect

PROBES = "/probes"  # The probes keep changing this directory, so it is no part of the model.
ARCHIVE = "/archive"  # This one never changes, and is too large to be read with the tree.
LARGE_BYTES = 512 << 10
READERS = 12  # A distant client needs several round trips for each file.

Timer = Callable[[str], AbstractContextManager]


@dataclass(frozen=True)
class Inode:
    mode: int
    owner: int
    data: bytes = b""  # of a symbolic link, its target
    attributes: frozenset[tuple[str, bytes]] = frozenset()
    mtime_ns: int = 0  # only of regular files
    acl_users: tuple[tuple[int, int], ...] = ()  # the ACL's named users and their permissions; chmod changes the rest

    @property
    def is_directory(self) -> bool:
        return stat.S_ISDIR(self.mode)

    @property
    def is_file(self) -> bool:
        return stat.S_ISREG(self.mode)

    def __repr__(self) -> str:
        return (f"<{stat.filemode(self.mode)} owner={self.owner} size={len(self.data)} crc={zlib.crc32(self.data):08x} "
                f"mtime={self.mtime_ns} {sorted(self.attributes)} {self.acl_users}>")


def is_below(path: str, top: str) -> bool:
    """A path counts as below itself."""
    return top in ("/", path) or path.startswith(f"{top}/")


def parent_of(path: str) -> str:
    return os.path.dirname(path)


@dataclass
class Tree:
    """Paths begin with a slash. An inode's key is its number on the mount."""

    names: dict[str, int] = field(default_factory=dict)
    inodes: dict[int, Inode] = field(default_factory=dict)

    def __getitem__(self, path: str) -> Inode:
        return self.inodes[self.names[path]]

    def copy(self) -> "Tree":
        return Tree(dict(self.names), {number: self.inodes[number] for number in self.names.values()})

    def below(self, top: str) -> list[str]:
        return sorted(path for path in self.names if is_below(path, top))

    def directories(self) -> list[str]:
        return sorted(path for path in self.names if self[path].is_directory)

    def files(self) -> list[str]:
        return sorted(path for path in self.names if self[path].is_file)

    def large_files(self) -> list[str]:
        return [path for path in self.files() if len(self[path].data) > LARGE_BYTES]

    def add(self, path: str, number: int, inode: Inode) -> None:
        self.names[path], self.inodes[number] = number, inode

    def move(self, source: str, target: str) -> None:
        if self.names.get(target) != self.names[source]:  # rename(2) of two links of one file does nothing.
            self.names |= {target + path[len(source):]: self.names.pop(path) for path in self.below(source)}

    def with_numbers(self, top: str = "/") -> dict[str, object]:
        return {path: (self.names[path], self[path]) for path in self.below(top)}

    def with_links(self, top: str = "/") -> dict[str, object]:
        """In place of its number, each path has the first name of its inode below `top`."""
        first: dict[int, str] = {}
        return {path: (first.setdefault(self.names[path], path), self[path]) for path in self.below(top)}


def read_inode(path: str) -> tuple[int, Inode]:
    """Reads data from the bricks, not from the page cache."""
    status = os.lstat(path)
    if stat.S_ISLNK(status.st_mode):
        return status.st_ino, Inode(status.st_mode, status.st_uid, os.fsencode(os.readlink(path)))
    names = os.listxattr(path)
    attributes = frozenset((name, os.getxattr(path, name)) for name in names if name.startswith("user."))
    users = acls.named_users(os.getxattr(path, acls.ACCESS)) if acls.ACCESS in names else ()
    if not stat.S_ISREG(status.st_mode):
        return status.st_ino, Inode(status.st_mode, status.st_uid, attributes=attributes, acl_users=users)
    with open(path, "rb", buffering=0) as file:
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        data = file.readall()
    expect(f"the size of {path}", status.st_size, len(data))
    return status.st_ino, Inode(status.st_mode, status.st_uid, data, attributes, status.st_mtime_ns, users)


def read_tree(root: Path, timed: Timer, top: str = "/") -> Tree:
    def visit(path: str) -> tuple[int, Inode, list[str]]:
        with timed(f"reading {path}"):
            number, inode = read_inode(f"{root}{path}")
            names = os.listdir(f"{root}{path}") if inode.is_directory else []
        expect(f"the names that {path} lists twice", len(names), len(set(names)))
        return number, inode, [os.path.join(path, name) for name in names]

    tree, level = Tree(), [top]
    with ThreadPoolExecutor(READERS) as readers:
        while level:
            visited = list(zip(level, readers.map(visit, level), strict=True))
            for path, (number, inode, _) in visited:
                expect(f"{path}, which has the inode number of another path", inode, tree.inodes.get(number, inode))
                tree.add(path, number, inode)
            level = [path for _, (_, _, children) in visited for path in children
                     if path not in (PROBES, ARCHIVE)]
    return tree


def expect_torn_write(what: str, found: bytes, old: bytes, new: bytes) -> None:
    """After a write that has failed, each byte is the old or the new one."""
    is_between = min(len(old), len(new)) <= len(found) <= max(len(old), len(new))
    old, new = old.ljust(len(found), b"\0"), new.ljust(len(found), b"\0")
    for at in range(0, len(found) if is_between else 0, 4096):
        blocks = [data[at:min(at + 4096, len(found))] for data in (found, old, new)]
        is_between &= blocks[0] in blocks[1:] or all(byte in both for byte, *both in zip(*blocks, strict=True))
    expect(f"whether {what} holds only old and new bytes after a failed write", is_between, True)


def expect_diff(older: Tree, newer: Tree, changes: Iterable[dict]) -> None:
    """The changes must turn the older tree into the newer one, and none may concern what has stayed the same."""
    listed: dict[str, dict[str, str]] = {kind: {} for kind in ("added", "removed", "modified", "renamed")}
    for change in changes:
        if not is_below(change["path"], PROBES):
            listed[change["change"]][change["path"]] = change.get("old_path", "")
    origins: dict[str, str] = {}  # For each newer path that is not new, this has the path that it had.
    faults = [f"{path} is listed as {kind}, but is not in that snapshot" for kind, paths in listed.items()
              for path in paths if path not in (older if kind == "removed" else newer).names]
    modified = {newer.names.get(path) for path in listed["modified"]}
    for path in sorted(newer.names.keys() - listed["added"].keys()):
        above = origins.get(parent_of(path))
        origin = listed["renamed"].get(path) or (above and os.path.join(above, os.path.basename(path)))
        origin = "/" if path == "/" else origin
        if origin not in older.names:
            faults.append(f"{path} is new, but is not listed")
            continue
        origins[path] = origin
        if older[origin] != newer[path] and newer.names[path] not in modified:
            faults.append(f"{path} has changed from {older[origin]} to {newer[path]}, but is not listed")
        if older.names[origin] == newer.names[path] and older[origin] == newer[path] and path in listed["modified"]:
            faults.append(f"{path} is listed as modified, but has not changed")
    kept = set(origins.values())
    faults += [f"{path} is gone, but is not listed" for path in older.names.keys() - kept - listed["removed"].keys()]
    faults += [f"{path} is listed as removed, but is not gone" for path in kept & listed["removed"].keys()]
    numbers = set(newer.names.values())
    faults += [f"{path} is listed as removed, but was renamed" for path in listed["removed"]
               if path in older.names and older[path].is_directory and older.names[path] in numbers]
    if faults:
        raise Failed("\n  ".join([f"the diff has {len(faults)} fault(s):", *sorted(faults)[:8]]))
