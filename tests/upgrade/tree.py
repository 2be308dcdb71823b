"""A tree with every kind of thing that a brick stores. The same calls make it on the volume and in a local
directory, and the local one says what the volume must show."""

import hashlib
import os
import random
import stat
import struct
from pathlib import Path

FILES = 24  # of each kind, so that every brick gets some and some renames and links cross bricks
SPARSE_BYTES = 8 << 20
MTIME_NS = 1_000_000_000_123_456_789

Snapshot = dict[str, object]


def acl(user: int) -> bytes:
    """Returns u::rwx,u:USER:r-x,g::r-x,m::r-x,o::--- in the format of linux/posix_acl_xattr.h."""
    nobody = 0xFFFFFFFF
    entries = ((0x01, 7, nobody), (0x02, 5, user), (0x04, 5, nobody), (0x10, 5, nobody), (0x20, 0, nobody))
    return struct.pack("<I", 2) + b"".join(struct.pack("<HHI", *entry) for entry in entries)


def make(root: Path, rng: random.Random) -> None:
    for directory in ("plain", "links", "before/inner/deep", "renamed", "inherits", "empty"):
        (root / directory).mkdir(parents=True)
    os.setxattr(root / "inherits", "system.posix_acl_default", acl(1001))
    os.setxattr(root / "plain", "user.of-directory", b"value")
    os.chmod(root / "links", 0o3775)
    for number in range(FILES):
        file = root / f"plain/file{number}"
        file.write_bytes(rng.randbytes(rng.choice((0, 1, 4096, 70_001))))
        os.setxattr(file, "user.note", rng.randbytes(40))
        os.chown(file, 1000 + number, 2000 + number)
        if number % 2:
            os.setxattr(file, "system.posix_acl_access", acl(3000 + number))
        os.link(file, root / f"links/hard{number}")
        os.symlink(f"../plain/file{number}", root / f"links/soft{number}")
        for directory in ("inherits", "before/inner", "before/inner/deep"):
            (root / directory / f"file{number}").write_bytes(rng.randbytes(100))
        (root / f"before/inner/file{number}").rename(root / f"renamed/moved{number}")
    for number in range(3):
        with open(root / f"sparse{number}", "wb") as sparse:
            sparse.seek((number + 1) << 20)
            sparse.write(rng.randbytes(5000))
            sparse.truncate(SPARSE_BYTES)
    (root / "large").write_bytes(rng.randbytes(3 << 20))
    (root / "größe und leerzeichen").write_bytes(b"name")
    os.mkfifo(root / "fifo")
    os.symlink("nowhere", root / "dangling")
    (root / "before").rename(root / "after")
    (root / "after/inner/deep").rename(root / "renamed/deep")
    os.utime(root / "large", ns=(MTIME_NS, MTIME_NS))


def change(root: Path) -> None:
    """Changes and removes what `make` has made, so that the new programs work on the old ones' records."""
    for number in range(FILES):
        with open(root / f"links/hard{number}", "ab") as file:
            file.write(b"appended")
        os.unlink(root / (f"plain/file{number}" if number % 2 else f"links/hard{number}"))
        (root / f"renamed/moved{number}").rename(root / f"inherits/file{number}")
        os.unlink(root / f"renamed/deep/file{number}")
    (root / "inherits/later").write_bytes(b"has the default ACL")
    (root / "renamed/deep").rmdir()
    (root / "after/inner").rename(root / "empty")
    (root / "links").rename(root / "after/links")


def digest(data: bytes | bytearray) -> str:
    return f"{len(data)} bytes, sha256 {hashlib.sha256(data).hexdigest()[:16]}"


def snapshot(root: Path) -> Snapshot:
    """Returns what is the same in every tree that was made by the same calls."""
    found: Snapshot = {}
    first_names: dict[int, str] = {}
    for name, path in entries(root):
        status = path.lstat()
        found[f"{name}: mode"] = stat.filemode(status.st_mode)
        found[f"{name}: owner"] = (status.st_uid, status.st_gid)
        found[f"{name}: links"] = (status.st_nlink, first_names.setdefault(status.st_ino, name))
        if stat.S_ISLNK(status.st_mode):
            found[f"{name}: target"] = os.readlink(path)
            continue
        for key in os.listxattr(path):
            if key.startswith(("user.", "system.posix_acl")):
                found[f"{name}: {key}"] = os.getxattr(path, key).hex()
        if stat.S_ISREG(status.st_mode):
            found[f"{name}: data"] = digest(path.read_bytes())
            found[f"{name}: mostly holes"] = status.st_blocks * 512 < status.st_size - SPARSE_BYTES // 2
    return found


def identities(root: Path) -> Snapshot:
    """Returns what differs from tree to tree and must survive an update: inode numbers and modification times."""
    statuses = {name: path.lstat() for name, path in entries(root)}
    return {name: (status.st_ino, status.st_mtime_ns) for name, status in statuses.items()}


def entries(root: Path) -> list[tuple[str, Path]]:
    """Returns all below `root`, sorted by relative name. Unlike Path.rglob, it passes on every error."""
    found = []
    for name in sorted(os.listdir(root)):
        path = root / name
        found.append((name, path))
        if stat.S_ISDIR(path.lstat().st_mode):
            found += [(f"{name}/{below}", each) for below, each in entries(path)]
    return found
