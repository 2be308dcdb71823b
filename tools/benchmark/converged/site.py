"""Servers with a name and a port of limited rate each, and a volume that is mounted on all of its servers."""

import fcntl
import os
import re
import socket
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path

from ..network.link import DEVICE, TUN_F_CSUM, TUNSETOFFLOAD, check, libc
from ..replica.switch import NETWORK, Switch, address
from ..replica.target import ReplicaSet
from ..volumes import Voldfs
from .requests import Requests

CLONE_NEWUTS = 0x04000000
GIGABIT = 1000  # Mbit/s
MTU = 30_000  # a quarter of a millisecond at that rate; smaller packets would make the switch the limit
ETHERNET_MTU, ETHERNET_FRAME_BYTES = 1500, 1538  # with header, checksum, preamble and gap
TUN_F_TSO4 = 0x2
LATE_REQUESTS_S = 0.1  # A mount sends its releases after the calls have returned.
SEATS = {"secondary": "The mount beside a secondary", "primary": "The mount beside the primary",
         "all": "A mount on each server, in sum"}


def rate(text: str) -> int:
    """The Mbit/s of a rate such as 200mbit or 10gbit."""
    if not (match := re.fullmatch(r"([1-9]\d{0,4})([mg])bit", text.lower())):
        raise ValueError(text)
    return int(match[1]) * (GIGABIT if match[2] == "g" else 1)


class Servers(Switch):
    """GlusterFS recognizes its local brick by the host's name."""

    def __init__(self, hosts: int, rtt_s: float, rate_mbit: int = GIGABIT, is_ethernet: bool = False) -> None:
        self._names: list[int] = []
        for host in range(hosts):
            if host:
                check(libc.unshare(CLONE_NEWUTS))
                socket.sethostname(f"server{host}")
            self._names.append(os.open("/proc/thread-self/ns/uts", os.O_RDONLY))
        super().__init__(hosts, rtt_s)
        rate_kbit = 1000 * rate_mbit * ETHERNET_MTU // (ETHERNET_FRAME_BYTES if is_ethernet else ETHERNET_MTU)
        for host in range(1, hosts):
            self._configure(host, f"ip link set {DEVICE} mtu {MTU}",
                            f"tc qdisc add dev {DEVICE} root tbf rate {rate_kbit}kbit burst 256k latency 20ms")
            if is_ethernet:
                self._make_ethernet(host)

    def _configure(self, host: int, *commands: str) -> None:
        with self.on(host):
            for command in commands:
                subprocess.run(command.split(), check=True)

    def _make_ethernet(self, host: int) -> None:
        """TCP and the shaper count in frames. But the switch forwards up to MTU bytes of them at once, as network cards
        with segmentation offload take and deliver them. Single frames would make the switch the limit.

        The route chooses CUBIC, because a namespace's default must be one that the whole machine allows."""
        fcntl.ioctl(self._ends[host], TUNSETOFFLOAD, TUN_F_CSUM | TUN_F_TSO4)
        self._configure(host, f"ip link set {DEVICE} mtu {ETHERNET_MTU} gso_max_size {MTU}",
                        f"ip route change {NETWORK}.0/24 dev {DEVICE} src {address(host)} congctl cubic")

    @contextmanager
    def on(self, host: int) -> Iterator[None]:
        check(libc.setns(self._names[host], CLONE_NEWUTS))
        try:
            with super().on(host):
                yield
        finally:
            check(libc.setns(self._names[0], CLONE_NEWUTS))


class Site:
    def __init__(self, volume: ReplicaSet) -> None:
        self.volume = volume

    def start(self) -> None:
        self.volume.start()
        self.volume.machine.unmount(self.volume.mount)
        for host in self.volume.hosts:
            self.directory(host).mkdir()
            self.mount(host)

    def hosts(self, seat: str) -> list[int]:
        primary = self.volume.leader()
        secondary = next(host for host in self.volume.hosts if host != primary)
        return {"secondary": [secondary], "primary": [primary], "all": self.volume.hosts}[seat]

    def directory(self, host: int) -> Path:
        return Path(f"{self.volume.mount}-on{host}")

    def mount(self, host: int) -> None:
        self.volume.attach(str(self.directory(host)), host)

    def mount_again(self, host: int) -> None:
        self.volume.machine.unmount(str(self.directory(host)))
        self.mount(host)

    def set_option(self, key: str, value: str, host: int) -> None:
        """Only voldfs has these options. The host gets a new mount."""
        if isinstance(volume := self.volume.volume, Voldfs):
            has_it = partial(volume.has_map, volume.set_option(key, value))
            self.mount_again(host)
            self.volume.machine.wait_for(f"the option {key}", has_it)

    def requests(self, hosts: list[int]) -> Requests | None:
        """So far, once the mounts on these hosts have fallen silent. GlusterFS has no such figures."""
        if not isinstance(volume := self.volume.volume, Voldfs):
            return None
        sent: list[int] = []

        def is_silent() -> bool:
            time.sleep(LATE_REQUESTS_S)
            sent.append(sum(brick["round_trips"] for host in hosts
                            for brick in volume.status(str(self.directory(host)))["bricks"]))
            return len(sent) > 1 and sent[-1] == sent[-2]

        self.volume.machine.wait_for("the end of the mounts' requests", is_silent)
        return Requests(sent[-1], dict(volume.operations()))

    def sent_bytes(self) -> list[int]:
        """By each server's port so far: the primary's, that of the seat beside a secondary, and the third."""
        primary, sent = self.volume.leader(), []
        for host in sorted(self.volume.hosts, key=lambda host: host != primary):
            with self.volume.place.switch.on(host):
                counters = Path("/proc/thread-self/net/dev").read_text().partition(f"{DEVICE}:")[2]
            sent.append(int(counters.split()[8]))
        return sent

    def cpu_s(self) -> dict[int, float]:
        """Of each of the file system's processes so far, by its id."""
        prefix = "gluster" if self.volume.name == "glusterfs" else "vold"
        used = {}
        for process in Path("/proc").glob("[0-9]*"):
            with suppress(OSError):  # it has ended
                if (process / "comm").read_text().startswith(prefix):
                    pid = int(process.name)
                    used[pid] = time.clock_gettime(~pid << 3 | 2)  # as clock_getcpuclockid(3)
        return used
