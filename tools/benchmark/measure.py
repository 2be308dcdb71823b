"""Runs the driver on the targets, one after the other, round by round."""

import itertools
import json
import statistics
import subprocess
import sys
import time

from benchmark.comparison import BESIDE
from benchmark.machine import Failed, await_quiet, drop_caches, settle, sync
from benchmark.ratios import floor_of_transport


ORDER = ("local", "voldfs", "against", "glusterfs", "glusterfs-cache", "moosefs", "voldfs-tcp", "against-tcp", "floor", "floor-passthrough", "floor-uring")
TREES_ONCE_S = 45  # a target that takes longer for its trees has them measured once: GlusterFS takes minutes
WITH_THREADS = {"names": ("voldfs", "against", "glusterfs"), "data": ("voldfs", "against", "voldfs-tcp", "against-tcp", "glusterfs")}  # what many threads are compared on
# Each beside those that it is held to most closely.
NEIGHBOURS = ("local", "floor-passthrough", "voldfs", "against", "floor-uring", "floor", "voldfs-tcp", "against-tcp", "moosefs", "glusterfs", "glusterfs-cache")
TURN = object()  # the other targets are to come as far before this one goes on


def run_driver(command, target, profile=None):
    """Yields the rows that it prints, and TURN. Cold caches are made here, when it asks for them; `profile` is told when a row begins
    and ends."""
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as driver:
        for line in driver.stdout:
            said = json.loads(line)
            if "ask" not in said:
                if profile:
                    profile.end(said)
                yield said
                continue
            if said["ask"] == "turn":
                yield TURN
                await_quiet()
            elif said["ask"] == "done":
                yield TURN
            elif said["ask"] == "begin":
                profile.begin()
            elif said["ask"] == "sync":
                sync()
            else:
                target.remount()
            if said["ask"] == "cold":
                drop_caches()
            driver.stdin.write("done\n")
            driver.stdin.flush()
    if driver.returncode != 0:
        raise Failed(f"the driver ended with {driver.returncode} on {target.name}")


def measure_section(section, target, threads, options):
    """Yields as run_driver does."""
    if section == "trees":
        yield from options.trees.at_most(target.tree_files).measure(target)
    elif section == "shared":
        with target.mounted_again() as directory:
            yield from run_driver([*driver_command(section, target, threads, options), f"--beside={directory}"], target)
    else:
        yield from run_driver(driver_command(section, target, threads, options), target)


def section_of(row):
    if BESIDE in row:
        return "shared"
    if row.startswith(("sequential", "random")):
        return "data"
    return "trees" if row.startswith(("tar ", "git ", "rm ", "cp ", "ninja ")) else "names"


def driver_command(section, target, threads, options):
    return [f"{options.build}/bin/bench_driver", f"--dir={target.directory}", f"--bricks={','.join(target.bricks)}", f"--section={section}",
                       f"--threads={threads}", f"--seconds={options.seconds}", f"--files={options.files}", f"--file_mib={options.file_mib}"]


class Results:
    """What was measured. `rows`: {(threads, row): {unit, rounds: {target: [{rate, busy_cpus, latency_us}, one a round, or a turn of it]}}}."""

    def __init__(self):
        self.machine, self.rows = {}, {}

    def add(self, threads, target, row):
        entry = self.rows.setdefault((threads, row["row"]), {"unit": row["unit"], "rounds": {}})
        if "rate" in row:
            entry["rounds"].setdefault(target, []).append({key: row[key] for key in ("rate", "steps", "busy_cpus", "latency_us") if key in row})

    def each(self, key, threads, row, target):
        """Of the rounds that have it."""
        return [r[key] for r in self.rows.get((threads, row), {"rounds": {}})["rounds"].get(target, []) if key in r]

    def rates(self, threads, row, target):
        return self.each("rate", threads, row, target)

    def median(self, threads, row, target):
        """None if it was not measured."""
        rates = self.rates(threads, row, target)
        return statistics.median(rates) if rates else None

    def ratio(self, threads, row, target, other):
        """The median of the rounds' ratios; the ratio of the medians if one of the two has missed a round. None: or all."""
        mine, theirs = self.rates(threads, row, target), self.rates(threads, row, other)
        if not mine or not theirs:
            return None
        if len(mine) != len(theirs):
            return statistics.median(mine) / statistics.median(theirs)
        return statistics.median(one / two for one, two in zip(mine, theirs))

    def busy_cpus(self, threads, row, target):
        """By all processes, while it was measured: the median over the rounds; None if it is not known."""
        rounds = self.each("busy_cpus", threads, row, target)
        return statistics.median(rounds) if rounds else None

    def percentiles(self, row, target):
        """Of the latency with one thread, medians over the rounds; {} if it is not known."""
        rounds = self.each("latency_us", 1, row, target)
        return {name: statistics.median(r[name] for r in rounds) for name in rounds[0]} if rounds else {}

    def targets(self):
        seen = {target for entry in self.rows.values() for target in entry["rounds"]}
        return [name for name in ORDER if name in seen] + sorted(seen - set(ORDER))

    def write(self, path, comparison=None):
        rows = [{"threads": threads, "row": row, **entry, "medians": {t: self.median(threads, row, t) for t in entry["rounds"]}}
                for (threads, row), entry in self.rows.items()]
        with open(path, "w", encoding="utf-8") as file:
            json.dump({"machine": self.machine, "rows": rows, **({"comparison": comparison} if comparison else {})}, file, indent=1)

    @staticmethod
    def read(path):
        results = Results()
        with open(path, encoding="utf-8") as file:
            written = json.load(file)
        results.machine = written["machine"]
        for row in written["rows"]:
            results.rows[(row["threads"], row["row"])] = {"unit": row["unit"], "rounds": row["rounds"]}
        return results


def in_turns(runs, note):
    """Lets each of {name: what measure_section yields} go on until its next TURN, round and round, and calls note(name, row).
    {name: why} of those that failed."""
    runs, failed = dict(runs), {}
    while runs:
        for name, run in list(runs.items()):
            try:
                while (row := next(run)) is not TURN:
                    note(name, row)
            except StopIteration:
                del runs[name]
            except Failed as error:
                del runs[name]
                failed[name] = str(error)
                print(f"without {name} from here on: {error}", file=sys.stderr)
    return failed


def groups(section, targets, machine):
    """Lists of targets that take turns row by row, for a machine's speed drifts within seconds. With names these are voldfs and its floor
    alone: the peers' caches last a second, and would be gone after the others' turns; and a remount of `local` makes everybody's cold."""
    targets = sorted(targets, key=lambda target: NEIGHBOURS.index(target.name) if target.name in NEIGHBOURS else 0)
    pair = ("voldfs", floor_of_transport(machine)) if section == "names" else ()
    if any(target.name == "against" for target in targets):
        pair = ()  # both builds are measured alike: alone, so that no name expires during another target's turn
    together = [target for target in targets if section == "data" or target.name in pair]
    return ([together] if together else []) + [[target] for target in targets if target not in together]


def measure(targets, options, results):
    """Targets take turns, there and back: A B C, C B A, ... One that fails is left out from then on, and named."""
    failed, slow_trees = {}, set()

    def note(name, row):
        if not options.rows or row["row"] in options.rows:
            results.add(threads, name, row)

    for number, section, threads in itertools.product(range(options.rounds), options.sections, options.threads):
        left_out = failed.keys() | (slow_trees if section == "trees" else set())
        chosen = [target for target in targets if target.name not in left_out and applies(section, threads, target, results.machine)]
        way = 1 if number % 2 == 0 else -1
        for group in groups(section, chosen, results.machine)[::way]:
            runs = {target.name: measure_section(section, target, threads, options) for target in group[::way]}
            begin = time.monotonic()
            print(f"{begin - options.begin:4.0f} s, round {number + 1} of {options.rounds}: {section}, {threads} thread(s), {', '.join(runs)}", file=sys.stderr)
            if not settle(options.settle):
                print("the machine is busy with something else: the figures will show it", file=sys.stderr)
            failed |= in_turns(runs, note)
            if section == "trees" and time.monotonic() - begin > TREES_ONCE_S:
                slow_trees |= runs.keys()
    return failed


def applies(section, threads, target, machine):
    if section == "trees" and target.name.startswith("floor") and target.name != floor_of_transport(machine):
        return False
    return section in target.sections and (threads == 1 or target.name in WITH_THREADS.get(section, ()))
