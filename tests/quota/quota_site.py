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
SLACK = 8 * BLOCK  # of st_blocks, for attributes and extent trees. It moves only a sparse file, by one MiB


def error_of(call: Callable[..., object], *arguments: object) -> str:
    """Returns the name of the errno, or "ok"."""
    try:
        call(*arguments)
    except OSError as error:
        return errno.errorcode[error.errno]
    return "ok"


def counted_bytes(file: os.stat_result, slack: int = 0) -> int:
    """`slack`: the bytes on the disk may have been so many more when the brick looked."""
    if stat.S_ISDIR(file.st_mode):
        return BLOCK
    holes = max(0, file.st_size - max(0, file.st_blocks * 512 + slack)) // MIB * MIB
    return max(1, -(-(file.st_size - holes) // BLOCK)) * BLOCK


def walk(top: Path, open_files: Iterable[int] = ()) -> list[os.stat_result]:
    """Returns a file once for each name."""
    try:
        return [*map(os.fstat, open_files), *(path.lstat() for path in top.rglob("*"))]
    except OSError as error:
        raise Failed(f"the walk of {top}: {error}") from error


def sum_of(files: Iterable[os.stat_result], slack: int = 0) -> tuple[int, int]:
    """Returns the bytes, and the objects with the quota's own directory."""
    sizes = {each.st_ino: counted_bytes(each, slack) for each in files}
    return sum(sizes.values()), len(sizes) + 1


def expect_between(what: str, used: tuple[int, int], least: list[os.stat_result], most: list[os.stat_result],
                   slack: int = SLACK) -> None:
    low, high = sum_of(least, -slack), sum_of(most, slack)
    expect(f"{what}: {low} <= {used} <= {high}", all(low[i] <= used[i] <= high[i] for i in (0, 1)), True)


def walked_usage(top: Path, open_files: Iterable[int] = ()) -> tuple[int, int]:
    return sum_of(walk(top, open_files))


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
        def is_exact() -> None:
            found = walk(self.root / name, open_files)
            expect_between(f"usage of /{name}", self.usage(name), found, found)

        eventually(is_exact, within_s)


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
