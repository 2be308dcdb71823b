"""Three imports of sharded volumes from GlusterFS, each of which was killed at another stage.

No GlusterFS runs. Its bricks are made from a local tree, which says what the volumes must show in the end, and a script
takes the place of its command."""

import os
import signal
import stat
import uuid
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from harness.builds import Build
from harness.checks import expect, run
from harness.cluster import NODES, Cluster
from migration import populate
from migration.populate import BLOCK, MIB, NET_RAW_CAPABILITY
from stored import image
from stored.image import WORK
from upgrade import tree

# Each volume has the name of the stage in which the fault point leaves it.
FAULT_POINTS = {"converting": "import.noted", "joining": "import.joined", "imported": "migration.after-imported"}
# Adding replicas takes most of the time, so only one volume has any.
REPLICAS = {"converting": 1, "joining": 1, "imported": 2}
SETS = 2
ANSWERS = WORK / "glusterd"  # It has the output of `gluster volume info NAME --xml` for each volume.
GLUSTER = f"""#!/bin/sh
case $3 in
info) exec cat {ANSWERS}/"$4" ;;
delete) exec rm {ANSWERS}/"$4" ;;
*) exit 1 ;;
esac
"""
OPTIONS = {"features.shard": "on", "features.quota": "on", "auth.allow": "127.0.0.*"}
QUOTA_BYTES, QUOTA_SOFT_PERCENT = 50 * MIB, 70


def bricks_of(volume: str) -> list[Path]:
    """The replicas of a set follow each other."""
    return [WORK / f"{volume}-brick{number}" for number in range(SETS * REPLICAS[volume])]


def stand_in_for_gluster(scratch: Path) -> None:
    """The script comes first on the PATH, so voldctl never runs a GlusterFS that this machine may have."""
    (scratch / "gluster").write_text(GLUSTER)
    (scratch / "gluster").chmod(0o755)
    os.environ["PATH"] = f"{scratch}:{os.environ['PATH']}"


def make_files(root: Path) -> None:
    rng = image.Compressible(1)
    (root / "images").mkdir(parents=True)
    populate.make_tree(root / "tree", 20, rng)
    # The data crosses the borders of the shards. The last two shards of `thin` are missing.
    for name, size, borders in (("disk", 3 * BLOCK + 5000, (1, 2, 3)), ("thin", 5 * BLOCK + 5, (1, 3))):
        populate.write(root / "images" / name, size, [(number * BLOCK - 5000, 10_000) for number in borders], rng)
    os.link(root / "images/disk", root / "linked")
    os.chown(root / "images/disk", 107, 108)
    os.chmod(root / "images/disk", 0o6750)
    os.setxattr(root / "images/thin", "security.capability", NET_RAW_CAPABILITY)


def give_gfid(brick: Path, path: Path, gfid: uuid.UUID) -> None:
    os.setxattr(path, "trusted.gfid", gfid.bytes, follow_symlinks=False)
    if not stat.S_ISDIR(path.lstat().st_mode):
        handle = brick / f".glusterfs/{gfid.hex[:2]}/{gfid.hex[2:4]}/{gfid}"
        handle.parent.mkdir(parents=True, exist_ok=True)
        if not os.path.lexists(handle):
            os.link(path, handle, follow_symlinks=False)


def make_brick(files: Path, brick: Path, own_set: int, volume_id: uuid.UUID) -> None:
    """The brick gets all directories, and its set's share of the files and shards."""
    run("cp", "--archive", files, brick)
    (brick / ".shard").mkdir()
    numbers: dict[int, int] = {}
    for name, original in tree.entries(files):
        path, status = brick / name, original.lstat()
        number = numbers.setdefault(status.st_ino, len(numbers))
        gfid, is_file = uuid.UUID(int=(0xAB << 120) + number, version=4), stat.S_ISREG(status.st_mode)
        for index in range(1, (status.st_size - 1) // BLOCK + 1 if is_file else 0):
            data = original.read_bytes()[index * BLOCK:(index + 1) * BLOCK].rstrip(b"\0")
            if data and (number + index) % SETS == own_set:
                shard = brick / f".shard/{gfid}.{index}"
                shard.write_bytes(data)
                run("fallocate", "--dig-holes", shard)
                give_gfid(brick, shard, uuid.UUID(int=gfid.int + (index << 32)))
        if not stat.S_ISDIR(status.st_mode) and number % SETS != own_set:
            path.unlink()
            continue
        give_gfid(brick, path, gfid)
        if is_file:
            os.truncate(path, min(status.st_size, BLOCK))
            if "security.capability" in os.listxattr(original):  # The truncation has removed it.
                os.setxattr(path, "security.capability", os.getxattr(original, "security.capability"))
            os.setxattr(path, "trusted.glusterfs.shard.block-size", BLOCK.to_bytes(8))
            os.setxattr(path, "trusted.glusterfs.shard.file-size", status.st_size.to_bytes(8) + bytes(24))
    for name, original in tree.entries(files):
        if os.path.lexists(brick / name):
            os.utime(brick / name, ns=(0, original.lstat().st_mtime_ns), follow_symlinks=False)
    os.setxattr(brick / "tree", "trusted.glusterfs.quota.limit-set",
                QUOTA_BYTES.to_bytes(8) + QUOTA_SOFT_PERCENT.to_bytes(8))
    give_gfid(brick, brick, uuid.UUID(int=1))
    os.setxattr(brick, "trusted.glusterfs.volume-id", volume_id.bytes)


def make_gluster_volume(cluster: Cluster, files: Path, volume: str) -> None:
    volume_id, replicas, bricks = uuid.uuid4(), REPLICAS[volume], ""
    for number, brick in enumerate(bricks_of(volume)):
        make_brick(files, brick, number // replicas, volume_id)
        bricks += f"<brick><name>{cluster.nodes[number % NODES].address}:{brick}</name></brick>"
    options = "".join(f"<option><name>{key}</name><value>{value}</value></option>" for key, value in OPTIONS.items())
    (ANSWERS / volume).write_text(
        f'<?xml version="1.0"?><cliOutput><opRet>0</opRet><volInfo><volumes><volume><name>{volume}</name>'
        f"<id>{volume_id}</id><status>2</status><replicaCount>{replicas}</replicaCount><bricks>{bricks}</bricks>"
        f"<options>{options}</options></volume></volumes></volInfo></cliOutput>\n")


def run_import(cluster: Cluster, volume: str, *words: str, statuses: tuple[int, ...] = (0,)) -> None:
    cluster.first.ctl("volume", "import-glusterfs", volume, *words, statuses=statuses)


def stage_of(cluster: Cluster, volume: str) -> Any:
    return cluster.first.ask("volume", "import-glusterfs", volume, "status")["stage"]


def record(build: Build, scratch: Path) -> Any:
    stand_in_for_gluster(scratch)
    os.environ["VOLDFS_MGMT_FAULTS"] = str(scratch)
    for directory in (scratch / "kill", ANSWERS):
        directory.mkdir()
    files = scratch / "files"
    make_files(files)
    cluster = Cluster(WORK, build)
    cluster.join()
    for volume, point in FAULT_POINTS.items():
        make_gluster_volume(cluster, files, volume)
        (scratch / "kill" / point).touch()
        # The point kills either the command or one of its jobs.
        run_import(cluster, volume, statuses=(-signal.SIGKILL, 1))
        expect(f"the stage after a kill at {point}", stage_of(cluster, volume), volume)
    cluster.await_agreement()
    volumes = cluster.first.volumes()
    image.stop(cluster.nodes, [lock.parents[1] for lock in WORK.glob("*-brick*/.voldfs/lock")])
    return {"volumes": volumes, "tree": image.describe(files)}


def finish(cluster: Cluster, volume: str) -> None:
    expect("the stored stage", stage_of(cluster, volume), volume)
    run_import(cluster, volume)
    if REPLICAS[volume] > 1:
        run_import(cluster, volume, "finish")
        expect(f"whether GlusterFS still has the volume {volume}", (ANSWERS / volume).exists(), False)
        sets = cluster.first.ask("volume", "heal", volume, "info")["sets"]
        expect(f"the sets of the volume {volume}", [each["state"] for each in sets], ["healthy"] * SETS)
    expect(f"the last stage of the volume {volume}", stage_of(cluster, volume), "finished")


def expect_imported(cluster: Cluster, build: Build, volume: str, files: Any) -> None:
    first, place, secret = cluster.first, WORK / volume, WORK / f"{volume}.secret"
    expect(f"the options of the volume {volume}", first.volumes()[volume]["map"]["options"],
           {"auth.allow": OPTIONS["auth.allow"]})
    limits = {each["path"]: (each["bytes"]["hard_limit"], each["bytes"]["soft_percent"])
              for each in first.ask("volume", "quota", volume, "list")["quotas"]}
    expect(f"the quotas of the volume {volume}", limits, {"/tree": (QUOTA_BYTES, QUOTA_SOFT_PERCENT)})
    secret.touch(mode=0o600)
    secret.write_text(first.ctl("volume", "secret", volume))
    place.mkdir()
    run(build.bin / "mount.voldfs", f"{first.address}:/{volume}", place, "-o",
        f"transport=tcp,secret={secret},map-cache={place}.maps,log-file={place}.log")
    expect(f"the files of the volume {volume}", image.describe(place), files)
    expect("the capability of a joined file", os.getxattr(place / "images/thin", "security.capability"),
           NET_RAW_CAPABILITY)
    image.unmount(place)


def check(build: Build, stored: Any, scratch: Path) -> None:
    stand_in_for_gluster(scratch)
    cluster = Cluster(WORK, build)
    cluster.await_agreement()
    image.expect_part("the volumes", cluster.first.volumes(), stored["volumes"])

    def resume(volume: str) -> None:
        finish(cluster, volume)
        expect_imported(cluster, build, volume, stored["tree"])

    with ThreadPoolExecutor() as pool:
        list(pool.map(resume, FAULT_POINTS))
    image.stop(cluster.nodes, [brick for volume in FAULT_POINTS for brick in bricks_of(volume)])
    for volume, replicas in REPLICAS.items():
        for replica in range(replicas):
            run(build.bin / "voldcheck", *bricks_of(volume)[replica::replicas])
