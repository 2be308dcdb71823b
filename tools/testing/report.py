"""Runs the steps, and sums up at the end what they have taken and found."""

import contextlib
import subprocess
import time
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

from testing.ctest import Failed, Result

SLOWEST_SHOWN = 20
COMPLAINT_LINES, COMPLAINT_COLUMNS = 6, 1000


def minutes(seconds: float) -> str:
    return f"{round(seconds) // 60}:{round(seconds) % 60:02}"


def first_complaint(output: str) -> list[str]:
    """The first failed assertion, or else the last lines. A CI log may keep nothing but the summary."""
    lines = output.splitlines()
    begin = next((number for number, line in enumerate(lines) if line.endswith(": Failure")), -COMPLAINT_LINES)
    return [line[:COMPLAINT_COLUMNS] for line in lines[begin:][:COMPLAINT_LINES]]


class Report:
    def __init__(self, seed: int) -> None:
        self.seed = seed
        self.steps: list[tuple[str, float, bool]] = []  # title, seconds, whether it has passed
        self.results: list[Result] = []
        self.pardons: dict[str, str] = {}
        self.epilogue = ""

    @contextlib.contextmanager
    def step(self, title: str) -> Iterator[None]:
        print(f"==> {title}")
        begin, has_passed = time.monotonic(), False
        try:
            yield
            has_passed = True
        finally:
            self.steps.append((title, time.monotonic() - begin, has_passed))

    def command(self, title: str, *words: str | Path) -> None:
        with self.step(title):
            if status := subprocess.run(words).returncode:
                raise Failed(f"{title}: {words[0]} has ended with status {status}")

    def __str__(self) -> str:
        lines = [f"{minutes(seconds):>8}  {title}{'' if ok else ': FAILED'}" for title, seconds, ok in self.steps]
        lines.append(f"{minutes(sum(seconds for _, seconds, _ in self.steps)):>8}  in all (minutes:seconds)")
        if self.results:
            lines.append("Slowest tests:")
            slowest = sorted(self.results, key=lambda result: -result.seconds)[:SLOWEST_SHOWN]
            lines += [f"{minutes(result.seconds):>8}  {result.name}" for result in slowest]
            counts = Counter(result.status for result in self.results)
            lines.append(f"{counts['passed']} passed, {counts['failed']} failed, {counts['skipped']} skipped")
            reasons = Counter(result.skip_reason for result in self.results if result.status == "skipped")
            lines += [f"{count:>8}  skipped: {reason}" for reason, count in reasons.most_common()]
        for failure in (result for result in self.results if result.status == "failed"):
            name = failure.name
            lines.append(f"   FLAKY  {name}: {self.pardons[name]}" if name in self.pardons else f"  FAILED  {name}")
            lines += [f"{'':10}{line}" for line in first_complaint(failure.output)]
        return "\n".join([*lines, f"Seed: {self.seed} (--seed={self.seed} repeats it)", *self.epilogue.splitlines()])
