"""The medians beside their goals, as text and as JSON."""

import dataclasses
import json
import statistics
from typing import NamedTuple

from .rounds import Results
from .rows import ROWS
from .target import DISK

GOALS_RTT_S = 0.0005  # the goals are set for this wire only
PART_OF_CAPACITY_MIN = 0.8
PART_OF_CLEAR_MIN = 0.6
VERDICTS = {True: "met", False: "MISSED", None: "not measured"}


class Line(NamedTuple):
    """None: not measured."""

    cells: dict[str, float | None]
    goals: dict[str, bool | None]


def quotient(dividend: float | None, divisor: float | None) -> float | None:
    return dividend / divisor if dividend is not None and divisor else None


def at_least(value: float | None, limit: float) -> bool | None:
    return None if value is None else value >= limit


def compared(results: Results, row: str, own: str, peer: str) -> dict[str, float | None]:
    rate, peer_rate = results.median(row, own), results.median(row, peer)
    return {"voldfs": rate, "glusterfs": peer_rate, "ratio": quotient(rate, peer_rate),
            "trips": results.median(row, own, "round_trips")}


def clear_line(results: Results, name: str) -> Line:
    row, cells, disk = ROWS[name], compared(results, name, "voldfs", "glusterfs"), results.median(name, DISK)
    capacity = disk and min(disk, statistics.median(results.wire_mib_per_s))
    cells |= {"disk": disk, "of limit": quotient(cells["voldfs"], capacity)}
    goal, met = f"ratio {row.ratio_min}", at_least(cells["ratio"], row.ratio_min)
    if row.is_bulk:
        goal += f" or {PART_OF_CAPACITY_MIN} of limit"
        met = at_least(cells["of limit"], PART_OF_CAPACITY_MIN) or met
    goals = {goal: met}
    if row.round_trips_max:
        trips = cells["trips"]
        goals[f"{row.round_trips_max} trips"] = None if trips is None else trips <= row.round_trips_max
    return Line(cells, goals)


def encrypted_line(results: Results, name: str) -> Line:
    cells = compared(results, name, "voldfs-tls", "glusterfs-tls")
    cells["of clear"] = quotient(cells["voldfs"], results.median(name, "voldfs"))
    return Line(cells, {"ratio 1": at_least(cells["ratio"], 1),
                        f"{PART_OF_CLEAR_MIN} of clear": at_least(cells["of clear"], PART_OF_CLEAR_MIN)})


def tables(results: Results, rtt_s: float) -> dict[str, dict[str, Line]]:
    """By title and row. A table without figures is left out."""
    found = {}
    for title, line_of in (("clear", clear_line), ("encrypted", encrypted_line)):
        lines = {row: line_of(results, row) for row in results.rows}
        if round(rtt_s, 9) != GOALS_RTT_S:
            lines = {row: Line(line.cells, {}) for row, line in lines.items()}
        if any(line.cells["voldfs"] or line.cells["glusterfs"] for line in lines.values()):
            found[title] = lines
    return found


def cell(value: float | None) -> str:
    return "-" if value is None else f"{value:,.{0 if value >= 100 else 1 if value >= 10 else 2}f}"


def text(results: Results, rtt_s: float) -> str:
    out = [f"The wire has a round trip of {statistics.median(results.rtt_ms):.2f} ms, and carries "
           f"{statistics.median(results.wire_mib_per_s):,.0f} MiB/s. One thread; rounds: {len(results.rtt_ms)}."]
    if not all(results.was_idle):
        out.append("The machine was not idle.")
    for title, lines in tables(results, rtt_s).items():
        first = next(iter(lines.values()))
        out += ["", f"{title:26}" + "".join(f"{name:>10}" for name in first.cells) + ("  goals" if first.goals else "")]
        for row, line in lines.items():
            cells = "".join(f"{cell(value):>10}" for value in line.cells.values())
            goals = "; ".join(f"{goal}: {VERDICTS[met]}" for goal, met in line.goals.items())
            out.append(f"{ROWS[row].label:26}{cells}  {goals}".rstrip())
    out += ["", "trips: the mount's requests to bricks, for one call or file. disk: the same work on a local ext4.",
            "limit: the slower of wire and disk."]
    return "\n".join(out)


def write(path: str, results: Results, rtt_s: float, machine: dict[str, object]) -> None:
    medians = {title: {row: line._asdict() for row, line in lines.items()}
               for title, lines in tables(results, rtt_s).items()}
    with open(path, "w", encoding="utf-8") as file:
        json.dump({"machine": machine, "network": medians, "rounds": dataclasses.asdict(results)}, file, indent=1)
