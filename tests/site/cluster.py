"""Runs voldctl on the administrator's server, and keeps what it has said about the cluster."""

import json
import shlex
import signal
import subprocess
import threading
import time
import uuid
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from calls import HANG_ANYWAY_S
from harness.checks import Failed, eventually, expect, run
from machines import Disk, Machine

if TYPE_CHECKING:
    from state import Site

VOLUME = "vol"
WRITE_PROTECT = "brick.write-protect"
REFLINK_COPIES = "brick.reflink-copies"
DONE = (0, 3)
# The second wording is that of release 0.4.0, whose voldctl is used while only old servers are healthy.
FROM_FILES = ("This output is based on the saved cluster state", "this is from its state directory")
POLL_S = 0.4  # Each look at the cluster is a process, and asks every server.
POLL_MAX_S = 2
CURRENT_S = 60  # for a voldmgmt that runs to answer again
BACKGROUND_S = 150  # for a heal, a rebalance or a count
PROBATION_MAX_S = 600  # A replica that was slow stays out of sync until it has kept up for a while.
FULL_SHARE = 0.15  # A disk with less than this free is nearly full.
EXHAUSTED_SHARE = 0.03
TIGHT_BYTES, TIGHT_OBJECTS = 1 << 30, 100_000  # Client work cannot reach a higher limit.


@dataclass
class Answer:
    status: int
    body: Any
    errors: str


class Cluster:
    """The test does not model the volume's bricks, options and quotas. They are as look() has last found them."""

    def __init__(self, site: "Site") -> None:
        self.site = site
        self.seen: dict[str, Any] = {}

    def voldctl(self, *words: str, kill_when: Callable[[], bool] | None = None, keep_as: str = "",
                on: Machine | None = None) -> Answer | None:
        """Returns None if the command was killed. `on` takes the place of the administrator's server."""
        on = on or self.site.admin
        self.site.note(f"{on}: voldctl {shlex.join(words)}")
        with subprocess.Popen(on.voldctl("--json", *words), stdin=subprocess.DEVNULL,
                              stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as process:
            hang = threading.Timer(HANG_ANYWAY_S, self.site.findings.abort, [f"voldctl {shlex.join(words)} hangs"])
            hang.start()
            try:
                while True:
                    try:
                        output, errors = process.communicate(timeout=0.01 if kill_when else None)
                        break
                    except subprocess.TimeoutExpired:
                        if kill_when and kill_when():
                            process.kill()
            finally:
                hang.cancel()
        if keep_as:
            (self.site.work / keep_as).write_text(output)
        if process.returncode != 0:
            self.site.note(f"voldctl {shlex.join(words[:4])} has ended with {process.returncode}: {errors.strip()}")
        if kill_when and process.returncode == -signal.SIGKILL:
            return None
        if process.returncode not in (0, 1, 3):
            raise Failed(f"voldctl {shlex.join(words)} has ended with {process.returncode}: {errors}")
        if not output.startswith("{"):
            self.site.findings.add(f"voldctl --json {shlex.join(words)} has printed more than JSON: {output[:200]}")
            output = output[output.find("\n{"):]
        return Answer(process.returncode, json.loads(output), errors.strip())

    def current(self, *words: str) -> Answer:
        """If a busy voldmgmt answers late, a command that only reads shows an older state and says so. The test must
        not judge by that, so it asks again."""
        deadline = self.site.watch.clock_s + CURRENT_S
        while True:
            answer = self.voldctl(*words)
            about = answer.body.get("about", {})
            # A refusal has no `about`.
            is_from_files = about.get("from_files") or any(note in answer.errors for note in FROM_FILES)
            is_stale = is_from_files or about.get("quorum") is False and not self.site.fault
            if not is_stale or not self.site.has_management:
                return answer
            if self.site.watch.clock_s > deadline:
                raise Failed(f"voldctl {shlex.join(words)} has no current answer for {CURRENT_S} s: {answer.errors}")
            time.sleep(POLL_S)

    def ask(self, *words: str) -> Any:
        """Runs a command that must not fail."""
        answer = self.current(*words)
        if answer.status not in DONE:
            raise Failed(f"voldctl {shlex.join(words)} has failed: {answer.errors}")
        return answer.body

    def look(self) -> None:
        """Asks the cluster for its state. While a fault lasts, a part that gets no answer stays as it was."""
        questions = {"info": ("volume", "info", VOLUME), "heal": ("volume", "heal", VOLUME, "info"),
                     "task": ("volume", "status", VOLUME, "tasks"), "snapshots": ("snapshot", "list", VOLUME),
                     "quotas": ("volume", "quota", VOLUME, "list")}
        self.seen["info"] = self.ask(*questions.pop("info"))
        is_moot = {"heal": not self.is_replicated, "snapshots": "features.snapshots" not in self.options,
                   "quotas": not self.has_quotas, "task": "task" not in self.map}
        with ThreadPoolExecutor() as pool:
            answers = {name: pool.submit(self.current, *questions[name]) for name in questions if not is_moot[name]}
        for name in questions:
            answer = answers[name].result() if name in answers else Answer(0, {}, "")
            if answer.status in DONE:
                self.seen[name] = answer.body
            elif name == "snapshots":
                self.seen[name] = self.seen.get(name, {}) | {"about": {"complete": False}}
            elif not self.site.fault and name != "quotas":
                raise Failed(f"voldctl {shlex.join(questions[name])} has failed: {answer.errors}")

    @property
    def map(self) -> dict:
        return self.seen["info"]["volumes"][VOLUME]["map"]

    @property
    def options(self) -> dict[str, str]:
        return self.map.get("options", {})

    @property
    def wants_protection(self) -> bool:
        """A volume that the previous release has made has an id of version 4, and is unprotected by default."""
        is_new = not self.site.shape.old or uuid.UUID(self.map["volume"]["id"]).version != 4
        return self.options.get(WRITE_PROTECT, "on" if is_new else "off") == "on"

    @property
    def has_quotas(self) -> bool:
        return self.map.get("quotas", {}).get("enabled", False)

    @property
    def quotas(self) -> list[dict]:
        return self.seen.get("quotas", {}).get("quotas", [])

    def tight_quotas(self) -> list[dict]:
        return [quota for quota in self.quotas if (quota["bytes"]["hard_limit"] or TIGHT_BYTES) < TIGHT_BYTES
                or (quota["objects"]["hard_limit"] or TIGHT_OBJECTS) < TIGHT_OBJECTS]

    @property
    def task(self) -> dict:
        """The latest rebalance or removal, or nothing."""
        return next(iter(self.seen["task"].get("tasks", {}).get(VOLUME, [])), {})

    def entries(self) -> list[dict]:
        """Returns the bricks or replica sets that the volume has now."""
        return [brick for brick in self.map["bricks"] if brick["state"] != "gone"]

    def disks_of(self, entry: dict, with_arbiter: bool = True) -> list[Disk]:
        disks = {disk.brick: disk for server in self.site.servers for disk in server.disks}
        return [disks[f"{each['node']}:{each['path']}"] for each in entry.get("replicas") or [entry]
                if with_arbiter or not each.get("witness")]

    def disks(self) -> list[Disk]:
        return [disk for entry in self.entries() for disk in self.disks_of(entry)]

    def has_full_disk(self) -> bool:
        try:
            return any(disk.free_share() < FULL_SHARE for disk in self.disks() if disk.machine.is_on)
        except OSError:  # Another thread is switching the machine off.
            return "full" in self.site.conditions

    def has_exhausted_disk(self) -> bool:
        """A replica on such a disk may leave its set at any time."""
        return any(disk.free_share() < EXHAUSTED_SHARE for disk in self.disks() if disk.machine.is_on)

    @property
    def copies(self) -> int:
        """The bricks of a set, with the arbiter."""
        return min(len(entry.get("replicas") or [entry]) for entry in self.entries())

    @property
    def is_replicated(self) -> bool:
        return any(entry.get("replicas") for entry in self.entries())

    @property
    def sets(self) -> list[dict]:
        return self.seen["heal"].get("sets", [])

    def quarantines(self) -> dict[str, dict]:
        """Returns the summary of each replica that has answered, by its brick."""
        return {replica["brick"]: replica["quarantine"] for each in self.sets for replica in each["replicas"]
                if replica.get("quarantine")}

    def is_healthy(self) -> bool:
        return all(each["state"] == "healthy" and not any(replica["leaving"] for replica in each["replicas"])
                   for each in self.sets)

    def await_state(self, what: str, is_reached: Callable[[], bool]) -> None:
        """The time limit begins anew whenever a mover has got on, or if it ends during a slow replica's probation."""
        begun = progressed = time.monotonic()
        moved = None
        while True:
            is_last_look = time.monotonic() > progressed + BACKGROUND_S
            self.look()
            if is_reached():
                return
            if moved != (moved := [mover.get("files") for mover in self.task.get("bricks", [])]):
                progressed = time.monotonic()
            elif is_last_look and time.monotonic() < begun + PROBATION_MAX_S and self.has_slow_replica():
                progressed = time.monotonic()
            elif is_last_look:
                raise Failed(f"not within {BACKGROUND_S} s: {what}")
            time.sleep(min(POLL_S + (time.monotonic() - begun) / 10, POLL_MAX_S))

    def has_slow_replica(self) -> bool:
        bricks = self.voldctl("volume", "status", VOLUME).body.get("bricks", {})
        return any(peer.get("slow") for brick in bricks.values()
                   for peer in (brick.get("replica") or {}).get("peers") or [])

    def are_bricks_up(self) -> bool:
        return all(brick["online"] for brick in self.ask("volume", "status", VOLUME)["bricks"].values())

    def await_service(self) -> None:
        self.await_state("every brick is up, and every set serves",
                         lambda: all(each["state"] != "down" for each in self.sets) and self.are_bricks_up())

    def await_health(self) -> None:
        self.await_state("every brick is up and in sync", lambda: self.is_healthy() and self.are_bricks_up())

    def await_management(self, servers: list[Machine]) -> None:
        def has_majority(server: Machine) -> None:
            about = json.loads(run(*server.voldctl("--json", "volume", "list")))["about"]
            expect(f"(quorum, from_files) on {server}", (about["quorum"], about["from_files"]), (True, False))

        for server in servers:
            eventually(lambda server=server: has_majority(server), poll_s=POLL_S / 2)

    def await_scrubs(self) -> None:
        """After a power cut, listings are complete only when the scrubs have ended."""
        def have_ended() -> bool:
            return not any(brick.get("unclean") for brick in self.ask("volume", "status", VOLUME)["bricks"].values())

        self.await_state("the scrubs end", have_ended)
