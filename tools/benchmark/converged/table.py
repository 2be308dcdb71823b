"""The medians beside their goals, as text and as JSON."""

import dataclasses
import json
import statistics

from ..network.table import VERDICTS, Line, at_least, cell, quotient
from ..replica.target import AGAINST
from .rounds import Results, Sample
from .rows import RATIOS_MIN, ROWS
from .site import GIGABIT, SEATS

LEGEND = ("Rates are MiB/s for large files, and otherwise operations/s. CPU is the time of all mounts and bricks: "
          "s for a GiB, or µs for an operation.\nPorts: the bytes that each has sent for a byte of the row. The first "
          "is the primary's, and the second that of the mount beside a secondary.")


def line(rate_mbit: int, seat: str, name: str, samples: dict[str, list[Sample]]) -> Line:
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
    return Line(cells, {} if goal is None else {f"ratio {goal}": at_least(ratio, goal)})


def ports(results: Results, seat: str) -> dict[str, dict[str, list[float]]]:
    """By row and target."""
    return {name: {target: list(map(statistics.median, zip(*(each.sent_mib for each in rounds))))
                   for target, rounds in samples.items()}
            for name, samples in results.seats[seat].items() if ROWS[name].is_bulk}


def lines(results: Results, seat: str) -> dict[str, Line]:
    return {name: line(results.sizes.rate_mbit, seat, name, samples) for name, samples in results.seats[seat].items()}


def text(results: Results) -> str:
    out = [f"Replica 3 at {results.sizes.rate_mbit:,} Mbit/s, with a round trip of "
           f"{statistics.median(results.rtt_ms):.2f} ms; rounds: {len(results.rtt_ms)}."]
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
    return "\n".join([*out, "", LEGEND])


def write(path: str, results: Results, machine: dict[str, object]) -> None:
    medians = {seat: {name: each._asdict() for name, each in lines(results, seat).items()} for seat in results.seats}
    with open(path, "w", encoding="utf-8") as file:
        json.dump({"machine": machine, "converged": medians, "rounds": dataclasses.asdict(results),
                   "ports": {seat: ports(results, seat) for seat in results.seats}}, file, indent=1)
