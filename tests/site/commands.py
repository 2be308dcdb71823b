"""Runs a command that changes something, and judges it by check 3: a refused command has changed nothing, and an
interrupted one can be repeated."""

import random
import re
import shlex
import time
from collections.abc import Callable
from typing import Any

from cluster import DONE, POLL_S, Answer
from harness.checks import Failed, expect
from state import Site
from table import FAULTS

INTERRUPTED_SHARE = 0.15
INTERRUPT_WITHIN_S = 0.4
# In both patterns, the second line is the wording of release 0.4.0.
ADVISES_REPEATING = re.compile(r"[Tt]ry again|in the meantime\. Run the command again|A mount that has crashed"
                               r"|Give the command again|A mount that has died counts")
KILLED_WRITER = re.compile(r"can count as open for 20 seconds"
                           r"|count as a writer for 20 s")
# These refusals of a snapshot also advise trying again, but the test does not, so that a retry cannot hide them.
NEVER_REPEATED = re.compile(r"The bricks of the volume are being changed|Too many renames are in progress")
TRY_AGAIN_S = 40  # An administrator follows that advice for so long.


def settings(site: Site) -> dict[str, Any]:
    """Returns what only a command changes."""
    state = site.cluster.ask("get-state")["state"]
    found = {"peers": sorted((peer["name"], peer["api_port"]) for peer in state["peers"]), "hooks": state["webhooks"]}
    for name, volume in state["volumes"].items():
        layout = volume["map"]
        found[name] = (volume["started"], layout.get("options"), layout.get("task", {}).get("id"),
                       layout.get("quotas", {}).get("enabled"), volume.get("offline", []))
        if not site.conditions & {"heal", "leaving"}:  # These end by themselves, with a change of the bricks.
            found[f"the bricks of {name}"] = layout["bricks"]
    return found


def after(seconds: float) -> Callable[[], bool]:
    deadline = time.monotonic() + seconds
    return lambda: time.monotonic() >= deadline


def is_worth_repeating(site: Site, errors: str) -> bool:
    if KILLED_WRITER.search(errors):
        return "old" in site.conditions  # Only a brick of 0.4.0 does not end the session of a killed restore early.
    return bool(ADVISES_REPEATING.search(errors)) and not NEVER_REPEATED.search(errors)


def persist(site: Site, *words: str, kill_when: Callable[[], bool] | None = None) -> Answer | None:
    """Repeats a command that says to try again."""
    is_over = after(0 if site.fault or "no-management" in site.conditions else TRY_AGAIN_S)
    while True:
        answer = site.cluster.voldctl(*words, kill_when=kill_when)
        if not answer or answer.status in DONE or is_over() or not is_worth_repeating(site, answer.errors):
            return answer
        time.sleep(POLL_S)


def command(site: Site, chance: random.Random, *words: str, may_be_refused: bool = False,
            is_done: Callable[[], bool] | None = None, wait_until: Callable[[], bool] | None = None) -> bool:
    """Returns whether the command has taken effect. After a fault that is not known, and the result is False.

    is_done: whether an interrupted run has taken effect, if settings() do not show that
    wait_until: the administrator interrupts the command once this holds, instead of waiting for its end
    """
    shown, before = f"voldctl {shlex.join(words)}", settings(site)
    is_interrupted = chance.random() < INTERRUPTED_SHARE
    delay_s = chance.uniform(0, INTERRUPT_WITHIN_S)
    answer = site.cluster.voldctl(*words, kill_when=after(delay_s)) if is_interrupted else None
    was_killed = is_interrupted and answer is None
    if answer is None or answer.status not in DONE:
        answer = persist(site, *words, kill_when=wait_until)
    if answer is None or answer.status in DONE:
        return True
    if was_killed and (is_done() if is_done else settings(site) != before):
        return True
    if not (may_be_refused or site.may_be_refused):
        raise Failed(f"{'check 3: the repetition of ' if was_killed else ''}{shown} is refused without cause, in the "
                     f"conditions {sorted(site.conditions)}: {answer.errors}")
    if not site.conditions & FAULTS:
        with site.findings.noting():
            expect(f"check 3: the settings after the refusal of {shown} ({answer.errors})", settings(site), before)
    return False
