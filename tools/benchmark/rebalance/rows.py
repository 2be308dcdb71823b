"""The measurements. Each has a volume of its own."""

import os
import sys
import time
from collections.abc import Callable
from contextlib import ExitStack
from typing import NamedTuple

from .files import MIB, Movement, Tree, WrongResult, expect_names, holds_file, locate
from .foreground import Loop, churn, create
from .target import Cluster, GrowingVolume

FOREGROUND_POLL_S = 0.5  # a status command takes CPU time from the workload
CREATE_REST_S = 0.005
LATER_NAMES = 100

Figures = dict[str, float]
Results = dict[str, dict[str, list[Figures]]]  # by row and target, one for each round


class Sizes(NamedTuple):
    small: Tree
    large: Tree
    names: int  # of the directory whose layout is fixed
    baseline_s: float


FULL = Sizes(Tree(20_000, 4096, 200), Tree(128, 32 * MIB, 4), 1_000_000, 10)
QUICK = Sizes(Tree(1000, 4096, 10), Tree(32, 8 * MIB, 4), 3000, 2)
GLUSTER_NAMES_MAX = 100_000  # it would take half an hour to make a million


class Run(NamedTuple):
    volume: GrowingVolume
    sizes: Sizes
    settle_s: float

    def grow(self, throttle: str) -> None:
        """Adds the brick. Leaves the caches cold and the machine idle."""
        self.volume.grow(throttle)
        self.volume.remount()
        self.volume.machine.drop_caches()
        if not self.volume.machine.settle(self.settle_s):
            print("bench: the machine is not idle", file=sys.stderr)

    def write(self, tree: Tree) -> list[int]:
        """Returns the brick of each file."""
        tree.write(f"{self.volume.mount}/tree")
        return self.locate(tree)

    def locate(self, tree: Tree) -> list[int]:
        return locate(tree, [f"{brick}/tree" for brick in self.volume.bricks])

    def check(self, tree: Tree) -> list[int]:
        """Returns the brick of each file."""
        self.volume.remount()
        tree.check(f"{self.volume.mount}/tree")
        bricks = self.locate(tree)
        if len(self.volume.bricks) - 1 not in bricks:
            raise WrongResult("no file has moved to the new brick")
        return bricks


def speed(run: Run, tree: Tree) -> Figures:
    before = run.write(tree)
    run.grow("aggressive")
    growth_mib = run.volume.watch_memory()
    seconds = run.volume.rebalance()
    figures = {"seconds": seconds, "memory_growth_mib": growth_mib()}
    after = run.check(tree)
    movement = Movement.between(before, after)
    moved_mib = movement.moved * tree.file_bytes / MIB
    return figures | {
        "files_per_s": movement.moved / seconds,
        "mib_per_s": moved_mib / seconds,
        "moved_mib": moved_mib,
        "moved_percent_of_minimum": 100 * movement.moved / movement.minimum,
        "new_brick_percent": 100 * after.count(len(run.volume.bricks) - 1) / tree.files,
    }


def foreground(run: Run, tree: Tree) -> Figures:
    run.write(tree)
    directory = f"{run.volume.mount}/work"
    os.mkdir(directory)
    run.grow("normal")
    loop = Loop(lambda n: churn(directory, n))
    samples: list[tuple[float, int]] = []

    def sample() -> None:
        samples.append((time.monotonic(), loop.count))

    def rate() -> float:
        (begun, first), (ended, last) = samples[0], samples[-1]
        return (last - first) / (ended - begun)

    with loop.running():
        time.sleep(run.sizes.baseline_s / 2)  # warms up
        sample()
        time.sleep(run.sizes.baseline_s)
        sample()
        alone = rate()
        del samples[:-1]
        growth_mib = run.volume.watch_memory()
        seconds = run.volume.rebalance(poll_min_s=FOREGROUND_POLL_S, in_progress=sample)
        if len(samples) == 1:  # the first status has said "completed"
            sample()
    if not alone:
        raise WrongResult("the workload has made no progress")
    figures = {"seconds": seconds, "memory_growth_mib": growth_mib(), "alone_per_s": alone, "beside_per_s": rate(),
               "kept_percent": 100 * rate() / alone}
    print(f"foreground: {rate():.0f} of {alone:.0f} files/s are kept for {seconds:.1f} s", file=sys.stderr)
    run.check(tree)
    return figures


def pause(run: Run) -> Figures:
    directory = f"{run.volume.mount}/wide"
    os.mkdir(directory)
    names = [f"f{n}" for n in range(run.sizes.names)]
    for name in names:
        os.mknod(f"{directory}/{name}")
    print("pause: the names are made", file=sys.stderr)
    run.grow("normal")
    loop = Loop(lambda n: create(f"{directory}/p{n}"), CREATE_REST_S)
    with loop.running():
        time.sleep(run.sizes.baseline_s)
    figures = {"longest_alone_ms": 1000 * loop.longest_s}
    growth_mib = run.volume.watch_memory()
    with loop.running():
        figures["seconds"] = run.volume.rebalance("fix-layout")
    figures |= {"longest_ms": 1000 * loop.longest_s, "memory_growth_mib": growth_mib()}
    print(f"pause: the layout is fixed after {figures['seconds']:.1f} s", file=sys.stderr)
    run.volume.remount()
    expect_names(os.listdir(directory), names + [f"p{n}" for n in range(loop.count)])
    for n in range(LATER_NAMES):
        create(f"{directory}/later{n}")
    if not any(holds_file(f"{run.volume.bricks[-1]}/wide/later{n}") for n in range(LATER_NAMES)):
        raise WrongResult("the directory does not use the new brick")
    return figures


ROWS: dict[str, Callable[[Run], Figures]] = {
    "small": lambda run: speed(run, run.sizes.small),
    "large": lambda run: speed(run, run.sizes.large),
    "foreground-small": lambda run: foreground(run, run.sizes.small),
    "foreground-large": lambda run: foreground(run, run.sizes.large),
    "pause": pause,
}


def measure(clusters: list[Cluster], rows: list[str], sizes: Sizes, rounds: int,
            settle_s: float) -> tuple[Results, list[str]]:
    """The figures, and a sentence for each measurement that has failed. A failure does not stop the others."""
    results: Results = {row: {} for row in rows}
    failures = []
    for row in rows:
        for number in range(1, rounds + 1):
            for cluster in clusters if number % 2 else reversed(clusters):
                name = cluster.template.name
                if row == "pause" and name == "glusterfs" and sizes.names > GLUSTER_NAMES_MAX:
                    continue
                print(f"{row}: {name}, round {number}", file=sys.stderr)
                try:
                    with ExitStack() as cleanup:
                        volume = GrowingVolume(cluster, f"{name}-{row}-{number}", cleanup)
                        figures = ROWS[row](Run(volume, sizes, settle_s))
                        results[row].setdefault(name, []).append(figures)
                except (WrongResult, OSError, cluster.template.machine.Failed) as error:
                    failures.append(f"{row}, {name}: {error}")
    return results, failures
