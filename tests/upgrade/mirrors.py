"""An older brick would ignore named keys, and let mounts write to a mirror. Neither is turned on beside one."""

from pathlib import Path

from harness.checks import eventually, expect
from harness.cluster import VOLUME, Cluster

SINCE = (0, 5, 0)


def expect_refusals(cluster: Cluster, work: Path) -> None:
    """While every voldmgmt is new, and a brick is old. The source is not asked before the bricks are checked."""
    first, key = cluster.first, work / "unused.key"
    key.touch(mode=0o600)
    key.write_text("5e" * 32)
    before = first.volumes()[VOLUME]["map"]

    def expect_refusal(*words: str) -> None:
        answer = first.ctl("--json", *words, statuses=(1,))
        expect(f"whether the refusal names the release that the brick needs: {answer}", "0.5.0" in answer, True)

    eventually(lambda: expect_refusal("volume", "key", VOLUME, "add", "offsite", "snapshots"))
    eventually(lambda: expect_refusal("mirror", "create", VOLUME, f"{first.address}:/other", f"--key={key}", "force"))
    expect("the map after the refusals", first.volumes()[VOLUME]["map"], before)
