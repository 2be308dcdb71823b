"""Checks that what was released keeps working with the programs of the working tree.

The released programs make a cluster of three nodes and a volume. The nodes are then updated one by one while
a workload runs on old and new mounts. docs/testing.md lists what is checked. Needs root.

Exit status: 0 all is well; 1 a check or a build failed; 2 the command line is wrong."""

import argparse
import os
import random
import signal
import sys
import tempfile
from pathlib import Path

from harness import builds, sandbox
from harness.checks import Failed
from upgrade import logs, scenario

RELEASES = ("47598b0", "e75e22b1", "cf2f0b76", "2e808a5a")
SOURCE = Path(__file__).resolve().parents[2]


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="tools/upgrade-check", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--build", type=Path, metavar="DIR",
                        help="take the new programs from DIR/bin (default: build the working tree in build/release)")
    old = parser.add_mutually_exclusive_group()
    old.add_argument("--old-build", type=Path, metavar="DIR", help="take the old programs from DIR/bin")
    old.add_argument("--release", metavar="COMMIT", help="build the old programs from this commit, in build/released "
                     f"(default: {', '.join(RELEASES)})")
    parser.add_argument("--root", type=Path, default=Path("/var/tmp"), metavar="DIR",
                        help="a directory on ext4 or xfs for the bricks (default: %(default)s)")
    options = parser.parse_args()
    if not options.root.is_dir():
        parser.error(f"--root: {options.root} is not a directory")
    seed = os.environ.get("VOLDFS_SEED") or str(random.randrange(1 << 32))
    if not seed.isdecimal():
        parser.error(f"VOLDFS_SEED must be a number, not {seed!r}")
    options.seed = int(seed)
    return options


def check(options: argparse.Namespace) -> int:
    if os.geteuid() != 0:
        raise Failed("namespaces and mounts need root: sudo tools/upgrade-check")
    # A wrong --build is reported before the release takes minutes to build.
    given = builds.Build.at("new", options.build) if options.build else None
    directories = [options.old_build] if options.old_build else [
        builds.build_release(SOURCE, commit) for commit in ([options.release] if options.release else RELEASES)]
    olds = [builds.Build.at("old", directory) for directory in directories]
    new = given or builds.Build.at("new", builds.build_working_tree(SOURCE))
    for old in olds:
        print(f"old: {old.bin}\nnew: {new.bin}\nVOLDFS_SEED={options.seed}", flush=True)
        for kind in scenario.of_release(old):
            with tempfile.TemporaryDirectory(prefix="upgrade-check-", dir=options.root.resolve()) as name:
                work = Path(name)
                if sandbox.run(lambda: logs.shown_on_failure(work, lambda: kind(old, new, work, options.seed).play())):
                    return 1
    print("What was released keeps working.", flush=True)
    return 0


def main() -> int:
    options = parse_arguments()
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda received, _frame: sys.exit(128 + received))
    try:
        return check(options)
    except (Failed, OSError) as error:
        print(f"upgrade-check: {error}", file=sys.stderr)
        return 1


if __name__ == "__main__":
    sys.exit(main())
