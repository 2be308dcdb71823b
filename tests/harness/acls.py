"""POSIX ACLs in the form of their extended attributes."""

import struct
from collections.abc import Iterable

ACCESS, DEFAULT = "system.posix_acl_access", "system.posix_acl_default"
HEADER, ENTRY = struct.pack("<I", 2), struct.Struct("<HHI")
OWNER, USER, GROUP, MASK, OTHER = 0x01, 0x02, 0x04, 0x10, 0x20
NO_ID = 0xFFFFFFFF


def encode(mode: int, users: Iterable[tuple[int, int]]) -> bytes:
    """Returns an ACL that leaves the mode as it is. Each user is an id and its permissions."""
    entries = [(OWNER, mode >> 6 & 7, NO_ID), *((USER, rights, user) for user, rights in sorted(users)),
               (GROUP, mode >> 3 & 7, NO_ID), (MASK, mode >> 3 & 7, NO_ID), (OTHER, mode & 7, NO_ID)]
    return HEADER + b"".join(ENTRY.pack(*entry) for entry in entries)


def named_users(acl: bytes) -> tuple[tuple[int, int], ...]:
    return tuple((user, rights) for tag, rights, user in ENTRY.iter_unpack(acl[len(HEADER):]) if tag == USER)
