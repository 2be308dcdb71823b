"""The order of the measurements."""

import multiprocessing
import shutil
import sqlite3
import subprocess
import sys
import time
from collections.abc import Iterator
from concurrent.futures import ProcessPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path
from typing import NamedTuple

from ..rebalance.files import MIB, WrongResult
from ..replica.target import Place, make
from .requests import Requests
from .rows import ROWS, Row, Sizes, Work
from .site import Site
from .tree import Tree


class Sample(NamedTuple):
    rate: float  # of all mounts together
    cpu_s: float  # of mounts and bricks, for one operation or MiB
    sent_mib: list[float]  # likewise, by each port as in Site.sent_bytes()
    requests: Requests | None = None  # for one operation, if the row and the target count them


@dataclass
class Results:
    """Each list has one item for each round."""

    sizes: Sizes
    seats: dict[str, dict[str, dict[str, list[Sample]]]]  # by seat, row and target
    file_system: str
    tcp: str  # its packet size and congestion control
    rtt_ms: list[float] = field(default_factory=list)
    was_idle: list[bool] = field(default_factory=list)
    failures: dict[str, str] = field(default_factory=dict)  # by target


def run_at_once(site: Site, row: Row, works: list[Work]) -> Sample:
    with ProcessPoolExecutor(len(works), multiprocessing.get_context("fork")) as pool:
        sent_before, before = site.sent_bytes(), site.cpu_s()
        done = list(pool.map(row.run, works))
        cpu_s = sum(now - before.get(pid, 0) for pid, now in site.cpu_s().items())
    amount = sum(each.amount for each in done)
    sent_mib = [(now - then) / MIB / amount for now, then in zip(site.sent_bytes(), sent_before)]
    return Sample(amount / max(each.seconds for each in done), cpu_s / amount, sent_mib)


def run_row(site: Site, hosts: list[int], row: Row, works: list[Work]) -> Sample:
    for work in works:
        if row.prepare:
            row.prepare(work)
    if row.switch:
        site.set_option(row.switch, "on", hosts[0])
        site.volume.machine.sync()
    for host in hosts if row.is_cold else ():
        site.mount_again(host)
    time.sleep(row.rest_s)
    before = site.requests(hosts) if row.is_counted else None
    site.volume.machine.await_quiet()
    sample = run_at_once(site, row, works)
    if before and (after := site.requests(hosts)):
        sample = sample._replace(requests=after.since(before, sum(work.sizes.pages for work in works)))
    for work in works:
        if row.check:
            row.check(work)
    if row.switch:
        site.set_option(row.switch, "off", hosts[0])
    return sample


def run_rows(site: Site, seat: str, wanted: list[str], sizes: Sizes) -> Iterator[tuple[str, Sample]]:
    hosts = site.hosts(seat)
    tree = Tree(Path(site.volume.place.work, "tree"), sizes.pages)
    works = [Work(site.directory(host) / f"work{host}", sizes, tree) for host in hosts]
    needed = {need for name in wanted for need in (name, *ROWS[name].needs)}
    for name in filter(needed.__contains__, ROWS):
        sample = run_row(site, hosts, ROWS[name], works)
        if name in wanted:
            yield name, sample
    for work in works:
        shutil.rmtree(work.top)


def measure(place: Place, names: list[str], seats: list[str], rows: list[str], sizes: Sizes, rounds: int,
            settle_s: float) -> Results:
    """A target that fails is left out from then on."""
    results = Results(sizes, {seat: {row: {} for row in rows} for seat in seats}, place.file_system,
                      place.switch.describe_tcp())
    # GlusterFS starts first: the mount namespaces of its daemons would keep an earlier mount alive.
    sites = {name: Site(make(name, place)) for name in sorted(names, key=lambda name: name != "glusterfs")}
    for site in sites.values():
        site.start()
    for number in range(rounds):
        results.rtt_ms.append(1000 * place.switch.measure_rtt_s())
        for seat in seats:
            for name in [name for name in (names[::-1] if number % 2 else names) if name not in results.failures]:
                print(f"{name}, {seat}, round {number + 1}", file=sys.stderr)
                results.was_idle.append(place.machine.settle(settle_s))
                try:
                    for row, sample in run_rows(sites[name], seat, rows, sizes):
                        results.seats[seat][row].setdefault(name, []).append(sample)
                except (WrongResult, OSError, sqlite3.Error, subprocess.SubprocessError, place.machine.Failed) as error:
                    results.failures[name] = f"{seat}: {error}"
    return results
