"""The rows, and the ratios of voldfs's rates to those of GlusterFS, the floor, local ext4 and MooseFS."""

from dataclasses import dataclass

# Rows of the driver and of trees.py, in the order in which they are shown.
ROWS = (
    "create empty",
    "create, write 4 KiB, close",
    "open, read 4 KiB, close, first time",
    "open, read 4 KiB, close, again",
    "stat, first time",
    "stat, again",
    "stat of a missing name, first time",
    "stat of a missing name, again",
    "ls -l of 10,000, first time",
    "ls -l of 10,000, again",
    "rename",
    "rename, same brick",
    "rename, cross brick",
    "unlink",
    "mkdir",
    "rmdir",
    "chmod",
    "sequential write, 1 MiB",
    "sequential read, cold, 1 MiB",
    "random read 4 KiB, warm",
    "random read 4 KiB, O_DIRECT",
    "random write 4 KiB, O_DIRECT",
    "random write 4 KiB + fsync",
    "random read 4 KiB, O_DIRECT, 16 in flight",
    "random write 4 KiB, O_DIRECT, 16 in flight",
    "create beside another mount's ls",
    "create beside another mount's create",
    "open, read beside another mount's chmod",
    "chmod beside another mount's open, read",
    "append beside another mount's append",
    "lock, add, unlock beside another mount's",
    "tar x",
    "git clone",
    "git status, first time",
    "git status, again",
    "rm -r",
    "cp -a",
    "ninja build",
)
# The rows that differ over TCP, where there is no passthrough.
TCP_ROWS = (
    "sequential write, 1 MiB",
    "sequential read, cold, 1 MiB",
    "random read 4 KiB, O_DIRECT",
    "random write 4 KiB, O_DIRECT",
    "random read 4 KiB, O_DIRECT, 16 in flight",
    "random write 4 KiB, O_DIRECT, 16 in flight",
)


@dataclass
class Ratio:
    """To another target."""
    other: str
    have: float


def floor_of_transport(machine):
    return "floor-uring" if machine.get("fuse_over_io_uring") else "floor"


def floor_of(row, subject, machine):
    """The column that is the floor of a row: passthrough for data of a local brick, otherwise the transport that voldfs has."""
    if subject == "voldfs" and ("random" in row or "sequential" in row):
        return "floor-passthrough"
    return floor_of_transport(machine)


def ratios(results, row, subject="voldfs"):
    """Of one row with one thread, to what was measured beside it: [Ratio]."""
    others = ["glusterfs", floor_of(row, subject, results.machine), "local"]
    if subject == "voldfs":
        others.append("moosefs")
    return [Ratio(other, have) for other in others if (have := results.ratio(1, row, subject, other))]


def threads_limit(results, row, subject):
    """By how much threads can raise a row's rate: until all CPUs are as busy as one thread keeps some. None: not known."""
    busy, cpus = results.busy_cpus(1, row, subject), results.machine.get("cpus")
    return cpus / busy if cpus and busy and busy > 0 else None
