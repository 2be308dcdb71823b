"""The rows in which an administrator works in a brick's directory by mistake. None of them changes the model."""

import errno
import os
import random
import subprocess
from contextlib import nullcontext, suppress
from dataclasses import dataclass

from cluster import POLL_S, VOLUME
from harness.checks import WAIT_S, Failed, eventually, expect
from machines import Disk
from model import parent_of, read_inode, read_tree
from rows_faults import is_tolerated, killed
from state import Site
from table import FAULTS, TASKS, row
from verdicts import check_tree

OUTSIDE = "moved-out"  # a name beside the brick, on its disk
MISTAKES = {
    "remove": 'rm -rf "$directory"',
    "chown": 'chown -R 33 "$directory"',
    "copy": 'cp -a "$directory" "$directory.bak"',
    "put": 'seq 20000 >"$directory/stray"',
    "move-out": f'mv "$file" ../{OUTSIDE}',
    "overwrite": 'echo oops >"$file"',
}
CHANGING = TASKS | FAULTS | {"heal"}  # In these, a brick changes although no user works.
TWO_VICTIMS_SHARE = 0.2
EARLY_READ_SHARE = 0.6


@dataclass(frozen=True)
class Target:
    """A file of the volume, and a directory above it."""

    file: str
    directory: str

    def state_on(self, disk: Disk) -> dict[str, object] | None:
        """Returns all that a mistake can change, or None if some of it has gone."""
        brick = disk.path / "brick"
        with suppress(FileNotFoundError, Failed):  # read_tree() fails if a file changes while it is read.
            return read_tree(brick, lambda what: nullcontext(), self.directory).with_links(self.directory) | {
                "the copy exists": os.path.lexists(f"{brick}{self.directory}.bak")}
        return None


def draw_target(site: Site, chance: random.Random, disk: Disk) -> Target | None:
    """The file has its data on this brick, and only one name."""
    for path in chance.sample(site.tree.files(), len(site.tree.files())):
        with suppress(FileNotFoundError, NotADirectoryError):
            status = os.lstat(f"{disk.path}/brick{path}")
            if status.st_nlink == 1 and 0 < status.st_size == len(site.tree[path].data):
                above = parent_of(parent_of(path))
                return Target(path, above if above != "/" and chance.random() < 0.3 else parent_of(path))
    return None


def make_mistake(site: Site, disk: Disk, mistake: str, target: Target) -> subprocess.CompletedProcess:
    script = f"cd {disk.directory}/brick; file=.{target.file} directory=.{target.directory}; {MISTAKES[mistake]}"
    done = subprocess.run([*disk.machine.enter, "env", "LC_ALL=C", "sh", "-ec", script], stdin=subprocess.DEVNULL,
                          capture_output=True, text=True, check=False, timeout=WAIT_S)
    site.note(f"{disk.machine}: {script} has ended with {done.returncode}: {done.stderr[:200].strip()}")
    return done


def protected_disks(site: Site) -> list[Disk]:
    """Leaves out the arbiters, which have no files."""
    return [disk for entry in site.cluster.entries() for disk in site.cluster.disks_of(entry, with_arbiter=False)
            if site.is_sound(disk.machine) and disk.is_protected()]


def expect_all_refused(site: Site, disk: Disk, target: Target) -> None:
    # mv(1) answers EXDEV with a copy, which needs space.
    refusals = [os.strerror(code) for code in (errno.EROFS, errno.EXDEV, *[errno.ENOSPC] * site.may_be_full())]
    before = target.state_on(disk)
    results = {mistake: make_mistake(site, disk, mistake, target) for mistake in MISTAKES}
    (disk.path / OUTSIDE).unlink(missing_ok=True)
    expect(f"check 7: whether {disk.brick} is still protected", disk.is_protected(), True)
    after = target.state_on(disk)
    if after != before and site.conditions & CHANGING:
        return
    expect(f"check 7: the protected {disk.brick} after the mistakes", after, before)
    for mistake, done in results.items():
        if done.returncode == 0 or not any(refusal in done.stderr for refusal in refusals):
            raise Failed(f"check 7: {MISTAKES[mistake]} in the protected {disk.brick} has ended with "
                         f"{done.returncode}: {done.stderr[:500]}")


def draw_protected(site: Site, chance: random.Random) -> tuple[Disk, Target] | None:
    disks = protected_disks(site)
    for disk in chance.sample(disks, len(disks)):
        if target := draw_target(site, chance, disk):
            return disk, target
    return None


@row(2, needs=["protected"], beside_work=False)
def mistakes_when_protected(site: Site, chance: random.Random) -> None:
    if drawn := draw_protected(site, chance):
        expect_all_refused(site, *drawn)


@row(1, needs=["protected"], unless=FAULTS, beside_work=False)
def mistakes_after_kill(site: Site, chance: random.Random) -> None:
    """The protection has no gap, neither while the brick is dead nor while voldmgmt starts it again."""
    if drawn := draw_protected(site, chance):
        with killed(site, drawn[0]):
            expect_all_refused(site, *drawn)


def await_repair(site: Site, victims: list[Disk], sound: Disk, target: Target) -> None:
    def is_repaired() -> bool:
        held = site.cluster.quarantines()
        return (site.cluster.is_healthy()
                and not any(each.get("verification", {}).get("running") for each in site.cluster.sets)
                and all(held.get(disk.brick, {}).get("disputed") and not held[disk.brick]["unrepaired"]
                        and target.state_on(disk) == target.state_on(sound) for disk in victims))

    # The command is refused while the primary's role moves.
    eventually(lambda: expect("the exit status of heal verify",
                              site.cluster.voldctl("volume", "heal", VOLUME, "verify").status, 0), poll_s=POLL_S)
    site.cluster.await_state("check 7: the mistake is in the quarantine, and the copies are equal", is_repaired)


def expect_left_alone(site: Site, chance: random.Random, victims: list[Disk], path: str) -> None:
    """Neither the heal nor a later write reaches the file that was moved out."""
    data = site.tree[path].data
    site.do(chance.choice(site.usable()), chance, lambda work: work.write(path, 0, 100))
    for disk in victims:
        moved = disk.path / OUTSIDE
        expect(f"check 7: the links of the file that was moved out of {disk.brick}, and whether it has its bytes",
               (moved.stat().st_nlink, read_inode(str(moved))[1].data == data), (1, True))
        moved.unlink()


def heed_warning(site: Site, victims: list[Disk]) -> None:
    """Status names each victim, until the administrator discards the entries."""
    def expect_warned(wanted: list[Disk]) -> None:
        concerns = [each["what"] for each in site.cluster.voldctl("status").body["attention"]]
        named = [disk.brick for disk in victims for what in concerns if disk.brick in what and "quarantine" in what]
        expect(f"check 7: the bricks with a quarantine in {concerns}", named, [disk.brick for disk in wanted])

    eventually(lambda: expect_warned(victims), poll_s=POLL_S)
    site.cluster.ask("volume", "quarantine", VOLUME, "discard", "all")
    eventually(lambda: expect_warned([]), poll_s=POLL_S)


@row(6, needs=["replicas", "unprotected"], unless=CHANGING | {"full", "old"}, when=is_tolerated, beside_work=False)
def mistake_when_unprotected(site: Site, chance: random.Random) -> None:
    """One data copy in sync stays untouched. No mover runs, because a change by hand may go unnoticed if it races with
    the replica's own."""
    mistake, hits_primary = chance.choice(sorted(MISTAKES)), chance.random() < 0.5
    count, reads_early = 1 + (chance.random() < TWO_VICTIMS_SHARE), chance.random() < EARLY_READ_SHARE
    disks = site.cluster.disks_of(chance.choice(site.cluster.entries()), with_arbiter=False)
    primaries = [each["primary"] for each in site.cluster.sets]
    chance.shuffle(disks)
    *others, sound = sorted(disks, key=lambda disk: (disk.brick in primaries) != hits_primary)
    victims = others[:count]
    if any(disk.is_protected() for disk in victims) or not (target := draw_target(site, chance, sound)):
        return  # Without voldmgmt, a brick may not have got the option.
    site.note(f"the primaries are {primaries}")
    site.mistaken |= {disk.brick for disk in victims}
    for disk in victims:
        make_mistake(site, disk, mistake, target)  # It may fail halfway, if a sweep is quick to repair it.
    if reads_early:
        check_tree(site, chance.choice(site.usable(site.servers)))
    await_repair(site, victims, sound, target)
    check_tree(site, victims[0].machine)
    if mistake == "move-out":
        expect_left_alone(site, chance, victims, target.file)
    heed_warning(site, victims)
