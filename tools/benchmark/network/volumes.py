"""Volumes of two bricks that are mounted across the link, and a local disk to compare them with."""

import json
import os
import secrets
from abc import ABC, abstractmethod
from typing import NamedTuple, Protocol

from ..bricks import make_bricks, mount_command
from ..rebalance import volumes
from ..rebalance.files import WrongResult
from .link import Link

BRICKS = 2
DISK_GIB = 8
DISK = "disk"
TLS_SUFFIX = "-tls"
NAMES = ("voldfs", "glusterfs", "voldfs-tls", "glusterfs-tls")
PORT_BASE = 24200


class Machine(volumes.Machine, Protocol):
    """What is used of machine.py."""

    def start(self, *command: str, log: str) -> object: ...

    def answers(self, host: str, port: int) -> bool: ...

    def sync(self) -> None: ...

    def await_quiet(self) -> None: ...


class Place(NamedTuple):
    machine: Machine
    link: Link
    work: str
    root_fd: int  # of the directory for the disks' images
    programs: str
    mount_options: str  # of voldfs


class Target(ABC):
    def __init__(self, name: str, place: Place) -> None:
        self.name, self.place, self.machine = name, place, place.machine
        self.mount = f"{place.work}/{name}"

    @abstractmethod
    def start(self) -> None: ...

    def make_cold(self) -> None:
        self.machine.drop_caches()

    def counters(self) -> dict[str, int]:
        return {}


class Disk(Target):
    def start(self) -> None:
        self.machine.fresh_ext4(self.place.root_fd, self.mount, DISK_GIB)


class Volume(Target):
    @property
    def is_encrypted(self) -> bool:
        return self.name.endswith(TLS_SUFFIX)

    @abstractmethod
    def serve(self, bricks: list[str]) -> None:
        """Creates and starts the volume. Each brick is HOST:/PATH."""

    @abstractmethod
    def mount_command(self) -> list[str]: ...

    def start(self) -> None:
        disks = [self.machine.fresh_ext4(self.place.root_fd, f"{self.mount}-disk{n}", DISK_GIB) for n in range(BRICKS)]
        self.serve([f"{self.machine.ADDRESS}:{disk}/brick" for disk in disks])
        os.mkdir(self.mount)
        self.attach()
        self.check_encryption()

    def attach(self) -> None:
        with self.place.link.client_side():
            self.machine.run(*self.mount_command())
        os.statvfs(self.mount)  # waits for the connections to all bricks

    def check_encryption(self) -> None:
        name = secrets.token_hex(16)
        is_readable = name.encode() in self.place.link.capture(lambda: os.mkdir(f"{self.mount}/{name}"))
        if is_readable == self.is_encrypted:
            raise WrongResult(f"a name {'has' if is_readable else 'has not'} crossed the wire in the clear")

    def make_cold(self) -> None:
        self.machine.unmount(self.mount)
        super().make_cold()
        self.attach()


class Voldfs(Volume):
    def serve(self, bricks: list[str]) -> None:
        ports = f"--port-base={PORT_BASE + BRICKS * NAMES.index(self.name)}"
        for brick in make_bricks(self.machine.run, self.place.programs, f"{self.mount}.json", "--unix-dir", "", ports,
                                 self.name, *bricks, encryption="on" if self.is_encrypted else "off"):
            self.machine.start(*brick.command, log=f"{self.mount}-bricks.log")
            self.machine.wait_for("voldbrick", lambda: self.machine.answers(brick.host, brick.port))

    def mount_command(self) -> list[str]:
        return mount_command(self.place.programs, f"{self.mount}.json", self.mount, self.place.mount_options)

    def counters(self) -> dict[str, int]:
        status = json.loads(os.getxattr(self.mount, "trusted.voldfs.status"))
        return {"round_trips": sum(brick["round_trips"] for brick in status["bricks"]),
                **{f"fuse_{name}": count for name, count in status["requests"].items()}}


class Gluster(Volume):
    """Needs a running glusterd."""

    def volume(self, verb: str, *arguments: str) -> None:
        self.machine.run("gluster", "--mode=script", "volume", verb, self.name, *arguments)

    def serve(self, bricks: list[str]) -> None:
        self.volume("create", *bricks, "force")
        if self.is_encrypted:
            key, certificate = f"{self.mount}.key", f"{self.mount}.pem"
            self.machine.run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=bench",
                             "-keyout", key, "-out", certificate)
            self.volume("set", "ssl.private-key", key, "ssl.own-cert", certificate, "ssl.ca-list", certificate,
                        "auth.ssl-allow", "bench", "client.ssl", "on", "server.ssl", "on")
        self.volume("start")

    def mount_command(self) -> list[str]:
        return ["mount", "-t", "glusterfs", f"{self.machine.ADDRESS}:/{self.name}", self.mount]


def make(name: str, place: Place) -> Target:
    if name == DISK:
        return Disk(name, place)
    return Voldfs(name, place) if name.startswith("voldfs") else Gluster(name, place)
