"""A volume with a full key, a key for snapshots, and a revoked key. The clients' key files are in the image."""

import os
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from harness.builds import Build
from harness.checks import expect, run
from harness.cluster import VOLUME
from keys.check_keys import Site, read_with_library, write_errors
from quota.quota_site import error_of
from stored import image
from stored.image import WORK
from upgrade import tree

FULL, SNAPSHOTS, REVOKED = (WORK / f"{name}.key" for name in ("web", "backup", "revoked"))
BACKUP = WORK / "before-revocation.backup"


def record(build: Build, _scratch: Path) -> Any:
    site = Site(WORK, build, build, is_replicated=False)
    site.install()
    site.add(FULL.stem)
    site.add(SNAPSHOTS.stem, "snapshots")
    site.add(REVOKED.stem)  # It has the highest number, which no later key may get.
    mount = site.mount(REVOKED)
    tree.make(mount / "tree", image.Compressible(1))
    snapshot = image.describe(mount / "tree")
    site.first.ctl("snapshot", "create", "one", VOLUME, "no-timestamp")
    (mount / "tree/later").write_text("This is not in the snapshot.")
    files = image.describe(mount / "tree")
    image.unmount(mount)
    run("rm", "--recursive", f"{mount}.maps")
    site.first.ctl("backup", BACKUP)
    site.key("revoke", REVOKED.stem)
    site.cluster.await_agreement()
    volumes = site.first.volumes()
    image.stop(site.nodes, [node.brick for node in site.nodes])
    return {"volumes": volumes, "snapshot": snapshot, "tree": files}


def expect_refusal_by_bricks(site: Site) -> None:
    """voldctl asks no map port here. It tries for 8 s, whereas a mount with a map file would try for 30 s."""
    said = read_with_library(site, REVOKED, "snapshot", "diff", "one", "one")
    expect(f"whether the bricks refuse the revoked key: {said}", "Permission denied" in said, True)


def expect_rights(site: Site, stored: Any) -> None:
    mount = site.mount(FULL)
    expect("the files that the full key shows", image.describe(mount / "tree"), stored["tree"])
    expect("the errors of writes with the full key", write_errors(mount), {0})
    image.unmount(mount)
    mount = site.mount(SNAPSHOTS, "transport=tcp,snapshot=one")
    expect("the snapshot that its key shows", image.describe(mount / "tree"), stored["snapshot"])
    image.unmount(mount)
    site.expect_no_mount(SNAPSHOTS, "can only read the snapshots")
    site.expect_no_mount(REVOKED, "port 24108.* secret")


def check(build: Build, stored: Any, _scratch: Path) -> None:
    site = Site(WORK, build, build, is_replicated=False)
    bricks = [node.brick for node in site.nodes]
    site.cluster.await_agreement()
    image.expect_part("the volumes", site.first.volumes(), stored["volumes"])
    site.cluster.await_bricks()
    expect("the errors of writes into the bricks", {error_of(os.mkdir, brick / "stray") for brick in bricks}, {"EROFS"})
    for key in (FULL, SNAPSHOTS):
        expect(f"the key {key.stem}", site.key("show", key.stem), key.read_text())
    with ThreadPoolExecutor() as pool:
        refusal = pool.submit(expect_refusal_by_bricks, site)
        expect_rights(site, stored)
        refusal.result()

    site.first.ctl("restore", BACKUP)
    added = site.first.ask("volume", "key", VOLUME, "add", "new")
    expect("the number of a new key", added["number"], 4)
    expect("the keys after a restore of the stored backup", site.names(), [FULL.stem, SNAPSHOTS.stem, "new"])
    image.stop(site.nodes, bricks)
    run(build.bin / "voldcheck", *bricks)
