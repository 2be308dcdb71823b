"""Running a program, waiting for a condition, and comparing with what is expected."""

import shlex
import subprocess
import time
from collections.abc import Callable, Mapping
from pathlib import Path

WAIT_S = 90  # for anything that should happen within seconds; the machine may be busy
POLL_S = 0.05
DIFFERENCES_SHOWN = 8


class Failed(Exception):
    """A check or a step has failed. The text is shown to the user."""


def run(*command: str | Path, statuses: tuple[int, ...] = (0,), timeout_s: float | None = WAIT_S) -> str:
    """Returns the command's standard output. Raises Failed if its exit status is not among `statuses`."""
    shown = shlex.join(map(str, command))
    try:
        done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, errors="replace",
                              check=False, timeout=timeout_s)
    except subprocess.TimeoutExpired as error:
        raise Failed(f"{shown} did not end within {timeout_s} s") from error
    if done.returncode not in statuses:
        raise Failed(f"{shown} ended with {done.returncode}:\n{done.stdout[-3000:]}{done.stderr[-3000:]}".rstrip())
    return done.stdout


def eventually(check: Callable[[], object], within_s: float = WAIT_S, poll_s: float = POLL_S) -> None:
    """Calls `check` until it does not raise Failed. With `within_s` 0 it is called once."""
    deadline = time.monotonic() + within_s
    while True:
        last_try = time.monotonic() >= deadline
        try:
            check()
            return
        except Failed:
            if last_try:
                raise
        time.sleep(poll_s)


def expect(what: str, found: object, wanted: object) -> None:
    if found == wanted:
        return
    if not (isinstance(found, Mapping) and isinstance(wanted, Mapping)):
        raise Failed(f"{what}: found {found!r:.300}, expected {wanted!r:.300}")
    keys = sorted(key for key in found.keys() | wanted.keys() if found.get(key) != wanted.get(key))
    lines = [f"  {key}: found {found.get(key)!r}, expected {wanted.get(key)!r}" for key in keys[:DIFFERENCES_SHOWN]]
    raise Failed("\n".join([f"{what}: {len(keys)} difference(s)", *lines]))
