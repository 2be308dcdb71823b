"""Three nodes on loopback addresses, or on hosts of their own. Each node may run the programs of either build."""

import json
import os
import select
import shutil
import signal
import subprocess
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from harness.builds import Build
from harness.checks import WAIT_S, Failed, eventually, expect, run
from harness.network import Host

NODES = 3
VOLUME = "vol"
API_PORT = 24107
DONE = (0, 3)  # exit statuses of a change; with 3 a node or a brick has yet to follow
CANDIDATE_NAMES = 200  # among which each brick is sure to get one


def terminate(pid: int) -> None:
    """Sends SIGTERM, and waits until the process has ended."""
    process = os.pidfd_open(pid)
    try:
        signal.pidfd_send_signal(process, signal.SIGTERM)
        if not select.select([process], [], [], WAIT_S)[0]:
            raise Failed(f"process {pid} did not end within {WAIT_S} s of SIGTERM")
    finally:
        os.close(process)


class Node:
    """One voldmgmt and its brick of the volume. `build` is that of voldmgmt."""

    def __init__(self, work: Path, number: int, build: Build, host: Host | None = None) -> None:
        self.name, self.address = f"node{number}", host.address if host else f"127.0.0.{number + 1}"
        self.enter = host.enter if host else []
        self.directory, self.brick = work / self.name, work / f"brick{number}"
        self.directory.mkdir(exist_ok=True)
        self.start(build)

    @property
    def brick_name(self) -> str:
        return f"{self.address}:{self.brick}"

    def start(self, build: Build, *more_flags: str) -> None:
        self.build = build
        flags = [f"--listen={self.address}:{API_PORT}", "--brick_manager=fork", *more_flags]
        flags += [f"--{kind}_dir={self.directory / kind}" for kind in ("state", "conf", "run", "log")]
        if self.enter:
            flags.append(f"--name={self.address}")  # All hosts have the machine's host name.
        with open(self.directory / "voldmgmt.log", "ab") as log:
            self.daemon = subprocess.Popen([*self.enter, build.bin / "voldmgmt", *flags], stdin=subprocess.DEVNULL,
                                           stdout=log, stderr=log)

    def stop(self) -> None:
        expect(f"exit status of voldmgmt on {self.name}, which should be running", self.daemon.poll(), None)
        terminate(self.daemon.pid)
        expect(f"exit status of voldmgmt on {self.name}", self.daemon.wait(), 0)

    def erase(self) -> None:
        """Removes all that a stopped voldmgmt knows. The brick stays."""
        for kind in ("state", "conf", "run"):
            shutil.rmtree(self.directory / kind)

    def voldctl(self, build: Build | None = None, host: Host | None = None) -> list[str | Path]:
        """The command line of the voldctl of `build` on `host`. Both default to this node's."""
        places = [f"--{kind}-dir={self.directory / kind}" for kind in ("state", "conf", "run")]
        return [*(host.enter if host else self.enter), (build or self.build).bin / "voldctl", "--mode=script", *places]

    def ctl(self, *words: str | Path, build: Build | None = None, statuses: tuple[int, ...] = (0,)) -> str:
        return run(*self.voldctl(build), *words, statuses=statuses)

    def said(self, *words: str | Path, statuses: tuple[int, ...] = (0,)) -> str:
        """Returns standard error too."""
        return run("sh", "-c", '"$@" 2>&1', "-", *self.voldctl(), *words, statuses=statuses)

    def ask(self, *words: str | Path, build: Build | None = None, statuses: tuple[int, ...] = (0,)) -> Any:
        return json.loads(self.ctl("--json", *words, build=build, statuses=statuses))

    def await_daemon(self) -> None:
        def answers() -> None:
            about = self.ask("volume", "list")["about"]
            expect(f"{self.name}: (quorum, from_files)", (about["quorum"], about["from_files"]), (True, False))

        eventually(answers)

    def volumes(self) -> Any:
        """Returns what this node knows of all volumes."""
        return self.ask("get-state", statuses=DONE)["state"]["volumes"]

    def brick_pid(self) -> int:
        return int((self.brick / ".voldfs/lock").read_text())

    def expect_brick_of(self, build: Build) -> None:
        try:
            program = Path(f"/proc/{self.brick_pid()}/exe").readlink()
        except (FileNotFoundError, ValueError) as error:
            raise Failed(f"no process serves the brick of {self.name}") from error
        expect(f"the program that serves the brick of {self.name}", program, (build.bin / "voldbrick").resolve())


class Cluster:
    def __init__(self, work: Path, build: Build, hosts: Sequence[Host | None] = (None,) * NODES) -> None:
        self.nodes = [Node(work, number, build, host) for number, host in enumerate(hosts, 1)]
        self.first = self.nodes[0]
        self.secret = work / "secret"
        self.map = work / "map.json"
        self.added_brick = work / "added-brick"  # of the first node, once the volume has grown
        self.is_grown = False
        self.is_one_set = False  # the nodes' bricks are replicas of each other
        self.copies = 1  # of each brick of the volume, once it is converted

    def join(self, replace: bool = False) -> None:
        """Takes the other nodes into the cluster of the first. With `replace` each takes its former place."""
        for node in self.nodes[1:]:
            node.await_daemon()
            self.first.await_daemon()
            token = node.ctl("peer", "token").strip()
            place = [f"--replace={node.address}"] if replace else []
            self.first.ctl("peer", "probe", node.address, f"--token={token}", *place, statuses=DONE)
        self.await_agreement()

    def create_volume(self, options: dict[str, str]) -> None:
        kind = ("replica", str(NODES)) if self.is_one_set else ()
        self.first.ctl("volume", "create", VOLUME, *kind, *(node.brick_name for node in self.nodes), "force")
        self.first.ctl("volume", "set", VOLUME, *(word for pair in options.items() for word in pair))
        self.first.ctl("volume", "start", VOLUME, statuses=DONE)
        self.await_bricks()
        self.secret.touch(mode=0o600)
        self.secret.write_text(self.first.ctl("volume", "secret", VOLUME))
        self.map.write_text(self.first.ctl("volume", "map", VOLUME))

    def await_agreement(self) -> None:
        """Waits until every voldmgmt answers, has a majority, and knows the same volumes."""
        def agree() -> None:
            for node in self.nodes[1:]:
                expect(f"the volumes on {node.name} and on {self.first.name}", node.volumes(), self.first.volumes())

        for node in self.nodes:
            node.await_daemon()
        eventually(agree)

    def await_bricks(self, volume: str = VOLUME, online: bool = True) -> None:
        def settled() -> None:
            bricks = self.first.ask("volume", "status", volume)["bricks"]
            count = (NODES + self.is_grown) * self.copies if volume == VOLUME else NODES
            expect("which bricks are online", [brick["online"] for brick in bricks.values()], [online] * count)

        eventually(settled)

    def expect_options(self, wanted: dict[str, str]) -> None:
        """Waits until the options of the volume are exactly these on every node and in every brick's map."""
        def shown() -> None:
            for node in self.nodes:
                found = node.volumes().get(VOLUME, {}).get("map", {}).get("options")
                expect(f"the volume's options on {node.name}", found, wanted)
                kept = json.loads((node.brick / ".voldfs/map.json").read_text())
                expect(f"the volume's options on the brick of {node.name}", kept.get("options"), wanted)

        eventually(shown)

    def name_on_each_brick(self, directory: str, prefix: str) -> list[str]:
        """Returns for each node a name that is hashed to its brick in `directory`, a path from the volume's root."""
        if self.is_one_set:
            return [f"{prefix}{number}" for number in range(NODES)]
        bricks = [*(node.brick for node in self.nodes), self.added_brick]
        copy = next(brick / directory for brick in bricks if (brick / directory).is_dir())
        identity = os.getxattr(copy, "trusted.voldfs.id")[:16].hex()
        candidates = [f"{prefix}{number}" for number in range(CANDIDATE_NAMES)]
        placed = self.first.ask("map", "place", f"--dir={identity}", self.map, *candidates)
        return [next(str(each["name"]) for each in placed if each["path"] == str(node.brick)) for node in self.nodes]
