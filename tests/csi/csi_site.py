"""Three servers with a volume of replica 3, the controller as nobody, and the node plugin. The test is the host."""

import contextlib
import json
import os
import signal
import subprocess
from pathlib import Path

import host
from benchmark.csi_client import Client, Refused
from harness.checks import WAIT_S, Failed, eventually, expect, run
from harness.cluster import DONE, VOLUME, Cluster
from harness.mounts import Mount

NOBODY = 65534
AS_NOBODY = ["setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups", "--no-new-privs"]
# As in a container with Bidirectional propagation: only kubelet's folder is shared with the host.
IN_CONTAINER = ["unshare", "--mount", "--propagation=unchanged"]


class Plugin:
    """One voldcsi, which can be started again."""

    def __init__(self, site, name, wrapper, socket, *flags):
        self.socket, self.log = socket, site.work / f"{name}.log"
        self.command = [*wrapper, site.programs / "voldcsi", f"--endpoint=unix://{socket}", *flags]

    def launch(self):
        with open(self.log, "ab") as log:
            self.process = subprocess.Popen(self.command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        self.client = Client(self.socket)

    def await_answer(self):
        def answers():
            try:
                self.client.call("Probe")
            except Refused as error:
                raise Failed(f"{self.log.stem} does not answer: {error}") from error

        eventually(answers, poll_s=0.01)

    def start(self):
        self.launch()
        self.await_answer()
        return self

    def end(self, number):
        """Returns the exit status. A call that is under way ends by itself."""
        self.expect_running()
        self.process.send_signal(number)
        return self.process.wait(WAIT_S)

    def stop(self):
        expect(f"exit status of {self.log.stem} at SIGTERM", self.end(signal.SIGTERM), 0)
        self.client.close()

    def restart(self):
        self.stop()
        self.start()

    def expect_running(self):
        expect(f"exit status of {self.log.stem}, which should be running", self.process.poll(), None)


class Site:
    def __init__(self, work, build):
        self.work, self.build = work, build
        self.claims = []  # those that the running test has named
        self.known_secrets = set()
        self.start_servers()
        self.start_plugins()

    def start_servers(self):
        self.cluster = Cluster(self.work, self.build)
        self.servers = self.cluster.nodes
        self.cluster.is_one_set = True
        self.cluster.join()
        self.cluster.create_volume({"csi.claims-directory": "/claims"})
        self.volume("quota", VOLUME, "enable")
        self.secrets = self.secrets_of(VOLUME)
        self.volume_id = json.loads(self.cluster.map.read_text())["volume"]["id"]
        self.root = Mount(self.work, self.cluster, self.build, "tcp").path  # the administrator's view

    def start_plugins(self):
        self.programs, self.kubelet, sockets = self.work / "bin", self.work / "kubelet", self.work / "sockets"
        self.state = self.kubelet / "plugins/voldfs"
        for directory in (self.programs, self.state, self.kubelet / "plugins_registry", sockets):
            directory.mkdir(parents=True)
        self.work.chmod(0o755)
        os.chown(sockets, NOBODY, NOBODY)
        run("mount", "--bind", self.build.bin, self.programs)  # the build may lie where nobody cannot go
        run("mount", "--bind", self.kubelet, self.kubelet)
        run("mount", "--make-shared", self.kubelet)
        self.registration = self.kubelet / "plugins_registry/voldfs.sock"
        self.controller = Plugin(self, "controller", AS_NOBODY, sockets / "csi.sock", "--services=controller").start()
        self.node = Plugin(self, "node", IN_CONTAINER, self.state / "csi.sock", "--services=node", "--node_id=worker",
                           f"--state_dir={self.state}", f"--registration={self.registration}", "--cgroup=").start()

    def volume(self, *words):
        return self.servers[0].ask("volume", *words, statuses=DONE)

    def secrets_of(self, volume):
        secret = self.servers[0].ctl("volume", "secret", volume).strip()
        self.known_secrets.add(secret)
        return {"source": f"{','.join(server.address for server in self.servers)}:/{volume}", "secret": secret}

    def add_plain_volume(self, name, brick_suffix=""):
        """Returns the secrets of a new volume with a brick on each of the last two servers."""
        bricks = [f"{server.address}:{self.work}/{name}-{server.name}{brick_suffix}" for server in self.servers[1:]]
        self.volume("create", name, *bricks, "force")
        self.volume("start", name)
        self.await_online(name)
        return self.secrets_of(name)

    def await_online(self, volume):
        eventually(lambda: expect(f"whether the bricks of {volume} are online",
                                  {brick["online"] for brick in self.volume("status", volume)["bricks"].values()},
                                  {True}))

    def limits(self):
        """Returns the hard limit of each quota of the volume, by its path."""
        return {quota["path"]: quota["bytes"]["hard_limit"] for quota in self.volume("quota", VOLUME, "list")["quotas"]}

    def plugin_for(self, method):
        return self.node if method.startswith("Node") else self.controller

    def expect_no_secret(self, where, text):
        expect(f"whether a secret is in {where}", any(secret in text for secret in self.known_secrets), False)

    @contextlib.contextmanager
    def without_kubelet(self):
        """A plugin that does not register itself answers as the specification says, where kubelet needs an OK."""
        usual = self.node.command
        self.node.command = [*usual, "--registration="]
        self.node.restart()
        yield
        self.node.command = usual
        self.node.restart()

    @contextlib.contextmanager
    def without_management(self, servers):
        for server in servers:
            host.kill(server.daemon.pid)
            server.daemon.wait()
        yield
        for server in servers:
            server.start(self.build)
        self.cluster.await_agreement()

    @contextlib.contextmanager
    def without(self, servers):
        """Kills these servers' voldmgmt and all their bricks."""
        with self.without_management(servers):
            for pid, words in host.process_files("cmdline").items():
                if b"/voldbrick\0" in words and any(bytes(server.directory) in words for server in servers):
                    host.kill(pid)
            yield
        self.await_online(VOLUME)
        eventually(lambda: expect("the set", self.volume("heal", VOLUME, "info")["sets"][0]["state"], "healthy"))

    def expect_secrets_kept(self):
        for name in ("cmdline", "environ"):
            self.expect_no_secret(f"a process's {name}", str(host.process_files(name)))
        files = [*self.work.glob("*.log"), *self.work.glob("node?/voldmgmt.log"), *self.work.glob("node?/log/**/*.log"),
                 *self.state.glob("claims/*/log*"), *self.state.glob("claims/*/record.json"),
                 Path("/proc/self/mountinfo")]
        for file in files:
            self.expect_no_secret(file, file.read_text(errors="replace"))

    def clear(self):
        """Ends a test: takes its claims off the node, after which nothing of them may be left there."""
        self.expect_secrets_kept()
        while self.claims:
            self.claims.pop().unmount()
        expect("mounts that are left", host.mounts_below(self.kubelet), [])
        eventually(lambda: expect("daemons that are left", host.daemons(self.kubelet), []))
        expect("state that is left", list(self.state.glob("claims/*")), [])
        self.controller.expect_running()
        self.node.expect_running()
