"""Decides whether further runs may pardon a failed test. They may if it has missed a deadline, and nothing else."""

import re
import time
from collections.abc import Callable

from testing.ctest import Result

FAILED_MAX = 5  # in one run; it bounds the time for reruns
RERUNS_MAX = 10
RERUNS_MIN = 2  # of a test that takes long
RERUNS_S = 90

FAILURE = re.compile(r": Failure\n")
# An assertion on the result of one of the tests' own waits, or on in_time().
MISSED_DEADLINE = re.compile(
    r": Failure\nValue of: (test::|[\w:.>()-]+[.>])?"
    r"(eventually|wait_until|in_time|await_settled|await_idle|await_swept|await_progress|await_lead|settles)\(.*\)\n"
    r"  Actual: false.*\nExpected: true\n")
ORDERLY_END = re.compile(r"^ 1 FAILED TEST\n\s*\Z", re.MULTILINE)
# A sanitizer, the sandbox of the managed tests, or ctest when it has cut the output.
ALARM = re.compile(r"Sanitizer|runtime error:|has crashed|This part of the test output was removed")


def has_only_missed_deadlines(result: Result) -> bool:
    """False also for a test that has not reached its end, and for a script, whose failures have no known form."""
    output = result.output
    return (0 < len(FAILURE.findall(output)) == len(MISSED_DEADLINE.findall(output))
            and bool(ORDERLY_END.search(output)) and not ALARM.search(output))


def judge(failures: list[Result], passes_again: Callable[[str], bool]) -> dict[str, str]:
    """Returns the names of the tests that are pardoned, each with the reason. If one test is not, none is."""
    if len(failures) > FAILED_MAX or not all(map(has_only_missed_deadlines, failures)):
        return {}
    pardons = {}
    for failure in failures:
        runs, end = 0, time.monotonic() + RERUNS_S
        while runs < RERUNS_MIN or (runs < RERUNS_MAX and time.monotonic() < end):
            if not passes_again(failure.name):
                return {}
            runs += 1
        pardons[failure.name] = f"missed a deadline, then passed {runs} runs"
    return pardons
