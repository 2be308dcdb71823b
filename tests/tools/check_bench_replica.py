#!/usr/bin/env python3
"""Tests tools/bench --replica and --converged: goals, and short runs. usage: check_bench_replica.py BUILD"""

import json
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

TOOLS = Path(__file__).resolve().parents[2] / "tools"
BUILD = sys.argv.pop(1)
sys.dont_write_bytecode = True
sys.path.insert(0, str(TOOLS))
from benchmark.replica import rounds  # noqa: E402


def verdicts(row: str, **values: list[float]) -> list[bool | None]:
    return list(rounds.line(row, values).goals.values())


def bench(*arguments: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([TOOLS / "bench", "--no-build", f"--build={BUILD}", *arguments],
                          capture_output=True, text=True, check=False)


class ReplicaTest(unittest.TestCase):
    def test_rates_must_be_high_and_costs_low(self) -> None:
        self.assertEqual(verdicts("create", voldfs=[30], glusterfs=[10]), [True])
        self.assertEqual(verdicts("create", voldfs=[30]), [None])
        self.assertEqual(verdicts("standstill", voldfs=[8], glusterfs=[42]), [True])
        self.assertEqual(verdicts("standstill", voldfs=[9], glusterfs=[42]), [False])
        self.assertEqual(verdicts("memory", voldfs=[50, 50, 161]), [False])

    def test_bad_options_are_refused(self) -> None:
        for words in ("--replica=2", "--sync-delay=1ms", "--replica=3 --sync-delay=5", "--replica=3 --targets=local"):
            self.assertEqual(bench(*words.split()).returncode, 2, words)

    def test_syncs_are_delayed_and_a_replica_heals(self) -> None:
        with tempfile.NamedTemporaryFile() as output:
            done = bench("--replica=3", "--sync-delay=50ms", "--quick", "--settle=0", "--targets=voldfs",
                         "--row=fsync-4k", "--row=heal-image", "--row=standstill", f"--json={output.name}")
            self.assertEqual(done.returncode, 0, done.stderr)
            rows = json.load(output)["replica"]
        self.assertLess(rows["fsync-4k"]["cells"]["voldfs"], 20)
        self.assertGreater(rows["standstill"]["cells"]["voldfs"], 1)

    def test_converged_measures_each_seat_behind_a_gigabit_port(self) -> None:
        for words in ("--seat=all", "--converged --replica=3", "--converged --row=tar-x"):
            self.assertEqual(bench(*words.split()).returncode, 2, words)
        with tempfile.NamedTemporaryFile() as output:
            done = bench("--converged", "--quick", "--rounds=1", "--settle=0", "--targets=voldfs", "--row=*-stream",
                         "--row=small-read-beside-writer", f"--json={output.name}")
            self.assertEqual(done.returncode, 0, done.stderr)
            seats = json.load(output)["converged"]
        self.assertEqual(list(seats), ["secondary", "primary", "all"])
        for rows in seats.values():
            self.assertLess(rows["write-stream"]["cells"]["voldfs"], 120)
            self.assertGreater(rows["read-stream"]["cells"]["voldfs CPU"], 0)


if __name__ == "__main__":
    unittest.main()
