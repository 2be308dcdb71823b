"""Encryption, read-only volumes and the rotation of the secret, beside programs that know none of them."""

import errno
import os
from typing import Any

from harness.builds import Build
from harness.checks import eventually, expect
from harness.cluster import DONE, NODES, VOLUME, Cluster
from harness.mounts import Mount

NAMES = 24  # enough to reach every brick


def mounts_by_brick(cluster: Cluster) -> list[list[Any]]:
    """Returns the connected mounts of each new brick that has any."""
    bricks = cluster.first.ask("volume", "status", VOLUME, statuses=DONE)["bricks"].values()
    lists = [[each for each in brick.get("clients", [])
              if each.get("transport") and each["connections"] and not each["internal"]] for brick in bricks]
    return [mounts for mounts in lists if mounts]


def expect_transports(cluster: Cluster, updated: int, old: Build) -> None:
    """Needs an old and a new mount, each both local and over TCP."""
    def found() -> list[list[tuple[bool, str]]]:
        return [sorted((each["knows_tls"], each["transport"]) for each in mounts)
                for mounts in mounts_by_brick(cluster)]

    of_new = [(True, "tls"), (True, "unix")]
    wanted = sorted(([(False, "tcp"), (False, "unix")] if old.is_first_release else of_new) + of_new)
    count = (updated if old.is_first_release else NODES) + cluster.is_grown
    eventually(lambda: expect("the mounts of the bricks that know TLS", found(), [wanted] * count))


def await_writes(mount: Mount, wanted: int) -> None:
    """Waits until every write through the mount ends with this errno, or with 0."""
    def write(number: int) -> int | None:
        try:
            os.close(os.open(mount.path / f"access{number}", os.O_CREAT | os.O_WRONLY | os.O_TRUNC))
        except OSError as error:
            return error.errno
        return 0

    eventually(lambda: expect(f"the errors of writes through {mount}", set(map(write, range(NAMES))), {wanted}))


def check_options(cluster: Cluster, old: Mount, new: Mount) -> None:
    """Needs client.on-brick-down set to error."""
    of_required = errno.EIO if old.build.is_first_release else 0
    for key, value, of_old, of_new in (("features.read-only", "on", errno.EROFS, errno.EROFS),
                                       ("transport.encryption", "required", of_required, 0)):
        await_writes(old, 0)
        cluster.first.ctl("volume", "set", VOLUME, key, value)
        await_writes(old, of_old)
        await_writes(new, of_new)
        cluster.first.ctl("volume", "reset", VOLUME, key)
    await_writes(old, 0)


def rotate(cluster: Cluster, old: Mount) -> None:
    def behind() -> set[bool]:
        return {each["knows_tls"] for mounts in mounts_by_brick(cluster) for each in mounts if each["previous_secret"]}

    cluster.first.ctl("volume", "rotate-secret", VOLUME)
    stuck = {False} if old.build.is_first_release else set()
    eventually(lambda: expect("whether the mounts with the previous secret can follow", behind(), stuck | {True}))
    cluster.secret.write_text(cluster.first.ctl("volume", "secret", VOLUME))
    eventually(lambda: expect("whether the mounts with the previous secret can follow", behind(), stuck))
    await_writes(old, 0)
    cluster.first.ctl("volume", "rotate-secret", VOLUME, "finish")
    await_writes(old, errno.EIO if stuck else 0)
