"""The rows that take, read, compare, restore and delete snapshots."""

import itertools
import random
import threading

from cluster import DONE, VOLUME
from commands import INTERRUPT_WITHIN_S, INTERRUPTED_SHARE, after, command, persist
from harness.checks import Failed, expect
from machines import HOME
from model import Tree, is_below, parent_of, read_tree
from state import Site, Snapshot
from table import FAULTS, row
from verdicts import check_diff, check_list, check_snapshot, check_tree, is_automatic, known_snapshots, unless_deleted
from work import ATOMIC_STEPS, Work

SNAPSHOTS_MAX = 6
STEPS_UNDER_LOAD_MAX, LOAD_PAUSE_S = 150, 0.005
NEEDS_ROOM = ("full",)


def listed(site: Site) -> list[str]:
    site.cluster.look()
    return [each["name"] for each in site.cluster.seen["snapshots"].get("snapshots", [])]


def delete(site: Site, chance: random.Random, name: str) -> None:
    """Reads the snapshot first, so that none goes unchecked."""
    check_snapshot(site, chance.choice(site.usable(site.servers)), name)
    is_deleted = command(site, chance, "snapshot", "delete", f"{VOLUME}@{name}", may_be_refused=is_automatic(name),
                         is_done=lambda: name not in listed(site))
    if is_deleted or site.fault:  # If a command that has failed has not deleted it, the list brings it back.
        del site.snapshots[name]


def take(site: Site, chance: random.Random, tree: Tree | None) -> str | None:
    """`tree` is what the snapshot must show. It is None while users change the tree."""
    name = f"s{chance.randrange(10 ** 6)}"
    synced = {probe: probe.synced for probe in site.probes}
    is_taken = command(site, chance, "snapshot", "create", name, VOLUME, "no-timestamp",
                       is_done=lambda: name in listed(site))
    if not is_taken:
        expect(f"check 3: whether the refused {name} exists", name in listed(site) and not site.fault, False)
        return None
    counters = {probe: range(least, probe.attempted + 1) for probe, least in synced.items()}
    site.snapshots[name] = Snapshot(tree, counters)
    site.remember_snapshots()
    return name


def make_way(site: Site, chance: random.Random) -> None:
    """Deletes snapshots until another one may be taken."""
    while len(site.snapshots) >= SNAPSHOTS_MAX and not site.fault:
        delete(site, chance, chance.choice(list(site.snapshots)))


def compare_with_previous(site: Site, name: str | None) -> None:
    names = known_snapshots(site)
    if name in names[1:]:
        check_diff(site, names[names.index(name) - 1], name)


@row(4, ["snapshot create"], refused_in=NEEDS_ROOM, beside_work=False)
def snapshot_create(site: Site, chance: random.Random) -> None:
    make_way(site, chance)
    compare_with_previous(site, take(site, chance, site.tree.copy()))


@row(2, refused_in=NEEDS_ROOM, beside_work=False, when=lambda site: len(site.snapshots) < SNAPSHOTS_MAX)
def snapshot_under_load(site: Site, chance: random.Random) -> None:
    """Users on all servers take turns at atomic changes. The snapshot must equal one of the trees in between."""
    trees, is_taken = [site.tree.copy()], threading.Event()
    users = [Work(site, machine, random.Random(chance.random())) for machine in site.usable(site.servers)]

    def keep_changing() -> None:
        for work in itertools.islice(itertools.cycle(users), STEPS_UNDER_LOAD_MAX):
            work.repeat(ATOMIC_STEPS, 1)
            trees.append(site.tree.copy())
            if is_taken.wait(LOAD_PAUSE_S):
                return

    changing = site.lane.submit(keep_changing)
    name = take(site, chance, None)
    is_taken.set()
    changing.result()
    if name:
        found = read_tree(site.root(site.admin) / ".snaps" / name, site.timer(site.admin)).with_links()
        site.snapshots[name].tree = min(trees, key=lambda tree: len(tree.with_links().items() ^ found.items()))
        expect(f"check 2: snapshot {name}, and the nearest of {len(trees)} trees", found,
               site.snapshots[name].tree.with_links())
        compare_with_previous(site, name)


@row(2, ["snapshot delete"], needs=["snapshots"])
def snapshot_delete(site: Site, chance: random.Random) -> None:
    delete(site, chance, chance.choice(list(site.snapshots)))


@row(0.3, needs=["snapshots"], unless=FAULTS)
def snapshot_delete_all(site: Site, chance: random.Random) -> None:
    if "snapshot.keep" in site.cluster.options:
        command(site, chance, "snapshot", "config", VOLUME, "keep", "off")
    if command(site, chance, "snapshot", "delete", "volume", VOLUME, is_done=lambda: not listed(site)):
        site.snapshots.clear()
    else:
        site.snapshots = {name: site.snapshots[name] for name in listed(site) if name in site.snapshots}


@row(1, ["snapshot config"], refused_in=NEEDS_ROOM)
def snapshot_schedule(site: Site, chance: random.Random) -> None:
    command(site, chance, "snapshot", "config", VOLUME, "keep", chance.choice(("2x30s", "1x1h", "off")))


@row(2, ["snapshot diff"], needs=["snapshots"], refused_in=NEEDS_ROOM, beside_work=False)
def snapshot_diff(site: Site, chance: random.Random) -> None:
    if len(known_snapshots(site)) < 2 or chance.random() < 0.5:
        snapshot_create(site, chance)
    if len(names := known_snapshots(site)) >= 2:
        older = chance.randrange(len(names) - 1)
        check_diff(site, names[older], chance.choice(names[older + 1:]))


@row(1, needs=["snapshots"])
def read_snaps(site: Site, chance: random.Random) -> None:
    machine, name = chance.choice(site.usable()), chance.choice(list(site.snapshots))
    tree = site.snapshots[name].tree
    if machine is site.client and tree:
        check_snapshot(site, machine, name, chance.choice(tree.directories()[1:] or ["/"]))
    else:
        check_snapshot(site, site.admin, name)


@row(1, needs=["snapshots"], beside_work=False)
def copy_from_snaps(site: Site, chance: random.Random) -> None:
    for name in [name for name in known_snapshots(site) if not is_automatic(name)][-2:]:
        tree = site.snapshots[name].tree
        for path in chance.sample(tree.files(), min(3, len(tree.files()))):
            site.do(chance.choice(site.usable()), chance,
                    lambda work, name=name, tree=tree, path=path: work.copy(f"/.snaps/{name}{path}", tree[path]))


@row(1, needs=["snapshots"])
def mount_snapshot(site: Site, chance: random.Random) -> None:
    machine, name, place = chance.choice(site.usable(site.servers)), chance.choice(list(site.snapshots)), f"{HOME}/old"
    with unless_deleted(site, name):
        machine.mount(site.source(f"snaps/{name}/{VOLUME}"), place)
        check_snapshot(site, machine, name, root=machine.path(place))
        machine.unmount(place)


def is_unambiguous(live: Tree, old: Tree, path: str) -> bool:
    """Whether names and ids agree on what the path means: no directory on it has moved since."""
    places = {number: name for name, number in old.names.items()}
    parent = parent_of(path)
    if not all(parent in tree.names and tree[parent].is_directory for tree in (live, old)):
        return False
    return all(places.get(live.names[each], each) == each for each in live.directories() if is_below(path, each))


def expect_restored(site: Site, old: Tree, path: str) -> None:
    """Which objects a restore makes anew is its own choice. So the model takes the inode numbers from the mount."""
    found = site.read(site.admin)
    expect(f"check 2: the restored {path}", found.with_links(path), old.with_links(path))
    outside = [name for name in site.tree.names if not is_below(name, path)]
    expect(f"check 2: what lies outside of the restored {path}",
           {name: (number, found[name]) for name, number in found.names.items() if not is_below(name, path)},
           {name: (site.tree.names[name], site.tree[name]) for name in outside})
    adopt(site, found)


def adopt(site: Site, found: Tree) -> None:
    site.restored |= set(found.names.values()) - set(site.tree.names.values())
    site.tree = found
    site.unsynced[site.admin] |= set(found.names.values())


def restore(site: Site, chance: random.Random, name: str, path: str) -> None:
    words = ("snapshot", "restore", f"{VOLUME}@{name}", *([path] if path != "/" else []))
    before, is_interrupted = site.tree.copy(), chance.random() < INTERRUPTED_SHARE
    if is_interrupted:
        site.cluster.voldctl(*words, kill_when=after(chance.uniform(0, 3 * INTERRUPT_WITHIN_S)))
    answer = persist(site, *words)
    if is_interrupted and path not in site.snapshots[name].tree.names and path not in site.read(site.admin).names:
        return expect_restored(site, site.snapshots[name].tree, path)  # A second run finds nothing left to remove.
    if answer.status not in DONE:
        found = site.read(site.admin)
        if found.with_numbers() == before.with_numbers():
            if not site.may_be_refused and not site.cluster.tight_quotas():
                raise Failed(f"check 2: the restore of {path} is refused without cause: {answer.errors}")
            return
        if not site.fault:
            site.findings.add(f"check 3: the restore of {path} has changed the tree, and then failed: {answer.errors}")
            return adopt(site, found)
        site.mend()
        site.cluster.await_health()
        is_interrupted, answer = True, persist(site, *words)
        expect(f"check 3: the exit status of the repeated restore ({answer.errors})", answer.status, 0)
    expect_restored(site, site.snapshots[name].tree, path)
    if (undo := answer.body["undo"]) and not is_interrupted:
        site.snapshots[undo["name"]] = Snapshot(before)


def restorable(site: Site) -> list[str]:
    return [name for name in known_snapshots(site) if not is_automatic(name)]


@row(6, ["snapshot restore"], needs=["snapshots"], when=lambda site: bool(restorable(site)), refused_in=NEEDS_ROOM,
     beside_work=False)
def restore_path(site: Site, chance: random.Random) -> None:
    name = chance.choice(restorable(site))
    old = site.snapshots[name].tree
    paths = [path for path in sorted(old.names.keys() | site.tree.names.keys()) if path != "/"
             and is_unambiguous(site.tree, old, path) and old.with_links(path) != site.tree.with_links(path)]
    if paths:
        restore(site, chance, name, chance.choices(paths, [len(old.below(path)) + 1 for path in paths])[0])


@row(4, needs=["snapshots"], when=lambda site: bool(restorable(site)), refused_in=NEEDS_ROOM, beside_work=False)
def restore_volume(site: Site, chance: random.Random) -> None:
    with site.probes_paused():
        for probe in site.probes:
            probe.roll_back()
        restore(site, chance, chance.choice(restorable(site)), "/")


def check_all(site: Site) -> None:
    """Reads every snapshot, and compares each with the next."""
    site.cluster.look()
    check_list(site)
    for name in site.snapshots:
        check_snapshot(site, site.admin, name)
    names = known_snapshots(site)
    for older, newer in zip(names, names[1:]):
        check_diff(site, older, newer)
    check_tree(site, site.admin)
