"""Runs long checks in shards, and records their results by commit, so that a later run resumes."""

import fcntl
import json
import time
import uuid
from collections.abc import Callable
from dataclasses import asdict, dataclass, field
from pathlib import Path

from testing import ctest
from testing.ctest import Failed, Result, Test
from testing.report import Report, minutes
from testing.sample import shuffled
from testing.suite import Suite

SHARD_S = 30 * 60
BATCH_S = 15 * 60  # of one run of ctest: what an interruption loses, and by about what a shard misses its time
FIRST_BATCH_TESTS = 24

Passes = dict[str, list[str]]  # for each check the tests that have passed, or its title when it is complete


@dataclass
class Shard:
    commit: str
    seconds: float = 0
    checks: list[str] = field(default_factory=list)
    passed: int = 0
    skipped: int = 0
    failed: list[str] = field(default_factory=list)
    id: str = field(default_factory=lambda: uuid.uuid4().hex)

    def __str__(self) -> str:
        head = (f"{minutes(self.seconds)} at {self.commit}, {self.passed} passed, {len(self.failed)} failed, "
                f"{self.skipped} skipped ({'; '.join(self.checks)})")
        return "\n".join([head, *(f"  FAILED  {name}" for name in self.failed)])


class OutOfShards(Exception):
    """As many shards as were asked for have run."""


@dataclass
class Record:
    """What the file holds."""

    passed: dict[str, Passes] = field(default_factory=dict)  # by commit
    shards: list[Shard] = field(default_factory=list)  # of all commits


class Shards:
    """A pass counts only for its commit. A failure stops nothing, and stays on record even if a later run repeats the
    check with success.

    Runs that want different checks may share the file at the same time."""

    def __init__(self, file: Path, report: Report, commit: str, count_max: int | None,
                 wants: Callable[[str], bool] = lambda _title: True,
                 check_tree: Callable[[], None] = lambda: None) -> None:
        self.file, self.report, self.commit, self.count_max, self.wants = file, report, commit, count_max, wants
        self.check_tree = check_tree
        record = self.load()
        self.done, self.shards = record.passed.get(commit, {}), record.shards
        self.first = len(self.shards)  # of this run
        self.left_out: list[str] = []  # the checks that are neither wanted nor done

    def load(self) -> Record:
        if not self.file.exists():
            return Record()
        try:
            state = json.loads(self.file.read_text())
            return Record(state.get("passed", {}), [Shard(**each) for each in state["shards"]])
        except (ValueError, KeyError, TypeError, AttributeError) as error:
            raise Failed(f"{self.file} is damaged ({error}); move it away to begin anew") from error

    def forget_passes(self) -> None:
        self.done = {title: [] if self.wants(title) else names for title, names in self.done.items()}
        self.save()

    def is_due(self, title: str) -> bool:
        if title in self.done.get(title, []):
            return False
        if not self.wants(title):
            self.left_out.append(title)
        return self.wants(title)

    def has_failed(self) -> bool:
        return any(shard.failed for shard in self.load().shards if shard.commit == self.commit)

    def __str__(self) -> str:
        return "\n".join(f"Shard {number}: {shard}" for number, shard in enumerate(self.shards, start=1))

    def work(self, title: str, action: Callable[[Shard], None]) -> bool:
        """Runs `action` as a part of the present shard, or of a new one. Returns False if it raises Failed."""
        self.check_tree()
        if len(self.shards) == self.first or self.shards[-1].seconds > SHARD_S - BATCH_S / 2:
            if len(self.shards) - self.first == self.count_max:
                raise OutOfShards
            self.shards.append(Shard(self.commit))
            print(f"==> shard {len(self.shards)}")
        shard, begin = self.shards[-1], time.monotonic()
        if title not in shard.checks:
            shard.checks.append(title)
        try:
            action(shard)
            return True
        except Failed as error:
            shard.failed.append(f"{title}: {error}")
            return False
        finally:
            shard.seconds += time.monotonic() - begin
            self.save(with_passes=False)
            self.check_tree()  # or the passes are not this commit's
            self.save()

    def save(self, with_passes: bool = True) -> None:
        with self.file.with_suffix(".lock").open("w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            record = self.load()
            record.passed.setdefault(self.commit, {}).update(
                {title: names for title, names in self.done.items() if with_passes and self.wants(title)})
            record.shards = list({shard.id: shard for shard in record.shards + self.shards[self.first:]}.values())
            partial = self.file.with_suffix(".partial")
            partial.write_text(json.dumps(asdict(record)))
            partial.rename(self.file)

    def command(self, title: str, *words: str | Path) -> None:
        def run(shard: Shard) -> None:
            self.report.command(title, *words)
            shard.passed += 1
            self.done[title] = [title]

        if self.is_due(title):
            self.work(title, run)

    def tests(self, suite: Suite, choose: Callable[[list[Test]], list[Test]] = list) -> None:
        title = f"tests of {suite}"
        done = self.done.setdefault(title, [])
        chosen: list[Test] = []

        def prepare(_shard: Shard) -> None:
            suite.prepare(self.report)
            chosen.extend(choose(suite.tests()))
            if not chosen:
                raise Failed("there are none")

        if not self.is_due(title) or not self.work(title, prepare):
            return
        # Shuffled, so that one batch tells how long the next will take. Batches never shrink: one that overruns has
        # mostly waited for a single long test, and smaller ones would leave the CPUs idle more often.
        passed = set(done)
        left, size = shuffled([test for test in chosen if test.name not in passed], self.report.seed), FIRST_BATCH_TESTS
        while left:
            batch, left, begin = left[:size], left[size:], time.monotonic()
            earlier = len(self.report.results)
            self.work(title, lambda shard: self.run_batch(shard, suite, batch, done))
            seconds = time.monotonic() - begin
            if not suite.kernel:  # leave out the time for which the last tests ran alone
                seconds = sum(result.seconds for result in self.report.results[earlier:]) / suite.tests_at_once
            size = max(size, int(size * min(4, BATCH_S / max(1, seconds))))
        if {test.name for test in chosen} <= set(done):
            self.done[title] = [title]
            self.save()

    def run_batch(self, shard: Shard, suite: Suite, batch: list[Test], done: list[str]) -> None:
        results: list[Result] = []
        try:
            with self.report.step(f"{len(batch)} tests of {suite}"):
                suite.run(ctest.select(batch, suite.directory), results)
        finally:
            self.report.results += results
            shard.passed += sum(result.status == "passed" for result in results)
            shard.skipped += sum(result.status == "skipped" for result in results)
            shard.failed += [f"{result.name} ({suite})" for result in results if result.status == "failed"]
        done += [result.name for result in results if result.status != "failed"]  # not after a sanitizer's report
