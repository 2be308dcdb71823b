"""What voldfs is to reach: at least so many times the rate of GlusterFS with default options, of the floor, of local ext4."""

from dataclasses import dataclass

# Rows of the driver and of trees.py, in the order in which they are shown. None: no goal.
#   row: (times GlusterFS, times the floor, times local)
GOALS = {
    "create empty": (18, 0.5, None),
    "create, write 4 KiB, close": (12, 0.5, None),
    "open, read 4 KiB, close, first time": (8, 0.5, None),
    "open, read 4 KiB, close, again": (15, 0.9, None),
    "stat, first time": (5, 0.5, None),
    "stat, again": (100, 0.9, 0.7),
    "stat of a missing name, first time": (None, None, None),
    "stat of a missing name, again": (50, 0.9, 0.7),
    "ls -l of 10,000, first time": (5, 0.7, None),
    "ls -l of 10,000, again": (8, 0.9, None),
    "rename": (25, 0.4, None),
    "rename, same brick": (None, None, None),
    "rename, cross brick": (None, None, None),
    "unlink": (15, 0.4, None),
    "mkdir": (25, 0.4, None),
    "rmdir": (20, 0.4, None),
    "chmod": (8, 0.4, None),
    "sequential write, 1 MiB": (3, 0.95, 0.7),
    "sequential read, cold, 1 MiB": (2.5, 0.95, 0.9),
    "random read 4 KiB, warm": (50, 0.95, 0.9),
    "random read 4 KiB, O_DIRECT": (4, 0.95, 0.9),
    "random write 4 KiB, O_DIRECT": (2.5, 0.95, 0.9),
    "random write 4 KiB + fsync": (5, 0.95, 0.9),
    "random read 4 KiB, O_DIRECT, 16 in flight": (None, None, None),
    "random write 4 KiB, O_DIRECT, 16 in flight": (None, None, None),
    "create beside another mount's ls": (None, None, None),
    "create beside another mount's create": (None, None, None),
    "open, read beside another mount's chmod": (None, None, None),
    "chmod beside another mount's open, read": (None, None, None),
    "append beside another mount's append": (None, None, None),
    "lock, add, unlock beside another mount's": (None, None, None),
    "tar x": (8, None, None),
    "git clone": (5, None, None),
    "git status, first time": (None, None, None),
    "git status, again": (20, None, None),
    "rm -r": (10, None, None),
    "cp -a": (6, None, None),
    "ninja build": (3, None, None),
}
# Over TCP there is no passthrough.
TCP_GOALS = {
    "sequential write, 1 MiB": (2, 0.7, None),
    "sequential read, cold, 1 MiB": (2, 0.7, None),
    "random read 4 KiB, O_DIRECT": (2, 0.6, None),
    "random write 4 KiB, O_DIRECT": (2, 0.6, None),
    "random read 4 KiB, O_DIRECT, 16 in flight": (3, 0.6, None),
    "random write 4 KiB, O_DIRECT, 16 in flight": (3, 0.6, None),
}
MOOSEFS = 1.5  # times MooseFS, every row
NOISE = 0.1  # of a ratio: what two runs differ by


@dataclass
class Ratio:
    """To another target. `wanted` None: for knowledge alone."""
    other: str
    have: float
    wanted: float | None

    @property
    def met(self):
        return self.wanted is None or self.have >= self.wanted


def floor_of_transport(machine):
    return "floor-uring" if machine.get("fuse_over_io_uring") else "floor"


def floor_of(row, subject, machine):
    """The column that is the floor of a row: passthrough for data of a local brick, otherwise the transport that voldfs has."""
    if subject == "voldfs" and ("random" in row or "sequential" in row):
        return "floor-passthrough"
    return floor_of_transport(machine)


def ratios(results, row, subject="voldfs"):
    """Of one row with one thread, to what was measured beside it: [Ratio]."""
    gluster, floor, local = (GOALS if subject == "voldfs" else TCP_GOALS).get(row, (None, None, None))
    others = [("glusterfs", gluster), (floor_of(row, subject, results.machine), floor), ("local", local)]
    if subject == "voldfs":
        others.append(("moosefs", MOOSEFS))
    return [Ratio(other, have, wanted) for other, wanted in others if (have := results.ratio(1, row, subject, other))]


def binding(found):
    """The ratios that count: where goals disagree the floor's, and that of MooseFS beside it."""
    goals = [ratio for ratio in found if ratio.wanted is not None]
    if not any(ratio.other.startswith("floor") for ratio in goals):
        return goals
    return [ratio for ratio in goals if ratio.other.startswith("floor") or ratio.other == "moosefs"]


def verdict(results, row, subject="voldfs"):
    """In words; empty without any goal. Of each ratio that is missed it says whether what does less than voldfs, the floor or the local
    file system, misses it too: then nothing can reach it here."""
    def missed(ratio):
        for less in (floor_of(row, subject, results.machine), "local"):
            if not ratio.other.startswith("floor") and 0 < (results.ratio(1, row, less, ratio.other) or 0) < ratio.wanted:
                return f"{ratio.other} (nor by {less})"
        return ratio.other

    goals = binding(ratios(results, row, subject))
    if all(ratio.met for ratio in goals):
        return "met" if goals else ""
    return "not met: " + ", ".join(missed(ratio) for ratio in goals if not ratio.met)


def threads_limit(results, row, subject):
    """By how much threads can raise a row's rate: until all CPUs are as busy as one thread keeps some. None: not known."""
    busy, cpus = results.busy_cpus(1, row, subject), results.machine.get("cpus")
    return cpus / busy if cpus and busy and busy > 0 else None


def threads_verdict(results, row, subject, counts):
    """In words, whether a row keeps its one-thread ratio to GlusterFS. That must fall where GlusterFS gains more by threads than the CPUs
    leave to voldfs; then that limit is the goal."""
    kept = {threads: results.ratio(threads, row, subject, "glusterfs") / results.ratio(1, row, subject, "glusterfs") for threads in counts}
    fallen, limit = [threads for threads in counts if kept[threads] < 1 - NOISE], threads_limit(results, row, subject)
    if not fallen:
        return "met" if min(kept.values()) >= 1 else "within a tenth"
    gain = min(results.median(threads, row, subject) for threads in fallen) / results.median(1, row, subject)
    return "at the CPUs' limit" if limit and gain >= (1 - NOISE) * limit else "not met"
