"""A client's work that goes on through a fault, and the pause that it sees."""

import subprocess
import threading
import time

from harness.checks import eventually, expect

STEPS = 20  # of a workload, before and after each fault
PAUSE_MAX_S = 150  # on a busy machine


def say(text):
    print(f"{time.strftime('%T')} {text}", flush=True)


def timed(what, action):
    began = time.monotonic()
    action()
    say(f"{what} after {time.monotonic() - began:.1f} s")


def numbers(text_or_count):
    """Returns the lines of a text, or those that a workload has written after so many steps, by their numbers."""
    is_text = isinstance(text_or_count, str)
    return dict(enumerate(text_or_count.splitlines() if is_text else map(str, range(1, text_or_count + 1)), 1))


class Workload:
    """A program that prints the number of each step that has succeeded, and ends after a line on its standard input."""

    def __init__(self, command):
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self.done, self.last_at, self.pause_s = 0, None, 0.0
        self.listener = threading.Thread(target=self.listen, daemon=True)
        self.listener.start()
        self.await_that("the workload begins", lambda: self.last_at is not None)

    def listen(self):
        for line in self.process.stdout:
            if self.last_at and int(line) == self.done:
                continue
            now = time.monotonic()
            self.pause_s = max(self.pause_s, now - (self.last_at or now))
            self.done, self.last_at = int(line), now

    def await_that(self, what, condition):
        eventually(lambda: expect(what, condition() or self.process.poll() is not None, True), PAUSE_MAX_S)
        expect("the exit status of the workload, which should be running", self.process.poll(), None)

    def await_steps(self):
        wanted = self.done + STEPS
        self.await_that("the workload goes on", lambda: self.done >= wanted)

    def survives(self, what, fault):
        self.await_steps()
        self.pause_s = 0.0
        fault()
        self.await_steps()
        say(f"{what}: the longest pause was {self.pause_s:.1f} s")

    def await_end(self):
        """Returns the number of the last step."""
        self.listener.join(PAUSE_MAX_S)
        self.process.wait(PAUSE_MAX_S)
        return self.done

    def finish(self):
        """Returns the number of the last step."""
        self.process.stdin.write("end\n")
        self.process.stdin.close()
        self.await_end()
        expect("the exit status of the workload", self.process.returncode, 0)
        return self.done
