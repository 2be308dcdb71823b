"""Every check that the project has, in the order of `tools/test --full`."""

from collections.abc import Callable
from dataclasses import dataclass, replace
from fnmatch import fnmatchcase
from functools import partial

from testing import sample
from testing.ctest import Failed
from testing.report import Report
from testing.shards import OutOfShards, Shards
from testing.suite import SOURCE, Suite

BUILDS = SOURCE / "build"
RELEASE = BUILDS / "release"
PROGRESS = BUILDS / "full-run.json"
INCOMPLETE = 3  # exit status
MAKE_PACKAGE = """
. tools/dev/debian-source && DEBIAN_FRONTEND=noninteractive \\
install debootstrap systemd-container podman docker-compose runc netavark aardvark-dns iptables &&
tools/release"""
DEB = '"$(echo build/dist/*_amd64.deb)"'
BOOT_CHECK = "tools/dev/boot-check"
FRESH_CHECK = 'tools/fresh-check --ccache="$(ccache --get-config cache_dir)"'
LAST_RELEASE = "2e808a5a"
SITE_ROUNDS, SITE_SEEDS = 6, 6  # The seeds of a round run three at a time.


@dataclass(frozen=True)
class Command:
    minutes: int
    title: str
    line: str


@dataclass(frozen=True)
class Tests:
    minutes: int
    suite: Suite
    sample: str  # of tests/samples.txt

    @property
    def title(self) -> str:
        return f"tests of {self.suite}"


def site_round(number: int) -> Command:
    """The seeds follow that of the run. Some sites begin with the last release, which the updates' check has built."""
    first, last = number * SITE_SEEDS + 1, (number + 1) * SITE_SEEDS
    return Command(15, f"the site, seeds {first} to {last}",
                   f"seq $((VOLDFS_SEED + {first})) $((VOLDFS_SEED + {last})) | "
                   "xargs -P3 -I{} env VOLDFS_SEED={} timeout 1260 tests/site/run build/release "
                   f"--pairs=build/site-pairs --old-build=build/released/{LAST_RELEASE[:7]}/build")


# The minutes are about what each check takes on 2 cores, with what it is the first to build. The gate has run the
# linters on every change.
PLAN: tuple[Command | Tests, ...] = (
    Tests(145, Suite("release", RELEASE), "full"),
    Command(3, "the tests without privileges", "setpriv --bounding-set=-sys_admin,-dac_read_search tools/test"),
    Command(60, "the updates from all releases", "tools/upgrade-check"),
    *map(site_round, range(SITE_ROUNDS)),
    Tests(42, Suite("asan", BUILDS / "asan"), "full-asan"),
    Tests(28, Suite("tsan", BUILDS / "tsan", ("unit_tests", "cluster_tests")), "full-tsan"),
    Tests(12, Suite("release", RELEASE, daemons="tsan"), "full-daemons"),
    Tests(3, Suite("release", RELEASE, daemons="tsan", is_serial=True), "full-chain"),
    Tests(20, Suite("fuzz", BUILDS / "fuzz", ("fuzzers",)), "full-fuzz"),
    Tests(5, Suite("release", RELEASE, kernel="5.10"), "full-oldest"),
    Tests(12, Suite("release", RELEASE, kernel="5.10-uml"), "full-oldest-uml"),
    Command(7, "the quick tests under kernel 6.1", "tools/test --quick --kernel=6.1"),
    Tests(6, Suite("release", RELEASE, kernel="6.1-uml"), "full-uml"),
    Tests(14, Suite("release", RELEASE, kernel="6.12"), "full-kernel"),
    Command(20, "bricks on ZFS", "tests/guest/zfs-tests build/release"),
    Command(45, "the files of the release", MAKE_PACKAGE),
    Command(3, "the .deb on Debian 12", f"{BOOT_CHECK} --suite=bookworm --package={DEB}"),
    Command(3, "the .deb on Debian 13", f"{BOOT_CHECK} --suite=trixie --package={DEB}"),
    Command(3, "the .rpm", f'{BOOT_CHECK} --suite=trixie --package="$(echo build/dist/*.x86_64.rpm)"'),
    Command(3, "the tarball", f'{BOOT_CHECK} --suite=trixie --package="$(echo build/dist/*-amd64.tar.gz)"'),
    # The updates' check covers the programs of the earlier releases.
    Command(15, "the .deb after that of the last release", f"{BOOT_CHECK} --package={DEB} --from={LAST_RELEASE}"),
    Command(3, "the container image", f"tools/fresh-check --container={DEB}"),
    Command(12, "the CSI driver, and pods under Kubernetes",
            "tools/csi/build && tests/csi/run build/release && tests/kubernetes/run build/release"),
    Command(6, "arm64", "tests/arm64/run"),
    # The packages need Debian 12, so this machine has run the quick start and the tests on that system. The check also
    # runs databases and other applications on replica 3 while its bricks are killed.
    Command(40, "the README on a new Debian trixie", f"{FRESH_CHECK} --suite=trixie"),
)


def plan_text() -> str:
    lines = [f"{check.minutes:4}  {check.title}" for check in PLAN]
    return "\n".join([*lines, f"{sum(check.minutes for check in PLAN):4}  in all (minutes on 2 cores)"])


def run_checks(shards: Shards, seed: int) -> None:
    samples = sample.read_samples(SOURCE / "tests/samples.txt")
    for check in PLAN:
        if isinstance(check, Command):
            shards.command(check.title, "bash", "-c", check.line)
        else:
            shards.tests(replace(check.suite, is_strict=True),
                         partial(sample.choose, samples, check.sample, seed=seed))


def run(report: Report, commit: str, restart: bool, shards_max: int | None, patterns: list[str],
        check_tree: Callable[[], None] = lambda: None) -> int:
    """Returns the exit status. `check_tree` raises Failed if the working tree is not `commit`."""
    BUILDS.mkdir(exist_ok=True)
    shards = Shards(PROGRESS, report, commit, shards_max,
                    lambda title: any(fnmatchcase(title, each) for each in patterns), check_tree)
    if restart:
        shards.forget_passes()
    is_complete = True
    try:
        run_checks(shards, report.seed)
    except OutOfShards:
        is_complete = False
    finally:
        report.epilogue = str(shards)
    report.epilogue += "".join(f"\nLeft out: {title}" for title in shards.left_out)
    if shards.left_out or not is_complete:
        report.epilogue += "\nThe run is not complete; tools/test --full goes on."
    if shards.has_failed():
        raise Failed(f"checks have failed at {commit}, and no rerun clears that. Mend the cause in a new commit")
    return INCOMPLETE if shards.left_out or not is_complete else 0
