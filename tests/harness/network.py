"""Hosts in network namespaces, each behind a link of its own to one router.

Every link carries Ethernet frames of 1500 bytes, and every host uses TCP CUBIC. A link is a veth pair, and tbf limits
its rate. Not every kernel has netem, so a link with delay or loss is a pair of TUN devices with a process between them.
"""

import fcntl
import os
import random
import re
import select
import struct
import time
from collections import deque
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from harness import sandbox
from harness.checks import expect, run

NETWORK = "198.51.100"
ROUTER = f"{NETWORK}.254"
MTU = 1500
QUEUE_MS = 100  # A port drops the packets that would wait for longer.
BURST_MIN_BYTES = 4096
TUN_QUEUE_PACKETS = 10_000  # The forwarding process may have to wait for a CPU.
READ_BATCH_PACKETS = 64  # One busy direction must not hold up the other.
TUNSETIFF, IFF_TUN, IFF_NO_PI = 0x400454CA, 0x1, 0x1000


@dataclass(frozen=True)
class Link:
    """The rate and the loss apply to each direction. A packet from one host to another crosses the links of both."""

    mbit_per_s: int | None = None  # None means no limit.
    round_trip_ms: int = 0
    loss_percent: float = 0

    @staticmethod
    def parse(text: str) -> "Link":
        """Reads a list such as "100mbit,50ms,1%", in which each part is optional. Raises ValueError."""
        match = re.fullmatch(r"(?:([1-9]\d*)mbit,)?(?:(\d+)ms,)?(?:(\d\d?(?:\.\d+)?)%,)?", f"{text},")
        if not match:
            raise ValueError(f"{text!r} is not a link such as 100mbit,50ms,1%")
        return Link(int(match[1]) if match[1] else None, int(match[2] or 0), float(match[3] or 0))


@dataclass(frozen=True)
class Host:
    name: str
    address: str

    @property
    def enter(self) -> list[str | Path]:
        """The words before a command that make it run on this host. The command keeps the process ID."""
        return ["nsenter", f"--net=/run/netns/{self.name}"]

    def run(self, script: str) -> str:
        return run(*self.enter, "sh", "-ec", script)


class Network:
    """Makes the caller's network namespace the router. It needs the sandbox, and all its parts end with the sandbox."""

    def __init__(self, seed: int) -> None:
        expect("the routes of this network namespace, which must be a new one", run("ip", "route"), "")
        Path("/proc/sys/net/ipv4/ip_forward").write_text("1")
        self.seed = seed
        self.hosts: list[Host] = []

    def add_host(self, name: str, link: Link = Link()) -> Host:
        """The router's port to the host has the host's name. This may fork, so call it before starting threads."""
        host = Host(name, f"{NETWORK}.{len(self.hosts) + 1}")
        self.hosts.append(host)
        run("ip", "netns", "add", name)
        if link.round_trip_ms or link.loss_percent:
            add_tun_pair(name, link, random.Random(f"{self.seed} {name}"))
        else:
            run("ip", "link", "add", name, "type", "veth", "peer", "name", "uplink")
        run("ip", "link", "set", "uplink", "netns", name)
        run("sh", "-ec", port_script(name, ROUTER, host.address, link))
        # A namespace may choose its default only among the algorithms that the machine allows to all users. A route may
        # choose any.
        host.run(f"""{port_script("uplink", host.address, ROUTER, link)}
                     ip link set lo up
                     ip route add default via {ROUTER} congctl cubic""")
        return host


def port_script(device: str, address: str, peer: str, link: Link) -> str:
    """Without `gso_max_segs 1`, TCP hands the device frames of up to 64 KiB."""
    script = f"ip address add {address} peer {peer} dev {device}; ip link set {device} mtu {MTU} gso_max_segs 1 up"
    if link.mbit_per_s is None:
        return script
    burst_bytes = max(BURST_MIN_BYTES, link.mbit_per_s * 1000 // 8)  # what the link sends in a millisecond
    return (f"{script}; tc qdisc add dev {device} root "
            f"tbf rate {link.mbit_per_s}mbit burst {burst_bytes} latency {QUEUE_MS}ms")


def open_tun(device: str) -> int:
    tun = os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK)
    fcntl.ioctl(tun, TUNSETIFF, struct.pack("16sH22x", device.encode(), IFF_TUN | IFF_NO_PI))
    run("ip", "link", "set", device, "txqueuelen", str(TUN_QUEUE_PACKETS))
    return tun


def add_tun_pair(port: str, link: Link, chance: random.Random) -> None:
    near, far = open_tun(port), open_tun("uplink")
    sandbox.fork(lambda: forward({near: far, far: near}, link, chance))
    os.close(near)
    os.close(far)


def forward(other_end: dict[int, int], link: Link, chance: random.Random) -> int:
    """Passes packets between two TUN devices until the process is killed."""
    # A real wire does not wait for a CPU, and takes none from its hosts. Linux may divide the CPUs among sessions first
    # (autogroup), and within the hosts' session this priority would starve their daemons.
    os.setsid()
    os.setpriority(os.PRIO_PROCESS, 0, -20)
    delay_s = link.round_trip_ms / 2000
    queue: deque[tuple[float, int, bytes]] = deque()
    while True:
        timeout_s = max(0, queue[0][0] - time.monotonic()) if queue else None
        for end in select.select(other_end, (), (), timeout_s)[0]:
            due = time.monotonic() + delay_s
            with suppress(BlockingIOError):
                for _ in range(READ_BATCH_PACKETS):
                    packet = os.read(end, MTU)
                    if chance.uniform(0, 100) >= link.loss_percent:
                        queue.append((due, other_end[end], packet))
        now = time.monotonic()
        while queue and queue[0][0] <= now:
            _, end, packet = queue.popleft()
            with suppress(OSError):  # A device that is down loses the packet.
                os.write(end, packet)
