#!/usr/bin/python3 -B
"""The parts of tools/test on a toy project of ctest: samples, transports, pardons, sanitizers' reports, and shards."""

import contextlib
import fcntl
import io
import os
import signal
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path
from unittest import mock

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "tools"))
from testing import ctest, full, machine, sample, shards, suite  # noqa: E402
from testing.__main__ import parse_arguments, run_selection  # noqa: E402
from testing.ctest import Failed  # noqa: E402
from testing.report import Report  # noqa: E402

# toy NAME CONDITION ACTION: counts its runs, and runs ACTION if CONDITION holds for the number n of the run.
TOY = r"""#!/bin/bash
cd "$(dirname "$0")"
echo >>"runs/$1"
n=$(wc -l <"runs/$1")
late() { printf 'a.cc:1: Failure\nValue of: %s\n  Actual: false\nExpected: true\n' "${1-eventually([&] { f(); \})}"; }
wrong() { printf 'a.cc:2: Failure\nExpected equality of these values:\n  read()\n  "text"\n'; }
end() { printf '[  FAILED  ] A.B\n\n 1 FAILED TEST\n'; exit 1; }
report() { log=${TSAN_OPTIONS##*log_path=}; echo "data race" >"${log//\'/}.voldbrick.$$"; }
! (($2)) || eval "$3"
"""


class Toy(unittest.TestCase):
    def setUp(self):
        self.work = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.enterContext(mock.patch.object(suite, "compile_targets"))
        self.switch = self.work / "switch"
        self.switch.write_text("N\n")
        self.enterContext(mock.patch.object(suite.fuse_uring, "SWITCH", self.switch))
        (self.work / "toy").write_text(TOY)
        (self.work / "toy").chmod(0o755)
        self.suite = suite.Suite("toy", self.work)

    def project(self, **tests):
        subprocess.run(["rm", "-rf", self.work / "runs"], check=True)
        (self.work / "runs").mkdir()
        (self.work / "CTestTestfile.cmake").write_text("".join(
            f'add_test({name} {self.work}/toy {name} "{when}" [=[{action.replace(";", " &&")}]=])\n'
            f"set_tests_properties({name} PROPERTIES SKIP_RETURN_CODE 77 TIMEOUT {1 if name == 'hangs' else 60}\n"
            f"  LABELS {name.partition('.')[0]})\n"
            for name, (when, action) in tests.items()))
        self.report = Report(4711)

    def runs(self):
        return {file.name: len(file.read_text()) for file in (self.work / "runs").iterdir()}

    def passes(self, may_pardon=True):
        try:
            self.suite.check(self.report, [], may_pardon)
            return True
        except Failed:
            return False


SOUND = ("0", "true")


class Selection(Toy):
    def test_sample_of_one_program(self):
        self.project(**{name: SOUND for name in ("unit_tests.a", "mount_tests.b", "mount_tests.c", "mount_tests.d")})
        (self.work / "samples").write_text("sample some\nall any [ac]$\n")
        with mock.patch.object(sample, "read_samples", return_value=sample.read_samples(self.work / "samples")):
            options = parse_arguments(["--sample=some", "--target=mount_tests", f"--build={self.work}"])
            run_selection(options, self.report)
        self.assertEqual(self.runs(), {"mount_tests.c": 1})

    def test_machine_without_fuse_runs_the_rest_and_says_so(self):
        self.project(**{name: SOUND for name in ("unit_tests.a", "mount_tests.b", "managed_tests.c")})
        lack = machine.Lack("without-fuse", "Load the module.")
        run_selection(parse_arguments(["--quick", f"--build={self.work}"]), self.report, lack)
        self.assertEqual(self.runs(), {"unit_tests.a": 1})
        self.assertRegex(str(self.report), "(?s)LEFT OUT: 2 of 3 tests.*mount_tests.*Load the module.$")
        with self.assertRaisesRegex(Failed, "none of these"):
            run_selection(parse_arguments(["--target=mount_tests", f"--build={self.work}"]), self.report, lack)


class Transports(Toy):
    def watchers(self, *names, then="true"):
        """Makes a project whose tests note what the kernel's switch is while they run."""
        self.project(**{name: ("1", f"cp switch seen.{name}; {then}") for name in names})

    def check(self, *options):
        """Returns what the runner has printed."""
        with contextlib.redirect_stdout(io.StringIO()) as said:
            self.suite.check(self.report, list(options), False)
        return said.getvalue()

    def seen(self):
        return {file.name.removeprefix("seen."): file.read_text().strip() for file in self.work.glob("seen.*")}

    def test_switch_is_on_only_for_the_io_uring_tests_and_is_restored(self):
        for before in "NY":
            self.switch.write_text(f"{before}\n")
            self.watchers("io_uring.a", "mount.b", "io_uring.c", "slow.d", "mount.e")
            said = self.check("-LE", "slow", "-E", "c$", "--repeat", "until-fail:2")
            self.assertEqual(self.seen(), {"io_uring.a": "Y", "mount.b": "N", "mount.e": "N"})
            self.assertEqual(set(self.runs().values()), {2})
            self.assertEqual(self.switch.read_text(), f"{before}\n")
            self.assertEqual(said.count(f"echo {before} > {self.switch}"), 1)

    def test_sample_with_both_transports(self):
        self.watchers("mount.a", "io_uring.b", "mount.c", "io_uring.d")
        self.check(*ctest.select(self.suite.tests()[2:], self.work))
        self.assertEqual(self.seen(), {"mount.c": "N", "io_uring.d": "Y"})

    def test_other_tests_leave_the_switch_alone(self):
        self.watchers("io_uring.a", "mount.b", "drops_caches.c")
        os.utime(self.switch, (0, 0))
        self.assertNotIn("machine", self.check("-R", "mount"))
        self.assertRegex(self.check("-R", "drops"), "caches of the whole machine.*drops_caches.c")
        self.assertEqual(self.switch.stat().st_mtime, 0)

    def test_kernel_without_the_switch(self):
        self.switch.unlink()
        self.project(**{"io_uring.a": ("1", "exit 77"), "mount.b": SOUND})
        self.assertNotIn("machine", self.check())
        self.assertIn("1 passed, 0 failed, 1 skipped", str(self.report))

    def test_failures_of_both_runs_are_reported_and_can_be_run_again(self):
        bad = ("n == 1", "wrong; end")
        self.project(**{"mount.a": SOUND, "io_uring.b": bad, "mount.c": bad, "io_uring.d": SOUND})
        with self.assertRaisesRegex(Failed, "2 test"):
            self.check()
        self.report = Report(1)
        self.check("--rerun-failed")
        self.assertEqual(self.runs(), {"mount.a": 1, "io_uring.b": 2, "mount.c": 2, "io_uring.d": 1})

    def test_signal_restores_the_switch(self):
        for number, usual in ((signal.SIGINT, signal.default_int_handler), (signal.SIGTERM, signal.SIG_DFL),
                              (signal.SIGHUP, signal.SIG_DFL)):
            self.addCleanup(signal.signal, number, signal.signal(number, usual))
            self.watchers("io_uring.a", then=f"kill -{number:d} {os.getpid()}")
            with self.assertRaises((KeyboardInterrupt, SystemExit)):
                self.check()
            self.assertEqual((self.seen(), self.switch.read_text()), ({"io_uring.a": "Y"}, "N\n"))
            self.assertEqual(signal.getsignal(number), usual)

    def test_another_run_is_locked_out_only_while_the_switch_is_changed(self):
        with self.switch.open() as other:
            with suite.fuse_uring.switched(True), self.assertRaises(BlockingIOError):
                fcntl.flock(other, fcntl.LOCK_EX | fcntl.LOCK_NB)
            with suite.fuse_uring.switched(False):
                fcntl.flock(other, fcntl.LOCK_EX | fcntl.LOCK_NB)


class Pardon(Toy):
    def test_missed_deadline_is_pardoned_and_named(self):
        for wait in ("", "'set.await_idle()'", "'test::in_time(took, 4s)'", "'wait_until(5, is_up)'"):
            self.project(sound=SOUND, slow=("n == 1", f"late {wait}; late; end"))
            self.assertTrue(self.passes())
            self.assertEqual(self.runs(), {"sound": 1, "slow": 11})
            self.assertIn("FLAKY  slow", str(self.report))

    def test_only_on_request(self):
        self.project(slow=("n == 1", "late; end"))
        self.assertFalse(self.passes(may_pardon=False))
        self.assertEqual(self.runs(), {"slow": 1})

    def test_nothing_else_is_run_again(self):
        for action in ("wrong; end", "late; wrong; end", "late 'is_equal(a, b)'; end", "late; kill -SEGV $$", "exit 1",
                       "late 'same(await_idle())'; end", "late; report; end", "report",
                       "late; echo process 7 has crashed; end", "late; echo ERROR: AddressSanitizer; end"):
            with self.subTest(action):
                self.project(bad=("n == 1", action), slow=("n == 1", "late; end"))
                self.assertFalse(self.passes())
                self.assertEqual(self.runs(), {"bad": 1, "slow": 1})

    def test_hang_is_not_run_again(self):
        self.project(hangs=("n == 1", "late; exec tail -f /dev/null"))
        self.assertFalse(self.passes())
        self.assertEqual(self.runs(), {"hangs": 1})

    def test_every_rerun_must_pass(self):
        for again in ("late; end", "report", "exit 77"):
            self.project(racy=("n % 10 == 1", f"if ((n == 1))\nthen late; end\nelse {again}\nfi"))
            self.assertFalse(self.passes())
            self.assertEqual(self.runs(), {"racy": 11})
            self.assertIn("FAILED  racy", str(self.report))

    def test_too_many(self):
        self.project(**{name: ("n == 1", "late; end") for name in "abcdef"})
        self.assertFalse(self.passes())
        self.assertEqual(set(self.runs().values()), {1})

    def test_skips_are_counted_and_a_missing_program_is_none(self):
        self.project(sound=SOUND, lacks=("1", "echo no IPv6; exit 77"))
        self.assertTrue(self.passes())
        self.assertRegex(str(self.report), "1 passed, 0 failed, 1 skipped\n +1  skipped: no IPv6")
        (self.work / "toy").unlink()
        self.report = Report(1)
        self.assertFalse(self.passes())
        self.assertIn("0 passed, 2 failed, 0 skipped", str(self.report))

    def test_no_test_is_a_failure(self):
        self.project()
        self.assertFalse(self.passes())


class Sample(Toy):
    def draw(self, text, seed):
        (self.work / "samples.txt").write_text("sample one\n" + text)
        return sample.draw(sample.read_samples(self.work / "samples.txt")["one"], self.suite.tests(), seed)

    def test_seed_decides_and_just_those_run(self):
        self.project(**{f"{kind}{number}": SOUND for kind in "abc" for number in range(10)})
        rules = "0 any a0\n2 any ^a  # a comment\nall quick ^b\n"
        draws = [{test.name for test in self.draw(rules, seed)} for seed in (1, 1, 2)]
        self.assertEqual(draws[0], draws[1])
        self.assertNotEqual(draws[0], draws[2])
        self.assertEqual(sorted(name[0] for name in draws[0]), ["a"] * 2 + ["b"] * 10)
        self.suite.check(self.report, ctest.select(self.draw(rules, 1), self.work), False)
        self.assertEqual(set(self.runs()), draws[0] - {"a0"})

    def test_each_draws_one_variant_of_every_test(self):
        names = [f"p.{suite}.{test}/{variant}" for suite in ("A/S", "B/S") for test in "ab" for variant in "012"]
        self.project(**dict.fromkeys([*names, "p.S.a", "p.S.b"], SOUND))
        draws = [sorted(test.name for test in self.draw("each any .", seed)) for seed in range(20)]
        for drawn in draws:
            self.assertEqual([name.rstrip("012") for name in drawn],
                             ["p.A/S.a/", "p.A/S.b/", "p.B/S.a/", "p.B/S.b/", "p.S.a", "p.S.b"])
        self.assertLessEqual(set(names), set().union(*draws))

    def test_no_seed_leaves_out_a_test_that_has_failed(self):
        tests = [ctest.Test(number, f"t{number}", [], {}) for number in range(40)]
        (self.work / "samples.txt").write_text("sample failed\nall any ^t(7|25)$\n"
                                               "sample default\n0 any t7\n2 any .\n"
                                               "sample other\n0 any t7\n2 any .\n")
        samples = sample.read_samples(self.work / "samples.txt")
        for seed in range(50):
            drawn = {test.name for test in sample.draw(samples["other"], tests, seed)}
            for name, failed in (("default", {"t7", "t25"}), ("other", {"t25"})):
                self.assertCountEqual([test.name for test in sample.choose(samples, name, tests, seed)], drawn | failed)
        with self.assertRaisesRegex(Failed, "samples.txt:2: no test"):
            sample.choose(samples, "default", [tests[0]], 1)

    def test_bad_lines_are_refused(self):
        self.project(a=SOUND)
        for text in ("1 any renamed", "1 slow a", "-1 any a", "1 any (", "1 a"):
            with self.assertRaisesRegex(Failed, "samples.txt:2: "):
                self.draw(text, 1)


class Shards(Toy):
    def resume(self, count_max=None, commit="1234567", **more):
        run = shards.Shards(self.work / "progress.json", self.report, commit, count_max, **more)
        run.tests(self.suite)
        run.command("a command", self.work / "toy", "command", "0", "")
        return run

    def test_resumes_and_repeats_only_what_has_failed(self):
        self.project(bad=("n == 1", "wrong; end"), **{f"t{number}": SOUND for number in range(30)})
        with mock.patch.object(shards, "SHARD_S", 0), self.assertRaises(shards.OutOfShards):
            self.resume(count_max=2)  # the build, and one batch
        self.assertEqual(len(self.runs()), shards.FIRST_BATCH_TESTS)
        self.resume()
        last = self.resume()
        self.assertTrue(last.has_failed())
        self.assertEqual({name: runs for name, runs in self.runs().items() if runs != 1}, {"bad": 2})
        self.assertEqual(len(self.runs()), 32)
        self.assertIn("FAILED  bad", str(last))

    def test_restart_keeps_a_failure_and_another_commit_runs_all(self):
        self.project(bad=("n == 1", "wrong; end"), sound=SOUND)
        self.resume().forget_passes()
        self.assertTrue(self.resume().has_failed())
        mended = self.resume(commit="89abcde")
        self.assertFalse(mended.has_failed())
        self.assertRegex(str(mended), "at 1234567.*\n  FAILED  bad")
        self.assertTrue(self.resume().has_failed())
        self.assertEqual(self.runs(), {"bad": 3, "sound": 3, "command": 3})

    def test_only_failures_count_while_the_tree_changes(self):
        def check_tree():
            if self.runs():
                raise Failed("changed")

        self.project(a=SOUND, bad=("n == 1", "wrong; end"))
        with self.assertRaisesRegex(Failed, "changed"):
            self.resume(check_tree=check_tree)
        self.assertTrue(self.resume().has_failed())
        self.assertEqual(self.runs(), {"a": 2, "bad": 2, "command": 1})

    def test_failure_outlives_ctrl_c(self):
        self.addCleanup(signal.signal, signal.SIGINT, signal.signal(signal.SIGINT, signal.default_int_handler))
        interrupt = f"until grep -qF '*Failed' ctest.log*\ndo :\ndone\nkill -INT {os.getpid()}; kill $PPID"
        self.project(bad=("n == 1", "wrong; end"), interrupts=("n == 1", interrupt))
        with self.assertRaises(KeyboardInterrupt):
            self.resume()
        self.assertIn("FAILED  bad", str(self.resume()))

    def test_plan_has_the_manuals_hours_and_known_samples(self):
        hours = round(sum(check.minutes for check in full.PLAN) / 60)
        self.assertIn(f"about {hours} hours in all", (suite.SOURCE / "docs/testing.md").read_text())
        self.assertLessEqual({check.sample for check in full.PLAN if isinstance(check, full.Tests)},
                             set(sample.read_samples(suite.SOURCE / "tests/samples.txt")))

    def test_failure_stops_nothing(self):
        for action in ("wrong; end", "report"):
            (self.work / "progress.json").unlink(missing_ok=True)
            self.project(bad=("1", action))
            self.assertTrue(self.resume().has_failed())
            self.assertTrue(self.resume().has_failed())
            self.assertEqual(self.runs(), {"bad": 2, "command": 1})

    def test_two_runs_of_different_checks_share_the_progress(self):
        self.project(a=SOUND)
        titles = ["a command", f"tests of {self.suite}"]
        runs = [shards.Shards(self.work / "progress.json", self.report, "1234567", None, own.__eq__) for own in titles]
        for run, other in zip(runs, reversed(titles)):
            run.tests(self.suite)
            run.command("a command", self.work / "toy", "command", "0", "")
            self.assertEqual(run.left_out, [other])
        self.assertEqual([shard.checks for shard in self.resume().shards], [[title] for title in titles])
        self.assertEqual(self.runs(), {"a": 1, "command": 1})

    def test_damaged_progress_is_refused(self):
        self.project(a=SOUND)
        (self.work / "progress.json").write_text("{")
        with self.assertRaisesRegex(Failed, "is damaged"):
            self.resume()


if __name__ == "__main__":
    os.dup2(os.open(os.devnull, os.O_WRONLY), 1)  # the toy's failures; unittest writes to standard error
    unittest.main()
