#!/usr/bin/env python3
"""tidy.py [--batched] BUILD FILE...: runs clang-tidy for tools/lint, and prints the findings in the files given.

clang-tidy spends most of its time on the library headers that every file includes. So the files of one CMake target
are checked together, in a batch. A batch can only clear a file: whatever is reported comes from a run on one file.
Each file must also compile alone, unless --batched is given.
BUILD has a compile command for each source. The current directory is the top of the source tree.
"""

import json
import os
import re
import shlex
import subprocess
import sys
import tempfile
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

BATCH_FILES_MAX = 16
# The static analyzer leaves a function after this many steps. With its default of 225,000 it takes ten times as long.
ANALYZER_NODES_MAX = 20_000
# This check looks only at the main file, so it is made by the run that shows that a file compiles alone.
CHECK_OF_MAIN_FILE = "misc-unused-using-decls"
USING_DECLARATION = re.compile(rb"\busing\s+[\w:]+\s*[;,]")
# The static analyzer follows paths in included sources only if the main file has this in its name.
BATCH_PREFIX = "UnifiedSource"


@dataclass(frozen=True)
class Target:
    name: str
    flags: tuple[str, ...]


@dataclass
class Outcome:
    compiled: bool
    report: str  # the compiler's errors, or else the findings
    faulty: set[Path]  # the files with findings


def read_targets(build: Path) -> dict[Path, Target]:
    """Returns the first target that compiles each source."""
    targets: dict[Path, Target] = {}
    for entry in json.loads((build / "compile_commands.json").read_text()):
        words = shlex.split(entry["command"])
        output = words.index("-o")
        target = Target(words[output + 1].partition(".dir/")[0], tuple(words[1:output]))
        targets.setdefault(Path(entry["file"]).resolve(), target)
    return targets


def includes(source: Path, header: Path) -> bool:
    return f'#include "{header.relative_to(Path.cwd())}"' in source.read_text(errors="replace")


class Tidy:
    def __init__(self, build: Path, files: list[Path]) -> None:
        self.build = build
        self.files = files
        self.targets = read_targets(build)

    def batches(self) -> list[list[Path]]:
        """Returns the files to compile, largest batch first. A header is left to a source that includes it."""
        sources = [file for file in self.files if file.suffix != ".h"]
        groups: dict[Target | Path, list[Path]] = defaultdict(list)
        for file in sorted(self.files):
            if file.suffix != ".h" or not any(includes(source, file) for source in sources):
                target = self.target_of(file)
                groups[target if target and file.suffix != ".c" else file].append(file)
        batches = []
        for group in groups.values():
            count = -(-len(group) // BATCH_FILES_MAX)
            batches += [group[len(group) * i // count:len(group) * (i + 1) // count] for i in range(count)]
        return sorted(batches, key=len, reverse=True)

    def target_of(self, file: Path) -> Target | None:
        """A header belongs to the target of a source beside it."""
        if file.suffix != ".h":
            return self.targets.get(file)
        beside = (target for source, target in self.targets.items()
                  if source.parent == file.parent and source.suffix == ".cc" and not source.stem.endswith("main"))
        return next(beside, None)

    def run(self, *arguments: str | Path) -> Outcome:
        analyzer = ["-Xclang", "-analyzer-config", "-Xclang", f"max-nodes={ANALYZER_NODES_MAX}"]
        header_filter = "|".join(re.sub(r"[^\w-]", ".", file.name) + "$" for file in self.files)
        run = subprocess.run(["clang-tidy", "--quiet", f"--header-filter={header_filter}",
                              *(f"--extra-arg={word}" for word in ["-Wthread-safety", *analyzer]), *arguments],
                             stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace")
        if run.returncode != 0:
            return Outcome(False, run.stdout, set())
        # The header filter is not enough: it lets a finding in any header pass if one of its notes is in the source.
        outcome = Outcome(True, "", set())
        shown = False
        for line in run.stdout.splitlines(keepends=True):
            if finding := re.match(r"([^:]+):\d+:\d+: warning: ", line):
                file = Path(finding[1]).resolve()
                if shown := file in self.files:
                    outcome.faulty.add(file)
            if shown:
                outcome.report += line
        return outcome

    def check_file(self, file: Path, is_cleared: bool) -> str:
        options = [f"--checks=-*,{CHECK_OF_MAIN_FILE}"] if is_cleared else []
        outcome = self.run("-p", self.build, *options, file)
        return outcome.report if outcome.compiled else f"{outcome.report}lint: clang-tidy could not compile {file}\n"

    def run_together(self, files: list[Path]) -> Outcome:
        target = self.target_of(files[0])
        assert target
        # clang-tidy takes the .clang-tidy nearest to the main file. That has to be the one of the files.
        configured = next(folder for folder in files[0].parents if (folder / ".clang-tidy").exists())
        with tempfile.TemporaryDirectory(dir=self.build) as folder:
            Path(folder, ".clang-tidy").symlink_to(configured / ".clang-tidy")
            batch = Path(folder, f"{BATCH_PREFIX}.cc")
            batch.write_text("".join(f'#include "{file}"\n' for file in files))
            return self.run(batch, "--", *target.flags)

    def cleared(self, files: list[Path]) -> set[Path]:
        """Returns those of the files that a batch shows to be without findings."""
        if len(files) < 2:
            return set()
        outcome = self.run_together(files)
        if not outcome.compiled:  # file-local names may clash
            return self.cleared(files[:len(files) // 2]) | self.cleared(files[len(files) // 2:])
        return {file for file in files if not any(file == other or includes(file, other) for other in outcome.faulty)}

    def check(self, is_batched: bool) -> bool:
        """Prints what is found. Returns whether that is nothing."""
        batches = self.batches()
        clean = True
        with ThreadPoolExecutor(len(os.sched_getaffinity(0))) as pool:
            cleared = {file for files in pool.map(self.cleared, batches) for file in files}
            runs = [pool.submit(self.check_file, file, file in cleared) for batch in batches for file in batch
                    if not is_batched or file not in cleared or USING_DECLARATION.search(file.read_bytes())]
            for run in runs:
                print(run.result(), end="", flush=True)
                clean = clean and not run.result()
        return clean


if __name__ == "__main__":
    paths = [Path(argument).resolve() for argument in sys.argv[1:] if argument != "--batched"]
    if len(paths) < 2:
        sys.exit(__doc__)
    sys.exit(0 if Tidy(paths[0], paths[1:]).check("--batched" in sys.argv) else 1)
