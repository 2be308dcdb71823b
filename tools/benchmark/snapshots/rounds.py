"""The order of the measurements."""

import sys
from dataclasses import dataclass, field

from .. import machine
from ..rebalance.files import WrongResult
from ..replica.target import AGAINST, Place
from ..volumes import REPLICAS
from .rows import COMPARED, PAUSE, Sizes, Work, fill_for_pause, longest_pause_s
from .site import DaemonMaker, Servers, Volume

NONE, ONE, MANY = "none", "one", "many"  # the volumes, by their snapshots
AGAINST_ONE = f"{AGAINST}-{ONE}"  # The other build's volume AGAINST has none.
SPARE_GIB, SPARE_INODES = 8, 200_000
GIB_OF_A_ROUND, INODES_OF_A_ROUND, FILES_OF_A_GIB = 2, 50_000, 100_000


@dataclass
class Results:
    """The innermost lists have one item for each round."""

    sizes: Sizes
    rtt_ms: float
    file_system: str
    rows: dict[str, dict[str, list[float]]] = field(default_factory=dict)  # by row and volume
    pauses_s: dict[int, list[float]] = field(default_factory=dict)  # by the number of files
    was_idle: list[bool] = field(default_factory=list)
    failure: str = ""


def prepare(volume: Volume, rows: list[str], sizes: Sizes, rounds: int) -> list[Work]:
    """The files of all rounds come first, so that no snapshot has to be deleted beside a measurement."""
    print(f"filling the volume {volume.name}", file=sys.stderr)
    works = [Work(volume, number, sizes, {COMPARED[row].needs for row in rows}) for number in range(rounds)]
    for _ in range({ONE: 1, AGAINST_ONE: 1, MANY: sizes.snapshots}.get(volume.name, 0)):
        for work in works:
            work.leave_records()
        volume.take_snapshot()
    volume.remount()
    return works


def compare(volumes: list[Volume], rows: list[str], rounds: int, settle_s: float, results: Results) -> None:
    works = {volume.name: prepare(volume, rows, results.sizes, rounds) for volume in volumes}
    for number in range(rounds):
        print(f"round {number + 1} of {rounds}", file=sys.stderr)
        results.was_idle.append(machine.settle(settle_s))
        for row in rows:
            for name in reversed(works) if number % 2 else works:
                machine.sync()  # the volumes share their disks
                value = COMPARED[row].measure(works[name][number])
                results.rows.setdefault(row, {}).setdefault(name, []).append(value)
    for volume in volumes:
        if volume.snapshots:
            works[volume.name][-1].check_snapshot()
        if not volume.is_healthy():
            raise WrongResult(f"the volume {volume.name} has lost a replica")
        volume.stop()


def measure_pauses(servers: Servers, rounds: int, settle_s: float, results: Results) -> None:
    for files in results.sizes.pause_files:
        print(f"making {files:,} files", file=sys.stderr)
        volume = Volume(servers, f"files{files}")
        fill_for_pause(volume, files)
        results.was_idle.append(machine.settle(settle_s))
        results.pauses_s[files] = [longest_pause_s(volume) for _ in range(rounds)]
        volume.stop()


def measure(place: Place, make_daemon: DaemonMaker, rows: list[str], sizes: Sizes, rounds: int,
            settle_s: float) -> Results:
    """After a failure it returns what it has."""
    results = Results(sizes, 1000 * place.switch.measure_rtt_s(), place.file_system)
    gib = SPARE_GIB + rounds * GIB_OF_A_ROUND + sum(sizes.pause_files) // FILES_OF_A_GIB
    inodes = SPARE_INODES + rounds * INODES_OF_A_ROUND + 2 * sum(sizes.pause_files)
    try:
        servers = Servers(place, make_daemon, 1, gib, inodes)
        if compared := [row for row in rows if row != PAUSE]:
            names = (MANY, ONE, NONE) if sizes.snapshots else (ONE, NONE)  # each beside what it is divided by
            volumes = [Volume(servers, name) for name in names]
            if place.against_programs:
                other = Servers(place._replace(programs=place.against_programs), make_daemon, 1 + REPLICAS, gib, inodes)
                volumes += [Volume(other, name) for name in (AGAINST, AGAINST_ONE)]
            compare(volumes, compared, rounds, settle_s, results)
        if PAUSE in rows:
            measure_pauses(servers, rounds, settle_s, results)
    except (WrongResult, OSError, machine.Failed) as error:
        results.failure = str(error)
    return results
