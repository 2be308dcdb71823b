"""One set of three replicas on models of spinning disks. No voldmgmt runs, so only the test starts a replica."""

import json
import os
import re
import signal
import socket
import struct
import subprocess
from contextlib import suppress
from pathlib import Path

from benchmark.bricks import make_bricks
from benchmark.disk import SpinningDisk, black_out, end_processes
from harness.checks import WAIT_S, Failed, eventually, expect, run
from harness.network import ROUTER

REPLICAS = 3


class Replica:
    def __init__(self, work, name, root_fd, disk_gib):
        self.disk = SpinningDisk(root_fd, str(work / name), disk_gib, inodes=100_000)
        self.drive = self.disk.drive
        self.brick, self.log = work / name / "brick", work / f"{name}.log"

    def start(self, command):
        with open(self.log, "ab") as log:
            self.log_start = log.tell()
            self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def logged(self, pattern):
        """The matches since the replica's last start."""
        return re.findall(pattern, self.log.read_bytes()[self.log_start:].decode(errors="replace"))

    def metrics(self):
        """Those named voldfs_replica_*, without that prefix. Empty: the replica does not answer."""
        for name in set(re.findall(r"@(voldfs/brick/\S+)", Path("/proc/net/unix").read_text())):
            with suppress(ConnectionError, TimeoutError), socket.socket(socket.AF_UNIX) as connection:
                connection.settimeout(WAIT_S)
                connection.connect("\0" + name)
                pid, _, _ = struct.unpack("3i", connection.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 12))
                if pid == self.process.pid:
                    connection.sendall(b"GET /metrics HTTP/1.1\r\nHost: localhost\r\n\r\n")
                    found = re.findall(r"^voldfs_replica_(\w+)\{.*\} (\S+)$", connection.makefile().read(), re.M)
                    return {key: float(value) for key, value in found}
        return {}


class SpinningSet:
    """Healthy and mounted at `top`, with the disks' delay off. `fill` gets the first brick before it is adopted.

    With a `host` of harness.network, the second replica and the mount run there, and the others on the router."""

    def __init__(self, build, work, name, disk_gib=8, flags=(), fill=None, host=None):
        self.build, self.flags, self.enter_host = build, flags, host.enter if host else []
        self.top, self.map = work / name, work / f"{name}.json"
        root_fd = os.open(work, os.O_RDONLY)
        self.replicas = [Replica(work, f"{name}-{number}", root_fd, disk_gib) for number in range(REPLICAS)]
        os.close(root_fd)
        if fill:
            fill(self.replicas[0].brick)
        addresses = [ROUTER, host.address, ROUTER] if host else [f"127.0.0.{number + 2}" for number in range(REPLICAS)]
        names = [f"{address}:{replica.brick}" for address, replica in zip(addresses, self.replicas, strict=True)]
        bricks = make_bricks(run, str(build.bin), str(self.map), f"--replica={REPLICAS}", "--unix-dir", "", "vol",
                             *names, encryption="off")
        self.commands = [brick.command for brick in bricks]
        self.commands[1] = [*self.enter_host, *self.commands[1]]
        entries = json.loads(self.map.read_text())["bricks"][0]["replicas"]
        for replica, entry in zip(self.replicas, entries, strict=True):
            replica.id = entry["id"]
        self.top.mkdir()
        self.start()
        self.await_health()
        self.mount()

    def start(self):
        for replica, command in zip(self.replicas, self.commands, strict=True):
            replica.start([*command, *self.flags])

    def mount(self):
        run(*self.enter_host, self.build.bin / "mount.voldfs", self.map, self.top, "-o", f"log-file={self.top}.log")

    def pids(self):
        return [replica.process.pid for replica in self.replicas]

    def stop(self):
        """Leaves the disks mounted."""
        self.set_delayed(False)
        eventually(lambda: run("umount", self.top))
        end_processes(self.pids(), signal.SIGTERM)
        expect("the replicas' exit statuses", [replica.process.wait() for replica in self.replicas], [0] * REPLICAS)

    def grow_old(self, is_delayed=False):
        """Stops the set, and starts it with cold caches."""
        self.await_health()
        self.stop()
        for replica in self.replicas:
            replica.disk.unmount()
            replica.disk.mount()
        self.set_delayed(is_delayed)
        self.start()
        self.await_health()
        self.mount()

    def black_out(self):
        """Returns with the disks mounted again, and the replicas not started. The client lives on."""
        black_out(self.pids(), [replica.disk for replica in self.replicas])
        for replica in self.replicas:
            replica.process.wait()
            replica.disk.mount()

    def finish(self, compares=True):
        """Expects the set to become healthy with equal replicas, and removes it."""
        self.set_delayed(False)
        self.await_health()
        self.stop()
        if compares:
            run(self.build.bin / "voldcheck", "--compare", *(replica.brick for replica in self.replicas))
        for replica in self.replicas:
            replica.disk.unmount()
            replica.disk.discard()

    def set_delayed(self, is_delayed):
        for replica in self.replicas:
            replica.drive.set_delayed(is_delayed)

    def counts(self, since=None):
        now = [replica.drive.counts() for replica in self.replicas]
        return [each.since(earlier) for each, earlier in zip(now, since, strict=True)] if since else now

    def logged(self, pattern):
        return [match for replica in self.replicas for match in replica.logged(pattern)]

    def await_health(self):
        """Returns the primary."""
        whole = {"serving": 1, "set_in_sync": REPLICAS, "set_min_in_sync": 2}
        primaries = []

        def is_healthy():
            primaries.extend(replica for replica in self.replicas if whole.items() <= replica.metrics().items())
            if not primaries:
                raise Failed("no primary has all replicas in sync")

        eventually(is_healthy)
        return primaries[0]
