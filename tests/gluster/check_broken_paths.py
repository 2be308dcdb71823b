#!/usr/bin/env -S python3 -B
"""check_broken_paths.py BUILD CHECK: network paths that work only in part are avoided, or at least reported."""

import json
import sys

import nodes
from check_cut_off import Site, ask_holder, hold_lock

REPLICATED = "replica 3 node{1,2,3}:/srv/b"
LARGE = "meta length gt 1000"


def drop(receiver, sender, condition=""):
    """The packets vanish without an ICMP message, as at a switch."""
    receiver.output("nft add table ip faults; nft 'add chain ip faults in { type filter hook input priority 0; }'; "
                    f"nft add rule ip faults in ip saddr {sender.address} {condition} drop")


def repair(*machines):
    for node in machines:
        node.output("nft flush ruleset")


def said_by(node):
    """Returns the exit status of `voldctl status`, and its output."""
    result = node.run("voldctl status")
    return result.returncode, result.stdout


def await_error(node, text):
    def is_reported():
        status, output = said_by(node)
        return status == 1 and text in output

    nodes.eventually(f"status on {node.name} says: {text}", is_reported)


def await_all_well(site):
    nodes.eventually("status finds nothing", lambda: "All is well" in said_by(site.first)[1])


def begin_transfer(node, command):
    node.output(f"rm -f /run/done; setsid sh -c '{command} && touch /run/done' >/dev/null 2>&1 &")


def primary_drops_large_frames(site):
    """First towards the primary, then from its successor. The idle clients must not keep the role where it is."""
    busy = site.clients[0]
    site.mount(*site.clients)
    busy.output("head -c 2M /dev/urandom >/run/data")
    former = site.primary()
    for client in site.clients:
        drop(former, client, LARGE)
    begin_transfer(busy, "dd if=/run/data of=/srv/mnt/file bs=1M conv=fsync")
    busy.until("test -e /run/done")
    second = site.primary()
    assert second is not former
    nodes.eventually("doctor's warning", lambda: f"{former.name}:/srv/b of volume vol has handed over" in site.doctor())

    site.await_health()
    for client in site.clients:
        drop(client, second, LARGE)
    begin_transfer(site.clients[1], "cp /srv/mnt/file /run/data")
    site.clients[1].until("test -e /run/done")
    assert site.clients[1].output("md5sum /run/data") == busy.output("md5sum /run/data")
    assert site.primary() not in (former, second) and site.yields() == 2
    repair(former, *site.clients)
    await_all_well(site)


def port_drops_large_frames_beside_arbiter(site):
    """First the primary's port, then the secondary's. The sound one of the two must serve."""
    client = site.clients[0]
    with_data = site.servers[:2]
    site.mount(client, *with_data)
    for breaks_primary in (True, False):
        primary = site.primary()
        broken, sound = sorted(with_data, key=lambda server: (server is primary) != breaks_primary)
        others = [machine for machine in (*site.servers, client) if machine is not broken]
        for other in others:
            drop(broken, other, LARGE)
            drop(other, broken, LARGE)
        # The mount on the primary's own server reaches it without the port, and so stalls the stream.
        begin_transfer(primary, "dd if=/dev/zero of=/srv/mnt/local bs=1M count=1 conv=fsync")
        begin_transfer(client, "dd if=/dev/zero of=/srv/mnt/file bs=1M count=2 conv=fsync")
        client.until("test -e /run/done")
        repair(broken, *others)
        primary.until("test -e /run/done")
        site.await_health()
        assert site.primary() is sound


def successor_drops_large_frames(site):
    """The mount cannot even reclaim its open files there."""
    client = site.clients[0]
    site.mount(client)
    client.output("cd /srv/mnt; setsid bash -c 'for n in {10..90}; do exec {fd}>$n; done; touch /run/open; sleep 600' "
                  ">/dev/null 2>&1 &")
    client.until("test -e /run/open")
    former = site.primary()
    broken = next(server for server in site.servers if server is not former)
    drop(broken, client, LARGE)
    site.volume(f"hand-over vol {former.name}:/srv/b {broken.name}:/srv/b")
    begin_transfer(client, "mkdir /srv/mnt/after")
    client.until("test -e /run/done")
    assert site.primary() is not broken and site.yields() == 1


def client_drops_large_frames(site):
    """No other primary would help. Small requests go on, and status names the client."""
    client = site.clients[0]
    site.mount(client)
    for server in site.servers:
        drop(server, client, LARGE)
    begin_transfer(client, "dd if=/dev/zero of=/srv/mnt/file bs=1M count=1 conv=fsync")
    await_error(site.first, f"cannot exchange large packets with {client.address}")
    client.output("mkdir /srv/mnt/small")
    if site.is_replicated:
        site.stays(0, site.primary())
        assert "cannot reach it" not in site.doctor(), site.doctor()
    repair(*site.servers)
    client.until("test -e /run/done")
    await_all_well(site)


def secondaries_lose_each_other(site):
    primary = site.primary()
    one, other = (server for server in site.servers if server is not primary)
    for condition, reported, reason in [("", "cannot reach replica", "cannot reach each other"),
                                        (LARGE, "drops large packets between replicas", "drops large packets")]:
        drop(one, other, condition)
        await_error(primary, reported)
        for server in (one, other):
            assert said_by(server)[0] != 0, said_by(server)
        answer = primary.run(f"voldctl --json volume ok-to-stop {primary.name}")
        assert answer.returncode == 1 and reason in json.loads(answer.stdout)["reasons"][0]["reason"], answer
        primary.output(f"voldctl volume ok-to-stop {one.name}")
        repair(one)
        primary.until(f"voldctl volume ok-to-stop {primary.name}")
        await_all_well(site)


def servers_lose_each_other(site):
    """They share no replica set."""
    _, one, other = site.servers
    drop(one, other)
    await_error(site.first, f"Server {other.name} is running, but is not reachable from {one.name}")
    repair(one)
    await_all_well(site)


def client_goes_before_a_move(site):
    """The file that it has open stays where it is, so that its other users need not wait for the client's session."""
    lost, other = site.clients
    site.mount(lost, other)
    hold_lock(lost)
    site.volume("set vol server.lock-timeout 600")
    site.volume("add-brick vol node2:/srv/b force")
    for server in site.servers:
        drop(server, lost)
    other.output("chmod 600 /srv/mnt/lock")  # This waits until the lost client's grants have ended.
    site.volume("remove-brick vol node1:/srv/b start")
    site.first.until("voldctl volume rebalance vol status | grep -q 'open on a client that does not respond'")
    other.output("cat /srv/mnt/lock")
    repair(*site.servers)
    site.volume("rebalance vol status --watch")
    assert ask_holder(lost) == "written"


def client_is_shut_out(site):
    """Its users get EACCES, which is not their mistake."""
    client = site.clients[0]
    site.mount(client)
    site.volume(f"set vol auth.reject {client.address}")
    client.output("setsid sh -c 'while sleep 1; do touch /srv/mnt/file; done' >/dev/null 2>&1 &")
    await_error(site.first, "Permission denied)")


def lock_waits_for_a_lost_brick(site):
    """Nobody holds the lock. The report has to pass over the lost server's many bricks."""
    client, lost = site.clients[0], site.servers[1]
    site.mount(client)
    client.output("touch /srv/mnt/file{1..20}")
    name = lost.output("find /srv/b? -maxdepth 1 -name 'file*' -printf '%f\\n'").split()[0]
    begin_transfer(client, f"(touch /run/open; until test -e /run/cut; do sleep 0.1; done; flock 7) 7</srv/mnt/{name}")
    client.until("test -e /run/open")
    drop(lost, client)
    client.output("touch /run/cut")
    await_error(site.first, "has a system call that has been hanging")
    repair(lost)
    client.until("test -e /run/done")
    await_all_well(site)


CHECKS = {
    "primary": (primary_drops_large_frames, REPLICATED, 6),
    "arbiter": (port_drops_large_frames_beside_arbiter, "replica 3 arbiter 1 node{1,2,3}:/srv/b", 4),
    "successor": (successor_drops_large_frames, REPLICATED, 4),
    "client": (client_drops_large_frames, REPLICATED, 4),
    "plain-client": (client_drops_large_frames, "node1:/srv/b", 4),
    "secondaries": (secondaries_lose_each_other, REPLICATED, 3),
    "servers": (servers_lose_each_other, "node1:/srv/b", 3),
    "move": (client_goes_before_a_move, "node1:/srv/b", 5),
    "shut-out": (client_is_shut_out, REPLICATED, 4),
    "lock": (lock_waits_for_a_lost_brick, "node1:/srv/b node2:/srv/b{1..9}", 4),
}

if __name__ == "__main__":
    check, kind, count = CHECKS[sys.argv[2]]
    with nodes.started(count, sys.argv[1]) as machines:
        check(Site(machines, kind))
