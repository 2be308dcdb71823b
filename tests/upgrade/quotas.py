"""A quota that a release has set must keep its figures and be enforced, also after its upgrade."""

from pathlib import Path

from harness.checks import Failed, eventually, expect, run
from harness.cluster import DONE, VOLUME, Cluster

FILES, FILE_BYTES, LIMIT_BYTES, LIMIT_OBJECTS = 5, 8192, 1 << 20, 100


def set_limits(cluster: Cluster) -> None:
    for words in ("enable", f"limit-usage /limited {LIMIT_BYTES}", f"limit-objects /limited {LIMIT_OBJECTS}"):
        cluster.first.ctl("volume", "quota", VOLUME, *words.split(), statuses=DONE)


def set_up(cluster: Cluster, mount: Path) -> None:
    (mount / "limited").mkdir()
    set_limits(cluster)
    for number in range(FILES):
        (mount / f"limited/{number}").write_bytes(b"q" * FILE_BYTES)
    expect_figures(cluster)


def listed(cluster: Cluster) -> list[dict]:
    return cluster.first.ask("volume", "quota", VOLUME, "list")["quotas"]


def expect_figures(cluster: Cluster) -> None:
    def exact() -> None:
        quota = listed(cluster)[0]
        expect("the quota's usage and limits",
               [(quota[of]["used"], quota[of]["hard_limit"]) for of in ("bytes", "objects")],
               [(FILES * FILE_BYTES, LIMIT_BYTES), (FILES + 1, LIMIT_OBJECTS)])

    eventually(exact)


def expect_write_refused(file: Path, limit_bytes: int) -> None:
    """Writes twice the limit to a new file, and removes it."""
    try:
        run("dd", "if=/dev/zero", f"of={file}", f"bs={limit_bytes}", "count=2", "conv=fsync")
        outcome = "it has succeeded"
    except Failed as error:
        outcome = str(error)
    if "Disk quota exceeded" not in outcome:
        raise Failed(f"a write beyond the quota: {outcome}")
    file.unlink()


def expect_enforced(cluster: Cluster, mount: Path) -> None:
    expect_figures(cluster)
    expect_write_refused(mount / "limited/large", LIMIT_BYTES)
    expect_figures(cluster)


def upgrade_commands(cluster: Cluster) -> list[list[str]]:
    mends = [each["mend"] for each in cluster.first.ask("doctor", statuses=(0, 1))["findings"]]
    return [mend.partition("voldctl ")[2].split() for mend in mends if mend.endswith(" upgrade")]


def expect_old_rules_to_stay(cluster: Cluster) -> None:
    """While a brick is old."""
    def is_refused() -> None:
        error = cluster.first.ask("volume", "quota", VOLUME, "upgrade", statuses=(1,))["error"]
        expect(f"the cause in {error!r}", "runs a release older than 0.4.0" in error, True)

    eventually(is_refused)
    cluster.first.ctl("volume", "quota", VOLUME, "disable", statuses=DONE)
    set_limits(cluster)
    expect_figures(cluster)
    eventually(lambda: expect("doctor's remedies", len(upgrade_commands(cluster)), 1))


def upgrade(cluster: Cluster, mount: Path) -> None:
    inner = mount / "limited/inner"
    inner.mkdir()
    nest = ("volume", "quota", VOLUME, "limit-usage", "/limited/inner", "64KB")
    eventually(lambda: expect("the remedy", "upgrade" in cluster.first.ask(*nest, statuses=(1,))["error"], True))
    eventually(lambda: expect("doctor's remedies", len(upgrade_commands(cluster)), 1))
    eventually(lambda: cluster.first.ctl(*upgrade_commands(cluster)[0], statuses=DONE))
    expect("doctor's remedies", upgrade_commands(cluster), [])
    eventually(lambda: cluster.first.ctl(*nest))
    (mount / "limited/0").rename(inner / "0")
    run("truncate", "--size=1T", inner / "thin")
    eventually(lambda: expect("the files", [each["files"] for each in listed(cluster)], [FILES + 1, 2]))
    (inner / "thin").unlink()
    (inner / "0").rename(mount / "limited/0")
    inner.rmdir()
    expect_enforced(cluster, mount)
