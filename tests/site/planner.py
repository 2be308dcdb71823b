"""Chooses the actions. It counts each pair of a row and a condition, and prefers those that are not yet reached."""

import collections
import random
from collections.abc import Iterator
from pathlib import Path

from shapes import Action
from state import Site
from table import CONDITIONS, ROWS, Row

Pair = tuple[str, str]
AIMED_SHARE = 0.35  # of the choices begin with a pair, and bring about its condition
SNAPSHOT_SHARE = 0.25  # Most sites have snapshots most of the time.
MIRROR_SHARE = 0.4  # The mirror comes early, but some actions meet a volume that has never had a snapshot.
NEW_PAIR_WEIGHT = 1.5
PREPARATIONS_MAX = 5
# A site with images begins with these rows, so that its faults meet shared blocks.
OPENING = ("share-with-copy", "allow-reflinks", "share-with-snapshot", "share-with-copy")
# It then takes this share of its rows from those that put shared blocks at risk.
RISK_SHARE = 0.25
RISKS = ("blackout-amid-images", "power-cut", "unshare-on-full-disk", "new-disk", "restore-volume")


def pairs_of(row: Row, conditions) -> set[Pair]:
    return {(row.name, name) for name in conditions if CONDITIONS[name].is_paired and row.can_meet(name)}


def possible_pairs() -> set[Pair]:
    return set().union(*(pairs_of(row, CONDITIONS) for row in ROWS.values()))


def load_pairs(path: Path | None) -> set[Pair]:
    """The file has a line for each pair that earlier runs have reached."""
    return {tuple(line.split()) for line in path.read_text().splitlines()} if path and path.exists() else set()


class Planner:
    def __init__(self, site: Site, reached: set[Pair]) -> None:
        self.site, self.reached = site, reached
        self.chance = random.Random(f"plan {site.shape.seed}")
        self.ages: collections.Counter[str] = collections.Counter()

    def actions(self) -> Iterator[Action]:
        """The caller runs each action, and updates the site's conditions and `reached`, before it takes the next."""
        for name in OPENING if self.site.shape.images else ():
            yield Action(name, self.chance.randrange(10 ** 6))
        while True:
            overdue = [name for name in sorted(self.ages)
                       if 0 < CONDITIONS[name].span < self.ages[name] * self.chance.uniform(0.6, 1.4)]
            if overdue:
                name = self.chance.choice(overdue)
                self.ages[name] //= 3  # Its cure may fail for now.
                rows = self.way_to(ROWS[self.chance.choice(CONDITIONS[name].cures)])
            elif ROWS["mirror-create"].is_possible(self.site) and self.chance.random() < MIRROR_SHARE:
                rows = iter([ROWS["mirror-create"]])
            elif "snapshots" not in self.site.conditions and self.chance.random() < SNAPSHOT_SHARE:
                rows = iter([ROWS["snapshot-create"]])
            elif self.site.shape.images and self.chance.random() < RISK_SHARE:
                rows = (ROWS[name] for name in (self.chance.choice(RISKS), "copy-and-change-images")
                        if ROWS[name].is_possible(self.site))
            elif self.chance.random() < AIMED_SHARE and (pair := self.pair_to_aim_at()):
                rows = self.way_to(ROWS[pair[0]], pair[1])
            else:
                rows = iter([self.row_for_now()])
            for row in rows:
                yield Action(row.name, self.chance.randrange(10 ** 6))
                self.ages = collections.Counter({name: self.ages[name] + 1 for name in self.site.conditions})

    def row_for_now(self) -> Row:
        rows = [row for row in ROWS.values() if row.is_possible(self.site)]
        weights = [row.weight * (1 + NEW_PAIR_WEIGHT * len(pairs_of(row, self.site.conditions) - self.reached))
                   for row in rows]
        return self.chance.choices(rows, weights)[0]

    def pair_to_aim_at(self) -> Pair | None:
        def can_hold(name: str) -> bool:
            return name in self.site.conditions or CONDITIONS[name].is_attainable(self.site) and any(
                ROWS[row].when(self.site) and all(map(can_hold, ROWS[row].needs)) for row in CONDITIONS[name].causes)

        pairs = [(row, name) for row, name in sorted(possible_pairs() - self.reached)
                 if ROWS[row].when(self.site) and all(map(can_hold, {name, *ROWS[row].needs}))]
        return self.chance.choice(pairs) if pairs else None

    def way_to(self, goal: Row, *wanted: str) -> Iterator[Row]:
        """Yields the rows that prepare the goal, and then the goal if it has become possible. The wanted conditions
        come last, because some last only for a moment."""
        taken: list[Row] = []
        while len(taken) < PREPARATIONS_MAX and (step := self.preparation(goal, wanted)) and step not in taken:
            taken.append(step)
            yield step
        if goal.is_possible(self.site):
            yield goal

    def preparation(self, goal: Row, wanted: tuple[str, ...] = (), depth: int = 0) -> Row | None:
        """Returns the next row on the way to the goal, or None if there is none."""
        present = self.site.conditions
        missing = [name for name in (*sorted(goal.needs), *wanted) if name not in present]
        unwanted = goal.unless.union(*(CONDITIONS[name].hindered_by for name in missing)) & present
        choices = [CONDITIONS[name].cures[:1] for name in sorted(unwanted)]
        choices += [CONDITIONS[name].causes for name in missing]
        rows = [ROWS[name] for name in (choices[0] if choices else ()) if ROWS[name].when(self.site)]
        if not rows or depth > PREPARATIONS_MAX:
            return None
        row = self.chance.choice(rows)
        return row if row.is_possible(self.site) else self.preparation(row, (), depth + 1)
