"""A mount of the volume by the programs of either build."""

import json
import os
import re
from collections.abc import Callable
from pathlib import Path
from typing import Any

from harness.builds import Build
from harness.checks import eventually, expect, run
from harness.cluster import VOLUME, Cluster
from harness.network import Host

# Before Linux 6.16 a mount of the first release keeps a name for a second after another mount has changed it.
OLD_NAMES_EXACT_FROM = (6, 16)
OLD_NAMES_STALE_S = 2.0


def kernel_version() -> tuple[int, ...]:
    return tuple(int(number) for number in re.findall(r"\d+", os.uname().release)[:2])


class Mount:
    """`transport` is "auto" (unix sockets and passthrough, as on a server) or "tcp" (as on another host)."""

    def __init__(self, work: Path, cluster: Cluster, build: Build, transport: str, host: Host | None = None) -> None:
        self.enter = host.enter if host else []
        self.cluster, self.build, self.transport = cluster, build, transport
        self.name = f"{build.age}-{'tcp' if transport == 'tcp' else 'local'}"
        self.path = work / self.name
        self.path.mkdir()
        self.mount(build)

    def __str__(self) -> str:
        return f"the {self.build.age} mount at {self.name}"

    def mount(self, build: Build) -> None:
        """Mounts the volume. The map cache is the one that earlier mounts at this place have left."""
        self.build = build
        servers = ",".join(node.address for node in self.cluster.nodes)
        options = (f"transport={self.transport},secret={self.cluster.secret},map-cache={self.path}.maps,"
                   f"log-file={self.path}.log")
        run(*self.enter, build.bin / "mount.voldfs", f"{servers}:/{VOLUME}", self.path, "-o", options)

    def unmount(self) -> None:
        eventually(lambda: run("umount", self.path))  # the release of a closed file may still be on its way

    def status(self) -> Any:
        return json.loads(os.getxattr(self.path, "trusted.voldfs.status"))

    def expect(self, what: str, look: Callable[[], object], wanted: object) -> None:
        """Fails unless the first `look` returns `wanted`. An old mount on an old kernel gets more time."""
        lags = self.build.age == "old" and kernel_version() < OLD_NAMES_EXACT_FROM

        def check() -> None:
            try:
                found = look()
            except OSError as error:
                found = str(error)
            expect(f"{what}, seen through {self}", found, wanted)

        eventually(check, OLD_NAMES_STALE_S if lags else 0)
