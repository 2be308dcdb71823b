"""Runs a service of compose.yaml in namespaces, with its address, volumes, devices and capabilities and no others."""

import ctypes
import ipaddress
import os
import shlex
import shutil
import subprocess
import tempfile
from pathlib import Path
from typing import Any

from .image import ENVIRONMENT, Failed, Image, run

CLONE_NEWNET = 0x40000000
DEVICES = ["/dev/null", "/dev/zero", "/dev/random", "/dev/urandom"]  # of every container
STOP_S = 60


def address_of(service: dict[str, Any]) -> str:
    return str(service["networks"]["cluster"]["ipv4_address"])


class Host:
    """Moves this process into a network of its own. The host's paths and the named volumes lie below `directory`."""

    def __init__(self, compose: dict[str, Any], image: Image, directory: Path) -> None:
        self.services, self.image, self.directory = compose["services"], image, directory
        self.subnet = ipaddress.ip_network(compose["networks"]["cluster"]["ipam"]["config"][0]["subnet"])
        if ctypes.CDLL(None).unshare(CLONE_NEWNET) != 0:
            raise Failed("a network namespace cannot be made here")
        run("mount", "-t", "tmpfs", "tmpfs", "/run")  # for the names of network namespaces
        run("ip", "link", "add", "cluster", "up", "type", "bridge")
        hosts = "".join(f"{address_of(service)} {name}\n" for name, service in self.services.items())
        (image.root / "etc/hosts").write_text(f"127.0.0.1 localhost\n{hosts}")
        (image.root / "etc/resolv.conf").write_text("")

    def path(self, path: str) -> Path:
        return self.directory / path.lstrip("/")

    def connect(self, name: str) -> None:
        run("ip", "netns", "add", name)
        run("ip", "link", "add", name, "up", "master", "cluster", "type", "veth", "peer", "eth0", "netns", name)
        for command in (f"address add {address_of(self.services[name])}/{self.subnet.prefixlen} dev eth0",
                        "link set lo up", "link set eth0 up", f"route add default via {self.subnet[1]}"):
            run("ip", "-n", name, *command.split())

    def prepare_volume(self, volume: str) -> str:
        """Returns the command that mounts it below the current directory."""
        name, target, *options = volume.split(":")
        source, in_image = self.path(name), Path(f"{self.image.root}{target}")
        if not name.startswith("/") and in_image.exists():
            shutil.copytree(in_image, source)
        source.mkdir(parents=True, exist_ok=True)
        if "rshared" in options:
            run("mount", "--bind", "--make-shared", source, source)
        return shlex.join(["mount", "--mkdir", "-o", ",".join(["rbind", *options]), str(source), f".{target}"])


class Container:
    def __init__(self, host: Host, name: str) -> None:
        self.host, self.name, self.service = host, name, host.services[name]
        self.log = host.path(f"{name}.log")
        capabilities = ["-all"] + [f"+{each.lower()}" for each in self.service["cap_add"]]
        self.confined = ["setpriv", f"--bounding-set={','.join(capabilities)}", "--inh-caps=-all"]
        self.mounts = [host.prepare_volume(volume) for volume in self.service["volumes"]]
        host.connect(name)
        self.start()

    def start(self) -> None:
        """From the image, so that only the volumes are kept of an earlier run."""
        image = self.host.image
        script = [
            "mkdir upper work root",
            f"mount -t overlay -o lowerdir={shlex.quote(str(image.root))},upperdir=upper,workdir=work overlay root",
            "cd root; mount -t proc proc proc; mount -t sysfs -o ro sysfs sys; mount -t tmpfs tmpfs dev",
            shlex.join(["cp", "-a", *DEVICES, *self.service.get("devices", []), "dev"]),
            *self.mounts,
            shlex.join(["hostname", self.service["hostname"]]),
            "mkdir old; pivot_root . old; mount --make-rprivate /old; umount --lazy /old",
            "echo ready; exec >&2",
            shlex.join(["exec", *self.confined, *image.entrypoint, *self.service.get("command", image.command)]),
        ]
        with self.log.open("a") as log:
            self.process = subprocess.Popen(
                ["nsenter", f"--net=/run/netns/{self.name}", "unshare", "--mount", "--propagation=unchanged", "--uts",
                 "--pid", "--kill-child", "sh", "-ec", "\n".join(script)],
                cwd=tempfile.mkdtemp(dir=self.host.directory), env=ENVIRONMENT, stdout=subprocess.PIPE, stderr=log)
        if not self.process.stdout or not self.process.stdout.readline():
            raise Failed(f"{self.name} does not start")
        self.pid = int(run("ps", "-o", "pid=", "--ppid", str(self.process.pid)))

    def children(self) -> dict[str, int]:
        """Of its first process, by program."""
        lines = run("ps", "-o", "comm=,pid=", "--ppid", str(self.pid)).splitlines()
        return {line.split()[0]: int(line.split()[-1]) for line in lines}

    def execute(self, command: str) -> str:
        return run("nsenter", f"--target={self.pid}", "--mount", "--net", "--uts", "--pid", *self.confined,
                   "sh", "-ec", command)

    def stop(self, signal: int) -> int:
        """Returns the exit status."""
        os.kill(self.pid, signal)
        return self.process.wait(STOP_S)
