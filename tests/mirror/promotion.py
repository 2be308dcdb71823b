"""A mirror is read-only until it is promoted, which needs no source. The way back sends only the differences."""

import os
import signal
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from harness.checks import eventually, expect
from harness.mirrors import parent_of_process, workers_among
from mirror.changes import Changer, write_at, write_unnoticed
from mirror.sites import KIB, MIB, MakeSites, Shape, Site, Sites, kill, run_slice
from mirror.trees import describe, expect_copy
from quota.quota_site import error_of


def expect_read_only(root: Path) -> None:
    """REQUIRES: the root has the file `file`."""
    file, new = root / "file", root / "stray"
    errors = {"create": error_of(new.write_bytes, b""), "mkdir": error_of(os.mkdir, new),
              "symlink": error_of(os.symlink, "file", new), "link": error_of(os.link, file, new),
              "write": error_of(write_at, file, 0, b"stray"), "truncate": error_of(os.truncate, file, 0),
              "rename": error_of(os.rename, file, new), "unlink": error_of(os.unlink, file),
              "chmod": error_of(os.chmod, file, 0o600), "chown": error_of(os.chown, root, 5, 5),
              "utime": error_of(os.utime, file), "setxattr": error_of(os.setxattr, file, "user.stray", b"1")}
    expect("the results of changes to a mirror", errors, dict.fromkeys(errors, "EROFS"))


def expect_promoted(sites: Sites, name: str) -> None:
    mirror = sites.copy.status()
    expect("the promoted mirror", (mirror["state"], mirror["snapshot"], mirror.get("round")), ("promoted", name, None))
    sites.expect_mirrored(name)


def await_no_worker(site: Site) -> None:
    eventually(lambda: expect("the workers", workers_among(site.processes()), []))


def freeze_amid_changes(sites: Sites, phase: str) -> int:
    """Returns a worker that is stopped after it has changed the mirror's files."""
    for number in range(150):
        sites.write(f"batch{sites.count}/{number}", 50 * KIB)
    sites.write("file", 4 * MIB)
    top = f"batch{sites.count}"
    name, worker = sites.freeze_round(phase)
    while worker and not any((brick / top).exists() for brick in sites.copy.bricks):
        worker = worker if sites.copy.freeze_in(phase, name, worker) else None
    expect(f"whether the round was caught in the phase {phase}", bool(worker), True)
    return worker


def way_back(make: MakeSites) -> None:
    """The source's site is lost in the middle of a round, and comes back later."""
    sites = make()
    source, copy = sites.source, sites.copy
    sites.write("file", 100 * KIB)
    sites.write("image", 16 * MIB)
    sites.start()
    expect_read_only(copy.root)
    copy.expect_refusal(("snapshot", "restore", "copy@s1"), "mirror|read-only")
    copy.expect_refusal(("mirror", "delete", "copy"), "stop")

    worker = freeze_amid_changes(sites, "data")
    (source.root / "unsaved").write_text("This is in no snapshot.")
    never_mirrored = describe(source.root)
    source.cut_link()
    os.kill(worker, signal.SIGCONT)
    expect_read_only(copy.root)
    copy.mirror("promote")
    expect_promoted(sites, "s1")
    await_no_worker(copy)
    copy.mirror("promote")
    copy.expect_refusal(("mirror", "start", "copy"), "promoted")

    write_unnoticed(copy.root / "image", 3 * MIB, b"written at the other site")
    (copy.root / "moved").mkdir()
    os.rename(copy.root / "image", copy.root / "moved/image")
    (copy.root / "new").write_bytes(sites.chance.randbytes(100 * KIB))
    source.repair_link()
    sites.source, sites.copy, sites.key = copy, source, copy.add_key("home", "snapshots")
    sites.start("force").expect_below("the way back", MIB)
    expect_copy("the snapshot of what was never mirrored", source.former_files(), never_mirrored)
    expect_copy("the source's last snapshot", source.snapshot("s2"), sites.trees["s2"])
    expect_read_only(source.root)
    source.mirror("promote")

    (source.root / "home").write_text("The users are back.")
    sites.source, sites.copy, sites.key = source, copy, source.work / "vol.offsite"
    sites.start("force").expect_below("the first round in the old direction", 200 * KIB)


def unfinished_promotion(make: MakeSites) -> None:
    """A promotion is killed after it has undone a part of a round. That round must not go on where it was."""
    sites = make()
    copy = sites.copy
    sites.write("file", KIB)
    sites.start()
    batch = copy.bricks[0] / f"batch{sites.count}"
    for number in range(300):
        (sites.source.root / batch.name / f"directory{number}").mkdir(parents=True)
    worker = freeze_amid_changes(sites, "data")
    copy.mirror("stop")
    eventually(lambda: expect("whether the worker is left", worker in copy.processes(), False))

    def directories() -> int:
        return sum(name.startswith("directory") for name in os.listdir(batch)) if batch.exists() else 0

    with subprocess.Popen([*copy.node.voldctl(), "mirror", "promote", "copy"]) as promotion:
        while directories() == 300 and promotion.poll() is None:
            run_slice(promotion.pid)
        promotion.kill()
    expect("whether the promotion was caught while it removed directories", 0 < directories() < 300, True)
    expect("the state", copy.status()["state"], "stopped")
    expect_read_only(copy.root)
    sites.round("s2", lambda: copy.mirror("start"))
    sites.expect_all_snapshots()


def open_file(make: MakeSites) -> None:
    """A program that still has a changed file open keeps the base from being restored. The way back walks instead."""
    sites = make()
    copy = sites.copy
    sites.write("file", 4 * MIB)
    sites.start()
    copy.mirror("promote")
    with open(copy.root / "file", "r+b", buffering=0) as file:
        file.write(b"written after the promotion")
        os.fsync(file.fileno())
        former = describe(copy.root)
        sites.write("new", KIB)
        sites.start("force").expect_below("a round beside an open file", MIB)
        expect("the result of a write through the old descriptor",
               error_of(lambda: (file.write(b"too late"), os.fsync(file.fileno()))), "EROFS")
    expect_copy("the snapshot of the promoted files", copy.former_files(), former)
    sites.round()


def frozen_worker(make: MakeSites) -> None:
    """A worker that wakes after the promotion changes nothing. Neither does one that wakes after `delete`."""
    sites = make(copy=Shape(replicas=3))
    copy = sites.copy
    sites.write("file", KIB)
    sites.start()
    for phase in ("names", "data"):
        base = copy.status()["snapshot"]
        with frozen_with_brick(sites, phase):
            copy.mirror("promote")
            expect_promoted(sites, base)
            (copy.root / "file").write_text("This was written after the promotion.")
            wanted, snapshots = describe(copy.root), copy.snapshots()
        expect_copy("the files after the worker has woken", copy.root, wanted)
        expect("the snapshots and the state", (copy.snapshots(), copy.status()["state"]), (snapshots, "promoted"))
        sites.start("force")
        expect_copy("the snapshot of the promoted files", copy.former_files(), wanted)

    with frozen_with_brick(sites, "data"):
        copy.mirror("stop")
        expect_read_only(copy.root)
        copy.expect_refusal(("mirror", "delete", "copy"), "promote", "force")
        copy.mirror("delete", "force")
        (copy.root / "file").write_text("This was written after the deletion.")
        wanted = describe(copy.root)
    expect_copy("the files after the worker has woken", copy.root, wanted)
    expect("the mirrors that are left", copy.overview().get("mirrors", []), [])
    sites.expect_all_snapshots()


@contextmanager
def frozen_with_brick(sites: Sites, phase: str) -> Iterator[None]:
    """A brick kills a worker that it no longer needs. So it is frozen too, and another replica takes its role. After
    the block the worker wakes first, and must end by itself."""
    copy, worker = sites.copy, freeze_amid_changes(sites, phase)
    brick = parent_of_process(worker)
    sites.source.cut_link()  # The new primary's worker must not complete the round.
    os.kill(brick, signal.SIGSTOP)
    eventually(lambda: expect("the number of workers", len(workers_among(copy.processes())), 2))
    yield
    sites.source.repair_link()
    os.kill(worker, signal.SIGCONT)
    await_no_worker(copy)
    os.kill(brick, signal.SIGCONT)
    copy.await_health()


def no_management(make: MakeSites) -> None:
    """Rounds, a failover and the promotion work while every voldmgmt is dead."""
    sites = make(copy=Shape(replicas=3))
    source, copy = sites.source, sites.copy
    sites.write("file", KIB)
    changer = Changer(sites.write("tree/first", KIB).parent, sites.chance, sites.work / "changes.txt")
    sites.start()
    source.kill_management()
    copy.kill_management()
    changer.populate()
    sites.round()
    copy.mirror("stop")
    await_no_worker(copy)
    changer.change(20)
    sites.round(begin=lambda: copy.mirror("start"))

    worker = freeze_amid_changes(sites, "data")
    kill(parent_of_process(worker))
    sites.round(name := f"s{sites.count}")
    os.kill(worker, signal.SIGCONT)  # Only now can it notice that its brick has gone.

    worker = freeze_amid_changes(sites, "data")
    kill(*source.brick_pids())
    os.kill(worker, signal.SIGCONT)
    copy.mirror("promote")
    expect_promoted(sites, name)
    (copy.root / "file").write_text("This was written after the promotion.")


CHECKS = (way_back, unfinished_promotion, open_file, frozen_worker, no_management)
