"""One set of three replicas, of voldfs and of GlusterFS. The mount is on the caller's host."""

import json
import os
import re
import shutil
import signal
import socket
import subprocess
import time
from abc import ABC, abstractmethod
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from ..bricks import make_bricks, mount_command, write_map
from ..network.volumes import DISK_GIB, PORT_BASE, Machine
from ..rebalance.files import WrongResult
from .switch import Switch, address

REPLICAS = 3
NAMES = ("voldfs", "glusterfs")
AGAINST = "against"  # voldfs, run by the programs of another build
VOLUMES = (*NAMES, AGAINST)
HOSTS = 1 + REPLICAS * len(VOLUMES)  # each volume has its own, so that an outage of one leaves the other alone
HEAL_MAX_S = 1800
POLL_S = 0.02
LIMITED, LIMIT_BYTES = "/limited", 1 << 40


class Place(NamedTuple):
    machine: Machine
    switch: Switch
    work: str
    root_fd: int  # of the directory for the disks' images
    programs: str
    mount_options: str  # of voldfs
    sync_delay_s: float
    against_programs: str = ""
    encryption: str | None = "off"  # of voldfs; None: its default
    quota: bool = False


class Volume(ABC):
    """Its replicas are named by their hosts."""

    def __init__(self, name: str, place: Place) -> None:
        self.name, self.place, self.machine = name, place, place.machine
        self.mount = f"{place.work}/{name}"
        self.hosts = [1 + REPLICAS * VOLUMES.index(name) + number for number in range(REPLICAS)]
        self.below = ""  # the directory of the volume that is mounted
        self._peak_mib = 0.0

    @abstractmethod
    def serve(self, bricks: list[str]) -> None:
        """Creates and starts the volume. Each brick is HOST:/PATH."""

    @abstractmethod
    def mount_command(self, directory: str, host: int) -> list[str]: ...

    @abstractmethod
    def pid(self, host: int) -> int: ...

    @abstractmethod
    def restart_replica(self, host: int) -> None: ...

    @abstractmethod
    def is_healed(self) -> bool: ...

    @abstractmethod
    def set_quota(self) -> None: ...

    def leader(self) -> int:
        """The host whose silence costs most."""
        return self.hosts[0]

    def counters(self) -> dict[str, int]:
        return {}

    def brick(self, host: int) -> str:
        return f"{self.mount}-disk{host}/brick"

    def start(self) -> None:
        for host in self.hosts:
            self.machine.fresh_ext4(self.place.root_fd, os.path.dirname(self.brick(host)), DISK_GIB)
        self.serve([f"{address(host)}:{self.brick(host)}" for host in self.hosts])
        os.mkdir(self.mount)
        self.attach()
        if self.place.quota:
            os.mkdir(self.mount + LIMITED)
            self.machine.unmount(self.mount)
            self.set_quota()
            self.below = LIMITED
            self.attach()
            self.machine.wait_for("the quota", lambda: shutil.disk_usage(self.mount).total == LIMIT_BYTES)

    def start_server(self, host: int, *command: str) -> None:
        if self.place.sync_delay_s:
            command = ("env", f"LD_PRELOAD={self.place.programs}/libslow_sync.so",
                       f"BENCH_SYNC_DELAY_US={round(self.place.sync_delay_s * 1e6)}", *command)
        with self.place.switch.on(host):
            self.machine.start(*command, log=f"{self.mount}-host{host}.log")

    def attach(self, directory: str = "", host: int = 0) -> None:
        """Returns once a new file reaches all replicas."""
        self.await_heal()
        with self.place.switch.on(host):
            self.machine.run(*self.mount_command(directory or self.mount, host))

        def reaches_all() -> bool:
            probe = Path(directory or self.mount, "probe")
            probe.touch()
            found = all(Path(self.brick(host) + self.below, probe.name).exists() for host in self.hosts)
            probe.unlink()
            return found

        self.machine.wait_for("a file on all replicas", reaches_all)

    def make_cold(self) -> None:
        self.machine.unmount(self.mount)
        self.machine.drop_caches()
        self.attach()

    def await_heal(self) -> None:
        deadline = time.monotonic() + HEAL_MAX_S
        while not self.is_healed():
            if time.monotonic() > deadline:
                raise WrongResult(f"the heal has not ended within {HEAL_MAX_S} s")
            time.sleep(POLL_S)

    def stop_replica(self, host: int) -> None:
        self.peak_mib()
        pid = self.pid(host)
        os.kill(pid, signal.SIGTERM)
        os.waitpid(pid, 0)  # the benchmark is the parent of daemons too

    def peak_mib(self) -> float:
        """The most resident memory that any replica's process has had."""
        for host in self.hosts:
            (kib,) = re.findall(r"VmHWM:\s*(\d+)", Path(f"/proc/{self.pid(host)}/status").read_text())
            self._peak_mib = max(self._peak_mib, int(kib) / 1024)
        return self._peak_mib


class Voldfs(Volume):
    def serve(self, bricks: list[str]) -> None:
        self.replicas = make_bricks(self.machine.run, self.place.programs, f"{self.mount}.json",
                                    f"--replica={REPLICAS}", "--unix-dir", "", f"--port-base={PORT_BASE}", self.name,
                                    *bricks, encryption=self.place.encryption)
        for host in self.hosts:
            self.restart_replica(host)
        self.machine.wait_for("the replicas", self.is_healed)

    def restart_replica(self, host: int) -> None:
        self.start_server(host, *self.replicas[self.hosts.index(host)].command, f"--unix={self.mount}-{host}.sock")

    def map_on(self, host: int) -> str:
        """The hosts share a file system, so only a server's own copy of the map may name its unix socket."""
        if host not in self.hosts:
            return f"{self.mount}.json"
        document = json.loads(Path(f"{self.mount}.json").read_text())
        for brick in document["bricks"]:
            for each in (brick, *brick["replicas"]):
                each["unix"] = f"{self.mount}-{host}.sock" if each["host"] == address(host) else ""
        write_map(f"{self.mount}-{host}.json", document)
        shutil.copy(f"{self.mount}.json.secret", f"{self.mount}-{host}.json.secret")
        return f"{self.mount}-{host}.json"

    def mount_command(self, directory: str, host: int) -> list[str]:
        options = filter(None, (self.place.mount_options, self.below and f"subdir-mount={self.below}"))
        return mount_command(self.place.programs, self.map_on(host), directory, ",".join(options))

    def set_quota(self) -> None:
        """The next mount passes the map on to the replicas."""
        document = json.loads(Path(f"{self.mount}.json").read_text())
        version = document["version"] + 1
        directory = os.getxattr(self.brick(self.hosts[0]) + LIMITED, "trusted.voldfs.id").hex()
        quotas = {"enabled": True, "generation": version, "soft_percent": 80,
                  "limits": [f"{version} {directory} {LIMIT_BYTES} 0 0 0"]}
        write_map(f"{self.mount}.json", document | {"version": version, "quotas": quotas})

    def pid(self, host: int) -> int:
        return int(Path(self.brick(host), ".voldfs/lock").read_text())

    def metrics(self, host: int) -> dict[str, str]:
        """Those named voldfs_replica_*, without that prefix. Empty: the replica does not answer."""
        with self.place.switch.on(host), suppress(ConnectionError), socket.socket(socket.AF_UNIX) as connection:
            if name := re.search(r"@(voldfs/brick/\S+)", Path("/proc/thread-self/net/unix").read_text()):
                connection.connect("\0" + name[1])
                connection.sendall(b"GET /metrics HTTP/1.1\r\nHost: localhost\r\n\r\n")
                return dict(re.findall(r"^voldfs_replica_(\w+)\{.*\} (\S+)$", connection.makefile().read(), re.M))
        return {}

    def leader(self) -> int:
        return max(self.hosts, key=lambda host: self.metrics(host).get("serving") == "1")

    def is_healed(self) -> bool:
        whole = {"serving": "1", "set_in_sync": str(REPLICAS), "set_min_in_sync": "2"}
        return any(whole.items() <= self.metrics(host).items() for host in self.hosts)


class Gluster(Volume):
    """Each host has a glusterd with a mount namespace of its own, in which its directories are below `state`."""

    DIRECTORIES = {"lib": "/var/lib/glusterd", "log": "/var/log/glusterfs", "run": "/run"}

    def state(self, host: int) -> Path:
        return Path(f"{self.mount}-state{host}")

    def cli(self, host: int, *arguments: str) -> list[str]:
        return ["gluster", "--mode=script", f"--glusterd-sock={self.state(host)}/run/glusterd.socket",
                f"--log-file={self.state(host)}/log/cli.log", *arguments]

    def insist(self, host: int, *arguments: str) -> None:
        """For commands that fail until the daemons have found each other."""
        def succeeds() -> bool:
            return subprocess.run(self.cli(host, *arguments), check=False, capture_output=True).returncode == 0

        self.machine.wait_for(f"gluster {' '.join(arguments)}", succeeds)

    def serve(self, bricks: list[str]) -> None:
        for host in self.hosts:
            script = ""
            for name, directory in self.DIRECTORIES.items():
                (self.state(host) / name).mkdir(parents=True)
                script += f"mount --bind {self.state(host)}/{name} {directory}; "
            self.start_server(host, "unshare", "--mount", "sh", "-ec", script + "exec glusterd --no-daemon")
        for host in self.hosts[1:]:
            self.insist(self.hosts[0], "peer", "probe", address(host))
        self.insist(self.hosts[0], "volume", "create", self.name, "replica", str(REPLICAS), *bricks, "force")
        self.insist(self.hosts[0], "volume", "start", self.name)

    def mount_command(self, directory: str, host: int) -> list[str]:
        return ["mount", "-t", "glusterfs", "-o", f"log-file={directory}.log",
                f"{address(self.hosts[1])}:/{self.name}{self.below}", directory]

    def set_quota(self) -> None:
        self.insist(self.hosts[0], "volume", "quota", self.name, "enable")
        self.insist(self.hosts[0], "volume", "quota", self.name, "limit-usage", LIMITED, str(LIMIT_BYTES))

    def pid(self, host: int) -> int:
        (file,) = self.state(host).glob(f"run/gluster/vols/{self.name}/*.pid")
        return int(file.read_text())

    def restart_replica(self, host: int) -> None:
        self.insist(host, "volume", "start", self.name, "force")
        self.insist(host, "volume", "heal", self.name)

    def is_healed(self) -> bool:
        """Reads the index that `heal info` reads, because that command would slow the heal."""
        for host in self.hosts:
            with suppress(FileNotFoundError), os.scandir(f"{self.brick(host)}/.glusterfs/indices/xattrop") as index:
                if any(not entry.name.startswith("xattrop-") for entry in index):
                    return False
        return True


def make(name: str, place: Place) -> Volume:
    if name == AGAINST:
        return Voldfs(name, place._replace(programs=place.against_programs, quota=False))
    return Voldfs(name, place) if name == "voldfs" else Gluster(name, place)
