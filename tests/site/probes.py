"""Each machine runs a probe: a program that keeps writing and syncing through the mount, whatever else happens."""

import errno
import math
import os
import threading
import time
import traceback
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING

from calls import start_lane
from harness.checks import Failed, expect
from machines import Machine
from model import PROBES

if TYPE_CHECKING:
    from state import Site

PERIOD_S = 0.7
FAILURES_APART_S = 5  # Failures that are further apart do not belong to one series.


class Probe:
    """Its file holds a counter, which lies between `synced` and `attempted`."""

    def __init__(self, site: "Site", machine: Machine) -> None:
        self.site, self.machine = site, machine
        self.synced = self.attempted = self.rollbacks = 0
        self.failing_from = self.failed_at = -math.inf
        self.goes_on_in_faults = False
        self.running = threading.Lock()  # It is held during a step, and by whoever pauses the probe.
        self.lane = start_lane()

    def start(self, neighbour: "Probe") -> None:
        self.neighbour = neighbour
        self.step()
        self.lane.submit(self.run)

    def suffers_since(self) -> float:
        """Returns when its present call began, or its present series of failures. Without either, it is infinite."""
        calls = [call.begun for call in list(self.site.watch.calls)
                 if call.machine is self.machine and call.what.startswith("the probe's")]
        is_failing = time.monotonic() < self.failed_at + FAILURES_APART_S
        return min([*calls, self.failing_from if is_failing else math.inf])

    def read(self, root: Path) -> int:
        return int(Path(f"{root}{PROBES}/{self.machine}").read_bytes().strip(b"\0") or 0)

    def expect_counter(self, root: Path) -> None:
        least, rollbacks = self.synced, self.rollbacks
        found = self.read(root)
        if rollbacks == self.rollbacks and not least <= found <= self.attempted:
            raise Failed(f"check 1: {PROBES}/{self.machine} holds {found}, but {least} was synced")

    def roll_back(self) -> None:
        """A restore may set the counter back."""
        self.rollbacks += 1
        self.synced = 0

    def step(self) -> None:
        root, rollbacks = self.site.root(self.machine), self.rollbacks
        path = f"{root}{PROBES}/{self.machine}"
        self.attempted += 1
        with self.site.watch.timed(self.machine, "the probe's write"):
            file = os.open(path, os.O_WRONLY | os.O_CREAT, 0o644)
            try:
                expect("the bytes written", os.write(file, b"%16d" % self.attempted), 16)
                os.fsync(file)
            finally:
                os.close(file)
        if rollbacks == self.rollbacks:
            self.synced = self.attempted
        with self.site.watch.timed(self.machine, "the probe's temporary file"):
            os.close(os.open(f"{path}.tmp", os.O_WRONLY | os.O_CREAT, 0o644))
            with suppress(FileNotFoundError):  # A restore may have removed it.
                os.unlink(f"{path}.tmp")
        if self.neighbour.synced:
            with self.site.watch.timed(self.machine, "the probe's read"):
                self.neighbour.expect_counter(root)

    def run(self) -> None:
        while True:
            time.sleep(PERIOD_S)
            with self.running:
                disturbances = self.site.disturbances[self.machine]
                try:
                    if self.site.is_usable(self.machine) or self.goes_on_in_faults:
                        self.step()
                        self.failed_at = -math.inf
                except OSError as error:
                    if time.monotonic() >= self.failed_at + FAILURES_APART_S:
                        self.failing_from = time.monotonic()
                    self.failed_at = time.monotonic()
                    is_disturbed = disturbances != self.site.disturbances[self.machine] or self.site.may_lose_writes
                    if not is_disturbed and not (error.errno == errno.ENOSPC and self.site.may_be_full()):
                        self.site.findings.add(f"the probe on {self.machine} has failed: {traceback.format_exc(-1)}")
                except Exception as error:
                    self.site.findings.abort(error)
