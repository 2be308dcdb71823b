#!/usr/bin/env python3
"""Tests how tools/bench --rebalance checks files, counts moves and judges goals. It starts no volume."""

import os
import re
import sys
import tempfile
import threading
import unittest
from pathlib import Path

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "tools"))
from benchmark.rebalance import files, foreground, rows, table, target  # noqa: E402


class TreeTest(unittest.TestCase):
    def setUp(self):
        self.work = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.top = self.work / "a"
        self.tree = files.Tree(2, files.MIB + 5, 1)
        self.tree.write(self.top)
        self.tree.check(self.top)

    def test_check_changed_content_fails(self):
        path = self.top / "d0/f0"
        right = path.read_bytes()
        for wrong in (right[:-1], right + b"x", bytes(len(right)), (self.top / "d0/f1").read_bytes()):
            path.write_bytes(wrong)
            self.assertRaisesRegex(files.WrongResult, "content of d0/f0", self.tree.check, self.top)

    def test_check_missing_or_repeated_name_fails(self):
        os.unlink(self.top / "d0/f1")
        self.assertRaisesRegex(files.WrongResult, "d0/f1 is missing", self.tree.check, self.top)
        self.assertRaisesRegex(files.WrongResult, "one too many", files.expect_names, ["a", "a"], ["a"])

    def test_locate_second_copy_fails_unless_it_is_a_stub(self):
        other = self.work / "b"
        (other / "d0").mkdir(parents=True)
        (other / "d0/f0").touch()
        self.assertRaisesRegex(files.WrongResult, "2 bricks", files.locate, self.tree, [other, self.top])
        (other / "d0/f0").chmod(0o1000)
        self.assertEqual(files.locate(self.tree, [other, self.top]), [1, 1])


class FiguresTest(unittest.TestCase):
    def test_movement_between_old_bricks_exceeds_the_minimum(self):
        self.assertEqual(files.Movement.between([0, 0, 0, 1, 1, 1], [0, 1, 2, 0, 1, 2]), (4, 2))

    def test_status_is_completed_only_on_all_nodes(self):
        self.assertTrue(target.is_completed("failures status\n0 fix-layout completed"))
        self.assertFalse(target.is_completed("0 completed\n0 in progress"))
        self.assertFalse(target.is_completed("0 completed\n0 not started"))
        self.assertRaises(files.WrongResult, target.is_completed, "0 completed\n0 failed")

    def test_loop_error_of_a_step_is_raised(self):
        begun = threading.Event()

        def step(_):
            begun.set()
            raise OSError("lost")

        with self.assertRaisesRegex(OSError, "lost"), foreground.Loop(step).running():
            begun.wait(60)

    def test_table_judges_ratios_and_own_figures(self):
        def figures(rate, moved):
            return {line.key: 1 for line in table.LINES["small"]} | {
                "files_per_s": rate, "moved_percent_of_minimum": moved}

        results = {"small": {"voldfs": [figures(200, 100)], "glusterfs": [figures(100, 150)]}, "pause": {}}
        text = re.sub(" +", " ", table.text(results, rows.FULL))
        self.assertIn("files/s 200.0 100.0 2.00 ratio at least 3: MISSED", text)
        self.assertIn("minimum 100.0 150.0 0.67 at most 110: met", text)
        self.assertIn("ms - - - under 1000: not measured", text)


if __name__ == "__main__":
    unittest.main()
