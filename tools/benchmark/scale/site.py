"""A managed volume of one replica set, whose three disks have no delay."""

import json
import os
import re
import signal
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Any, Protocol

from .. import machine
from ..disk import Disk, black_out, end_processes
from ..rebalance.files import WrongResult

REPLICAS = 3
ID_XATTR = "trusted.voldfs.id"
WAIT_MAX_S = 6 * 3600
POLL_MIN_S, POLL_MAX_S, POLL_PART = 0.05, 2, 0.02  # of the time so far, so that looking costs little
SPARE_INODES, SPARE_GIB = 50_000, 8
BYTES_OF_A_FILE = 16 << 10  # ample for its inode, its name and its index


class Daemon(Protocol):
    """What is used of mgmt.Daemon."""

    programs: str
    address: str
    directory: str

    def start(self) -> float: ...
    def kill(self) -> None: ...
    def ctl(self, *arguments: str) -> str: ...


def wait_long(what: str, condition: Callable[[], bool]) -> None:
    begun = time.monotonic()
    while not condition():
        if (waited_s := time.monotonic() - begun) > WAIT_MAX_S:
            raise WrongResult(f"{what}: not within {WAIT_MAX_S} s")
        time.sleep(min(max(POLL_MIN_S, POLL_PART * waited_s), POLL_MAX_S))


class Site:
    """All replicas are on the daemon's node, which starts a killed one again."""

    def __init__(self, daemon: Daemon, work: str, root_fd: int, mount_options: str, files: int) -> None:
        self.daemon, self.root_fd, self.mount_options, self.files = daemon, root_fd, mount_options, files
        self.name = f"files{files}"
        self.top = Path(work, self.name)
        self.top.mkdir()
        self.disks = [self.new_disk(replica) for replica in range(REPLICAS)]
        self._peak_mib = 0.0

    def new_disk(self, replica: int) -> Disk:
        gib = SPARE_GIB + (self.files * BYTES_OF_A_FILE >> 30)
        return Disk(self.root_fd, f"{self.top}-disk{replica}", gib, SPARE_INODES + 2 * self.files)

    def brick(self, replica: int) -> Path:
        return Path(self.disks[replica].directory, "brick")

    def brick_name(self, replica: int) -> str:
        return f"{self.daemon.address}:{self.brick(replica)}"

    def command(self, verb: str, *arguments: str) -> Any:
        return json.loads(self.daemon.ctl("--json", "volume", verb, self.name, *arguments))

    def create(self) -> None:
        self.command("create", "replica", str(REPLICAS), *map(self.brick_name, range(REPLICAS)), "force")
        self.command("start")

    def mount(self) -> None:
        options = ",".join(filter(None, (f"log-file={self.top}.log", self.mount_options)))
        machine.run(f"{self.daemon.programs}/mount.voldfs", f"{self.daemon.directory}/var/maps/{self.name}.json",
                    str(self.top), "-o", options)

    def is_healthy(self) -> bool:
        with suppress(machine.Failed):  # as while the set is down
            return bool(self.command("heal", "info")["sets"][0]["state"] == "healthy")
        return False

    def inodes(self, replica: int) -> int:
        usage = os.statvfs(self.disks[replica].directory)
        return usage.f_files - usage.f_ffree

    def await_health(self) -> None:
        """Does not trust the status alone: each disk must hold as many inodes as there are files."""
        wait_long("a healthy set", lambda: min(map(self.inodes, range(REPLICAS))) >= self.files and self.is_healthy())

    def is_adopting(self) -> bool:
        """Whether the primary knows of a directory that is not adopted yet, or is looking for one."""
        primary = self.primary_status()
        return bool(primary["adopting"] or any(job["kind"] == "adoption" for job in primary.get("jobs", [])))

    def await_adoption(self, directories: list[str]) -> None:
        """Does not trust the status alone, which knows only the directories that the brick has met: each one must have
        its id on each disk."""
        waiting = [self.brick(replica) / directory for directory in directories for replica in range(REPLICAS)]

        def is_done() -> bool:
            while waiting and waiting[-1].exists() and ID_XATTR in os.listxattr(waiting[-1]):
                waiting.pop()
            return not waiting and not self.is_adopting()

        wait_long("the end of the adoption", is_done)

    def pid(self, replica: int) -> int:
        return int((self.brick(replica) / ".voldfs/lock").read_text())

    def pids(self) -> list[int]:
        """Of the replicas that run."""
        found = []
        for replica in range(REPLICAS):
            with suppress(OSError, ValueError):
                if Path(f"/proc/{(pid := self.pid(replica))}/exe").readlink().name == "voldbrick":
                    found.append(pid)
        return found

    def primary_status(self) -> Any:
        for brick in self.command("status")["bricks"].values():
            if brick.get("replica", {}).get("role") == "primary":
                return brick
        raise WrongResult("the set has no primary")

    def primary(self) -> int:
        return list(map(self.pid, range(REPLICAS))).index(self.primary_status()["pid"])

    def note_memory(self) -> None:
        """Is due before a replica ends."""
        for pid in self.pids():
            (kib,) = re.findall(r"VmHWM:\s*(\d+)", Path(f"/proc/{pid}/status").read_text())
            self._peak_mib = max(self._peak_mib, int(kib) / 1024)

    def take_peak_mib(self) -> float:
        """The most resident memory that a replica has had since the last call."""
        self.note_memory()
        for pid in self.pids():
            Path(f"/proc/{pid}/clear_refs").write_text("5")  # sets VmHWM to the present size
        peak_mib, self._peak_mib = self._peak_mib, 0
        return peak_mib

    def kill(self, replica: int) -> None:
        self.note_memory()
        end_processes([self.pid(replica)], signal.SIGKILL)

    def stop(self) -> None:
        """Leaves the disks unmounted."""
        machine.unmount(str(self.top))
        self.note_memory()
        self.command("stop")
        for disk in self.disks:
            disk.unmount()

    def mount_disks(self) -> None:
        for disk in self.disks:
            disk.mount()

    def black_out(self) -> None:
        """Ends the daemon too. The client lives on."""
        self.note_memory()
        self.daemon.kill()
        black_out(self.pids(), self.disks)

    def replace_disk(self, replica: int) -> None:
        """Stops the replica, and mounts an empty disk for it."""
        self.note_memory()
        self.command("reset-brick", self.brick_name(replica), "start")
        self.disks[replica].unmount()
        self.disks[replica].discard()
        self.disks[replica] = self.new_disk(replica)

    def remove(self) -> None:
        self.stop()
        self.command("delete")
        for disk in self.disks:
            disk.discard()
