#!/usr/bin/env python3
"""tools/bench works: every row prints a number, and nothing is left behind, also when it is killed. Never how fast it was.
usage: check_bench.py SOURCE BUILD rows|threads|ratios|given|profile|killed"""

import glob
import json
import os
import re
import shlex
import signal
import subprocess
import sys
import tempfile
import time
import xml.etree.ElementTree

DEADLINE_S = 120
SOURCE, BUILD = sys.argv[1], sys.argv[2]
sys.path.insert(0, f"{SOURCE}/tools")
sys.dont_write_bytecode = True
from benchmark.measure import Results, section_of  # noqa: E402
from benchmark.ratios import ROWS, TCP_ROWS  # noqa: E402
from benchmark.report import compared, text  # noqa: E402


def command(root, *more):
    return [f"{SOURCE}/tools/bench", "--quick", "--no-build", "--targets=local,voldfs", "--rounds=1", "--seconds=0.05", "--settle=0", f"--build={BUILD}", f"--root={root}", *more]


def loop_devices(root):
    """Those whose images lie there."""
    found = []
    for path in glob.glob("/sys/block/loop*/loop/backing_file"):
        try:
            with open(path, encoding="utf-8") as file:
                if file.read().startswith(os.path.realpath(root) + "/"):
                    found.append(path)
        except OSError:
            pass  # it went meanwhile
    return found


def processes_of(namespace):
    found = []
    for path in glob.glob("/proc/[0-9]*/ns/pid"):
        try:
            if os.readlink(path) == namespace:
                found.append(path)
        except OSError:
            pass
    return found


def expect_gone(what, find):
    deadline = time.monotonic() + DEADLINE_S
    while found := find():
        if time.monotonic() > deadline:
            sys.exit(f"{what} left behind: {found}")
        time.sleep(0.02)


def expect(what, have, want):
    if have != want:
        sys.exit(f"{what}: {have}, and not {want}")


def check_rows(root):
    subprocess.run(command(root, f"--json={root}/results.json"), check=True)
    with open(f"{root}/results.json", encoding="utf-8") as file:
        rows = {row["row"]: row for row in json.load(file)["rows"]}
    for row in ROWS:
        wanted = ["voldfs"] if "brick" in row else ["local", "voldfs"]
        for target in wanted:
            rate = rows.get(row, {"medians": {}})["medians"].get(target)
            if not rate or rate <= 0:
                sys.exit(f"{row}: no rate of {target}: {rows.get(row)}")
    texts = [element.text for element in xml.etree.ElementTree.parse(f"{root}/results.svg").iter() if element.tag.endswith("text")]
    missing = [row for row in ROWS if row not in texts and "local" in rows[row]["medians"]]
    if missing:
        sys.exit(f"the plot does not have {missing}")
    os.unlink(f"{root}/results.json")
    os.unlink(f"{root}/results.svg")
    check_against(root)


def check_against(root):
    """The other build is this one behind scripts that note each call."""
    with tempfile.TemporaryDirectory(dir=root) as other:
        os.mkdir(f"{other}/bin")
        for program in ("voldbrick", "voldfs", "voldctl", "mount.voldfs"):
            with open(f"{other}/bin/{program}", "w", encoding="utf-8") as file:
                real = shlex.quote(os.path.abspath(f"{BUILD}/bin/{program}"))
                file.write(f'#!/bin/sh\necho {program} "$@" >>{other}/calls\nexec {real} "$@"\n')
            os.chmod(file.name, 0o755)
        alone, beside, path = "sequential write, 1 MiB", "append beside another mount's append", f"{other}/results.json"
        base = [word for word in command(root, f"--against={other}", f"--json={path}") if not word.startswith("--targets")]
        done = subprocess.run([*base, f"--row={alone}", "--row=append*"], check=True, capture_output=True, text=True)
        order = re.findall(r"round 1 of 1: (\w+), 1 thread\(s\), (.*)", done.stderr)
        expect("order", order, [("data", "voldfs, against"), ("shared", "voldfs"), ("shared", "against")])
        with open(f"{other}/calls", encoding="utf-8") as file:
            calls = file.read().splitlines()
        expect("programs of the other build", {call.split()[0] for call in calls}, {"voldctl", "voldbrick", "mount.voldfs"})
        expect("its calls for another volume", [call for call in calls if "/against.json" not in call], [])

        subprocess.run([*base, "--row=append*", f"--add-to={path}"], check=True)
        with open(path, encoding="utf-8") as file:
            written = json.load(file)
        medians = {row["row"]: row["medians"] for row in written["rows"]}
        expect("rows", set(medians), {alone, beside})
        for part, name, rounds in (("rows", alone, 1), ("beside_another_mount", beside, 2)):
            have = [(row["row"], row["this"], row["against"], len(row["ratios"])) for row in written["comparison"][part]]
            expect(part, have, [(name, medians[name]["voldfs"], medians[name]["against"], rounds)])


def check_comparison():
    results = Results()
    rates = {"chmod": ((80, 400, 90), (100, 200, 300)), "mkdir": ((85,), (100,)), "rmdir": ((50,), ()),
             "create beside another mount's ls": ((10,), (100,))}
    for row, (this, against) in rates.items():
        for target, rounds in (("voldfs", this), ("against", against)):
            for rate in rounds:
                results.add(1, target, {"row": row, "unit": "ops/s", "rate": rate})
    expect("ratios", [(row["row"], row["ratio"]) for row in compared(results)["rows"]], [("mkdir", 0.85), ("chmod", 0.8)])
    expect("text", [re.sub(r" +", " ", line) for line in text(results).splitlines()[-9:]], [
        "compared with the other build unit this against ratio range",
        "mkdir ops/s 85.0 100 0.85 0.85 to 0.85",
        "chmod ops/s 90.0 200 0.80 0.30 to 2.00",
        "",
        "beside another mount unit this against ratio range",
        "create beside another mount's ls ops/s 10.0 100 0.10 0.10 to 0.10",
        "",
        "Rows below 0.85 of the other build: 1 of 2",
        " chmod: 0.800"])
    sections = [section_of(row) for row in ROWS]
    expect("sections", sections, ["names"] * 17 + ["data"] * 8 + ["shared"] * 6 + ["trees"] * 7)


def check_refusals(root):
    for arguments, sentence in (([f"--against={root}"], "needs a build directory"),
                                (["--targets=against"], "need --against"),
                                ([f"--against={BUILD}", "--targets=local"], "needs voldfs"),
                                ([f"--against={BUILD}", "--mgmt"], "neither with directories nor with --mgmt"),
                                (["--row=chmod", "--sections=data"], "no row matches 'chmod'")):
        done = subprocess.run(command(root, *arguments), check=False, capture_output=True, text=True)
        if done.returncode != 2 or sentence not in done.stderr:
            sys.exit(f"{arguments}: exit status {done.returncode}, and not 2 with {sentence!r}:\n{done.stderr}")


def check_threads(root):
    path = f"{root}/results.json"
    subprocess.run(command(root, "--targets=voldfs,voldfs-tcp", "--threads=4", "--sections=names,data", f"--json={path}"), check=True)
    results = Results.read(path)
    wanted = [("voldfs", "ls -l of 10,000, first time"), ("voldfs", "rmdir"), *(("voldfs-tcp", row) for row in TCP_ROWS if "in flight" not in row)]
    if missing := [(target, row) for target, row in wanted if not results.median(4, row, target)]:
        sys.exit(f"no rate with threads of {missing}")
    os.unlink(path)
    os.unlink(f"{root}/results.svg")


def check_ratios(root):
    results = Results()
    results.machine = {"cpus": 2, "fuse_over_io_uring": True}
    rates = {(1, "voldfs"): 100, (1, "glusterfs"): 10, (1, "floor-uring"): 250, (1, "floor"): 200, (1, "moosefs"): 50,
             (4, "voldfs"): 150, (4, "glusterfs"): 30}
    for (threads, target), rate in rates.items():
        results.add(threads, target, {"row": "chmod", "unit": "ops/s", "rate": rate, "busy_cpus": 1})
    tables = [re.sub(r" +", " ", part) for part in text(results).split("\n\n") if part.startswith("voldfs, times")]
    expect("tables", tables, [
        "voldfs, times glusterfs floor-uring moosefs\nchmod 10.00 0.40 2.00",
        "voldfs, times glusterfs 1 thread 4 threads voldfs gains could gain glusterfs gains\nchmod 10.00 5.00 1.50 2.00 3.00"])
    check_comparison()
    check_refusals(root)


def check_given(root):
    done = subprocess.run(command(root, "--sections=names", root), check=True, stdout=subprocess.PIPE, text=True)
    if not re.search(r"^chmod +ops/s +[1-9]", done.stdout, re.MULTILINE):
        sys.exit(f"no rate of {root} in:\n{done.stdout}")


def check_profile(root):
    done = subprocess.run(command(root, "--profile", "--sections=names"), check=True, stdout=subprocess.PIPE, text=True)
    costs = {cells[0]: cells[1:] for cells in (re.split(r"\s{2,}", line) for line in done.stdout.split("\n\n")[1].splitlines())}
    for row in ("create empty", "chmod", "rmdir"):
        if len(costs.get(row, [])) < 5 or not all(float(cost.replace(",", "")) > 0 for cost in costs[row][:5]):
            sys.exit(f"{row}: no costs of voldfs in:\n{done.stdout}")


def namespace_of_child(bench):
    """Of processes; None until it has one of its own."""
    with open(f"/proc/{bench.pid}/task/{bench.pid}/children", encoding="ascii") as file:
        children = file.read().split()
    namespaces = {os.readlink(f"/proc/{child}/ns/pid") for child in children} - {os.readlink("/proc/self/ns/pid")}
    return namespaces.pop() if namespaces else None


def check_killed(root):
    with subprocess.Popen(command(root, "--sections=names"), stderr=subprocess.PIPE, text=True) as bench:
        for line in bench.stderr:
            if "voldfs" in line and "round" in line:
                break
        else:
            sys.exit("it ended before it measured")
        namespace = namespace_of_child(bench)
        if not loop_devices(root) or len(processes_of(namespace)) < 4:
            sys.exit("its loop devices or processes were not found: this test sees nothing")
        bench.send_signal(signal.SIGKILL)
    expect_gone("processes", lambda: processes_of(namespace))


def main():
    with tempfile.TemporaryDirectory(prefix="check-bench-", dir="/var/tmp") as root:
        checks = {"rows": check_rows, "threads": check_threads, "ratios": check_ratios, "given": check_given, "profile": check_profile, "killed": check_killed}
        checks[sys.argv[3]](root)
        expect_gone("loop devices", lambda: loop_devices(root))
        if os.listdir(root):
            sys.exit(f"files left behind: {os.listdir(root)}")


main()
