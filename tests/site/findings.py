"""Collects the failures of a run, from any thread."""

import os
import signal
import sys
import threading
import traceback
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import NoReturn

from harness.checks import Failed


class Findings:
    """The file `reasons` in `work` gets every failure, and `reason` the last one. With `pauses`, a failed site keeps
    running."""

    def __init__(self, work: Path, pauses: bool) -> None:
        self.work, self.pauses, self.count = work, pauses, 0
        self.note: Callable[[str], None] = lambda text: None
        self.keep_evidence: Callable[[], None] = lambda: None
        self.end_mounts: Callable[[], None] = lambda: None
        self.ending = threading.Lock()
        self.is_over = False  # Once the mounts are being killed, the errors of other threads mean nothing.

    def add(self, reason: str) -> None:
        """Records a failure after which the model is still right, so that the run can go on and find more."""
        if self.is_over:
            return
        self.count += 1
        print(f"FAILED: {reason}", file=sys.stderr, flush=True)
        self.note(f"FAILED: {reason}")
        (self.work / "reason").write_text(reason)
        with open(self.work / "reasons", "a") as file:
            print(f"FAILED: {reason}", file=file)

    @contextmanager
    def noting(self) -> Iterator[None]:
        """Records a failure of the block by add()."""
        try:
            yield
        except Failed as error:
            self.add(str(error))

    def abort(self, reason: str | Exception) -> NoReturn:
        """Ends the process, because other threads may hang in a mount."""
        if not isinstance(reason, str | Failed):
            reason = "".join(traceback.format_exception(reason, limit=-4))
        with self.ending:
            self.add(str(reason))
            with suppress(Exception):  # The site may be in any state, and the first failure is the one that counts.
                self.keep_evidence()
            if self.pauses:
                print("The site keeps running until the test is interrupted.", file=sys.stderr, flush=True)
                signal.pause()
            self.is_over = True
            try:
                self.end_mounts()  # A process cannot end while one of its threads waits for a mount.
            finally:
                os._exit(1)
