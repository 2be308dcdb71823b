"""The results as text."""

import datetime
import os
import subprocess

from benchmark import comparison, fuse_uring
from benchmark.ratios import ROWS, TCP_ROWS, ratios, threads_limit


def first_line(path, prefix=""):
    with open(path, encoding="utf-8", errors="replace") as file:
        return next((line[len(prefix):].strip(" \t:\n") for line in file if line.startswith(prefix)), "")


def describe_machine(source):
    done = subprocess.run(["git", "-C", source, "describe", "--always", "--dirty"], check=False, text=True, capture_output=True)
    return {
        "date": datetime.datetime.now(datetime.timezone.utc).strftime("%Y-%m-%d %H:%M UTC"),
        "voldfs": done.stdout.strip() or "unknown",
        "kernel": os.uname().release,
        "fuse_over_io_uring": fuse_uring.is_on(),
        "cpu": first_line("/proc/cpuinfo", "model name"),
        "cpus": os.cpu_count(),
        "memory_mib": int(first_line("/proc/meminfo", "MemTotal").split()[0]) // 1024,
        "distribution": first_line("/etc/os-release", "PRETTY_NAME=").strip('"'),
    }


def shown(rate):
    if rate is None:
        return "-"
    return f"{rate:,.0f}" if rate >= 100 else f"{rate:,.2f}" if rate < 10 else f"{rate:,.1f}"


def rows_of(results, threads):
    known = [row for row in ROWS if (threads, row) in results.rows]
    return known + [row for (t, row) in results.rows if t == threads and row not in ROWS]


def lines(table):
    """Columns as wide as they need; the first to the left."""
    widths = [max(len(line[n]) for line in table) for n in range(len(table[0]))]
    return ["  ".join(cell.ljust(width) if n == 0 else cell.rjust(width) for n, (cell, width) in enumerate(zip(line, widths))).rstrip() for line in table]


def rates(results, threads):
    names = [name for name in results.targets() if any(results.median(threads, row, name) for row in rows_of(results, threads))]
    table = [[f"{threads} thread{'s' if threads > 1 else ''}", "unit", *names]]
    for row in rows_of(results, threads):
        table.append([row, results.rows[(threads, row)]["unit"], *(shown(results.median(threads, row, name)) for name in names)])
    return lines(table)


def ratio_table(results, subject, rows):
    found = {row: ratios(results, row, subject) for row in rows}
    others = list(dict.fromkeys(ratio.other for ratio in sum(found.values(), [])))
    if not others:
        return []
    table = [[f"{subject}, times", *others]]
    for row, row_ratios in found.items():
        cells = {r.other: f"{r.have:.2f}" for r in row_ratios}
        if cells:
            table.append([row, *(cells.get(other, "") for other in others)])
    return lines(table)


def threads_table(results, subject):
    """The ratio to GlusterFS by number of threads. Gains are by the most threads."""
    counts = sorted({threads for threads, _ in results.rows if threads > 1})
    table = [[f"{subject}, times glusterfs", "1 thread", *(f"{n} threads" for n in counts), "voldfs gains", "could gain", "glusterfs gains"]]
    for row in rows_of(results, 1):
        have = [results.ratio(n, row, subject, "glusterfs") for n in (1, *counts)]
        if not counts or not all(have):
            continue
        own, peer = (results.median(counts[-1], row, name) / results.median(1, row, name) for name in (subject, "glusterfs"))
        gains = (own, threads_limit(results, row, subject), peer)
        table.append([row, *(f"{ratio:.2f}" for ratio in have), *map(shown, gains)])
    return lines(table) if len(table) > 1 else []


def latencies(results):
    names = [name for name in results.targets() if any(results.percentiles(row, name) for row in rows_of(results, 1))]
    table = [["1 thread, us: p50 / p99", *names]]
    for row in rows_of(results, 1):
        found = [results.percentiles(row, name) for name in names]
        if any(found) and not row.startswith("ls"):
            table.append([row, *(f"{p['p50']:,.1f} / {p['p99']:,.0f}" if p else "-" for p in found)])
    return lines(table) if len(table) > 1 else []


def compared(results):
    """The comparison with the other build, in the order of the tables; None if there is no other build."""
    counts = sorted({threads for threads, _ in results.rows})
    return comparison.compare(results, [(n, row, results.rows[(n, row)]["unit"]) for n in counts for row in rows_of(results, n)])


def text(results):
    parts = [[f"{key}: {value}" for key, value in results.machine.items() if key != "versions"] +
             [f"{key}: {value}" for key, value in results.machine.get("versions", {}).items()]]
    parts += [rates(results, threads) for threads in sorted({threads for threads, _ in results.rows})]
    parts += [ratio_table(results, "voldfs", ROWS), ratio_table(results, "voldfs-tcp", TCP_ROWS)]
    parts += [threads_table(results, "voldfs"), threads_table(results, "voldfs-tcp"), latencies(results)]
    parts.append(["Medians of the rounds. \"First time\": the client was mounted anew, the bricks' caches are warm (local: the machine's caches were",
                  "dropped). \"Again\": 1.2 s later, when what FUSE keeps by default has gone. \"Cold\": all caches were dropped. Medians of ratios."])
    if builds := compared(results):
        parts += [*map(lines, comparison.tables(builds)), comparison.summary(builds)]
    return "\n\n".join("\n".join(part) for part in parts if part)
