"""Lists the tests of a build, and reads the results that ctest writes."""

import itertools
import json
import re
import subprocess
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Literal
from xml.etree import ElementTree

TESTS_FAILED = 8  # ctest's exit status when it has run to its end and tests have failed
SKIP_REASON = re.compile(r": Skipped\n(.*)")
FAILURE_LINE = re.compile(r"Test +#\d+: (\S+) \.*(?:\*\*\*(?!Skipped)|Subprocess aborted)")
# ctest's options that select tests, without and with a value.
FILTER_FLAGS = ("--rerun-failed", "-U", "--union")
FILTER_OPTIONS = ("-R", "--tests-regex", "-E", "--exclude-regex", "-L", "--label-regex", "-LE", "--label-exclude",
                  "-I", "--tests-information")


class Failed(Exception):
    """A step has failed. The text is shown to the user."""


@dataclass(frozen=True)
class Test:
    number: int  # as `ctest -I` takes it
    name: str
    command: list[str]
    properties: dict[str, Any]

    def has_label(self, part: str) -> bool:
        return any(part in label for label in self.properties.get("LABELS", []))

    @property
    def is_slow(self) -> bool:
        return self.has_label("slow")


@dataclass(frozen=True)
class Result:
    name: str
    status: Literal["passed", "failed", "skipped"]
    seconds: float
    output: str

    @property
    def skip_reason(self) -> str:
        found = SKIP_REASON.search(self.output)
        return found[1] if found else self.output.strip().rpartition("\n")[2]


def list_tests(directory: Path, *filters: str) -> list[Test]:
    """Leaves out the tests of programs that are not built."""
    listing = subprocess.run(["ctest", "--test-dir", directory, "--show-only=json-v1", *filters],
                             stdout=subprocess.PIPE)
    if listing.returncode != 0:
        raise Failed(f"ctest cannot list the tests in {directory}")
    return [Test(number, each["name"], each["command"], {p["name"]: p["value"] for p in each.get("properties", [])})
            for number, each in enumerate(json.loads(listing.stdout)["tests"], start=1) if "command" in each]


def select(tests: Iterable[Test], directory: Path) -> list[str]:
    """Returns the options that make ctest run these tests alone. The list is too long for a command line.

    No filter may be added, because ctest numbers the tests after it has filtered them.
    """
    file = directory / "selection.txt"
    file.write_text(",".join(["0", "0", "0", *(str(test.number) for test in tests)]) + "\n")
    return ["-I", str(file)]


def split_filters(options: list[str]) -> tuple[list[str], list[str]]:
    """Returns those of ctest's options that select tests, and the others."""
    filters: list[str] = []
    others: list[str] = []
    words = iter(options)
    for word in words:
        if word in FILTER_OPTIONS:
            filters += [word, *itertools.islice(words, 1)]
        else:
            (filters if word in FILTER_FLAGS else others).append(word)
    return filters, others


def read_failures(log: Path) -> list[Result]:
    """Of a run that was cut short. ctest writes its results only at the end, and until then its log has a suffix."""
    text = "".join(each.read_text(errors="replace") for each in log.parent.glob(f"{log.name}*"))
    return [Result(name, "failed", 0, "") for name in FAILURE_LINE.findall(text)]


def read_results(junit: Path) -> list[Result]:
    results = []
    for case in ElementTree.parse(junit).iter("testcase"):
        # ctest also calls a test skipped whose program it cannot find.
        skips = case.find("skipped")
        is_skipped = skips is not None and skips.get("message", "").startswith("SKIP_")
        results.append(Result(case.attrib["name"],
                              "passed" if case.get("status") == "run" else "skipped" if is_skipped else "failed",
                              float(case.attrib["time"]), case.findtext("system-out", "")))
    return results
