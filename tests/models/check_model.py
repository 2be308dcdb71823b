#!/usr/bin/env python3
"""Checks a Promela model of this folder with Spin.

The model must hold within each of its bounds, must reach its goal, and must give a counterexample without each of its
rules. docs/testing.md describes the models."""

import argparse
import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import NamedTuple

MODELS = Path(__file__).resolve().parent
MEMORY_MAX_MIB = 4096


class Bounds(NamedTuple):
    faults: int
    attempts: int
    changes: int
    renames: int = 0
    replicas: int = 0  # only of the views

    def __str__(self) -> str:
        return " ".join(f"{name}={value}" for name, value in self._asdict().items()
                        if value or name not in self._field_defaults)


class Plan(NamedTuple):
    """`quick` has the rules to take out within each of its bounds. The goal must be reached within the first."""

    quick: dict[Bounds, str]
    slow: list[Bounds]
    unneeded: str = ""  # shared rules that only the other model depends on


SHARED_ONE_FAULT = ("LAST_CLAIM KEEP_HOLDS REPLAY REPEAT_DOES_NOTHING "
                    "SYNC_HOLD SYNC_PREPARED SYNC_JOURNAL SYNC_APPLY SYNC_RELEASE")
SHARED_NO_FAULT = "HOLD_REFUSES LOG_CHANGES"
SHARED_TWO_FAULTS = "SYNC_BEFORE_REPLAY SYNC_REPEATED"
PLANS = {
    "flip": Plan(
        quick={
            Bounds(0, 2, 2): f"{SHARED_NO_FAULT} APPLY_ALL_FIRST REFUSE_OLDER DELAY_NEWER HOME_GRANT LOG_SWEEP",
            Bounds(1, 1, 1): f"{SHARED_ONE_FAULT} FORGET_CLAIMS ADD_BEFORE_EPOCH REMOVE_AFTER_EPOCH",
            Bounds(1, 2, 2): "ATTEMPT_ID",
            Bounds(2, 1, 0): SHARED_TWO_FAULTS,
        },
        slow=[Bounds(2, 2, 2)]),
    "move": Plan(
        quick={
            Bounds(0, 2, 1, 1): f"{SHARED_NO_FAULT} CHECK_NAMES COMPARE_BRICK",
            Bounds(1, 1, 1, 1): f"{SHARED_ONE_FAULT} VERIFY",
            Bounds(1, 2, 0): "ATTEMPT_ID",
            Bounds(2, 1, 0): SHARED_TWO_FAULTS,
        },
        slow=[Bounds(1, 2, 1, 1), Bounds(2, 1, 1, 1)],
        # The change log dies with the mover, and each brick's own hold hides what it has yet to apply.
        unneeded="FORGET_CLAIMS APPLY_ALL_FIRST"),
    "blackout": Plan(
        quick={Bounds(2, 3, 2): "NEW_BOOT WAS_IN_SYNC NOT_SERVED RECONCILE ONE_TERM OLD_HISTORY SYNC_SENT"},
        slow=[Bounds(3, 4, 2)]),
    "reads": Plan(
        quick={Bounds(1, 1, 2): "POSITION TERM EXACT SAME_STREAM RECALL_FIRST NO_CHANGE COMMIT CHECK_AFTER GRACE "
                                "OWN_UNDER_WAY OWN_ENDED OWN_SINCE OWN_FENCED"},
        slow=[Bounds(3, 2, 3), Bounds(2, 2, 4)]),
    "views": Plan(
        quick={
            Bounds(1, 1, 1, replicas=3): "COMMIT LEASE WAIT_FOR_ADDED WAIT_FOR_REMOVED HEAL_FIRST SUCCESSION DIRECTION "
                                         "FENCE NEWEST_VIEW REFUSE_OLDER BOUND BOUND_AT_START MAJORITY JOINT "
                                         "JOINT_LEASE SYNC_VIEW NEW_BOOT",
            Bounds(1, 2, 0, replicas=3): "ONE_PROMISE SYNC_PROMISE",
            Bounds(0, 2, 1, replicas=3): "ALONE_IS_QUORUM",
            Bounds(0, 2, 2, replicas=2): "ONE_AT_A_TIME STORE_FIRST",
        },
        slow=[Bounds(1, 3, 2, replicas=2), Bounds(0, 1, 2, replicas=3), Bounds(1, 1, 1, replicas=4)]),
}


class Verifier:
    """Spin's verifier for one model, compiled in `work`."""

    def __init__(self, model: str, work: Path, optimize: bool) -> None:
        self.work = work
        self.hash_bits = 25 if optimize else 20
        for source in MODELS.glob("*.pml"):
            shutil.copy(source, work)
        text = (MODELS / f"{model}.pml").read_text()
        text += "".join((MODELS / name).read_text() for name in re.findall(r'^#include "(.+)"', text, re.MULTILINE))
        self.rules = dict(re.findall(r"^#define RULE_(\w+) (\d+)", text, re.MULTILINE))
        subprocess.run(["spin", "-a", f"{model}.pml"], cwd=work, check=True)
        subprocess.run(["gcc", "-O2" if optimize else "-Og", "-w", "-DSAFETY", "-DNOREDUCE", "-DNOFAIR",
                        f"-DMEMLIM={MEMORY_MAX_MIB}", "-o", "pan", "pan.c"], cwd=work, check=True)

    def run(self, bounds: Bounds, without: str | None, witness: bool, *options: str) -> str:
        settings = {name.upper(): str(value) for name, value in bounds._asdict().items()}
        settings |= {"WITHOUT": self.rules[without] if without else "0", "WITNESS": str(int(witness))}
        return subprocess.run(["./pan", "-n", f"-w{self.hash_bits}", *options], cwd=self.work, check=False,
                              env=os.environ | settings, stdout=subprocess.PIPE, text=True).stdout

    def search(self, bounds: Bounds, without: str | None = None, witness: bool = False) -> tuple[bool, int]:
        """Whether an assertion fails, and the number of states. Exits if the search has no clear result."""
        output = self.run(bounds, without, witness)
        states = re.search(r"([\d.e+]+) states, stored", output)
        violated = "assertion violated" in output and "invalid array index" not in output
        complete = "errors: 0" in output and not re.search("Search not completed|depth too small", output)
        if not states or not (violated or complete):
            sys.exit(f"the search within {bounds} has no result:\n{output}")
        return violated, int(float(states[1]))

    def trail(self, bounds: Bounds, without: str | None) -> str:
        """The events that lead to the last counterexample."""
        return self.run(bounds, without, False, "-r", "-S").partition("spin: trail ends")[0]


def report(passed: bool, text: str) -> bool:
    print(f"{'ok    ' if passed else 'FAILED'} {text}", flush=True)
    return passed


def holds(verifier: Verifier, bounds: Bounds, without: str | None = None) -> bool:
    violated, states = verifier.search(bounds, without)
    if violated:
        print(verifier.trail(bounds, without))
    return report(not violated, f"holds within {bounds}: {states} states")


def check_quick(verifier: Verifier, plan: Plan) -> bool:
    planned = " ".join([*plan.quick.values(), plan.unneeded]).split()
    distinct = len(set(verifier.rules.values())) == len(planned)
    results = [report(distinct and set(planned) == set(verifier.rules), "each rule has its own number and a run")]
    results.append(report(verifier.search(next(iter(plan.quick)), witness=True)[0], "reaches its goal"))
    for bounds, rules in plan.quick.items():
        results.append(holds(verifier, bounds))
        for rule in rules.split():
            violated, states = verifier.search(bounds, rule)
            results.append(report(violated, f"  a counterexample without {rule}: {states} states"))
    return all(results)


def parse_bounds(text: str) -> Bounds:
    return Bounds(*map(int, text.split(",")))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("model", choices=PLANS)
    mode = parser.add_mutually_exclusive_group()
    mode.add_argument("--slow", action="store_true", help="check the larger bounds instead")
    mode.add_argument("--bounds", type=parse_bounds, metavar="FAULTS,ATTEMPTS,CHANGES[,RENAMES[,REPLICAS]]",
                      help="search once, and print the counterexample if there is one")
    parser.add_argument("--without", metavar="RULE", help="with --bounds: take this rule out")
    options = parser.parse_args()
    if options.without and not options.bounds:
        parser.error("--without needs --bounds")
    if options.model == "views" and options.bounds and not 1 <= options.bounds.replicas <= 4:
        parser.error("the views need 1 to 4 REPLICAS")
    if not shutil.which("spin"):
        sys.exit("spin is missing: run tools/install-deps")
    plan = PLANS[options.model]
    with tempfile.TemporaryDirectory(prefix="voldfs-model-") as work:
        verifier = Verifier(options.model, Path(work), optimize=options.slow)
        if options.without and options.without not in verifier.rules:
            parser.error(f"the rules are {', '.join(verifier.rules)}")
        if options.bounds:
            passed = holds(verifier, options.bounds, options.without)
        elif options.slow:
            passed = all(holds(verifier, bounds) for bounds in plan.slow)
        else:
            passed = check_quick(verifier, plan)
    return 0 if passed else 1


if __name__ == "__main__":
    sys.exit(main())
