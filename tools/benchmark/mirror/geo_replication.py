"""GlusterFS's geo-replication between the two sites, with its default options."""

import os
import shlex
import shutil
import subprocess
import time
from collections.abc import Callable
from pathlib import Path

from .. import machine
from ..replica.switch import address
from ..scale.site import wait_long
from .site import OTHER, SOURCE, Copier, Place, Time

SSHD = "/usr/sbin/sshd"
ROLLOVER_S = 15  # A brick closes its log of changes this often, and only then are they sent.
# Each server has its own copy of these directories, so that nothing of the machine's is read or changed.
PRIVATE = ("/var/lib/glusterd", "/var/log/glusterfs", "/var/lib/misc", "/run", "/root", "/etc/ssh")
HOOKS = "/var/lib/glusterd/hooks/1/gsync-create"  # They send the keys to the other site.
SSHD_CONFIG = """ListenAddress {address}
HostKey /etc/ssh/host_key
PermitRootLogin prohibit-password
PasswordAuthentication no
KbdInteractiveAuthentication no
Subsystem sftp internal-sftp
"""


def is_installed() -> bool:
    return bool(shutil.which("glusterd") and shutil.which("ssh")) and os.path.exists(SSHD)


class Server:
    """A glusterd in a mount namespace of its own, and a volume of one brick."""

    def __init__(self, place: Place, host: int, name: str, disk: str, rsync: str) -> None:
        self.name, self.address, self.brick = name, address(host), Path(disk, "brick")
        self.state, self.top = Path(place.work, f"{name}-state"), Path(place.work, name)
        for directory in PRIVATE:
            self.path(directory).mkdir(parents=True, mode=0o700 if directory == "/root" else 0o755)
        shutil.copytree(HOOKS, self.path(HOOKS))
        script = "".join(f"mount --bind {self.path(directory)} {directory}; " for directory in PRIVATE)
        script += f"mount --bind {shlex.quote(rsync)} /usr/bin/rsync; "
        with place.switch.on(host), open(f"{self.top}-server.log", "ab") as log:
            daemon = subprocess.Popen(["unshare", "--mount", "sh", "-ec", f"{script} exec glusterd --no-daemon"],
                                      stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        self.enter = ("nsenter", f"--target={daemon.pid}", "--mount", "--net", "--uts")
        machine.wait_for("glusterd", self.path("/run/glusterd.socket").exists)
        self.gluster("volume", "create", name, f"{self.address}:{self.brick}", "force")
        self.gluster("volume", "start", name)
        self.top.mkdir()
        with place.switch.on(host):
            machine.run("mount", "-t", "glusterfs", "-o", f"log-file={self.top}.log", f"{self.address}:/{name}",
                        str(self.top))

    def path(self, inside: str) -> Path:
        return self.state / inside.lstrip("/")

    def run(self, *command: str) -> str:
        return machine.run(*self.enter, *command)

    def gluster(self, *arguments: str) -> str:
        return self.run("gluster", "--mode=script", *arguments)


def new_key(path: Path) -> str:
    """Returns its public half."""
    path.parent.mkdir(mode=0o700, exist_ok=True)
    machine.run("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", str(path))
    return Path(f"{path}.pub").read_text()


class GeoReplication(Copier):
    """It has no rounds, so it is stopped while the files are written, and then catches up from its log of changes.
    `rsync` is the program that it uses at both sites."""

    def __init__(self, place: Place, rsync: str) -> None:
        disks = [place.new_disk(f"{name}-disk") for name in ("primary", "secondary")]
        self.primary = Server(place, SOURCE, "primary", disks[0], rsync)
        self.secondary = Server(place, OTHER, "secondary", disks[1], rsync)
        self.source, self.copy = self.primary.top, self.secondary.top
        self.start_sshd()
        self.primary.gluster("system::", "execute", "gsec_create")
        self.session("create", "push-pem")
        log = self.primary.path("/var/log/glusterfs/glusterd.log")
        machine.wait_for("the keys of geo-replication", lambda: f"Ran script: {HOOKS}" in log.read_text())
        (self.source / "first").write_text("This file shows that data arrives.")
        self.start_until("status=Changelog Crawl")
        machine.wait_for(f"a file's data by geo-replication with {rsync} (see docs/benchmarks.md)",
                         self.arrival(["first"]))

    def start_sshd(self) -> None:
        primary, secondary = self.primary, self.secondary
        host_key = new_key(secondary.path("/etc/ssh/host_key"))
        user_key = new_key(primary.path("/root/.ssh/id_ed25519"))
        primary.path("/root/.ssh/known_hosts").write_text(f"{secondary.address} {host_key}")
        secondary.path("/root/.ssh").mkdir(mode=0o700)
        secondary.path("/root/.ssh/authorized_keys").write_text(user_key)
        secondary.path("/etc/ssh/sshd_config").write_text(SSHD_CONFIG.format(address=secondary.address))
        secondary.path("/run/sshd").mkdir()
        secondary.run(SSHD, "-E", f"{secondary.top}-sshd.log")

    def session(self, *words: str) -> str:
        return self.primary.gluster("volume", "geo-replication", self.primary.name,
                                    f"{self.secondary.address}::{self.secondary.name}", *words)

    def start_until(self, event: str) -> None:
        before = self.log().count(event)
        self.session("start")
        self.is_started = True
        machine.wait_for(f"the line {event!r} in the log of geo-replication", lambda: self.log().count(event) > before)

    def hold(self) -> None:
        if self.is_started:
            self.session("stop")
        self.is_started = False

    def arrival(self, paths: list[str]) -> Callable[[], bool]:
        """A file has arrived when it has its size and its mtime on the other brick."""
        def facts(top: Path, path: str) -> tuple[int, int] | None:
            try:
                status = (top / path).stat()
            except FileNotFoundError:
                return None
            return status.st_size, int(status.st_mtime)

        def has_arrived() -> bool:
            while waiting and facts(self.secondary.brick, waiting[-1][0]) == waiting[-1][1]:
                waiting.pop()
            return not waiting

        waiting = [(path, facts(self.source, path)) for path in paths]
        return has_arrived

    def send(self, directory: str, changed: list[str]) -> Time:
        """Neither the wait for the log nor the start of the session counts."""
        has_arrived = self.arrival(changed)
        time.sleep(ROLLOVER_S + 1)
        self.start_until("starting history crawl")
        begun = time.monotonic()
        wait_long(f"geo-replication has sent {directory}", has_arrived)
        seconds = time.monotonic() - begun
        # It records its progress after the last file, and would otherwise send the same files again.
        wait_long("the end of the crawl",
                  lambda: "finished history crawl" in self.log().rpartition("starting history crawl")[2])
        return Time(seconds)

    def log(self) -> str:
        return "".join(path.read_text() for path in self.primary.state.glob("var/log/*/geo-replication/*/gsyncd.log"))
