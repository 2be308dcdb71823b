"""The sizes side by side with their goals, as text and as JSON."""

import json

from ..network.table import VERDICTS, Line, cell, quotient
from .phases import FILES_OF_A_DIRECTORY, PHASES, Results

PEAK_MAX_MIB = 200
FIGURES = {"change_s": "until a change, s", "healthy_s": "until healthy, s", "adopted_s": "until adopted, s",
           "peak_mib": "peak memory, MiB"}


def line(values: dict[int, float], sizes: list[int], is_memory: bool = False, has_goals: bool = True) -> Line:
    """`sizes` ascend."""
    cells = {f"{files:,}": values.get(files) for files in sizes}
    goals = {}
    if len(sizes) > 1:
        growth = cells["growth"] = quotient(values.get(sizes[-1]), values.get(sizes[0]))
        goals[f"growth {sizes[-1] / sizes[0]:g}"] = None if growth is None else growth <= sizes[-1] / sizes[0]
    if is_memory:
        goals[f"under {PEAK_MAX_MIB}"] = max(values.values()) < PEAK_MAX_MIB
    return Line(cells, goals if has_goals else {})


def lines(results: Results) -> dict[str, Line]:
    sizes = sorted(results.fill_s)
    table = {"filling one brick, without voldfs, s": line(results.fill_s, sizes, has_goals=False)}
    for phase in PHASES:
        for figure, label in FIGURES.items():
            values = {files: value for files, samples in results.sizes.items()
                      if phase in samples and (value := getattr(samples[phase], figure)) is not None}
            if values:
                table[f"{phase}: {label}"] = line(values, sizes, is_memory=figure == "peak_mib")
    return table


def text(results: Results) -> str:
    out = [f"One set of replica 3 on disks without delay, with {FILES_OF_A_DIRECTORY} empty files to a directory."]
    if not all(results.was_idle):
        out.append("The machine was not idle.")
    table = lines(results)
    out += ["", f"{'files':44}" + "".join(f"{title:>12}" for title in next(iter(table.values())).cells)]
    for label, (cells, goals) in table.items():
        verdicts = "".join(f"  {goal}: {VERDICTS[met]}" for goal, met in goals.items())
        out.append(f"{label:44}" + "".join(f"{cell(value):>12}" for value in cells.values()) + verdicts)
    return "\n".join([*out, "", "growth: from the first size to the last. Nothing may grow faster than the files."])


def write(path: str, results: Results, machine: dict[str, object]) -> None:
    table = {label: each._asdict() for label, each in lines(results).items()}
    with open(path, "w", encoding="utf-8") as file:
        json.dump({"machine": machine, "scale": table, "was_idle": results.was_idle, "failure": results.failure}, file,
                  indent=1)
