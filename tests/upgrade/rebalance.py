"""Rebalances the grown volume, which locks out the mounts of the first release."""

import json
from pathlib import Path

from harness.builds import Build
from harness.checks import Failed, eventually, expect, run
from harness.cluster import DONE, VOLUME, Cluster
from harness.mounts import Mount


def expect_refusal(cluster: Cluster) -> None:
    """While a brick is old, no task may begin."""
    answer = cluster.first.ctl("--json", "volume", "rebalance", VOLUME, "start", statuses=(1,))
    if "runs an older release, which cannot move files" not in answer:
        raise Failed(f"rebalance does not blame the older brick: {answer}")


def old_clients(cluster: Cluster) -> set[str]:
    bricks = cluster.first.ask("volume", "status", VOLUME, statuses=DONE)["bricks"].values()
    return {client["client"] for brick in bricks for client in brick.get("clients", []) if not client["follows_moves"]}


def prepare_lock_out(cluster: Cluster, old: Mount) -> None:
    """Makes the mount of the first release fail once it is locked out, and not wait."""
    cluster.first.ctl("volume", "set", VOLUME, "client.on-brick-down", "error")
    cached = Path(f"{old.path}.maps/{VOLUME}.json")
    eventually(lambda: expect(f"what {old} does when a brick is down",
                              json.loads(cached.read_text())["options"]["client.on-brick-down"], "error"))
    eventually(lambda: expect("the number of mounts that are too old", len(old_clients(cluster)), 1))


def rebalance(cluster: Cluster, must_warn: bool = False) -> int:
    """Returns the number of files that have moved."""
    first = cluster.first
    first.ctl("volume", "set", VOLUME, "cluster.rebal-throttle", "aggressive")
    said = first.said("volume", "rebalance", VOLUME, "start")
    if must_warn and "can no longer use this volume" not in said:
        raise Failed(f"rebalance does not warn beside an old mount: {said}")
    task = first.ask("volume", "rebalance", VOLUME, "status", "--watch", statuses=DONE)["task"]
    expect("the state of the rebalance", task["state"], "completed")
    if task["files"] == 0:
        raise Failed("the rebalance has moved no file")
    return int(task["files"])


def expect_locked_out(mount: Mount, old: Build, new: Build) -> None:
    """The old mount changes nothing, nor does one that is made now. Afterwards `mount` runs the new program."""
    run("touch", mount.path / "by-locked-out", statuses=(1,))
    mount.unmount()
    try:
        mount.mount(old)
    except Failed as refusal:
        reason = str(refusal)
    else:
        reason = ""  # it has gone by its cached map
        run("touch", mount.path / "by-locked-out", statuses=(1,))
        mount.unmount()
    log = Path(f"{mount.path}.log")
    if "Update it on this machine" not in reason + log.read_text(errors="replace"):
        raise Failed(f"the old mount does not say that it must be updated: {reason}")
    log.rename(f"{log}.locked-out")  # its errors are expected
    mount.mount(new)
    expect("whether the old mount has made a file", (mount.path / "by-locked-out").exists(), False)
