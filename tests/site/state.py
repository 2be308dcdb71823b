"""The site: its machines and their faults, and the model of its volume."""

import collections
import errno
import random
import signal
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, nullcontext, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from archive import make_archive
from benchmark.disk import end_processes
from calls import Watch, start_lane
from cluster import DONE, POLL_S, VOLUME, Cluster
from findings import Findings
from harness.builds import Build
from harness.checks import Failed, eventually, run
from harness.network import Link, Network
from machines import MOUNT_POINT, NO_LEASES, Disk, Machine
from model import PROBES, Timer, Tree, read_tree
from offsite import Offsite
from probes import Probe
from shapes import SERVERS, Shape
from work import HOMES, Work

LACK_LINGERS_S = 10  # A brick may take so long to notice that there is room again.
FILES_PER_HOME = 50
INODES = 4096  # of an ext4, besides those for the archive
ARCHIVE_INODES_LEFT = 300
TUNED_BYTES = 8 << 20
DEAD_MOUNT_GRACE_S = 20  # A brick that restarts waits so long for a mount that is dead.


@dataclass
class Snapshot:
    """`tree` is None if clients were at work while it was taken. It is then what the first reader has found."""

    tree: Tree | None
    counters: dict[Probe, range] = field(default_factory=dict)
    has_numbers: bool = True  # The tree has the volume's inode numbers.


@dataclass
class Fault:
    """A fault of a server or a link. The site has one at a time."""

    condition: str
    victims: set[Machine]  # Their mounts may hang or fail.
    mend: Callable[[], None]


class Site:
    def __init__(self, work: Path, shape: Shape, build: Build, old_build: Build | None, findings: Findings) -> None:
        self.work, self.shape, self.build, self.findings = work, shape, build, findings
        self.begun = time.monotonic()
        self.notes = open(work / "notes.log", "w", buffering=1)
        self.disturbances: collections.Counter[Machine] = collections.Counter()
        self.fault: Fault | None = None
        self.no_new_fault = threading.Lock()
        self.is_serving, self.may_lose_writes, self.served_from = True, False, 0.0
        self.full_until = self.tight_until = 0.0
        self.tree = Tree()
        self.unsynced: dict[Machine, set[int]] = collections.defaultdict(set)  # the inodes that each has changed
        self.snapshots: dict[str, Snapshot] = {}
        self.held: list[Any] = []  # See rows_clients.py.
        self.locked: set[int] = set()  # the inodes of held files
        self.restored: set[int] = set()  # the inodes that restores have brought back
        self.mistaken: set[str] = set()  # the bricks that somebody has changed by hand
        self.proofs: set[str] = set()  # the cases of check 8 that have held
        self.has_management, self.has_rotated, self.dead_mount_until = True, False, 0.0
        self.conditions: set[str] = set()
        self.may_be_refused = False  # The row that runs may be refused.
        self.user: Machine | None = None  # Client work runs there, beside the row.
        self.user_stops = threading.Event()
        self.cluster = Cluster(self)

        if shape.uses and not (build.bin.parent / NO_LEASES).exists():
            raise Failed(f"{NO_LEASES} is not built")  # The dynamic linker would only warn.
        network = Network(shape.seed)
        hosts = [network.add_host(f"server{number}", Link.parse(shape.servers)) for number in range(1, SERVERS + 1)]
        hosts.append(network.add_host("client", Link.parse(shape.client)))
        if shape.mirror != "none":
            hosts.append(network.add_host("offsite", Link.parse(shape.mirror_link)))
        for host in hosts if shape.tuned else ():
            host.run(f"echo 4096 {TUNED_BYTES} {TUNED_BYTES} >/proc/sys/net/ipv4/tcp_wmem")
        (work / "hosts").write_text("127.0.0.1 localhost\n" + "".join(f"{at.address} {at.name}\n" for at in hosts))
        run("mount", "--bind", work / "hosts", "/etc/hosts")
        run("nft", "add table ip faults; add chain ip faults router { type filter hook forward priority 0; }")
        # The first server is up to date, because the administrator works there.
        self.machines = [Machine(work, host, old_build if old_build and 0 < number <= shape.old else build,
                                 has_own_clock=number in (2, SERVERS), is_gateway=bool(shape.uses))
                         for number, host in enumerate(hosts[:SERVERS + 1])]
        self.offsite = None if shape.mirror == "none" else Offsite(
            self, Machine(work, hosts[-1], build, has_own_clock=False, is_gateway=False))
        *self.servers, self.client = self.machines
        self.slow_server = self.servers[shape.seed % SERVERS]  # Only its disks can be made slow.
        self.lane = start_lane()  # of all client work
        self.probes = [Probe(self, machine) for machine in self.machines]
        self.watch = Watch(self.is_served, findings)

    def install(self) -> None:
        """Makes the cluster and the volume, and gives the users their first files."""
        first = self.servers[0]
        for server in self.servers:
            server.start_management()
        for server in self.servers[1:]:
            self.cluster.await_management([first, server])
            token = run(*server.voldctl("peer", "token")).strip()
            run(*first.voldctl("peer", "probe", server.name, f"--token={token}"), statuses=DONE)
        self.cluster.await_management(self.servers)
        count = self.shape.sets * (1 if self.shape.kind == "plain" else 3)
        bricks = [self.new_disk(self.servers[number % SERVERS]).brick for number in range(count)]
        kind = {"plain": (), "replica": ("replica", "3"), "arbiter": ("replica", "3", "arbiter", "1")}[self.shape.kind]
        # On a starved machine a peer may answer too late, and the command then changes nothing.
        eventually(lambda: self.cluster.ask("volume", "create", VOLUME, *kind, *bricks), poll_s=POLL_S)
        if self.shape.uses:
            self.cluster.ask("volume", "set", VOLUME, "server.lock-timeout", "5")  # as for CTDB
        self.cluster.ask("volume", "start", VOLUME)
        self.cluster.await_health()
        self.hand_out_secret()
        for machine in self.machines:
            self.mount(machine)
        make_archive(self.root(first), self.shape.archive)
        Path(f"{self.root(first)}{PROBES}").mkdir()
        for probe, neighbour in zip(self.probes, self.probes[1:] + self.probes[:1], strict=True):
            probe.start(neighbour)
        self.tree = self.read(first)
        for home in HOMES:
            self.do(first, random.Random(f"{self.shape.seed} {home}"),
                    lambda work, home=home: work.fill_home(home, FILES_PER_HOME))
        if self.shape.archive:
            self.cluster.ask("volume", "set", VOLUME, "cluster.rebal-throttle", "aggressive")
            self.cluster.look()
            self.full_until = float("inf")
            for disk in self.cluster.disks():
                disk.fill_inodes(ARCHIVE_INODES_LEFT)

    def note(self, text: str) -> None:
        """Writes the detailed log, with times as the daemons write them."""
        now = time.time()
        print(f"{time.strftime('%H:%M:%S', time.gmtime(now))}.{int(now % 1 * 1000):03} {text}", file=self.notes)

    # Machines and mounts

    def new_disk(self, server: Machine) -> Disk:
        return Disk(server, self.shape.file_system_of(self.servers.index(server)), INODES + 3 * self.shape.archive,
                    can_be_slow=server is self.slow_server)

    def replace_disk(self, disk: Disk) -> None:
        disk.replace(self.shape.file_system_after(disk.can_clone))

    def root(self, machine: Machine) -> Path:
        return machine.path(MOUNT_POINT)

    def source(self, path: str = VOLUME) -> str:
        return f"{','.join(server.name for server in self.servers)}:/{path}"

    def mount(self, machine: Machine) -> None:
        machine.mount(self.source())

    def hand_out_secret(self) -> None:
        secret = run(*self.admin.voldctl("volume", "secret", VOLUME), statuses=DONE)
        for machine in self.machines:
            (machine.home / "secret.new").touch(mode=0o600)
            (machine.home / "secret.new").write_text(secret)
            (machine.home / "secret.new").rename(machine.home / "secret")

    def is_sound(self, machine: Machine) -> bool:
        fault = self.fault
        return machine.is_on and not (fault and machine in fault.victims)

    def is_usable(self, machine: Machine) -> bool:
        return self.is_sound(machine) and machine.is_mounted

    def is_served(self, machine: Machine) -> bool:
        return (machine in self.machines and self.is_usable(machine) and self.is_serving
                and time.monotonic() >= self.served_from)

    def allow_wait(self, seconds: float) -> None:
        """Suspends check 4 for a wait that the manual describes."""
        self.served_from = max(self.served_from, time.monotonic() + seconds)

    def usable(self, machines: list[Machine] | None = None) -> list[Machine]:
        return [machine for machine in machines or self.machines if self.is_usable(machine)]

    @property
    def admin(self) -> Machine:
        """Where the administrator types."""
        return min((server for server in self.servers if self.is_sound(server)),
                   key=lambda server: server.build is not self.build)

    @contextmanager
    def probes_paused(self, machines: list[Machine] | None = None) -> Iterator[None]:
        with ExitStack() as stack:
            for probe in self.probes:
                if probe.machine in self.usable(machines):
                    stack.enter_context(probe.running)
            yield

    @contextmanager
    def at_rest(self, unless: bool = False) -> Iterator[None]:
        """Nobody uses a mount during the block."""
        if not unless:
            self.user_stops.set()
            self.lane.submit(lambda: None).result()
        with nullcontext() if unless else self.probes_paused():
            yield

    def disturb(self, machines: set[Machine] | list[Machine]) -> None:
        """Call this before the mounts of these machines are made to hang, fail or go."""
        self.release(machines)
        self.disturbances.update(machines)

    def release(self, machines: set[Machine] | list[Machine]) -> None:
        """Closes the files that users hold open."""
        for held in [held for held in self.held if held.machine in machines]:
            self.held.remove(held)
            self.lane.submit(held.release).result()

    @contextmanager
    def unmounted(self, machines: list[Machine]) -> Iterator[None]:
        with self.probes_paused(machines):
            self.disturb(machines)
            for machine in machines:
                machine.unmount()
            yield
            for machine in machines:
                self.mount(machine)

    # Faults and their ends

    @contextmanager
    def outage(self, unless: bool = False) -> Iterator[None]:
        """Calls may wait until the block has ended, and the bricks are back."""
        self.is_serving = unless
        begun = time.monotonic()
        yield
        self.cluster.await_service()
        if not unless and begun < self.dead_mount_until:
            self.allow_wait(DEAD_MOUNT_GRACE_S)
        self.is_serving = True

    def begin(self, fault: Fault, dead_mount_s: float = 2 * DEAD_MOUNT_GRACE_S) -> None:
        """Call this before the fault strikes. Bricks that start within `dead_mount_s` may wait for a victim's mount."""
        self.disturb(fault.victims)
        with self.no_new_fault:
            self.fault = fault
        self.dead_mount_until = time.monotonic() + dead_mount_s

    def mend(self) -> None:
        if fault := self.fault:
            self.note("mending the fault")
            fault.mend()
            self.disturbances.update(fault.victims)
            self.fault = None
            self.cluster.await_service()
            if self.has_management:
                self.cluster.await_management(self.servers)

    def boot(self, servers: list[Machine]) -> None:
        for server in servers:
            server.boot()
            if self.has_management:
                server.start_management()
        for disk in self.cluster.disks() if not self.has_management else ():
            if disk.machine in servers:
                run(*disk.machine.voldctl("brick", "start", f"{disk.directory}/brick"))
        for server in servers:
            eventually(lambda server=server: self.mount(server), poll_s=POLL_S)

    def kill_bricks(self, disks: list[Disk]) -> None:
        self.note(f"killing {' '.join(disk.brick for disk in disks)}")
        end_processes(filter(None, (disk.brick_pid() for disk in disks)), signal.SIGKILL)

    def make_room(self) -> None:
        # A disk may be full although no row has filled it since: a power cut can undo the removal of its ballast.
        if self.cluster.has_full_disk():
            self.full_until = float("inf")
        for server in self.servers:
            for disk in server.disks if server.is_on else ():
                disk.remove_ballast()
        self.full_until = min(self.full_until, time.monotonic() + LACK_LINGERS_S)

    def clear_write_errors(self) -> None:
        """A mount reports a write that a power cut has lost at the next fsync of the file."""
        for probe in self.probes:
            with suppress(OSError):
                probe.step()

    def remember_snapshots(self) -> None:
        """The mirror may still have a snapshot that the site has deleted."""
        if self.offsite:
            self.offsite.models |= self.snapshots

    def forget_unlisted_snapshots(self) -> None:
        listed = {each["name"] for each in self.cluster.seen["snapshots"].get("snapshots", [])}
        self.snapshots = {name: each for name, each in self.snapshots.items() if name in listed}

    # Client work

    def do(self, machine: Machine, chance: random.Random, job: Callable[[Work], Any]) -> Any:
        return self.lane.submit(job, Work(self, machine, chance)).result()

    def timer(self, machine: Machine) -> Timer:
        return lambda what: self.watch.timed(machine, what)

    def read(self, machine: Machine, top: str = "/") -> Tree:
        return read_tree(self.root(machine), self.timer(machine), top)

    def note_quotas(self) -> None:
        """Call this after Cluster.look()."""
        if self.cluster.tight_quotas():
            self.tight_until = float("inf")
        else:
            self.tight_until = min(self.tight_until, time.monotonic() + LACK_LINGERS_S)

    def may_be_full(self) -> bool:
        return time.monotonic() < self.full_until or self.cluster.has_full_disk()

    def excuses(self, error: OSError) -> bool:
        return (error.errno == errno.ENOSPC and self.may_be_full()
                or error.errno == errno.EDQUOT and time.monotonic() < self.tight_until)
