"""One set of three replicas, of voldfs and of GlusterFS. The mount is on the caller's host."""

import os
import re
import shutil
import signal
import time
from pathlib import Path
from typing import NamedTuple

from ..network.target import DISK_GIB, PORT_BASE
from ..rebalance.files import WrongResult
from ..volumes import REPLICAS, Gluster, Machine, Voldfs, Volume
from .switch import Switch, address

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
    sets: int = 1  # on the same hosts and disks
    file_system: str = "ext4"  # of the disks


class ReplicaSet:
    """Its replicas are named by their hosts."""

    def __init__(self, name: str, place: Place) -> None:
        self.name, self.place, self.machine = name, place, place.machine
        self.mount = f"{place.work}/{name}"
        self.hosts = [1 + REPLICAS * VOLUMES.index(name) + number for number in range(REPLICAS)]
        self.below = ""  # the directory of the volume that is mounted
        self._peak_mib = 0.0
        self.volume: Volume = Gluster(place.machine, name, place.work) if name == "glusterfs" else Voldfs(
            place.machine, name, place.work, encryption=place.encryption, programs=place.programs,
            mount_options=place.mount_options, map_flags=["--unix-dir", "", f"--port-base={PORT_BASE}"])
        self.volume.on = lambda replica: place.switch.on(self.hosts[replica % REPLICAS])
        if place.sync_delay_s:
            self.volume.wrapper = ("env", f"LD_PRELOAD={place.programs}/libslow_sync.so",
                                   f"BENCH_SYNC_DELAY_US={round(place.sync_delay_s * 1e6)}")

    def pid(self, host: int) -> int:
        return self.volume.pid(self.hosts.index(host))

    def restart_replica(self, host: int) -> None:
        self.volume.restart(self.hosts.index(host))

    def leader(self) -> int:
        return self.hosts[self.volume.leader()]

    def counters(self) -> dict[str, int]:
        return {}

    def brick(self, host: int, number: int = 0) -> str:
        return f"{self.mount}-disk{host}/brick{number or ''}"

    def start(self) -> None:
        for host in self.hosts:
            self.machine.fresh_file_system(self.place.root_fd, os.path.dirname(self.brick(host)), DISK_GIB,
                                           self.place.file_system)
        self.volume.serve([f"{address(host)}:{self.brick(host, number)}"
                           for number in range(self.place.sets) for host in self.hosts])
        os.mkdir(self.mount)
        self.attach()
        if self.place.quota:
            os.mkdir(self.mount + LIMITED)
            self.machine.unmount(self.mount)
            self.volume.set_quota(LIMITED, LIMIT_BYTES)
            self.below = LIMITED
            self.attach()
            self.machine.wait_for("the quota", lambda: shutil.disk_usage(self.mount).total == LIMIT_BYTES)

    def attach(self, directory: str = "", host: int = 0) -> None:
        """Returns once a new file reaches all replicas."""
        self.await_heal()
        with self.place.switch.on(host):
            self.volume.mount(directory or self.mount, self.below, self.hosts.index(host) if host else None)

        def reaches_all() -> bool:
            probe = Path(directory or self.mount, "probe")
            probe.touch()
            found = any(all(Path(self.brick(host, number) + self.below, probe.name).exists() for host in self.hosts)
                        for number in range(self.place.sets))
            probe.unlink()
            return found

        self.machine.wait_for("a file on all replicas", reaches_all)

    def make_cold(self) -> None:
        self.machine.unmount(self.mount)
        self.machine.drop_caches()
        self.attach()

    def await_heal(self) -> None:
        deadline = time.monotonic() + HEAL_MAX_S
        while not self.volume.is_healed():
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


def make(name: str, place: Place) -> ReplicaSet:
    return ReplicaSet(name, place._replace(programs=place.against_programs, quota=False) if name == AGAINST else place)
