"""Finds out what this machine lacks for the tests, before anything is built."""

import subprocess
from dataclasses import dataclass
from pathlib import Path

from testing.ctest import Failed
from testing.suite import SOURCE

SCRATCH = "/var/tmp"  # where the tests have their bricks
SCRATCH_MIB = 4096
BUILD_MIB = 2560  # with ccache's copy


@dataclass(frozen=True)
class Lack:
    sample: str  # of tests/samples.txt: the tests that run all the same
    sentence: str


def refusal(*check: str | Path) -> str:
    """Returns the sentence of tools/dev/preflight, which is empty if the check passes."""
    done = subprocess.run([SOURCE / "tools/dev/preflight", *check], stdout=subprocess.PIPE, text=True)
    if done.returncode != 0 and not done.stdout:
        raise Failed(f"tools/dev/preflight {check[0]} has ended with status {done.returncode}")
    return done.stdout.strip()


def check_room(build: Path) -> None:
    build_mib = 0 if any(build.glob("tests/*_tests")) else BUILD_MIB
    if sentence := refusal("room", SCRATCH, str(SCRATCH_MIB)) or refusal("room", build, str(build_mib)):
        raise Failed(sentence)


def find_lack() -> Lack | None:
    if sentence := refusal("privileges") or refusal("namespaces") or refusal("loop-devices"):
        return Lack("without-bricks", sentence)
    if sentence := refusal("replicas", SCRATCH):
        return Lack("without-bricks", f"{sentence} Mount it at {SCRATCH}.")
    if sentence := refusal("mounts"):
        return Lack("without-fuse", sentence)
    return None
