#!/usr/bin/env -S python3 -B
"""check_snapshots.py BUILD [--slow]: the commands of docs/snapshots.md, and `voldctl snapshot` on real nodes.

--slow runs the cases that wait for timeouts instead.
"""

import json
import re
import sys

import nodes

CTL = "voldctl -y snapshot "


def says(node, command, exit_code, sentence):
    result = node.run(command)
    assert result.returncode == exit_code and sentence in result.stderr, result


def answer(node, command, exit_code=0):
    result = node.run(CTL + command + " --json")
    assert result.returncode == exit_code, result
    return json.loads(result.stdout)


def refused(node, command, sentence, exit_code=1):
    error = answer(node, command, exit_code)["error"]
    assert sentence in error, (command, error)


def names(node, volume):
    return [each["name"] for each in answer(node, "list " + volume)["snapshots"]]


def is_turned_on(node, volume):
    return "features.snapshots" in node.output("voldctl volume map " + volume)


def kill_brick(node, path):
    node.output(f"kill -9 $(voldctl volume status | awk '$2 == \"{node.name}:{path}\" {{ print $5 }}')")


def check_refusals_change_nothing(node):
    for command, sentence in [
        ("create a/b vol", "letters, digits"),
        ("create '' vol", "1 to 255"),
        (f"create {'a' * 240} vol", "1 to 255"),
        ("create all vol no-timestamp", "another name"),
        ("create a none", "Volume none does not exist"),
        ("create a plain", "not started"),
        ("config vol keep daily", "24x1h"),
        ("config plain keep 2x1h", "not started"),
        ("delete none", "Snapshot none does not exist"),
        ("clone a b", "no clones"),
    ]:
        refused(node, command, sentence)
    for command in ("create a", "delete", "diff a", "restore a ''", "restore a home", "config vol keep"):
        refused(node, command, "", 2)
    assert not is_turned_on(node, "vol") and not is_turned_on(node, "plain")
    assert node.output(CTL + "list") == "No snapshots present\n"


def check_page(node):
    node.output("mkdir -p /mnt/home/ada && echo draft >/mnt/home/ada/report")
    commands = re.findall(r"^    (.+)", (nodes.SOURCE / "docs/snapshots.md").read_text(), re.MULTILINE)
    script = """set -ex
        voldctl() { echo y | command voldctl "$@"; }
        mount() { mount.voldfs "${@:3}"; }  # mount(8) finds only an installed helper
    """
    result = node.run(script + "\n".join(commands).replace("server1", node.name))
    print(result.stdout, result.stderr)
    assert result.returncode == 0 and "ends passthrough" in result.stderr and "ENOSPC" in result.stderr
    assert node.output("cat /mnt/home/ada/report; tar -xOf /srv/monday.tar ./home/ada/report") == "draft\n" * 2
    assert "monday" not in names(node, "vol")
    assert "24x1h,30x1d" in result.stdout and "- /home/ada/report" in result.stdout


def check_names_of_two_volumes(node):
    node.output(f"{CTL} create both vol no-timestamp && {CTL} create both plain no-timestamp")
    refused(node, "create both vol no-timestamp", "already exists")
    refused(node, "delete both", "plain@both, vol@both")
    refused(node, "diff plain@both vol@both", "one volume")
    for empty in ("delete volume ''", "delete @both"):
        refused(node, empty, "does not exist")
    refused(node, "create more vol", "at most 256")
    node.output("touch /mnt/later")
    assert answer(node, "restore vol@a")["undo"]
    assert len(answer(node, "delete volume vol")["snapshots"]) == 257


def main():
    with nodes.started(3, sys.argv[1]) as cluster:
        node = cluster[0]
        node.output("""set -e
            voldctl peer probe node2
            voldctl peer probe node3
            voldctl volume create vol replica 3 node{1,2,3}:/srv/vol force
            voldctl volume create plain node{1,2}:/srv/plain force
            voldctl volume start vol
            voldfs node1:/vol /mnt""")
        check_refusals_change_nothing(node)
        node.output("voldctl volume start plain")
        if "--slow" in sys.argv:
            check_first_snapshot_in_outages(node, cluster[1])
            check_dead_bricks(node, cluster[1])
            check_one_too_many(node)
            return
        check_page(node)
        check_names_of_two_volumes(node)
        for each in cluster:
            each.kill_daemon()
        check_without_management(node)


main()
