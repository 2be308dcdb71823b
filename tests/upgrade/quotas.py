"""A quota that a release has set must keep its figures, and be enforced."""

from pathlib import Path

from harness.checks import Failed, eventually, expect, run
from harness.cluster import DONE, VOLUME, Cluster

FILES, FILE_BYTES, LIMIT_BYTES, LIMIT_OBJECTS = 5, 8192, 1 << 20, 100


def set_up(cluster: Cluster, mount: Path) -> None:
    (mount / "limited").mkdir()
    for words in ("enable", f"limit-usage /limited {LIMIT_BYTES}", f"limit-objects /limited {LIMIT_OBJECTS}"):
        cluster.first.ctl("volume", "quota", VOLUME, *words.split(), statuses=DONE)
    for number in range(FILES):
        (mount / f"limited/{number}").write_bytes(b"q" * FILE_BYTES)
    expect_figures(cluster)


def expect_figures(cluster: Cluster) -> None:
    def exact() -> None:
        (quota,) = cluster.first.ask("volume", "quota", VOLUME, "list")["quotas"]
        expect("the quota's usage and limits",
               [(quota[of]["used"], quota[of]["hard_limit"]) for of in ("bytes", "objects")],
               [(FILES * FILE_BYTES, LIMIT_BYTES), (FILES + 1, LIMIT_OBJECTS)])

    eventually(exact)


def expect_enforced(cluster: Cluster, mount: Path) -> None:
    expect_figures(cluster)
    try:
        run("dd", "if=/dev/zero", f"of={mount}/limited/large", f"bs={LIMIT_BYTES}", "count=2", "conv=fsync")
        outcome = "it has succeeded"
    except Failed as error:
        outcome = str(error)
    if "Disk quota exceeded" not in outcome:
        raise Failed(f"a write beyond the quota: {outcome}")
    (mount / "limited/large").unlink()
    expect_figures(cluster)
