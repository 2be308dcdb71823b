#!/usr/bin/env python3
"""Tests tools/bench --rtt: how it judges goals, and one short run. usage: check_bench_network.py BUILD"""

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
from benchmark.network import link, rounds, table  # noqa: E402


def verdicts(title, row, trips=0, wire=1000, rtt="0.5ms", **rates):
    figures = {name.replace("_", "-"): [{"rate": rate, "round_trips": trips}] for name, rate in rates.items()}
    results = rounds.Results({row: figures}, [0.5], [wire])
    return list(table.tables(results, link.duration(rtt))[title][row].goals.values())


def bench(*arguments):
    return subprocess.run([TOOLS / "bench", "--no-build", f"--build={BUILD}", *arguments],
                          capture_output=True, text=True, check=False)


class GoalTest(unittest.TestCase):
    def test_ratio_and_round_trips_are_judged_apart(self):
        self.assertEqual(verdicts("clear", "tar-x", trips=3.1, voldfs=30, glusterfs=10), [True, False])
        self.assertEqual(verdicts("clear", "tar-x", trips=3, voldfs=29, glusterfs=10, rtt="500us"), [False, True])
        self.assertEqual(verdicts("clear", "tar-x", trips=3, voldfs=29), [None, True])

    def test_the_slower_of_wire_and_disk_limits(self):
        for wire, disk, met in ((100, 500, True), (500, 100, True), (101, 101, False)):
            self.assertEqual(verdicts("clear", "read", wire=wire, disk=disk, voldfs=80, glusterfs=80), [met])

    def test_encrypted_is_held_against_both(self):
        self.assertEqual(verdicts("encrypted", "rm", voldfs=100, voldfs_tls=59, glusterfs_tls=50), [True, False])
        self.assertEqual(verdicts("encrypted", "rm", voldfs=100, voldfs_tls=60, glusterfs_tls=70), [False, True])

    def test_another_wire_has_no_goals(self):
        self.assertEqual(verdicts("clear", "rm", voldfs=1, glusterfs=1, rtt="5ms"), [])


class RunTest(unittest.TestCase):
    def test_bad_time_is_refused(self):
        for text in ("", "5", "-1ms", "2s"):
            done = bench(f"--rtt={text}")
            self.assertEqual(done.returncode, 2)
            self.assertIn("such as 0.5ms", done.stderr)

    def test_mount_is_across_the_wire(self):
        with tempfile.NamedTemporaryFile() as output:
            done = bench("--rtt=4ms", "--quick", "--rounds=1", "--settle=0", "--targets=voldfs", "--row=append",
                         f"--json={output.name}")
            self.assertEqual(done.returncode, 0, done.stderr)
            results = json.load(output)
        self.assertGreater(results["rounds"]["rtt_ms"][0], 2)
        self.assertGreater(results["network"]["clear"]["append"]["cells"]["trips"], 0)


if __name__ == "__main__":
    unittest.main()
