"""The order of the measurements."""

import sys
from collections.abc import Callable
from dataclasses import dataclass, field

from .. import machine
from ..rebalance.files import WrongResult
from .geo_replication import GeoReplication
from .rows import ROWS, Sizes, check_copy
from .site import OTHER, SOURCE, Copier, Mirror, Place, Rsync, Server, Time

MIRROR, RSYNC, GLUSTERFS = NAMES = ("voldfs", "rsync", "glusterfs")
RTT, RATE_MBIT = "50ms", 100  # The goals are set for this link only.
SPARE_GIB, SPARE_INODES, FILES_OF_A_GIB = 8, 50_000, 50_000


@dataclass
class Results:
    sizes: Sizes
    rtt_ms: float
    times: dict[str, dict[str, list[Time]]] = field(default_factory=dict)  # by row and target, for each round
    was_idle: list[bool] = field(default_factory=list)
    failures: dict[str, str] = field(default_factory=dict)  # by target


def disk_size(sizes: Sizes, rounds: int) -> tuple[int, int]:
    """Returns the GiB and the inodes."""
    files = sizes.many_files + rounds * sizes.small_files
    return SPARE_GIB + rounds * sizes.large_mib // 1024 + files // FILES_OF_A_GIB, SPARE_INODES + 3 * files


def measure(place: Place, targets: list[str], rows: list[str], sizes: Sizes, rounds: int, settle_s: float,
            geo_rsync: str) -> Results:
    """A target that fails is left out from then on."""
    results = Results(sizes, 1000 * place.switch.measure_rtt_s())
    servers = Server(place, SOURCE), Server(place, OTHER)
    makers: dict[str, Callable[[], Copier]] = {MIRROR: lambda: Mirror(*servers), RSYNC: lambda: Rsync(*servers),
                                               GLUSTERFS: lambda: GeoReplication(place, geo_rsync)}
    copiers: dict[str, Copier] = {}
    for row, number, name in ((row, number, name) for row in rows for number in range(rounds) for name in targets):
        if name in results.failures:
            continue
        print(f"{row}, round {number + 1} of {rounds}: {name}", file=sys.stderr)
        try:
            copier = copiers[name] = copiers.get(name) or makers[name]()
            copier.hold()
            change = ROWS[row].make(copier, sizes, number)
            results.was_idle.append(machine.settle(settle_s))
            time = copier.send(*change)
            check_copy(copier, change)
            results.times.setdefault(row, {}).setdefault(name, []).append(time)
        except (WrongResult, OSError, machine.Failed) as error:
            results.failures[name] = str(error)
    return results
