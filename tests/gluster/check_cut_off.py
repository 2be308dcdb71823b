#!/usr/bin/env -S python3 -B
"""check_cut_off.py BUILD [REGEX [MOUNT_BUILD]]: the locks of silent mounts, and a primary that mounts do not reach.

Three servers and three clients. REGEX selects checks. MOUNT_BUILD has the clients' programs, as of an older release.
"""

import json
import re
import sys
import time

import nodes

TIMEOUT_S, SESSION_S = 5, 20
STEADY_S = 12  # twice the time after which a primary would yield, or a lock would be freed

# Holds a lock, and makes no call on the mount until it is asked.
HOLDER = """
import fcntl, os, sys, time
file = os.open(sys.argv[1], os.O_RDWR | os.O_CREAT)
fcntl.lockf(file, fcntl.LOCK_EX)
open("/run/held", "w").close()
while not os.path.exists("/run/asked"):
    time.sleep(0.05)
try:
    os.write(file, b"x"), os.fsync(file)
    print("written")
except OSError as error:
    print(os.strerror(error.errno))
"""
LOCK = "python3 -c 'import fcntl; fcntl.lockf(f := open(\"/srv/mnt/lock\", \"a\"), fcntl.LOCK_EX{})'"


class Site:
    def __init__(self, machines, kind, client_build=None):
        self.servers, self.clients, self.client_build = machines[:3], machines[3:], client_build
        self.first = self.servers[0]
        self.first.output("gluster peer probe node2 && gluster peer probe node3")
        self.volume(f"create vol {kind} force")
        self.volume("start vol")
        self.is_replicated = "replica" in kind
        if self.is_replicated:
            self.await_health()

    def volume(self, words):
        return self.first.output(f"voldctl --mode=script volume {words}")

    def set(self):
        return json.loads(self.first.run("voldctl --json volume heal vol info").stdout)["sets"][0]

    def await_health(self):
        nodes.eventually("a healthy set", lambda: self.set()["state"] == "healthy")

    def primary(self):
        nodes.eventually("a primary", lambda: self.set().get("primary"))
        return next(node for node in self.servers if self.set()["primary"].startswith(node.name))

    def yields(self):
        return sum(int(node.run("cat /var/log/voldfs/*.log | grep -c primary_cut_off").stdout) for node in self.servers)

    def doctor(self):
        findings = json.loads(self.first.run("voldctl --json doctor").stdout)["findings"]
        return "\n".join(each["what"] for each in findings if each["area"] == "ports")

    def mount(self, *machines):
        secret = self.first.output("cat /var/lib/voldfs/maps/vol.json.secret").strip()
        for node in machines:
            programs = f"{self.client_build}/bin/" if self.client_build and node in self.clients else ""
            node.output(f"umask 077; echo {secret} >/run/secret; "
                        f"{programs}voldfs node1,node2,node3:/vol /srv/mnt -o secret=/run/secret")

    def stays(self, yields, primary):
        """Only the passing of time shows that nothing happens."""
        time.sleep(STEADY_S)
        assert (self.yields(), self.primary()) == (yields, primary), (self.yields(), self.set())


def cut(client, *servers):
    """The client's packets to these servers vanish, and to no others."""
    for address in (f"10.9.0.{number}" for number in (1, 2, 3)):
        is_cut = any(server.address == address for server in servers)
        client.output(f"ip neighbour replace {address} dev eth0 "
                      + ("lladdr 02:00:00:00:00:ff nud permanent" if is_cut else "nud none"))


def seconds_of(node, command):
    begun = time.monotonic()
    node.output(f"timeout -s KILL 60 {command}")
    print(f"  {time.monotonic() - begun:4.1f} s: {command[:30]}", flush=True)
    return time.monotonic() - begun


def hold_lock(node):
    node.output(f"rm -f /run/held /run/asked; setsid python3 -c '{HOLDER}' /srv/mnt/lock >/run/told 2>&1 &")
    node.until("test -e /run/held")


def ask_holder(node):
    node.until("touch /run/asked; test -s /run/told")
    return node.output("cat /run/told").strip()


def is_locked(node):
    return "BlockingIOError" in node.run(LOCK.format(" | fcntl.LOCK_NB")).stderr


def silent_mount_loses_its_locks(site):
    holder, other, _ = site.clients
    site.mount(holder, other)
    site.volume(f"set vol server.lock-timeout {TIMEOUT_S}")
    hold_lock(holder)
    time.sleep(STEADY_S)
    assert is_locked(other), "an idle mount has lost its lock"
    cut(holder, *site.servers)
    assert TIMEOUT_S - 2 < seconds_of(other, LOCK.format("")) < SESSION_S - 6
    cut(holder)
    assert ask_holder(holder) == "Input/output error"

    site.volume("reset vol server.tcp-user-timeout")
    hold_lock(holder)
    cut(holder, *site.servers)
    assert seconds_of(other, LOCK.format("")) > SESSION_S - 4


def locks_through_failovers(site):
    holder, other, _ = site.clients
    site.mount(holder, other, *site.servers)
    site.volume(f"set vol server.tcp-user-timeout {TIMEOUT_S}")
    hold_lock(holder)
    site.primary().output("kill -STOP $(pidof voldbrick)")
    seconds_of(other, "mkdir /srv/mnt/a")
    time.sleep(STEADY_S)
    assert is_locked(other) and ask_holder(holder) == "written"
    for server in site.servers:
        server.output("kill -CONT $(pidof voldbrick)")
    site.await_health()

    # As under CTDB: the lock's holder is the primary's own server.
    primary = site.primary()
    hold_lock(primary)
    primary.output("kill -STOP $(pidof voldbrick voldfs)")
    assert seconds_of(other, LOCK.format("")) < SESSION_S - 4


def primary_loses_all_clients(site):
    """The servers' own mounts still reach it, and no voldmgmt runs."""
    holder, other, _ = site.clients
    site.mount(holder, other, *site.servers)
    site.volume(f"set vol server.lock-timeout {TIMEOUT_S}")
    hold_lock(holder)
    former = site.primary()
    for server in site.servers:
        server.kill_daemon()
    for client in site.clients:
        cut(client, former)
    assert seconds_of(other, "mkdir /srv/mnt/a") < SESSION_S - 4
    assert is_locked(former) and ask_holder(holder) == "written"
    for server in site.servers:
        server.start_daemon()
    nodes.eventually("doctor's warning", lambda: f"{former.name}:/srv/b of volume vol has handed over" in site.doctor())
    site.stays(1, site.primary())
    for client in site.clients:
        cut(client)
    if not sys.argv[3:]:
        nodes.eventually("the end of the warning", lambda: site.doctor() == "")


def mount_begins_while_cut_off(site):
    former = site.primary()
    cut(site.clients[0], former)
    site.mount(site.clients[0])
    site.clients[0].output("mkdir /srv/mnt/a")
    assert site.primary() is not former


def few_clients_move_nothing(site):
    """One reaches only the primary, one only a secondary, and one none. Then two reach only a secondary."""
    served, partial, blind = site.clients
    site.mount(*site.clients)
    primary = site.primary()
    reached, third = (server for server in site.servers if server is not primary)
    cut(served, reached)
    cut(partial, primary, third)
    cut(blind, *site.servers)
    site.stays(0, primary)
    assert f"mounts on {partial.address} cannot reach it" in site.doctor(), site.doctor()
    cut(blind, primary, third)
    seconds_of(blind, "mkdir /srv/mnt/a")
    assert site.primary() is reached


def one_client_moves_the_role_if_all_can_follow(site):
    partial, *sound = site.clients
    site.mount(*site.clients)
    cut(partial, site.primary())
    seconds_of(partial, "mkdir /srv/mnt/a")
    for client in sound:
        client.output("test -d /srv/mnt/a")
    site.stays(1, site.primary())


def broken_client_follows_the_role(site):
    client = site.clients[0]
    site.mount(client)
    for yields in (1, 2):
        cut(client, site.primary())
        seconds_of(client, f"mkdir /srv/mnt/{yields}")
        assert site.yields() == yields
        site.await_health()
    cut(client, last := site.primary())
    site.stays(2, last)


def arbiter_is_no_successor(site):
    client = site.clients[0]
    site.mount(client)
    primary = site.primary()
    cut(client, *site.servers[:2])
    site.stays(0, primary)
    cut(client, primary)
    seconds_of(client, "mkdir /srv/mnt/a")
    assert site.yields() == 1


def main():
    replicated = "replica 3 node{1,2,3}:/srv/b"
    for check, kind in [
        (silent_mount_loses_its_locks, "node1:/srv/b"),
        (silent_mount_loses_its_locks, replicated),
        (locks_through_failovers, replicated),
        (primary_loses_all_clients, replicated),
        (mount_begins_while_cut_off, replicated),
        (few_clients_move_nothing, replicated),
        (one_client_moves_the_role_if_all_can_follow, replicated),
        (broken_client_follows_the_role, replicated),
        (arbiter_is_no_successor, "replica 3 arbiter 1 node{1,2,3}:/srv/b"),
    ]:
        if re.search("".join(sys.argv[2:3]), check.__name__):
            print(check.__name__, kind, flush=True)
            with nodes.started(6, sys.argv[1]) as machines:
                check(Site(machines, kind, *sys.argv[3:]))


if __name__ == "__main__":
    main()
