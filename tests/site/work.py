"""What users do. Each call that succeeds on the mount is repeated in the model."""

import ctypes
import errno
import os
import random
import stat
import subprocess
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace
from typing import TYPE_CHECKING

from harness import acls
from harness.checks import Failed, expect
from machines import MIB, Machine
from model import LARGE_BYTES, Inode, expect_torn_write, is_below, parent_of, read_inode

if TYPE_CHECKING:
    from state import Site

HOMES = ("/ada", "/bob", "/cyd")
NAMES_MAX = 320  # The whole tree is read often.
FILE_BYTES_MAX = 3 * MIB
IMAGES_MAX = 3
DEPTH_MAX = 4
PUNCH_HOLE_KEEP_SIZE = 3
libc = ctypes.CDLL(None, use_errno=True)


def spliced(data: bytes, offset: int, part: bytes) -> bytes:
    return data[:offset].ljust(offset, b"\0") + part + data[offset + len(part):]


class Work:
    """A user on one machine. Only one works at a time."""

    def __init__(self, site: "Site", machine: Machine, chance: random.Random) -> None:
        self.site, self.machine, self.chance = site, machine, chance
        self.root, self.tree = site.root(machine), site.tree

    def repeat(self, steps: Sequence[Callable[["Work"], None]], count: int) -> None:
        for _ in range(count):
            self.chance.choice(steps)(self)

    def at(self, path: str) -> str:
        return f"{self.root}{path}"

    @contextmanager
    def call(self, what: str) -> Iterator[None]:
        """A call may fail only for lack of room. It then skips the rest of the block, and so the model's change."""
        self.site.note(f"{self.machine}: {what}")
        try:
            with self.site.watch.timed(self.machine, what):
                yield
        except OSError as error:
            self.site.note(f"{self.machine}: {errno.errorcode[error.errno]}")
            if not self.site.excuses(error):
                raise Failed(f"{what} on {self.machine} has failed: {error}") from error

    def some(self, paths: Sequence[str]) -> str | None:
        return self.chance.choice(paths) if paths else None

    def new_path(self, top: str = "/") -> str:
        """Names repeat, so that a path is used again by another file."""
        directories = [path for path in self.tree.directories()
                       if path != "/" and is_below(path, top) and path.count("/") < DEPTH_MAX]
        while directories:
            path = f"{self.chance.choice(directories)}/n{self.chance.randrange(len(self.tree.names) + 20)}"
            if path not in self.tree.names:
                return path
        return ""

    def adopt_new(self, path: str, mode: int, data: bytes = b"") -> None:
        number, inode = read_inode(self.at(path))
        expect(f"the new {path}", (inode.mode, inode.data), (mode, data))
        self.tree.add(path, number, inode)
        self.site.unsynced[self.machine].add(number)

    def change(self, path: str, **fields: object) -> None:
        self.tree.inodes[self.tree.names[path]] = replace(self.tree[path], **fields)
        self.site.unsynced[self.machine].add(self.tree.names[path])

    def change_data(self, path: str, what: str, wanted: bytes, act: Callable[[int], object], flags: int = 0) -> None:
        has_succeeded = False
        with self.call(f"{what} {path}"):
            file = os.open(self.at(path), os.O_WRONLY | flags)
            try:
                act(file)
                if self.chance.random() < 0.2:
                    os.fsync(file)
            finally:
                os.close(file)
            has_succeeded = True
            self.change(path, data=wanted, mtime_ns=os.stat(self.at(path)).st_mtime_ns)
        if not has_succeeded:
            with self.site.watch.timed(self.machine, f"reading {path}"):
                found = read_inode(self.at(path))[1]
            expect_torn_write(path, found.data, self.tree[path].data, wanted)
            self.change(path, data=found.data, mtime_ns=found.mtime_ns)

    def write(self, path: str, offset: int, size: int, flags: int = 0) -> None:
        part = self.chance.randbytes(size)

        def write_all(file: int) -> None:
            done = 0
            while done < size:
                done += os.pwrite(file, part[done:], offset + done)

        self.change_data(path, f"writing {size} bytes at {offset} of", spliced(self.tree[path].data, offset, part),
                         write_all, flags)

    def resize(self, path: str, size: int) -> None:
        self.change_data(path, f"truncating to {size}", self.tree[path].data[:size].ljust(size, b"\0"),
                         lambda file: os.ftruncate(file, size))

    def make_directory(self, path: str = "") -> None:
        if (path := path or self.new_path()) and len(self.tree.names) < NAMES_MAX:
            with self.call(f"making the directory {path}"):
                os.mkdir(self.at(path))
                self.adopt_new(path, stat.S_IFDIR | 0o755)

    def create(self, top: str = "/") -> str | None:
        if (path := self.new_path(top)) and len(self.tree.names) < NAMES_MAX:
            with self.call(f"creating {path}"):
                os.close(os.open(self.at(path), os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o644))
                self.adopt_new(path, stat.S_IFREG | 0o644)
                return path
        return None

    def make_file(self, top: str = "/") -> None:
        if path := self.create(top):
            self.write(path, 0, self.chance.choice((10, 900, 5000, 5000, 20_000, 70_000)))

    def make_symbolic_link(self) -> None:
        if path := self.new_path():
            with self.call(f"making the symbolic link {path}"):
                os.symlink("nowhere", self.at(path))
                self.adopt_new(path, stat.S_IFLNK | 0o777, b"nowhere")

    def link(self) -> None:
        if (source := self.some(self.tree.files())) and (target := self.new_path()):
            with self.call(f"linking {source} as {target}"):
                os.link(self.at(source), self.at(target))
                self.tree.names[target] = self.tree.names[source]

    def rename_to(self, source: str, target: str) -> None:
        with self.call(f"renaming {source} to {target}"):
            if self.tree[source].is_directory:
                os.lstat(self.at(source))  # mv(1) does so too. Without it, docs/limits.md allows ESTALE.
            os.rename(self.at(source), self.at(target))
            self.tree.move(source, target)

    def rename_file(self) -> None:
        source, replaced = self.some(self.tree.files()), self.some(self.tree.files())
        if source and (target := replaced if self.chance.random() < 0.3 else self.new_path()):
            self.rename_to(source, target)

    def rename_directory(self) -> None:
        source = self.some([path for path in self.tree.directories() if path.count("/") > 1])
        if source and (target := self.new_path()) and not is_below(target, source):
            self.rename_to(source, target)

    def remove(self, path: str) -> None:
        with self.call(f"removing {path}"):
            (os.rmdir if self.tree[path].is_directory else os.unlink)(self.at(path))
            del self.tree.names[path]

    def remove_file(self) -> None:
        if path := self.some(sorted(path for path in self.tree.names if not self.tree[path].is_directory)):
            self.remove(path)

    def remove_tree(self, top: str) -> None:
        for path in reversed(self.tree.below(top)):
            if self.tree.below(path) == [path]:
                self.remove(path)

    def set_attributes(self) -> None:
        if not (path := self.some([*self.tree.files(), *self.tree.directories()[1:]])):
            return
        inode, value = self.tree[path], self.chance.randrange(8)
        with self.call(f"changing the attributes of {path}"):
            if value < 3:
                os.chmod(self.at(path), 0o750 | value)
                self.change(path, mode=stat.S_IFMT(inode.mode) | 0o750 | value)
            elif value < 5:
                os.chown(self.at(path), 1000 + value, -1)
                self.change(path, owner=1000 + value)
            else:
                os.setxattr(self.at(path), "user.tag", b"%d" % value)
                self.change(path, attributes=frozenset([("user.tag", b"%d" % value)]))

    def set_acl(self) -> None:
        if path := self.some([*self.tree.files(), *self.tree.directories()[1:]]):
            users = ((self.chance.randrange(2000, 1 << 30), self.chance.randrange(8)),)
            with self.call(f"setting the ACL of {path}"):
                os.setxattr(self.at(path), acls.ACCESS, acls.encode(self.tree[path].mode, users))
                self.change(path, acl_users=users)

    def overwrite(self) -> None:
        if path := self.some(self.tree.files()):
            self.write(path, self.chance.randrange(len(self.tree[path].data) + 1), self.chance.randrange(1, 9000))

    def append(self, path: str | None = None, size: int = 0) -> None:
        if (path := path or self.some(self.tree.files())) and len(self.tree[path].data) < FILE_BYTES_MAX:
            self.write(path, len(self.tree[path].data), size or self.chance.randrange(1, 9000), os.O_APPEND)

    def truncate(self) -> None:
        if path := self.some(self.tree.files()):
            self.resize(path, self.chance.randrange(len(self.tree[path].data) + 5000))

    def large_file(self) -> str | None:
        """Returns a new file while there are few large ones."""
        large = self.tree.large_files()
        return self.create() if len(large) < self.chance.randint(1, IMAGES_MAX) else self.some(large)

    def change_image(self) -> None:
        if not (path := self.large_file()):
            return
        if len(self.tree[path].data) < MIB:
            self.resize(path, FILE_BYTES_MAX)
        data = self.tree[path].data
        offset, size = self.chance.randrange(len(data) // 4096 + 1) * 4096, self.chance.choice((4096, 65536, 300_000))
        if self.chance.random() < 0.75:
            return self.write(path, offset, size)
        self.punch(path, offset, size)

    def punch(self, path: str, offset: int, size: int) -> None:
        data = self.tree[path].data

        def punch(file: int) -> None:
            if libc.fallocate(file, PUNCH_HOLE_KEEP_SIZE, ctypes.c_int64(offset), ctypes.c_int64(size)) != 0:
                raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))

        self.change_data(path, f"punching {size} bytes at {offset} of", spliced(data, offset, bytes(size))[:len(data)],
                         punch)

    def copy(self, source: str, inode: Inode) -> None:
        if len(inode.data) <= LARGE_BYTES and (target := self.create()):
            self.copy_over(source, inode, target)

    def copy_over(self, source: str, inode: Inode, target: str) -> None:
        """Runs cp(1), which tries a clone, holes and copy_file_range(2). `source` is a path on the mount, and `target`
        is empty."""
        def run_cp(_file: int) -> None:
            done = subprocess.run(["cp", self.at(source), self.at(target)], capture_output=True, text=True,
                                  check=False, env=os.environ | {"LC_ALL": "C"})
            if done.returncode != 0:
                lack = [code for code in (errno.ENOSPC, errno.EDQUOT) if os.strerror(code) in done.stderr]
                raise OSError(lack[0] if lack else errno.EIO, done.stderr)

        self.change_data(target, f"copying {source} to", inode.data, run_cp)

    def copy_file(self) -> None:
        if source := self.some(self.tree.files()):
            self.copy(source, self.tree[source])

    def read(self) -> None:
        path = self.chance.choice(sorted(self.tree.names))
        with self.call(f"reading {path}"):
            expect(f"check 1: {path} on {self.machine}", read_inode(self.at(path)),
                   (self.tree.names[path], self.tree[path]))

    def sync_file(self, path: str) -> None:
        with self.site.watch.timed(self.machine, f"syncing {path}"), open(self.at(path), "rb", buffering=0) as file:
            os.fsync(file.fileno())

    def sync(self) -> None:
        """Afterwards no power cut may change the tree. Each file is synced through the mount that has written it, which
        would otherwise report a possible loss after the cut."""
        paths = [(writer if self.site.is_usable(writer) else self.machine, path) for path in self.tree.files()
                 for writer, numbers in self.site.unsynced.items() if self.tree.names[path] in numbers]
        for machine, path in (*paths, *((self.machine, path) for path in self.tree.directories())):
            with self.site.watch.timed(machine, f"syncing {path}"):
                file = os.open(f"{self.site.root(machine)}{path}", os.O_RDONLY)
                try:
                    os.fsync(file)
                finally:
                    os.close(file)
        self.site.unsynced.clear()

    def fill_home(self, home: str, files: int) -> None:
        if home not in self.tree.names:
            self.make_directory(home)
        for number in range(files):
            if number % 12 == 0 and (path := self.new_path(home)) and parent_of(path).count("/") < DEPTH_MAX - 1:
                self.make_directory(path)
            self.make_file(home)


NAME_STEPS = (Work.make_file, Work.make_file, Work.make_directory, Work.make_symbolic_link, Work.remove_file,
              Work.remove_file, Work.set_attributes)
RENAME_STEPS = (Work.rename_file, Work.rename_file, Work.rename_directory, Work.link)
ATOMIC_STEPS = (*RENAME_STEPS, Work.make_directory, Work.remove_file, Work.set_attributes)  # one system call each
DATA_STEPS = (Work.overwrite, Work.append, Work.truncate, Work.copy_file, Work.read)
ALL_STEPS = NAME_STEPS + RENAME_STEPS + DATA_STEPS
