"""A volume that a release has made gets a snapshot. Its old mounts may stay, and its old bricks may not return."""

import os
from pathlib import Path

from harness.builds import Build
from harness.checks import eventually, expect, run
from harness.cluster import VOLUME, Cluster
from upgrade import tree

NAME = "updated"


def take(cluster: Cluster, name: str = NAME) -> None:
    eventually(lambda: cluster.first.ctl("snapshot", "create", name, VOLUME, "no-timestamp"))


def change(root: Path) -> None:
    """Destroys something of each kind that a snapshot keeps, in a tree that `tree.change` has left."""
    with open(root / "large", "r+b") as file:
        file.seek(1_000_000)
        file.write(b"overwritten" * 10_000)
    os.truncate(root / "sparse0", 1 << 20)
    os.chown(root / "sparse1", 7, 7)
    os.removexattr(root / "plain", "user.of-directory")
    for file in (root / "plain").iterdir():
        file.rename(root / "renamed" / file.name)
    (root / "after/links").rename(root / "plain/links")
    run("rm", "-r", root / "inherits", root / "dangling")
    (root / "inherits").write_bytes(b"was a directory")


def expect_brick_refused(brick: Path, old: Build) -> None:
    """For a stopped brick."""
    said = run("sh", "-c", '"$@" 2>&1', "-", old.bin / "voldbrick", f"--path={brick}", "--listen=127.0.0.1:24999",
               statuses=(1,))
    expect(f"the cause in {said!r}", "has a newer format" in said, True)


def describe(root: Path) -> tree.Snapshot:
    return tree.snapshot(root) | tree.identities(root)


def content(cluster: Cluster, build: Build, work: Path, name: str = NAME, below: str = "tree") -> tree.Snapshot:
    """By a mount of the snapshot, because `.snaps` has other inode numbers and no set-id bits."""
    (top := work / "snapshot").mkdir(exist_ok=True)
    run(build.bin / "mount.voldfs", f"{cluster.first.address}:/{VOLUME}", top, "-o",
        f"snapshot={name},secret={cluster.secret},map-cache={top}.maps,log-file={top}.log")
    found = describe(top / below)
    eventually(lambda: run("umount", top))
    return found
