"""The threads that use the mounts, and the watch on how long their calls wait (check 4)."""

import os
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass

from findings import Findings
from harness import sandbox
from machines import Machine

WAIT_MAX_S = 10  # while the client reaches a healthy majority of each set
HANG_S = 60  # The test ends if a call waits so long.
HANG_ANYWAY_S = 300  # The same, if the call has had to wait for a fault.
TICK_S = 0.25
IDLE_MIN = 0.1  # With less idle time than this, the test's own machine is too busy to judge a wait.
BUSY_WEIGHT = 0.25  # Such time counts only in part.
CLONE_FILES = 0x400


def start_lane() -> ThreadPoolExecutor:
    """Returns a thread with a table of descriptors of its own. Otherwise each new process would close the thread's open
    files, and hang if their mount hangs. Call this while no other thread has a pipe or a disk open."""
    lane = ThreadPoolExecutor(1)
    lane.submit(sandbox.unshare, CLONE_FILES).result()
    return lane


@dataclass(eq=False)
class Call:
    machine: Machine
    what: str
    begun: float
    waited_s: float = 0
    allowed_s: float = WAIT_MAX_S


def cpu_ticks() -> tuple[int, int]:
    """Returns the idle time and the whole time of the CPUs that the test may use."""
    with open("/proc/stat") as file:
        names = {f"cpu{number}" for number in os.sched_getaffinity(0)}
        rows = [list(map(int, words[1:9])) for words in map(str.split, file) if words[0] in names]
    return sum(row[3] + row[4] for row in rows), sum(map(sum, rows))


class Watch:
    """`is_served` says whether a machine's calls must be answered now."""

    def __init__(self, is_served: Callable[[Machine], bool], findings: Findings) -> None:
        self.is_served, self.findings = is_served, findings
        self.calls: set[Call] = set()
        self.allowed_s = WAIT_MAX_S  # A fault may raise this while it lasts.
        self.longest_s = 0.0
        self.clock_s = 0.0  # It runs slowly while the test's own machine is busy.
        threading.Thread(target=self.watch, daemon=True).start()

    @contextmanager
    def timed(self, machine: Machine, what: str) -> Iterator[None]:
        call = Call(machine, what, time.monotonic())
        self.calls.add(call)
        try:
            yield
        finally:
            self.calls.remove(call)
            if call.waited_s > call.allowed_s:
                self.findings.add(f"check 4: {what} on {machine} has waited for {time.monotonic() - call.begun:.1f} s")

    def watch(self) -> None:
        idle, whole = cpu_ticks()
        while True:
            time.sleep(TICK_S)
            (idle_before, whole_before), (idle, whole) = (idle, whole), cpu_ticks()
            weight = BUSY_WEIGHT if idle - idle_before < IDLE_MIN * (whole - whole_before) else 1
            self.clock_s += TICK_S * weight
            for call in list(self.calls):
                age_s = time.monotonic() - call.begun
                if self.is_served(call.machine):
                    call.waited_s += min(age_s, TICK_S) * weight
                call.allowed_s = max(call.allowed_s, self.allowed_s)
                self.longest_s = max(self.longest_s, call.waited_s)
                if call.waited_s > HANG_S or age_s > HANG_ANYWAY_S:
                    self.findings.abort(f"check 4: {call.what} on {call.machine} has had no answer for {age_s:.0f} s")
