"""Installs what is missing, builds, and runs the tests. Needs root: they mount file systems and act as other users.

Without options it runs a seeded sample, and the tests that have failed before. After the build, that takes under 15
minutes on 2 cores.
With --quick, --preset, --target, --kernel or options for ctest it draws no sample, and runs all that they select.
On a machine that cannot mount, it runs the tests that it can, and says what it has left out.

Exit status: 0 passed; 1 a step has failed; 2 the command line is wrong; 3 --full has shards left."""

import argparse
import os
import random
import shutil
import subprocess
import sys
from collections import Counter
from pathlib import Path

from testing import ctest, full, guest, machine, sample
from testing.ctest import Failed, Test
from testing.report import Report
from testing.suite import SOURCE, Suite

# The targets with tests, and how the names of their tests begin. The target "scripts" stands for all other tests.
PROGRAMS = {"unit_tests": "unit_tests", "cluster_tests": "cluster_tests", "mount_tests": "mount_tests",
            "managed_tests": "managed_tests", "fuzzers": "fuzz"}


def natural(text: str) -> int:
    if not text.isdecimal() or int(text) >= 1 << 63:
        raise argparse.ArgumentTypeError(f"{text!r} is not a whole number from 0 to 2^63 - 1")
    return int(text)


def make_parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        prog="tools/test", usage="%(prog)s [OPTION...] [-- CTEST_OPTION...]", description=__doc__, allow_abbrev=False,
        epilog="What follows -- goes to ctest: -L unit, -R NAME, --rerun-failed, ...",
        formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("--seed", type=natural, metavar="N", default=os.environ.get("VOLDFS_SEED") or None,
        help="of the sample and the random tests (default: $VOLDFS_SEED, or taken from the commit)")
    add("--quick", action="store_true", help="all tests but the slow ones; with --kernel, a selection of a few minutes")
    add("--sample", metavar="NAME", help="draw this sample of tests/samples.txt")
    add("--preset", metavar="NAME", help="how to build: release (the default); asan, with the address and undefined "
        "behaviour sanitizers; tsan, with the thread sanitizer; fuzz, the fuzzers alone, half a minute each")
    add("--daemons", choices=("asan", "tsan"), help="give mount_tests the voldbrick and voldfs of that preset")
    add("--target", action="append", default=[], metavar="NAME", help="build and run the tests of this program alone: "
        f"{', '.join(PROGRAMS)} (what they have found before), or scripts (all other tests); may be repeated")
    add("--build", type=Path, metavar="DIR", help="build directory (default: build/PRESET)")
    add("--kernel", choices=guest.SERIES, help="run the tests that mount under this kernel of Debian's "
        "(tests/kernels.txt lists them); ctest's logs go to DIR/kernel-SERIES")
    add("--pardon", action="store_true", help="run a test again that has only missed a deadline")
    add("--strict", action="store_true", help="as the gate: fail on a machine that cannot run all tests, and make "
        "compiler warnings errors; the build directory keeps that setting")
    add("--summary", type=Path, metavar="FILE", help="also append the summary to this file")
    add("--full", action="store_true", help="every check of this commit, in shards of about 30 minutes; resumes where "
        "it stopped")
    add("--plan", action="store_true", help="with --full: list the checks and how long they take, and run nothing")
    add("--shards", type=natural, metavar="N", help="with --full: stop after so many shards")
    add("--only", action="append", metavar="PATTERN", help="with --full: run the checks with this title, in which * "
        "stands for anything, and list the others; may be repeated")
    add("--restart", action="store_true", help="with --full: forget what has passed; failures stay")
    return parser


def parse_arguments(words: list[str]) -> argparse.Namespace:
    parser = make_parser()
    end = words.index("--") if "--" in words else len(words)
    options = parser.parse_args(words[:end])
    options.ctest = words[end + 1:]
    selects = any((options.quick, options.preset, options.target, options.kernel, options.ctest, options.daemons))
    if options.full and (selects or options.sample or options.build or options.pardon or options.strict):
        parser.error("--full takes only --seed, --plan, --shards, --only, --restart and --summary")
    if not options.full and (options.shards is not None or options.only or options.restart or options.plan):
        parser.error("--plan, --shards, --only and --restart need --full")
    if options.kernel and (options.preset == "fuzz" or set(options.target) - {"mount_tests", "managed_tests"}):
        parser.error("--kernel runs only the tests that mount, which are in mount_tests and managed_tests")
    if options.sample and options.ctest:
        parser.error("--sample takes no options for ctest")
    if options.sample and options.sample not in (known := sample.read_samples(SOURCE / "tests/samples.txt")):
        parser.error(f"--sample: tests/samples.txt has only {', '.join(known)}")
    options.sample = options.sample or (None if selects else "default")
    options.preset = options.preset or "release"
    options.build = (options.build or SOURCE / "build" / options.preset).resolve()
    options.summary = options.summary and options.summary.resolve()
    return options


def head_commit() -> str | None:
    if not shutil.which("git"):
        return None
    found = subprocess.run(["git", "-C", SOURCE, "rev-parse", "HEAD"], capture_output=True, text=True)
    return found.stdout[:8] if found.returncode == 0 else None


def check_tree(commit: str | None) -> None:
    if commit is None:
        raise Failed("--full records its results for a commit: run it in a git clone")
    changes = subprocess.run(["git", "-C", SOURCE, "status", "--porcelain"], stdout=subprocess.PIPE, text=True)
    if changes.returncode != 0 or changes.stdout or head_commit() != commit:
        raise Failed(f"--full records its results for a commit, and the working tree is not {commit}: commit the "
                     f"changes, or run it in a clone of its own\n{changes.stdout}".strip())


def targets_and_filter(options: argparse.Namespace) -> tuple[list[str], list[str]]:
    """Returns what to build, and the options with which ctest runs the tests of that."""
    targets = options.target or (["mount_tests"] if options.daemons else [])
    if options.preset == "fuzz":
        return ["fuzzers"], ["-L", "fuzz"]
    if "scripts" in targets:  # a program that is not built is a test NAME_NOT_BUILT
        others = [prefix for program, prefix in PROGRAMS.items() if program not in targets]
        return targets, ["-E", f"^({'|'.join(others)})[._]"] if others else []
    if targets:
        return targets, ["-R", f"^({'|'.join(PROGRAMS.get(target, target) for target in targets)})\\."]
    if options.kernel:
        return ["mount_tests"] if options.quick else ["mount_tests", "managed_tests"], []
    return ["all"], []


def possible(tests: list[Test], lack: machine.Lack, report: Report) -> list[Test]:
    """Returns the tests that this machine can run, and notes the others in the report."""
    rules = sample.read_samples(SOURCE / "tests/samples.txt")[lack.sample]
    left_out = Counter(test.name.partition(".")[0] for test in tests if not sample.permits(rules, test))
    if left_out:
        report.epilogue = "\n".join([f"*** LEFT OUT: {left_out.total()} of {len(tests)} tests have NOT RUN. ***",
                                     *(f"{count:>8}  {name}" for name, count in left_out.most_common()), lack.sentence])
    if left_out.total() == len(tests):
        raise Failed("this machine can run none of these tests")
    return [test for test in tests if sample.permits(rules, test)]


def run_selection(options: argparse.Namespace, report: Report, lack: machine.Lack | None = None) -> None:
    targets, selection = targets_and_filter(options)
    suite = Suite(options.preset, options.build, tuple(targets), options.kernel, options.quick, options.daemons,
                  options.strict)
    suite.prepare(report)
    if options.quick:
        selection += ["-LE", "slow"]
    if options.sample or lack:
        tests = drawn = suite.tests()
        if options.sample:
            drawn = sample.choose(sample.read_samples(SOURCE / "tests/samples.txt"), options.sample, tests, report.seed)
        wanted = {test.name for test in ctest.list_tests(suite.directory, *selection)}
        drawn = [test for test in drawn if test.name in wanted]
        if options.sample:
            print(f"The sample '{options.sample}' with seed {report.seed} has {len(drawn)} of {len(tests)} tests.")
        selection = ctest.select(possible(drawn, lack, report) if lack else drawn, suite.directory)
    suite.check(report, selection + options.ctest, options.pardon)  # ctest heeds the last -R, which is the caller's


def check_machine(options: argparse.Namespace) -> machine.Lack | None:
    """Returns the lack for which tests are to be left out. Those that options for ctest select never are."""
    if os.geteuid() != 0:
        raise Failed("the tests mount file systems and act as other users: run it as root")
    machine.check_room(options.build)
    lack = None if options.kernel else machine.find_lack()
    if lack and (options.strict or options.full):
        raise Failed(f"this machine cannot run all tests. {lack.sentence}")
    if lack:
        print(f"*** This machine CANNOT RUN ALL TESTS. {lack.sentence} ***")
    return None if options.ctest else lack


def run(options: argparse.Namespace) -> int:
    if options.plan:
        print(full.plan_text())
        return 0
    lack = check_machine(options)
    commit = head_commit()
    if options.full:
        check_tree(commit)
    report = Report(options.seed if options.seed is not None else int(commit, 16) if commit else random.getrandbits(32))
    os.environ["VOLDFS_SEED"] = str(report.seed)
    print(f"VOLDFS_SEED={report.seed}")
    os.environ.pop("PYTHONPATH", None)  # tools/test has set it for this program alone
    os.chdir(SOURCE)
    try:
        report.command("install", "tools/install-deps")
        if options.full:
            return full.run(report, str(commit), options.restart, options.shards, options.only or ["*"],
                            lambda: check_tree(commit))
        run_selection(options, report, lack)
        return 0
    finally:
        summary = f"\n{' '.join(['tools/test', *sys.argv[1:]])}\n{report}"
        print(summary)
        if options.summary:
            with options.summary.open("a") as file:
                print(summary, file=file)


def main() -> int:
    try:
        return run(parse_arguments(sys.argv[1:]))
    except (Failed, OSError) as error:
        print(f"tools/test: {error}", file=sys.stderr)
        return 1
    except KeyboardInterrupt:
        return 130


if __name__ == "__main__":
    sys.exit(main())
