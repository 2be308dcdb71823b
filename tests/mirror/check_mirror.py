#!/usr/bin/python3 -B
"""Tests a mirror between two small clusters of real programs. VOLDFS_SEED repeats a run's random choices."""

import argparse
import functools
import os
import random
import re
import shutil
import sys
import tempfile
import time
import traceback
from pathlib import Path

SOURCE = Path(__file__).resolve().parents[2]
sys.path[0:1] = [str(SOURCE / "tests"), str(SOURCE / "tools")]
from harness import sandbox  # noqa: E402
from harness.builds import Build  # noqa: E402
from harness.checks import Failed  # noqa: E402
from mirror import costs, promotion, refusals, rounds  # noqa: E402
from mirror.sites import Sites  # noqa: E402
from upgrade import logs  # noqa: E402

CHECKS = {check.__name__: check for module in (rounds, costs, promotion, refusals) for check in module.CHECKS}
CRASH = re.compile(r"(brick_died .*signal|mirror_worker_ended status)=(?!9\b|15\b)|CHECK failed|terminate called")


def run_check(name: str, work: Path, build: Build, seed: int) -> int:
    try:
        CHECKS[name](functools.partial(Sites, work, build, seed))
        logs.expect_none(work, CRASH)
    except Exception as error:
        print(f"FAILED: {error if isinstance(error, Failed) else traceback.format_exc()}", file=sys.stderr, flush=True)
        return 1
    return 0


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", type=Path, help="the build directory")
    parser.add_argument("checks", nargs="+", choices=CHECKS, metavar="CHECK", help=", ".join(CHECKS))
    options = parser.parse_args()
    build, seed = Build.at("new", options.build), int(os.environ.get("VOLDFS_SEED") or random.randrange(1 << 32))
    os.umask(0o022)
    sandbox.LIMIT_S = 3600  # for a million files
    status = 0
    for name in options.checks:
        print(f"VOLDFS_SEED={seed} {sys.argv[0]} {options.build} {name}", flush=True)
        work, begun = Path(tempfile.mkdtemp(prefix=f"voldfs-mirror.{name}.", dir="/var/tmp")), time.monotonic()
        if sandbox.run(functools.partial(run_check, name, work, build, seed)) == 0:
            print(f"{name} has passed in {time.monotonic() - begun:.1f} s", flush=True)
            shutil.rmtree(work)
        else:
            print(f"{name} has failed with the seed {seed}. The logs are in {work}.", file=sys.stderr, flush=True)
            status = 1
    return status


if __name__ == "__main__":
    sys.exit(main())
