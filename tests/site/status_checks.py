"""Check 6: status fails while users suffer, and is content once the faults have ended and its advice was followed."""

import random
import re
import shlex
import threading
import time

from cluster import BACKGROUND_S, POLL_MAX_S, POLL_S, VOLUME
from harness.checks import Failed, eventually
from machines import MOUNT_POINT, Machine
from rows_bricks import waits_for_snapshots
from rows_settings import quota_lift
from state import Site

SUFFERING_S = 15
ADVICE_AGAIN_S = 30
ADVISED_COMMAND = re.compile(r"voldctl ((?:volume|snapshot) [^`;,()]*?)(?:[`;,()]|\. |\.?$)")


def watch_status(site: Site) -> None:
    """Starts a thread that asks for the status whenever a probe has suffered for long."""
    def watch() -> None:
        while True:
            time.sleep(POLL_MAX_S)
            try:
                expect_status_true(site)
            except Exception as error:
                site.findings.abort(error)

    threading.Thread(target=watch, daemon=True).start()


def expect_status_true(site: Site) -> None:
    due = time.monotonic() - SUFFERING_S
    suffering = {probe: since for probe in site.probes if (since := probe.suffers_since()) <= due}
    with site.no_new_fault:  # A fault would stop or kill voldctl.
        if not suffering or not any(map(site.is_sound, site.servers)) or site.cluster.voldctl("status").status != 0:
            return
    for probe, since in suffering.items():
        if probe.suffers_since() == since:
            site.findings.add(f"check 6: status says that all is well, although the probe on {probe.machine} has "
                              f"stalled or failed for {time.monotonic() - since:.0f} s")


def names_mount(site: Site, machine: Machine) -> bool:
    """A report names the mount's host in its text. A server that finds its own mount broken is the finding's node."""
    answer = site.cluster.voldctl("status")
    own_names = (machine.name, "this node") if machine is site.admin else (machine.name,)
    return answer.status == 1 and any(
        each["area"] == "mounts" and MOUNT_POINT in each["what"]
        and (f" on {machine}" in each["what"] or each["node"] in own_names) for each in answer.body["attention"])


def await_mount_named(site: Site, machine: Machine, is_over=lambda: False) -> None:
    """The machine's users begin to suffer now. Status must name their mount in time, unless that `is_over` before."""
    deadline = site.watch.clock_s + SUFFERING_S
    while True:
        is_last_look = site.watch.clock_s > deadline
        if names_mount(site, machine) or is_over():
            return
        if is_last_look:
            return site.findings.add(f"check 6: status does not name the mount on {machine} within {SUFFERING_S} s")
        time.sleep(POLL_S)


def delete_oldest_snapshot(site: Site) -> None:
    if site.snapshots:
        site.cluster.voldctl("snapshot", "delete", f"{VOLUME}@{next(iter(site.snapshots))}")
        site.cluster.look()
        site.forget_unlisted_snapshots()


def await_rebalance(site: Site) -> None:
    """A mover waits while snapshots fill its brick, and asks for their deletion. REQUIRES: all faults have ended."""
    def has_ended() -> bool:
        if site.cluster.task.get("state") != "in progress":
            return True
        if waits_for_snapshots(site):
            delete_oldest_snapshot(site)
        return False

    site.cluster.await_state("the rebalance ends", has_ended)


def follow_advice(site: Site, chance: random.Random) -> None:
    """Runs the commands that status advises, until it exits with 0. REQUIRES: all faults have ended."""
    followed: dict[str, float] = {}

    def is_well() -> None:
        answer = site.cluster.voldctl("status")
        if answer.status == 0:
            return
        concerns = answer.body.get("attention", [])
        if any("raise the limits" in each["mend"] for each in concerns):
            site.cluster.look()
            quota_lift(site, chance)
        if any("delete the oldest" in each["mend"] for each in concerns):
            delete_oldest_snapshot(site)
        for command in (command for each in concerns for command in ADVISED_COMMAND.findall(each["mend"])):
            if time.monotonic() >= followed.get(command, 0):
                followed[command] = time.monotonic() + ADVICE_AGAIN_S
                site.cluster.voldctl(*shlex.split(command))  # If it is refused, the concern stays.
        raise Failed(f"check 6: after the faults, and after {list(followed)}, status ends with {answer.status}: "
                     + "".join(f"\n  {each['what']} -> {each['mend']}" for each in concerns))

    eventually(is_well, BACKGROUND_S, POLL_MAX_S)
