"""The rows of faults, and of their ends.

A fault of a server or a link lasts through later actions if the volume promises to serve meanwhile. Otherwise it ends
within its own action, and calls may wait for that."""

import random
import signal
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager

from benchmark.disk import end_processes
from calls import WAIT_MAX_S
from harness.checks import run
from machines import MIB, Disk, Machine
from rows_bricks import has_stopped_moving
from state import DEAD_MOUNT_GRACE_S, Fault, Site
from table import FAULTS, TASKS, row
from verdicts import check_tree

OUTAGE_S = (1, 7)
# These waits are in the manual.
SLOW_PRIMARY_S = 20  # With WAIT_MAX_S, these are the 30 s that docs/replication.md states.
ALL_LOST_POWER_S = 30


def pick(site: Site, chance: random.Random, machines: Iterable[Machine]) -> Machine:
    """Returns one on which no user is at work."""
    return chance.choice([machine for machine in machines if machine is not site.user])


def is_tolerated(site: Site) -> bool:
    """Whether the volume goes on without any one server."""
    return site.cluster.copies == 3 and site.cluster.is_healthy() and not site.cluster.has_exhausted_disk()


def strike(site: Site, chance: random.Random, fault: Fault, begin: Callable[[], None], lasts: bool) -> None:
    site.begin(fault)
    if lasts:
        return begin()
    with site.outage():
        begin()
        time.sleep(chance.uniform(*OUTAGE_S))
        site.mend()


def drop(*rules: str) -> None:
    run("nft", "; ".join(f"add rule ip faults router {rule} drop" for rule in rules))


def repair_links() -> None:
    run("nft", "flush chain ip faults router")


def break_links(site: Site, chance: random.Random, match: str) -> None:
    """A server loses all others, another server, or the client. If it loses only the client, all mounts must go on."""
    server = pick(site, chance, site.servers)
    others = [each for each in site.machines if each is not server]
    peers = chance.choice((others, [site.client], [pick(site, chance, others[:-1])]))
    pairs = [chance.choice(((server, peer), (peer, server))) for peer in peers]
    pairs += [(to, source) for source, to in pairs] * (chance.random() < 0.6)
    victims = set() if peers == [site.client] else {server, *peers} if len(peers) == 1 else {server}
    site.note(f"dropping {match or 'all'} from/to {[(str(source), str(to)) for source, to in pairs]}")
    if site.shape.uses:  # With a short server.lock-timeout, a few seconds without a link cost a mount its locks.
        site.release([server, *peers])
    # Release 0.4.0 notices neither lost frames nor a single client that is cut off.
    is_noticed = "old" not in site.conditions or (not match and bool(victims))
    strike(site, chance, Fault("bad-link", victims, repair_links),
           lambda: drop(*(f"ip saddr {source.address} ip daddr {to.address} {match}" for source, to in pairs)),
           is_tolerated(site) and is_noticed)


@row(1, unless=FAULTS)
def cut_link(site: Site, chance: random.Random) -> None:
    break_links(site, chance, "")


@row(0.7, unless=FAULTS)
def drop_large_frames(site: Site, chance: random.Random) -> None:
    break_links(site, chance, "meta length > 1400")


@row(0.7, unless=FAULTS)
def freeze(site: Site, chance: random.Random) -> None:
    server = pick(site, chance, site.servers)
    site.note(f"freezing {server}")
    strike(site, chance, Fault("server-down", {server}, lambda: server.signal_all(signal.SIGCONT)),
           lambda: server.signal_all(signal.SIGSTOP), is_tolerated(site))


def power_fault(site: Site, servers: list[Machine]) -> tuple[Fault, Callable[[], None]]:
    def cut() -> None:
        site.note(f"cutting the power of {', '.join(map(str, servers))}")
        drop(*(f"ip {end} {server.address}" for server in servers for end in ("saddr", "daddr")))
        for server in servers:
            server.signal_all(signal.SIGSTOP)
        for server in servers:
            server.lose_power()

    def boot() -> None:
        repair_links()
        site.boot(servers)

    return Fault("server-down", set(servers), boot), cut


@row(1, unless=FAULTS, when=is_tolerated)
def power_cut(site: Site, chance: random.Random) -> None:
    """Another replica in sync stays up, so nothing is lost, synced or not."""
    strike(site, chance, *power_fault(site, [pick(site, chance, site.servers)]), lasts=True)


def black_out(site: Site, chance: random.Random, fault: Fault, cut: Callable[[], None]) -> None:
    """Runs a power cut that may lose what was not synced, and waits until the volume is complete again."""
    site.may_lose_writes = True
    strike(site, chance, fault, cut, lasts=False)
    site.allow_wait(ALL_LOST_POWER_S)
    site.cluster.await_scrubs()
    with site.probes_paused():
        site.may_lose_writes = False
        site.clear_write_errors()


@row(0.7, unless=FAULTS, beside_work=False)
def blackout(site: Site, chance: random.Random) -> None:
    """Some servers, or all, lose their power. The tree was synced, and the probes are at work."""
    servers = chance.choice((site.servers, chance.sample(site.servers, chance.randint(1, 2))))
    site.release(site.machines)
    site.do(site.admin, chance, lambda work: work.sync())
    black_out(site, chance, *power_fault(site, servers))
    check_tree(site, site.admin)


@row(0.7, unless=FAULTS, when=lambda site: bool(site.slow_server.disks))
def slow_disk(site: Site, chance: random.Random) -> None:
    """A failing disk needs 0.2 s for each seek. A primary on it hands over its role only once it has to read from the
    disk, so that pause may come at any time of the fault."""
    has_primary = any(disk.brick == each["primary"] for disk in site.slow_server.disks for each in site.cluster.sets)

    def set_slow(is_slow: bool) -> None:
        site.watch.allowed_s = WAIT_MAX_S + (SLOW_PRIMARY_S if is_slow and has_primary else 0)
        for disk in site.slow_server.disks:
            disk.drive.set_speed(seeks_per_s=5, bytes_per_s=5e6)
            disk.drive.set_delayed(is_slow)

    if not has_primary:
        site.allow_wait(SLOW_PRIMARY_S)
    # Beside an arbiter there are only two copies, and a slow one stays in the set.
    lasts = is_tolerated(site) and all(len(site.cluster.disks_of(entry, with_arbiter=False)) == 3
                                       for entry in site.cluster.entries())
    strike(site, chance, Fault("slow-disk", set(), lambda: set_slow(False)), lambda: set_slow(True), lasts)


@row(0.2, when=lambda site: site.fault is not None)
def mend(site: Site, _chance: random.Random) -> None:
    site.mend()


@contextmanager
def killed(site: Site, disk: Disk) -> Iterator[None]:
    """Kills a brick. voldmgmt starts it again at any time. Without voldmgmt, the administrator does after the block."""
    with site.outage(unless=is_tolerated(site)):
        site.kill_bricks([disk])
        yield
        if not disk.machine.daemon:
            run(*disk.machine.voldctl("brick", "start", f"{disk.directory}/brick"))


@row(1, ["brick start"], unless=FAULTS)
def kill_brick(site: Site, chance: random.Random) -> None:
    with killed(site, chance.choice(site.cluster.disks())):
        pass


def restart(site: Site, server: Machine, while_down: Callable[[], None]) -> None:
    """Shuts a server down in order. If ok-to-stop agrees, the volume must go on."""
    is_ok = site.cluster.voldctl("volume", "ok-to-stop", server.name).status == 0
    site.note(f"restarting {server}; ok-to-stop: {is_ok}")
    with site.probes_paused([server]):
        site.disturb([server])
        server.unmount()
    # A plain brick does not remember after a reboot whether it has done a call that was under way.
    with site.at_rest(unless=is_ok), site.outage(unless=is_ok):
        site.begin(Fault("server-down", {server}, lambda: site.boot([server])), 0 if is_ok else DEAD_MOUNT_GRACE_S)
        server.stop_management(signal.SIGTERM)
        end_processes(server.processes(), signal.SIGTERM)
        server.switch_off()
        while_down()
        site.mend()


@row(0.5, unless=FAULTS)
def reboot(site: Site, chance: random.Random) -> None:
    restart(site, pick(site, chance, site.servers), lambda: None)


@row(0.1, needs=["old"], unless=FAULTS, beside_work=False)
def update_server(site: Site, _chance: random.Random) -> None:
    server = next(server for server in site.servers if server.build is not site.build)
    restart(site, server, lambda: setattr(server, "build", site.build))


@row(0.7, unless=["no-management"])
def kill_management(site: Site, _chance: random.Random) -> None:
    site.has_management = False
    for server in site.servers:
        server.stop_management(signal.SIGKILL)
    if site.offsite:
        site.offsite.stop_management()


@row(0.3, needs=["no-management"])
def start_management(site: Site, _chance: random.Random) -> None:
    site.has_management = True
    for server in site.servers:
        if server.is_on:
            server.start_management()
    if site.offsite:
        site.offsite.start_management()
    if not site.fault:
        site.cluster.await_management(site.servers)


def disks_to_fill(site: Site, chance: random.Random) -> list:
    """Returns one disk, or all of a set."""
    disks = [disk for disk in site.cluster.disks_of(chance.choice(site.cluster.entries())) if disk.machine.is_on]
    site.full_until = float("inf")
    return chance.choice((disks, disks, disks[:1], disks[-1:]))


def leave_space(site: Site, chance: random.Random, choices_mib: tuple[int, ...]) -> None:
    """A btrfs without any room can refuse even to overwrite a block, as the manual says."""
    bytes_left = MIB * chance.choice((6, 12) if site.fault or site.shape.fs == "btrfs" else choices_mib)
    for disk in disks_to_fill(site, chance):
        site.note(f"leaving {bytes_left} bytes on {disk.brick}")
        disk.fill_space(bytes_left)


@row(1, unless=["old", "slow-disk"])
def fill_space(site: Site, chance: random.Random) -> None:
    leave_space(site, chance, (0, 1, 2, 6))


@row(1, unless=["old", "slow-disk"], when=lambda site: site.shape.fs == "ext4")
def fill_inodes(site: Site, chance: random.Random) -> None:
    inodes_left = chance.choice((300,) if site.fault else (0, 50, 100, 300))
    for disk in disks_to_fill(site, chance):
        site.note(f"leaving {inodes_left} inodes on {disk.brick}")
        disk.fill_inodes(inodes_left)


@row(0.3, needs=["full"])
def free_disks(site: Site, _chance: random.Random) -> None:
    """The administrator first sees whether moving files has helped."""
    if site.conditions & TASKS and not site.fault:
        site.cluster.await_state("the movers end or wait", lambda: has_stopped_moving(site))
    site.make_room()


@row(0.5)
def step_clock(site: Site, chance: random.Random) -> None:
    machine = chance.choice([machine for machine in site.machines if machine.has_own_clock])
    machine.set_clock(chance.choice((-1, 1)) * chance.choice((5, 600, 90_000)))


@row(0.1, needs=["clock"])
def set_clock(site: Site, _chance: random.Random) -> None:
    for machine in site.machines:
        machine.set_clock(0)
