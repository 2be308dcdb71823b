"""Each snapshot of the mirror equals the source's, whatever has changed, and whatever happens during a round."""

import os
import signal

from harness.checks import eventually, expect
from harness.mirrors import holes_of
from mirror.changes import Changer, write_at, write_unnoticed
from mirror.sites import KIB, MIB, TEMPORARY, MakeSites, Shape, Site, Sites, kill

CHANGES_PER_ROUND = 40
FURTHER_SLICES_MAX = 6
CATCH_TRIES = 5
SNAPSHOTS_MAX = 256


def start_with_tree(sites: Sites) -> Changer:
    changer = Changer(sites.source.root, sites.chance, sites.work / "changes.txt")
    changer.populate()
    sites.start()
    return changer


def kill_in(sites: Sites, changer: Changer, phase: str, kills_bricks: bool = False) -> None:
    """A short phase can pass unseen, and then another round is tried."""
    for _ in range(CATCH_TRIES):
        changer.change(CHANGES_PER_ROUND)
        name, worker = sites.freeze_round(phase, sites.chance.choice((0, sites.chance.randrange(FURTHER_SLICES_MAX))))
        if worker:
            print(f"  {name}: killing the {'bricks' if kills_bricks else 'worker'} in the phase {phase}", flush=True)
            kill(worker, *(sites.copy.brick_pids() if kills_bricks else ()))
            sites.copy.await_health()
        sites.round(name)
        if worker:
            return
    expect(f"whether one of {CATCH_TRIES} rounds was seen in the phase {phase}", False, True)


def restore_source(sites: Sites, changer: Changer) -> None:
    """The restore takes a snapshot of its own, which the mirror must not follow."""
    changer.change(CHANGES_PER_ROUND)
    sites.source.ask("snapshot", "restore", f"vol@{sites.chance.choice(list(sites.trees))}")
    changer.look()
    sites.round()
    expect("the mirror's temporary snapshots", [name for name in sites.copy.snapshots() if TEMPORARY in name], [])


def few_rounds(sites: Sites, phases: tuple[str, ...]) -> None:
    changer = start_with_tree(sites)
    changer.change(CHANGES_PER_ROUND)
    sites.round()
    for phase in phases:
        kill_in(sites, changer, phase)
    restore_source(sites, changer)
    sites.expect_snapshot("s1")


def many_rounds(sites: Sites, phases: tuple[str, ...]) -> None:
    changer, chance = start_with_tree(sites), sites.chance

    def plain() -> None:
        changer.change(chance.choice((1, 5, CHANGES_PER_ROUND)))
        sites.round()

    def skipping() -> None:
        """The mirror may leave snapshots out, or begin one and find a newer one afterwards."""
        for _ in range(3):
            changer.change(CHANGES_PER_ROUND // 2)
            name = sites.take()
        sites.round(name)

    def growing(site: Site) -> None:
        changer.change(CHANGES_PER_ROUND)
        name = sites.take()
        site.grow()
        sites.round(name)

    def killing_source() -> None:
        changer.change(CHANGES_PER_ROUND)
        name, worker = sites.freeze_round(chance.choice(phases))
        kill(*sites.source.brick_pids())
        if worker:
            os.kill(worker, signal.SIGCONT)
        sites.round(name)
        sites.source.await_health()

    kinds = [*[plain] * 16, *[skipping] * 3, *[lambda: restore_source(sites, changer)] * 2, killing_source,
             lambda: growing(sites.source), lambda: growing(sites.copy),
             *(lambda phase=phase, bricks=bricks: kill_in(sites, changer, phase, bricks)
               for phase in phases for bricks in (False, False, False, True))]
    for kind in chance.sample(kinds, len(kinds)):
        kind()
    sites.expect_all_snapshots()


def rounds(make: MakeSites) -> None:
    few_rounds(make(source=Shape(bricks=2)), ("names", "data"))


def walks(make: MakeSites) -> None:
    few_rounds(make(copy=Shape(bricks=2), changes_max=1), ("walk",))


def long_rounds(make: MakeSites) -> None:
    many_rounds(make(source=Shape(bricks=2), copy=Shape(replicas=3)), ("names", "data"))


def long_walks(make: MakeSites) -> None:
    many_rounds(make(source=Shape(replicas=3), copy=Shape(bricks=2), changes_max=1), ("walk",))


def holes_on_xfs(make: MakeSites) -> None:
    """xfs allocates blocks beyond the end of a growing file. They must not end up in the holes."""
    sites = make(copy=Shape(is_xfs=True))
    grown = sites.write("grown", MIB)
    sites.start()
    for size in (2 * MIB, 3 * MIB):
        write_at(grown, size - MIB, sites.chance.randbytes(MIB))
        sites.round()
    for path in (grown, sites.write("new", 3 * MIB)):
        os.truncate(path, 16 * MIB)
    sites.round()
    for name in ("grown", "new"):
        taken = os.stat(sites.copy.bricks[0] / name).st_blocks * 512
        expect(f"whether {name} takes only the space of its data, with {taken} bytes", taken < 3 * MIB + 64 * KIB, True)


def lost_base(make: MakeSites) -> None:
    """Without a common snapshot, the mirror compares everything, and still sends only the differences."""
    sites = make()
    image = sites.write("image", 16 * MIB)
    sites.start()
    changer = Changer(sites.write("tree/file", KIB).parent, sites.chance, sites.work / "changes.txt")
    for round_number, site in enumerate((sites.source, sites.copy)):
        sites.copy.mirror("stop")
        common = site.snapshots()
        write_unnoticed(image, (5 + round_number) * MIB, b"new")
        name = sites.take()
        for each in common:
            site.ask("snapshot", "delete", f"{site.volume}@{each}")
        sites.round(name, lambda: sites.copy.mirror("start")).expect_below(f"a base lost by {site.volume}", MIB)
        changer.populate()
        sites.round()


def lost_goal(make: MakeSites) -> None:
    """The source deletes the snapshot that the mirror is copying."""
    sites = make()
    changer = start_with_tree(sites)
    sites.write("large", 8 * MIB)
    changer.change(CHANGES_PER_ROUND)
    name, worker = sites.freeze_round("data")
    expect("whether the round was caught", bool(worker), True)
    sites.source.ask("snapshot", "delete", f"vol@{name}")
    changer.change(CHANGES_PER_ROUND)
    sites.round(begin=lambda: os.kill(worker, signal.SIGCONT))
    sites.expect_all_snapshots()


def lost_brick(make: MakeSites) -> None:
    """A brick of the mirror loses its files during the first copy, which must not go on at its cursor."""
    sites = make(copy=Shape(bricks=2))
    copy = sites.copy
    copy.ask("volume", "set", "copy", "brick.write-protect", "off")
    for number in range(40):
        sites.write(f"a{number}", KIB)
    sites.write("large", 64 * MIB)
    name = sites.take()
    sites.create()
    copy.mirror("config", "bwlimit", "1MB")
    copy.mirror("start")
    copy.await_status("the cursor has passed the small files",
                      lambda mirror: (mirror.get("round") or {}).get("cursor", {}).get("offset"))
    copy.mirror("stop")
    expect("whether the brick has some of them", any(copy.bricks[1].glob("a*")), True)
    copy.lose_brick(1)
    copy.mirror("config", "bwlimit", "off")
    sites.round(name, lambda: copy.mirror("start"))


def deleted_at_source(make: MakeSites) -> None:
    """The source deletes its newest snapshot. The mirror then has newer files than the last common snapshot."""
    sites = make()
    source, copy = sites.source, sites.copy
    sites.write("file", KIB)
    sites.start()
    sites.write("newer", KIB)
    sites.round()
    source.ask("snapshot", "delete", "vol@s2")
    copy.expect_refusal(("mirror", "verify", "copy"), "deleted", "take a new snapshot")

    # The mirror returns to s1 for the next round. If it gets no further, a promotion still brings back s2.
    sites.write("large", 32 * MIB)
    copy.mirror("config", "bwlimit", "1MB")
    sites.take()
    copy.await_status("the mirror has returned to s1", lambda mirror: mirror["snapshot"] == "s1")
    source.cut_link()
    copy.mirror("promote")
    expect("the promoted snapshot", copy.status()["snapshot"], "s2")
    sites.expect_mirrored("s2")


def verify(make: MakeSites) -> None:
    sites = make()
    sites.copy.ask("volume", "set", "copy", "brick.write-protect", "off")
    sites.write("home/report", 3 * MIB)
    sites.write("home/other", 100 * KIB)
    (sites.source.root / "zeros").write_bytes(bytes(MIB))
    sites.start()
    expect("the holes in the copy of a file that is not sparse", holes_of(sites.copy.root / "zeros"), [])

    def verified() -> tuple[int, list[str]]:
        done = sites.copy.attempt("mirror", "verify", "copy")
        found = sites.copy.status()["verification"]
        expect(f"whether the verification has ended, and the exit status ({done.stderr})",
               (bool(found["finished"]), done.returncode), (True, int(found["differences"] > 0)))
        return found["differences"], found["paths"]

    expect("what the verification of a good mirror has found", verified(), (0, []))
    write_unnoticed(sites.copy.bricks[0] / "home/report", 2 * MIB + 5, b"damage")
    expect("what the verification has found", verified(), (1, ["/home/report"]))
    name = sites.take()
    before = sites.copy.received_bytes()
    sites.copy.await_snapshot(name)
    expect("whether the repair has sent little", sites.copy.received_bytes() - before < MIB, True)
    sites.copy.mount(fresh := sites.work / "fresh")  # The first mount has not been told of the damage.
    sites.copy.root = fresh
    sites.expect_mirrored(name)
    expect("what the verification has found after the repair", verified(), (0, []))
    expect("whether a repair is still due", sites.copy.status()["needs_repair"], False)


def damaged_promotion(make: MakeSites) -> None:
    """A promotion says so if the mirror has lost files."""
    sites = make(copy=Shape(bricks=2))
    sites.copy.ask("volume", "set", "copy", "brick.write-protect", "off")
    for number in range(20):
        sites.write(f"file{number}", KIB)
    sites.start()
    sites.copy.mirror("stop")
    sites.copy.lose_brick(1)
    eventually(lambda: expect("whether the snapshot is broken",
                              "broken" in sites.copy.attempt("snapshot", "list", "copy").stdout.lower(), True))
    said = sites.copy.attempt("mirror", "promote", "copy")
    expect(f"the exit status of {said}, and whether it warns", (said.returncode, "damaged or missing" in said.stdout),
           (0, True))


def await_newer(site: Site, count: int) -> None:
    """Waits until the site's schedule has taken so many snapshots."""
    known, seen = set(site.snapshots()), set()
    eventually(lambda: expect("whether the schedule has gone on",
                              len(seen.update(site.snapshots()) or seen - known) >= count, True), poll_s=0.3)


def schedules(make: MakeSites) -> None:
    sites = make()
    source, copy = sites.source, sites.copy

    # A source that takes many snapshots cannot push the mirror's old ones out.
    sites.write("file", 8 * MIB)
    first = sites.take()
    sites.create(keep=None)
    sites.round(first, lambda: copy.mirror("start"))
    for number in range(40):
        sites.write("small", 100 + number)
        name = sites.take()
        copy.await_snapshot(name)
    sites.expect_snapshot(first)
    eventually(lambda: expect(f"whether the mirror's schedule has thinned {copy.snapshots()} out",
                              len(copy.snapshots()) <= 4, True))
    sites.expect_mirrored(name)

    # The source's schedule spares the base of a mirror that has fallen behind, and both sites say that it is late.
    source.ask("snapshot", "config", "vol", "keep", "2x2s")
    copy.await_status("the mirror follows the schedule", lambda mirror: mirror["snapshot"].startswith("auto"))
    eventually(lambda: expect("the base that the source knows", source.overview()["followers"][0]["snapshot"],
                              copy.status()["snapshot"]))
    copy.cut_link()
    await_newer(source, 6)
    base = copy.status()["snapshot"]
    expect(f"whether the source still has {base} among {source.snapshots()}", base in source.snapshots(), True)
    expect(f"whether the others of {source.snapshots()} expire",
           len([name for name in source.snapshots() if name.startswith("auto")]) <= 5, True)
    copy.await_status("the mirror is late", lambda mirror: mirror["late"])
    copy.await_error()
    eventually(lambda: expect("whether the source calls it late", source.overview()["followers"][0]["late"], True))
    for site in (source, copy):
        for words in (("mirror", "status", site.volume), ("status",)):
            expect(f"the exit status of {words} at {site.volume}", site.attempt(*words).returncode, 1)
    copy.repair_link()
    copy.await_status("the mirror has caught up", lambda mirror: not mirror["late"] and not mirror["error"])
    eventually(lambda: expect(f"whether the former base {base} is left", base in source.snapshots(), False))
    for site in (source, copy):
        eventually(lambda: site.ask("mirror", "status", site.volume, statuses=(0,)))


def full_list(make: MakeSites) -> None:
    """A mirror that has fallen behind must not take the place that the source's schedule needs."""
    sites = make()
    source, copy = sites.source, sites.copy
    sites.write("file", MIB)
    sites.start()
    source.ask("snapshot", "config", "vol", "keep", "1x2s")
    eventually(lambda: expect("whether the source knows that the mirror follows its schedule",
                              source.overview()["followers"][0]["snapshot"].startswith("auto"), True))
    copy.cut_link()
    await_newer(source, 3)
    base = source.overview()["followers"][0]["snapshot"]
    expect(f"whether the base {base} is spared while there is room", base in source.snapshots(), True)

    while sites.count < SNAPSHOTS_MAX - 2:
        sites.take(is_described=False)
    await_newer(source, 3)
    expect(f"whether the base {base} is left", base in source.snapshots(), False)

    source.ask("snapshot", "config", "vol", "keep", "off")
    sites.write("later", KIB)
    sites.round(begin=copy.repair_link)


def quotas(make: MakeSites) -> None:
    """The quotas that are set for the time after a promotion do not hold a round up."""
    sites = make()
    root = sites.source.root
    sites.write("limited/small", KIB)
    sites.write("free/tree/large", 4 * MIB)
    sites.start()
    sites.copy.ask("volume", "quota", "copy", "enable")
    sites.copy.ask("volume", "quota", "copy", "limit-usage", "/limited", "1MB")
    sites.write("limited/new", 2 * MIB)
    sites.round()
    (root / "free/tree").rename(root / "limited/tree")
    (root / "limited/small").rename(root / "free/small")
    os.link(root / "limited/new", root / "free/link")
    sites.round().expect_below("the renames across the quota's border", MIB)


CHECKS = (rounds, walks, long_rounds, long_walks, lost_base, lost_goal, lost_brick, deleted_at_source, verify,
          damaged_promotion, schedules, full_list, quotas, holes_on_xfs)
