"""Every check that the project has, in the order of `tools/test --full`."""

from collections.abc import Callable

from testing import guest, sample
from testing.ctest import Failed, Test
from testing.report import Report
from testing.shards import OutOfShards, Shards
from testing.suite import SOURCE, Suite

BUILDS = SOURCE / "build"
PROGRESS = BUILDS / "full-run.json"
INCOMPLETE = 3  # exit status
MAKE_PACKAGE = """
. tools/dev/debian-source && DEBIAN_FRONTEND=noninteractive install debootstrap python3-yaml systemd-container &&
rm -f build/package/voldfs_*.deb && cmake --preset package && cmake --build --preset package"""


def run_checks(shards: Shards, seed: int) -> None:
    samples = sample.read_samples(SOURCE / "tests/samples.txt")

    def drawn(name: str) -> Callable[[list[Test]], list[Test]]:
        return lambda tests: sample.draw(samples[name], tests, seed)

    release = BUILDS / "release"
    shards.command("the linters", "tools/lint")
    shards.tests(Suite("release", release))
    shards.command("the updates from both releases", "tools/upgrade-check")
    shards.tests(Suite("asan", BUILDS / "asan"), drawn("full-asan"))
    shards.tests(Suite("tsan", BUILDS / "tsan", ("unit_tests", "cluster_tests")), drawn("full-tsan"))
    shards.tests(Suite("release", release, daemons="tsan"), drawn("full-daemons"))
    shards.tests(Suite("fuzz", BUILDS / "fuzz", ("fuzzers",)),
                 lambda tests: [test for test in tests if test.name.startswith("fuzz.")])
    for series in guest.SERIES:
        shards.tests(Suite("release", release, kernel=series))
    shards.command("applications through outages", "tests/workloads/run", "--replica=3", "--kill", "--minutes=30",
                   "--install", "postgres", "sqlite", "git", "fio", "tar", "rsync")
    shards.command("the package", "bash", "-c", MAKE_PACKAGE)
    shards.command("the package under systemd", "tools/dev/boot-check")
    shards.command("the container image", "bash", "-c",
                   'tools/fresh-check --container="$(echo build/package/voldfs_*.deb)"')
    for suite in ("bookworm", "trixie"):
        shards.command(f"the README on a new Debian {suite}", "tools/fresh-check", f"--suite={suite}")


def run(report: Report, commit: str, restart: bool, shards_max: int | None) -> int:
    """Returns the exit status. After a run that has passed, the next one begins anew."""
    BUILDS.mkdir(exist_ok=True)
    if restart:
        PROGRESS.unlink(missing_ok=True)
    shards = Shards(PROGRESS, report, commit, shards_max)
    is_complete = True
    try:
        run_checks(shards, report.seed)
    except OutOfShards:
        is_complete = False
    finally:
        report.epilogue = str(shards)
    if shards.has_failed():
        raise Failed("checks have failed; tools/test --full repeats them, and goes on")
    if not is_complete:
        report.epilogue += "\nThe run is not complete; tools/test --full goes on."
        return INCOMPLETE
    PROGRESS.replace(BUILDS / "full-run-passed.json")
    return 0
