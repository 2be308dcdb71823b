"""Checks that one mount sees at once what another has changed, on every brick."""

import os
import stat
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

from harness.cluster import Cluster
from harness.mounts import Mount

# A new mount beside an old brick may hold a change up for seconds. The cases therefore run side by side, each in
# a directory of its own.
CASES_AT_ONCE = 18


@dataclass(frozen=True)
class File:
    data: bytes = b"before"
    size: int = len(data)
    mode: int = 0o644
    owner: tuple[int, int] = (0, 0)


@dataclass(frozen=True)
class Change:
    before: File | None
    apply: Callable[[Path], object]
    after: File | None


def create(path: Path, data: bytes = File.data) -> None:
    path.write_bytes(data)
    path.chmod(File.mode)


def rename_over(path: Path) -> None:
    create(path.with_name("replacement"), b"replaced")
    path.with_name("replacement").rename(path)


def write(path: Path) -> None:
    with open(path, "r+b") as file:
        file.write(b"written over")


CHANGES = {
    "create": Change(None, create, File()),
    "unlink": Change(File(), os.unlink, None),
    "rename": Change(File(), rename_over, File(data=b"replaced", size=8)),
    "chmod": Change(File(), lambda path: os.chmod(path, 0o600), File(mode=0o600)),
    "chown": Change(File(), lambda path: os.chown(path, 1234, 5678), File(owner=(1234, 5678))),
    "write": Change(File(), write, File(data=b"written over", size=12)),
}


def look(path: Path) -> File | None:
    """Calls stat(2) first, because an open would refresh what the kernel has cached."""
    try:
        status = path.stat()
    except FileNotFoundError:
        return None
    return File(path.read_bytes(), status.st_size, stat.S_IMODE(status.st_mode), (status.st_uid, status.st_gid))


def check_case(kind: str, path: str, changer: Mount, observer: Mount) -> None:
    change = CHANGES[kind]
    if change.before:
        create(changer.path / path)
    observer.expect(f"{path} before the {kind}", lambda: look(observer.path / path), change.before)
    (observer.path / path).exists()  # caches the attributes again, which the read has invalidated
    change.apply(changer.path / path)
    observer.expect(f"{path} after the {kind} by {changer}", lambda: look(observer.path / path), change.after)


def check(cluster: Cluster, directory: str, one: Mount, other: Mount) -> int:
    """Runs each change in both directions on each brick, in a new `directory`. Returns the number of cases."""
    cases = []
    for changer, observer in ((one, other), (other, one)):
        for kind in CHANGES:
            for number, node in enumerate(cluster.nodes):
                place = f"{directory}-{changer.name}/{kind}-{node.name}"
                (changer.path / place).mkdir(parents=True)
                cases.append((kind, f"{place}/{cluster.name_on_each_brick(place, 'file')[number]}", changer, observer))
    with ThreadPoolExecutor(CASES_AT_ONCE) as pool:
        for running in [pool.submit(check_case, *case) for case in cases]:
            running.result()
    return len(cases)
