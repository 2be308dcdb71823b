#!/usr/bin/env python3
"""check_field_notes.py SOURCE BUILD: tools/benchmark/field-notes prints the transcript in field_notes.txt."""

import difflib
import re
import subprocess
import sys


def lines_of(text):
    """Without what differs from run to run: numbers, and the width of columns."""
    return [re.sub(r"\d+(\.\d+)?", "0", " ".join(line.split())) for line in text.splitlines() if line.strip()]


def main():
    source, build = sys.argv[1:]
    run = subprocess.run([f"{source}/tools/benchmark/field-notes", f"--build={build}"], check=True, stdout=subprocess.PIPE, text=True)
    said = lines_of(run.stdout.split("\n\n", 1)[1])  # behind the making of the cluster
    with open(f"{source}/tests/tools/field_notes.txt", encoding="utf-8") as file:
        shown = lines_of(file.read())
    # Three dots stand for lines that are left out.
    pattern = "\n".join(".*" if line == "..." else re.escape(line) for line in shown)
    if not re.fullmatch(pattern, "\n".join(said), re.DOTALL):
        sys.exit("\n".join(difflib.unified_diff(shown, said, "field_notes.txt", "tools/benchmark/field-notes", lineterm="")))


main()
