"""tools/bench --published: the one run behind all figures of docs/performance.md."""

import subprocess
import sys
import time
from pathlib import Path

from benchmark import fuse_uring

ROUNDS = "--rounds=3"
WITH_URING = "uring"  # the one part that does not have the kernel's default
WITH_GEO_REPLICATION = "mirror"  # Geo-replication would need an hour for the first copy of the other row's files.
# All volumes have their default options. The sizes are such that GlusterFS ends each row within minutes.
PARTS = {
    "converged": ["--converged", ROUNDS],
    WITH_URING: ["--converged", "--seat=secondary", ROUNDS],
    "ethernet": ["--converged", "--ethernet", "--seat=secondary", ROUNDS],
    "xfs": ["--converged", "--file-system=xfs", "--seat=secondary", "--row=clone-image", ROUNDS],
    "btrfs": ["--converged", "--file-system=btrfs", "--seat=secondary", "--row=clone-image", ROUNDS],
    "wire": ["--converged", "--rate=200mbit", "--row=write-stream*", ROUNDS],
    "sets": ["--converged", "--rate=200mbit", "--row=write-stream*", "--sets=3", "--seat=all", ROUNDS],
    "cpu": ["--converged", "--rate=10gbit", "--row=write-stream", "--seat=secondary", ROUNDS],
    "slow-disk": ["--slow-disk", ROUNDS],
    "replica": ["--replica=3", "--encrypted", "--names=1000", ROUNDS],
    "quota": ["--replica=3", "--encrypted", "--quota", "--row=create", "--row=rename", "--row=write-1m", ROUNDS],
    "snapshots": ["--snapshots", "--names=100000", ROUNDS],
    "snapshots-xfs": ["--snapshots", "--file-system=xfs", ROUNDS],
    "snapshots-btrfs": ["--snapshots", "--file-system=btrfs", ROUNDS],
    WITH_GEO_REPLICATION: ["--mirror", "--row=large", "--row=small"],
    "mirror-changes": ["--mirror", "--row=changes"],
    "network": ["--rtt=0.5ms", "--targets=voldfs-tls,glusterfs", ROUNDS],
    "local": ["--targets=local,voldfs,glusterfs", "--threads=1", "--sections=names,data,shared", ROUNDS],
    "rebalance": ["--rebalance", "--row=foreground-large", ROUNDS],
    "scale": ["--scale"],
    "claims": ["--claims"],
}


def run_part(bench: list[str], name: str, directory: Path) -> str:
    """Returns the outcome, which is "done" or says why not."""
    wants_uring = name == WITH_URING
    with fuse_uring.switched(wants_uring):
        if fuse_uring.is_on() != wants_uring:
            return f"FUSE over io_uring cannot be turned {'on' if wants_uring else 'off'}"
        with (directory / f"{name}.txt").open("w") as table:
            command = [*bench, *PARTS[name], f"--json={directory / name}.json"]
            return "done" if subprocess.run(command, stdout=table, check=False).returncode == 0 else "failed"


def run(bench: list[str], directory: Path, geo_rsync: str | None) -> int:
    """Writes PART.txt and PART.json for each part, also after one has failed. Returns the exit status."""
    directory.mkdir(parents=True, exist_ok=True)
    failed = []
    for name in PARTS:
        print(f"==> {name}", file=sys.stderr)
        begin = time.monotonic()
        options = [f"--geo-rsync={geo_rsync}"] if geo_rsync and name == WITH_GEO_REPLICATION else []
        outcome = run_part([*bench, *options], name, directory)
        print(f"==> {name}: {outcome}, after {time.monotonic() - begin:.0f} s", file=sys.stderr)
        if outcome != "done":
            failed.append(name)
    if failed:
        print(f"bench: these parts have failed: {', '.join(failed)}", file=sys.stderr)
    return 1 if failed else 0
