"""Two sites of one server each, and the ways of bringing a volume's changes from one to the other."""

import json
import os
import subprocess
import time
from abc import ABC, abstractmethod
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

from .. import machine
from ..disk import Disk
from ..rebalance.files import WrongResult
from ..replica.switch import Switch, address
from ..scale.site import Daemon, wait_long

SOURCE, OTHER = 1, 2  # the hosts
HOSTS = 3
MAP_PORT = 24108
RSYNC = ("rsync", "-aHAX", "--delete")
RSYNC_MAX_S = 600  # It is stopped then, because it can take hours to compare many files across the link.
DaemonMaker = Callable[[str, str, str, int], Daemon]  # of the programs, a directory, an address and the map's port


class Place(NamedTuple):
    switch: Switch
    work: str
    root_fd: int  # of the directory for the disks' images
    programs: str
    mount_options: str
    make_daemon: DaemonMaker
    gib: int  # of each disk
    inodes: int

    def new_disk(self, name: str) -> str:
        return Disk(self.root_fd, f"{self.work}/{name}", self.gib, self.inodes).directory


class Time(NamedTuple):
    seconds: float
    is_complete: bool = True  # Otherwise the work was stopped, and would have taken longer.


class Copier(ABC):
    """`source` and `copy` are the two volumes, each mounted at its own site."""

    source: Path
    copy: Path

    def hold(self) -> None:
        """Nothing is copied from now until the next call of send() or prepare()."""

    @abstractmethod
    def send(self, directory: str, changed: list[str]) -> Time:
        """Brings the changes below a directory across. `changed` has the paths of the files that were written."""

    def prepare(self, directory: str, changed: list[str]) -> None:
        """Does the same for files whose time does not count."""
        self.send(directory, changed)


class Server:
    """A cluster of one server. Each of its volumes has one brick."""

    def __init__(self, place: Place, host: int) -> None:
        self.place, self.host = place, host
        self.daemon = place.make_daemon(place.programs, place.work, address(host), MAP_PORT)
        with place.switch.on(host):
            self.daemon.start()

    def ctl(self, *arguments: str) -> str:
        with self.place.switch.on(self.host):
            return self.daemon.ctl(*arguments)

    def add_volume(self, name: str) -> Path:
        """Returns its mount on this server."""
        disk = self.place.new_disk(f"{name}-disk")
        self.ctl("volume", "create", name, f"{address(self.host)}:{disk}/brick", "force")
        self.ctl("volume", "start", name)
        return self.mount(name, self.host)

    def mount(self, name: str, host: int) -> Path:
        map_file, top = f"{self.daemon.directory}/var/maps/{name}.json", Path(self.place.work, f"{name}-on{host}")
        machine.wait_for(map_file, lambda: os.path.exists(map_file))
        options = filter(None, (f"log-file={top}.log", "transport=tcp" * (host != self.host), self.place.mount_options))
        top.mkdir(exist_ok=True)
        with self.place.switch.on(host):
            machine.run(f"{self.place.programs}/mount.voldfs", map_file, str(top), "-o", ",".join(options))
        return top


class Mirror(Copier):
    def __init__(self, origin: Server, follower: Server) -> None:
        self.origin, self.follower, self.snapshots = origin, follower, 0
        self.source, self.copy = origin.add_volume("source"), follower.add_volume("mirror")
        key = Path(origin.place.work, "mirror.key")
        key.touch(mode=0o600)
        key.write_text(self.origin.ctl("volume", "key", "source", "add", "bench", "snapshots"))
        name = self.take_snapshot()
        self.follower.ctl("mirror", "create", "mirror", f"{address(SOURCE)}:/source", f"--key={key}")
        self.follower.ctl("mirror", "start", "mirror")
        self.await_snapshot(name)

    def take_snapshot(self) -> str:
        self.snapshots += 1
        self.origin.ctl("snapshot", "create", name := f"round{self.snapshots}", "source", "no-timestamp")
        return name

    def await_snapshot(self, name: str) -> None:
        def has_arrived() -> bool:
            (mirror,) = json.loads(self.follower.ctl("--json", "mirror", "status", "mirror"))["mirrors"]
            if mirror["error"]:
                raise WrongResult(f"the mirror has failed: {mirror['error']}")
            return bool(mirror["snapshot"] == name)

        wait_long(f"the mirror has the snapshot {name}", has_arrived)

    def send(self, directory: str, changed: list[str]) -> Time:
        name, begun = self.take_snapshot(), time.monotonic()
        self.await_snapshot(name)
        return Time(time.monotonic() - begun)


class Rsync(Copier):
    """It runs at the other site, and reads the source through a new mount across the link."""

    def __init__(self, origin: Server, other: Server) -> None:
        self.origin, self.source, self.copy = origin, origin.add_volume("rsync-source"), other.add_volume("rsync-copy")

    def send(self, directory: str, changed: list[str]) -> Time:
        distant = self.origin.mount("rsync-source", OTHER)
        os.statvfs(distant)  # waits for the connection
        begun = time.monotonic()
        try:
            machine.run(*RSYNC, f"{distant}/{directory}", str(self.copy), timeout=RSYNC_MAX_S)
            found = Time(time.monotonic() - begun)
        except subprocess.TimeoutExpired:
            found = Time(RSYNC_MAX_S, is_complete=False)
            self.prepare(directory, changed)
        machine.unmount(str(distant))
        return found

    def prepare(self, directory: str, changed: list[str]) -> None:
        """This does not cross the link."""
        machine.run(*RSYNC, f"{self.source}/{directory}", str(self.copy))
