"""The comparison of this build with another one (--against), as JSON and as text."""

from collections.abc import Iterable
from typing import Protocol, TypedDict

# Each target of this build, and the same target run by the programs of the other build.
COUNTERPARTS = {"voldfs": "against", "voldfs-tcp": "against-tcp"}
LEAST_RATIO = 0.85  # a row below this is reported as slower
BESIDE = "beside another mount"


class Measurements(Protocol):
    """What the comparison reads of measure.Results."""

    def rates(self, threads: int, row: str, target: str) -> list[float]: ...

    def median(self, threads: int, row: str, target: str) -> float | None: ...

    def ratio(self, threads: int, row: str, target: str, other: str) -> float | None: ...


class Row(TypedDict):
    """`this` and `against` are median rates. `ratio` is the median of `ratios`, which has one for each pair of
    measurements; if one build missed a round, `ratios` is empty and `ratio` is that of the medians."""

    row: str
    unit: str
    target: str
    threads: int
    this: float
    against: float
    ratio: float
    ratios: list[float]


class Comparison(TypedDict):
    least_ratio: float
    rows: list[Row]
    beside_another_mount: list[Row]


def compare(results: Measurements, rows: Iterable[tuple[int, str, str]]) -> Comparison | None:
    """Compares those of `rows` (threads, name, unit) that both builds have. Returns None if there are none."""
    found: list[Row] = []
    for threads, name, unit in rows:
        for target, other in COUNTERPARTS.items():
            this, against = results.median(threads, name, target), results.median(threads, name, other)
            ratio = results.ratio(threads, name, target, other)
            if this is None or against is None or ratio is None:
                continue
            mine, theirs = results.rates(threads, name, target), results.rates(threads, name, other)
            ratios = [one / two for one, two in zip(mine, theirs)] if len(mine) == len(theirs) else []
            found.append(Row(row=name, unit=unit, target=target, threads=threads, this=this, against=against,
                             ratio=ratio, ratios=ratios))
    if not found:
        return None
    return Comparison(least_ratio=LEAST_RATIO, rows=[row for row in found if BESIDE not in row["row"]],
                      beside_another_mount=[row for row in found if BESIDE in row["row"]])


def label(row: Row) -> str:
    transport = "TCP: " if row["target"] == "voldfs-tcp" else ""
    threads = f" ({row['threads']} threads)" if row["threads"] > 1 else ""
    return transport + row["row"] + threads


def cells(row: Row) -> list[str]:
    rates = [f"{rate:,.0f}" if rate >= 100 else f"{rate:.1f}" for rate in (row["this"], row["against"])]
    spread = f"{min(row['ratios']):.2f} to {max(row['ratios']):.2f}" if row["ratios"] else "-"
    return [label(row), row["unit"], *rates, f"{row['ratio']:.2f}", spread]


def tables(comparison: Comparison) -> list[list[list[str]]]:
    """Returns the cells of each table that has rows, with its heading first."""
    parts = {"compared with the other build": comparison["rows"], BESIDE: comparison["beside_another_mount"]}
    return [[[title, "unit", "this", "against", "ratio", "range"], *map(cells, rows)]
            for title, rows in parts.items() if rows]


def summary(comparison: Comparison) -> list[str]:
    """Returns lines that name the rows below LEAST_RATIO. Rows beside another mount are not held to it."""
    rows = comparison["rows"]
    slower = [f"  {label(row)}: {row['ratio']:.3f}" for row in rows if row["ratio"] < LEAST_RATIO]
    return [f"Rows below {LEAST_RATIO} of the other build: {len(slower)} of {len(rows)}", *slower] if rows else []
