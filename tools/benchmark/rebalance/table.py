"""The figures beside their goals, as text and as JSON."""

import json
import operator
import statistics
from typing import NamedTuple

from .files import MIB, Tree
from .rows import Results, Sizes

COMPARISONS = {"at least": operator.ge, "at most": operator.le, "under": operator.lt}


class Goal(NamedTuple):
    comparison: str
    limit: float
    of_ratio: bool = False  # to GlusterFS; otherwise of voldfs's own figure


class Line(NamedTuple):
    key: str
    label: str
    goal: Goal | None = None


SECONDS = Line("seconds", "duration, s")
MEMORY = Line("memory_growth_mib", "growth of a brick process, MiB", Goal("under", 64))
MOVED = [
    SECONDS,
    Line("moved_mib", "moved, MiB"),
    Line("moved_percent_of_minimum", "moved, % of the minimum", Goal("at most", 110)),
    Line("new_brick_percent", "share of the new brick, %"),
    MEMORY,
]
FOREGROUND = [
    Line("alone_per_s", "workload alone, files/s"),
    Line("beside_per_s", "workload meanwhile, files/s"),
    Line("kept_percent", "rate kept, %", Goal("at least", 70)),
    SECONDS,
    MEMORY,
]
LINES = {
    "small": [Line("files_per_s", "rate, moved files/s", Goal("at least", 3, of_ratio=True)), *MOVED],
    "large": [Line("mib_per_s", "rate, moved MiB/s", Goal("at least", 1.5, of_ratio=True)), *MOVED],
    "foreground-small": FOREGROUND,
    "foreground-large": FOREGROUND,
    "pause": [
        Line("longest_alone_ms", "longest create before, ms"),
        Line("longest_ms", "longest create meanwhile, ms", Goal("under", 1000)),
        SECONDS,
        MEMORY,
    ],
}


class Summary(NamedTuple):
    """Medians of the rounds. None: not measured."""

    voldfs: float | None
    glusterfs: float | None
    ratio: float | None
    goal: str | None
    met: bool | None


def summarize(results: Results, row: str, line: Line) -> Summary:
    medians = {target: statistics.median(figures[line.key] for figures in rounds)
               for target, rounds in results[row].items()}
    own, peer = medians.get("voldfs"), medians.get("glusterfs")
    ratio = own / peer if own is not None and peer else None
    goal = line.goal
    if goal is None:
        return Summary(own, peer, ratio, None, None)
    judged = ratio if goal.of_ratio else own
    met = None if judged is None else bool(COMPARISONS[goal.comparison](judged, goal.limit))
    return Summary(own, peer, ratio, f"{'ratio ' if goal.of_ratio else ''}{goal.comparison} {goal.limit}", met)


def describe(tree: Tree) -> str:
    size = f"{tree.file_bytes // MIB} MiB" if tree.file_bytes >= MIB else f"{tree.file_bytes // 1024} KiB"
    return f"{tree.files:,} files of {size}"


def title(row: str, sizes: Sizes) -> str:
    if row == "pause":
        return f"fix-layout of a directory of {sizes.names:,} names, throttle normal"
    tree = sizes.small if row.endswith("small") else sizes.large
    return f"{describe(tree)}, throttle {'normal' if row.startswith('foreground') else 'aggressive'}"


def cell(value: float | None, digits: int) -> str:
    return f"{'-' if value is None else f'{value:,.{digits}f}':>10}"


def text(results: Results, sizes: Sizes) -> str:
    lines = [f"{'rebalance from 2 bricks to 3':34}{'voldfs':>10}{'glusterfs':>10}{'ratio':>10}  goal"]
    for row in results:
        lines += ["", f"{row}: {title(row, sizes)}"]
        for line in LINES[row]:
            summary = summarize(results, row, line)
            verdict = {True: "met", False: "MISSED", None: "not measured"}[summary.met]
            goal = f"  {summary.goal}: {verdict}" if summary.goal else ""
            cells = cell(summary.voldfs, 1) + cell(summary.glusterfs, 1) + cell(summary.ratio, 2)
            lines.append(f"  {line.label:32}{cells}{goal}")
    return "\n".join(lines)


def write(path: str, results: Results, sizes: Sizes, machine: dict[str, object]) -> None:
    rows = {row: {"what": title(row, sizes),
                  "figures": {line.key: summarize(results, row, line)._asdict() for line in LINES[row]},
                  "rounds": rounds}
            for row, rounds in results.items()}
    with open(path, "w", encoding="utf-8") as file:
        json.dump({"machine": machine, "rebalance": rows}, file, indent=1)
