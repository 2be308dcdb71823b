"""Replica 3 with one half-dead part: how long clients wait, and what doctor, the metrics and `gluster` show.

VOLDFS_FAULTS, a regular expression, selects rows of the table.
"""

import contextlib
import os
import re
import resource
import signal
import subprocess
import sys
import tempfile
import threading
import time
from pathlib import Path
from typing import NamedTuple

from fixture import await_value
from harness import sandbox
from harness.builds import Build
from harness.checks import eventually, expect, run
from harness.cluster import DONE, Cluster
from harness.mounts import Mount
from upgrade.interfaces import http_get

CLIENT = "127.0.0.1"


def sh(script):
    run("sh", "-ec", script)


class Site(Cluster):
    """Each replica has a disk of its own."""

    def __init__(self, work, build):
        super().__init__(work, build)
        sh("ip link set lo mtu 1500 gso_max_size 3000")
        for node in self.nodes:
            disk = work / f"{node.name}-disk"
            sh(f"mkdir {disk}; mkfs.ext4 -q {disk}.image 1G; mount -o loop {disk}.image {disk}")
            node.brick = disk / "brick"
        self.is_one_set = True
        self.join()
        self.create_volume({"brick.min-free": "1"})
        self.await_health()
        self.mount = Mount(work, self, build, "tcp")
        (self.primary,) = (node for node in self.nodes if node.brick_name == self.set()["primary"])
        self.secondary, self.observer = (node for node in self.nodes if node is not self.primary)
        self.first = self.observer

    def set(self):
        return self.first.ask("volume", "heal", "vol", "info", statuses=DONE)["sets"][0]

    def await_health(self):
        await_value("the set's state", lambda: self.set()["state"], "healthy")

    def doctor(self):
        return "\n".join(each["what"] for each in self.first.ask("doctor", statuses=(0, 1))["findings"])

    def metrics(self):
        return http_get(str(self.first.directory / "run/voldmgmt.socket"), "/metrics")

    def online(self):
        return self.first.ctl("--xml", "volume", "status", "vol", statuses=DONE).count("<status>1</status>")

    def logs(self):
        return "".join(log.read_text() for node in self.nodes for log in node.directory.glob("log/*.log"))

    @contextlib.contextmanager
    def without_management(self):
        for node in self.nodes:
            node.daemon.kill()
            node.daemon.wait()
        yield
        for node in self.nodes:
            node.start(node.build)
        self.first.await_daemon()

    def write(self, name, mib=24):
        """Returns the seconds until the file is synced."""
        begun, data = time.monotonic(), os.urandom(1 << 20) * mib
        with open(self.mount.path / name, "wb") as file:
            file.write(data)
            os.fsync(file.fileno())
        seconds = time.monotonic() - begun
        copies = sum(path.exists() and path.read_bytes() == data for path in (n.brick / name for n in self.sound))
        expect("copies of what was acknowledged", copies, len(self.sound))
        return seconds


def limit_links(*nodes, mbit=10, ways=("dst", "src")):
    sh("tc qdisc add dev lo root handle 1: htb")
    for number, (node, way) in enumerate(((node, way) for node in nodes for way in ways), 1):
        sh(f"tc class add dev lo parent 1: classid 1:{number} htb rate {mbit}mbit;"
           f"tc qdisc add dev lo parent 1:{number} bfifo limit 100k;"
           f"tc filter add dev lo parent 1: protocol ip u32 match ip {way} {node.address} flowid 1:{number}")
    return "tc qdisc del dev lo root"


def limit_inbound(node):
    return limit_links(node, ways=("dst",))


def drop(*rules):
    sh("nft 'add table inet cut; add chain inet cut in { type filter hook input priority 0; };"
       + "".join(f"add rule inet cut in {rule} drop;" for rule in rules) + "'")
    return "nft delete table inet cut"


def drop_large_frames(node):
    """At the ports of bricks, so that management can still tell."""
    return drop(*(f"ip daddr {node.address} tcp {end} 24200 meta length > 1400" for end in ("dport", "sport")))


def hang_disk(node):
    sh(f"fsfreeze --freeze {node.brick.parent}")
    return f"fsfreeze --unfreeze {node.brick.parent}"


def fail_disk(node):
    sh(f"xfs_io -x -c shutdown {node.brick.parent}")


def freeze_process(node):
    os.kill(node.brick_pid(), signal.SIGSTOP)
    return f"kill -CONT {node.brick_pid()}"


class Fault(NamedTuple):
    role: str
    inflict: object  # returns the command that ends it
    doctor: str  # what it says after the brick's name
    metric: str
    online: int = 3
    seconds: int = 10


SLOW, DEGRADED = r'brick_slow\{.*host="HOST".*\} 1', r"set_in_sync\{.*\} 2"
FAULTS = (
    Fault("secondary", limit_links, "slower link", SLOW),
    Fault("primary", limit_links, "slower link", SLOW, seconds=20),
    Fault("primary", limit_inbound, "slower link", SLOW, seconds=20),
    Fault("secondary", drop_large_frames, "slower link", SLOW),
    Fault("primary", drop_large_frames, "slower link", SLOW, seconds=20),
    Fault("secondary", hang_disk, "slower disk", SLOW),
    Fault("primary", hang_disk, "still out of sync", DEGRADED, seconds=36),
    Fault("secondary", fail_disk, "", r'brick_disk_faulty\{.*host="HOST".*\} 1', online=2),
    Fault("primary", freeze_process, "not reachable from its primary", r'brick_up\{.*host="HOST".*\} 0', online=2),
)


def await_match(pattern, look):
    def check():
        text = look()
        expect(f"whether {pattern} is in {text[:2000]}", bool(re.search(pattern, text)), True)
    eventually(check, 30)


def survive(site, fault):
    victim = getattr(site, fault.role)
    site.sound = [node for node in site.nodes if node is not victim]
    with contextlib.ExitStack() as ending:
        with site.without_management():
            if cure := fault.inflict(victim):
                ending.callback(sh, cure)
            seconds = site.write("during")
        print(f"  a synced write took {seconds:.1f} s")
        expect(f"whether that is within {fault.seconds} s", seconds <= fault.seconds, True)
        await_match(f"{victim.brick_name} .*{fault.doctor}", site.doctor)
        await_match(fault.metric.replace("HOST", victim.address), site.metrics)
        await_value("bricks that gluster shows online", site.online, fault.online)
    if cure:
        site.await_health()
        site.sound = site.nodes
        site.write("after", 1)


def equal_replicas_under_full_load(site):
    site.sound = site.nodes
    for mbit in (None, 100):
        if mbit:
            limit_links(*site.nodes, mbit=mbit)
        script = f"while dd if=/dev/zero of={site.mount.path}/$0 bs=1M count=16 conv=fsync status=none; do :; done"
        writers = [subprocess.Popen(["timeout", "15", "sh", "-c", script, str(number)]) for number in range(6)]
        expect("how the writers ended", {writer.wait() for writer in writers}, {124})
    expect("removals", re.findall("replica_removed|replica_slow|primary_abdicates", site.logs()), [])


def reads_from_a_primary_with_a_slow_link(site):
    site.sound = site.nodes
    site.write("file", 64)
    limit_links(site.primary)
    run("timeout", "15", "dd", f"if={site.mount.path}/file", "of=/dev/null", "bs=1M", "iflag=direct")


def slow_replica_that_the_set_needs(site):
    site.first.ctl("volume", "set", "vol", "cluster.min-in-sync", "3")
    await_value("the minimum", lambda: site.set()["min_in_sync"], 3)
    cure = hang_disk(site.secondary)
    writer = threading.Thread(target=(site.mount.path / "directory").mkdir)
    writer.start()
    try:
        await_match(f"{site.secondary.brick_name} .*kept clients waiting", site.doctor)
    finally:
        sh(cure)
    writer.join()
    profile = site.first.ask("volume", "profile", "vol", "info", "cumulative")["bricks"][0]["cumulative"]
    expect("whether the latency has that wait", profile["operations"][0]["total_us"] > 3e6, True)


def client_that_reaches_only_secondaries(site):
    cure = drop(f"ip saddr {CLIENT} ip daddr {site.primary.address} tcp dport 24200")
    await_match(f"{site.primary.brick_name} .*has handed over the primary role", site.doctor)
    await_match(f"primary_unreachable .*{site.primary.address}", Path(f"{site.mount.path}.log").read_text)
    sh(cure)
    # One host does not bring the role back.
    others = f"{site.secondary.address}, {site.observer.address}"
    cure = drop(f"ip saddr {CLIENT} ip daddr {{ {others} }} tcp dport 24200")
    await_match(f"mounts on {CLIENT} cannot reach it", site.doctor)
    await_match(r"set_cut_off_hosts\{.*\} 1", site.metrics)
    sh(cure)
    await_value("doctor's findings", site.doctor, "")


def short_heal_beside_a_long_one(site):
    site.sound = [site.primary, site.observer]
    with site.without_management():
        limit_links(site.secondary)
        os.kill(site.secondary.brick_pid(), signal.SIGKILL)
        site.write("missed", 100)
    await_value("whether the long heal has begun", (site.secondary.brick / "missed").exists, True)
    os.kill(site.observer.brick_pid(), signal.SIGKILL)
    expect("whether the set serves again within 20 s", site.write("small", 1) < 20, True)


def hand_over_with_open_files(site):
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    (other := site.mount.path.parent / "other").mkdir()
    # A brick that may have 20,000 descriptors gives one mount 7,500.
    files, mounts = [], (site.mount, Mount(other, site, site.first.build, "tcp"))
    for count in (100, 10_000):
        files += [os.open(mounts[n // 7000].path / str(n), os.O_RDWR | os.O_CREAT) for n in range(len(files), count)]
        os.unlink(site.mount.path / str(count - 1))
        trips = site.mount.status()["bricks"][0]["round_trips"]
        primary, begun = site.set()["primary"], time.monotonic()
        site.first.ctl("volume", "hand-over", "vol", primary)
        os.write(files[-1], b"x")
        os.fsync(files[-1])
        trips = site.mount.status()["bricks"][0]["round_trips"] - trips
        print(f"  {count} open files: {time.monotonic() - begun:.2f} s, {trips} round trips")
        expect("whether most files needed no round trip", trips < 100 + count / 10, True)
        site.await_health()


def stopped_volume_keeps_all_in_sync(site):
    site.sound = site.nodes
    site.write("file", 1)
    site.mount.unmount()
    for _ in range(3):
        site.first.ctl("volume", "stop", "vol")
        report = run(site.first.build.bin / "voldcheck", "--compare", *(node.brick for node in site.nodes))
        expect("replicas that were dropped", re.findall("out-of-sync.*|replica_removed.*", report + site.logs()), [])
        site.first.ctl("volume", "start", "vol")
        site.await_health()


def passes(name, test):
    def body():
        site = Site(Path(work), Build.at("new", Path(sys.argv[1])))
        try:
            test(site)
        except Exception:
            print(*sorted(re.findall(r".* (?:replica|primary|heal)_.*", site.logs()))[-30:], sep="\n")
            raise
        return 0

    print(name)
    with tempfile.TemporaryDirectory(prefix="faults-", dir="/var/tmp") as work:
        return sandbox.run(body) == 0


TESTS = {f"{each.role}_{each.inflict.__name__}": lambda site, fault=each: survive(site, fault) for each in FAULTS}
TESTS |= {test.__name__: test for test in (
    equal_replicas_under_full_load, slow_replica_that_the_set_needs, client_that_reaches_only_secondaries,
    reads_from_a_primary_with_a_slow_link,
    short_heal_beside_a_long_one, hand_over_with_open_files, stopped_volume_keeps_all_in_sync)}
failed = [name for name, test in TESTS.items()
          if re.search(os.environ.get("VOLDFS_FAULTS", ""), name) and not passes(name, test)]
sys.exit(f"failed: {' '.join(failed)}" if failed else None)
