"""docs/uses/nfs.md with the kernel's NFS server and client, which the host may lack. Runs in a guest of
tools/on-kernel, and changes its /etc. The guest is slow, so it runs neither systemd nor voldmgmt."""

import fcntl
import os
import re
import sys
import tempfile
from pathlib import Path

import pages
from benchmark.bricks import make_bricks
from disks.spinning_set import Replica
from harness import checks
from harness.checks import eventually, expect
from workload import Workload, numbers, say

PAGE = "uses/nfs.md"
WRITER = Path(__file__).with_name("writer")
EXPORTED, OTHER, IMPORTED = Path("/mnt"), Path("/srv/other"), Path("/srv/vol")
SLOW_S = 600
FORGOTTEN = 5  # files
# What Debian's units do, with a shorter grace period.
SYSTEMCTL = """
systemctl() {
    case "$*" in
        "restart nfs-server") exportfs -r; rpc.mountd; rpc.nfsd --grace-time=10 ;;
        "restart nfs-ganesha")
            echo 'NFSV4 { Graceless = true; }' >>/etc/ganesha/ganesha.conf
            ganesha.nfsd -f /etc/ganesha/ganesha.conf -L /var/log/ganesha.log -p /run/ganesha/ganesha.pid ;;
        *) return 1 ;;
    esac
}
"""


def run(*command):
    return checks.run(*command, timeout_s=SLOW_S)


def shell(script):
    return run("bash", "-ec", SYSTEMCTL + script)


class PlainReplica(Replica):
    """On the guest's own disk."""

    def __init__(self, log, command):
        self.log, self.command = log, command
        self.start(command)


def await_primary(replicas):
    """Returns the primary when the set is healthy."""
    def is_healthy():
        primaries[:] = [each for each in replicas if {"serving": 1, "set_in_sync": 3}.items() <= each.metrics().items()]
        expect("primaries with all replicas in sync", len(primaries), 1)

    primaries = []
    eventually(is_healthy, SLOW_S, poll_s=2)
    return primaries[0]


def set_up(work, programs):
    volume = work / "vol.json"
    names = [f"127.0.0.{number}:{work}/brick{number}" for number in (2, 3, 4)]
    bricks = make_bricks(run, str(programs), str(volume), "--replica=3", "--unix-dir", "", "vol", *names,
                         encryption="off")
    replicas = [PlainReplica(work / f"{number}.log", brick.command) for number, brick in enumerate(bricks)]
    await_primary(replicas)
    say("the set is healthy")
    option = re.search(r"_netdev/&,(\S+)/", pages.script(PAGE, "The mount"))[1]
    for path, more in ((EXPORTED, f",{option}"), (OTHER, "")):
        path.mkdir(exist_ok=True)
        run(programs / "mount.voldfs", volume, path, "-o", f"transport=tcp{more}")
    EXPORTED.chmod(0o1777)
    shell("""ip address add 10.0.0.4/24 dev lo
        printf '127.0.0.1 localhost\\n10.0.0.4 gateway\\n' >/etc/hosts; : >/etc/exports
        mkdir -p /run/ganesha /run/rpcbind; modprobe nfsd; mount -t nfsd nfsd /proc/fs/nfsd; rpcbind""")
    return replicas


def expect_locked(path):
    with open(path, "a") as file:
        try:
            fcntl.lockf(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            return
    expect("another mount meets an NFS client's lock", False, True)


def expect_handles_stay(here, there):
    """An NFS client holds directories and files while the gateway's kernel forgets them."""
    for number in range(FORGOTTEN):
        (there / f"d{number}").mkdir()
        (there / f"d{number}/file").write_text(str(number))
    held = [os.open(here / f"d{number}", os.O_PATH) for number in range(FORGOTTEN)]
    Path("/proc/sys/vm/drop_caches").write_text("2")
    for number, directory in enumerate(held):
        with open(os.open("file", os.O_RDONLY, dir_fd=directory)) as file:
            expect("a file in a forgotten directory", file.read(), str(number))
        os.close(directory)


def expect_changes_show(here, there):
    (there / "changed").write_text("old")
    for text in ("new", "newer"):
        with open(here / "changed") as held:  # a server may delegate it now
            held.read()
            (there / "changed").write_text(text)
            expect("a file that another mount has changed", (here / "changed").read_text(), text)


def serve(replicas, heading, name):
    shell(pages.script(PAGE, heading))
    shell(pages.script(PAGE, "A client"))
    here, there = IMPORTED / name, OTHER / name
    here.mkdir()
    expect("the owner of root's directory", there.stat().st_uid in (65534, 2**32 - 2), True)
    say(f"{name}: mounted")
    with open(here / "locked", "w") as locked:
        fcntl.lockf(locked, fcntl.LOCK_EX)
        expect_locked(there / "locked")
        primary = await_primary(replicas)
        writer = Workload([WRITER, here / "lines"])
        writer.survives(f"{name}: the primary is killed", primary.process.kill)
        count = writer.finish()
        expect("the lines", numbers((there / "lines").read_text()), numbers(count))
        expect_locked(there / "locked")
    primary.process.wait()
    primary.start(primary.command)
    expect_changes_show(here, there)
    expect_handles_stay(here, there)
    run("umount", IMPORTED)


def main():
    expect("this is a guest of tools/on-kernel", Path("/run/guest").is_dir(), True)
    replicas = set_up(Path(tempfile.mkdtemp()), Path(sys.argv[1], "bin"))
    say("the volume is mounted")
    serve(replicas, "The kernel's server", "kernel")
    shell("rpc.nfsd 0; exportfs -au")
    serve(replicas, "NFS-Ganesha", "ganesha")
    say("passed")


main()
