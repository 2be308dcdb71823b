"""A source and its mirror. The mirror's site was down when the source took its second snapshot.

Neither volume has a schedule, so no snapshot expires. From 30 days after the recording, the mirror is verified after
its round, and the source does not show its follower until that reports again. The check must hold in both cases."""

from pathlib import Path
from typing import Any

from harness.builds import Build
from harness.checks import eventually, expect, run
from harness.network import Network
from mirror.changes import write_unnoticed
from mirror.promotion import expect_read_only
from mirror.sites import KIB, MIB, Shape, Site
from stored import image
from stored.image import WORK
from upgrade import tree

BASE, GOAL, KEY = "base", "goal", "offsite"
SHAPE = Shape(bricks=2, has_own_disk=False)
ROUND_BYTES_MAX, ROUND_OBJECTS_MAX = 100 * KIB, 20  # The tree has over 3 MiB and over 100 objects.
# These fields of the mirror's status depend neither on the date nor on the round.
SETTINGS = ("id", "servers", "volume", "source", "state", "created", "bwlimit")


def start_site(network: Network, build: Build, number: int, volume: str) -> Site:
    return Site(WORK, number, build, network.add_host(f"site{number}"), volume, SHAPE)


def open_site(network: Network, build: Build, number: int, volume: str, volumes: Any) -> Site:
    site = start_site(network, build, number, volume)
    site.bricks, site.secret = sorted(site.disk.iterdir()), WORK / f"{volume}.secret"
    site.node.await_daemon()
    image.expect_part(f"the volumes of the site of {volume}", site.node.volumes(), volumes)
    site.await_health()
    site.mount(site.root)
    return site


def stop_site(site: Site) -> None:
    image.unmount(site.root)
    image.stop([site.node], site.bricks)


def take(source: Site, name: str) -> Any:
    """Takes a snapshot, and returns its files."""
    source.ask("snapshot", "create", name, source.volume, "no-timestamp")
    return image.describe(source.root)


def await_report(source: Site, snapshot: str) -> None:
    eventually(lambda: expect("the source's followers", [
        (each["key_name"], each["snapshot"]) for each in source.overview()["followers"]], [(KEY, snapshot)]))


def record(build: Build, _scratch: Path) -> Any:
    network = Network(seed=1)
    source, copy = start_site(network, build, 1, "vol"), start_site(network, build, 2, "copy")
    source.install()
    copy.install()
    root = source.root / "tree"
    tree.make(root, image.Compressible(1))
    (source.root / "file").write_text("A mirror refuses changes to this file.")
    trees = {BASE: take(source, BASE)}
    key = source.add_key(KEY, "snapshots")
    copy.mirror("create", source.address, f"--key={key}")
    key.unlink()  # A later release must unseal the key that the mirror has stored.
    copy.ask("snapshot", "config", copy.volume, "keep", "off")
    copy.mirror("config", "bwlimit", "100MB")
    copy.mirror("start")
    copy.await_snapshot(BASE)
    mirror = copy.status()
    await_report(source, BASE)
    volumes = {copy.volume: copy.node.volumes()}
    stop_site(copy)

    write_unnoticed(root / "large", MIB, b"overwritten" * 1000)
    (root / "large").rename(root / "renamed/large")
    (root / "dangling").unlink()
    (root / "later").write_text("This has not been mirrored yet.")
    trees[GOAL] = take(source, GOAL)
    volumes[source.volume] = source.node.volumes()
    stop_site(source)
    return {"volumes": volumes, "trees": trees, "settings": {name: mirror[name] for name in SETTINGS},
            "base": mirror["snapshot_id"]}


def check(build: Build, stored: Any, _scratch: Path) -> None:
    network, trees = Network(seed=1), stored["trees"]
    source = open_site(network, build, 1, "vol", stored["volumes"]["vol"])
    copy = open_site(network, build, 2, "copy", stored["volumes"]["copy"])
    image.expect_part("the mirror's settings", copy.status(), stored["settings"])
    done = copy.await_snapshot(GOAL)
    expect("the base of the round", done["base"], stored["base"])
    expect(f"whether the round has sent only the changes: {done}",
           done["bytes"] < ROUND_BYTES_MAX and done["objects"] < ROUND_OBJECTS_MAX, True)
    expect("the mirror's snapshots", copy.snapshots(), [BASE, GOAL])
    for name in (BASE, GOAL):
        expect(f"the mirror's snapshot {name}", image.describe(copy.snapshot(name)), trees[name])
    expect_read_only(copy.root)
    await_report(source, GOAL)

    stop_site(source)
    copy.mirror("promote")
    expect("the state of the mirror", copy.status()["state"], "promoted")
    expect("the files of the promoted mirror", image.describe(copy.root), trees[GOAL])
    tree.change(copy.root / "tree")
    stop_site(copy)
    for site in (source, copy):
        run(build.bin / "voldcheck", *site.bricks)
