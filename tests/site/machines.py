"""The site's machines and their disks. Each machine has a network, mount and UTS namespace of its own."""

import errno
import fcntl
import os
import signal
import subprocess
import uuid
from contextlib import suppress
from pathlib import Path

from benchmark.disk import end_processes
from benchmark.drive import SECTOR_BYTES, Drive
from benchmark.machine import attach_loop
from harness.builds import Build
from harness.checks import Failed, eventually, expect, run
from harness.network import Host

HOME = "/run/host"  # On each machine, this holds what survives a reboot.
MOUNT_POINT = f"{HOME}/mnt"
API_PORT = 24107
MIB = 1 << 20
FORMATS = {  # the size of a disk in MiB, and the command that formats it
    "ext4": (128, ("mkfs.ext4", "-q", "-F", "-b", "4096", "-I", "512", "-m", "0")),
    "xfs": (320, ("mkfs.xfs", "-q", "-f", "-m", "reflink=1")),
    "xfs-without-reflinks": (320, ("mkfs.xfs", "-q", "-f", "-m", "reflink=0")),
    "btrfs": (320, ("mkfs.btrfs", "-q", "-f")),
}
NO_LEASES = "tests/libno_leases.so"
FAKETIME = "/usr/$LIB/faketime/libfaketimeMT.so.1"
# A brick keeps the kernel's clock, because it compares that with time stamps, which no namespace can shift.
FAKETIME_SETTINGS = ("FAKETIME_SKIP_CMDS=voldbrick", f"FAKETIME_TIMESTAMP_FILE={HOME}/clock",
                     "FAKETIME_CACHE_DURATION=1", "DONT_FAKE_MONOTONIC=1", "NO_FAKE_STAT=1", "FAKE_UTIME=0")
BOOT = f"""
mount -t tmpfs -o mode=755 tmpfs /run
mount -t tmpfs tmpfs /dev/shm  # libfaketime leaves files there that are named by process id.
mkdir {HOME}
mount --bind "$1" {HOME}
mount --bind {HOME}/boot_id /proc/sys/kernel/random/boot_id
hostname "$0"
echo ready
exec sleep infinity
"""


class Disk:
    """A small file system in memory, for one brick. With `can_be_slow`, it lies on a model of a drive."""

    def __init__(self, machine: "Machine", file_system: str, inodes: int, can_be_slow: bool) -> None:
        self.machine, self.inodes, self.can_be_slow = machine, inodes, can_be_slow
        self.directory = f"{HOME}/disk{len(machine.disks) + 1}"
        self.file_system, self.drive, self.device = file_system, None, ""
        self.image = os.memfd_create("disk", os.MFD_ALLOW_SEALING | os.MFD_CLOEXEC)
        self.format()
        machine.disks.append(self)
        self.mount()

    @property
    def brick(self) -> str:
        return f"{self.machine.name}:{self.directory}/brick"

    @property
    def path(self) -> Path:
        """Where the test sees the disk."""
        return self.machine.path(self.directory)

    @property
    def can_clone(self) -> bool:
        return self.file_system in ("xfs", "btrfs")

    def format(self) -> None:
        mib, command = FORMATS[self.file_system]
        os.truncate(self.image, 0)
        os.truncate(self.image, mib * MIB)
        options = ("-N", str(self.inodes)) if self.file_system == "ext4" else ()
        run(*command, *options, f"/proc/{os.getpid()}/fd/{self.image}")

    def mount(self) -> None:
        if self.can_be_slow:
            cover = self.machine.home / f"drive-{uuid.uuid4()}"
            cover.touch()
            self.drive = Drive(str(cover), self.image)
        image = os.open(self.drive.path, os.O_RDWR | os.O_DIRECT) if self.drive else os.dup(self.image)
        loop, self.device = attach_loop(image, SECTOR_BYTES)
        try:
            self.machine.run("mount", "--mkdir", self.device, self.directory)
        finally:
            os.close(loop)
            os.close(image)

    def unmount(self, with_protection: bool = False) -> None:
        """Without `with_protection`, it fails if the brick has left its write protection behind."""
        eventually(lambda: self.machine.run("umount", *["--recursive"] * with_protection, self.directory))
        if self.drive:
            self.drive.remove()

    def cut_power(self) -> None:
        """The device fails all further writes. The next mount gets a copy of what it holds."""
        sealed, self.image = self.image, os.memfd_create("disk", os.MFD_ALLOW_SEALING | os.MFD_CLOEXEC)
        fcntl.fcntl(sealed, fcntl.F_ADD_SEALS, fcntl.F_SEAL_WRITE)
        run("cp", "--sparse=always", *(f"/proc/{os.getpid()}/fd/{fd}" for fd in (sealed, self.image)))
        os.close(sealed)

    def replace(self, file_system: str) -> None:
        """Puts an empty disk in its place."""
        self.unmount()
        self.file_system = file_system
        os.close(self.image)
        self.image = os.memfd_create("disk", os.MFD_ALLOW_SEALING | os.MFD_CLOEXEC)
        self.format()
        self.mount()

    def is_protected(self) -> bool:
        """Whether other programs see the brick's directory read-only."""
        with suppress(FileNotFoundError):
            return bool(os.statvfs(self.path / "brick").f_flag & os.ST_RDONLY)
        return False

    def unprotect(self) -> None:
        """Lifts the write protection that a killed brick has left."""
        if self.is_protected():
            run(*self.machine.program("voldbrick"), "--unprotect", f"--path={self.directory}/brick")

    def brick_pid(self) -> int | None:
        """Returns None if no process serves the brick."""
        with suppress(FileNotFoundError, ValueError):
            pid = int((self.path / "brick/.voldfs/lock").read_text())
            return pid if pid in self.machine.processes("voldbrick") else None
        return None

    def free_share(self) -> float:
        """Returns the free part of the space or of the inodes, whichever is less."""
        usage = os.statvfs(self.path)
        return min(usage.f_bavail / usage.f_blocks, usage.f_favail / usage.f_files if usage.f_files else 1)

    def start_ballast(self) -> bool:
        """Returns False if the disk is already too full for a directory and an empty file."""
        return (has_room(lambda: (self.path / "ballast").mkdir(exist_ok=True))
                and has_room((self.path / "ballast/space").touch))

    def fill_space(self, bytes_left: int) -> None:
        """Does what another program on the server might do, outside of the brick."""
        if not self.start_ballast():
            return
        with open(self.path / "ballast/space", "ab") as file:
            while True:
                usage = os.statvfs(self.path)
                step = min(usage.f_bavail * usage.f_bsize - bytes_left, 4 * MIB)
                if step <= 0 or not has_room(os.posix_fallocate, file.fileno(), os.fstat(file.fileno()).st_size, step):
                    return

    def fill_inodes(self, inodes_left: int) -> None:
        if not self.start_ballast():
            return
        for _ in range(os.statvfs(self.path).f_favail - inodes_left):
            if not has_room(os.mknod, self.path / "ballast" / uuid.uuid4().hex[:12]):
                return

    def remove_ballast(self) -> None:
        self.machine.run("rm", "-rf", f"{self.directory}/ballast")


def has_room(call, *arguments) -> bool:
    try:
        call(*arguments)
    except OSError as error:
        if error.errno != errno.ENOSPC:
            raise
        return False
    return True


class Machine:
    """A server or a client. `build` is the release that is installed on it. An NFS gateway has its leases turned off,
    and mounts with export=on."""

    def __init__(self, work: Path, host: Host, build: Build, has_own_clock: bool, is_gateway: bool) -> None:
        self.name, self.address, self.host, self.build = host.name, host.address, host, build
        self.home = work / self.name
        self.home.mkdir()
        self.has_own_clock, self.is_gateway, self.api_port = has_own_clock, is_gateway, API_PORT
        # The machines see each other's processes, and voldmgmt finds a brick by the path of its flag file.
        self.places = {"state": f"{HOME}/state", "conf": f"{HOME}/conf-{self.name}"}
        self.disks: list[Disk] = []
        self.daemon: subprocess.Popen | None = None
        self.is_on = self.is_mounted = False
        self.set_clock(0)
        self.boot()

    def __str__(self) -> str:
        return self.name

    def boot(self) -> None:
        (self.home / "boot_id").write_text(f"{uuid.uuid4()}\n")
        self.init = subprocess.Popen([*self.host.enter, "unshare", "--mount", "--uts", "sh", "-ec", BOOT, self.name,
                                      self.home], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE)
        with self.init.stdout as output:
            expect(f"the boot of {self}", output.readline(), b"ready\n")
        self.root = Path(f"/proc/{self.init.pid}/root")
        for disk in self.disks:
            disk.mount()
        self.is_on = True

    def path(self, inside: str) -> Path:
        return self.root / inside.lstrip("/")

    @property
    def enter(self) -> list[str | Path]:
        return ["nsenter", f"--target={self.init.pid}", "--mount", "--net", "--uts"]

    def run(self, *command: str | Path) -> str:
        return run(*self.enter, *command)

    def program(self, name: str) -> list[str | Path]:
        """Returns the words that start a program of voldfs on this machine."""
        # fs.leases-enable belongs to the whole kernel, so a library imitates it.
        libraries = [str(self.build.bin.parent / NO_LEASES)] * self.is_gateway
        libraries += [FAKETIME] * self.has_own_clock
        settings = [f"LD_PRELOAD={' '.join(libraries)}", *FAKETIME_SETTINGS] * bool(libraries)
        return [*self.enter, "env", *settings, self.build.bin / name]

    def set_clock(self, offset_s: int) -> None:
        self.clock_offset_s = offset_s
        (self.home / "clock.new").write_text(f"{offset_s:+}\n")
        (self.home / "clock.new").rename(self.home / "clock")

    def voldctl(self, *words: str) -> list[str | Path]:
        places = [f"--{kind}-dir={at}" for kind, at in self.places.items()]
        return [*self.program("voldctl"), "--mode=script", *places, *words]

    def start_management(self) -> None:
        flags = [f"--listen={self.address}:{self.api_port}", "--brick_manager=fork", f"--log_dir={HOME}/log",
                 *(f"--{kind}_dir={at}" for kind, at in self.places.items())]
        with open(self.home / "voldmgmt.log", "ab") as log:
            self.daemon = subprocess.Popen([*self.program("voldmgmt"), *flags], stdin=subprocess.DEVNULL, stdout=log,
                                           stderr=log)

    def stop_management(self, how: signal.Signals) -> None:
        if self.daemon:
            expect(f"the exit status of voldmgmt on {self}, which should be running", self.daemon.poll(), None)
            end_processes([self.daemon.pid], how)
            self.daemon.wait()
        self.daemon = None

    def mount(self, source: str, at: str = MOUNT_POINT) -> None:
        self.run("mkdir", "-p", at)
        run(*self.program("mount.voldfs"), source, at, "-o",
            f"secret={HOME}/secret,map-cache={HOME}/maps,log-file={HOME}/mount.log" + ",export=on" * self.is_gateway)
        self.is_mounted |= at == MOUNT_POINT

    def unmount(self, at: str = MOUNT_POINT) -> None:
        eventually(lambda: self.run("umount", at))  # The release of a closed file may still be on its way.
        self.is_mounted &= at != MOUNT_POINT

    def processes(self, name: str | None = None) -> list[int]:
        """Returns those of the sandbox that run on this machine, except for its first."""
        own, found = os.readlink(f"/proc/{self.init.pid}/ns/mnt"), []
        for process in Path("/proc").glob("[0-9]*"):
            with suppress(FileNotFoundError, ProcessLookupError):
                if os.readlink(process / "ns/mnt") == own and name in (None, (process / "comm").read_text().strip()):
                    found.append(int(process.name))
        return [pid for pid in found if pid != self.init.pid]

    def signal_all(self, how: signal.Signals) -> None:
        """Repeats itself, because voldmgmt may start a brick meanwhile."""
        signalled: set[int] = set()
        while others := set(self.processes()) - signalled:
            for pid in others:
                with suppress(ProcessLookupError):
                    os.kill(pid, how)
            signalled |= others

    def lose_power(self) -> None:
        """REQUIRES: its processes are stopped, so that none sees its disk fail."""
        for disk in self.disks:
            disk.cut_power()
        self.stop_management(signal.SIGKILL)
        end_processes(self.processes(), signal.SIGKILL)
        if self.is_mounted:  # The kernel keeps the files that a dead mount had open by passthrough.
            self.run("umount", "--lazy", MOUNT_POINT)
        self.switch_off(is_orderly=False)

    def switch_off(self, is_orderly: bool = True) -> None:
        """A power cut ends all mounts. In an orderly shutdown, each brick must have lifted its write protection."""
        self.is_on = self.is_mounted = False
        if remaining := self.processes():
            raise Failed(f"{self} still runs the processes {remaining}")
        for disk in self.disks:
            disk.unmount(with_protection=not is_orderly)
        self.init.kill()
        self.init.wait()
