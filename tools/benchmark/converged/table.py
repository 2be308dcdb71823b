"""The medians beside their goals, as text and as JSON."""

import dataclasses
import json
import statistics

from ..machine import SHARING_FILE_SYSTEMS
from ..network.table import VERDICTS, Line, at_least, cell, quotient
from ..replica.target import AGAINST
from .rounds import Results, Sample
from .rows import RATIOS_MIN, ROWS, SHARING_ROWS
from .site import GIGABIT, SEATS

LEGEND = ("Rates are MiB/s for large files, and otherwise operations/s. CPU is the time of all mounts and bricks: "
          "s for a GiB, or µs for an operation.\nPorts: the bytes that each has sent for a byte of the row. The first "
          "is the primary's, and the second that of the mount beside a secondary.")
REQUESTS_LEGEND = ("Requests: all that the mount has sent for a file or an operation, and the operations that the "
                   "primary has counted.\nRound trips: 2 for each change and 1 for each question, without releases.")
SETUP_PART = 0.05  # A count may exceed its goal by this part, for the directories and the first create.


def line(rate_mbit: int, seat: str, name: str, samples: dict[str, list[Sample]], shares_blocks: bool) -> Line:
    row = ROWS[name]
    rates = {target: statistics.median(each.rate for each in rounds) for target, rounds in samples.items()}
    cpu = {target: statistics.median(each.cpu_s for each in rounds) * (1024 if row.is_bulk else 1e6)
           for target, rounds in samples.items() if row.is_alone}
    ratio = quotient(rates.get("voldfs"), rates.get("glusterfs"))
    cells = {"voldfs": rates.get("voldfs"), "glusterfs": rates.get("glusterfs"), "ratio": ratio,
             "voldfs CPU": cpu.get("voldfs"), "gluster CPU": cpu.get("glusterfs")}
    if AGAINST in rates:
        cells["of other"] = quotient(rates.get("voldfs"), rates[AGAINST])
        cells["CPU of other"] = quotient(cpu.get("voldfs"), cpu.get(AGAINST))
    goal = row.ratio_min if (rate_mbit, seat) == (GIGABIT, "secondary") else RATIOS_MIN.get((rate_mbit, seat, name))
    if name in SHARING_ROWS and not shares_blocks:
        goal = None
    return Line(cells, {} if goal is None else {f"ratio {goal}": at_least(ratio, goal)})


def count_line(name: str, rounds: list[Sample]) -> Line:
    """The cells of single operations come last."""
    row, counted = ROWS[name], [each.requests for each in rounds if each.requests]
    figures = {"requests": statistics.median(each.sent for each in counted)}
    if row.round_trips_max:
        figures["round trips"] = statistics.median(each.round_trips() for each in counted)
    goals: dict[str, bool | None] = {
        f"{limit} {title}": figures[title] <= limit * (1 + SETUP_PART)
        for title, limit in (("requests", row.requests_max), ("round trips", row.round_trips_max)) if limit}
    operations = {operation: statistics.median(each.operations.get(operation, 0) for each in counted)
                  for operation in sorted({operation for each in counted for operation in each.operations})}
    return Line({**figures, **operations}, goals)


def counts(results: Results, seat: str) -> dict[str, dict[str, Line]]:
    """By row and target."""
    return {name: {target: count_line(name, rounds) for target, rounds in samples.items() if rounds[0].requests}
            for name, samples in results.seats[seat].items() if ROWS[name].is_counted}


def ports(results: Results, seat: str) -> dict[str, dict[str, list[float]]]:
    """By row and target."""
    return {name: {target: list(map(statistics.median, zip(*(each.sent_mib for each in rounds))))
                   for target, rounds in samples.items()}
            for name, samples in results.seats[seat].items() if ROWS[name].is_bulk}


def lines(results: Results, seat: str) -> dict[str, Line]:
    return {name: line(results.sizes.rate_mbit, seat, name, samples, results.file_system in SHARING_FILE_SYSTEMS)
            for name, samples in results.seats[seat].items()}


def text(results: Results) -> str:
    out = [f"Replica 3 on {results.file_system} at {results.sizes.rate_mbit:,} Mbit/s, with {results.tcp}.",
           f"The round trip is {statistics.median(results.rtt_ms):.2f} ms; rounds: {len(results.rtt_ms)}."]
    if not all(results.was_idle):
        out.append("The machine was not idle.")
    for seat in results.seats:
        table = lines(results, seat)
        out += ["", f"{SEATS[seat]:32}" + "".join(f"{title:>13}" for title in next(iter(table.values())).cells)]
        for name, (cells, goals) in table.items():
            verdicts = "".join(f"  {goal}: {VERDICTS[met]}" for goal, met in goals.items())
            out.append(f"{name:32}" + "".join(f"{cell(value):>13}" for value in cells.values()) + verdicts)
        for name, targets in ports(results, seat).items():
            shown = (f"{target} " + " ".join(f"{port:.2f}" for port in sent) for target, sent in targets.items())
            out.append(f"{'ports, ' + name:32}" + "; ".join(shown))
        for name, counted in counts(results, seat).items():
            for target, (cells, goals) in counted.items():
                figures = ", ".join(f"{title} {cell(value)}" for title, value in cells.items())
                verdicts = "".join(f"  {goal}: {VERDICTS[met]}" for goal, met in goals.items() if target != AGAINST)
                out.append(f"{f'{name}, {target}':32}{figures}{verdicts}")
    has_counts = any(counts(results, seat) for seat in results.seats)
    return "\n".join([*out, "", LEGEND, *[REQUESTS_LEGEND] * has_counts])


def write(path: str, results: Results, machine: dict[str, object]) -> None:
    medians = {seat: {name: each._asdict() for name, each in lines(results, seat).items()} for seat in results.seats}
    requests = {seat: {name: {target: each._asdict() for target, each in counted.items()}
                       for name, counted in counts(results, seat).items()} for seat in results.seats}
    with open(path, "w", encoding="utf-8") as file:
        json.dump({"machine": machine, "converged": medians, "requests": requests,
                   "rounds": dataclasses.asdict(results),
                   "ports": {seat: ports(results, seat) for seat in results.seats}}, file, indent=1)
