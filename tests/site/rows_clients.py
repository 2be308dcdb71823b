"""The rows of client work."""

import fcntl
import os
import random
from collections.abc import Callable
from dataclasses import dataclass

from harness.checks import Failed, expect
from machines import MIB, Machine
from state import FILES_PER_HOME, Site
from table import row
from verdicts import check_tree
from work import DATA_STEPS, HOMES, NAME_STEPS, RENAME_STEPS, Work

HELD_MAX = 4
DISTANT_SHARE = 3  # The distant client does only a third as much.


@dataclass(eq=False)
class Held:
    """A file that stays open during later actions. release() runs in the lane of client work, and checks the file."""

    machine: Machine
    release: Callable[[], None]


def as_user(site: Site, chance: random.Random, job: Callable[[Work], None]) -> None:
    site.do(chance.choice(site.usable()), chance, job)


def repeat(site: Site, chance: random.Random, steps: tuple, count: int) -> None:
    machine = chance.choice(site.usable())
    site.do(machine, chance, lambda work: work.repeat(steps, count // (DISTANT_SHARE if machine is site.client else 1)))


def some_directory(site: Site, chance: random.Random) -> str:
    return chance.choice(site.tree.directories()[1:] or ["/"])


@row(4, beside_work=False)
def make_and_remove(site: Site, chance: random.Random) -> None:
    repeat(site, chance, NAME_STEPS, 45)


@row(3, beside_work=False)
def rename_and_link(site: Site, chance: random.Random) -> None:
    repeat(site, chance, RENAME_STEPS, 24)


@row(3, beside_work=False)
def write_and_copy(site: Site, chance: random.Random) -> None:
    repeat(site, chance, DATA_STEPS, 30)


@row(2, beside_work=False)
def write_images(site: Site, chance: random.Random) -> None:
    repeat(site, chance, (Work.change_image,), 9)


@row(1, beside_work=False)
def grow_log(site: Site, chance: random.Random) -> None:
    def grow(work: Work) -> None:
        if path := work.large_file():
            for _ in range(6):
                work.append(path, MIB // 4)

    as_user(site, chance, grow)


@row(2, beside_work=False, when=lambda site: len(site.tree.names) > 1)
def remove_tree(site: Site, chance: random.Random) -> None:
    top = some_directory(site, chance)
    site.do(chance.choice(site.usable(site.servers)), chance, lambda work: work.remove_tree(top))


@row(2, beside_work=False)
def fill_home(site: Site, chance: random.Random) -> None:
    home = min(HOMES, key=lambda home: len(site.tree.below(home)))
    site.do(chance.choice(site.usable(site.servers)), chance, lambda work: work.fill_home(home, FILES_PER_HOME))


@row(1, beside_work=False)
def read_tree(site: Site, chance: random.Random) -> None:
    machine = chance.choice(site.usable())
    check_tree(site, machine, some_directory(site, chance) if machine is site.client else "/")


@row(1, beside_work=False, when=lambda site: len(site.held) < HELD_MAX)
def remove_open_file(site: Site, chance: random.Random) -> None:
    def hold(work: Work) -> None:
        if not (path := work.some([path for path in work.tree.files()
                                   if list(work.tree.names.values()).count(work.tree.names[path]) == 1])):
            return
        data = work.tree[path].data
        with site.watch.timed(work.machine, f"opening {path}"):
            file = os.open(work.at(path), os.O_RDONLY)
        work.remove(path)
        is_removed = path not in work.tree.names

        def release() -> None:
            with site.watch.timed(work.machine, f"reading and closing the removed {path}"):
                os.posix_fadvise(file, 0, 0, os.POSIX_FADV_DONTNEED)
                # A restore may have given the file a name again, under which it has changed.
                if is_removed and os.fstat(file).st_ino not in site.restored:
                    expect(f"check 1: the removed {path}", os.pread(file, len(data) + 1, 0), data)
                os.close(file)

        site.held.append(Held(work.machine, release))

    as_user(site, chance, hold)


def is_locked(site: Site, machine: Machine, path: str) -> bool:
    with site.watch.timed(machine, f"trying the lock of {path}"), open(f"{site.root(machine)}{path}", "rb") as file:
        try:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            return True
        fcntl.flock(file, fcntl.LOCK_UN)
        return False


@row(1, beside_work=False, when=lambda site: len(site.held) < HELD_MAX and bool(site.tree.files()))
def lock_file(site: Site, chance: random.Random) -> None:
    def hold(work: Work) -> None:
        path = chance.choice(work.tree.files())
        number = work.tree.names[path]
        if is_locked(site, work.machine, path):
            return expect(f"whether the test has locked {path}", number in site.locked, True)
        with site.watch.timed(work.machine, f"locking {path}"):
            file = os.open(work.at(path), os.O_RDONLY)
            fcntl.flock(file, fcntl.LOCK_EX)
        site.locked.add(number)

        def release() -> None:
            others = [each for each in site.usable(site.servers) if each is not work.machine]
            names = [name for name, each in site.tree.names.items() if each == number]
            # While a user works, the names may change at any time.
            if names and others and site.user is None and not is_locked(site, others[0], names[0]):
                raise Failed(f"{work.machine} has lost its lock of {names[0]}")
            with site.watch.timed(work.machine, f"unlocking {path}"):
                fcntl.flock(file, fcntl.LOCK_UN)
                os.close(file)
            site.locked.remove(number)

        site.held.append(Held(work.machine, release))

    as_user(site, chance, hold)


@row(1, beside_work=False, when=lambda site: bool(site.held))
def close_files(site: Site, _chance: random.Random) -> None:
    site.release(site.machines)


@row(0.5, beside_work=False)
def remount(site: Site, chance: random.Random) -> None:
    with site.unmounted([chance.choice(site.usable())]):
        pass
