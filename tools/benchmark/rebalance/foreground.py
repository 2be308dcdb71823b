"""What an application does while a volume is rebalanced."""

import os
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

from .files import WrongResult

LIVE_FILES = 100
FILE_BYTES = 4096


class Loop:
    """Calls `step` with 0, 1, 2 and so on in a thread of its own, and rests between the calls."""

    def __init__(self, step: Callable[[int], None], rest_s: float = 0) -> None:
        self.step, self.rest_s = step, rest_s
        self.count = 0  # of finished steps; any thread may read it
        self.longest_s = 0.0  # of a step, in the last run

    @contextmanager
    def running(self) -> Iterator[None]:
        """Raises a step's error when the context ends."""
        self.longest_s = 0.0
        stop = threading.Event()
        with ThreadPoolExecutor(1) as executor:
            outcome = executor.submit(self._repeat, stop)
            try:
                yield
            finally:
                stop.set()
            outcome.result()

    def _repeat(self, stop: threading.Event) -> None:
        while not stop.wait(self.rest_s):
            begun = time.monotonic()
            self.step(self.count)
            self.longest_s = max(self.longest_s, time.monotonic() - begun)
            self.count += 1


def content(n: int) -> bytes:
    return n.to_bytes(8, "little") * (FILE_BYTES // 8)


def churn(directory: str, n: int) -> None:
    """Writes a small file. Reads and removes an earlier one."""
    with open(f"{directory}/w{n}", "xb") as file:
        file.write(content(n))
    if n >= LIVE_FILES:
        earlier = f"{directory}/w{n - LIVE_FILES}"
        with open(earlier, "rb") as file:
            if file.read() != content(n - LIVE_FILES):
                raise WrongResult(f"the content of {earlier} has changed")
        os.unlink(earlier)


def create(path: str) -> None:
    os.close(os.open(path, os.O_CREAT | os.O_EXCL | os.O_WRONLY, 0o644))
