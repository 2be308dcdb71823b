"""Doctor must name the programs that an update has left running."""

from harness.checks import eventually, expect
from harness.cluster import Cluster, Node


def expect_named(cluster: Cluster, with_old_bricks: list[Node], has_old_mounts: bool) -> None:
    def named() -> None:
        findings = cluster.first.ask("doctor", statuses=(0, 1))["findings"]
        said = " ".join(each["what"] for each in findings if "run an older release" in each["what"])
        expect(f"the nodes whose bricks are in {said!r}",
               [node.name for node in cluster.nodes if node.brick_name in said],
               [node.name for node in with_old_bricks])
        expect(f"whether mounts are in {said!r}", "Mounts of volume" in said, has_old_mounts)

    eventually(named)
