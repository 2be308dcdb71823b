"""Runs each function test_* of the files check_*.py. The tests of a file share a site until one of them fails.
A file that needs another site than the usual one defines make_site(work, build)."""

import argparse
import importlib
import inspect
import multiprocessing
import os
import re
import signal
import sys
import tempfile
import time
import traceback
from pathlib import Path

from csi_site import Site
from harness import sandbox
from harness.builds import Build
from harness.checks import Failed

FILES_AT_ONCE = 2  # the tests mostly wait, as for the leases of a daemon that they have killed
TEST_LIMIT_S = 300
LOG_LINES_SHOWN = 20


def tests_of(file, pattern):
    functions = vars(importlib.import_module(file.stem))
    named = [(f"{file.stem.removeprefix('check_')}.{name.removeprefix('test_')}", function)
             for name, function in functions.items() if name.startswith("test_")]
    return [(name, function) for name, function in named if re.search(pattern, name)]


def time_out(_number, _frame):
    raise Failed(f"the test has taken {TEST_LIMIT_S} s")


def run_in_turn(tests, build, work):
    """Notes each test that has passed in the file `passed`, and stops at the first that fails."""
    signal.signal(signal.SIGALRM, time_out)
    try:
        site = getattr(inspect.getmodule(tests[0][1]), "make_site", Site)(work, build)
        for name, test in tests:
            begun = time.monotonic()
            signal.alarm(TEST_LIMIT_S)
            test(site)
            site.clear()
            print(f"ok     {name} ({time.monotonic() - begun:.1f} s)")
            with open(work / "passed", "a") as passed:
                print(name, file=passed)
    except Exception:
        traceback.print_exc(file=sys.stdout)
        return 1
    return 0


def count_passes(tests, build):
    """Returns how many of `tests` pass in a row on a new site."""
    with tempfile.TemporaryDirectory(prefix="csi-test-", dir=os.environ.get("TMPDIR", "/var/tmp")) as directory:
        work = Path(directory)
        (work / "passed").touch()
        if sandbox.run(lambda: run_in_turn(tests, build, work)) != 0:
            for log in sorted([*work.glob("*.log"), *work.glob("node*/voldmgmt.log")]):
                print(log.relative_to(work), *log.read_text(errors="replace").splitlines()[-LOG_LINES_SHOWN:],
                      sep="\n  ")
        return len((work / "passed").read_text().splitlines())


def failures_among(tests, build):
    failed = []
    while tests := tests and tests[count_passes(tests, build):]:
        (name, _), *tests = tests
        print(f"FAILED {name}")
        failed.append(name)
    return failed


def main():
    parser = argparse.ArgumentParser(prog="tests/csi/run", description=__doc__)
    parser.add_argument("build", type=Path)
    parser.add_argument("regex", nargs="?", default="")
    options = parser.parse_args()
    build = Build("new", options.build.resolve() / "bin", is_first_release=False)
    files = [tests_of(file, options.regex) for file in sorted(Path(__file__).parent.glob("check_*.py"))]
    if not any(files):
        parser.error(f"no test matches {options.regex}")
    signal.signal(signal.SIGTERM, lambda number, _frame: sys.exit(128 + number))  # removes the sites
    sys.stdout.reconfigure(line_buffering=True)
    begun = time.monotonic()
    with multiprocessing.Pool(FILES_AT_ONCE) as pool:
        failed = sum(pool.starmap(failures_among, [(tests, build) for tests in files], chunksize=1), [])
    print(f"{sum(map(len, files))} tests in {time.monotonic() - begun:.0f} s; failed: {', '.join(failed) or 'none'}")
    return 1 if failed else 0


sys.exit(main())
