"""The old and the new programs, and how they are built."""

import os
import shutil
from dataclasses import dataclass
from pathlib import Path

from harness.checks import Failed, run

PROGRAMS = ("voldmgmt", "voldbrick", "voldfs", "voldctl", "mount.voldfs", "voldcheck")
RELEASE_HEADERS = Path(__file__).resolve().parent / "release_headers"


@dataclass(frozen=True)
class Build:
    age: str  # "old" or "new"
    bin: Path
    is_first_release: bool  # which has no growth, TLS or replicas

    @property
    def version(self) -> tuple[int, ...]:
        return tuple(map(int, run(self.bin / "voldctl", "--version").split()[1].split(".")))

    @staticmethod
    def at(age: str, directory: Path) -> "Build":
        programs = directory.resolve() / "bin"
        if missing := [name for name in PROGRAMS if not os.access(programs / name, os.X_OK)]:
            raise Failed(f"{directory} is not a complete build: {programs} lacks {', '.join(missing)}")
        return Build(age, programs, "rotate-secret" not in run(programs / "voldctl", "volume", "--help"))


def build_programs(source: Path, directory: Path, *settings: str) -> Path:
    print(f"building the programs in {directory}", flush=True)
    if settings or not (directory / "build.ninja").exists():
        run("cmake", "--preset", "release", "-S", source, "-B", directory, *settings, timeout_s=None)
    jobs = str(len(os.sched_getaffinity(0)))
    run("cmake", "--build", directory, "--parallel", jobs, "--target", *PROGRAMS, timeout_s=None)
    return directory


def build_working_tree(source: Path) -> Path:
    return build_programs(source, source / "build/release")


def build_release(source: Path, commit: str) -> Path:
    """Builds `commit` of the clone at `source`, and returns the build directory. A later call reuses both."""
    try:
        name = run("git", "-C", source, "rev-parse", "--verify", "--end-of-options", f"{commit}^{{commit}}").strip()
    except Failed as error:
        raise Failed(f"the commit {commit} is not in the clone at {source}. Fetch it (in a shallow clone: "
                     f"git fetch --unshallow), or name a build of it with --old-build=DIR.\n{error}") from error
    cache = source / "build/released" / name[:7]
    if not (cache / "source").exists():
        partial, archive = cache / "source.partial", cache / "source.tar"
        if partial.exists():
            shutil.rmtree(partial)
        partial.mkdir(parents=True)
        run("git", "-C", source, "archive", f"--output={archive}", name)
        run("tar", "--extract", f"--file={archive}", f"--directory={partial}")
        archive.unlink()
        partial.rename(cache / "source")
    # A newer compiler may warn of code that can no longer be changed.
    return build_programs(cache / "source", cache / "build", "-DVOLDFS_TESTS=OFF", "-DVOLDFS_WERROR=OFF",
                          f"-DCMAKE_CXX_STANDARD_INCLUDE_DIRECTORIES={RELEASE_HEADERS}")
