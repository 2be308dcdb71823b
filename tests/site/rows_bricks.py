"""The rows that add, move, replace and remove bricks and replicas."""

import random
import signal

from cluster import VOLUME
from commands import command
from harness.checks import expect
from machines import Disk, Machine
from state import Site
from table import FAULTS, TASKS, row
from verdicts import check_snapshot, check_tree

SETS_MAX, PLAIN_BRICKS_MAX = 3, 5
DISKS_MAX = 12  # of a server, in the whole run
# These need all servers, and the administrator would not try them otherwise.
DISRUPTIONS = FAULTS | {"no-management"}


def volume(site: Site, chance: random.Random, verb: str, *words: str, **options) -> bool:
    return command(site, chance, "volume", verb, VOLUME, *words, **options)


def spare_servers(site: Site, chance: random.Random, entry: dict | None = None) -> list[Machine]:
    """Returns the sound servers that hold no brick of `entry`, in random order."""
    taken = {disk.machine for disk in site.cluster.disks_of(entry)} if entry else set()
    servers = [server for server in site.servers if site.is_sound(server) and server not in taken]
    return chance.sample(servers, len(servers))


def has_spare_disks(site: Site) -> bool:
    return all(len(server.disks) < DISKS_MAX for server in site.servers)


def has_arbiter(entry: dict) -> bool:
    return any(replica["witness"] for replica in entry.get("replicas", []))


def names(disks: list[Disk]) -> list[str]:
    return [disk.brick for disk in disks]


def leaving(site: Site) -> list[str]:
    entries = [entry for entry in site.cluster.entries() if entry["state"] == "leaving"]
    return [name for entry in entries for name in names(site.cluster.disks_of(entry))]


def has_begun_to_heal(site: Site):
    """Many commands wait for the heal that they have started. The next action is to meet that heal."""
    version = site.cluster.map["version"]

    def has_begun() -> bool:
        return site.cluster.ask("volume", "info", VOLUME)["volumes"][VOLUME]["map"]["version"] > version

    return has_begun


def await_new_bricks(site: Site) -> None:
    """An interrupted command has not waited for them, and until they serve, a command that needs them is refused."""
    cluster = site.cluster
    if not site.conditions & DISRUPTIONS:
        cluster.await_state("the new bricks serve", lambda: all(each["state"] != "down" for each in cluster.sets)
                            and (cluster.is_replicated or cluster.are_bricks_up()))


@row(2, ["volume add-brick"], refused_in=TASKS, when=lambda site: has_spare_disks(site)
     and len(site.cluster.entries()) < (SETS_MAX if site.cluster.is_replicated else PLAIN_BRICKS_MAX))
def add_brick(site: Site, chance: random.Random) -> None:
    servers = spare_servers(site, chance)
    if len(servers) >= site.cluster.copies:
        volume(site, chance, "add-brick", *names([site.new_disk(server) for server in servers[:site.cluster.copies]]))
        await_new_bricks(site)


@row(0.7, ["volume set-weight"], needs=["several-sets"], refused_in=TASKS)
def set_weight(site: Site, chance: random.Random) -> None:
    entry = chance.choice(site.cluster.entries())
    volume(site, chance, "set-weight", site.cluster.disks_of(entry)[0].brick, str(chance.choice((10, 100, 400))))


@row(3, ["volume rebalance"], needs=["several-sets"], refused_in=TASKS | {"full"})
def rebalance_start(site: Site, chance: random.Random) -> None:
    """One brick gets another share first, so that files have to move. If a disk is full, its brick gets less."""
    if not site.conditions & (TASKS | DISRUPTIONS):
        fullest = min(site.cluster.entries(),
                      key=lambda entry: min(disk.free_share() for disk in site.cluster.disks_of(entry)))
        weights = [word for entry in site.cluster.entries()
                   for word in (site.cluster.disks_of(entry)[0].brick, "20" if entry is fullest else "100")]
        volume(site, chance, "set-weight", *weights)
    volume(site, chance, "rebalance", *chance.choice(("start", "start", "start force", "fix-layout start")).split())


def waits_for_snapshots(site: Site) -> bool:
    """A mover leaves some room for what snapshots keep, and so may wait before the test takes a disk for full."""
    return any("Delete snapshots" in each["reason"]
               for mover in site.cluster.task.get("bricks", []) for each in mover.get("waiting") or [])


def has_stopped_moving(site: Site) -> bool:
    """The task has ended, or all that is left has to wait."""
    movers = site.cluster.task.get("bricks", [])
    may_wait = "full" in site.conditions or waits_for_snapshots(site)
    return site.cluster.task.get("state") != "in progress" or may_wait and all(
        mover["state"] == "completed" or mover["waiting_count"] or mover["failures"] for mover in movers)


@row(0.3, needs=["rebalance"])
def rebalance_stop(site: Site, chance: random.Random) -> None:
    volume(site, chance, "rebalance", "stop", may_be_refused=True)  # It may have ended meanwhile.


@row(1, needs=["rebalance"], unless=FAULTS)
def rebalance_wait(site: Site, chance: random.Random) -> None:
    site.cluster.await_state("the rebalance ends", lambda: has_stopped_moving(site))
    if site.cluster.task["state"] == "in progress":
        volume(site, chance, "rebalance", "stop", may_be_refused=True)


@row(1, ["volume remove-brick"], needs=["several-sets"], unless=["leaving"], refused_in=TASKS | {"full"})
def remove_brick_start(site: Site, chance: random.Random) -> None:
    volume(site, chance, "remove-brick", *names(site.cluster.disks_of(chance.choice(site.cluster.entries()))), "start")


@row(0.3, needs=["leaving"])
def remove_brick_stop(site: Site, chance: random.Random) -> None:
    volume(site, chance, "remove-brick", *leaving(site), "stop",
           is_done=lambda: site.cluster.look() or not leaving(site))


@row(0.5, needs=["leaving"], beside_work=False)
def remove_brick_commit(site: Site, chance: random.Random) -> None:
    """If the commit is refused because of snapshots, the administrator gives those up."""
    site.release(site.machines)
    if not site.fault:
        site.cluster.await_state("the leaving brick is empty", lambda: has_stopped_moving(site))
    bricks = leaving(site)
    is_complete = site.cluster.task["state"] == "completed"

    def commit(*force: str, may_be_refused: bool) -> bool:
        return volume(site, chance, "remove-brick", *bricks, "commit", *force, may_be_refused=may_be_refused,
                      is_done=lambda: site.cluster.look() or not leaving(site))

    if not commit(may_be_refused=not is_complete or "features.snapshots" in site.cluster.options):
        if not is_complete and not site.fault:
            remove_brick_stop(site, chance)
        elif is_complete and site.has_management:
            for name in site.snapshots:
                check_snapshot(site, site.admin, name)
            commit("force", may_be_refused=False)
            site.cluster.look()
            site.forget_unlisted_snapshots()
    check_tree(site, site.admin)


def replicas_may_go(site: Site) -> bool:
    """Whether each set survives the loss of a disk."""
    return site.cluster.copies == 3 and site.cluster.is_healthy()


@row(1, ["volume replace-brick"], unless=["leaving", "heal"], refused_in=TASKS | {"full"},
     when=lambda site: has_spare_disks(site) and (not site.cluster.is_replicated or site.cluster.copies > 1))
def replace_brick(site: Site, chance: random.Random) -> None:
    entry = chance.choice(site.cluster.entries())
    if servers := spare_servers(site, chance, entry):
        old, new = chance.choice(site.cluster.disks_of(entry)), site.new_disk(servers[0])
        volume(site, chance, "replace-brick", old.brick, new.brick, "start", wait_until=has_begun_to_heal(site))
        if not site.cluster.is_replicated:  # A set serves without its new replica.
            await_new_bricks(site)


def renew(site: Site, chance: random.Random, disk: Disk) -> None:
    """Follows the manual's steps for a dead disk."""
    if not volume(site, chance, "reset-brick", disk.brick, "start", may_be_refused=True):
        return  # For a few seconds after a fault, the other replicas may still doubt their links.
    site.cluster.await_state("the replica stops", lambda: disk.brick_pid() is None)
    site.replace_disk(disk)
    site.may_be_refused = False
    volume(site, chance, "reset-brick", disk.brick, disk.brick, "commit", wait_until=has_begun_to_heal(site))


@row(1, ["volume reset-brick"], needs=["replicas"], unless=DISRUPTIONS | {"heal"}, refused_in=TASKS | {"full"},
     when=replicas_may_go)
def new_disk(site: Site, chance: random.Random) -> None:
    renew(site, chance, chance.choice(site.cluster.disks()))


@row(1, needs=["heal"], unless=FAULTS | {"no-management"})
def heal_wait(site: Site, _chance: random.Random) -> None:
    site.make_room()
    site.cluster.await_health()


@row(0.4, unless=DISRUPTIONS | {"heal"}, refused_in=TASKS | {"full"}, beside_work=False,
     when=lambda site: site.cluster.copies < 3 and len(site.cluster.entries()) <= SETS_MAX and has_spare_disks(site))
def more_replicas(site: Site, chance: random.Random) -> None:
    bricks = [site.new_disk(server).brick for entry in site.cluster.entries()
              for server in spare_servers(site, chance, entry)[:3 - site.cluster.copies]]
    with site.unmounted([] if site.cluster.is_replicated else site.machines):
        volume(site, chance, "add-brick", "replica", "3", *bricks)
        site.cluster.await_service()


@row(0.2, needs=["replicas"], unless=DISRUPTIONS | {"heal"}, refused_in=TASKS | {"full"}, beside_work=False,
     when=lambda site: site.cluster.copies > 1)
def fewer_replicas(site: Site, chance: random.Random) -> None:
    left = chance.randrange(1, site.cluster.copies)
    bricks = []
    for entry in site.cluster.entries():
        kept = chance.sample(site.cluster.disks_of(entry, with_arbiter=False), left)
        bricks += names([disk for disk in site.cluster.disks_of(entry) if disk not in kept])
    with site.unmounted(site.machines if left == 1 else []):
        volume(site, chance, "remove-brick", "replica", str(left), *bricks, "force")
        site.cluster.await_service()


@row(0.3, ["volume promote"], needs=["replicas"], unless=DISRUPTIONS | {"heal", "full"}, when=replicas_may_go,
     beside_work=False)
def lose_two_disks(site: Site, chance: random.Random) -> None:
    """The replica that is left is in sync, so a forced promotion loses nothing."""
    entry = chance.choice(site.cluster.entries())
    survivor = chance.choice(site.cluster.disks_of(entry, with_arbiter=False))
    lost = [disk for disk in site.cluster.disks_of(entry) if disk is not survivor]
    site.do(site.admin, chance, lambda work: work.sync())
    with site.probes_paused(), site.outage():
        site.disturb(site.machines)
        site.cluster.await_health()
        for disk in lost:
            disk.machine.stop_management(signal.SIGTERM)
        site.kill_bricks(lost)
        for disk in lost:
            disk.unprotect()
            site.replace_disk(disk)
            disk.machine.start_management()
        site.cluster.await_management(site.servers)
        site.cluster.await_state("the set is down", lambda: any(each["state"] == "down" for each in site.cluster.sets))
        expect("whether the promotion is done", volume(site, chance, "promote", survivor.brick, "force",
               is_done=lambda: site.cluster.look() or all(each["state"] != "down" for each in site.cluster.sets)), True)
        for disk in lost:
            volume(site, chance, "reset-brick", disk.brick, "start")
            volume(site, chance, "reset-brick", disk.brick, disk.brick, "commit")
    check_tree(site, site.admin)


@row(0.7, ["volume heal", "volume quarantine"], needs=["replicas"], refused_in=["full"])
def heal(site: Site, chance: random.Random) -> None:
    volume(site, chance, "heal", *chance.choice(([], ["full"], ["verify"])))
    volume(site, chance, "quarantine", "discard", "all")


@row(1, ["volume hand-over"], needs=["replicas"], refused_in=["full"], when=lambda site: site.cluster.copies > 1)
def hand_over(site: Site, chance: random.Random) -> None:
    if primaries := [each["primary"] for each in site.cluster.sets if each["primary"]]:
        # The role may have moved meanwhile, and the same goes for an interrupted command.
        volume(site, chance, "hand-over", chance.choice(primaries), may_be_refused=True)


@row(0.3, ["volume min-in-sync"], needs=["replicas"])
def min_in_sync(site: Site, chance: random.Random) -> None:
    volume(site, chance, "min-in-sync", "1", may_be_refused=True)  # It is refused if no set waits.
