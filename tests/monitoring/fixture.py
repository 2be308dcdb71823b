"""A cluster of three nodes with a mounted volume, in namespaces of its own, and the faults that monitoring must see."""

import contextlib
import json
import os
import signal
import subprocess
import sys
import tempfile
import threading
import time
import urllib.error
import urllib.request
from pathlib import Path

from harness import sandbox
from harness.builds import Build
from harness.checks import WAIT_S, Failed, eventually, expect, run
from harness.cluster import DONE, Cluster
from harness.mounts import Mount

MARKUP = '<img src=x onerror="document.title=1">&amp;\\'
PASSWORD = "hunter2"
DEAD_WEBHOOK = f"http://user:{PASSWORD}@127.0.0.1:1/hook"
LOOK_PAUSE_S = 0.2
MOUNT_GROUP = 4242  # It tells the mount's packets from those of the servers.


def fetch(url, method="GET"):
    """Returns the status, the headers and the text of the answer."""
    try:
        response = urllib.request.urlopen(urllib.request.Request(url, method=method), timeout=WAIT_S)
    except urllib.error.HTTPError as refusal:
        response = refusal
    except OSError as error:
        raise Failed(f"{url}: {error}") from error
    with response:
        return response.status, response.headers, response.read().decode()


def await_value(what, look, wanted, within_s=WAIT_S):
    def check():
        if (found := look()) != wanted:
            time.sleep(LOOK_PAUSE_S)  # a look costs the whole cluster some work
            expect(what, found, wanted)

    eventually(check, within_s)


class Monitored(Cluster):
    """The last node's brick has markup in its name."""

    def __init__(self, work, build):
        self.work, self.build, self.faults = work, build, work / "faults"
        os.environ["VOLDFS_MGMT_FAULTS"] = str(self.faults)
        super().__init__(work, build)
        self.second, self.last = self.nodes[1:]
        self.last.brick = work / MARKUP
        self.join()
        self.create_volume({"brick.min-free": "1"})
        os.setgid(MOUNT_GROUP)
        self.mount = Mount(work, self, build, "tcp")
        os.setgid(0)
        self.traffic_file = self.name_on_each_brick("", "traffic")[0]

    def change(self, *words):
        self.first.ctl(*words, statuses=DONE)

    def add_volume(self, name, *bricks):
        self.change("volume", "create", name, *(f"{node.address}:{path}" for node, path in bricks), "force")
        self.change("volume", "start", name)

    def begin_removal(self):
        """Empties the second node's brick, and leaves the removal uncommitted."""
        for name in self.name_on_each_brick("", "file"):
            (self.mount.path / name).write_bytes(bytes(4096))
        self.change("volume", "remove-brick", "vol", f"{self.second.address}:{self.second.brick}", "start")

    def signal(self, node, number):
        """Signals the node's voldmgmt and its brick of the volume."""
        for pid in (node.daemon.pid, node.brick_pid()):
            os.kill(pid, number)

    def kill(self, node):
        self.signal(node, signal.SIGKILL)

    def kill_management(self):
        for node in self.nodes:
            node.daemon.kill()
            node.daemon.wait()

    @contextlib.contextmanager
    def client_cut_from(self, *nodes):
        """Mounts lose these nodes' bricks. The bricks' ports stay open to every voldmgmt, and to other bricks."""
        addresses = ", ".join(node.address for node in nodes)
        run("nft", "add table ip cut; add chain ip cut out { type filter hook output priority 0; };"
            f"add rule ip cut out ip daddr {{ {addresses} }} meta skgid {MOUNT_GROUP} drop")
        try:
            yield
        finally:
            run("nft", "delete table ip cut")
        await_value("whether the mount reaches each brick again",
                    lambda: {brick["up"] for brick in self.mount.status()["bricks"]}, {True})

    @contextlib.contextmanager
    def traffic(self):
        """Writes and reads a file on the first node's brick."""
        def work():
            while not done.wait(0.1):
                path.write_bytes(bytes(1 << 18))
                run("dd", f"if={path}", "of=/dev/null", "iflag=direct", "bs=128K")

        path, done = self.mount.path / self.traffic_file, threading.Event()
        thread = threading.Thread(target=work)
        thread.start()
        try:
            yield
        finally:
            done.set()
            thread.join()

    def dashboard(self, *options):
        """Starts voldctl dashboard on the first node. Returns the process and the URL."""
        places = [f"--{kind}-dir={self.first.directory / kind}" for kind in ("state", "conf", "run")]
        command = [self.build.bin / "voldctl", *places, "dashboard", "--json", *options]
        process = subprocess.Popen(command, stdout=subprocess.PIPE)
        return process, json.loads(process.stdout.readline())["url"]


def main(prepare, *steps):
    """Calls each step with the cluster and with what `prepare` has made of it. Faults stay for the later steps."""
    def body():
        os.environ["no_proxy"] = "*"
        cluster = Monitored(Path(work), Build.at("new", Path(sys.argv[1])))
        subject = prepare(cluster)
        for step in steps:
            print(step.__name__)
            step(cluster, subject)
        return 0

    with tempfile.TemporaryDirectory(prefix="monitoring-", dir="/var/tmp") as work:
        sys.exit(sandbox.run(body))
