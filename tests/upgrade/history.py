"""Snapshots that a release has taken, and further ones at each stage of its update."""

import os
import random
from pathlib import Path

from harness.builds import Build
from harness.checks import eventually, expect, run
from harness.cluster import DONE, VOLUME, Cluster, Node
from harness.mounts import Mount
from upgrade import snapshots, tree, workload

TOP = "history"
FILES = 12  # so that every brick gets some
FILE_BYTES = 300_000  # more than one piece of a snapshot


class History:
    """Changes a directory after each snapshot, and remembers what each snapshot must show."""

    def __init__(self, cluster: Cluster, work: Path, seed: int) -> None:
        self.cluster, self.work, self.rng = cluster, work, random.Random(seed)
        self.of_top: dict[str, tree.Snapshot] = {}  # by the snapshot's name, the oldest first
        self.of_workload: dict[str, tree.Snapshot] = {}
        self.changes = 0

    def begin(self, mount: Mount) -> None:
        (mount.path / TOP / "dir0").mkdir(parents=True)
        for number in range(FILES):
            for directory in (TOP, f"{TOP}/dir0"):
                (mount.path / directory / f"file{number}").write_bytes(self.rng.randbytes(FILE_BYTES))

    def change(self, mount: Mount) -> None:
        top, turn = mount.path / TOP, self.changes
        self.changes += 1
        for number in range(FILES):
            with open(top / f"file{number}", "r+b") as file:
                file.seek(self.rng.randrange(FILE_BYTES))
                file.write(self.rng.randbytes(5000))
        os.truncate(top / f"file{turn % FILES}", 1000)
        os.chown(top / f"file{(turn + 1) % FILES}", turn, turn)
        (top / f"dir{turn}/file{turn % FILES}").unlink()
        (top / f"dir{turn}/file{turn % FILES}").write_bytes(self.rng.randbytes(100))
        (top / f"dir{turn}").rename(top / f"dir{turn + 1}")

    def workload_in(self, mount: Mount, name: str) -> tree.Snapshot:
        root = mount.path / ".snaps" / name
        return {f"{files.parent.name}/{path}": digest for files in root.glob("work-*/files")
                for path, digest in workload.contents(files).items()}

    def take(self, name: str, node: Node, mount: Mount) -> None:
        """Takes a snapshot with the programs of `node`, and then changes the directory through `mount`."""
        self.of_top[name] = snapshots.describe(mount.path / TOP)
        eventually(lambda: node.ctl("snapshot", "create", name, VOLUME, "no-timestamp"))
        eventually(lambda: expect(f"whether {mount} shows {name}", name in os.listdir(mount.path / ".snaps"), True))
        # The workload does not pause, so only the snapshot itself tells what its files were.
        self.of_workload[name] = self.workload_in(mount, name)
        expect(f"whether {name} has files of the workload", bool(self.of_workload[name]), True)
        self.change(mount)

    def delete(self, name: str, node: Node) -> None:
        node.ctl("snapshot", "delete", name, statuses=DONE)
        del self.of_top[name], self.of_workload[name]

    def verify(self, mount: Mount) -> None:
        """Reads each snapshot through `.snaps` of `mount`, and through a new mount by the same programs."""
        eventually(lambda: expect(f"the snapshots in {mount}", set(os.listdir(mount.path / ".snaps")),
                                  set(self.of_top)))
        for name, wanted in self.of_top.items():
            expect(f"the workload's files in {name}, seen through {mount}", self.workload_in(mount, name),
                   self.of_workload[name])
            expect(f"{name}, mounted by the {mount.build.age} programs",
                   snapshots.content(self.cluster, mount.build, self.work, name, TOP), wanted)

    def restore_oldest(self, build: Build, mount: Mount) -> None:
        name, wanted = next(iter(self.of_top.items()))
        run(*self.cluster.first.voldctl(build), "snapshot", "restore", name, f"/{TOP}")
        found = tree.snapshot(mount.path / TOP)
        expect(f"the directory after the restore of {name}", found,
               {key: value for key, value in wanted.items() if ": " in key})  # without inode numbers and times
