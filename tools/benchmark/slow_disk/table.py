"""The medians beside their goals, as text and as JSON."""

import dataclasses
import json
import statistics

from ..drive import BYTES_PER_S, SEEKS_PER_S
from ..network.table import VERDICTS, Line, at_least, cell, quotient
from ..replica.target import AGAINST
from .rounds import Results
from .rows import ROWS, THREADS


def line(name: str, rounds: dict[str, list[float]]) -> Line:
    row, medians = ROWS[name], {target: statistics.median(values) for target, values in rounds.items()}
    own = medians.get("voldfs")

    def advantage(over: str) -> float | None:
        return quotient(medians.get(over), own) if row.is_cost else quotient(own, medians.get(over))

    cells = {"voldfs": own, "glusterfs": medians.get("glusterfs"), "advantage": advantage("glusterfs")}
    if AGAINST in medians:
        cells |= {"other": medians[AGAINST], "over other": advantage(AGAINST)}
    if row.advantage_min is not None:
        return Line(cells, {f"advantage {row.advantage_min}": at_least(cells["advantage"], row.advantage_min)})
    if row.value_max is None:
        return Line(cells, {})
    return Line(cells, {f"under {row.value_max}": None if own is None else max(rounds["voldfs"]) < row.value_max})


def lines(results: Results) -> dict[str, Line]:
    return {name: line(name, rounds) for name, rounds in results.rows.items()}


def text(results: Results) -> str:
    out = [f"Replica 3 on disks with {SEEKS_PER_S} seeks/s and {BYTES_PER_S / 1e6:g} MB/s, with a round trip of "
           f"{statistics.median(results.rtt_ms):.2f} ms. {THREADS} threads; rounds: {len(results.rtt_ms)}."]
    if not all(results.was_idle):
        out.append("The machine was not idle.")
    table = lines(results)
    out += ["", " " * 36 + "".join(f"{title:>12}" for title in next(iter(table.values())).cells)]
    for name, (cells, goals) in table.items():
        verdicts = "".join(f"  {goal}: {VERDICTS[met]}" for goal, met in goals.items())
        out.append(f"{ROWS[name].label:36}" + "".join(f"{cell(value):>12}" for value in cells.values()) + verdicts)
    return "\n".join([*out, "", "advantage: how many times faster or shorter."])


def write(path: str, results: Results, machine: dict[str, object]) -> None:
    medians = {name: each._asdict() for name, each in lines(results).items()}
    with open(path, "w", encoding="utf-8") as file:
        json.dump({"machine": machine, "slow_disk": medians, "rounds": dataclasses.asdict(results)}, file, indent=1)
