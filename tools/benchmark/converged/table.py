"""The medians beside their goals, as text and as JSON."""

import dataclasses
import json
import statistics

from ..network.table import VERDICTS, Line, at_least, cell, quotient
from ..replica.target import AGAINST
from .rounds import Results, Sample
from .rows import ROWS
from .site import SEATS

LEGEND = ("Rates are MiB/s for streams, and otherwise operations/s. CPU is the time of all mounts and bricks: "
          "s for a GiB, or µs for an operation.")


def line(seat: str, name: str, samples: dict[str, list[Sample]]) -> Line:
    row = ROWS[name]
    rates = {target: statistics.median(each.rate for each in rounds) for target, rounds in samples.items()}
    cpu = {target: statistics.median(each.cpu_s for each in rounds) * (1024 if row.is_bulk else 1e6)
           for target, rounds in samples.items() if row.is_alone}
    ratio = quotient(rates.get("voldfs"), rates.get("glusterfs"))
    cells = {"voldfs": rates.get("voldfs"), "glusterfs": rates.get("glusterfs"), "ratio": ratio,
             "voldfs CPU": cpu.get("voldfs"), "gluster CPU": cpu.get("glusterfs")}
    if AGAINST in rates:
        cells["of other"] = quotient(rates.get("voldfs"), rates[AGAINST])
    if seat != "secondary" or row.ratio_min is None:
        return Line(cells, {})
    return Line(cells, {f"ratio {row.ratio_min}": at_least(ratio, row.ratio_min)})


def lines(results: Results, seat: str) -> dict[str, Line]:
    return {name: line(seat, name, samples) for name, samples in results.seats[seat].items()}


def text(results: Results) -> str:
    out = [f"Replica 3 at 1 Gbit/s, with a round trip of {statistics.median(results.rtt_ms):.2f} ms; "
           f"rounds: {len(results.rtt_ms)}."]
    if not all(results.was_idle):
        out.append("The machine was not idle.")
    for seat in results.seats:
        table = lines(results, seat)
        out += ["", f"{SEATS[seat]:32}" + "".join(f"{title:>12}" for title in next(iter(table.values())).cells)]
        for name, (cells, goals) in table.items():
            verdicts = "".join(f"  {goal}: {VERDICTS[met]}" for goal, met in goals.items())
            out.append(f"{name:32}" + "".join(f"{cell(value):>12}" for value in cells.values()) + verdicts)
    return "\n".join([*out, "", LEGEND])


def write(path: str, results: Results, machine: dict[str, object]) -> None:
    medians = {seat: {name: each._asdict() for name, each in lines(results, seat).items()} for seat in results.seats}
    with open(path, "w", encoding="utf-8") as file:
        json.dump({"machine": machine, "converged": medians, "rounds": dataclasses.asdict(results)}, file, indent=1)
