"""Three managed servers with a disk each, and their volumes of replica 3. The mounts are on the caller's host."""

import json
import re
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from .. import machine
from ..disk import Disk
from ..replica.switch import address
from ..replica.target import Place
from ..scale.site import Daemon
from ..volumes import REPLICAS

SECTORS_WRITTEN = 6  # the field in a block device's stat
DaemonMaker = Callable[[str, str, str], Daemon]  # of the programs, a directory and an address


class Servers:
    def __init__(self, place: Place, make_daemon: DaemonMaker, first_host: int, gib: int, inodes: int) -> None:
        self.place, self.hosts = place, range(first_host, first_host + REPLICAS)
        self.disks = [f"{place.work}/disk{host}" for host in self.hosts]  # where they are mounted
        for disk in self.disks:
            if place.file_system == "ext4":  # Only ext4 has a fixed number of inodes.
                Disk(place.root_fd, disk, gib, inodes)
            else:
                machine.fresh_file_system(place.root_fd, disk, gib, place.file_system)
        self.daemons = [make_daemon(place.programs, disk, address(host)) for host, disk in zip(self.hosts, self.disks)]
        for host, daemon in zip(self.hosts, self.daemons):
            with place.switch.on(host):
                daemon.start()
        for daemon in self.daemons[1:]:
            self.ctl("peer", "probe", daemon.address)

    def ctl(self, *arguments: str) -> str:
        with self.place.switch.on(self.hosts[0]):
            return self.daemons[0].ctl(*arguments)

    def written_kib(self) -> list[float]:
        """What each disk has written so far, after a sync."""
        machine.run("sync", "--file-system", *self.disks)
        devices = [machine.run("findmnt", "--noheadings", "--output=SOURCE", disk).strip() for disk in self.disks]
        return [int(Path("/sys/class/block", Path(device).name, "stat").read_text().split()[SECTORS_WRITTEN]) / 2
                for device in devices]


class Volume:
    """Healthy, and mounted at `top`."""

    def __init__(self, servers: Servers, name: str) -> None:
        self.servers, self.name, self.top = servers, name, Path(servers.place.work, name)
        self.bricks = [Path(disk, name) for disk in servers.disks]
        self.snapshots = 0
        bricks = [f"{address(host)}:{brick}" for host, brick in zip(servers.hosts, self.bricks)]
        servers.ctl("volume", "create", name, "replica", str(REPLICAS), *bricks, "force")
        servers.ctl("volume", "start", name)
        machine.wait_for(f"the health of the volume {name}", self.is_healthy)
        self.top.mkdir()
        self.mount()

    def is_healthy(self) -> bool:
        with suppress(machine.Failed):  # as before the first election
            info = json.loads(self.servers.ctl("--json", "volume", "heal", self.name, "info"))
            return bool(info["sets"][0]["state"] == "healthy")
        return False

    def mount(self) -> None:
        first = self.servers.daemons[0]
        options = filter(None, ("transport=tcp", f"log-file={self.top}.log", self.servers.place.mount_options))
        machine.run(f"{first.programs}/mount.voldfs", f"{first.directory}/var/maps/{self.name}.json", str(self.top),
                    "-o", ",".join(options))

    def remount(self) -> None:
        machine.unmount(str(self.top))
        self.mount()

    def stop(self) -> None:
        machine.unmount(str(self.top))
        self.servers.ctl("volume", "stop", self.name)

    def take_snapshot(self) -> None:
        self.snapshots += 1
        self.servers.ctl("snapshot", "create", self.newest_snapshot().name, self.name, "no-timestamp")

    def newest_snapshot(self) -> Path:
        return self.top / ".snaps" / f"{self.name}-{self.snapshots}"

    def peak_mib(self) -> float:
        """The most resident memory that any replica has had."""
        pids = [int((brick / ".voldfs/lock").read_text()) for brick in self.bricks]
        statuses = "".join(Path(f"/proc/{pid}/status").read_text() for pid in pids)
        return max(map(int, re.findall(r"VmHWM:\s*(\d+)", statuses))) / 1024
