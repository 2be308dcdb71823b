"""tools/bench --published: the one run behind all figures of docs/performance.md."""

import subprocess
import sys
from pathlib import Path

ROUNDS = 3
# All volumes have their default options. The sizes are such that GlusterFS ends each row within minutes.
PARTS = {
    "converged": ["--converged"],
    "wire": ["--converged", "--rate=200mbit", "--row=write-stream*"],
    "sets": ["--converged", "--rate=200mbit", "--row=write-stream*", "--sets=3", "--seat=all"],
    "cpu": ["--converged", "--rate=10gbit", "--row=write-stream", "--seat=secondary"],
    "replica": ["--replica=3", "--encrypted", "--names=1000"],
    "quota": ["--replica=3", "--encrypted", "--quota", "--row=create", "--row=rename", "--row=write-1m"],
    "snapshots": ["--snapshots", "--names=100000"],
    "network": ["--rtt=0.5ms", "--targets=voldfs-tls,glusterfs"],
    "local": ["--targets=local,voldfs,glusterfs", "--threads=1", "--sections=names,data,shared"],
    "rebalance": ["--rebalance", "--row=foreground-large"],
}


def run(bench: list[str], directory: Path) -> int:
    """Writes PART.txt and PART.json for each part, also after one has failed. Returns the exit status."""
    directory.mkdir(parents=True, exist_ok=True)
    failed = []
    for name, arguments in PARTS.items():
        print(f"==> {name}", file=sys.stderr)
        with (directory / f"{name}.txt").open("w") as table:
            command = [*bench, *arguments, f"--rounds={ROUNDS}", f"--json={directory / name}.json"]
            if subprocess.run(command, stdout=table, check=False).returncode != 0:
                failed.append(name)
    if failed:
        print(f"bench: these parts have failed: {', '.join(failed)}", file=sys.stderr)
    return 1 if failed else 0
