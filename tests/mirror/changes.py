"""Random changes of every kind that a mirror has to follow."""

import ctypes
import os
import random
import shutil
import stat
import struct
from collections.abc import Callable
from pathlib import Path

from harness import acls

KIB, MIB = 1 << 10, 1 << 20
NAMES_MAX, DEPTH_MAX, IMAGES_MAX = 150, 5, 2
IMAGE_BYTES = 4 * MIB
FILE_SIZES = (0, 1, 100, 4095, 4096, 5000, 70_000, 300_000)
# Few names, so that each is used again, also by an object of another type. Some look like a restore's temporary names.
NAMES = (*(b"n%d" % number for number in range(12)), b"\xff\xfe not UTF-8", b"new\nline", b"L" * 255, b" ", b"-",
         "süß".encode(), b"...", b"a", b"a.", b"a-", b"a0", b".restore-1")
AT_FDCWD, RENAME_EXCHANGE, PUNCH_HOLE_KEEP_SIZE = -100, 2, 3
CAPABILITY, CAPABILITY_REVISION_2 = "security.capability", 0x02000000
libc = ctypes.CDLL(None, use_errno=True)


def check(result: int) -> None:
    if result != 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


def exchange(first: bytes, second: bytes) -> None:
    check(libc.renameat2(AT_FDCWD, first, AT_FDCWD, second, RENAME_EXCHANGE))


def write_at(path: bytes | Path, offset: int, data: bytes) -> None:
    with open(path, "r+b") as file:
        file.seek(offset)
        file.write(data)


def write_unnoticed(path: bytes | Path, offset: int, data: bytes) -> None:
    """The file keeps its mtime."""
    before = os.stat(path)
    write_at(path, offset, data)
    os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))


def punch(path: bytes | Path, offset: int, size: int) -> None:
    with open(path, "r+b") as file:
        check(libc.fallocate(file.fileno(), PUNCH_HOLE_KEEP_SIZE, ctypes.c_int64(offset), ctypes.c_int64(size)))


def is_below(path: bytes, top: bytes) -> bool:
    return path == top or path.startswith(top + b"/")


class Changer:
    """Changes the tree below `root`, and writes each step to `log`."""

    def __init__(self, root: Path, chance: random.Random, log: Path) -> None:
        self.root, self.chance, self.log = os.fsencode(root), chance, log
        self.look()

    def look(self) -> None:
        """Call this after somebody else has changed the tree."""
        self.kinds: dict[bytes, int] = {}
        self.add_tree(self.root)

    def add_tree(self, path: bytes) -> None:
        self.kinds[path] = stat.S_IFMT(os.lstat(path).st_mode)
        for name in os.listdir(path) if self.kinds[path] == stat.S_IFDIR else ():
            self.add_tree(path + b"/" + name)

    def forget_tree(self, top: bytes) -> None:
        self.kinds = {path: kind for path, kind in self.kinds.items() if not is_below(path, top)}

    def change(self, count: int) -> None:
        for _ in range(count):
            self.run(self.chance.choice(REMOVALS if len(self.kinds) > NAMES_MAX else STEPS))

    def populate(self) -> None:
        """Runs every step at least once."""
        for step in (*STEPS, *[Changer.make_directory] * 12, *[Changer.make_file] * 40, *[Changer.link] * 5):
            self.run(step)

    def run(self, step: Callable[["Changer"], object]) -> None:
        with open(self.log, "a") as file:
            print(step.__name__, repr(step(self)).replace(self.root.decode(), ""), file=file)

    def some(self, *kinds: int, with_root: bool = False) -> bytes | None:
        paths = sorted(path for path, kind in self.kinds.items()
                       if (not kinds or kind in kinds) and (with_root or path != self.root))
        return self.chance.choice(paths) if paths else None

    def new_path(self) -> bytes:
        directories = sorted(path for path, kind in self.kinds.items()
                             if kind == stat.S_IFDIR and path[len(self.root):].count(b"/") < DEPTH_MAX)
        while (path := self.chance.choice(directories) + b"/" + self.chance.choice(NAMES)) in self.kinds:
            pass
        return path

    def data(self, size: int) -> bytes:
        return bytes(size) if self.chance.random() < 0.1 else self.chance.randbytes(size)

    # Each step returns what it has chosen, for the log.

    def make_file(self, path: bytes | None = None) -> bytes:
        with open(path := path or self.new_path(), "xb") as file:
            file.write(self.data(self.chance.choice(FILE_SIZES)))
        self.kinds[path] = stat.S_IFREG
        return path

    def make_directory(self, path: bytes | None = None) -> bytes:
        os.mkdir(path := path or self.new_path())
        self.kinds[path] = stat.S_IFDIR
        return path

    def make_symbolic_link(self, path: bytes | None = None) -> bytes:
        """The mirror must not follow it."""
        target = self.chance.choice((b"..", b"n1", b"../n2/\xff", b"x/" * 500, b"."))
        os.symlink(target, path := path or self.new_path())
        self.kinds[path] = stat.S_IFLNK
        return path

    def make_special(self, path: bytes | None = None) -> bytes:
        """The devices have numbers that are reserved for local use, and nobody opens them."""
        kind = self.chance.choice((stat.S_IFIFO, stat.S_IFSOCK, stat.S_IFCHR, stat.S_IFBLK))
        device = os.makedev(60, self.chance.randrange(300)) if kind in (stat.S_IFCHR, stat.S_IFBLK) else 0
        os.mknod(path := path or self.new_path(), kind | 0o600, device)
        self.kinds[path] = kind
        return path

    def remove(self, path: bytes | None = None) -> object:
        if path := path or self.some():
            (shutil.rmtree if self.kinds[path] == stat.S_IFDIR else os.unlink)(path)
            self.forget_tree(path)
        return path

    def change_type(self) -> object:
        if path := self.remove():
            self.chance.choice((self.make_file, self.make_directory, self.make_symbolic_link, self.make_special))(path)
        return path

    def link(self) -> object:
        if source := self.some(stat.S_IFREG, stat.S_IFLNK, stat.S_IFIFO):
            os.link(source, target := self.new_path(), follow_symlinks=False)
            self.kinds[target] = self.kinds[source]
            return source, target
        return None

    def some_link(self) -> bytes | None:
        paths = [path for path in sorted(self.kinds) if self.kinds[path] == stat.S_IFREG
                 and os.lstat(path).st_nlink > 1]
        return self.chance.choice(paths) if paths else None

    def remove_link(self) -> object:
        return (path := self.some_link()) and self.remove(path)

    def split_link(self) -> object:
        """One name becomes a file of its own, with the same data and the same mtime."""
        if path := self.some_link():
            shutil.copy2(path, twin := self.new_path())
            os.rename(twin, path)
        return path

    def rename(self) -> object:
        source, target = self.some(), self.new_path()
        if source and not is_below(target, source):
            os.rename(source, target)
            self.forget_tree(source)
            self.add_tree(target)
        return source, target

    def rename_over(self) -> object:
        source, target = self.some(stat.S_IFREG, stat.S_IFLNK), self.some(stat.S_IFREG, stat.S_IFLNK, stat.S_IFIFO)
        if source and target and os.lstat(source).st_ino != os.lstat(target).st_ino:
            os.rename(source, target)
            self.kinds[target] = self.kinds.pop(source)
        return source, target

    def swap(self) -> object:
        paths = self.some(), self.some()
        if all(paths) and not is_below(*paths) and not is_below(*reversed(paths)):
            exchange(*paths)
            for path in paths:
                self.forget_tree(path)
                self.add_tree(path)
        return paths

    def turn_inside_out(self) -> object:
        """A directory moves into its own former subdirectory, which takes its place."""
        inner, aside = self.some(stat.S_IFDIR), self.root + b"/aside"
        if inner and (outer := os.path.dirname(inner)) != self.root and inner + b"/former" not in self.kinds:
            os.rename(inner, aside)
            os.rename(outer, aside + b"/former")
            os.rename(aside, outer)
            self.forget_tree(outer)
            self.add_tree(outer)
        return inner

    def overwrite(self) -> object:
        if path := self.some(stat.S_IFREG):
            offset = self.chance.randrange(os.stat(path).st_size + 1)
            write_at(path, offset, self.data(self.chance.randrange(1, 9000)))
            return path, offset
        return None

    def overwrite_unnoticed(self) -> object:
        if (path := self.some(stat.S_IFREG)) and (size := os.stat(path).st_size):
            offset = self.chance.randrange(size)
            write_unnoticed(path, offset, self.chance.randbytes(min(size - offset, 100)))
            return path, offset
        return None

    def truncate(self) -> object:
        """Sometimes the file gets its size back, and has zeros in place of its data."""
        if path := self.some(stat.S_IFREG):
            size = os.stat(path).st_size
            sizes = [self.chance.randrange(size + 1), self.chance.choice((size, size + 200_000, size // 2))]
            for each in sizes[:self.chance.randint(1, 2)]:
                os.truncate(path, each)
            return path, sizes
        return None

    def change_image(self) -> object:
        images = [path for path in sorted(self.kinds) if self.kinds[path] == stat.S_IFREG
                  and os.stat(path).st_size > MIB]
        if len(images) < IMAGES_MAX:
            images = [self.make_file()]
            os.truncate(images[0], IMAGE_BYTES + self.chance.choice((0, 1234)))
        path, ranges = self.chance.choice(images), []
        for _ in range(4):
            offset = self.chance.randrange(0, IMAGE_BYTES, self.chance.choice((1, 4 * KIB, 256 * KIB)))
            size, is_hole = self.chance.choice((4 * KIB, 100 * KIB, 600 * KIB)), self.chance.random() < 0.4
            if is_hole:
                punch(path, offset, size)
            else:
                write_at(path, offset, self.data(size))
            ranges.append((offset, size, is_hole))
        return path, ranges

    def change_mode(self) -> object:
        """This includes the set-id bits and the sticky bit."""
        if path := self.some(stat.S_IFREG, stat.S_IFDIR, stat.S_IFIFO, with_root=True):
            os.chmod(path, self.chance.randrange(0o10000))
        return path

    def change_owner(self) -> object:
        if path := self.some(with_root=True):
            os.lchown(path, self.chance.choice((0, 1000, 4_000_000_000)), self.chance.choice((0, 100, 70_000)))
        return path

    def change_time(self) -> object:
        if path := self.some(with_root=True):
            mtime_ns = self.chance.choice((0, -10 ** 18, 10 ** 18, 4 * 10 ** 18)) + self.chance.randrange(10 ** 9)
            os.utime(path, ns=(0, mtime_ns), follow_symlinks=False)
        return path

    def change_attribute(self, name: str, value: bytes, *kinds: int) -> object:
        """Sets the attribute, or sometimes removes it."""
        if path := self.some(*kinds, with_root=True):
            if name in os.listxattr(path) and self.chance.random() < 0.5:
                os.removexattr(path, name)
            else:
                os.setxattr(path, name, value)
        return path, name

    def set_attribute(self) -> object:
        return self.change_attribute(self.chance.choice(("user.one", "user.two", "user." + "x" * 200, "trusted.own")),
                                     self.chance.randbytes(self.chance.choice((0, 1, 30, 500))), stat.S_IFREG,
                                     stat.S_IFDIR)

    def strip(self) -> object:
        """Removes all attributes of something that has some."""
        paths = [path for path in sorted(self.kinds) if self.kinds[path] in (stat.S_IFREG, stat.S_IFDIR)]
        path = next(filter(os.listxattr, self.chance.sample(paths, len(paths))), None)
        for name in os.listxattr(path) if path else ():
            os.removexattr(path, name)
        return path

    def some_acl(self) -> bytes:
        users = self.chance.sample(range(1000, 1010), self.chance.randint(1, 3))
        return acls.encode(self.chance.randrange(0o1000), [(user, self.chance.randrange(8)) for user in users])

    def set_acl(self) -> object:
        return self.change_attribute(acls.ACCESS, self.some_acl(), stat.S_IFREG, stat.S_IFDIR)

    def set_default_acl(self) -> object:
        """What the directory already has must not inherit it at the mirror."""
        return self.change_attribute(acls.DEFAULT, self.some_acl(), stat.S_IFDIR)

    def set_capability(self) -> object:
        value = struct.pack("<5I", CAPABILITY_REVISION_2, 1 << self.chance.randrange(14), 0, 0, 0)
        return self.change_attribute(CAPABILITY, value, stat.S_IFREG)

    def overwrite_privileged(self) -> object:
        """A write removes a file's capabilities, so the mirror has to set them again although they are the same."""
        for path in sorted(self.kinds):
            if self.kinds[path] == stat.S_IFREG and CAPABILITY in os.listxattr(path):
                value = os.getxattr(path, CAPABILITY)
                write_at(path, 0, self.chance.randbytes(10))
                os.chmod(path, 0o6755)
                os.setxattr(path, CAPABILITY, value)
                return path
        return None


REMOVALS = (Changer.remove, Changer.remove_link, Changer.rename_over)
STEPS = (Changer.remove, Changer.change_type, *[Changer.make_file] * 4, *[Changer.make_directory] * 2,
         Changer.make_symbolic_link, Changer.make_special, *[Changer.link] * 3, Changer.remove_link, Changer.split_link,
         *[Changer.rename] * 3, Changer.rename_over, Changer.swap, Changer.turn_inside_out, Changer.overwrite,
         Changer.overwrite_unnoticed, Changer.truncate, Changer.change_image, Changer.change_mode, Changer.change_owner,
         Changer.change_time, Changer.strip, Changer.set_attribute, Changer.set_acl, Changer.set_default_acl,
         Changer.set_capability, Changer.overwrite_privileged)
