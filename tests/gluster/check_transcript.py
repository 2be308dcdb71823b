#!/usr/bin/env -S python3 -B
"""check_transcript.py BUILD FILE [--glusterfs|--record]: voldfs's `gluster` answers as the transcript FILE says.

With --glusterfs, GlusterFS itself must answer so. With --record, its answers are written to the file.

  $ COMMAND      runs on node1; `g` is `gluster --mode=script`. The indented lines are its answer.
  until COMMAND  is repeated until it succeeds
  kill node2     kills the management daemon there

Text is compared byte by byte. XML is compared by its elements, their order, their attributes and their values.
What differs from run to run becomes "#", and keeps its column.
"""

import difflib
import itertools
import re
import sys
from pathlib import Path
from xml.etree import ElementTree

import nodes

DECLARATION = '<?xml version="1.0" encoding="UTF-8" standalone="yes"?>\n'
UUID = r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}"

# What only one of the two prints. docs/glusterfs.md lists it.
PRESET_OPTIONS = "storage.fips-mode-rchecksum|transport.address-family|nfs.disable|" \
                 "cluster.granular-entry-heal|performance.client-io-threads|cluster.self-heal-daemon"
OMITTED_LINES = rf"voldfs: |Welcome to gluster|({PRESET_OPTIONS}): | *(Block Size|No. of Reads|No. of Writes):"

MEASURED_FIELDS = "TCP Port|Pid|File System|Device|Mount Options|Inode Size|Disk Space Free|Total Disk Space|" \
                  "Inode Count|Free Inodes"
MEASURED_NUMBERS = set("""port tcp pid sizeTotal sizeFree blockSize inodesTotal inodesFree bytesRead bytesWrite hits
    avgLatency minLatency maxLatency duration totalRead totalWrite files size lookups skipped runtime optCount
    clientCount""".split())
MEASURED_TEXTS = {"node/device", "node/mntOptions", "node/fsName", "client/hostname", "fop/name"}
OF_SNAPSHOTS = r"((Created|Snap Volume Name|Brick PID|Data Percentage|LV Size) +: +)[\da-f].*"
MEASURED_TEXTS |= {"snapshot/createTime", "snapVolume/name", "brick/data_percentage", "brick/lvSize"}
REASONS = {"cliOutput/opErrno", "cliOutput/opErrstr", "cliOutput/output"}  # of failures; the text form compares them
FOP_ROW = r"[ \d]{7}\.\d\d( [ \d]{7,}\.\d\d ns){3} [ \d]{14} [ A-Z_]{11,}"
CLIENT_ROW = r"(?=\S+:\d+ ).{48}( [ \d]{14}\d){2} {10}100000"


def masked_line(line):
    if re.fullmatch(FOP_ROW, line) or re.fullmatch(CLIENT_ROW, line):
        return "# rows"
    if re.search(r"completed +\d+:\d\d:\d\d$", line):
        return re.sub(r" +\d[\w.:]*", lambda number: "#".rjust(len(number[0])), line)
    if process := re.fullmatch(r"(.{44})\d[ \d]{9}(0 +Y +)\d[ \d]{4,}", line):
        return f"{process[1]}{'#':10}{process[2]}#"
    line = re.sub(rf"^(({MEASURED_FIELDS}) +: )\S.{{19,}}", r"\1#", line)
    line = re.sub(OF_SNAPSHOTS, r"\1#", line)
    return re.sub(r"(Duration:|Data Read:|Data Written:|Clients connected :) \d+", r"\1 #", line)


def text_lines(text):
    lines = [masked_line(line) for line in text.splitlines() if not re.match(OMITTED_LINES, line)]
    for line, equals in itertools.groupby(lines):
        yield from [line] if line == "# rows" else equals
    if text and not text.endswith("\n"):
        yield "(no newline)"


def xml_lines(element, masked, parent=""):
    text = (element.text or "").strip()
    if text and f"{parent}/{element.tag}" in masked:
        text = "#"
    elif element.tag in MEASURED_NUMBERS:
        text = re.sub(r"\d+", "#", text)
    yield " ".join(filter(None, [element.tag, *map("=".join, element.items()), text and repr(text)]))
    previous = None
    for child in element:
        if child.tag in ("block", "inodeSize") or re.fullmatch(PRESET_OPTIONS, child.findtext("name", "")):
            continue
        lines = ["  " + line for line in xml_lines(child, masked, element.tag)]
        if lines != previous or child.tag not in ("fop", "client"):
            yield from lines
        previous = lines


def answer_lines(result):
    out = re.sub(r"port \d+", "port #", re.sub(UUID, "UUID", result.stdout))
    if out.startswith(DECLARATION):
        root = ElementTree.fromstring(out)
        yield from xml_lines(root, MEASURED_TEXTS | (REASONS if root.findtext("opRet") == "-1" else set()))
    else:
        yield from (f"|{line}|" for line in text_lines(out))
    yield from (f"stderr |{line}|" for line in text_lines(result.stderr))
    if result.returncode != 0:
        yield f"exit {result.returncode}"


def play(script, build):
    mount = "voldfs" if build else "mount -t glusterfs"
    with nodes.started(2, build) as (node1, node2):
        for line in script:
            yield line
            kind, _, command = line.partition(" ")
            if kind == "$":
                result = node1.run('set -o pipefail; g() { gluster --mode=script "$@"; }; ' + command)
                yield from ("    " + each for each in answer_lines(result))
            elif kind == "until":
                node1.until(command.replace("$MOUNT", mount))
            elif line == "kill node2":
                node2.kill_daemon()
            else:
                assert kind == "#", line


def main():
    if len(sys.argv) < 3 or sys.argv[3:] not in ([], ["--glusterfs"], ["--record"]):
        sys.exit(__doc__)
    build, transcript, *mode = sys.argv[1:]
    if mode:
        nodes.install("glusterfs-server")
    expected = Path(transcript).read_text().splitlines()
    actual = []
    try:
        actual.extend(play([line for line in expected if not line.startswith(" ")], None if mode else build))
    except AssertionError:
        print(*actual[-40:], sep="\n")
        raise
    if mode == ["--record"]:
        Path(transcript).write_text("\n".join(actual) + "\n")
    elif actual != expected:
        sys.exit("\n".join(difflib.unified_diff(expected, actual, transcript, "this run", lineterm="")))


main()
