"""One node with a mounted volume, in namespaces of its own, and the walk that its quotas are compared with."""

import errno
import os
import stat
import sys
import tempfile
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any

from harness import sandbox
from harness.builds import Build
from harness.checks import WAIT_S, Failed, eventually, expect, run
from harness.cluster import DONE, Node

BLOCK, MIB = 4096, 1 << 20


def error_of(call: Callable[..., object], *arguments: object) -> str:
    """Returns the name of the errno, or "ok"."""
    try:
        call(*arguments)
    except OSError as error:
        return errno.errorcode[error.errno]
    return "ok"


def walked_usage(top: Path, open_files: Iterable[int] = ()) -> tuple[int, int]:
    """Returns the bytes and the objects."""
    try:
        found = [*map(os.fstat, open_files), *(path.lstat() for path in top.rglob("*"))]
    except OSError as error:
        raise Failed(f"the walk of {top}: {error}") from error
    sizes = {each.st_ino: 0 if stat.S_ISDIR(each.st_mode) else each.st_size for each in found}
    return sum(max(1, -(-size // BLOCK)) for size in sizes.values()) * BLOCK, len(sizes) + 1


class Site:
    def __init__(self, work: Path, build: Build, bricks: list[Path], replicas: int = 1) -> None:
        self.work, self.build, self.bricks = work, build, bricks
        self.node = Node(work, 1, build)
        self.node.await_daemon()
        self.change("create", *(("replica", str(replicas)) if replicas > 1 else ()), *self.names(bricks), "force")
        self.change("start")
        (work / "secret").touch(mode=0o600)
        (work / "secret").write_text(self.node.ctl("volume", "secret", "vol"))
        self.root = self.mount("mount")

    def names(self, bricks: list[Path]) -> list[str]:
        return [f"{self.node.address}:{brick}" for brick in bricks]

    def change(self, verb: str, *words: str) -> Any:
        return self.node.ask("volume", verb, "vol", *words, statuses=DONE)

    def quota(self, *words: str) -> Any:
        return self.change("quota", *words)

    def enforce(self, *words: str) -> None:
        """Makes a change, and waits until every brick has it. The command itself gives up on a slow brick."""
        eventually(lambda: self.quota(*words))
        eventually(lambda: self.node.ctl("volume", "quota", "vol", "default-soft-limit", "80"))  # changes nothing

    def mount(self, name: str, below: str = "", transport: str = "tcp", build: Build | None = None) -> Path:
        path = self.work / name
        path.mkdir()
        options = f"transport={transport},secret={self.work}/secret,map-cache={path}.maps,log-file={path}.log"
        source = f"{self.node.address}:/vol{below}"
        eventually(lambda: run((build or self.build).bin / "mount.voldfs", source, path, "-o", options))
        return path

    def limited(self, name: str, size: str) -> Path:
        (self.root / name).mkdir(parents=True, exist_ok=True)
        self.enforce("limit-usage", f"/{name}", size)
        self.expect_exact(name)
        return self.root / name

    def usage(self, name: str) -> tuple[int, int]:
        """Fails while the figure is not final."""
        answer = self.quota("list", f"/{name}")
        expect("doubts", [answer[key] for key in ("silent", "counting", "unlisted")], [[], False, []])
        (quota,) = answer["quotas"]
        expect("counting", quota["counting"], False)
        return quota["bytes"]["used"], quota["objects"]["used"]

    def expect_exact(self, name: str, open_files: Iterable[int] = (), within_s: float = WAIT_S) -> None:
        eventually(lambda: expect(f"usage of /{name}", self.usage(name), walked_usage(self.root / name, open_files)),
                   within_s)


def pid_of(brick: Path) -> int:
    return int((brick / ".voldfs/lock").read_text())


def in_sandbox(body: Callable[[Path], None]) -> None:
    with tempfile.TemporaryDirectory(prefix="quota-", dir=os.environ.get("TMPDIR", "/var/tmp")) as work:
        def checked() -> int:
            body(Path(work))
            return 0

        status = sandbox.run(checked)
        for log in sorted(Path(work).glob("*/log/**/*.log")) if status else ():
            lines = [line for line in log.read_text(errors="replace").splitlines() if " session_" not in line]
            print(log, *lines[-15:], sep="\n  ")
        sys.exit(status)
