"""Checks 1, 2, 5 and 7: the files, the snapshots, the state in which the faults leave the bricks, and the guards
against changes by hand."""

import re
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from archive import expect_archive
from cluster import DONE, EXHAUSTED_SHARE, POLL_S, VOLUME
from harness.checks import Failed, eventually, expect, run
from machines import MIB, Disk, Machine
from model import Tree, expect_diff, read_tree
from quota.quota_site import SLACK, expect_between, walk
from state import Site, Snapshot

PROTECTION_S = 20  # for a brick that is starting, or whose server has just come back
CRASH = re.compile(r"(?:brick_died .*signal|mirror_worker_ended status)=(?!9\b|15\b)|CHECK failed|terminate called")


def check_tree(site: Site, machine: Machine, top: str = "/") -> None:
    try:
        found = site.read(machine, top)
        if machine is not site.client:
            expect_archive("check 1", site.root(machine), site.timer(machine), site.shape.archive)
        for probe in site.probes:
            with site.watch.timed(machine, "reading a probe's file"):
                probe.expect_counter(site.root(machine))
    except OSError as error:
        raise Failed(f"check 1: the tree cannot be read on {machine}: {error}") from error
    expect(f"check 1: the tree on {machine}", found.with_numbers(top), site.tree.with_numbers(top))


def is_automatic(name: str) -> bool:
    """The schedule deletes such a snapshot when it likes."""
    return name.startswith("auto_")


def check_list(site: Site) -> None:
    """Compares the snapshots that Site.look() has found with the model, and takes in those of the schedule."""
    answer = site.cluster.seen.get("snapshots", {})
    if not answer.get("about", {}).get("complete"):
        return
    listed = {each["name"]: each for each in answer["snapshots"]}
    expect("check 2: the broken snapshots", [name for name, each in listed.items() if each["broken"]], [])
    expect("check 2: the snapshots that have gone",
           [name for name in site.snapshots if name not in listed and not is_automatic(name)], [])
    site.snapshots = {name: site.snapshots.get(name) or Snapshot(None) for name in listed}
    site.remember_snapshots()


@contextmanager
def unless_deleted(site: Site, *names: str) -> Iterator[None]:
    try:
        yield
    except (OSError, Failed) as error:
        site.cluster.look()
        listed = {each["name"] for each in site.cluster.seen["snapshots"]["snapshots"]}
        if not any(is_automatic(name) and name not in listed for name in names):
            raise Failed(f"check 2: snapshot {' and '.join(names)}: {error}") from error


def check_snapshot(site: Site, machine: Machine, name: str, top: str = "/", root: Path | None = None) -> None:
    """`root` is a mount of the snapshot. Without it, the snapshot is read below .snaps."""
    snapshot = site.snapshots[name]
    with unless_deleted(site, name):
        place = root or site.root(machine) / ".snaps" / name
        found = read_tree(place, site.timer(machine), top if snapshot.tree else "/")
        if snapshot.tree is None:
            snapshot.tree, snapshot.has_numbers = found, root is not None
        view = Tree.with_numbers if root and snapshot.has_numbers else Tree.with_links
        expect(f"its tree on {machine}", view(found, top), view(snapshot.tree, top))
        if machine is not site.client:
            expect_archive(f"on {machine}", place, site.timer(machine), site.shape.archive)
        for probe, possible in snapshot.counters.items():
            with site.watch.timed(machine, "reading a probe's file"):
                counter = probe.read(place)
            expect(f"whether the counter {counter} of {probe.machine} is in {possible}", counter in possible, True)
            snapshot.counters[probe] = range(counter, counter + 1)


def known_snapshots(site: Site) -> list[str]:
    """Returns those whose tree the model has with its inode numbers, the oldest first."""
    return [name for name, each in site.snapshots.items() if each.tree and each.has_numbers]


def check_diff(site: Site, older: str, newer: str) -> None:
    with site.findings.noting(), unless_deleted(site, older, newer):
        answer = site.cluster.voldctl("snapshot", "diff", f"{VOLUME}@{older}", f"{VOLUME}@{newer}")
        if answer.status in DONE:
            expect_diff(site.snapshots[older].tree, site.snapshots[newer].tree, answer.body["changes"])
        elif site.fault is None:
            raise Failed(f"diff has failed: {answer.errors}")


def check_quotas(site: Site) -> None:
    """REQUIRES: no file is held open, and nothing is moving."""
    def equal_walks() -> None:
        answer = site.cluster.ask("volume", "quota", VOLUME, "list")
        expect("check 5: the quotas' doubts", [answer[key] for key in ("silent", "counting")], [[], False])
        for quota in answer["quotas"]:
            path = quota["path"]
            if path.startswith("id:"):
                raise Failed(f"check 5: the quota {path} has no path")
            found = walk(site.root(site.admin) / path[1:])
            inside = set(site.tree.below(path))
            shared = {number for name, number in site.tree.names.items() if name not in inside}
            expect_between(f"check 5: the quota of {path}", (quota["bytes"]["used"], quota["objects"]["used"]),
                           [each for each in found if each.st_ino not in shared], found,
                           MIB if site.shape.fs in ("xfs", "mixed") else SLACK)  # xfs allocates ahead of a write.

    if site.cluster.has_quotas:
        with site.probes_paused():
            eventually(equal_walks, poll_s=POLL_S)


def check_protection(site: Site) -> None:
    """A running brick is protected just if the option says so. It gets the option from voldmgmt."""
    def has_room_for_map(disk: Disk) -> bool:
        """A heal that does not fit takes the last inode or block."""
        return site.cluster.is_healthy() or disk.free_share() >= EXHAUSTED_SHARE

    def follow_option() -> None:
        found = {disk.brick: disk.is_protected() for disk in site.cluster.disks()
                 if disk.machine.build is site.build and disk.brick_pid() and has_room_for_map(disk)}
        expect("check 7: whether the bricks are protected", found, dict.fromkeys(found, site.cluster.wants_protection))

    if site.has_management and not site.fault:
        eventually(follow_option, PROTECTION_S, POLL_S)


def check_quarantines(site: Site) -> None:
    """Status warns of each disputed entry. No fault of this test is a cause for one, except for a change by hand."""
    for brick, held in site.cluster.quarantines().items():
        if held["disputed"] and brick not in site.mistaken:
            site.findings.add(f"check 7: nobody has changed {brick}, but its quarantine holds {held['newest']}")
            site.mistaken.add(brick)  # One report is enough.


def check_bricks(site: Site, disks: list[Disk], is_replicated: bool) -> None:
    """REQUIRES: their volume is stopped."""
    bricks = []
    for number, disk in enumerate(disks):
        run("mount", "--mkdir", disk.device, site.work / f"disks/{disk.machine}-{number}")
        bricks.append(site.work / f"disks/{disk.machine}-{number}/brick")
    try:
        run(site.build.bin / "voldcheck", *(["--compare"] if is_replicated else []), *bricks)
    except Failed as error:
        raise Failed(f"check 5: {error}") from error


def check_no_crash(site: Site) -> None:
    for log in site.work.glob("*/**/*.log"):
        if log.relative_to(site.work).parts[0] != "disks":
            expect(f"the crashes in {log}", CRASH.findall(log.read_text(errors="replace")), [])
