"""The medians beside their goals, as text and as JSON."""

import dataclasses
import json
import statistics

from ..machine import SHARING_FILE_SYSTEMS
from ..network.table import VERDICTS, Line, at_least, cell
from ..replica.target import AGAINST
from .rounds import AGAINST_ONE, MANY, NONE, ONE, Results
from .rows import COMPARED, TRUNCATE

PAUSE_MAX_S = 2
TRUNCATE_MAX_KIB = 2048  # Metadata alone stays below it, and the copy of a file does not, even with --quick.


def line(name: str, rounds: dict[str, list[float]], shares_blocks: bool = False) -> Line:
    def median(values: list[float]) -> float | None:
        return statistics.median(values) if values else None

    cells = {volume: median(rounds.get(volume, [])) for volume in (NONE, ONE, MANY)}
    for upper, lower in [(ONE, NONE), (MANY, ONE)] + [(NONE, AGAINST), (ONE, AGAINST_ONE)] * (AGAINST in rounds):
        pairs = zip(rounds.get(upper, []), rounds.get(lower, []))
        title = f"{upper}/{lower.removesuffix(f'-{ONE}')}"
        cells[title] = median([dividend / divisor for dividend, divisor in pairs if divisor])
    if name == TRUNCATE and shares_blocks:
        written = cells[ONE]
        return Line(cells, {"no data is copied": None if written is None else written < TRUNCATE_MAX_KIB})
    kept_min = (shares_blocks and COMPARED[name].kept_min_sharing) or COMPARED[name].kept_min
    return Line(cells, {f"keeps {kept_min}": at_least(cells[f"{ONE}/{NONE}"], kept_min)} if kept_min else {})


def lines(results: Results) -> dict[str, Line]:
    shares_blocks = results.file_system in SHARING_FILE_SYSTEMS
    return {name: line(name, rounds, shares_blocks) for name, rounds in results.rows.items()}


def pause_lines(results: Results) -> dict[int, Line]:
    return {files: Line({"median": 1000 * statistics.median(pauses), "longest": 1000 * max(pauses)},
                        {f"under {PAUSE_MAX_S} s": max(pauses) < PAUSE_MAX_S})
            for files, pauses in results.pauses_s.items()}


def text(results: Results) -> str:
    many = f", one, and {results.sizes.snapshots}" if results.sizes.snapshots else " and one"
    out = [f"Replica 3 on {results.file_system}, with a round trip of {results.rtt_ms:.2f} ms between all hosts. "
           "One thread.",
           f"The volumes have no snapshot{many}. A ratio is the median of the rounds'."]
    if not all(results.was_idle):
        out.append("The machine was not idle.")
    compared = {COMPARED[name].label: each for name, each in lines(results).items()}
    pauses = {f"pause at {files:,} files, ms": each for files, each in pause_lines(results).items()}
    for table in filter(None, (compared, pauses)):
        out += ["", " " * 36 + "".join(f"{title:>13}" for title in next(iter(table.values())).cells)]
        for label, (cells, goals) in table.items():
            verdicts = "".join(f"  {goal}: {VERDICTS[met]}" for goal, met in goals.items())
            out.append(f"{label:36}" + "".join(f"{cell(value):>13}" for value in cells.values()) + verdicts)
    return "\n".join(out)


def write(path: str, results: Results, machine: dict[str, object]) -> None:
    document = {"machine": machine, "snapshots": {name: each._asdict() for name, each in lines(results).items()},
                "pauses_ms": {files: each._asdict() for files, each in pause_lines(results).items()},
                "rounds": dataclasses.asdict(results)}
    with open(path, "w", encoding="utf-8") as file:
        json.dump(document, file, indent=1)
