"""Disks with ext4 that can be made cold and can lose their power, for the benchmarks and for tests/disks."""

import fcntl
import os
import select
import signal
import struct
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path

from . import machine
from .drive import Drive, mount_image

SHUTDOWN, NO_LOG_FLUSH = 0x8004587D, 2  # EXT4_IOC_SHUTDOWN
JOURNAL_MIB = 128


class Disk:
    """Mounted at `directory`, which is made. Its image is sparse, and has no name in the directory `root_fd`."""

    def __init__(self, root_fd: int, directory: str, gib: int, inodes: int) -> None:
        self.directory = directory
        self.image = os.open(".", os.O_TMPFILE | os.O_RDWR, 0o600, dir_fd=root_fd)
        os.truncate(self.image, gib << 30)
        # Nothing is left for the kernel to initialize later, beside a measurement.
        machine.run("mkfs.ext4", "-q", "-F", "-b", "4096", "-I", "512", "-N", str(inodes), "-J", f"size={JOURNAL_MIB}",
                    "-E", "assume_storage_prezeroed=1", f"/proc/{os.getpid()}/fd/{self.image}")
        os.makedirs(directory, exist_ok=True)
        self.connect()
        self.mount()

    def connect(self) -> None:
        """Prepares what lies between the image and the loop device."""

    def mount(self, options: str = "defaults") -> None:
        mount_image(self.image, self.directory, 4096, options)

    def unmount(self) -> None:
        """Returns when the file system and its caches are gone, so no other mount namespace may have it."""
        number = os.stat(self.directory).st_dev
        device = Path(f"/sys/dev/block/{os.major(number)}:{os.minor(number)}").resolve().name
        entry = Path("/sys/fs/ext4", device)
        own = entry.stat().st_ino  # somebody else may take the loop device next

        def is_gone() -> bool:
            with suppress(FileNotFoundError):
                return entry.stat().st_ino != own
            return True

        machine.unmount(self.directory, "--recursive")  # a killed brick leaves its write protection mounted
        machine.wait_for(f"the end of the file system of {self.directory}", is_gone)

    def cut_power(self) -> None:
        """What the journal has not committed is lost. All calls fail until the next mount."""
        directory = os.open(self.directory, os.O_RDONLY)
        try:
            fcntl.ioctl(directory, SHUTDOWN, struct.pack("I", NO_LOG_FLUSH))
        finally:
            os.close(directory)

    def discard(self) -> None:
        """Frees the image of a disk that is not mounted."""
        os.close(self.image)


class SpinningDisk(Disk):
    """On a `drive`, which begins without delay."""

    def connect(self) -> None:
        path = Path(f"{self.directory}.drive")
        path.touch()
        self.drive = Drive(str(path), self.image)

    def mount(self, options: str = "defaults") -> None:
        self.drive.mount(self.directory, options)

    def discard(self) -> None:
        self.drive.remove()
        super().discard()


def end_processes(pids: Iterable[int], how: signal.Signals) -> None:
    """Signals all at once, and waits until they have ended."""
    processes = {}
    try:
        for pid in pids:
            with suppress(ProcessLookupError):
                processes[pid] = os.pidfd_open(pid)
                signal.pidfd_send_signal(processes[pid], how)
        for pid, process in processes.items():
            if not select.select([process], [], [], machine.WAIT_S)[0]:
                raise machine.Failed(f"process {pid} has not ended within {machine.WAIT_S} s of {how.name}")
    finally:
        for process in processes.values():
            os.close(process)


def black_out(pids: list[int], disks: Iterable[Disk]) -> None:
    """The processes and the disks lose their power at one moment. The disks are left unmounted."""
    disks = list(disks)
    for pid in pids:
        with suppress(ProcessLookupError):
            os.kill(pid, signal.SIGSTOP)  # so that none sees its disk fail, or its peers go
    for disk in disks:
        disk.cut_power()
    end_processes(pids, signal.SIGKILL)
    for disk in disks:
        disk.unmount()
