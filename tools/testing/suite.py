"""The tests of one build, on this machine or in a guest: builds them, and runs some of them with ctest."""

import os
import shutil
import subprocess
from dataclasses import dataclass
from pathlib import Path

from benchmark import fuse_uring
from testing import ctest, guest, pardon
from testing.ctest import Failed, Result, Test
from testing.report import Report

SOURCE = Path(__file__).resolve().parents[2]
CPUS = len(os.sched_getaffinity(0))
GUEST_QUICK_S, GUEST_S = 1800, 6 * 3600
OUTPUT_KEPT_BYTES = 16 << 20  # of a failed test
SANITIZER_OPTIONS = {
    "ASAN_OPTIONS": "detect_stack_use_after_return=1:strict_string_checks=1",
    "LSAN_OPTIONS": f"suppressions={SOURCE}/tests/lsan.supp:print_suppressions=0",
    "UBSAN_OPTIONS": "print_stacktrace=1",
    "TSAN_OPTIONS": f"second_deadlock_stack=1:suppressions={SOURCE}/tests/tsan.supp",
}


def compile_targets(report: Report, preset: str, build: Path, targets: tuple[str, ...], is_strict: bool) -> None:
    report.command(f"configure {preset}", "cmake", "--preset", preset, "-B", build, "--log-level=WARNING",
                   *["-DVOLDFS_WERROR=ON"] * is_strict)
    report.command(f"build {preset}: {' '.join(targets)}",
                   "cmake", "--build", build, "--parallel", str(CPUS), "--target", *targets)


@dataclass(frozen=True)
class Suite:
    preset: str
    build: Path
    targets: tuple[str, ...] = ("all",)
    kernel: str | None = None
    is_quick: bool = False  # the guest gets the quick selection
    daemons: str | None = None  # the preset of voldbrick and voldfs, if it is another
    is_strict: bool = False  # warnings are errors
    is_serial: bool = False

    def __str__(self) -> str:
        return (self.preset + (f" with daemons of {self.daemons}" if self.daemons else "")
                + (f" under kernel {self.kernel}" if self.kernel else "")
                + (", one at a time" if self.is_serial else ""))

    @property
    def directory(self) -> Path:
        """Where ctest runs."""
        return self.build / f"kernel-{self.kernel}" if self.kernel else self.build

    @property
    def sanitizer_logs(self) -> Path:
        return self.directory / "sanitizer-reports"

    @property
    def tests_at_once(self) -> int:
        """Tests wait more than they compute, but not with the thread sanitizer. More at once would starve them."""
        if self.is_serial:
            return 1
        return CPUS + 1 if "tsan" in (self.preset, self.daemons) else CPUS * 3

    def prepare(self, report: Report) -> None:
        compile_targets(report, self.preset, self.build, self.targets, self.is_strict)
        if self.daemons:
            compile_targets(report, self.daemons, SOURCE / "build" / self.daemons, ("voldbrick", "voldfs"),
                            self.is_strict)
        if self.kernel:
            guest.write_tests(ctest.list_tests(self.build), SOURCE / "tests/kernels.txt", self.kernel, self.is_quick,
                              self.directory)

    def tests(self) -> list[Test]:
        return ctest.list_tests(self.directory)

    def environment(self) -> dict[str, str]:
        # A daemon's report must be seen even if its test passes, and even if the test then kills it.
        own = f"abort_on_error=1:log_exe_name=1:log_path='{self.sanitizer_logs}/report'"
        variables = {name: f"{os.environ.get(name, default)}:{own}" for name, default in SANITIZER_OPTIONS.items()}
        if self.daemons:
            variables["VOLDFS_TEST_DAEMONS"] = str(SOURCE / "build" / self.daemons / "bin")
        if self.daemons or self.preset == "tsan":
            variables["VOLDFS_TEST_TIME_SCALE"] = os.environ.get("VOLDFS_TEST_TIME_SCALE", "4")
        return os.environ | variables

    def command(self) -> list[str | Path]:
        # The thread sanitizer of GCC 12 and clang 14 does not start under the address space randomization of newer
        # kernels (vm.mmap_rnd_bits above 28).
        has_tsan = "tsan" in (self.preset, self.daemons)
        wrapper: list[str | Path] = ["setarch", "--addr-no-randomize"] if has_tsan else []
        if not self.kernel:
            return [*wrapper, "ctest", "--parallel", str(self.tests_at_once)]
        return [SOURCE / "tools/on-kernel", f"--timeout={GUEST_QUICK_S if self.is_quick else GUEST_S}",
                f"--read={self.build}", f"--write={self.directory}", self.kernel, *wrapper,
                "sh", "-c", 'exec ctest --parallel "$(($(nproc) > 1 ? $(nproc) + 1 : 1))" "$@"', "-"]

    def run(self, options: list[str], results: list[Result]) -> None:
        """Appends to `results`. Raises Failed for a sanitizer's report, or if ctest has not run to its end."""
        if self.sanitizer_logs.exists():
            shutil.rmtree(self.sanitizer_logs)
        self.sanitizer_logs.mkdir()
        self.sanitizer_logs.chmod(0o1777)  # tests act as other users
        try:
            if self.kernel:
                self.run_ctest(options, results)
            else:
                self.run_by_transport(options, results)
        finally:
            logs = sorted(self.sanitizer_logs.iterdir())
            for log in logs:
                print(f"--- {log.name}\n{log.read_text(errors='replace')}")
        if logs:
            raise Failed(f"sanitizers have reported on {len(logs)} process(es); see {self.sanitizer_logs}")

    def run_by_transport(self, options: list[str], results: list[Result]) -> None:
        """The kernel's switch for FUSE over io_uring holds for the whole machine. So the tests that need it on run
        apart from the others, and after them."""
        filters, other_options = ctest.split_filters(options)
        selected = ctest.list_tests(self.directory, *filters)
        if dropping := [test.name for test in selected if test.has_label("drops_caches")]:
            print(f"These tests empty the caches of the whole machine (vm.drop_caches): {', '.join(dropping)}")
        over_io_uring = {test.name for test in selected if test.has_label("io_uring")}
        others = {test.name for test in selected} - over_io_uring
        if not (over_io_uring and others):
            with fuse_uring.switched(bool(over_io_uring)):
                self.run_ctest(options, results)
            return
        tests = self.tests()
        failed_log = self.directory / "Testing/Temporary/LastTestsFailed.log"
        failures = ""
        for is_on, names in ((False, others), (True, over_io_uring)):
            failed_log.unlink(missing_ok=True)
            selection = ctest.select((test for test in tests if test.name in names), self.directory)
            with fuse_uring.switched(is_on):
                self.run_ctest(selection + other_options, results, prefix="io_uring-" * is_on)
            failures += failed_log.read_text() if failed_log.exists() else ""
        if failures:
            failed_log.write_text(failures)  # --rerun-failed finds those of both runs

    def run_ctest(self, options: list[str], results: list[Result], prefix: str = "") -> None:
        """`prefix` begins the names of the files that ctest writes."""
        junit, output = self.directory / f"{prefix}results.xml", self.directory / f"{prefix}ctest.log"
        for old in (*self.directory.glob(f"*{junit.name}"), *self.directory.glob(f"*{output.name}*")):
            old.unlink()
        words = [*self.command(), "--test-dir", self.directory, "--output-on-failure", "--no-tests=error",
                 "--output-junit", junit, "--output-log", output, "--test-output-size-failed", str(OUTPUT_KEPT_BYTES),
                 *options]
        try:
            status = subprocess.run(words, env=self.environment()).returncode
        finally:
            found = ctest.read_results(junit) if junit.exists() else ctest.read_failures(output)
            results += found
        if status != (ctest.TESTS_FAILED if any(result.status == "failed" for result in found) else 0):
            raise Failed(f"the tests have ended with status {status}")

    def passes(self, name: str) -> bool:
        results: list[Result] = []
        self.run(ctest.select((test for test in self.tests() if test.name == name), self.directory), results)
        return [result.status for result in results] == ["passed"]

    def check(self, report: Report, options: list[str], may_pardon: bool) -> None:
        """Raises Failed unless all tests pass or are pardoned."""
        with report.step(f"tests of {self}"):
            self.run(options, report.results)
            failures = [result for result in report.results if result.status == "failed"]
            if failures and may_pardon:
                report.pardons = pardon.judge(failures, self.passes)
            if failures and not report.pardons:
                raise Failed(f"{len(failures)} test(s) have failed")
