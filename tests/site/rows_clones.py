"""The rows that make bricks share blocks, and check 8: blocks are shared exactly where the manual says so."""

import ctypes
import os
import random
from contextlib import suppress

import images
from cluster import POLL_S, REFLINK_COPIES, VOLUME
from extents import BLOCK, blocks, file_size, on_brick, opened, snapshot_store_blocks
from harness.checks import eventually, expect
from images import CHUNK
from machines import Disk, Machine
from model import expect_torn_write, read_inode
from rows_bricks import volume
from rows_faults import black_out, leave_space, power_fault
from rows_snapshots import NEEDS_ROOM, snapshot_create
from state import Site
from table import FAULTS, TASKS, observe, row
from verdicts import check_snapshot, check_tree
from work import Work, libc

# In these conditions a brick may copy instead of sharing, and a heal or a mover may rewrite a file at any time.
UNSETTLED = FAULTS | TASKS | {"heal", "old", "full"}
DIRECTORY = "/images"  # It lies outside of the homes, whose quotas may be tight.
NAMES_TRIED_MAX = 60  # for one that hashes to a given brick
APPLIED_S = 10  # for a replica to apply a change that was synced
WRITE_AND_WAIT = 7  # the flags of sync_file_range(2)
SNAPSHOT_SHARES, COPY_SHARES, COPY_IS_APART = "a snapshot shares", "a copy shares", "a copy does not share"


@row(1.5, unless=["reflink-copies"])
def allow_reflinks(site: Site, chance: random.Random) -> None:
    """The previous release does not know the option."""
    volume(site, chance, "set", REFLINK_COPIES, "on", may_be_refused="old" in site.conditions)


@row(0.1, needs=["reflink-copies"])
def forbid_reflinks(site: Site, chance: random.Random) -> None:
    volume(site, chance, *chance.choice((("set", REFLINK_COPIES, "off"), ("reset", REFLINK_COPIES))))


@row(4, beside_work=False)
def copy_and_change_images(site: Site, chance: random.Random) -> None:
    for _ in range(3):
        site.do(chance.choice(site.usable(site.servers)), chance, lambda work: work.repeat(images.IMAGE_STEPS, 4))


def holders(site: Site, path: str) -> tuple[dict, list[Disk]] | None:
    """Returns the brick or set that has the file's data, and its disks without the arbiter."""
    for entry in site.cluster.entries():
        disks = [disk for disk in site.cluster.disks_of(entry, with_arbiter=False) if site.is_sound(disk.machine)]
        if disks := [disk for disk in disks if file_size(on_brick(disk, path)) == len(site.tree[path].data)]:
            return entry, disks
    return None


def must_share(site: Site, entry: dict) -> bool | None:
    """Returns whether the set has to share blocks where it is allowed to, or None if it may do either."""
    site.cluster.look()
    observe(site)
    if site.conditions & UNSETTLED:
        return None
    if all(disk.can_clone for disk in site.cluster.disks_of(entry)):
        return True
    return None if all(disk.can_clone for disk in site.cluster.disks_of(entry, with_arbiter=False)) else False


def new_image(work: Work, count: int) -> str | None:
    """Returns a synced image that shares no block. `count` is the number of images that the caller is going to make."""
    images.make_space_for(work, count)
    if DIRECTORY not in work.tree.names:
        work.make_directory(DIRECTORY)
    if path := images.make_image(work, DIRECTORY):
        work.sync_file(path)
    return path


def create_beside(work: Work, disk: Disk) -> str | None:
    """Returns a new file that has a name on this disk."""
    for _ in range(NAMES_TRIED_MAX):
        if not (path := work.create(DIRECTORY)):
            return None
        work.sync_file(path)
        if on_brick(disk, path).exists():
            return path
        work.remove(path)
    return None


def await_option(site: Site) -> None:
    """The bricks get the option with the volume's map."""
    def have_map() -> None:
        bricks = site.cluster.ask("volume", "status", VOLUME)["bricks"]
        expect("the bricks with an old map", [name for name, brick in bricks.items()
                                              if brick["map_version"] < site.cluster.map["version"]], [])

    eventually(have_map, poll_s=POLL_S)


def expect_on_each(site: Site, what: str, disks: list[Disk], count, wanted: int, proof: str | None) -> None:
    """`count` returns a number of blocks on one disk."""
    with site.findings.noting():
        eventually(lambda: expect(f"check 8: {what}", {disk.brick: count(disk) for disk in disks},
                                  {disk.brick: wanted for disk in disks}), APPLIED_S if wanted else 0, POLL_S)
        site.note(f"{what}: {wanted} on {' '.join(disk.brick for disk in disks)}")
        site.proofs |= {proof} if proof else set()


@row(1.5, unless=UNSETTLED | {"no-management"}, beside_work=False)
def share_with_copy(site: Site, chance: random.Random) -> None:
    """cp(1) shares all whole blocks on every replica if the option is on, and otherwise none. A plain brick leaves
    the copy to the kernel, which always shares them."""
    def copy(work: Work) -> tuple[str, str] | None:
        if not ((source := new_image(work, 2)) and (held := holders(site, source))
                and (target := create_beside(work, held[1][0]))):
            return None
        work.copy_over(source, work.tree[source], target)
        work.sync_file(target)
        return (source, target) if work.tree[source].data == work.tree[target].data else None

    await_option(site)
    if not (paths := site.do(chance.choice(site.usable(site.servers)), chance, copy)):
        return
    if not (held := holders(site, paths[0])) or held != holders(site, paths[1]):
        return
    whole = len(site.tree[paths[0]].data) // BLOCK

    def common(disk: Disk) -> int:
        source, target = (blocks(on_brick(disk, path), only_shared=True) for path in paths)
        return sum(number < whole for number, _ in source.items() & target.items())

    what = f"the blocks that {paths[1]} shares with {paths[0]}"
    if site.cluster.is_replicated and "reflink-copies" not in site.conditions:
        expect_on_each(site, f"{what} without {REFLINK_COPIES}", held[1], common, 0, COPY_IS_APART)
    elif (shares := must_share(site, held[0])) is not None:
        expect_on_each(site, what, held[1], common, whole * shares, COPY_SHARES if shares else None)


@row(1.5, unless=UNSETTLED, beside_work=False)
def share_with_snapshot(site: Site, chance: random.Random) -> None:
    """The chunks that an overwrite, a hole and a truncation make a brick save are the image's own old blocks."""
    machine, known = chance.choice(site.usable(site.servers)), set(site.snapshots)
    if not (path := site.do(machine, chance, lambda work: new_image(work, 1))):
        return
    snapshot_create(site, chance)
    if not (taken := site.snapshots.keys() - known) or not (held := holders(site, path)):
        return
    before = {disk: blocks(on_brick(disk, path), syncs=True) for disk in held[1]}
    old = site.tree[path].data

    def change(work: Work) -> None:
        work.write(path, 8 * BLOCK, BLOCK)
        work.punch(path, CHUNK + BLOCK, CHUNK)
        work.resize(path, 4 * CHUNK - 100)
        work.sync_file(path)

    def saved(disk: Disk) -> int:
        store = snapshot_store_blocks(disk)
        return sum(before[disk].get(number) in store for number in range(len(old) // BLOCK))

    site.do(machine, chance, change)  # Every chunk has changed.
    check_snapshot(site, site.admin, taken.pop(), DIRECTORY)
    if shares := must_share(site, held[0]):
        expect_on_each(site, f"the old blocks of {path} that the snapshot store has", held[1], saved,
                       len(old) // BLOCK, SNAPSHOT_SHARES)
    elif shares is not None:
        expect_on_each(site, f"the shared blocks of {path} in a set that cannot clone", held[1],
                       lambda disk: len(blocks(on_brick(disk, path), only_shared=True)), 0, None)


def share_blocks(site: Site, chance: random.Random, machine: Machine) -> None:
    """Copies an image. It mostly takes a snapshot too, so that the next changes have to save chunks."""
    site.do(machine, chance, images.copy_an_image)
    if chance.random() < 0.7:
        snapshot_create(site, chance)


def check_sharers(site: Site) -> None:
    check_tree(site, site.admin)
    for name in list(site.snapshots)[-2:]:
        check_snapshot(site, site.admin, name)


@row(1, unless=["old", "slow-disk", "full"], beside_work=False, when=lambda site: bool(site.shape.images))
def unshare_on_full_disk(site: Site, chance: random.Random) -> None:
    """Overwrites need new blocks where the old ones are shared. They use up the free space, and may then fail."""
    def rewrite(work: Work) -> None:
        for path in work.tree.large_files():
            for offset in range(0, len(work.tree[path].data) - CHUNK, CHUNK):
                work.write(path, offset, CHUNK - BLOCK)
            for change in (images.copy_into, images.punch, images.truncate):
                change(work, path)

    machine = chance.choice(site.usable(site.servers))
    share_blocks(site, chance, machine)
    leave_space(site, chance, (0, 3, 4, 5))  # brick.min-free keeps about 3 MiB.
    site.do(machine, chance, rewrite)
    check_sharers(site)


def write_back(disk: Disk, path: str) -> None:
    """Writes the file's data to the disk without committing the journal, as the kernel may at any time."""
    if file_size(on_brick(disk, path)):
        with suppress(FileNotFoundError), opened(on_brick(disk, path)) as file:  # A mover may take it away.
            if libc.sync_file_range(file, ctypes.c_int64(0), ctypes.c_int64(0), WRITE_AND_WAIT) != 0:
                raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


@row(1, unless=FAULTS, refused_in=NEEDS_ROOM, beside_work=False, when=lambda site: bool(site.shape.images))
def blackout_amid_images(site: Site, chance: random.Random) -> None:
    """All servers lose their power right after each image was changed once, and one was copied to another file. A
    change that was not synced may be lost in part. Nothing else may differ: neither another file that had the same
    blocks, nor a snapshot."""
    machine = chance.choice(site.usable(site.servers))
    site.release(site.machines)
    share_blocks(site, chance, machine)
    site.do(machine, chance, Work.sync)
    fault, cut = power_fault(site, site.servers)
    unsynced: dict[str, bytes] = {}  # the old data

    def change_each(work: Work) -> None:
        large = work.tree.large_files()
        changes = {work.tree.names[path]: (chance.choice(images.CHANGES), path) for path in large}
        if small := work.some([path for path in work.tree.files() if path not in large]):
            changes[work.tree.names[small]] = (images.copy_behind, small)
        for change, path in chance.sample(list(changes.values()), len(changes)):
            unsynced[path] = work.tree[path].data
            change(work, path)
            if chance.random() < 0.3:
                work.sync_file(path)
                del unsynced[path]

    def change_and_cut() -> None:
        with site.probes_paused():  # Their fsyncs would commit the journals.
            site.do(machine, chance, change_each)
            for disk in site.cluster.disks():
                for path in chance.sample(sorted(unsynced), chance.randint(0, len(unsynced))):
                    write_back(disk, path)
            cut()

    def adopt(work: Work) -> None:
        for path, old in unsynced.items():
            with site.watch.timed(machine, f"reading {path}"):
                found = read_inode(work.at(path))[1]
            site.note(f"{path} has {'kept' if found.data == work.tree[path].data else 'lost some of'} its change")
            expect_torn_write(f"{path} (check 1, after a power cut)", found.data, old, work.tree[path].data)
            work.change(path, data=found.data, mtime_ns=found.mtime_ns)

    black_out(site, chance, fault, change_and_cut)
    site.do(machine, chance, adopt)
    check_sharers(site)


def expect_sharing_proven(site: Site, chance: random.Random) -> None:
    """A site whose disks can all clone must have shown each case of check 8. This makes up for those that no action has
    shown. REQUIRES: all faults have ended."""
    if not site.shape.images or site.shape.fs == "mixed":
        return
    steps = {COPY_IS_APART: (forbid_reflinks, share_with_copy), COPY_SHARES: (allow_reflinks, share_with_copy),
             SNAPSHOT_SHARES: (share_with_snapshot,)}
    if not site.cluster.is_replicated:
        del steps[COPY_IS_APART]
    for act in [act for proof, acts in steps.items() if proof not in site.proofs for act in acts]:
        act(site, chance)
        site.cluster.look()
        observe(site)
    expect("check 8: what the run has not shown", sorted(steps.keys() - site.proofs), [])
