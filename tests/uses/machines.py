"""Machines that boot systemd, on a network of their own. Each has this host's programs and a disk of its own."""

import fcntl
import os
import shutil
import struct
import subprocess
import uuid
from pathlib import Path

from harness.checks import WAIT_S, eventually, expect, run

SOURCE = Path(__file__).resolve().parents[2]
NETWORK = "10.0.0.0/24"
ADDRESSES = {"server1": "10.0.0.1", "server2": "10.0.0.2", "server3": "10.0.0.3", "client": "10.0.0.4"}
COMMAND_S = 150
POLL_S = 0.3  # a command on a machine takes several processes
DISK_SIZE = "8G"  # sparse
FS_IOC_SHUTDOWN, WITHOUT_LOG_FLUSH = 0x8004587D, 2
# A machine has none of this host's services, users' files and state.
EMPTIED = ("etc/systemd/system", "etc/systemd/network", "etc/ssh", "etc/voldfs", "etc/docker", "etc/exports.d",
           *(f"etc/rc{level}.d" for level in "0123456S"), "home", "mnt", "root", "usr/local", "var/lib/voldfs",
           "var/log/journal")
ON_THE_DISK = ("/data/disk1", "/var/lib/containerd", "/var/lib/containers", "/var/lib/docker")  # not on an overlay
# These would only cost time, or reach the kernel that all machines share.
MASKED = ("timers.target", "getty.target", "systemd-binfmt.service", "systemd-sysctl.service", "systemd-logind.service",
          "rc-local.service", "ldconfig.service")
SYSTEM_CALLS = "open_by_handle_at name_to_handle_at quotactl_fd bpf @keyring"  # for bricks and container engines
NSPAWN_SETTINGS = {"SYSTEMD_NSPAWN_UNIFIED_HIERARCHY": "1", "SYSTEMD_NSPAWN_API_VFS_WRITABLE": "network"}


def install_voldfs(root, build):
    """Does what `cmake --install` does, with links instead of copies."""
    for directory in (root / "usr/local/sbin", root / "etc/voldfs/bricks", root / "usr/local/lib/systemd/system"):
        directory.mkdir(parents=True)
    for program in ("voldmgmt", "voldbrick", "voldfs", "voldctl", "voldcheck"):
        (root / "usr/local/sbin" / program).symlink_to(f"/opt/voldfs/{program}")
    for helper in ("mount.voldfs", "mount.fuse.voldfs"):
        (root / "usr/sbin" / helper).unlink(missing_ok=True)
        (root / "usr/sbin" / helper).symlink_to("/opt/voldfs/mount.voldfs")
    for unit in ("voldmgmt.service", "voldbrick@.service", "voldbrick-protection@.service"):
        shutil.copy(build / unit, root / "usr/local/lib/systemd/system")
    shutil.copy(SOURCE / "tools/packaging/systemd/voldmgmt.conf", root / "etc/voldfs")


class Machine:
    """Needs the sandbox, with a bridge `switch`. `group` is a directory of cgroup2 that the caller removes."""

    def __init__(self, name, work, group, build):
        self.name, self.address, self.build = name, ADDRESSES[name], build
        self.image, self.disk, self.root = work / f"{name}.img", work / f"{name}.disk", work / name
        self.group, self.console, self.nspawn = group / name, work / f"{name}.console", None
        for directory in (self.disk, self.root, self.group):
            directory.mkdir()
        run("truncate", f"--size={DISK_SIZE}", self.image)
        run("mkfs.ext4", "-q", "-I", "512", "-E", "lazy_itable_init=1,lazy_journal_init=1", self.image)
        run("mount", "-o", "loop,noinit_itable", self.image, self.disk)
        for directory in ("overlay", *(path[1:] for path in ON_THE_DISK), *(f"upper/{path}" for path in EMPTIED)):
            (self.disk / directory).mkdir(parents=True)
        for directory in EMPTIED:
            os.setxattr(self.disk / "upper" / directory, "trusted.overlay.opaque", b"y")
        self.mount_root()
        self.install(work)

    def mount_root(self):
        layers = f"lowerdir=/,upperdir={self.disk}/upper,workdir={self.disk}/overlay"
        run("mount", "-t", "overlay", "-o", layers, "overlay", self.root)

    def write(self, path, text):
        """Replaces a file, also if it is a link."""
        file = self.root / path.lstrip("/")
        file.parent.mkdir(parents=True, exist_ok=True)
        file.unlink(missing_ok=True)
        file.write_text(text)

    def install(self, work):
        hosts = "".join(f"{address} {name}\n" for name, address in ADDRESSES.items())
        for path, text in (("hostname", self.name), ("machine-id", uuid.uuid4().hex), ("fstab", ""), ("exports", ""),
                           ("resolv.conf", ""), ("hosts", f"127.0.0.1 localhost\n{hosts}")):
            self.write(f"/etc/{path}", f"{text}\n")
        self.write("/etc/ssh/sshd_config", "HostKey /root/.ssh/id_ed25519\nUsePAM yes\n")
        shutil.copytree(work / "ssh", self.root / "root/.ssh")
        for unit in MASKED:
            (self.root / "etc/systemd/system" / unit).symlink_to("/dev/null")
        install_voldfs(self.root, self.build)

    def power_on(self):
        """Returns before the machine has booted. It sends Ethernet frames, and uses TCP CUBIC."""
        run("sh", "-ec", f"""
            ip netns add {self.name}
            ip link add {self.name} up master switch type veth peer name eth0 netns {self.name}
            ip -n {self.name} address add {self.address}/24 dev eth0
            ip -n {self.name} link set eth0 gso_max_segs 1 up
            ip -n {self.name} route replace {NETWORK} dev eth0 src {self.address} congctl cubic
            ip -n {self.name} route add default dev eth0 congctl cubic""")
        binds = [f"--bind={self.disk}{path}:{path}" for path in ON_THE_DISK]
        with open(self.console, "ab") as console:
            self.nspawn = subprocess.Popen(
                ["sh", "-ec", 'echo $$ >"$0"; exec "$@"', self.group / "cgroup.procs", "systemd-nspawn", "--boot",
                 "--quiet", "--register=no", "--keep-unit", "--console=pipe", "--link-journal=no", "--resolv-conf=off",
                 "--timezone=off", f"--machine={self.name}", f"--directory={self.root}", "--capability=all",
                 "--drop-capability=CAP_SYS_MODULE,CAP_SYS_RAWIO,CAP_SYS_TIME", f"--system-call-filter={SYSTEM_CALLS}",
                 f"--network-namespace-path=/run/netns/{self.name}", "--bind=/dev/fuse", *binds,
                 f"--bind-ro={self.build}/bin:/opt/voldfs", f"--bind-ro={SOURCE}/tests/uses:/opt/uses"],
                env={"PATH": os.environ["PATH"]} | NSPAWN_SETTINGS, stdin=subprocess.DEVNULL,
                stdout=console, stderr=console)

    def await_boot(self):
        self.until("[[ $(systemctl is-system-running) =~ running|degraded ]]", COMMAND_S)

    def command(self, script):
        """Returns the command line that runs `script` as root on the machine."""
        return [SOURCE / "tests/uses/enter", self.group, script]

    def run(self, script, statuses=(0,)):
        return run(*self.command(script), statuses=statuses, timeout_s=COMMAND_S)

    def until(self, script, within_s=WAIT_S):
        eventually(lambda: self.run(script), within_s, POLL_S)

    def await_power_off(self):
        expect(f"the exit status of {self.name}", self.nspawn.wait(COMMAND_S), 0)
        self.lose_memory(is_synced=True)

    def unplug(self):
        run("ip", "link", "set", self.name, "nomaster")

    def cut_power(self):
        """No packet tells the others, and the disk loses what was not synced."""
        self.unplug()
        (self.group / "cgroup.kill").write_text("1")
        self.nspawn.wait(COMMAND_S)
        self.lose_memory(is_synced=False)

    def lose_memory(self, is_synced):
        self.nspawn = None
        run("ip", "link", "delete", self.name)
        run("ip", "netns", "delete", self.name)
        eventually(lambda: remove_groups(self.group))
        self.group.mkdir()
        if not is_synced:
            disk = os.open(self.disk, os.O_RDONLY)
            fcntl.ioctl(disk, FS_IOC_SHUTDOWN, struct.pack("I", WITHOUT_LOG_FLUSH))
            os.close(disk)
        run("umount", self.root, self.disk)
        eventually(lambda: expect("loop devices of the disk", run("losetup", f"--associated={self.image}"), ""))
        run("mount", "-o", "loop,noinit_itable", self.image, self.disk)
        self.mount_root()


def remove_groups(group):
    """Raises Failed while a process is left in them."""
    run("find", group, "-depth", "-type", "d", "-delete")
