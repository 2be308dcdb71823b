"""The second cluster: one server at another site, whose volume is a mirror of the site's volume."""

import random
import shlex
import signal
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from cluster import BACKGROUND_S, DONE, POLL_S, Answer
from harness.checks import Failed, eventually, expect, run
from harness.mirrors import parent_of_process, workers_among
from machines import HOME, MOUNT_POINT, Disk, Machine

if TYPE_CHECKING:
    from state import Site, Snapshot

COPY = "copy"
KEY_FILE = f"{HOME}/key"
INODES = 16_384  # of an ext4. The mirror's snapshots keep many.
BRICKS = {"plain": 1, "bricks": 2, "replica": 3}  # for each shape of the mirror


class Offsite:
    """Its faults do not concern the site's users, so they last beside those of the site. It has one at a time."""

    def __init__(self, site: "Site", machine: Machine) -> None:
        self.site, self.machine = site, machine
        self.is_installed = False
        self.key_name = ""  # It is empty while the volume is not a mirror.
        self.end_hindrance: Callable[[], None] | None = None  # While it is set, the mirror need not make progress.
        self.is_limited = False
        self.models: dict[str, Snapshot] = {}  # of every snapshot that the mirror may have, also of deleted ones
        self.checked: set[str] = set()  # the mirror's snapshots that have been compared with their models
        self.checked_count = 0
        run("nft", "add chain ip faults offsite { type filter hook forward priority 0; }")

    @property
    def is_replicated(self) -> bool:
        return self.site.shape.mirror == "replica"

    @property
    def follows(self) -> bool:
        return bool(self.key_name) and not self.end_hindrance

    @property
    def root(self):
        return self.machine.path(MOUNT_POINT)

    def install(self) -> None:
        self.is_installed = True
        self.machine.start_management()
        self.site.cluster.await_management([self.machine])
        self.ask("volume", "create", COPY, *self.replica_words(), *self.new_bricks(BRICKS[self.site.shape.mirror]),
                 "force")
        self.ask("volume", "start", COPY)
        self.await_health()
        (self.machine.home / "secret").touch(mode=0o600)
        (self.machine.home / "secret").write_text(run(*self.machine.voldctl("volume", "secret", COPY), statuses=DONE))
        self.mount()

    def replica_words(self) -> tuple[str, ...]:
        return ("replica", "3") if self.is_replicated else ()

    def new_bricks(self, count: int) -> list[str]:
        return [Disk(self.machine, self.site.shape.mirror_fs, INODES, can_be_slow=False).brick for _ in range(count)]

    def mount(self) -> None:
        eventually(lambda: self.machine.mount(f"{self.machine}:/{COPY}"), poll_s=POLL_S)

    # Commands

    def voldctl(self, *words: str, **options) -> Answer | None:
        return self.site.cluster.voldctl(*words, on=self.machine, **options)

    def ask(self, *words: str) -> Any:
        """Runs a command that must not fail."""
        answer = self.voldctl(*words)
        if answer.status not in DONE:
            raise Failed(f"check 9: voldctl {shlex.join(words)} on {self.machine} has failed: {answer.errors}")
        return answer.body

    def status(self) -> dict:
        return mirror_status(self.site, self.machine, COPY)

    def snapshots(self) -> list[str]:
        listed = self.ask("snapshot", "list", COPY)["snapshots"]
        expect("check 9: the mirror's broken snapshots", [each["name"] for each in listed if each["broken"]], [])
        return [each["name"] for each in listed]

    def await_health(self) -> None:
        def is_healthy() -> None:
            bricks = self.ask("volume", "status", COPY)["bricks"]
            expect("check 9: the mirror's bricks that are offline or unclean",
                   [name for name, brick in bricks.items() if not brick["online"] or brick.get("unclean")], [])
            sets = self.ask("volume", "heal", COPY, "info")["sets"] if self.is_replicated else []
            expect("check 9: the states of the mirror's sets", {each["state"] for each in sets} - {"healthy"}, set())

        eventually(is_healthy, BACKGROUND_S, POLL_S)

    # Processes and faults

    def workers(self) -> list[int]:
        return workers_among(self.machine.processes())

    def some_disk(self, chance: random.Random) -> Disk:
        """Prefers the one whose brick has started the worker."""
        parents = {parent_of_process(pid) for pid in self.workers()}
        leading = [disk for disk in self.machine.disks if disk.brick_pid() in parents - {None}]
        return chance.choice(leading if leading and chance.random() < 0.7 else self.machine.disks)

    def start_bricks(self) -> None:
        """Without voldmgmt, the administrator starts them."""
        for disk in self.machine.disks if not self.machine.daemon else ():
            if not disk.brick_pid():
                run(*self.machine.voldctl("brick", "start", f"{disk.directory}/brick"))

    def start_management(self) -> None:
        if self.is_installed and self.machine.is_on:
            self.machine.start_management()
            self.site.cluster.await_management([self.machine])

    def stop_management(self) -> None:
        self.machine.stop_management(signal.SIGKILL)

    def drop(self, *rules: str) -> None:
        run("nft", "; ".join(f"add rule ip faults offsite {rule} drop" for rule in rules))

    def repair_link(self) -> None:
        run("nft", "flush chain ip faults offsite")

    def mend(self) -> None:
        if self.end_hindrance:
            self.site.note("mending the mirror's fault")
            self.end_hindrance()
            self.end_hindrance = None
            self.await_health()


def mirror_status(site: "Site", machine: Machine, volume: str) -> dict:
    """Returns the record of a volume that is a mirror, or was one. The exit status must agree with it."""
    answer = site.cluster.voldctl("mirror", "status", volume, on=machine)
    if len(answer.body.get("mirrors", [])) != 1:
        raise Failed(f"check 9: mirror status {volume} on {machine} shows no mirror: {answer.errors}")
    mirror = answer.body["mirrors"][0]
    if mirror["late"]:
        expect("check 9: the exit status of mirror status, for a late mirror", answer.status, 1)
    return mirror
