#!/usr/bin/python3 -B
"""check_snapshot_repair.py BUILD: a snapshot of a replica set stays exact through `voldcheck --repair`, and gives EIO
after `--break_snapshots`."""

import json
import os
import random
import sys
import tempfile
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
from harness import sandbox  # noqa: E402
from harness.builds import Build  # noqa: E402
from harness.checks import expect, run  # noqa: E402
from harness.cluster import DONE, VOLUME, Cluster  # noqa: E402
from harness.mounts import Mount  # noqa: E402
from upgrade import logs, replication, snapshots, tree  # noqa: E402


def check(build, work):
    cluster = Cluster(work, build)
    cluster.is_one_set = True
    cluster.join()
    cluster.create_volume({"brick.min-free": "0"})
    replication.await_health(cluster)
    mount, bricks = Mount(work, cluster, build, "auto"), [node.brick for node in cluster.nodes]

    def stop():
        mount.unmount()
        cluster.first.ctl("volume", "stop", VOLUME, statuses=DONE)
        cluster.await_bricks(online=False)

    def start():
        cluster.first.ctl("volume", "start", VOLUME, statuses=DONE)
        replication.await_health(cluster)
        mount.mount(build)

    def voldcheck(*flags, status=0):
        return json.loads(run(build.bin / "voldcheck", "--json", *flags, *bricks, statuses=(status,)))["findings"]

    top = mount.path / "tree"
    tree.make(top, random.Random(0))
    then = snapshots.describe(top)
    snapshots.take(cluster)
    tree.change(top)
    snapshots.change(top)
    now = tree.snapshot(top)
    stop()
    expect("the findings", voldcheck("--compare"), [])

    for brick in bricks:
        (brick / ".voldfs/secret").chmod(0o644)
        run(build.bin / "voldcheck", "--repair", brick)
    start()
    expect("the snapshot", snapshots.content(cluster, build, work), then)
    stop()

    for brick in bricks:
        os.setxattr(brick / "tree/large", "trusted.voldfs.id", b"short")
    expect("the advice", "--break_snapshots" in str(voldcheck("--repair", status=1)), True)
    voldcheck("--repair", "--break_snapshots")
    start()
    expect("the live tree", tree.snapshot(top), now)
    said = run("sh", "-c", 'cat "$0" 2>&1', mount.path / ".snaps" / snapshots.NAME / "tree/large", statuses=(1,))
    expect(f"the cause in {said!r}", "Input/output error" in said, True)
    stop()
    expect("the findings", [each["kind"] for each in voldcheck("--compare")], ["snapshot-broken"] * len(bricks))


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="voldfs-repair-", dir="/var/tmp") as folder:
        given = Build.at("new", Path(sys.argv[1])), Path(folder)
        sys.exit(sandbox.run(lambda: logs.shown_on_failure(given[1], lambda: check(*given))))
