"""The order of the measurements: in each round, each row on all targets in turn."""

import statistics
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field

from ..rebalance.files import MIB, WrongResult
from .rows import ROWS, Archive, Figures, Run, Sizes
from .target import DISK, Place, make


@dataclass
class Results:
    """Each list has one item for each round."""

    rows: dict[str, dict[str, list[Figures]]]  # by row and target
    rtt_ms: list[float] = field(default_factory=list)
    wire_mib_per_s: list[float] = field(default_factory=list)
    was_idle: list[bool] = field(default_factory=list)
    failures: dict[str, str] = field(default_factory=dict)  # by target

    def median(self, row: str, target: str, key: str = "rate") -> float | None:
        rounds = self.rows[row].get(target)
        return statistics.median(figures[key] for figures in rounds) if rounds else None


def measure(place: Place, names: list[str], rows: list[str], sizes: Sizes, rounds: int, settle_s: float) -> Results:
    """A target that fails is left out from then on."""
    results = Results({row: {} for row in rows})

    @contextmanager
    def noting_failure(name: str, step: str) -> Iterator[None]:
        try:
            yield
        except (WrongResult, OSError, place.machine.Failed) as error:
            results.failures[name] = f"{step}: {error}"

    archive = Archive(place.work)
    targets = [make(name, place) for name in names + ([DISK] if any(ROWS[row].is_bulk for row in rows) else [])]
    for target in targets:
        with noting_failure(target.name, "start"):
            target.start()
    for number in range(1, rounds + 1):
        print(f"round {number}", file=sys.stderr)
        results.was_idle.append(place.machine.settle(settle_s))
        results.rtt_ms.append(1000 * place.link.measure_rtt_s())
        results.wire_mib_per_s.append(place.link.measure_bytes_per_s() / MIB)
        for row in rows:
            for target in targets if number % 2 else reversed(targets):
                if target.name in results.failures or (target.name == DISK and not ROWS[row].is_bulk):
                    continue
                with noting_failure(target.name, row):
                    figures = ROWS[row].measure(Run(target, number, sizes, archive))
                    results.rows[row].setdefault(target.name, []).append(figures)
    return results
