"""The order of the measurements, and their medians beside the goals."""

import dataclasses
import json
import statistics
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field

from ..network.rows import Archive
from ..network.table import VERDICTS, Line, at_least, cell, quotient
from ..rebalance.files import WrongResult
from .rows import ROWS, Run, Sizes
from .target import AGAINST, NAMES, Place, make


@dataclass
class Results:
    """Each list has one item for each round."""

    sizes: Sizes
    sync_delay_ms: float
    rows: dict[str, dict[str, list[float]]]  # by row and target
    rtt_ms: list[float] = field(default_factory=list)
    was_idle: list[bool] = field(default_factory=list)
    failures: dict[str, str] = field(default_factory=dict)  # by target


def measure(place: Place, names: list[str], rows: list[str], sizes: Sizes, rounds: int, settle_s: float) -> Results:
    """A target that fails is left out from then on."""
    results = Results(sizes, 1000 * place.sync_delay_s, {row: {} for row in rows})

    @contextmanager
    def step(name: str, what: str) -> Iterator[None]:
        begun = time.monotonic()
        try:
            yield
        except (WrongResult, OSError, place.machine.Failed) as error:
            results.failures[name] = f"{what}: {error}"
        print(f"{name}, {what}: took {time.monotonic() - begun:.0f} s", file=sys.stderr)

    archive = Archive(place.work)
    # GlusterFS starts first: the mount namespaces of its daemons would keep an earlier mount alive.
    volumes = [make(name, place) for name in sorted(names, key=lambda name: name != "glusterfs")]
    for volume in volumes:
        with step(volume.name, "start"):
            volume.start()
    for number in range(1, rounds + 1):
        results.was_idle.append(place.machine.settle(settle_s))
        results.rtt_ms.append(1000 * place.switch.measure_rtt_s())
        for row in rows:
            for volume in volumes if number % 2 else reversed(volumes):
                if volume.name in results.failures:
                    continue
                with step(volume.name, row):
                    value = ROWS[row].measure(Run(volume, number, sizes, archive))
                    results.rows[row].setdefault(volume.name, []).append(value)
    return results


def line(name: str, rounds: dict[str, list[float]]) -> Line:
    row = ROWS[name]
    own, peer = (statistics.median(rounds[target]) if target in rounds else None for target in NAMES)
    advantage = quotient(peer, own) if row.is_cost else quotient(own, peer)
    goals = {}
    if row.advantage_min:
        goals[f"advantage {row.advantage_min}"] = at_least(advantage, row.advantage_min)
    if row.value_max:
        goals[f"under {row.value_max}"] = None if own is None else max(rounds["voldfs"]) < row.value_max
    return Line({"voldfs": own, "glusterfs": peer, "advantage": advantage}, goals)


def against_text(results: Results) -> list[str]:
    out = []
    for name, rounds in results.rows.items():
        pairs = list(zip(rounds.get("voldfs", []), rounds.get(AGAINST, [])))
        if ratios := [other / own if ROWS[name].is_cost else own / other for own, other in pairs if own and other]:
            label = ROWS[name].label.format(**results.sizes._asdict())
            out.append(f"{label:32}{statistics.median(ratios):10.2f}  {min(ratios):.2f} to {max(ratios):.2f}")
    return ["", f"{'compared with the other build':32}{'advantage':>10}  range", *out] if out else []


def text(results: Results) -> str:
    out = [f"Replica 3, with a round trip of {statistics.median(results.rtt_ms):.2f} ms between all hosts. "
           f"Syncs are delayed by {results.sync_delay_ms:g} ms. One thread; rounds: {len(results.rtt_ms)}."]
    if not all(results.was_idle):
        out.append("The machine was not idle.")
    out += ["", " " * 32 + "".join(f"{name:>10}" for name in (*NAMES, "advantage")) + "  goals"]
    for name, rounds in results.rows.items():
        cells, goals = line(name, rounds)
        label = ROWS[name].label.format(**results.sizes._asdict())
        verdicts = "; ".join(f"{goal}: {VERDICTS[met]}" for goal, met in goals.items())
        out.append((f"{label:32}" + "".join(f"{cell(value):>10}" for value in cells.values()) + f"  {verdicts}"))
    out += against_text(results)
    out += ["", "advantage: how many times faster, shorter or smaller. The goals are for the default wire and sizes."]
    return "\n".join(each.rstrip() for each in out)


def write(path: str, results: Results, machine: dict[str, object]) -> None:
    medians = {name: line(name, rounds)._asdict() for name, rounds in results.rows.items()}
    with open(path, "w", encoding="utf-8") as file:
        json.dump({"machine": machine, "replica": medians, "rounds": dataclasses.asdict(results)}, file, indent=1)
