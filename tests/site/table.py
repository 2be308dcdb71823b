"""The table of actions, and the conditions in which they run. The files rows_*.py fill in the rows."""

import random
from collections.abc import Callable, Iterable
from dataclasses import dataclass

from cluster import REFLINK_COPIES
from extents import blocks, file_size, on_brick
from state import Site

AT_LIMIT_BYTES, AT_LIMIT_OBJECTS = 256 << 10, 5


@dataclass(frozen=True)
class Condition:
    """Something that a long action leaves behind."""

    holds: Callable[[Site], bool]
    causes: tuple[str, ...]  # the rows that bring it about
    cures: tuple[str, ...] = ()  # the rows that end it, the surest first
    span: int = 0  # It is ended after about so many actions. With 0 it is left alone.
    excludes: frozenset[str] = frozenset()  # the conditions that cannot hold beside it
    hindered_by: frozenset[str] = frozenset()  # the conditions in which its causes fail
    is_attainable: Callable[[Site], bool] = lambda site: True
    is_paired: bool = True  # Otherwise it is only something that rows need.


def lasting_fault(name: str, *causes: str) -> Condition:
    return Condition(lambda site: site.fault is not None and site.fault.condition == name, causes, ("mend",), 4,
                     FAULTS | {"heal"}, frozenset({"heal"}), lambda site: site.cluster.copies == 3)


def is_rebalancing(site: Site) -> bool:
    return site.cluster.task.get("state") == "in progress" and site.cluster.task["kind"] != "remove-brick"


def is_at_limit(quota: dict) -> bool:
    return any(quota[kind]["available"] is not None and quota[kind]["available"] < least
               for kind, least in (("bytes", AT_LIMIT_BYTES), ("objects", AT_LIMIT_OBJECTS)))


def has_shared_blocks(site: Site) -> bool:
    """Whether a large file shares blocks with another file or with a snapshot, on a disk that no fault affects."""
    disks = [disk for disk in site.cluster.disks()
             if disk.can_clone and site.is_sound(disk.machine) and not (site.fault and disk.can_be_slow)]
    paths = [on_brick(disk, path) for path in site.tree.large_files() for disk in disks]
    return any(file_size(path) and blocks(path, only_shared=True) for path in paths)


FAULTS = frozenset({"server-down", "bad-link", "slow-disk"})
TASKS = frozenset({"rebalance", "leaving"})
OUTAGES = FAULTS | {"heal", "no-management"}  # Any command may be refused in these.
CONDITIONS = {
    "rebalance": Condition(is_rebalancing, ("rebalance-start",), ("rebalance-wait",), 8, TASKS,
                           TASKS | OUTAGES - {"heal"}),
    "leaving": Condition(lambda site: any(entry["state"] == "leaving" for entry in site.cluster.entries()),
                         ("remove-brick-start",), ("remove-brick-commit",), 11, TASKS, TASKS | OUTAGES - {"heal"}),
    "heal": Condition(lambda site: not site.fault and not site.cluster.is_healthy(), ("new-disk",), ("heal-wait",),
                      4, FAULTS),
    "full": Condition(lambda site: site.cluster.has_full_disk(), ("fill-space", "fill-inodes"),
                      ("free-disks", "rebalance-start"), 8, frozenset({"old"})),
    "quota": Condition(lambda site: any(map(is_at_limit, site.cluster.quotas)), ("quota-tighten",), ("quota-lift",), 12,
                       hindered_by=frozenset({"no-management"})),
    "snapshots": Condition(lambda site: bool(site.snapshots), ("snapshot-create",), ("snapshot-delete-all",)),
    "shared": Condition(has_shared_blocks, ("share-with-snapshot",),
                        is_attainable=lambda site: all(disk.can_clone for disk in site.cluster.disks())),
    # A server cannot go back to the previous release, so only the site's shape causes this one.
    "old": Condition(lambda site: any(server.build is not site.build for server in site.servers), (),
                     ("update-server",), 45, frozenset({"full"})),
    "server-down": lasting_fault("server-down", "power-cut", "freeze"),
    "bad-link": lasting_fault("bad-link", "cut-link", "drop-large-frames"),
    "slow-disk": lasting_fault("slow-disk", "slow-disk"),
    "no-management": Condition(lambda site: not site.has_management, ("kill-management",), ("start-management",), 6),
    "mirror": Condition(lambda site: bool(site.offsite and site.offsite.follows), ("mirror-create", "mirror-mend"),
                        excludes=frozenset({"old"}), is_attainable=lambda site: site.offsite is not None),
    "mirror-hindered": Condition(lambda site: bool(site.offsite and site.offsite.end_hindrance), ("mirror-cut-link",),
                                 ("mirror-mend",), 3, frozenset({"mirror", "old"}), is_paired=False),
    "clock": Condition(lambda site: any(machine.clock_offset_s for machine in site.machines), ("step-clock",),
                       ("set-clock",), 20, is_paired=False),
    "several-sets": Condition(lambda site: len(site.cluster.entries()) > 1, ("add-brick",), hindered_by=OUTAGES,
                              is_paired=False),
    "quotas": Condition(lambda site: site.cluster.has_quotas, ("quota-limit",), hindered_by=OUTAGES, is_paired=False),
    "protected": Condition(lambda site: site.cluster.wants_protection, ("protect-bricks",), hindered_by=OUTAGES,
                           is_paired=False),
    "unprotected": Condition(lambda site: not site.cluster.wants_protection, ("unprotect-bricks",),
                             ("protect-bricks",), 20, hindered_by=OUTAGES, is_paired=False),
    "reflink-copies": Condition(lambda site: site.cluster.options.get(REFLINK_COPIES) == "on", ("allow-reflinks",),
                                hindered_by=OUTAGES, is_paired=False),
    "replicas": Condition(lambda site: site.cluster.is_replicated, (), is_paired=False),
}


@dataclass(frozen=True)
class Row:
    name: str
    act: Callable[[Site, random.Random], None]
    weight: float
    verbs: frozenset[str]
    needs: frozenset[str]
    unless: frozenset[str]
    when: Callable[[Site], bool]
    refused_in: frozenset[str]
    beside_work: bool

    def is_possible(self, site: Site) -> bool:
        return self.needs <= site.conditions and not self.unless & site.conditions and self.when(site)

    def can_meet(self, condition: str) -> bool:
        return condition not in self.unless and not any(
            condition in CONDITIONS[need].excludes - {need} for need in self.needs)


ROWS: dict[str, Row] = {}


def row(weight: float = 1, verbs: Iterable[str] = (), needs: Iterable[str] = (), unless: Iterable[str] = (),
        when: Callable[[Site], bool] = lambda site: True, refused_in: Iterable[str] = (), beside_work: bool = True):
    """Makes a function a row, named like the function. The function changes the model as it changes the site, and draws
    all its choices from its second argument.

    weight: how often it is chosen, once all its pairs have been reached
    verbs: the verbs of voldctl that it covers
    needs, unless, when: the conditions that it needs, those that forbid it, and any further prerequisite
    refused_in: the conditions in which its commands may be refused, besides OUTAGES
    beside_work: a user works meanwhile, so the row itself must not use the tree
    """
    def add(act: Callable[[Site, random.Random], None]):
        name = act.__name__.replace("_", "-")
        ROWS[name] = Row(name, act, weight, frozenset(verbs), frozenset(needs), frozenset(unless), when,
                         OUTAGES | frozenset(refused_in), beside_work)
        return act

    return add


def observe(site: Site) -> None:
    site.conditions = {name for name, condition in CONDITIONS.items() if condition.holds(site)}
