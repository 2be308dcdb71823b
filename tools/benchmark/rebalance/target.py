"""Volumes that grow, of voldfs and of GlusterFS. Both take the same commands."""

import os
import re
import time
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path
from typing import NamedTuple

from ..volumes import Volume
from .files import WrongResult

BRICKS_BEFORE = 2
BRICK_GIB = 16  # sparse; ext4 gives it a million inodes
REBALANCE_MAX_S = 3 * 3600
POLL_MIN_S = 0.1
POLL_PART = 0.02  # of the time so far: the error of a measured duration


class Cluster(NamedTuple):
    """One node with its management daemon."""

    template: Volume  # of its volumes
    address: str
    root_fd: int  # of the directory for the disks' images


def is_completed(status: str) -> bool:
    if "in progress" in status:
        return False
    if re.search(r"\b(failed|stopped)\b", status):
        raise WrongResult(f"the rebalance has not completed:\n{status}")
    return "completed" in status and "not started" not in status


def memory_mib(process: Path, field: str) -> float:
    lines = (process / "status").read_text().splitlines()
    return next(int(line.split()[1]) for line in lines if line.startswith(field)) / 1024


class GrowingVolume:
    """A mounted volume on fresh disks. `cleanup` removes both."""

    def __init__(self, cluster: Cluster, name: str, cleanup: ExitStack) -> None:
        self.volume = volume = replace(cluster.template, name=name)
        self.address, self.machine = cluster.address, volume.machine
        self.mount = f"{volume.work}/{name}"
        self.bricks = []  # the last is added by grow()
        for n in range(BRICKS_BEFORE + 1):
            disk = self.machine.fresh_ext4(cluster.root_fd, f"{self.mount}-disk{n}", BRICK_GIB)
            cleanup.callback(self.machine.unmount, disk)
            self.bricks.append(f"{disk}/brick")
        volume.serve([f"{self.address}:{brick}" for brick in self.bricks[:-1]])
        cleanup.callback(volume.command, "delete")
        cleanup.callback(volume.command, "stop")
        os.mkdir(self.mount)
        volume.mount(self.mount)
        cleanup.callback(self.machine.unmount, self.mount)

    def remount(self) -> None:
        self.machine.unmount(self.mount)
        self.volume.mount(self.mount)

    def grow(self, throttle: str) -> None:
        self.volume.command("add-brick", f"{self.address}:{self.bricks[-1]}", "force")
        self.volume.command("set", "cluster.rebal-throttle", throttle)

    def completed(self) -> bool:
        return is_completed(self.volume.rebalance_status())

    def rebalance(self, *kind: str, poll_min_s: float = POLL_MIN_S,
                  in_progress: Callable[[], None] = lambda: None) -> float:
        """Seconds from the start until it has completed. Calls `in_progress` whenever it is known not to have."""
        begun = time.monotonic()
        self.volume.command("rebalance", *kind, "start")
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
                if (process / "comm").read_text().strip() == self.volume.brick_program and not is_zombie:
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
