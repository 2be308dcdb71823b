"""Three servers with a volume of replica 3, and a client, set up as docs/install.md says."""

import json
import os
import re
import signal
import subprocess
import sys
import tempfile
from pathlib import Path

import pages
from harness import sandbox
from harness.checks import eventually, expect, run
from machines import ADDRESSES, COMMAND_S, Machine, remove_groups
from workload import numbers, say

MAY_BE_ENDED = (0, -signal.SIGTERM, -signal.SIGKILL)  # exit statuses of a command that shuts its machine down


def brick_of(server):
    return f"{server.name}:/data/disk1/brick"


def expect_lines(machine, path, count):
    """The file must hold the numbers from 1 to `count`, as a workload writes them."""
    expect(f"the lines of {path} on {machine.name}", numbers(machine.run(f"cat {path}")), numbers(count))


class Site:
    def __init__(self, work, group, build):
        run("mount", "--make-rshared", "/")  # so that a disk that is unmounted here leaves the other machines too
        run("ip", "link", "add", "switch", "up", "type", "bridge")
        (work / "ssh").mkdir(mode=0o700)
        run("sh", "-ec", """cd "$0"; ssh-keygen -q -t ed25519 -N '' -f id_ed25519; cp id_ed25519.pub authorized_keys
            echo "* $(cat id_ed25519.pub)" >known_hosts""", work / "ssh")
        self.machines = [Machine(name, work, group, build) for name in ADDRESSES]
        *self.servers, self.client = self.machines

    def set_up(self):
        self.power_on(*self.machines)
        for server in self.servers:
            server.run("systemctl enable --now voldmgmt ssh")
        first = self.servers[0]
        for other in self.servers[1:]:
            token = other.run("voldctl peer token").strip()
            first.run(f"voldctl peer probe {other.name} --token={token}", statuses=(0, 3))
        first.run("voldctl volume create vol replica 3 server{1,2,3}:/data/disk1/brick")
        first.run("voldctl volume start vol", statuses=(0, 3))
        self.await_health()
        self.client.run("ssh server1 voldctl volume secret vol | install -D -m 600 /dev/stdin /etc/voldfs/secrets/vol")
        line = pages.fstab_line().replace(",x-systemd.automount", "")  # containers have no autofs
        for machine in self.machines:
            machine.run(f"echo '{line}' >>/etc/fstab; systemctl daemon-reload; systemctl start mnt.mount\n"
                        + pages.script("uses/power.md", "Services that need the volume"))
        self.sync()
        say("the volume is mounted everywhere")

    @staticmethod
    def power_on(*machines):
        for machine in machines:
            machine.power_on()
        for machine in machines:
            machine.await_boot()

    @staticmethod
    def cut_power(*machines):
        for machine in machines:
            machine.unplug()
        for machine in machines:
            machine.cut_power()

    def running_servers(self):
        return [server for server in self.servers if server.nspawn]

    def await_health(self):
        self.servers[0].until("voldctl volume heal vol info | grep '^Set 1: healthy'", COMMAND_S)

    def primary(self):
        def find():
            info = json.loads(self.running_servers()[0].run("voldctl --json volume heal vol info"))
            found[:] = [server for server in self.servers if brick_of(server) == info["sets"][0]["primary"]]
            expect("the number of primaries", len(found), 1)

        found = []
        eventually(find)
        return found[0]

    def make_primary(self, server):
        self.await_health()
        if (primary := self.primary()) is not server:
            primary.run(f"voldctl volume hand-over vol {brick_of(primary)} {brick_of(server)}")
        eventually(lambda: expect("the primary", self.primary().name, server.name))
        self.await_health()

    def sync(self):
        """The machines' configuration must outlive a power cut."""
        for machine in self.machines:
            run("sync", "--file-system", machine.disk)

    def expect_equal_replicas(self):
        self.power_on(*(server for server in self.servers if not server.nspawn))
        self.await_health()
        self.servers[0].run("voldctl --mode=script volume stop vol")
        bricks = [server.disk / "data/disk1/brick" for server in self.servers]
        eventually(lambda: run(self.client.build / "bin/voldcheck", "--compare", *bricks))

    def show_journals(self):
        for machine in self.machines:
            print(f"--- {machine.name}\n{machine.console.read_text()[-300:]}", flush=True)
            subprocess.run(["journalctl", f"--directory={machine.root}/var/log/journal", "--lines=40", "--no-pager"],
                           check=False)


def own_group():
    mounted = run("findmnt", "--noheadings", "--first-only", "--types=cgroup2", "--output=TARGET").strip()
    return Path(mounted + re.search(r"^0::(.*)", Path("/proc/self/cgroup").read_text(), re.MULTILINE)[1])


def main(*checks):
    """Runs the function that the command line names, BUILD NAME, on a new site."""
    by_name = {check.__name__: check for check in checks}
    if len(sys.argv) != 3 or sys.argv[2] not in by_name:
        sys.exit(f"usage: {sys.argv[0]} BUILD {'|'.join(by_name)}")

    def body():
        site = Site(Path(work), group, Path(sys.argv[1]).resolve())
        try:
            site.set_up()
            by_name[sys.argv[2]](site)
            site.expect_equal_replicas()
        except Exception:
            site.show_journals()
            raise
        say("passed")
        return 0

    signal.signal(signal.SIGTERM, lambda *_: sys.exit("stopped"))  # and clean up
    group = Path(tempfile.mkdtemp(prefix="voldfs-uses.", dir=own_group()))
    try:
        with tempfile.TemporaryDirectory(prefix="voldfs-uses.", dir=os.environ.get("TMPDIR", "/var/tmp")) as work:
            status = sandbox.run(body)
    finally:
        eventually(lambda: remove_groups(group))
    sys.exit(status)
