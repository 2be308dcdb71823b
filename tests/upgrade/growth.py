"""Adds a brick to the volume that the old programs have made, beside old mounts and an old brick."""

import os
from pathlib import Path

from harness.builds import Build
from harness.checks import Failed, eventually, expect
from harness.cluster import DONE, NODES, VOLUME, Cluster, Node
from harness.mounts import Mount

FILES = 60  # so that the added brick is sure to get some


def add_brick(cluster: Cluster, node: Node, build: Build, statuses: tuple[int, ...]) -> str:
    brick = f"{cluster.first.address}:{cluster.added_brick}"
    return node.ctl("--json", "volume", "add-brick", VOLUME, brick, "force", build=build, statuses=statuses)


def expect_refusal(cluster: Cluster, new: Build) -> None:
    """While any voldmgmt is old, every node must refuse."""
    before = cluster.first.volumes()
    for node in cluster.nodes:
        answer = add_brick(cluster, node, new, statuses=(1,))
        if "older" not in answer and "too old for this change" not in answer:
            raise Failed(f"add-brick on {node.name} does not blame the older voldmgmt: {answer}")
    expect("the volumes after a refused add-brick", cluster.first.volumes(), before)


def grow(cluster: Cluster, mounts: list[Mount]) -> None:
    add_brick(cluster, cluster.first, cluster.first.build, statuses=DONE)
    cluster.is_grown = True
    cluster.await_agreement()
    cluster.await_bricks()
    cluster.map.write_text(cluster.first.ctl("volume", "map", VOLUME))
    for mount in mounts:
        eventually(lambda: expect(f"the number of bricks of {mount}", len(mount.status()["bricks"]), NODES + 1))


def expect_old_node_refused(cluster: Cluster, work: Path, old: Build) -> None:
    node = Node(work, NODES + 1, old)
    node.await_daemon()
    token = node.ctl("peer", "token").strip()
    answer = cluster.first.ctl("--json", "peer", "probe", node.address, f"--token={token}", statuses=(1,))
    if "runs an older release, which does not support features" not in answer:
        raise Failed(f"the probe of an old node does not blame its voldmgmt: {answer}")
    node.stop()


def contents(directory: Path, prefix: str) -> dict[str, str]:
    return {name: (directory / name).read_text() for name in os.listdir(directory) if name.startswith(prefix)}


def link_nameless(directory: Path, name: str, text: str) -> None:
    """A new mount spreads such files over the newest layout, so they end up as if they had met a full brick."""
    parent = os.open(directory, os.O_RDONLY)
    with open(os.open(directory, os.O_TMPFILE | os.O_WRONLY), "w") as file:
        file.write(text)
        file.flush()
        os.link(f"/proc/self/fd/{file.fileno()}", name, dst_dir_fd=parent)
    os.close(parent)


def check_files(cluster: Cluster, old: Mount, new: Mount) -> None:
    """Each mount puts files on the added brick, and the other one reads, renames and removes them."""
    wanted = {f"grown{number}": str(number) for number in range(FILES)}
    (old.path / "by-old").mkdir()
    for name, text in wanted.items():
        (old.path / "by-old" / name).write_text(text)
        link_nameless(new.path, name, text)
    for directory, reader in (("by-old", new), (".", old)):
        if not contents(cluster.added_brick / directory, "grown"):
            raise Failed(f"the added brick has no file of the directory {directory}")
        path = reader.path / directory
        reader.expect(f"the files in {directory}", lambda: contents(path, "grown"), wanted)
        for name in wanted:
            (path / name).rename(path / f"grown-{name}")
            (path / f"grown-{name}").unlink()
        for mount in (old, new):
            mount.expect(f"the files left in {directory}", lambda: contents(mount.path / directory, "grown"), {})
