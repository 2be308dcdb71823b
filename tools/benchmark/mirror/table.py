"""The medians beside their goals, as text and as JSON."""

import dataclasses
import json
import statistics

from ..network.table import VERDICTS, Line, at_least, cell, quotient
from .rounds import MIRROR, NAMES, RATE_MBIT, RSYNC, Results
from .rows import LARGE, MIB, ROWS, SMALL, TEN_CHANGES, Sizes
from .site import RSYNC_MAX_S, Time

LINK_MIB_PER_S = RATE_MBIT * 1e6 / 8 / MIB
PART_OF_LINK_MIN = 0.8
TIMES_RSYNC_MIN = {SMALL: 1, TEN_CHANGES: 20}


def line(row: str, times: dict[str, list[Time]], sizes: Sizes) -> Line:
    seconds = {name: statistics.median(time.seconds for time in times[name]) if name in times else None
               for name in NAMES}
    amount = ROWS[row].amount
    cells = {name: quotient(amount(sizes), value) if amount else value for name, value in seconds.items()}
    cells["times rsync"] = quotient(seconds[RSYNC], seconds[MIRROR])
    cells["of link"] = quotient(cells[MIRROR], LINK_MIB_PER_S) if row == LARGE else None
    if row == LARGE:
        return Line(cells, {f"{PART_OF_LINK_MIN} of link": at_least(cells["of link"], PART_OF_LINK_MIN)})
    return Line(cells, {f"{TIMES_RSYNC_MIN[row]} times rsync": at_least(cells["times rsync"], TIMES_RSYNC_MIN[row])})


def lines(results: Results) -> dict[str, Line]:
    return {row: line(row, times, results.sizes) for row, times in results.times.items()}


def text(results: Results) -> str:
    sizes = results.sizes
    out = [f"Two sites, with a round trip of {results.rtt_ms:.0f} ms and {RATE_MBIT} Mbit/s between them.",
           f"Large files: {sizes.large_mib:,} MiB. Small files: {sizes.small_files:,}. "
           f"Many files: {sizes.many_files:,}."]
    if not all(results.was_idle):
        out.append("The machine was not idle.")
    for number, (row, (cells, goals)) in enumerate(lines(results).items()):
        if number == 0:
            out += ["", " " * 32 + "".join(f"{title:>13}" for title in cells)]
        verdicts = "".join(f"  {goal}: {VERDICTS[met]}" for goal, met in goals.items())
        out.append(f"{ROWS[row].label:32}" + "".join(f"{cell(value):>13}" for value in cells.values()) + verdicts)
    out += [f"In the row {row}, rsync was stopped after {RSYNC_MAX_S} s, so it is slower than its figure."
            for row, times in results.times.items() if not all(time.is_complete for time in times.get(RSYNC, []))]
    return "\n".join(out)


def write(path: str, results: Results, machine: dict[str, object]) -> None:
    document = {"machine": machine, "mirror": {row: each._asdict() for row, each in lines(results).items()},
                "rounds": dataclasses.asdict(results)}
    with open(path, "w", encoding="utf-8") as file:
        json.dump(document, file, indent=1)
