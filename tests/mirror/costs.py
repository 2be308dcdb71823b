"""A round costs what has changed."""

import os
import re
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from harness.checks import expect, run
from mirror.changes import write_at, write_unnoticed
from mirror.sites import KIB, MIB, Cost, MakeSites, Shape, Sites, kill
from mirror.trees import describe, expect_copy

FILES_PER_DIRECTORY = 100
WRITERS = 4
LONG_WAIT_S = 3000  # for a round with very many files
REQUESTS_SLACK = 1.25  # The ten files lie on other bricks each time, which changes the batches.
WORKER_BYTES_MAX = 1 << 30
RENAMES = 98_000  # With more, a round walks the tree.


def in_each_directory(top: Path, files: int, act) -> None:
    """Calls `act` for each of so many files, which need not exist."""
    def fill(first: int) -> None:
        directory = top / f"{first // FILES_PER_DIRECTORY ** 2}/{first}"
        directory.mkdir(parents=True, exist_ok=True)
        for number in range(first, min(first + FILES_PER_DIRECTORY, files)):
            act(directory / str(number))

    with ThreadPoolExecutor(WRITERS) as writers:
        list(writers.map(fill, range(0, files, FILES_PER_DIRECTORY)))


def long_round(sites: Sites) -> Cost:
    """Compares only the directory `work`, because the rest is large."""
    before, wanted = sites.copy.received_bytes(), describe(sites.source.root / "work")
    name = sites.take(is_described=False)
    record = sites.copy.await_snapshot(name, LONG_WAIT_S)
    cost = Cost(record["requests"], record["bytes"], sites.copy.received_bytes() - before)
    expect_copy(f"the mirror's snapshot {name}", sites.copy.snapshot(name) / "work", wanted, has_holes=False)
    return cost


def prepare_ten_changes(sites: Sites, name: str) -> None:
    for number in range(10):
        sites.write(f"work/{name}/old/{number}", 5000)
    sites.write(f"work/{name}/image", 2 * MIB)
    os.link(sites.source.root / f"work/{name}/old/0", sites.source.root / f"work/{name}/link")
    sites.write(f"work/{name}/far/away/file", 5000)


def make_ten_changes(sites: Sites, name: str) -> None:
    """Among them are a new link, a removed link and a write to a file whose directory does not change. The file's
    other names are then not among the changed names."""
    top = sites.source.root / "work" / name
    (top / "link").unlink()
    write_at(top / "image", MIB, b"changed")
    write_at(top / "old/1", 5000, b"appended")
    write_unnoticed(top / "old/2", 0, b"unnoticed")
    os.chmod(top / "old/3", 0o600)
    os.setxattr(top / "old/4", "user.tag", b"1")
    os.truncate(top / "old/5", 10)
    sites.write(f"work/{name}/new", 5000)
    (top / "directory").mkdir()
    os.link(top / "far/away/file", top / "second")


def ten_changes(sites: Sites, files: int) -> None:
    in_each_directory(sites.source.root / "bulk", 100, os.mknod)
    prepare_ten_changes(sites, "few")
    sites.start()
    make_ten_changes(sites, "few")
    among_few = long_round(sites)
    in_each_directory(sites.source.root / "more", files, os.mknod)
    prepare_ten_changes(sites, "many")
    long_round(sites)
    make_ten_changes(sites, "many")
    among_many = long_round(sites)
    print(f"  ten changes among 100 files: {among_few}; among {files}: {among_many}", flush=True)
    expect(f"whether ten changes take about as many requests, with {among_many} and {among_few}",
           0 < among_many.requests <= REQUESTS_SLACK * among_few.requests, True)
    among_many.expect_below(f"ten changes among {files} files", among_few.link_bytes + 50 * KIB)


def costs(make: MakeSites) -> None:
    sites = make()
    ten_changes(sites, 2000)
    root = sites.source.root
    image = sites.write("work/image", 32 * MIB)
    for number in range(20):
        sites.write(f"work/tree/{number % 4}/{number}", 200 * KIB)
    cost = long_round(sites)
    expect(f"whether both counters have seen the new data, with {cost}", min(cost.bytes, cost.link_bytes) > 35 * MIB,
           True)

    os.rename(root / "work/tree", root / "work/few/moved")
    os.link(image, root / "work/linked")
    long_round(sites).expect_below("a renamed tree and a new link", 100 * KIB)

    for offset in sites.chance.sample(range(0, 32 * MIB, 4 * KIB), 100):
        write_at(image, offset, sites.chance.randbytes(4 * KIB))
    long_round(sites).expect_below("100 small writes to an image", 2 * MIB)


def many_files(make: MakeSites) -> None:
    shape = Shape(inodes=400_000)
    ten_changes(make(source=shape, copy=shape), 100_000)


def peak_bytes(pid: int) -> int:
    return int(re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{pid}/status").read_text())[1]) * KIB


def memory(make: MakeSites) -> None:
    """The largest round of each method. VOLDFS_FILES takes the place of the million."""
    files = int(os.environ.get("VOLDFS_FILES", 1_000_000))
    shape = Shape(gib=16, inodes=4 * files + 50_000)
    sites = make(source=shape, copy=shape)
    sites.write("work/file", KIB)
    sites.start()
    worker, bulk = sites.copy.worker(), sites.source.root / "bulk"
    for count, act in ((files, os.mknod), (min(files, RENAMES), lambda path: path.rename(f"{path}-renamed"))):
        in_each_directory(bulk, count, act)
        long_round(sites)
        expect("the worker, which must not have been replaced", sites.copy.worker(), worker)
        print(f"  {count} changes: the worker's peak is {peak_bytes(worker) // MIB} MiB", flush=True)
        expect(f"whether {peak_bytes(worker)} bytes are within the limit", peak_bytes(worker) < WORKER_BYTES_MAX, True)
    expect("the files on the mirror's brick", sum(len(names) for _, _, names in os.walk(sites.copy.bricks[0] / "bulk")),
           files)


def resume(make: MakeSites) -> None:
    """The first copy goes on at its cursor, which lies within a file. The limit keeps it there, and is checked too."""
    sites, rate, size = make(), 2 * MIB, 64 * MIB
    copy = sites.copy
    for number in range(50):
        sites.write(f"a/{number}", 10 * KIB)
    sites.write("b/large", size)
    sites.write("c/last", KIB)
    name = sites.take()
    sites.create()
    copy.mirror("config", "bwlimit", "2MB")
    begun, before = time.monotonic(), copy.received_bytes()
    copy.mirror("start")
    found = copy.await_status("the cursor lies within a file",
                              lambda mirror: (mirror.get("round") or {}).get("cursor", {}).get("offset"))
    share = (copy.received_bytes() - before) / (time.monotonic() - begun) / rate
    expect(f"whether the link has carried about the limit, with {share:.2f} of it", 0.4 < share < 1.25, True)
    offset = found["round"]["cursor"]["offset"]
    expect(f"whether the offset {offset} is plausible", 4 * MIB < offset < size, True)

    kill(*copy.brick_pids())
    before = copy.received_bytes()
    copy.await_health()
    expect("the cursor after the kill", copy.status()["round"]["cursor"]["offset"] >= offset, True)
    copy.mirror("config", "bwlimit", "off")
    sites.round(name)
    sent = copy.received_bytes() - before
    print(f"  after a kill at {offset} of {size} bytes, {sent} were sent", flush=True)
    expect(f"whether only the rest was sent, with {sent} bytes", sent < 1.08 * (size - offset) + MIB, True)


def seed(make: MakeSites) -> None:
    sites = make()
    image = sites.write("image", 24 * MIB)
    for number in range(40):
        sites.write(f"tree/{number % 4}/{number}", 200 * KIB)
    os.link(image, sites.source.root / "tree/link")
    run("rsync", "-aHAX", f"{sites.source.root}/", sites.copy.root)
    write_unnoticed(image, 7 * MIB, b"changed since")
    (sites.source.root / "tree/0/0").unlink()
    sites.write("tree/new", 10 * KIB)
    (sites.copy.root / "stray").write_text("only here")
    seeded = describe(sites.copy.root)
    sites.start("force").expect_below("the first copy onto a seed of 32 MiB", MIB)
    expect_copy("the snapshot of the seed", sites.copy.former_files(), seeded)


CHECKS = (costs, many_files, memory, resume, seed)
