"""Network namespaces that stand for hosts, with the same delay between any two. Host 0 is the caller's."""

import ctypes
import multiprocessing
import os
import select
import socket
import statistics
import time
from collections import deque
from collections.abc import Iterator
from contextlib import contextmanager

from ..network.link import CLONE_NEWNET, PACKET_MAX, PR_SET_TIMERSLACK, check, libc, open_end, open_namespace

NETWORK = "198.51.100"
VNET_HEADER_BYTES = 10
DESTINATION = slice(VNET_HEADER_BYTES + 16, VNET_HEADER_BYTES + 20)  # of an IPv4 packet
PROBES = 100
IP_MTU, TCP_CONGESTION = 14, 13


def address(host: int) -> str:
    return f"{NETWORK}.{host + 1}"


class Switch:
    def __init__(self, hosts: int, rtt_s: float) -> None:
        self._namespaces: list[int] = []
        ends = []
        for host in range(hosts):
            if host:
                check(libc.unshare(CLONE_NEWNET))
            self._namespaces.append(open_namespace())
            ends.append(open_end(address(host), f"{NETWORK}.0/24"))
        check(libc.setns(self._namespaces[0], CLONE_NEWNET))
        self._delay_s = multiprocessing.RawValue(ctypes.c_double, rtt_s / 2)
        self._silent_end = multiprocessing.RawValue(ctypes.c_int, -1)
        self._ends = ends
        multiprocessing.get_context("fork").Process(target=self._forward, daemon=True).start()
        # Forwarding takes time too. A busy machine must not make the wire shorter, so the best trip counts.
        self._delay_s.value = max(0, rtt_s - min(self._round_trips_s()) / 2)

    def _forward(self) -> None:
        check(libc.prctl(PR_SET_TIMERSLACK, 1, 0, 0, 0))
        os.nice(-20)  # a real switch does not wait for a CPU
        routes = {socket.inet_aton(address(host)): end for host, end in enumerate(self._ends)}
        queue: deque[tuple[float, int, bytes]] = deque()
        while True:
            timeout_s = max(0, queue[0][0] - time.monotonic()) if queue else None
            for source in select.select(self._ends, (), (), timeout_s)[0]:
                due, packet = time.monotonic() + self._delay_s.value, os.read(source, PACKET_MAX)
                target = routes.get(packet[DESTINATION])
                if target is not None and self._silent_end.value not in (source, target):
                    queue.append((due, target, packet))
            while queue and queue[0][0] <= time.monotonic():
                os.write(*queue.popleft()[1:])

    @contextmanager
    def on(self, host: int) -> Iterator[None]:
        """Sockets and processes that this thread makes meanwhile are on that host."""
        check(libc.setns(self._namespaces[host], CLONE_NEWNET))
        try:
            yield
        finally:
            check(libc.setns(self._namespaces[0], CLONE_NEWNET))

    @contextmanager
    def silenced(self, host: int) -> Iterator[None]:
        """Drops all packets from and to the host."""
        self._silent_end.value = self._ends[host]
        try:
            yield
        finally:
            self._silent_end.value = -1

    def _round_trips_s(self) -> list[float]:
        with self.on(1):
            listener = socket.create_server((address(1), 0))
        trips: list[float] = []
        with listener, socket.create_connection(listener.getsockname()) as client, listener.accept()[0] as server:
            while len(trips) < PROBES and sum(trips) < 1:
                begun = time.monotonic()
                client.send(b"?")
                server.send(server.recv(1))
                client.recv(1)
                trips.append(time.monotonic() - begun)
        return trips

    def describe_tcp(self) -> str:
        """Says what the kernel has chosen for a connection between two servers."""
        with self.on(1):
            listener = socket.create_server((address(1), 0))
        with self.on(2):
            client = socket.socket()
        with listener, client:
            client.connect(listener.getsockname())
            with listener.accept()[0] as server:
                names = {each.getsockopt(socket.IPPROTO_TCP, TCP_CONGESTION, 16).split(b"\0")[0].decode()
                         for each in (client, server)}
            return f"MTU {client.getsockopt(socket.IPPROTO_IP, IP_MTU):,} and {'/'.join(sorted(names))}"

    def measure_rtt_s(self) -> float:
        return statistics.median(self._round_trips_s())
