"""A wire with delay between two network namespaces. It is made of TUN devices, because not every kernel has netem."""

import ctypes
import fcntl
import multiprocessing
import os
import re
import select
import socket
import statistics
import struct
import subprocess
import time
from collections import deque
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress

DEVICE = "wire"
CLIENT_ADDRESS = "192.0.2.2"
MTU = 65000  # as large as the segments that a network card takes from the kernel
PACKET_MAX = 1 << 16
QUEUE_PACKETS = 10_000
RTT_MAX_S = 1
PROBE_S = 0.15
STREAM_S = 0.5

CLONE_NEWNET = 0x40000000
PR_SET_TIMERSLACK = 29
TUNSETIFF, TUNSETOFFLOAD = 0x400454CA, 0x400454D0
IFF_TUN, IFF_NO_PI, IFF_VNET_HDR, TUN_F_CSUM = 0x1, 0x1000, 0x4000, 0x1
ETH_P_ALL = 3

libc = ctypes.CDLL(None, use_errno=True)


def duration(text: str) -> float:
    """The seconds of a round trip such as 0.5ms or 200us."""
    match = re.fullmatch(r"(\d+\.?\d*|\.\d+)(us|ms|s)", text)
    if not match or (seconds := float(match[1]) * {"us": 1e-6, "ms": 1e-3, "s": 1}[match[2]]) > RTT_MAX_S:
        raise ValueError(f"{text!r} is not a time of at most {RTT_MAX_S} s with its unit, such as 0.5ms or 200us")
    return seconds


def check(result: int) -> None:
    if result != 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


def open_namespace() -> int:
    return os.open("/proc/thread-self/ns/net", os.O_RDONLY)


def open_end(address: str, peer: str) -> int:
    """Checksums are left out, as a network card would compute them."""
    tun = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(tun, TUNSETIFF, struct.pack("16sH22x", DEVICE.encode(), IFF_TUN | IFF_NO_PI | IFF_VNET_HDR))
    fcntl.ioctl(tun, TUNSETOFFLOAD, TUN_F_CSUM)
    for command in (f"address add {address} peer {peer} dev {DEVICE}", "link set lo up",
                    f"link set {DEVICE} mtu {MTU} txqueuelen {QUEUE_PACKETS} up"):
        subprocess.run(["ip", *command.split()], check=True)
    return tun


class Link:
    """Joins the caller's namespace, which has the servers, to a new one for the clients."""

    def __init__(self, server_address: str, rtt_s: float) -> None:
        self.server_address = server_address
        self._servers = open_namespace()
        near = open_end(server_address, CLIENT_ADDRESS)
        check(libc.unshare(CLONE_NEWNET))
        self._clients = open_namespace()
        far = open_end(CLIENT_ADDRESS, server_address)
        check(libc.setns(self._servers, CLONE_NEWNET))
        self._delay_s = multiprocessing.RawValue(ctypes.c_double, rtt_s / 2)
        multiprocessing.get_context("fork").Process(target=self._forward, args=(near, far), daemon=True).start()
        # Forwarding takes time too. A busy machine must not make the wire shorter, so the best trip counts.
        self._delay_s.value = max(0, rtt_s - min(self._round_trips_s()) / 2)

    def _forward(self, near: int, far: int) -> None:
        check(libc.prctl(PR_SET_TIMERSLACK, 1, 0, 0, 0))
        os.nice(-20)  # a real wire does not wait for a CPU
        queue: deque[tuple[float, int, bytes]] = deque()
        while True:
            timeout_s = max(0, queue[0][0] - time.monotonic()) if queue else None
            for end in select.select((near, far), (), (), timeout_s)[0]:
                due = time.monotonic() + self._delay_s.value
                queue.append((due, far if end == near else near, os.read(end, PACKET_MAX)))
            while queue and queue[0][0] <= time.monotonic():
                _, end, packet = queue.popleft()
                os.write(end, packet)

    @contextmanager
    def client_side(self) -> Iterator[None]:
        """Sockets and processes that this thread makes meanwhile are on the clients' end."""
        check(libc.setns(self._clients, CLONE_NEWNET))
        try:
            yield
        finally:
            check(libc.setns(self._servers, CLONE_NEWNET))

    @contextmanager
    def _connection(self) -> Iterator[tuple[socket.socket, socket.socket]]:
        with socket.create_server((self.server_address, 0)) as listener:
            with self.client_side():
                client = socket.create_connection(listener.getsockname())
            with client, listener.accept()[0] as server:
                yield client, server

    def _round_trips_s(self) -> list[float]:
        trips: list[float] = []
        with self._connection() as (client, server):
            until = time.monotonic() + PROBE_S
            while (begun := time.monotonic()) < until or len(trips) < 3:
                client.send(b"?")
                server.send(server.recv(1))
                client.recv(1)
                trips.append(time.monotonic() - begun)
        return trips

    def measure_rtt_s(self) -> float:
        return statistics.median(self._round_trips_s())

    def measure_bytes_per_s(self) -> float:
        """Of one TCP connection."""
        with self._connection() as (client, server), ThreadPoolExecutor(1) as executor:
            block, buffer = bytes(1 << 20), bytearray(1 << 20)
            received = executor.submit(lambda: sum(iter(lambda: server.recv_into(buffer), 0)))
            begun = time.monotonic()
            while time.monotonic() - begun < STREAM_S:
                client.sendall(block)
            client.shutdown(socket.SHUT_WR)
            return received.result() / (time.monotonic() - begun)

    def capture(self, action: Callable[[], object]) -> bytes:
        """The first packets that cross the wire during `action`."""
        packets = []
        with socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM) as tap:
            tap.bind((DEVICE, ETH_P_ALL))
            action()
            with suppress(BlockingIOError):
                while True:
                    packets.append(tap.recv(PACKET_MAX, socket.MSG_DONTWAIT))
        return b"".join(packets)
