#!/usr/bin/python3 -B
"""Checks that the harness's links are as bad as they claim. A busy machine can only make them worse."""

import socket
import struct
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
from harness import sandbox  # noqa: E402
from harness.checks import WAIT_S, expect  # noqa: E402
from harness.network import MTU, Host, Link, Network  # noqa: E402

SENT_BYTES = 500_000
ETHERNET_HEADER_BYTES = 14
TOTAL_RETRANSMISSIONS = struct.Struct("100xI")  # tcpi_total_retrans of struct tcp_info


def socket_on(host: Host) -> socket.socket:
    def make() -> socket.socket:
        with open(f"/run/netns/{host.name}") as namespace:
            expect("the result of setns", sandbox.libc.setns(namespace.fileno(), sandbox.CLONE_NEWNET), 0)
        return socket.socket()

    with ThreadPoolExecutor(1) as executor:
        made = executor.submit(make).result()
    made.settimeout(WAIT_S)
    return made


def transfer(source: Host, target: Host) -> tuple[float, float, int]:
    """Returns the seconds of the connect and of the transfer, and how many packets were sent again."""
    with socket_on(target) as listener, socket_on(source) as sender, ThreadPoolExecutor(1) as executor:
        listener.listen()
        begun = time.monotonic()
        sender.connect((target.address, listener.getsockname()[1]))
        connected = time.monotonic()
        executor.submit(sender.sendall, bytes(SENT_BYTES))
        with listener.accept()[0] as receiver:
            expect("the bytes received", len(receiver.recv(SENT_BYTES, socket.MSG_WAITALL)), SENT_BYTES)
            for end in (sender, receiver):
                algorithm = end.getsockopt(socket.IPPROTO_TCP, socket.TCP_CONGESTION, 16)
                expect("the congestion control", algorithm.rstrip(b"\0"), b"cubic")
        info = sender.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, TOTAL_RETRANSMISSIONS.size)
        return connected - begun, time.monotonic() - connected, TOTAL_RETRANSMISSIONS.unpack(info)[0]


def check() -> int:
    network = Network(seed=1)
    plain, other = network.add_host("plain"), network.add_host("other")
    slow, distant, lossy = (network.add_host(name, Link.parse(link))
                            for name, link in (("slow", "10mbit"), ("distant", "100mbit,50ms"), ("lossy", "5%")))
    transfer(plain, other)
    size, packets = map(int, plain.run("awk '/uplink:/ { print $10, $11 }' /proc/net/dev").split())
    expect(f"whether {size} bytes in {packets} packets are Ethernet frames",
           size <= packets * (MTU + ETHERNET_HEADER_BYTES), True)
    for ends in (lambda host: (plain, host), lambda host: (host, plain)):
        expect("whether the rate is limited", transfer(*ends(slow))[1] >= SENT_BYTES * 8 / 10e6, True)
        expect("whether packets are delayed", transfer(*ends(distant))[0] >= 0.05, True)
        expect("whether packets are lost", transfer(*ends(lossy))[2] >= 5, True)
    return 0


if __name__ == "__main__":
    sys.exit(sandbox.run(check))
