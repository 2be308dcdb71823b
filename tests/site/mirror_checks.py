"""Check 9: the mirror catches up, its snapshots equal those of the source, it is read-only, and its status is true."""

import os
import time
from collections.abc import Callable
from pathlib import Path

from archive import expect_archive
from cluster import BACKGROUND_S, POLL_S, VOLUME
from harness.checks import Failed, eventually, expect
from harness.mirrors import filled_holes, holes_of
from model import PROBES, Tree, read_tree
from offsite import COPY
from quota.quota_site import error_of
from state import Site
from verdicts import check_snapshot, is_automatic, unless_deleted

SNAPSHOTS_KEPT = 3  # The test deletes the mirror's older snapshots, once it has checked them.
TEMPORARY = "before-restore"
LATE_MIN_S, PERIOD_DEFAULT_S = 30, 86_400


def read_copy(site: Site, place: Path) -> Tree:
    return read_tree(place, site.timer(site.offsite.machine))


def await_mirror(site: Site, what: str, is_reached: Callable[[dict], bool],
                 status: Callable[[], dict] | None = None) -> dict:
    """Returns the status that has satisfied `is_reached`."""
    found = {}

    def look() -> None:
        found["mirror"] = (status or site.offsite.status)()
        if not is_reached(found["mirror"]):
            raise Failed(f"check 9: not within {BACKGROUND_S} s: {what}. The status is {found['mirror']}")

    eventually(look, BACKGROUND_S, POLL_S)
    return found["mirror"]


def lift_limit(site: Site) -> None:
    if site.offsite.is_limited:
        site.offsite.ask("mirror", "config", COPY, "bwlimit", "off")
        site.offsite.is_limited = False


def await_arrival(site: Site, name: str) -> None:
    """Waits until the mirror has the source's newest snapshot, or one that the schedule has taken since."""
    lift_limit(site)
    older = site.offsite.models.keys() - {name}
    await_mirror(site, f"the mirror has {name}", lambda mirror: not mirror["error"] and (
        mirror["snapshot"] == name or is_automatic(mirror["snapshot"]) and mirror["snapshot"] not in older))


def is_unchanged(live: str, in_snapshot: str) -> bool:
    try:
        return os.lstat(live).st_ctime_ns == os.lstat(in_snapshot).st_ctime_ns
    except (FileNotFoundError, NotADirectoryError):
        return False


def expect_times_and_holes(site: Site, name: str, tree: Tree) -> None:
    """The model has neither the holes, nor the times of directories and symbolic links. The source's snapshot has."""
    original, copy = site.root(site.admin) / ".snaps" / name, site.offsite.root / ".snaps" / name
    paths = [path for path in tree.names if not tree[path].is_file]
    with site.watch.timed(site.offsite.machine, f"comparing the times and holes of {name}"):
        expect(f"check 9: the times in the mirror's {name}",
               *({path: os.lstat(f"{root}{path}").st_mtime_ns for path in paths} for root in (copy, original)))
        for path in tree.large_files():
            status = os.stat(f"{original}{path}")
            if status.st_blocks * 512 >= status.st_size:
                continue
            filled = filled_holes(holes_of(f"{original}{path}"), holes_of(f"{copy}{path}"))
            # A snapshot reports a hole as data once the live file has been written there.
            if filled and is_unchanged(f"{site.offsite.root}{path}", f"{copy}{path}"):
                raise Failed(f"check 9: the holes {filled} of {path} are filled in the mirror's {name}")


def check_mirrored(site: Site, name: str) -> None:
    offsite = site.offsite
    place, model = offsite.root / ".snaps" / name, offsite.models.get(name)
    if not model and not is_automatic(name):
        raise Failed(f"check 9: the mirror has the snapshot {name}, which the source never had")
    if model and not model.tree and name in site.snapshots:
        check_snapshot(site, site.admin, name)
    found = read_copy(site, place)
    if not model or not model.tree:
        return  # The schedule has deleted the original before the test could read it.
    expect(f"check 9: the mirror's snapshot {name}", found.with_links(), model.tree.with_links())
    expect_archive(f"check 9: the mirror's {name}", place, site.timer(offsite.machine), site.shape.archive)
    for probe, possible in model.counters.items():
        counter = probe.read(place)
        expect(f"check 9: whether the counter {counter} of {probe.machine} in the mirror's {name} is in {possible}",
               counter in possible, True)
    if name in site.snapshots and not site.fault:
        with unless_deleted(site, name):
            expect_times_and_holes(site, name, found)
    offsite.checked_count += 1


def check_snapshots(site: Site) -> None:
    """Checks the snapshots that are new, and deletes old ones. REQUIRES: the mirror's bricks are up."""
    offsite = site.offsite
    base = offsite.status()["snapshot"]
    names = [name for name in offsite.snapshots() if not name.startswith(TEMPORARY)]
    expect("check 9: the snapshots that the mirror has lost", sorted({base, *offsite.checked} - {"", *names}), [])
    for name in names:
        if name not in offsite.checked:
            try:
                check_mirrored(site, name)
            except OSError as error:
                raise Failed(f"check 9: the mirror's snapshot {name} cannot be read: {error}") from error
            offsite.checked.add(name)
    for name in names[:names.index(base) + 1][:-SNAPSHOTS_KEPT] if base else ():
        offsite.ask("snapshot", "delete", f"{COPY}@{name}")
        offsite.checked.remove(name)


def check_live_tree(site: Site) -> None:
    """Without a round, the mirror's files are those of the snapshot that its status names."""
    offsite = site.offsite
    before = offsite.status()
    model = offsite.models.get(before["snapshot"])
    if before.get("round") or not model or not model.tree:
        return
    try:
        expect("their tree", read_copy(site, offsite.root).with_links(), model.tree.with_links())
    except (OSError, Failed) as error:
        after = offsite.status()
        if not after.get("round") and after["snapshot"] == before["snapshot"]:
            raise Failed(f"check 9: the mirror's files are not those of {before['snapshot']}: {error}") from error


def expect_read_only(site: Site, root: Path) -> None:
    with site.watch.timed(site.offsite.machine, "trying to change the mirror"):
        errors = [error_of(os.mkdir, root / "stray"), error_of(os.chmod, root, 0o700),
                  error_of(os.setxattr, root, "user.stray", b"1"),
                  error_of(os.truncate, f"{root}{PROBES}/{site.client}", 0)]
    expect("check 9: the results of changes to the mirror", errors, ["EROFS"] * len(errors))


def check_status(site: Site) -> None:
    begun = int(time.time())
    mirror = site.offsite.status()
    lags = [max(0, now - mirror["snapshot_taken"]) for now in range(begun, int(time.time()) + 1)]
    expect(f"check 9: whether the lag of {mirror['lag_s']} s is one of {lags}", mirror["lag_s"] in lags, True)
    expect(f"check 9: the state of the mirror, and whether it is late, in {mirror}", (mirror["state"], mirror["late"]),
           ("started", mirror["lag_s"] > max(LATE_MIN_S, 3 * (mirror["period_s"] or PERIOD_DEFAULT_S))))


def check_follower(site: Site) -> None:
    """The source knows how far its mirror has got. REQUIRES: the source can store that."""
    def is_reported() -> None:
        followers = site.cluster.voldctl("mirror", "status", VOLUME).body.get("followers", [])
        expect("check 9: the source's mirrors", {each["key_name"]: each["snapshot"] for each in followers},
               {site.offsite.key_name: site.offsite.status()["snapshot"]})

    eventually(is_reported, poll_s=POLL_S)


def check_mirror(site: Site, name: str) -> None:
    """Runs all checks, once the source's snapshot `name` has arrived."""
    await_arrival(site, name)
    check_status(site)
    check_snapshots(site)
    check_live_tree(site)
    expect_read_only(site, site.offsite.root)
    if not site.fault and not site.may_be_full():
        check_follower(site)
