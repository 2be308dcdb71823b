"""The tree of small files that rsync, git and cp bring into a volume."""

import os
import random
import shutil
import subprocess
import tempfile
from pathlib import Path

from ..rebalance.files import WrongResult

FILE_BYTES = 9000
FILES_OF_A_DIRECTORY = 100
GIT_SETTINGS = {"GIT_CONFIG_GLOBAL": "/dev/null", "GIT_CONFIG_NOSYSTEM": "1"}


def contents(top: Path) -> dict[Path, bytes]:
    return {path.relative_to(top): path.read_bytes() for path in top.rglob("*") if path.is_file()}


class Tree:
    """Lies in `directory`, outside of all volumes, and so does its git repository."""

    def __init__(self, directory: Path, files: int) -> None:
        self.directory, self.source, self.files = directory, directory / "source", files

    def make(self) -> None:
        if self.source.exists():
            return
        for number in range(self.files):
            path = self.source / str(number // FILES_OF_A_DIRECTORY) / f"file{number}"
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(random.Random(number).randbytes(FILE_BYTES))

    def commit(self) -> None:
        self.make()
        if not (self.directory / "git").exists():
            self.git(self.source, "init", "-q")
            self.git(self.source, "add", ".")
            self.git(self.source, "-c", "user.name=bench", "-c", "user.email=bench@localhost", "commit", "-qm", "Tree")

    def git(self, work_tree: Path, *arguments: str, **settings: str) -> None:
        subprocess.run(["git", f"--git-dir={self.directory}/git", f"--work-tree={work_tree}", *arguments],
                       cwd=work_tree, env={"PATH": os.environ["PATH"], **GIT_SETTINGS, **settings}, check=True)

    def check_out(self, target: Path) -> None:
        """Does what `git clone` does last. Each call has a new index, so several mounts can check out at once."""
        target.mkdir()
        with tempfile.TemporaryDirectory(dir=self.directory) as own:
            self.git(target, "read-tree", "-m", "-u", "HEAD", GIT_INDEX_FILE=f"{own}/index")

    def rsync(self, target: Path) -> None:
        subprocess.run(["rsync", "-a", f"{self.source}/", target], check=True)

    def copy(self, target: Path) -> None:
        subprocess.run(["cp", "-a", self.source, target], check=True)

    def check_and_remove(self, target: Path) -> None:
        if contents(target) != contents(self.source):
            raise WrongResult("the copy of the tree differs from its source")
        shutil.rmtree(target)
