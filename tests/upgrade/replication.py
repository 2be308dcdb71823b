"""Converts the volume that the old programs have made into a replicated one, and moves the roles of replicas."""

from pathlib import Path

from harness.checks import Failed, eventually, expect
from harness.cluster import DONE, NODES, VOLUME, Cluster, Node


def plain_bricks(cluster: Cluster) -> list[Path]:
    """In the order of the map. The one at index i is on node i modulo NODES."""
    return [*(node.brick for node in cluster.nodes), cluster.added_brick]


def copy_of(brick: Path) -> Path:
    return brick.with_name(f"{brick.name}-copy")


def name_of(cluster: Cluster, node_index: int, brick: Path) -> str:
    return f"{cluster.nodes[node_index % NODES].address}:{brick}"


def add_replicas(cluster: Cluster, statuses: tuple[int, ...]) -> str:
    copies = [name_of(cluster, index + 1, copy_of(brick)) for index, brick in enumerate(plain_bricks(cluster))]
    return cluster.first.ctl("--json", "volume", "add-brick", VOLUME, "replica", "2", *copies, "force",
                             statuses=statuses)


def expect_refusal(cluster: Cluster) -> None:
    answer = add_replicas(cluster, statuses=(1,))
    if "is mounted on" not in answer:
        raise Failed(f"add-brick does not blame the mounts: {answer}")


def await_health(cluster: Cluster) -> None:
    def healthy() -> None:
        sets = cluster.first.ask("volume", "heal", VOLUME, "info")["sets"]
        count = 1 if cluster.is_one_set else len(plain_bricks(cluster))
        expect("the states of the sets", [each["state"] for each in sets], ["healthy"] * count)

    eventually(healthy)


def convert(cluster: Cluster) -> None:
    """Needs the volume unmounted. The session of a mount that was locked out may still have to expire."""
    eventually(lambda: add_replicas(cluster, statuses=DONE))
    cluster.copies = 2
    await_health(cluster)


def serve_from_copies(cluster: Cluster) -> None:
    for index, brick in enumerate(plain_bricks(cluster)):
        cluster.first.ctl("volume", "hand-over", VOLUME, name_of(cluster, index, brick))
    await_health(cluster)


def make_primary(cluster: Cluster, node: Node) -> None:
    """For a volume of one set."""
    nodes = {replica["id"]: each for replica in cluster.first.volumes()[VOLUME]["map"]["bricks"][0]["replicas"]
             for each in cluster.nodes if replica["path"] == str(each.brick)}

    def leads() -> None:
        bricks = cluster.first.ask("volume", "status", VOLUME)["bricks"]
        primaries = [nodes[key] for key, brick in bricks.items() if brick.get("replica", {}).get("role") == "primary"]
        if len(primaries) == 1 and primaries != [node]:
            cluster.first.ctl("volume", "hand-over", VOLUME, primaries[0].brick_name, node.brick_name)
        expect("the primaries", [each.name for each in primaries], [node.name])

    await_health(cluster)
    eventually(leads)
