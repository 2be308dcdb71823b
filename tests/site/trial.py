"""Runs actions on a site, ends its faults, and makes the last checks."""

import random
import signal
import time
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path

import rows_bricks
import rows_clients  # noqa: F401
import rows_clones
import rows_faults
import rows_keys  # noqa: F401
import rows_mirror
import rows_mistakes  # noqa: F401
import rows_mounts  # noqa: F401
import rows_settings  # noqa: F401
import rows_snapshots
from benchmark.disk import end_processes
from cluster import VOLUME
from findings import Findings
from harness.builds import Build
from harness.checks import Failed, eventually, expect
from images import IMAGE_STEPS
from planner import Pair, Planner, pairs_of
from shapes import Action, Shape, save_list
from state import Site
from status_checks import await_rebalance, follow_advice, watch_status
from table import ROWS, observe
from verdicts import (check_bricks, check_list, check_no_crash, check_protection, check_quarantines, check_quotas,
                      check_tree)
from work import ALL_STEPS, Work

STEPS_BESIDE_MAX = 40
STEP_PAUSE_S = 0.05  # The user's steps are spread over the action.


@dataclass
class Trial:
    """With `given`, it runs those actions. Otherwise it plans actions for `seconds`. The files `actions` and `pairs` in
    `work` always hold what it has done."""

    work: Path
    shape: Shape
    build: Build
    old_build: Build | None
    given: list[Action] | None
    seconds: float
    reached: set[Pair]
    findings: Findings

    def run(self) -> int:
        self.done: list[Action] = []
        save_list(self.work / "actions", self.shape, self.done)
        try:
            self.site = Site(self.work, self.shape, self.build, self.old_build, self.findings)
            self.findings.note, self.findings.keep_evidence = self.site.note, self.keep_evidence
            self.findings.end_mounts = self.end_mounts
            self.site.install()
            watch_status(self.site)
            self.look()
            for action in self.planned() if self.given is None else self.given:
                self.perform(action)
            self.tell("the faults end")
            self.finish()
        except Exception as error:
            self.findings.abort(error)
        self.tell(f"{self.findings.count} failure(s); the longest wait of a call was {self.site.watch.longest_s:.1f} s")
        return 1 if self.findings.count else 0

    def keep_evidence(self) -> None:
        self.site.cluster.voldctl("status", keep_as="status.json")
        self.site.cluster.voldctl("volume", "status", VOLUME, keep_as="bricks.json")
        if self.site.offsite:
            self.site.offsite.voldctl("mirror", "status", keep_as="mirror.json")

    def end_mounts(self) -> None:
        for machine in self.site.machines + ([self.site.offsite.machine] if self.site.offsite else []):
            if machine.is_on:
                end_processes(machine.processes("voldfs"), signal.SIGKILL)

    def tell(self, text: str) -> None:
        print(f"{time.monotonic() - self.site.begun:6.1f} {text}", flush=True)
        self.site.note(f"== {text}")

    def planned(self) -> Iterable[Action]:
        deadline = time.monotonic() + self.seconds
        for action in Planner(self.site, self.reached).actions():
            if time.monotonic() >= deadline:
                return
            yield action

    def look(self) -> None:
        self.site.cluster.look()
        self.site.note_quotas()
        check_list(self.site)
        check_protection(self.site)
        check_quarantines(self.site)
        observe(self.site)

    def perform(self, action: Action) -> None:
        site, chance = self.site, random.Random(action.seed)
        if not (row := ROWS.get(action.row)):
            raise Failed(f"the table has no row {action.row}")
        if not row.is_possible(site):
            return self.tell(f"{action} is not possible in {sorted(site.conditions)}")
        self.tell(f"{action} [{' '.join(sorted(site.conditions))}]")
        self.done.append(action)
        save_list(self.work / "actions", self.shape, self.done)
        pairs = pairs_of(row, site.conditions)
        site.may_be_refused = bool(row.refused_in & site.conditions)
        if row.beside_work:
            self.act_beside_work(row.act, chance)
        else:
            row.act(site, chance)
        self.look()
        self.reached |= pairs
        (self.work / "pairs").write_text("".join(f"{name} {condition}\n" for name, condition in self.reached))

    def act_beside_work(self, act, chance: random.Random) -> None:
        site = self.site

        def keep_working(work: Work) -> None:
            has_images = site.shape.images and work.machine is not site.client
            try:
                for _ in range(STEPS_BESIDE_MAX):
                    work.repeat(ALL_STEPS + IMAGE_STEPS if has_images else ALL_STEPS, 1)
                    if site.user_stops.wait(STEP_PAUSE_S):
                        return
            except Exception as error:
                self.findings.abort(error)

        site.user_stops.clear()
        site.user = chance.choice(site.usable())
        working = site.lane.submit(keep_working, Work(site, site.user, random.Random(chance.random())))
        act(site, chance)
        site.user_stops.set()
        working.result()
        site.user = None

    def finish(self) -> None:
        site, chance = self.site, random.Random(self.shape.seed)
        site.may_be_refused = False
        site.mend()
        site.make_room()
        if site.offsite:
            rows_mirror.resume(site)
        rows_faults.set_clock(site, chance)
        if not site.has_management:
            rows_faults.start_management(site, chance)
        site.cluster.await_health()
        site.release(site.machines)
        self.look()
        if "snapshot.keep" in site.cluster.options:
            site.cluster.ask("snapshot", "config", VOLUME, "keep", "off")
        rows_snapshots.check_all(site)
        if "leaving" in site.conditions:
            rows_bricks.remove_brick_commit(site, chance)
        await_rebalance(site)
        self.look()
        while "old" in site.conditions:  # Status advises this too.
            rows_faults.update_server(site, chance)
            self.look()
        follow_advice(site, chance)
        self.look()
        if site.offsite:
            rows_mirror.catch_up(site, chance)
            self.tell(f"{site.offsite.checked_count} snapshot(s) of the mirror have been compared with their models")
            rows_mirror.shut_down(site)
        self.tell("the last checks")
        rows_clones.expect_sharing_proven(site, chance)
        for machine in site.machines:
            check_tree(site, machine)
        check_quotas(site)
        with site.probes_paused():
            for machine in site.machines:
                machine.unmount()
        site.cluster.await_health()
        site.cluster.ask("volume", "stop", VOLUME)
        disks = site.cluster.disks()
        eventually(lambda: expect("the running bricks", [disk.brick for disk in disks if disk.brick_pid()], []))
        eventually(lambda: expect("check 7: the stopped bricks that are protected",
                                  [disk.brick for disk in disks if disk.is_protected()], []))
        check_no_crash(site)
        check_bricks(site, disks, site.cluster.is_replicated)
        if site.offsite:
            check_bricks(site, site.offsite.machine.disks, site.offsite.is_replicated)
