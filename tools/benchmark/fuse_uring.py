"""The kernel's switch for FUSE over io_uring. It is off by default, and holds for all new mounts of the machine."""

import contextlib
import fcntl
import os
import signal
import sys
from collections.abc import Iterator
from pathlib import Path

SWITCH = Path("/sys/module/fuse/parameters/enable_uring")


def is_on() -> bool:
    return SWITCH.exists() and SWITCH.read_text() == "Y\n"


@contextlib.contextmanager
def signals_raise() -> Iterator[None]:
    """Turns the signals that would end the process at once into SystemExit, so that `finally` clauses run."""
    fatal = [number for number in (signal.SIGTERM, signal.SIGHUP, signal.SIGQUIT)
             if signal.getsignal(number) == signal.SIG_DFL]
    for number in fatal:
        signal.signal(number, lambda received, _frame: sys.exit(128 + received))
    try:
        yield
    finally:
        for number in fatal:
            signal.signal(number, signal.SIG_DFL)


@contextlib.contextmanager
def changed_to(on: bool) -> Iterator[None]:
    wanted, before = ("Y", "N") if on else ("N", "Y")
    print(f"FUSE over io_uring is turned {'on' if on else 'off'} for the whole machine during this step. If this "
          f"program is killed, restore the setting with: echo {before} > {SWITCH}", flush=True)
    with signals_raise():
        try:
            SWITCH.write_text(f"{wanted}\n")
            yield
        finally:
            SWITCH.write_text(f"{before}\n")
            print(f"FUSE over io_uring is {'off' if on else 'on'} again.", flush=True)


@contextlib.contextmanager
def switched(on: bool) -> Iterator[None]:
    """Sets the switch meanwhile and says so, if the kernel has it and lets us. is_on() tells.

    A process holds a lock on the switch for as long as it has changed it. So no other takes that value for the
    machine's own, or relies on it while it is restored."""
    if not os.access(SWITCH, os.W_OK):
        yield
        return
    with SWITCH.open() as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            print(f"Waiting for another run, which has changed {SWITCH}.", flush=True)
            fcntl.flock(lock, fcntl.LOCK_EX)
        if is_on() == on:
            fcntl.flock(lock, fcntl.LOCK_UN)
            yield
        else:
            with changed_to(on):
                yield
