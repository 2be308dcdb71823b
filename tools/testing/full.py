"""Every check that the project has, in the order of `tools/test --full`."""

from collections.abc import Callable
from fnmatch import fnmatchcase

from testing import guest, sample
from testing.ctest import Failed, Test
from testing.report import Report
from testing.shards import OutOfShards, Shards
from testing.suite import SOURCE, Suite

BUILDS = SOURCE / "build"
PROGRESS = BUILDS / "full-run.json"
INCOMPLETE = 3  # exit status
MAKE_PACKAGE = """
. tools/dev/debian-source && DEBIAN_FRONTEND=noninteractive \\
install debootstrap systemd-container podman docker-compose runc netavark aardvark-dns iptables &&
tools/package --lint"""
DEB = '"$(echo build/dist/*_amd64.deb)"'
BOOT_CHECKS = {
    "the .deb on Debian 12": f"--suite=bookworm --package={DEB}",
    "the .deb on Debian 13": f"--suite=trixie --package={DEB}",
    "the .rpm": '--suite=trixie --package="$(echo build/dist/*.x86_64.rpm)"',
    "the tarball": '--suite=trixie --package="$(echo build/dist/*-amd64.tar.gz)"',
    "the .deb after that of 47598b0": f"--package={DEB} --from=47598b0",
    "the .deb after that of e75e22b1": f"--package={DEB} --from=e75e22b1",
}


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
    shards.command("the packages", "bash", "-c", MAKE_PACKAGE)
    for name, options in BOOT_CHECKS.items():
        shards.command(name, "bash", "-c", f"tools/dev/boot-check {options}")
    shards.command("the container image", "bash", "-c", f"tools/fresh-check --container={DEB}")
    shards.command("arm64", "tests/arm64/run")
    for suite in ("bookworm", "trixie"):
        shards.command(f"the README on a new Debian {suite}", "tools/fresh-check", f"--suite={suite}")


def run(report: Report, commit: str, restart: bool, shards_max: int | None, patterns: list[str]) -> int:
    """Returns the exit status. After a run that has passed, the next one begins anew."""
    BUILDS.mkdir(exist_ok=True)
    if restart:
        PROGRESS.unlink(missing_ok=True)
    shards = Shards(PROGRESS, report, commit, shards_max,
                    lambda title: any(fnmatchcase(title, each) for each in patterns))
    is_complete = True
    try:
        run_checks(shards, report.seed)
    except OutOfShards:
        is_complete = False
    finally:
        report.epilogue = str(shards)
    if shards.has_failed():
        raise Failed("checks have failed; tools/test --full repeats them, and goes on")
    if shards.left_out or not is_complete:
        report.epilogue += "".join(f"\nLeft out: {title}" for title in shards.left_out)
        report.epilogue += "\nThe run is not complete; tools/test --full goes on."
        return INCOMPLETE
    PROGRESS.replace(BUILDS / "full-run-passed.json")
    return 0
