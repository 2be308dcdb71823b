#!/usr/bin/env -S python3 -B
"""check_replica_verbs.py BUILD: conversions need the volume unmounted, a mount lives through failovers, and the verbs
that talk to the replicas work with every voldmgmt dead."""

import json
import re
import sys
import time
from typing import Any

import nodes
from nodes import Node, eventually

BRICKS = [f"node{number}:/srv/b" for number in (1, 2, 3)]
# Holds a file open and locked, and appends each line that comes through the pipe.
WRITER = "exec 3>>/srv/mnt/log 4<>/run/lines; flock 3; while read -r line <&4; do echo $line >&3; done"


def volume(node: Node, words: str, exit_code: int = 0, says: str = "") -> None:
    result = node.run("voldctl --mode=script volume " + words)
    print(f"$ volume {words}\n{result.stdout}{result.stderr}", end="", flush=True)
    assert result.returncode == exit_code and says in result.stdout + result.stderr, result


def the_set(node: Node) -> Any:
    return json.loads(node.run("voldctl volume heal vol info --json").stdout)["sets"][0]


def await_state(node: Node, state: str) -> None:
    eventually(f"the set is {state}", lambda: the_set(node)["state"] == state)


def append_through_open_file(node: Node, line: str) -> None:
    begin = time.monotonic()
    node.output(f"echo {line} >/run/lines")
    node.until(f"test $(grep -cx {line} /srv/mnt/log) = 1")
    print(f"{line}: the append took {time.monotonic() - begin:.1f} s", flush=True)


def kill_brick(node: Node) -> None:
    node.output("kill -9 $(pidof voldbrick)")  # the node has its own process namespace
    node.until("! pidof voldbrick")


def create_asks_nothing(node: Node) -> None:
    """The bricks are on no peer, so the cluster refuses every command that gets that far."""
    create = "voldctl volume create vol replica 3 node1:/srv/x node2:/srv/x 10.9.0.9:/srv/x"
    refusal = "not a peer"
    shown = node.run(f"script -qec '{create}' /dev/null").stdout
    assert "(y/n)" not in shown and not re.search("older|can no longer", shown) and refusal in shown, shown
    scripted = node.run(create).stderr
    assert "(y/n)" not in scripted and refusal in scripted, scripted


def convert(node1: Node, node3: Node, words: str) -> None:
    volume(node1, words, 1, f"is mounted on {node3.address}")
    node3.output("umount /srv/mnt")
    volume(node1, words)
    node3.output("voldfs node1:/vol /srv/mnt && grep -qx plain /srv/mnt/log")


def convert_and_mount(node1: Node, node3: Node) -> None:
    node1.output("gluster peer probe node2 && gluster peer probe node3")
    create_asks_nothing(node1)
    volume(node1, f"create vol {BRICKS[0]} force")
    volume(node1, "start vol")
    volume(node1, "ok-to-stop node1", 1, "the only copy")
    volume(node1, "heal vol info", 1, "nothing to heal")
    node3.until("voldfs node1:/vol /srv/mnt")
    node3.output("echo plain >/srv/mnt/log")
    for verb, count, path in (("add", 3, "/srv/first"), ("remove", 1, "/srv/first"), ("add", 3, "/srv/b")):
        convert(node1, node3, f"{verb}-brick vol replica {count} node2:{path} node3:{path} force")
        if count > 1:
            await_state(node1, "healthy")
    node3.output(f"mkfifo /run/lines; setsid bash -c '{WRITER}' &>/var/log/writer.log &")
    append_through_open_file(node3, "replicated")


def refuse_bad_commands(node: Node) -> None:
    volume(node, "heal vol bogus", 2, "the arguments are")
    volume(node, "heal nothing info", 1, "does not exist")
    volume(node, "ok-to-stop node9", 1, "not a node")
    volume(node, "hand-over vol node1:/elsewhere", 1, "not a brick")
    volume(node, f"hand-over vol {BRICKS[0]} {BRICKS[0]}", 1, "not another data replica")
    volume(node, "min-in-sync vol 0", 2, "the arguments are")
    volume(node, "min-in-sync vol 1", 1, "No replica set is down")
    volume(node, f"promote vol {BRICKS[1]} --force", 1, "no promotion is needed")
    volume(node, "h vol info split-brain", 0, "No file")


def verify_and_repair(node2: Node, node3: Node) -> None:
    node3.output("echo right >/srv/mnt/file")
    node2.output("umount --lazy /srv/b")  # the write protection; no voldmgmt runs that could turn it off
    node2.output("touch -r /srv/b/file /run/time; echo wrong >/srv/b/file; touch -r /run/time /srv/b/file")
    volume(node3, "heal vol verify")
    node2.until("grep -q right /srv/b/file")
    await_state(node3, "healthy")
    volume(node3, "heal vol info", 0, f"on {BRICKS[1]}; repaired")


def hand_over_and_cut_off(node2: Node, node3: Node) -> None:
    volume(node3, "ok-to-stop node1")
    volume(node3, f"hand-over vol {BRICKS[0]} {BRICKS[1]}", 0, f"is {BRICKS[1]}")
    append_through_open_file(node3, "handed-over")
    status = json.loads(node3.output("getfattr -n trusted.voldfs.status --only-values /srv/mnt"))
    assert status["bricks"][0]["primary"].startswith(node2.address), status
    assert node3.run("flock -n /srv/mnt/log true").returncode == 1, "the lock is lost"
    await_state(node3, "healthy")
    node2.output("ip link set eth0 down")
    append_through_open_file(node3, "cut-off")
    node3.output("mkdir /srv/second; voldfs node2:/vol /srv/second && grep -q cut-off /srv/second/log")
    node3.output("umount /srv/second")
    await_state(node3, "degraded")
    volume(node3, "heal vol info summary", 0, "2 of 3")
    volume(node3, "ok-to-stop node1", 1, "would keep 1 of its copies")
    volume(node3, "ok-to-stop node2")


def serve_while_a_heal_fails(node1: Node, node2: Node, node3: Node) -> None:
    node3.output("truncate -s 8G /srv/mnt/large")
    kill_brick(node2)
    node2.link_up()
    node2.output("trap '' XFSZ; ulimit -S -f 4000000; voldctl brick start /srv/b")
    node3.until("voldctl volume heal vol info | grep -q failed:")
    volume(node3, "heal vol info", 0, "large")
    kill_brick(node1)
    eventually("a new primary", lambda: the_set(node3)["primary"] == BRICKS[2])
    await_state(node3, "down")
    volume(node3, "min-in-sync vol 1")
    append_through_open_file(node3, "one-copy")
    node1.output("voldctl brick start /srv/b")
    node2.output("prlimit --fsize=unlimited --pid $(pidof voldbrick)")
    volume(node3, "heal vol")
    await_state(node3, "healthy")
    assert the_set(node3)["min_in_sync"] == 2


def promote_the_last(node1: Node, node2: Node, node3: Node) -> None:
    volume(node3, f"hand-over vol {BRICKS[2]}")
    kill_brick(node1)
    kill_brick(node2)
    await_state(node3, "down")
    volume(node3, "heal vol info", 3, "no primary responds")
    volume(node3, f"promote vol {BRICKS[2]}", 1, "Every change that it is missing is lost")
    volume(node3, f"promote vol {BRICKS[2]} force", 0, f"is {BRICKS[2]}")
    node3.output("grep -q cut-off /srv/mnt/log && touch /srv/mnt/promoted")


def main() -> None:
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    with nodes.started(3, sys.argv[1]) as cluster:
        node1, node2, node3 = cluster
        try:
            convert_and_mount(node1, node3)
            for node in cluster:
                node.kill_daemon()
            refuse_bad_commands(node2)
            verify_and_repair(node2, node3)
            hand_over_and_cut_off(node2, node3)
            serve_while_a_heal_fails(node1, node2, node3)
            promote_the_last(node1, node2, node3)
        except AssertionError:
            for node in cluster:
                print(node.name, node.run("tail -n 10 /var/log/*.log /var/log/voldfs/*.log").stdout)
            raise


main()
