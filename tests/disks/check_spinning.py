#!/usr/bin/python3 -B
"""check_spinning.py BUILD CHECK: what a replica set asks of spinning disks. The checks assert counts, never times."""

import mmap
import os
import random
import struct
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "tools"))
from benchmark.disk import SpinningDisk, black_out  # noqa: E402
from benchmark.drive import SECTOR_BYTES, SEEKS_PER_S  # noqa: E402
from disks.spinning_set import SpinningSet  # noqa: E402
from harness import sandbox  # noqa: E402
from harness.builds import Build  # noqa: E402
from harness.checks import WAIT_S, Failed, eventually, expect  # noqa: E402
from harness.network import Network  # noqa: E402
from upgrade import logs  # noqa: E402

PAGE, MIB, GIB = 4096, 1 << 20, 1 << 30
ELECTION_TIMEOUT_S = 1  # a shorter one would take a busy machine for a dead server
HANG_LIMIT_S = 12 * ELECTION_TIMEOUT_S
IMPATIENT = [f"--election_timeout_ms={1000 * ELECTION_TIMEOUT_S}"]
DEPARTURES = r"(?:replica_removed|primary_abdicates) .*"


def expect_at_most(what, found, limit):
    if found > limit:
        raise Failed(f"{what}: found {found:g}, expected at most {limit:g}")


def expect_at_least(what, found, limit):
    if found < limit:
        raise Failed(f"{what}: found {found:g}, expected at least {limit:g}")


@contextmanager
def opened(path, flags):
    fd = os.open(path, flags)
    try:
        yield fd
    finally:
        os.close(fd)


def write_synced(path, data, offset=0):
    with opened(path, os.O_WRONLY | os.O_CREAT) as fd:
        os.pwrite(fd, data, offset)
        os.fsync(fd)


def write_direct(path, offsets, size, threads=1):
    block = mmap.mmap(-1, size)
    block.write(random.randbytes(size))
    with opened(path, os.O_WRONLY | os.O_DIRECT) as fd, ThreadPoolExecutor(threads) as pool:
        list(pool.map(lambda offset: os.pwrite(fd, block, offset), offsets))


def write_image(path, mib):
    with open(path, "xb", buffering=0) as file:
        file.writelines([random.randbytes(MIB)] * mib)
        os.fsync(file)


def scattered(count, size):
    """The offset of a page in each of `count` equal parts, in random order."""
    part = size // count // PAGE
    return [(number * part + random.randrange(part)) * PAGE for number in random.sample(range(count), count)]


def mib_read(counts):
    return [round(each.sectors_read * SECTOR_BYTES / MIB, 1) for each in counts]


def await_first_heal(volume):
    """Starts the replicas after a blackout. Returns the first heal's items, and what the disks have done up to its end.

    The set can reply from then on. At the first reply itself, the counts would include background work. They are taken
    before each look at the logs, so a busy machine can only make them smaller."""
    before, deadline = volume.counts(), time.monotonic() + WAIT_S
    counts = volume.counts(before)
    volume.start()
    while time.monotonic() < deadline:
        latest = volume.counts(before)
        if heals := volume.logged(r"(\S+) .*heal_ended .*\bitems=(\d+) "):
            return int(min(heals)[1]), counts
        counts = latest
        time.sleep(0.005)
    raise Failed(f"no heal has ended within {WAIT_S} s")


def await_change(volume):
    def change():
        try:
            (volume.top / "after").mkdir(exist_ok=True)
        except OSError as error:
            raise Failed(f"the first change: {error}") from error

    eventually(change)


def model(_build, work):
    """The model itself. Its times are asserted only from below, which no busy machine can spoil."""
    disk = SpinningDisk(os.open(work, os.O_RDONLY), str(work / "disk"), 1, inodes=1000)
    other = SpinningDisk(os.open(work, os.O_RDONLY), str(work / "other"), 1, inodes=1000)  # must not keep it mounted
    drive, image = disk.drive, work / "disk/image"
    write_image(image, 32)
    expect_at_least("flushes", drive.counts().flushes, 1)
    drive.set_delayed(True)
    for seeks_per_s in (SEEKS_PER_S, 50):
        drive.set_speed(seeks_per_s=seeks_per_s)
        before, begun = drive.counts(), time.monotonic()
        write_direct(image, range(30 * MIB, 0, -MIB), PAGE)
        expect_at_least("seeks", drive.counts().since(before).seeks, 29)
        expect_at_least("seconds for them", time.monotonic() - begun, 29 / seeks_per_s)
    drive.set_speed(bytes_per_s=64 * MIB)
    for _ in range(2):
        disk.unmount()
        disk.mount()
        before, begun = drive.counts(), time.monotonic()
        image.read_bytes()
        expect_at_least("MiB read after a remount", mib_read([drive.counts().since(before)])[0], 32)
        expect_at_least("seconds for them", time.monotonic() - begun, 0.5)

    number = image.stat().st_dev
    statistics = Path(f"/sys/dev/block/{os.major(number)}:{os.minor(number)}/stat")
    drive.set_hanging(True)
    with ThreadPoolExecutor(1) as pool:
        writer = pool.submit(write_synced, work / "disk/synced", b"kept")
        eventually(lambda: expect_at_least("requests in flight", int(statistics.read_text().split()[8]), 1))
        expect("whether a sync has passed a drive that hangs", writer.done(), False)
        drive.set_hanging(False)
        writer.result()

    (work / "disk/unsynced").write_bytes(b"lost")
    black_out([], [disk, other])
    disk.mount()
    expect("the synced file", (work / "disk/synced").read_bytes(), b"kept")
    unsynced = work / "disk/unsynced"
    expect("the other file", unsynced.read_bytes() if unsynced.exists() else b"", b"")


def blackout_image(build, work):
    """What is read before the set serves does not grow with an image."""
    read = {}
    for mib in (64, 640):
        volume = SpinningSet(build, work, f"image{mib}")
        image = volume.top / "image"
        write_image(image, mib)
        volume.grow_old()
        pages = {offset: random.randbytes(PAGE) for offset in scattered(16, mib * MIB)}
        for offset, page in pages.items():
            write_synced(image, page, offset)
        volume.black_out()
        volume.set_delayed(True)  # so that little is read between two looks
        read[mib] = mib_read(await_first_heal(volume)[1])
        print(f"{mib} MiB: up to the end of the first heal the disks have read {read[mib]} MiB", flush=True)
        volume.set_delayed(False)
        await_change(volume)
        with opened(image, os.O_RDONLY | os.O_DIRECT) as fd, mmap.mmap(-1, PAGE) as block:
            for offset, page in pages.items():
                os.preadv(fd, [block], offset)
                expect(f"the synced page at {offset}", block[:], page)
        volume.finish()
    expect_at_most("MiB read from a disk with the larger image", max(read[640]), max(read[64]) + 16)


def blackout_tree(build, work):
    """What is compared before the set serves does not grow with the tree."""
    items = {}
    for size in (500, 5000):
        directories = [f"{number // 50}/{number}" for number in range(size)]

        def fill(brick):
            for directory in directories:
                (brick / directory).mkdir(parents=True)
                for name in "ab":
                    (brick / directory / name).touch()

        volume = SpinningSet(build, work, f"tree{size}", fill=fill)
        for replica in volume.replicas:
            eventually(lambda: expect("the directories of a replica", len(list(replica.brick.glob("*/*/b"))), size))
        volume.grow_old()
        created = [volume.top / directory / "new" for directory in random.sample(directories, 200)]
        for path in created:
            write_synced(path, b"")
        volume.black_out()
        items[size], counts = await_first_heal(volume)
        print(f"{size} directories: the first heal has {items[size]} items, "
              f"after {[each.reads for each in counts]} reads", flush=True)
        await_change(volume)
        for path in created:
            expect(f"the names in {path.parent}", sorted(os.listdir(path.parent)), ["a", "b", "new"])
        volume.finish()
    expect_at_most("items of the first heal in the larger tree", items[5000], 2 * items[500])


def dirty_buckets(replica):
    """Returns how many buckets of the index of directories the dirty-region log of a stopped replica covers."""
    inodes, everything = 5, 4  # kinds of records
    records = list(struct.iter_unpack("<4xBB2xQ8xQ", (replica.brick / ".voldfs/replica/dirty").read_bytes()))

    def is_dirty(bucket):
        key_term, serial = struct.unpack_from("<QQ", os.getxattr(bucket, "trusted.voldfs.k"))
        return any(kind == everything or (kind, term, index) == (inodes, key_term, serial >> 4 * level)
                   for kind, level, term, index in records)

    return sum(map(is_dirty, (replica.brick / ".voldfs/index").iterdir()))


def blackout_rmdir(build, work):
    """Removals of directories leave the buckets of the index clean, so the start after a blackout skips them."""
    volume = SpinningSet(build, work, "rmdir")
    directories = [volume.top / f"{number // 50}/{number}" for number in range(1500)]
    for directory in directories:
        directory.mkdir(parents=True)
    volume.grow_old()
    removed = directories[1::100]
    for directory in removed:
        directory.rmdir()
    write_synced(volume.top / "synced", b"synced")
    volume.black_out()
    dirty = [dirty_buckets(replica) for replica in volume.replicas]
    print(f"after {len(removed)} removals, the replicas have {dirty} dirty buckets", flush=True)
    volume.start()
    await_change(volume)
    expect("the directories that are gone", [each for each in directories if not each.exists()], removed)
    volume.finish()
    # A wide record for the first keys, among which is the folder of the tombstones, may cover the oldest two buckets.
    expect_at_most("dirty buckets of the index", max(dirty), 2)


def large_image(build, work):
    """At most one random write in ten costs a flush."""
    writes, flushes = 2000, {}
    for gib in (50, 500):
        volume = SpinningSet(build, work, f"image{gib}", disk_gib=1024)
        image = volume.top / "image"
        image.touch()
        os.truncate(image, gib * GIB)
        volume.grow_old()
        before = volume.counts()
        write_direct(image, [random.randrange(0, gib * GIB, PAGE) for _ in range(writes)], PAGE)
        flushes[gib] = [each.flushes for each in volume.counts(before)]
        print(f"{gib} GiB: {writes} writes have flushed the disks {flushes[gib]} times", flush=True)
        volume.finish(compares=False)  # which takes long with such an image
    for gib, counts in flushes.items():
        expect_at_most(f"flushes of a disk under an image of {gib} GiB", max(counts), writes // 10)


def busy_is_not_hung(build, work):
    """Equal disks seek for longer than one may hang, and nobody leaves."""
    volume = SpinningSet(build, work, "busy", flags=IMPATIENT)
    blocks = round(1.5 * HANG_LIMIT_S * SEEKS_PER_S)
    with opened(volume.top / "image", os.O_WRONLY | os.O_CREAT) as fd:
        os.posix_fallocate(fd, 0, blocks * MIB)  # or ext4 would put the blocks side by side
        volume.await_health()
        before, earlier = volume.counts(), volume.logged(DEPARTURES)
        volume.set_delayed(True)
        for number in range(blocks):
            os.pwrite(fd, random.randbytes(PAGE), number * MIB)
        os.fsync(fd)
    seeks = [each.seeks for each in volume.counts(before)]
    print(f"{blocks} writes and one fsync have cost {seeks} seeks", flush=True)
    volume.await_health()
    expect("who has left", volume.logged(DEPARTURES), earlier)
    expect_at_least("seeks of each disk, to outlast the limit", min(seeks), HANG_LIMIT_S * SEEKS_PER_S)
    volume.finish()


def hung(build, work, is_primary):
    """The set goes on without a disk that completes nothing, and takes it back afterwards."""
    volume = SpinningSet(build, work, "hung", flags=IMPATIENT)
    file, data = volume.top / "file", random.randbytes(PAGE)
    write_synced(file, b"before")
    volume.set_delayed(True)
    primary = volume.await_health()
    victim = primary if is_primary else random.choice([each for each in volume.replicas if each is not primary])
    departure = "primary_abdicates" if is_primary else f"replica_removed replica={victim.id}"
    earlier = len(primary.logged(departure))
    victim.drive.set_hanging(True)
    with ThreadPoolExecutor(1) as pool:
        writer = pool.submit(write_synced, file, data)
        try:
            eventually(lambda: expect_at_least(f"lines with {departure}", len(primary.logged(departure)), earlier + 1))
            eventually(lambda: expect("whether the fsync has returned", writer.done(), True))
        finally:
            victim.drive.set_hanging(False)
        writer.result()
    volume.await_health()
    expect("the copy on the disk that hung", (victim.brick / "file").read_bytes(), data)
    volume.finish()


def hung_secondary(build, work):
    hung(build, work, is_primary=False)


def hung_primary(build, work):
    hung(build, work, is_primary=True)


def slow_reads(build, work, is_primary):
    """A mount that only reads gets its data from another copy once a disk needs 0.2 s for each read."""
    volume = SpinningSet(build, work, "slow", host=None if is_primary else Network(seed=0).add_host("near"))
    mib = 64
    write_image(volume.top / "image", mib)
    content = (volume.replicas[0].brick / "image").read_bytes()
    volume.grow_old()
    primary = volume.await_health()
    victim = primary if is_primary else volume.replicas[1]
    victim.drive.set_speed(seeks_per_s=5)
    victim.drive.set_delayed(True)
    reads_before = victim.drive.counts().reads
    with opened(volume.top / "image", os.O_RDONLY | os.O_DIRECT) as fd, mmap.mmap(-1, PAGE) as block:
        def read_elsewhere():
            for offset in scattered(200, mib * MIB):
                before = victim.drive.counts()
                os.preadv(fd, [block], offset)
                expect(f"the page at {offset}", block[:], content[offset:offset + PAGE])
                expect("reads of the slow disk", victim.drive.counts().since(before).reads, 0)

        eventually(read_elsewhere)
    expect_at_least("reads of the slow disk at first", victim.drive.counts().reads - reads_before, 5)
    expect("whether the slow replica is the primary", volume.await_health() is victim, False)
    expect("hand-overs", len(volume.logged("primary_reads_slowly")), int(is_primary))
    volume.finish()


def slow_reads_secondary(build, work):
    slow_reads(build, work, is_primary=False)


def slow_reads_primary(build, work):
    slow_reads(build, work, is_primary=True)


def recent_period():
    """The primary forgets what the replicas have read whenever this changes; see brick/replica/stream/limits.h."""
    return time.clock_gettime(time.CLOCK_BOOTTIME) // 30


def cold_writes(build, work):
    """Each replica reads the page of a partial write beforehand, but not one that it has just had."""
    volume = SpinningSet(build, work, "cold")
    sizes = {10: 8, 100: 80}  # the pages that are written, and the MiB of their image
    for pages, mib in sizes.items():
        write_image(volume.top / f"image{pages}", mib)
    volume.grow_old(is_delayed=True)

    def prefetches():
        found = [replica.metrics().get("prefetches_total") for replica in volume.replicas]
        expect("how many replicas lack voldfs_replica_prefetches_total", found.count(None), 0)
        return found

    def write_all(image, offsets):
        """Returns how many prefetches that has cost each replica."""
        before = [replica.metrics().get("prefetches_total", 0) for replica in volume.replicas]
        counts = volume.counts()
        write_direct(image, offsets, SECTOR_BYTES, threads=16)
        reads = [each.reads for each in volume.counts(counts)]
        print(f"{len(offsets)} writes have cost {reads} reads", flush=True)
        return [now - then for now, then in zip(prefetches(), before, strict=True)]

    for pages, mib in sizes.items():
        image, offsets = volume.top / f"image{pages}", scattered(pages, mib * MIB)
        period = recent_period()
        cold, warm = write_all(image, offsets), write_all(image, offsets)
        while recent_period() != period:
            period = recent_period()
            write_all(image, offsets)
            warm = write_all(image, offsets)
        print(f"{pages} pages: {cold} prefetches, and {warm} in the second pass", flush=True)
        expect_at_least(f"prefetches of each replica for {pages} cold pages", min(cold), 1)
        # The primary's table of recent items forgets one that collides with another.
        expect_at_most("prefetches for the same pages again", max(warm), pages // 2)
    volume.finish()


if __name__ == "__main__":
    checks = {each.__name__: each for each in (model, blackout_image, blackout_tree, blackout_rmdir, large_image,
                                               busy_is_not_hung, hung_secondary, hung_primary, slow_reads_secondary,
                                               slow_reads_primary, cold_writes)}
    seed = int(os.environ.get("VOLDFS_SEED") or random.randrange(1 << 32))
    print(f"VOLDFS_SEED={seed}", flush=True)
    random.seed(seed)
    with tempfile.TemporaryDirectory(prefix="voldfs-spinning-", dir="/var/tmp") as folder:
        given = Build.at("new", Path(sys.argv[1])), Path(folder)
        sys.exit(sandbox.run(lambda: logs.shown_on_failure(given[1], lambda: checks[sys.argv[2]](*given))))
