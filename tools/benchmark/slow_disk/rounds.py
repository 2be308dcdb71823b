"""The order of the measurements."""

import os
import sys
import time
from collections.abc import Iterator
from dataclasses import dataclass, field

from ..rebalance.files import WrongResult
from ..replica.target import Place, make
from .rows import ROWS, Sizes, Work
from .site import Site


@dataclass
class Results:
    """Each list has one item for each round."""

    sizes: Sizes
    rows: dict[str, dict[str, list[float]]]  # by row and target
    rtt_ms: list[float] = field(default_factory=list)
    was_idle: list[bool] = field(default_factory=list)
    failures: dict[str, str] = field(default_factory=dict)  # by target


def run_rows(site: Site, rows: list[str], sizes: Sizes) -> Iterator[tuple[str, float]]:
    try:
        site.create()
        work = Work(site, sizes)
        work.fill(ROWS[row] for row in rows)
        for row in rows:
            site.make_cold()
            yield row, ROWS[row].measure(work)
    finally:
        site.remove()


def measure(place: Place, names: list[str], rows: list[str], sizes: Sizes, rounds: int, settle_s: float) -> Results:
    """Each round has new volumes, of which one exists at a time. A target that fails is left out from then on."""
    results = Results(sizes, {row: {} for row in rows})
    for number in range(rounds):
        results.rtt_ms.append(1000 * place.switch.measure_rtt_s())
        os.mkdir(work := f"{place.work}/round{number + 1}")
        for name in [name for name in (names[::-1] if number % 2 else names) if name not in results.failures]:
            results.was_idle.append(place.machine.settle(settle_s))
            begun = time.monotonic()
            try:
                for row, value in run_rows(Site(make(name, place._replace(work=work))), rows, sizes):
                    results.rows[row].setdefault(name, []).append(value)
                    print(f"{name}, round {number + 1}, {row}: done after {time.monotonic() - begun:.0f} s",
                          file=sys.stderr)
            except (WrongResult, OSError, place.machine.Failed) as error:
                results.failures[name] = f"round {number + 1}: {error}"
    return results
