#!/usr/bin/env -S python3 -B
"""check_snapshots.py BUILD [--slow]: the commands of docs/snapshots.md, and `voldctl snapshot` on real nodes.

--slow runs the cases that wait for timeouts instead.
"""

import json
import re
import sys

import nodes

CTL = "voldctl -y snapshot "
FIRST_SNAPSHOT_NOTICES = (
    "This enables snapshots on the volume permanently; see `voldctl snapshot create --help`.",
    "Deleted or overwritten data keeps using disk space until the snapshots that contain it are deleted.",
)
FACTS_LEFT_TO_HELP = ("Mounts from before 0.4.0", "passthrough", "rebalance", "ENOSPC", "chmod", "snapshots.md")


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
        ("create all vol no-timestamp", 'cannot be named "all"'),
        ("create a none", "Volume none does not exist"),
        ("create a plain", "not started"),
        ("config vol keep daily", "24x1h"),
        ("config plain keep 2x1h", "not started"),
        ("delete none", "Snapshot none does not exist"),
        ("clone a b", "cannot clone a snapshot"),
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
    assert result.returncode == 0
    for notice in FIRST_SNAPSHOT_NOTICES:
        assert result.stderr.count(notice) == 1, notice
    help_text = " ".join(node.output("voldctl snapshot create --help").split())
    for fact in FACTS_LEFT_TO_HELP:
        assert fact in help_text and fact not in result.stderr, fact
    assert node.output("cat /mnt/home/ada/report; tar -xOf /srv/monday.tar ./home/ada/report") == "draft\n" * 2
    assert "monday" not in names(node, "vol")
    assert "24x1h,30x1d" in result.stdout and "- /home/ada/report" in result.stdout


def check_names_of_two_volumes(node):
    node.output(f"{CTL} create both vol no-timestamp && {CTL} create both plain no-timestamp")
    refused(node, "create both vol no-timestamp", "already exists")
    refused(node, "delete both", "plain@both, vol@both")
    refused(node, "diff plain@both vol@both", "the same volume")
    for empty in ("delete volume ''", "delete @both"):
        refused(node, empty, "does not exist")
    node.output("touch /mnt/later")  # A restore asks only if it has something to do.
    for command in ("delete all", "restore vol@both"):
        says(node, "echo n | voldctl snapshot " + command, 1, "nothing was changed")
    node.output("rm /mnt/later")
    assert list(answer(node, "diff tuesday both")["volumes"]) == ["vol"]
    node.output("voldctl -y volume stop plain")
    assert not answer(node, "list", 3)["about"]["complete"]
    refused(node, "delete both", "VOLUME@NAME")
    node.output(CTL + "delete vol@both && voldctl volume start plain")
    assert names(node, "plain") == ["both"] and "both" not in names(node, "vol")


def check_without_management(node):
    node.output("cd /mnt && mkdir \"it's\" && cd \"it's\" && seq 100000 >gone && echo 1 >edited && touch old")
    older = answer(node, "create older vol")["snapshot"]["name"]
    assert re.fullmatch(r"older_GMT-[\d.]{10}-[\d.]{8}", older)
    node.output(r"cd /mnt/it* && rm gone && echo 2 >edited && mv old renamed && mkdir $'new\xff' && touch ../outside")
    node.output(CTL + "create newer vol no-timestamp")
    changes = {each["path"]: each["change"] for each in answer(node, f"diff {older} newer")["changes"]}
    assert changes == {"/it's/gone": "removed", "/it's/edited": "modified", "/it's/renamed": "renamed",
                       r"/it's/new\xFF": "added", "/outside": "added"}, changes
    assert "R /it's/old -> /it's/renamed\n" in node.output(f"{CTL} diff {older} newer")
    refused(node, f"diff newer {older}", "older snapshot first")
    nodes.eventually("the room is counted", lambda: answer(node, "status " + older)["snapshots"][0]["bytes"] > 500_000)

    says(node, f"exec 3>>/mnt/it*/edited; {CTL} restore {older}", 1, "open for writing")
    restored = node.run(f"{CTL} restore {older} \"/it's\"")
    assert restored.returncode == 0, restored
    node.output(f"cd /mnt/it* && diff -r . .snaps/{older} && test -e ../outside")
    undo = re.search("To undo the restore, run: (.*)", restored.stderr)[1]
    node.output(undo + " -y && diff -r /mnt /mnt/.snaps/newer")

    assert "does not exist in snapshot" not in restored.stderr
    says(node, f"{CTL} restore {older} /outside", 0, "does not exist in snapshot")
    node.output(f"test ! -e /mnt/outside && {CTL} restore newer /outside && test -e /mnt/outside")

    refused(node, "config vol keep 2x1h", "voldmgmt is not running")
    assert answer(node, "list", 3)["snapshots"]
    node.output(CTL + "delete volume vol")
    assert names(node, "vol") == [] and names(node, "plain") == ["both"]


def check_first_snapshot_in_outages(node1, node2):
    node2.kill_daemon()
    refused(node2, "create a plain", "first snapshot of a volume requires voldmgmt")
    kill_brick(node2, "/srv/plain")
    refused(node1, "create a plain", "node2:/srv/plain")
    node2.start_daemon()
    node1.until("voldctl status")
    node1.output("voldfs node1:/plain /srv/mnt")
    # A kernel without passthrough pins no file, and then nothing is tried.
    writing = node1.run("for n in {1..30}; do exec {fd}>/srv/mnt/$n; done; "
                        f"voldctl volume status plain --json | grep -q 'pinned_files.: [1-9]' && {CTL} create a plain")
    assert writing.returncode == 1 and (not writing.stderr or "passthrough" in writing.stderr), writing
    assert not is_turned_on(node1, "plain")


def check_dead_bricks(node1, node2):
    node1.output(f"{CTL} create a plain no-timestamp && {CTL} create a vol no-timestamp")
    node2.kill_daemon()
    for path in ("/srv/plain", "/srv/vol"):
        kill_brick(node2, path)
    node1.output(CTL + "create b vol no-timestamp")
    refused(node1, "create b plain", "All bricks must be online")
    says(node1, CTL + "status volume plain", 3, "node2:/srv/plain is offline")


def check_one_too_many(node):
    node.output(f"for n in $(seq {256 - len(names(node, 'vol'))}); do {CTL} create n$n vol || exit; done")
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
