"""Volumes of two bricks that are mounted across the link, and a local disk to compare them with."""

import os
import secrets
from typing import NamedTuple

from ..rebalance.files import WrongResult
from ..volumes import Gluster, Machine, Voldfs, Volume
from .link import Link

BRICKS = 2
DISK_GIB = 8
DISK = "disk"
TLS_SUFFIX = "-tls"
NAMES = ("voldfs", "glusterfs", "voldfs-tls", "glusterfs-tls")
PORT_BASE = 24200


class Place(NamedTuple):
    machine: Machine
    link: Link
    work: str
    root_fd: int  # of the directory for the disks' images
    programs: str
    mount_options: str  # of voldfs


class Target:
    """A local disk."""

    def __init__(self, name: str, place: Place) -> None:
        self.name, self.place, self.machine = name, place, place.machine
        self.mount = f"{place.work}/{name}"

    def start(self) -> None:
        self.machine.fresh_ext4(self.place.root_fd, self.mount, DISK_GIB)

    def make_cold(self) -> None:
        self.machine.drop_caches()

    def counters(self) -> dict[str, int]:
        return {}


class Mounted(Target):
    def __init__(self, volume: Volume, place: Place) -> None:
        super().__init__(volume.name, place)
        self.volume = volume

    def start(self) -> None:
        disks = [self.machine.fresh_ext4(self.place.root_fd, f"{self.mount}-disk{n}", DISK_GIB) for n in range(BRICKS)]
        self.volume.serve([f"{self.machine.ADDRESS}:{disk}/brick" for disk in disks])
        os.mkdir(self.mount)
        self.attach()
        self.check_encryption()

    def attach(self) -> None:
        with self.place.link.client_side():
            self.volume.mount(self.mount)
        os.statvfs(self.mount)  # waits for the connections to all bricks

    def check_encryption(self) -> None:
        name = secrets.token_hex(16)
        is_readable = name.encode() in self.place.link.capture(lambda: os.mkdir(f"{self.mount}/{name}"))
        if is_readable == self.name.endswith(TLS_SUFFIX):
            raise WrongResult(f"a name {'has' if is_readable else 'has not'} crossed the wire in the clear")

    def make_cold(self) -> None:
        self.machine.unmount(self.mount)
        super().make_cold()
        self.attach()

    def counters(self) -> dict[str, int]:
        status = self.volume.status(self.mount)
        return status and {"round_trips": sum(brick["round_trips"] for brick in status["bricks"]),
                           **{f"fuse_{name}": count for name, count in status["requests"].items()}}


def make(name: str, place: Place) -> Target:
    if name == DISK:
        return Target(name, place)
    encryption = "on" if name.endswith(TLS_SUFFIX) else "off"
    if name.startswith("glusterfs"):
        return Mounted(Gluster(place.machine, name, place.work, encryption=encryption), place)
    flags = ["--unix-dir", "", f"--port-base={PORT_BASE + BRICKS * NAMES.index(name)}"]
    return Mounted(Voldfs(place.machine, name, place.work, encryption=encryption, programs=place.programs,
                          mount_options=place.mount_options, map_flags=flags), place)
