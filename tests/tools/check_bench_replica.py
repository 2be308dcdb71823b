#!/usr/bin/env python3
"""Tests tools/bench --replica, --converged, --slow-disk, --snapshots, --mirror and --scale: goals, and short runs.
usage: check_bench_replica.py BUILD"""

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
from benchmark.converged.requests import Requests  # noqa: E402
from benchmark.mirror import rows as mirror_rows, table as mirror_table  # noqa: E402
from benchmark.mirror.site import Time  # noqa: E402
from benchmark.replica import rounds  # noqa: E402
from benchmark.scale import table as scale_table  # noqa: E402
from benchmark.slow_disk import table as slow_disk_table  # noqa: E402
from benchmark.snapshots import table as snapshots_table  # noqa: E402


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
        for words in ("--seat=all", "--converged --replica=3", "--converged --row=tar-x", "--rate=1gbit", "--sets=3",
                      "--converged --rate=200", "--converged --rate=0mbit", "--converged --sets=0", "--ethernet",
                      "--file-system=xfs", "--converged --file-system=zfs", "--converged --many=1"):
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

    def test_converged_limits_and_counts_the_ports_of_three_sets(self) -> None:
        with tempfile.NamedTemporaryFile() as output:
            done = bench("--converged", "--quick", "--rounds=1", "--settle=0", "--targets=voldfs", "--rate=100mbit",
                         "--sets=3", "--seat=primary", "--row=write-stream", f"--json={output.name}")
            self.assertEqual(done.returncode, 0, done.stderr)
            results = json.load(output)
        self.assertLess(results["converged"]["primary"]["write-stream"]["cells"]["voldfs"], 13)
        self.assertGreaterEqual(sum(results["ports"]["primary"]["write-stream"]["voldfs"]), 2)

    def test_a_change_is_two_round_trips_and_a_question_one(self) -> None:
        before = Requests(5, {"create": 5})
        opened = Requests(45, {"create": 15, "write": 10, "open": 10, "read": 10, "release": 10})
        self.assertEqual(opened.since(before, 10).round_trips(), 5)
        self.assertEqual(opened._replace(sent=55).since(before, 10).round_trips(), 6)

    def test_converged_counts_requests_over_ethernet_on_xfs(self) -> None:
        with tempfile.NamedTemporaryFile() as output:
            done = bench("--converged", "--quick", "--rounds=1", "--settle=0", "--targets=voldfs", "--seat=secondary",
                         "--ethernet", "--file-system=xfs", "--row=*-tree", "--row=append-log", "--row=php-session",
                         "--row=clone-image", f"--json={output.name}")
            self.assertEqual(done.returncode, 0, done.stderr)
            results = json.load(output)
        self.assertEqual(results["rounds"]["tcp"], "MTU 1,500 and cubic")
        self.assertGreater(results["converged"]["secondary"]["clone-image"]["cells"]["voldfs"], 0)
        counts = {row: targets["voldfs"]["cells"] for row, targets in results["requests"]["secondary"].items()}
        for row in ("rsync-tree", "cp-tree"):
            self.assertEqual(counts[row]["create"], 1, row)
            self.assertGreaterEqual(counts[row]["round trips"], 4, row)
        for row in ("append-log", "php-session"):
            self.assertGreaterEqual(counts[row]["requests"], 1, row)


class SlowDiskTest(unittest.TestCase):
    def test_a_shorter_return_is_an_advantage(self) -> None:
        cells, goals = slow_disk_table.line("blackout", {"voldfs": [5, 5, 21], "glusterfs": [10]})
        self.assertEqual((cells["advantage"], goals), (2, {"under 20": False}))
        self.assertEqual(slow_disk_table.line("create-cold", {"voldfs": [5], "glusterfs": [10]}).cells["advantage"], .5)
        self.assertEqual(slow_disk_table.line("write-4k-image-fsync", {"voldfs": [8], "glusterfs": [10]}).goals,
                         {"advantage 0.9": False})

    def test_bad_options_are_refused(self) -> None:
        for words in ("--converged", "--replica=3", "--row=tar-x", "--seat=all", "--quota", "--mgmt", "--scale"):
            self.assertEqual(bench("--slow-disk", words).returncode, 2, words)

    def test_syncs_wait_for_the_arm_and_the_set_returns(self) -> None:
        with tempfile.NamedTemporaryFile() as output:
            done = bench("--slow-disk", "--quick", "--settle=0", "--targets=voldfs", "--row=*-fsync", "--row=blackout",
                         f"--json={output.name}")
            self.assertEqual(done.returncode, 0, done.stderr)
            rows = json.load(output)["slow_disk"]
        self.assertLess(rows["write-4k-image-fsync"]["cells"]["voldfs"], 150)
        self.assertGreater(rows["blackout"]["cells"]["voldfs"], 0)


class SnapshotsTest(unittest.TestCase):
    def test_each_round_is_compared_by_itself(self) -> None:
        cells, goals = snapshots_table.line("remove", {"none": [10, 100, 20], "one": [4, 40, 20], "against": [5]})
        self.assertEqual([cells[key] for key in ("one/none", "many/one", "none/against")], [0.4, None, 2])
        self.assertEqual(goals, {"keeps 0.5": False})

    def test_only_shared_blocks_have_goals_for_first_changes(self) -> None:
        for row, goals in (("first-4k", {"keeps 0.6": True}), ("truncate", {"no data is copied": False})):
            rounds = {"none": [100], "one": [65_536]}
            self.assertEqual(snapshots_table.line(row, rounds, shares_blocks=True).goals, goals)
            self.assertEqual(snapshots_table.line(row, rounds).goals, {})

    def test_bad_options_are_refused(self) -> None:
        for words in ("--slow-disk", "--replica=3", "--row=tar-x", "--targets=glusterfs", "--names=0", "--rounds=0",
                      "--many=-1", "--ethernet"):
            self.assertEqual(bench("--snapshots", words).returncode, 2, words)

    def test_each_volume_runs_each_row(self) -> None:
        if not Path(BUILD, "bin/voldmgmt").exists():
            self.skipTest("the build has no management plane")
        with tempfile.NamedTemporaryFile() as output:
            done = bench("--snapshots", "--quick", "--rounds=1", "--names=60", "--settle=0", f"--json={output.name}")
            self.assertEqual(done.returncode, 0, done.stderr)
            results = json.load(output)
        self.assertEqual((len(results["snapshots"]), list(results["pauses_ms"])), (13, ["20", "60"]))
        for name, row in (results["snapshots"] | results["pauses_ms"]).items():
            self.assertGreater(min(row["cells"].values()), 0, name)


class MirrorTest(unittest.TestCase):
    def test_goals(self) -> None:
        def verdicts(row: str, **seconds: float) -> list[bool | None]:
            times = {name: [Time(value)] for name, value in seconds.items()}
            return list(mirror_table.line(row, times, mirror_rows.FULL).goals.values())

        self.assertEqual([verdicts("large", voldfs=seconds) for seconds in (53, 54)], [[True], [False]])
        self.assertEqual([verdicts("small", voldfs=seconds, rsync=10) for seconds in (10, 11)], [[True], [False]])
        self.assertEqual([verdicts("changes", voldfs=seconds, rsync=40) for seconds in (2, 3)], [[True], [False]])
        self.assertEqual(verdicts("changes", voldfs=2), [None])

    def test_bad_options_are_refused(self) -> None:
        for words in ("--snapshots", "--rtt=1ms", "--row=tar-x", "--targets=local", "--targets=glusterfs",
                      "--rounds=0"):
            self.assertEqual(bench("--mirror", words).returncode, 2, words)

    def test_the_mirror_runs_each_row(self) -> None:
        if not Path(BUILD, "bin/voldmgmt").exists():
            self.skipTest("the build has no management plane")
        with tempfile.NamedTemporaryFile() as output:
            done = bench("--mirror", "--quick", "--targets=voldfs", "--settle=0", f"--json={output.name}")
            self.assertEqual(done.returncode, 0, done.stderr)
            rows = json.load(output)["mirror"]
        self.assertEqual([row["cells"]["voldfs"] > 0 for row in rows.values()], [True] * 3)
        self.assertLess(rows["large"]["cells"]["of link"], 1)


class ScaleTest(unittest.TestCase):
    def test_nothing_may_grow_faster_than_the_files(self) -> None:
        def verdicts(values: dict[int, float], is_memory: bool = False) -> list[bool | None]:
            return list(scale_table.line(values, [100, 1000], is_memory).goals.values())

        self.assertEqual(verdicts({100: 2, 1000: 20}), [True])
        self.assertEqual(verdicts({100: 2, 1000: 21}), [False])
        self.assertEqual(verdicts({100: 2}), [None])
        self.assertEqual(verdicts({100: 50, 1000: 200}, is_memory=True), [True, False])

    def test_bad_options_are_refused(self) -> None:
        for words in ("--scale=0", "--scale=many", "--scale=100,", "--scale --quick", "--scale --targets=glusterfs"):
            self.assertEqual(bench(*words.split()).returncode, 2, words)

    def test_each_size_goes_through_each_phase(self) -> None:
        if not Path(BUILD, "bin/voldmgmt").exists():
            self.skipTest("the build has no management plane")
        with tempfile.NamedTemporaryFile() as output:
            done = bench("--scale=100,1000", "--settle=0", f"--json={output.name}")
            self.assertEqual(done.returncode, 0, done.stderr)
            rows = json.load(output)["scale"]
        self.assertEqual(len(rows), 15)
        for label, row in rows.items():
            self.assertGreater(min(row["cells"]["100"], row["cells"]["1,000"]), 0, label)


if __name__ == "__main__":
    unittest.main()
