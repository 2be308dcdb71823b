"""Draws the seeded samples that tests/samples.txt describes."""

import hashlib
import re
from dataclasses import dataclass
from pathlib import Path
from typing import Literal

from testing.ctest import Failed, Test

PARAMETER = re.compile(r"/[^.]*$")  # as GoogleTest ends the name of a variant: Instance/Suite.Test/Parameter


@dataclass(frozen=True)
class Rule:
    place: str
    count: int | Literal["all", "each"]
    tier: str
    pattern: re.Pattern[str]

    def matches(self, test: Test) -> bool:
        return self.tier in ("any", "slow" if test.is_slow else "quick") and bool(self.pattern.search(test.name))


def read_samples(path: Path) -> dict[str, list[Rule]]:
    samples: dict[str, list[Rule]] = {}
    rules: list[Rule] | None = None
    for number, line in enumerate(path.read_text().splitlines(), start=1):
        place = f"{path}:{number}"
        match line.partition("#")[0].split():
            case []:
                pass
            case ["sample", name]:
                rules = samples.setdefault(name, [])
            case [count, "quick" | "slow" | "any" as tier, pattern] if (
                    rules is not None and (count in ("all", "each") or count.isdecimal())):
                try:
                    rules.append(Rule(place, "all" if count == "all" else "each" if count == "each" else int(count),
                                      tier, re.compile(pattern)))
                except re.error as error:
                    raise Failed(f"{place}: bad regular expression: {error}") from error
            case _:
                raise Failed(f"{place}: expected 'sample NAME', and below it 'COUNT|all|each quick|slow|any REGEX'")
    return samples


def shuffled(tests: list[Test], seed: int) -> list[Test]:
    """The order of two tests depends on the seed and their names alone, so a seed outlasts new tests and Pythons."""
    return sorted(tests, key=lambda test: hashlib.sha256(f"{seed} {test.name}".encode()).digest())


def permits(rules: list[Rule], test: Test) -> bool:
    """Whether some seed draws the test."""
    return next((rule.count != 0 for rule in rules if rule.matches(test)), False)


def draw(rules: list[Rule], tests: list[Test], seed: int) -> list[Test]:
    """A test belongs to the first rule that matches it. A rule that matches nothing is an error."""
    drawn: list[Test] = []
    for rule in rules:
        pool = [test for test in tests if rule.matches(test)]
        if not pool:
            raise Failed(f"{rule.place}: no test is left for this line")
        tests = [test for test in tests if not rule.matches(test)]
        pool = shuffled(pool, seed)
        if rule.count == "each":
            drawn += {PARAMETER.sub("", test.name): test for test in pool}.values()
        else:
            drawn += pool if rule.count == "all" else pool[:rule.count]
    return drawn


def choose(samples: dict[str, list[Rule]], name: str, tests: list[Test], seed: int) -> list[Test]:
    """Draws the sample `name`, and adds the tests that have failed before, so that no seed leaves them out."""
    rules, failed = samples[name], samples.get("failed", [])
    if name == "default":  # It has all programs, so it also notices a line whose test has been renamed.
        kept = draw(failed, tests, seed)
    else:
        kept = [test for test in tests if permits(failed, test) and permits(rules, test)]
    return list({test.name: test for test in kept + draw(rules, tests, seed)}.values())
