#!/usr/bin/env -S python3 -B
"""check_ansible.py BUILD: the gluster.gluster modules of Debian's ansible administer a cluster of voldfs."""

import json
import re
import shlex
import sys

import nodes

OPTIONS = "--inventory=localhost, --connection=local --extra-vars=ansible_python_interpreter=/usr/bin/python3"


def play(node):
    """Returns how many tasks have changed something."""
    output = node.output(f"ansible-playbook {OPTIONS} {shlex.quote(str(nodes.SOURCE))}/tests/gluster/playbook.yml")
    print(output, flush=True)
    return int(re.search(r"changed=(\d+)", output)[1])


def module(node, module_name, **arguments):
    output = node.output(
        f"ansible {OPTIONS} localhost -m gluster.gluster.{module_name} -a {shlex.quote(json.dumps(arguments))}")
    return json.loads(output.partition("=>")[2])


def state_version(node):
    return json.loads(node.run("voldctl get-state").stdout)["state"]["version"]


def check_files(node):
    assert node.output("cat /srv/mnt/* | sort -n") == node.output("seq 100")


def check_quota(node: nodes.Node) -> None:
    node.output("mkdir /srv/mnt/.limited")
    wanted = {"name": "vol", "state": "present", "directory": "/.limited", "quota": "10.0MB"}
    assert module(node, "gluster_volume", **wanted)["changed"]
    assert not module(node, "gluster_volume", **wanted)["changed"]
    assert "quota exceeded" in node.run("dd if=/dev/zero of=/srv/mnt/.limited/file bs=1M count=20").stderr


def main():
    nodes.install("ansible")
    with nodes.started(3, sys.argv[1]) as (node1, node2, node3):
        assert play(node1) == 5
        node1.output("voldctl volume rebalance vol status --watch")
        node1.until("test $(stat -c %u /srv/mnt) = 36")
        assert node3.output("find /srv/brick -maxdepth 1 -type f -size +0"), "no file has moved to the new brick"
        check_files(node1)
        rows = module(node1, "gluster_heal_info", name="vol", status_filter="rebalance")["glusterfs"]["rebalance"]
        assert [row["node"] for row in rows] == ["node2.test", "node3", "localhost"], rows

        check_quota(node1)
        version = state_version(node1)
        assert play(node1) == 0
        assert play(node2) == 0
        assert state_version(node1) == version

        assert module(node1, "gluster_volume", name="vol", state="present", cluster=["10.9.0.1", "node2.test"],
                      bricks="/srv/brick", force=True)["changed"]
        assert "node3" not in node1.output("gluster volume info vol")
        check_files(node1)

        node3.until("rm -r /srv/brick")  # It is write-protected until the removed brick has stopped.
        assert play(node1) == 1
        node3.power_off()
        assert play(node1) == 0
        result = module(node1, "gluster_volume", name="vol", state="present", options={"network.ping-timeout": "9"})
        facts = result["ansible_facts"]["glusterfs"]
        assert facts["peers"]["node3"][1] == "Peer in Cluster (Disconnected)", facts
        assert facts["volumes"]["vol"]["options"]["network.ping-timeout"] == "9", facts

        assert module(node1, "gluster_volume", name="vol", state="absent")["changed"]
        assert module(node1, "gluster_peer", nodes=["node3"], state="absent", force=True)["changed"]
        assert node1.output("gluster volume list") == ""
        assert "node3" not in node1.output("gluster pool list")


main()
