"""A model of a drive, for the benchmarks and for tests/disks: an image behind FUSE, with one arm and one bad sector.

It serves one request at a time, in the order of arrival, and has no cache. So each write pays for its seek, and a flush
costs nothing. A loop device with direct I/O passes its errors on."""

import ctypes
import errno
import mmap
import os
import struct
import time
import traceback
from contextlib import suppress
from typing import NamedTuple

from . import machine

SEEKS_PER_S, BYTES_PER_S = 150, 150e6
SECTOR_BYTES = 512
TRANSFER_MAX = 1 << 20
HANG_POLL_S = 0.01

# linux/fuse.h
FORGET, GETATTR, OPEN, READ, WRITE, FSYNC, INIT, INTERRUPT, BATCH_FORGET = 2, 3, 14, 15, 16, 20, 26, 36, 42
BIG_WRITES, MAX_PAGES, FOPEN_DIRECT_IO = 1 << 5, 1 << 22, 1
HEADER = struct.Struct("<IIQ24x")
TRANSFER = struct.Struct("<8xQI20x")

CLONE_NEWNS, MS_REC, MS_PRIVATE, MNT_DETACH = 0x20000, 1 << 14, 1 << 18, 2
libc = ctypes.CDLL(None, use_errno=True)


class Counts(NamedTuple):
    """Of the requests that a drive has completed, also without its delay."""

    reads: int
    sectors_read: int
    writes: int
    flushes: int
    seeks: int  # those that take the whole time of a seek

    def since(self, earlier: "Counts") -> "Counts":
        return Counts(*(now - then for now, then in zip(self, earlier, strict=True)))


class Panel(ctypes.Structure):
    """What a drive's user and its server share. A setting counts from the next request on."""

    _fields_ = [("seeks_per_s", ctypes.c_double), ("bytes_per_s", ctypes.c_double),
                ("is_delayed", ctypes.c_bool), ("hangs", ctypes.c_bool),
                ("bad_offset", ctypes.c_int64), ("bad_error", ctypes.c_int),
                *((name, ctypes.c_uint64) for name in Counts._fields)]


def check(what: str, result: int) -> None:
    if result != 0:
        raise machine.Failed(f"{what}: {os.strerror(ctypes.get_errno())}")


def mount_image(image_fd: int, directory: str, sector_bytes: int, options: str = "defaults") -> None:
    """Through a new loop device, which goes with the mount."""
    device, path = machine.attach_loop(image_fd, sector_bytes)
    try:
        machine.run("mount", "-o", options, path, directory)
    finally:
        os.close(device)


class Drive:
    """Covers the file `path` with the image. It begins without delay. Its server is a child process, which ends with
    `remove()` or with the caller's PID namespace."""

    def __init__(self, path: str, image_fd: int) -> None:
        self.path = path
        self.panel = Panel.from_buffer(mmap.mmap(-1, ctypes.sizeof(Panel)))
        self.set_speed()
        channel = os.open("/dev/fuse", os.O_RDWR)
        try:
            options = f"fd={channel},rootmode=100000,user_id=0,group_id=0,allow_other"
            check("the drive's mount", libc.mount(b"drive", path.encode(), b"fuse", 0, options.encode()))
            if os.fork() == 0:
                Server(self.panel, image_fd, channel).live()
        finally:
            os.close(channel)
        os.stat(path)  # waits for the server

    def mount(self, directory: str, options: str = "defaults") -> None:
        image = os.open(self.path, os.O_RDWR | os.O_DIRECT)
        try:
            mount_image(image, directory, SECTOR_BYTES, options)
        finally:
            os.close(image)

    def remove(self) -> None:
        check("the drive's unmount", libc.umount2(self.path.encode(), MNT_DETACH))

    def set_speed(self, seeks_per_s: float = SEEKS_PER_S, bytes_per_s: float = BYTES_PER_S) -> None:
        self.panel.seeks_per_s, self.panel.bytes_per_s = seeks_per_s, bytes_per_s

    def set_delayed(self, is_delayed: bool) -> None:
        self.panel.is_delayed = is_delayed

    def set_hanging(self, hangs: bool) -> None:
        """Requests wait meanwhile, and none fails."""
        self.panel.hangs = hangs

    def counts(self) -> Counts:
        return Counts(*(getattr(self.panel, name) for name in Counts._fields))

    def spoil(self, offset: int, error: int) -> None:
        """Until the sector is written."""
        self.panel.bad_offset, self.panel.bad_error = offset, error

    def is_spoilt(self) -> bool:
        return bool(self.panel.bad_error)


class Server:
    def __init__(self, panel: Panel, image: int, channel: int) -> None:
        self.panel, self.image, self.channel = panel, image, channel
        self.arm = 0  # the offset behind the last transfer

    def live(self) -> None:
        """Never returns."""
        try:
            self.let_go()
            self.serve()
        except OSError as error:
            if error.errno not in (errno.ENODEV, errno.ECONNABORTED):  # unmounted
                traceback.print_exc()
        except Exception:
            traceback.print_exc()
        finally:
            os._exit(0)

    def let_go(self) -> None:
        """Gives up the parent's files and mounts. They would keep other disks mounted. And as the last process to leave
        the parent's namespace, the server would wait for itself to unmount its disk."""
        for fd in set(map(int, os.listdir("/proc/self/fd"))) - {0, 1, 2, self.image, self.channel}:
            with suppress(OSError):  # that of the listing
                os.close(fd)
        check("unshare", libc.unshare(CLONE_NEWNS))
        check("private mounts", libc.mount(None, b"/", None, MS_REC | MS_PRIVATE, None))
        check("leaving the mounts", libc.umount2(b"/", MNT_DETACH))

    def serve(self) -> None:
        request = memoryview(bytearray(2 * TRANSFER_MAX))
        while size := os.readv(self.channel, [request]):
            _, operation, unique = HEADER.unpack_from(request)
            if operation not in (FORGET, BATCH_FORGET, INTERRUPT):
                error, body = self.answer(operation, request[HEADER.size:size])
                with suppress(FileNotFoundError):  # The kernel has dropped the request, as it does at an unmount.
                    os.writev(self.channel, [struct.pack("<IiQ", 16 + len(body), -error, unique), body])

    def answer(self, operation: int, body: memoryview) -> tuple[int, bytes]:
        """Returns an errno and the reply."""
        if operation == INIT:
            return 0, struct.pack("<4I2H2IH34x", 7, 31, 0, BIG_WRITES | MAX_PAGES, 16, 12, TRANSFER_MAX, 1,
                                  TRANSFER_MAX // mmap.PAGESIZE)
        if operation == GETATTR:
            return 0, struct.pack("<Q8x2Q44x2I20x", 3600, 1, os.fstat(self.image).st_size, 0o100600, 1)
        if operation == OPEN:
            return 0, struct.pack("<8xI4x", FOPEN_DIRECT_IO)  # or a page cache would hide reads
        if operation not in (READ, WRITE, FSYNC):
            return errno.ENOSYS, b""
        while self.panel.hangs:
            time.sleep(HANG_POLL_S)
        if operation == FSYNC:
            self.panel.flushes += 1
            return 0, b""
        offset, size = TRANSFER.unpack_from(body)
        done = time.monotonic() + self.move_arm(offset, size)
        reply = self.read(offset, size) if operation == READ else self.write(offset, body[TRANSFER.size:])
        if self.panel.is_delayed:
            time.sleep(max(0, done - time.monotonic()))
        return reply

    def move_arm(self, offset: int, size: int) -> float:
        """Returns the seconds of the transfer. A short gap ahead passes under the head sooner than a seek ends."""
        seek_s: float = 1 / self.panel.seeks_per_s
        byte_s: float = 1 / self.panel.bytes_per_s
        gap_s = (offset - self.arm) * byte_s
        self.arm = offset + size
        if not 0 <= gap_s < seek_s:
            self.panel.seeks += 1
            gap_s = seek_s
        return gap_s + size * byte_s

    def meets_bad_sector(self, offset: int, size: int) -> bool:
        return bool(self.panel.bad_error and offset <= self.panel.bad_offset < offset + size)

    def read(self, offset: int, size: int) -> tuple[int, bytes]:
        if self.meets_bad_sector(offset, size):
            return self.panel.bad_error, b""
        self.panel.reads += 1
        self.panel.sectors_read += size // SECTOR_BYTES
        return 0, os.pread(self.image, size, offset)

    def write(self, offset: int, data: memoryview) -> tuple[int, bytes]:
        if self.meets_bad_sector(offset, len(data)):
            self.panel.bad_error = 0
        self.panel.writes += 1
        try:
            return 0, struct.pack("<I4x", os.pwrite(self.image, data, offset))
        except PermissionError:  # A sealed image stands for a drive without power.
            return errno.EIO, b""
