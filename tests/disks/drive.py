"""A disk image behind FUSE, with one sector that cannot be read. A loop device with direct I/O passes its error on."""

import ctypes
import errno
import mmap
import os
import struct

from harness.checks import expect, run
from harness.sandbox import CLONE_NEWNS, fork, unshare

FORGET, GETATTR, OPEN, READ, WRITE, INIT, INTERRUPT, BATCH_FORGET = 2, 3, 14, 15, 16, 26, 36, 42  # linux/fuse.h
HEADER = struct.Struct("<IIQ24x")
TRANSFER = struct.Struct("<8xQI20x")
FAULT = struct.Struct("qi")
TRANSFER_MAX = 128 << 10


class Drive:
    """Its server ends with the sandbox."""

    def __init__(self, image):
        self.fault = mmap.mmap(-1, FAULT.size)
        self.image, self.channel = os.open(image, os.O_RDWR), os.open("/dev/fuse", os.O_RDWR)
        options = f"fd={self.channel},rootmode=100000,user_id=0,group_id=0,allow_other"
        expect("the drive's mount", ctypes.CDLL(None).mount(b"drive", bytes(image), b"fuse", 0, options.encode()), 0)
        fork(self.serve)
        os.close(self.channel)
        self.path = image

    def mount(self, directory):
        device = run("losetup", "--find", "--show", "--direct-io=on", "--sector-size=512", self.path).strip()
        try:
            run("mount", device, directory)
        finally:
            run("losetup", "--detach", device)  # once it is unmounted

    def spoil(self, offset, error):
        """Until the sector is written."""
        FAULT.pack_into(self.fault, 0, offset, error)

    def is_spoilt(self):
        return FAULT.unpack(self.fault)[1] != 0

    def serve(self):
        unshare(CLONE_NEWNS)  # or it might be the last to leave, and wait for itself to unmount the disk
        while request := os.read(self.channel, 2 * TRANSFER_MAX):
            _, operation, unique = HEADER.unpack_from(request)
            if operation not in (FORGET, BATCH_FORGET, INTERRUPT):
                error, body = self.answer(operation, request[HEADER.size:])
                os.write(self.channel, struct.pack("<IiQ", 16 + len(body), -error, unique) + body)
        return 0

    def answer(self, operation, body):
        if operation == INIT:
            return 0, struct.pack("<4I2HI40x", 7, 31, 0, 0, 16, 12, TRANSFER_MAX)
        if operation == GETATTR:
            return 0, struct.pack("<Q8x2Q44x2I20x", 3600, 1, os.fstat(self.image).st_size, 0o100600, 1)
        if operation == OPEN:
            return 0, struct.pack("<8xI4x", 1)  # FOPEN_DIRECT_IO
        if operation not in (READ, WRITE):
            return errno.ENOSYS, b""
        offset, size = TRANSFER.unpack_from(body)
        bad, error = FAULT.unpack(self.fault)
        is_hit = error != 0 and offset <= bad < offset + size
        if operation == READ:
            return (error, b"") if is_hit else (0, os.pread(self.image, size, offset))
        if is_hit:
            self.spoil(0, 0)
        return 0, struct.pack("<I4x", os.pwrite(self.image, body[TRANSFER.size:], offset))
