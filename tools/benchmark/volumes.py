"""How a volume of voldfs or of GlusterFS is served and mounted, for all benchmarks. Bricks are numbered from 0."""

import json
import os
import re
import shutil
import socket
import subprocess
from abc import ABC, abstractmethod
from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager, nullcontext, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any, ClassVar, Protocol

from .bricks import make_bricks, write_map

REPLICAS = 3


class Machine(Protocol):
    """What is used of machine.py."""

    ADDRESS: str
    Failed: type[Exception]

    def run(self, *command: str) -> str: ...
    def start(self, *command: str, log: str) -> object: ...
    def answers(self, host: str, port: int) -> bool: ...
    def wait_for(self, what: str, condition: Callable[[], bool]) -> None: ...
    def fresh_ext4(self, root_fd: int, directory: str, gib: int) -> str: ...
    def fresh_file_system(self, root_fd: int, directory: str, gib: int, kind: str) -> str: ...
    def unmount(self, directory: str) -> None: ...
    def drop_caches(self) -> None: ...
    def sync(self) -> None: ...
    def settle(self, seconds: float) -> bool: ...
    def await_quiet(self) -> None: ...


class Daemon(Protocol):
    """What is used of a running mgmt.Daemon."""

    directory: str

    def ctl(self, *arguments: str) -> str: ...


@dataclass
class Volume(ABC):
    """Distributed on this host. Or with `on`, replica sets, each of which has one brick on each of three hosts."""

    machine: Machine
    name: str
    work: str
    on: Callable[[int], AbstractContextManager[None]] | None = None  # enters the host of a brick
    wrapper: Sequence[str] = ()  # a command that runs the servers
    encryption: str | None = None  # "on" or "off"; None: its default

    client_program: ClassVar[str]
    brick_program: ClassVar[str]

    def serve(self, bricks: list[str]) -> None:
        """Creates and starts the volume. Each brick is HOST:/PATH."""
        self.prefix = f"{self.work}/{self.name}"  # of its files
        self.addresses, self.paths = zip(*(brick.split(":") for brick in bricks))
        self.create(bricks)

    def host_of(self, brick: int) -> AbstractContextManager[None]:
        return self.on(brick) if self.on else nullcontext()

    def start_server(self, brick: int, *command: str) -> None:
        with self.host_of(brick):
            self.machine.start(*self.wrapper, *command, log=f"{self.prefix}-server{brick}.log")

    def boot(self, brick: int) -> None:
        """Starts what the host of a replica starts when it boots."""
        self.restart(brick)

    def leader(self) -> int:
        """The replica whose silence costs most."""
        return 0

    def status(self, mount: str) -> dict[str, Any]:
        """What the client tells of itself."""
        return {}

    @abstractmethod
    def create(self, bricks: list[str]) -> None: ...

    @abstractmethod
    def mount(self, directory: str, below: str = "", beside: int | None = None) -> None:
        """Mounts the volume's directory `below`. `beside`: the replica that is on the caller's host."""

    @abstractmethod
    def command(self, verb: str, *arguments: str) -> str:
        """Runs `volume VERB NAME ARGUMENTS`, and answers its questions with yes."""

    @abstractmethod
    def rebalance_status(self) -> str:
        """Text with gluster's words for the state."""

    @abstractmethod
    def set_quota(self, directory: str, limit_bytes: int) -> None: ...

    @abstractmethod
    def pid(self, brick: int) -> int: ...

    @abstractmethod
    def restart(self, brick: int) -> None: ...

    @abstractmethod
    def is_healed(self) -> bool: ...


@dataclass(kw_only=True)
class Voldfs(Volume):
    programs: str
    mount_options: str
    daemon: Daemon | None = None  # that manages it
    map_flags: Sequence[str] = ()  # without one: of `voldctl map create`

    client_program, brick_program = "voldfs", "voldbrick"

    def create(self, bricks: list[str]) -> None:
        if self.daemon:
            self.map_file = f"{self.daemon.directory}/var/maps/{self.name}.json"
            self.command("create", *bricks, "force")
            self.command("start")
            self.machine.wait_for(self.map_file, lambda: os.path.exists(self.map_file))
            return
        self.map_file = f"{self.prefix}.json"
        shape = [f"--replica={REPLICAS}"] if self.on else []
        self.bricks = make_bricks(self.machine.run, self.programs, self.map_file, *shape, *self.map_flags, self.name,
                                  *bricks, encryption=self.encryption)
        self.bricks.sort(key=lambda brick: self.paths.index(brick.path))  # the map has each set's primary first
        for number in range(len(bricks)):
            self.restart(number)
        self.machine.wait_for("the bricks", self.is_healed if self.on else self.answers)

    def answers(self) -> bool:
        return all(self.machine.answers(brick.host, brick.port) for brick in self.bricks)

    def restart(self, brick: int) -> None:
        own_socket = [f"--unix={self.prefix}-{brick}.sock"] if self.on else []
        self.start_server(brick, *self.bricks[brick].command, *own_socket)

    def map_beside(self, replica: int) -> str:
        """The hosts share a file system, so only a server's own copy of the map may name its unix socket."""
        document = json.loads(Path(self.map_file).read_text())
        for brick in document["bricks"]:
            for each in (brick, *brick["replicas"]):
                is_here = each["host"] == self.addresses[replica]
                each["unix"] = f"{self.prefix}-{self.paths.index(each['path'])}.sock" if is_here else ""
        write_map(copy := f"{self.prefix}-{replica}.json", document)
        shutil.copy(f"{self.map_file}.secret", f"{copy}.secret")
        return copy

    def mount(self, directory: str, below: str = "", beside: int | None = None) -> None:
        options = filter(None, (f"log-file={directory}.log", self.mount_options, below and f"subdir-mount={below}"))
        map_file = self.map_file if beside is None else self.map_beside(beside)
        self.machine.run(f"{self.programs}/mount.voldfs", map_file, directory, "-o", ",".join(options))

    def status(self, mount: str) -> dict[str, Any]:
        return dict(json.loads(os.getxattr(mount, "trusted.voldfs.status")))

    def command(self, verb: str, *arguments: str) -> str:
        assert self.daemon
        return self.daemon.ctl("--json", "volume", verb, self.name, *arguments)

    def rebalance_status(self) -> str:
        return str(json.loads(self.command("rebalance", "status"))["task"]["state"])

    def set_quota(self, directory: str, limit_bytes: int) -> None:
        """The next mount passes the map on to the replicas."""
        document = json.loads(Path(self.map_file).read_text())
        version = document["version"] + 1
        limited = os.getxattr(self.paths[0] + directory, "trusted.voldfs.id").hex()
        quotas = {"enabled": True, "generation": version, "soft_percent": 80, "nests": True,
                  "limits": [f"{version} {limited} {limit_bytes} 0 0 0"]}
        write_map(self.map_file, document | {"version": version, "quotas": quotas})

    def set_option(self, key: str, value: str) -> int:
        """Returns the version of the new map, which the next mount passes on to the replicas."""
        document = json.loads(Path(self.map_file).read_text())
        version: int = document["version"] + 1
        write_map(self.map_file, document | {"version": version, "options": document["options"] | {key: value}})
        return version

    def has_map(self, version: int) -> bool:
        """Whether all primaries have it."""
        found = [each for brick in range(len(self.paths))
                 for each in re.findall(r"^voldfs_brick_map_version\{.*\} (\d+)$", self.exposition(brick), re.M)]
        return set(found) == {str(version)}

    def pid(self, brick: int) -> int:
        return int(Path(self.paths[brick], ".voldfs/lock").read_text())

    def exposition(self, brick: int) -> str:
        """Its metrics as Prometheus gets them. Empty: the replica does not answer."""
        with self.host_of(brick), suppress(ConnectionError), socket.socket(socket.AF_UNIX) as connection:
            sockets = Path("/proc/thread-self/net/unix").read_text()
            if name := re.search(rf"@(voldfs/brick/{self.bricks[brick].id}/\S+)", sockets):
                connection.connect("\0" + name[1])
                connection.sendall(b"GET /metrics HTTP/1.1\r\nHost: localhost\r\n\r\n")
                return connection.makefile().read()
        return ""

    def metrics(self, brick: int) -> dict[str, str]:
        """Those named voldfs_replica_*, without that prefix."""
        return dict(re.findall(r"^voldfs_replica_(\w+)\{.*\} (\S+)$", self.exposition(brick), re.M))

    def operations(self) -> Counter[str]:
        """How many of each the primaries have run."""
        pattern = r'^voldfs_brick_operation_microseconds_count\{.*operation="(\w+)".*\} (\d+)$'
        counts: Counter[str] = Counter()
        for brick in range(len(self.paths)):
            counts.update({name: int(count) for name, count in re.findall(pattern, self.exposition(brick), re.M)})
        return counts

    def leader(self) -> int:
        return max(range(REPLICAS), key=lambda brick: self.metrics(brick).get("serving") == "1")

    def is_healed(self) -> bool:
        whole = {"serving": "1", "set_in_sync": str(REPLICAS), "set_min_in_sync": "2"}
        primaries = sum(whole.items() <= self.metrics(brick).items() for brick in range(len(self.paths)))
        return primaries * REPLICAS >= len(self.paths)


@dataclass
class Gluster(Volume):
    """Needs a running glusterd. But each host of a replica gets its own, whose directories are below state()."""

    groups: Sequence[str] = ()  # of options

    client_program, brick_program = "glusterfs", "glusterfsd"

    def state(self, brick: int) -> Path:
        return Path(f"{self.prefix}-state{brick}")

    def cli(self, *arguments: str, brick: int = 0) -> str:
        """With several hosts it prints nothing, and is repeated until the daemons have found each other."""
        if not self.on:
            return self.machine.run("gluster", "--mode=script", *arguments)
        words = ["gluster", "--mode=script", f"--glusterd-sock={self.state(brick)}/run/glusterd.socket",
                 f"--log-file={self.state(brick)}/log/cli.log", *arguments]
        self.machine.wait_for(f"gluster {' '.join(arguments)}",
                              lambda: subprocess.run(words, check=False, capture_output=True).returncode == 0)
        return ""

    def command(self, verb: str, *arguments: str) -> str:
        return self.cli("volume", verb, self.name, *arguments)

    def boot(self, brick: int) -> None:
        shutil.rmtree(self.state(brick) / "run", ignore_errors=True)  # glusterd would trust its old process ids
        script = ""
        for name, directory in {"lib": "/var/lib/glusterd", "log": "/var/log/glusterfs", "run": "/run"}.items():
            (self.state(brick) / name).mkdir(parents=True, exist_ok=True)
            script += f"mount --bind {self.state(brick)}/{name} {directory}; "
        self.start_server(brick, "unshare", "--mount", "sh", "-ec", script + "exec glusterd --no-daemon")

    def start_pool(self) -> None:
        for brick in range(REPLICAS):
            self.boot(brick)
        for address in self.addresses[1:REPLICAS]:
            self.cli("peer", "probe", address)

    def create(self, bricks: list[str]) -> None:
        if self.on:
            self.start_pool()
        self.command("create", *(["replica", str(REPLICAS)] if self.on else []), *bricks, "force")
        for group in self.groups:
            self.command("set", "group", group)
        if self.encryption == "on":
            key, certificate = f"{self.prefix}.key", f"{self.prefix}.pem"
            self.machine.run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=bench",
                             "-keyout", key, "-out", certificate)
            self.command("set", "ssl.private-key", key, "ssl.own-cert", certificate, "ssl.ca-list", certificate,
                         "auth.ssl-allow", "bench", "client.ssl", "on", "server.ssl", "on")
        self.command("start")

    def mount(self, directory: str, below: str = "", beside: int | None = None) -> None:
        self.machine.run("mount", "-t", "glusterfs", "-o", f"log-file={directory}.log",
                         f"{self.addresses[1]}:/{self.name}{below}", directory)

    def rebalance_status(self) -> str:
        return self.command("rebalance", "status")

    def set_quota(self, directory: str, limit_bytes: int) -> None:
        self.command("quota", "enable")
        self.command("quota", "limit-usage", directory, str(limit_bytes))

    def pid(self, brick: int) -> int:
        (file,) = self.state(brick).glob(f"run/gluster/vols/{self.name}/*.pid")
        return int(file.read_text())

    def restart(self, brick: int) -> None:
        self.cli("volume", "start", self.name, "force", brick=brick)
        self.cli("volume", "heal", self.name, brick=brick)

    def is_healed(self) -> bool:
        """Reads the index that `heal info` reads, because that command would slow the heal."""
        for path in self.paths:
            with suppress(FileNotFoundError), os.scandir(f"{path}/.glusterfs/indices/xattrop") as index:
                if any(not entry.name.startswith("xattrop-") for entry in index):
                    return False
        return True
