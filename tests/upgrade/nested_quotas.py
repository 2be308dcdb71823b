"""Quotas within quotas, with a sparse file and a file that has names on both sides of a border."""

import os
from pathlib import Path

from harness.checks import eventually, expect
from harness.cluster import DONE, VOLUME, Cluster
from upgrade import quotas

OUTER, INNER = "outer", "outer/inner"
LIMITS = {OUTER: 4 << 20, INNER: 1 << 20}
FILE_BYTES, DIRECTORY_BYTES = 8192, 4096
# Holes are left out in whole MiB. With this remainder, a block of extended attributes does not change their number.
HOLE_BYTES, REMAINDER_BYTES = 1 << 30, 128 << 10


def set_up(cluster: Cluster, mount: Path) -> None:
    (mount / INNER).mkdir(parents=True)
    cluster.first.ctl("volume", "quota", VOLUME, "enable", statuses=DONE)
    for path, limit in LIMITS.items():
        eventually(lambda: cluster.first.ctl("volume", "quota", VOLUME, "limit-usage", f"/{path}", str(limit),
                                             statuses=DONE))
    for path in (f"{OUTER}/own", f"{INNER}/own", f"{OUTER}/linked"):
        (mount / path).write_bytes(b"q" * FILE_BYTES)
    os.link(mount / OUTER / "linked", mount / INNER / "linked")
    (mount / INNER / "thin").touch()
    os.truncate(mount / INNER / "thin", HOLE_BYTES + REMAINDER_BYTES)
    expect_figures(cluster)


def expect_figures(cluster: Cluster) -> None:
    def exact() -> None:
        found = {each["path"]: (each["bytes"]["used"], each["bytes"]["hard_limit"], each["files"])
                 for each in quotas.listed(cluster) if each["path"][1:] in LIMITS}
        expect("the nested quotas' bytes, limits and files", found,
               {f"/{OUTER}": (3 * FILE_BYTES + DIRECTORY_BYTES + REMAINDER_BYTES, LIMITS[OUTER], 4),
                f"/{INNER}": (2 * FILE_BYTES + REMAINDER_BYTES, LIMITS[INNER], 3)})

    eventually(exact)


def expect_enforced(cluster: Cluster, mount: Path) -> None:
    """The write to the inner quota would fit into the outer one."""
    expect_figures(cluster)
    for path, limit in LIMITS.items():
        quotas.expect_write_refused(mount / path / "large", limit)
        expect_figures(cluster)
