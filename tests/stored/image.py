"""The ext4 image in an archive, and what all kinds of archives do with it."""

import json
import os
import random
import re
import socket
import uuid
from collections.abc import Iterable
from pathlib import Path
from typing import Any

from harness import sandbox
from harness.checks import eventually, expect, run
from harness.cluster import Node, terminate
from upgrade import logs, tree

WORK = Path("/run/stored")  # the cluster's state has the paths of its bricks
RECORD = WORK / "record.json"
# A voldmgmt that cannot read its log would go on from the other nodes, or from /etc/voldfs.
LOG_GIVEN_UP = re.compile(r" (log_lost|cluster_begun_anew|goes_on_\w+|identity_taken_from_copy|secret_mended) ")
CLONE_NEWUTS = 0x04000000


class Compressible(random.Random):
    def randbytes(self, count: int) -> bytes:
        return (super().randbytes(251) * (count // 251 + 1))[:count]


def become_another_machine(scratch: Path) -> None:
    """The machine that records then finds the same differences as any other."""
    sandbox.unshare(CLONE_NEWUTS)
    socket.sethostname("server")
    (scratch / "boot_id").write_text(f"{uuid.uuid4()}\n")
    run("mount", "--bind", scratch / "boot_id", "/proc/sys/kernel/random/boot_id")


def mount(scratch: Path) -> None:
    run("mount", "--mkdir", "-o", "loop", scratch / "image", WORK)


def create(scratch: Path) -> None:
    """Mounts an empty image at WORK."""
    become_another_machine(scratch)
    run("mkfs.ext4", "-q", "-b", "4096", "-I", "256", "-N", "32768", "-J", "size=4", scratch / "image", "1G")
    mount(scratch)


def pack(archive: Path, scratch: Path, record: Any) -> None:
    """`record` is what the release has shown. REQUIRES: all programs have been stopped."""
    RECORD.write_text(json.dumps(record))
    for log in logs.find(WORK):
        log.unlink()
    os.sync()
    run("fstrim", WORK)
    # A mount's process may still be ending, and a stopped brick keeps the mount that protects it from writes.
    eventually(lambda: run("umount", "--recursive", WORK))
    run("fallocate", "--dig-holes", scratch / "image")
    run("tar", "--create", "--sparse", "--xz", f"--file={archive}", f"--directory={scratch}", "image")


def unpack(archive: Path, scratch: Path) -> Any:
    """Mounts a copy of the archive's image at WORK, and returns its record."""
    run("tar", "--extract", f"--file={archive}", f"--directory={scratch}")
    mount(scratch)
    return json.loads(RECORD.read_text())


def is_part(old: Any, new: Any) -> bool:
    """A later release may add keys."""
    if isinstance(old, dict) and isinstance(new, dict):
        return all(key in new and is_part(value, new[key]) for key, value in old.items())
    if isinstance(old, list) and isinstance(new, list):
        return len(old) == len(new) and all(map(is_part, old, new))
    return bool(old == new)


def expect_part(what: str, found: Any, stored: Any) -> None:
    expect(f"whether {what} are as stored:\n{stored}\n{found}\n", is_part(stored, found), True)


def describe(root: Path) -> Any:
    """Returns what every copy of a tree has in common, in the form that a record gives back."""
    times = {f"{name}: mtime": path.lstat().st_mtime_ns for name, path in tree.entries(root)}
    return json.loads(json.dumps(tree.snapshot(root) | times))


def unmount(place: Path) -> None:
    eventually(lambda: run("umount", place))  # The release of a closed file may still be on its way.
    place.rmdir()


def stop(nodes: Iterable[Node], bricks: Iterable[Path]) -> None:
    """Stops each voldmgmt first, because it would start its bricks again."""
    for node in nodes:
        node.stop()
    for brick in bricks:
        terminate(int((brick / ".voldfs/lock").read_text()))
