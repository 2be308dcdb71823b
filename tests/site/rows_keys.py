"""The row that hands out a named key, uses it, and revokes it."""

import hashlib
import json
import os
import random

from cluster import DONE, POLL_S, VOLUME
from harness.checks import eventually, expect, run
from machines import HOME
from rows_bricks import DISRUPTIONS, volume
from state import Site
from table import row
from verdicts import check_snapshot, is_automatic, known_snapshots

KEY_MOUNT_POINT, KEY_MAPS = f"{HOME}/mount-with-key", f"{HOME}/maps-with-key"


# The first key locks the previous release out.
@row(0.5, ["volume key"], unless=DISRUPTIONS | {"old"}, beside_work=False)
def use_key(site: Site, chance: random.Random) -> None:
    """A server reads the volume, or one of its snapshots, with a key of that right."""
    name, machine = f"key{chance.randrange(10 ** 6)}", chance.choice(site.usable(site.servers))
    snapshot = chance.choice([None, *(each for each in known_snapshots(site) if not is_automatic(each))])

    def is_listed() -> bool:
        return name in [key["name"] for key in site.cluster.ask("volume", "key", VOLUME, "list")["keys"]]

    def mount(status: int) -> None:
        machine.run("rm", "-rf", KEY_MAPS)  # With a cached map, a mount that is refused would wait for the bricks.
        run(*machine.program("mount.voldfs"), site.source(f"snaps/{snapshot}/{VOLUME}" if snapshot else VOLUME),
            KEY_MOUNT_POINT, "-o", f"transport=tcp,secret={HOME}/key,map-cache={KEY_MAPS},log-file={HOME}/key.log",
            statuses=(status,))

    site.note(f"{machine} reads {snapshot or 'the volume'} with the key {name}")
    if not volume(site, chance, "key", "add", name, *["snapshots"] * bool(snapshot), is_done=is_listed):
        return
    (machine.home / "key").touch(mode=0o600)
    (machine.home / "key").write_text(run(*site.admin.voldctl("volume", "key", VOLUME, "show", name), statuses=DONE))
    machine.run("mkdir", "-p", KEY_MOUNT_POINT)
    eventually(lambda: mount(0))  # An interrupted command has not waited for the bricks.
    if snapshot:
        check_snapshot(site, machine, snapshot, root=machine.path(KEY_MOUNT_POINT))
    else:
        expect("the names in the root, seen with a key", sorted(os.listdir(machine.path(KEY_MOUNT_POINT))),
               sorted(os.listdir(site.root(machine))))
    machine.unmount(KEY_MOUNT_POINT)
    if not volume(site, chance, "key", "revoke", name, is_done=lambda: not is_listed()):
        return

    def is_enforced() -> None:
        bricks = site.cluster.ask("volume", "status", VOLUME)["bricks"].values()
        keys = site.cluster.ask("volume", "info", VOLUME)["volumes"][VOLUME]["map"]["keys"]
        text = json.dumps(keys, sort_keys=True, separators=(",", ":"))
        expect("the keys that the bricks enforce", {brick.get("keys_digest") for brick in bricks if brick["online"]},
               {hashlib.sha256(text.encode()).hexdigest()[:32]})

    eventually(is_enforced, poll_s=POLL_S)
    mount(1)
