"""Volumes that grow, of voldfs and of GlusterFS. Both take the same commands."""

import json
import os
import re
import time
from abc import ABC, abstractmethod
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from typing import NamedTuple, Protocol

from ..bricks import mount_command
from .files import WrongResult

BRICKS_BEFORE = 2
BRICK_GIB = 16  # sparse; ext4 gives it a million inodes
REBALANCE_MAX_S = 3 * 3600
POLL_MIN_S = 0.1
POLL_PART = 0.02  # of the time so far: the error of a measured duration


class Machine(Protocol):
    """What is used of machine.py."""

    ADDRESS: str
    Failed: type[Exception]

    def run(self, *command: str) -> str: ...

    def wait_for(self, what: str, condition: Callable[[], bool]) -> None: ...

    def fresh_ext4(self, root_fd: int, directory: str, gib: int) -> str: ...

    def unmount(self, directory: str) -> None: ...

    def drop_caches(self) -> None: ...

    def settle(self, seconds: float) -> bool: ...


class Daemon(Protocol):
    """What is used of a running mgmt.Daemon."""

    programs: str
    address: str
    directory: str

    def ctl(self, *arguments: str) -> str: ...


class Place(NamedTuple):
    machine: Machine
    work: str
    root_fd: int  # of the directory for the disks' images


class Cluster(ABC):
    """One node with its management daemon."""

    name: str
    brick_program: str

    def __init__(self, place: Place, address: str) -> None:
        self.place, self.address = place, address

    @abstractmethod
    def volume(self, *arguments: str) -> str:
        """Runs a `volume` command, and answers its questions with yes."""

    @abstractmethod
    def mount(self, volume: str, directory: str) -> None: ...

    @abstractmethod
    def rebalance_status(self, volume: str) -> str:
        """Text with gluster's words for the state."""


class Voldfs(Cluster):
    name, brick_program = "voldfs", "voldbrick"

    def __init__(self, place: Place, daemon: Daemon, mount_options: str) -> None:
        super().__init__(place, daemon.address)
        self.daemon, self.mount_options = daemon, mount_options

    def volume(self, *arguments: str) -> str:
        return self.daemon.ctl("volume", *arguments)

    def mount(self, volume: str, directory: str) -> None:
        map_file = f"{self.daemon.directory}/var/maps/{volume}.json"
        self.place.machine.wait_for(map_file, lambda: os.path.exists(map_file))
        self.place.machine.run(*mount_command(self.daemon.programs, map_file, directory, self.mount_options))

    def rebalance_status(self, volume: str) -> str:
        return str(json.loads(self.daemon.ctl("--json", "volume", "rebalance", volume, "status"))["task"]["state"])


class Gluster(Cluster):
    name, brick_program = "glusterfs", "glusterfsd"

    def __init__(self, place: Place) -> None:
        super().__init__(place, place.machine.ADDRESS)

    def volume(self, *arguments: str) -> str:
        return self.place.machine.run("gluster", "--mode=script", "volume", *arguments)

    def mount(self, volume: str, directory: str) -> None:
        self.place.machine.run("mount", "-t", "glusterfs", f"{self.address}:/{volume}", directory)

    def rebalance_status(self, volume: str) -> str:
        return self.volume("rebalance", volume, "status")


def is_completed(status: str) -> bool:
    if "in progress" in status:
        return False
    if re.search(r"\b(failed|stopped)\b", status):
        raise WrongResult(f"the rebalance has not completed:\n{status}")
    return "completed" in status and "not started" not in status


def memory_mib(process: Path, field: str) -> float:
    lines = (process / "status").read_text().splitlines()
    return next(int(line.split()[1]) for line in lines if line.startswith(field)) / 1024


class Volume:
    """A mounted volume on fresh disks. `cleanup` removes both."""

    def __init__(self, cluster: Cluster, name: str, cleanup: ExitStack) -> None:
        self.cluster, self.name, self.machine = cluster, name, cluster.place.machine
        self.mount = f"{cluster.place.work}/{name}"
        self.bricks = []  # the last is added by grow()
        for n in range(BRICKS_BEFORE + 1):
            disk = self.machine.fresh_ext4(cluster.place.root_fd, f"{self.mount}-disk{n}", BRICK_GIB)
            cleanup.callback(self.machine.unmount, disk)
            self.bricks.append(f"{disk}/brick")
        cluster.volume("create", name, *(f"{cluster.address}:{brick}" for brick in self.bricks[:-1]), "force")
        cleanup.callback(cluster.volume, "delete", name)
        cluster.volume("start", name)
        cleanup.callback(cluster.volume, "stop", name)
        os.mkdir(self.mount)
        cluster.mount(name, self.mount)
        cleanup.callback(self.machine.unmount, self.mount)

    def remount(self) -> None:
        self.machine.unmount(self.mount)
        self.cluster.mount(self.name, self.mount)

    def grow(self, throttle: str) -> None:
        self.cluster.volume("add-brick", self.name, f"{self.cluster.address}:{self.bricks[-1]}", "force")
        self.cluster.volume("set", self.name, "cluster.rebal-throttle", throttle)

    def completed(self) -> bool:
        return is_completed(self.cluster.rebalance_status(self.name))

    def rebalance(self, *kind: str, poll_min_s: float = POLL_MIN_S,
                  in_progress: Callable[[], None] = lambda: None) -> float:
        """Seconds from the start until it has completed. Calls `in_progress` whenever it is known not to have."""
        begun = time.monotonic()
        self.cluster.volume("rebalance", self.name, *kind, "start")
        while not self.completed():
            in_progress()
            elapsed_s = time.monotonic() - begun
            if elapsed_s > REBALANCE_MAX_S:
                raise WrongResult(f"the rebalance has not completed within {REBALANCE_MAX_S} s")
            time.sleep(max(poll_min_s, POLL_PART * elapsed_s))
        return time.monotonic() - begun

    def brick_processes(self) -> list[Path]:
        """Their directories in /proc, which shows the benchmark's own processes only. One volume runs at a time."""
        found = []
        for process in Path("/proc").glob("[0-9]*"):
            try:
                is_zombie = not (process / "cmdline").read_bytes()
                if (process / "comm").read_text().strip() == self.cluster.brick_program and not is_zombie:
                    found.append(process)
            except (FileNotFoundError, ProcessLookupError):
                continue  # another process, which has ended
        if len(found) != len(self.bricks):
            raise WrongResult(f"{len(found)} processes of {len(self.bricks)} bricks run")
        return found

    def watch_memory(self) -> Callable[[], float]:
        """Gives a function that tells by how many MiB a brick's peak has exceeded its present size, at most."""
        before = {}
        for process in self.brick_processes():
            (process / "clear_refs").write_text("5")  # resets VmHWM
            before[process] = memory_mib(process, "VmRSS")
        return lambda: max(memory_mib(process, "VmHWM") - mib for process, mib in before.items())
