"""The logs of the daemons and mounts of a check."""

import re
import sys
import traceback
from collections.abc import Callable
from pathlib import Path

from harness.checks import Failed

ERROR_LINE = re.compile(r"^\S+ (error|critical) |\[(error|critical)\]")
ROUTINE_LINE = re.compile(r"^\S+ info |\[info\]|^voldbrick: serving ")
LINES_SHOWN = 6


def find(work: Path) -> list[Path]:
    return sorted(log for pattern in ("*.log", "node*/*.log", "node*/log/*.log") for log in work.glob(pattern))


def expect_none(work: Path, unwanted: re.Pattern[str]) -> None:
    found = [f"{log.relative_to(work)}: {line}" for log in find(work)
             for line in log.read_text(errors="replace").splitlines() if unwanted.search(line)]
    if found:
        raise Failed("\n".join(found))


def shown_on_failure(work: Path, check: Callable[[], object]) -> int:
    """Returns the exit status of `check`. If it fails, prints why, and what is unusual in the logs."""
    try:
        check()
    except Exception as error:
        for log in find(work):
            lines = [line for line in log.read_text(errors="replace").splitlines() if not ROUTINE_LINE.search(line)]
            if lines:
                print(f"--- from {log.relative_to(work)}", *lines[-LINES_SHOWN:], sep="\n", file=sys.stderr)
        reason = str(error) if isinstance(error, Failed) else traceback.format_exc()
        print(f"upgrade-check: {reason}", file=sys.stderr, flush=True)
        return 1
    return 0
