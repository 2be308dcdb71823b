#!/usr/bin/python3 -B
"""Checks named keys on three servers: the commands, both rights, revocation, and restores of the cluster state."""

import argparse
import errno
import fcntl
import hashlib
import hmac
import itertools
import json
import os
import re
import sys
import tempfile
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
from harness import sandbox  # noqa: E402
from harness.builds import Build  # noqa: E402
from harness.checks import WAIT_S, Failed, eventually, expect, run  # noqa: E402
from harness.cluster import DONE, VOLUME, Cluster, Node, terminate  # noqa: E402
from upgrade import logs  # noqa: E402

NAMES = 24  # These are enough to reach every brick.
INCOMPAT_KEYS = 64


class Site:
    """`client_build` has the programs that mount with a key."""

    def __init__(self, work: Path, build: Build, client_build: Build, is_replicated: bool) -> None:
        self.work, self.build, self.client_build = work, build, client_build
        self.numbers = itertools.count()
        self.cluster = Cluster(work, build)
        self.cluster.is_one_set = is_replicated
        self.first, self.nodes = self.cluster.first, self.cluster.nodes

    def install(self) -> None:
        self.cluster.join()
        self.cluster.create_volume({"client.on-brick-down": "error", "brick.min-free": "0"})

    def key(self, *words: str, statuses: tuple[int, ...] = (0,)) -> str:
        return self.first.ctl("volume", "key", VOLUME, *words, statuses=statuses)

    def add(self, name: str, *right: str) -> Path:
        """Returns a file with the new key."""
        file = self.work / f"{name}.key"
        file.touch(mode=0o600)
        file.write_text(self.key("add", name, *right))
        return file

    def names(self) -> list[str]:
        return [key["name"] for key in self.first.ask("volume", "key", VOLUME, "list", statuses=DONE)["keys"]]

    def mount(self, secret: Path, options: str = "transport=tcp", source: str = "", build: Build | None = None) -> Path:
        """Each mount starts without a cached map."""
        path = self.work / f"mount{next(self.numbers)}"
        path.mkdir()
        source = source or f"{','.join(node.address for node in self.nodes)}:/{VOLUME}"
        run((build or self.client_build).bin / "mount.voldfs", source, path, "-o",
            f"secret={secret},map-cache={path}.maps,log-file={path}.log,{options}")
        return path

    def expect_no_mount(self, secret: Path, reason: str, **how: Any) -> None:
        try:
            self.mount(secret, **how)
        except Failed as error:
            expect(f"whether the refusal says {reason!r}: {error}", bool(re.search(reason, str(error))), True)
        else:
            raise Failed(f"{secret.name} has mounted the volume")

    def expect_revoked(self, key: Path) -> None:
        """With a map file, the mount goes to the bricks without asking a map port."""
        self.expect_no_mount(key, "No brick of volume vol .*Permission denied", source=str(self.cluster.map))

    def clients(self) -> list[Any]:
        bricks = self.first.ask("volume", "status", VOLUME, statuses=DONE)["bricks"].values()
        return [client for brick in bricks for client in brick.get("clients", []) if not client["internal"]]


def expect_said(node: Node, line: str, status: int, wanted: str) -> None:
    said = node.said(*line.split(), statuses=(status,))
    expect(f"whether `{line}` says {wanted!r}:\n{said}", bool(re.search(wanted, said, re.DOTALL)), True)


def write_errors(mount: Path) -> set[int | None]:
    """Writes to every brick, and returns the errors. 0 stands for success."""
    def write(number: int) -> int | None:
        try:
            (mount / f"file{number}").write_text(str(number))
        except OSError as error:
            return error.errno
        return 0

    return set(map(write, range(NAMES)))


def await_writes(mount: Path, wanted: int) -> None:
    eventually(lambda: expect(f"the errors of writes through {mount.name}", write_errors(mount), {wanted}))


def stored(node: Node, name: str) -> Any:
    return json.loads((node.brick / ".voldfs" / name).read_text())


def commands(site: Site) -> None:
    first, last = site.first, site.nodes[-1]
    expect("the list", site.key("list"), "Volume vol has no keys.\n")
    expect("whether the map mentions keys", "keys" in stored(first, "map.json"), False)
    last.stop()
    expect_said(first, "volume key vol add web", 1, f"Nothing was changed: .*{last.address}.* does not respond")
    last.start(site.build)
    site.cluster.await_agreement()
    expect("the features of a brick", stored(first, "brick.json")["incompat"], 0)

    key = site.add("web").read_text()
    expect("the features of a brick", stored(first, "brick.json")["incompat"], INCOMPAT_KEYS)
    (entry,) = stored(last, "map.json")["keys"]["valid"]
    servers_key = (last.brick / ".voldfs/servers-key").read_text().strip()
    derived = hmac.new(bytes.fromhex(servers_key), f"voldfs key 1\0001 {entry['salt']}".encode(), hashlib.sha256)
    expect("the key, and what the manual derives", key, derived.hexdigest() + "\n")
    expect("the key on another server", last.ctl("volume", "key", VOLUME, "show", "web"), key)
    added = first.ask("volume", "key", VOLUME, "add", "backup", "snapshots")
    expect("the second key", [added[field] for field in ("name", "number", "right", "key")],
           ["backup", 2, "snapshots", site.key("show", "backup").strip()])
    public = first.ctl("--json", "get-state") + first.ctl("--json", "events") + first.ctl("volume", "map", VOLUME)
    expect("the secrets in public output", [text for text in (key.strip(), servers_key) if text in public], [])
    expect("whether there is an event", "volume.key-added" in public, True)

    for line, status, wanted in (("vol add web", 1, "already has a key named web.*show web"),
                                 ("vol add a/b", 1, "not a valid name"), ("vol add snapshots", 2, "specify a name"),
                                 ("vol add x everything", 2, "the arguments are"), ("vol", 2, "the arguments are"),
                                 ("vol show x", 1, "no key named x.*key vol list"), ("vol revoke x", 1, "no key named"),
                                 ("none add x", 1, "does not exist"), ("none list", 1, "does not exist"),
                                 ("vol list", 0, r"web +1 +full .*backup +2 +snapshots")):
        expect_said(first, f"volume key {line}", status, wanted)

    # A key does not enable snapshots, and the first snapshot does not replace the servers' key.
    first.ctl("volume", "reset", VOLUME, "all")
    expect("the options", first.volumes()[VOLUME]["map"]["options"], {})
    first.ctl("snapshot", "create", "one", VOLUME, "no-timestamp")
    first.ctl("volume", "reset", VOLUME, "all")
    expect("the options", first.volumes()[VOLUME]["map"]["options"], {"features.snapshots": "on"})
    expect("the key after the first snapshot", site.key("show", "web"), key)

    site.key("revoke", "web")
    again = first.ask("volume", "key", VOLUME, "add", "web")
    expect("a new key of the same name", (again["number"], again["key"] == key.strip()), (3, False))
    for node in site.nodes:
        node.stop()
    expect("the keys without voldmgmt", site.names(), ["backup", "web"])
    expect("a key without voldmgmt", site.key("show", "web", statuses=DONE).strip(), again["key"])
    expect_said(first, "volume key vol revoke web", 1, "voldmgmt")


def switch_to_key(site: Site, key: Path) -> Path:
    """A mount that uses the secret finds a key in its file, and then the secret is rotated. Returns the mount."""
    mount = site.mount(site.cluster.secret)
    await_writes(mount, 0)
    held = os.open(mount / "held", os.O_CREAT | os.O_WRONLY)
    fcntl.flock(held, fcntl.LOCK_EX)
    sessions, is_over = {each["session"] for each in site.clients()}, threading.Event()

    def write_on() -> int:
        """Small writes are gathered, so some are always unsent."""
        for count in itertools.count(1):
            os.write(held, b"x")
            if is_over.is_set():
                break
        return count

    with ThreadPoolExecutor() as pool:
        writer = pool.submit(write_on)
        try:
            rotate_to_key(site, key)
            await_writes(mount, 0)
        finally:
            is_over.set()
        os.fsync(held)
        expect("the file that was written during the switch", (mount / "held").read_bytes() == b"x" * writer.result(),
               True)
    expect("the sessions after the switch", {each["session"] for each in site.clients()}, sessions)
    os.close(held)
    return mount


def rotate_to_key(site: Site, key: Path) -> None:
    site.cluster.secret.write_text(key.read_text())
    site.first.ctl("volume", "rotate-secret", VOLUME, "--period=1h")
    eventually(lambda: expect("the mounts with the previous secret",
                              site.first.ask("volume", "rotate-secret", VOLUME, "status")["previous_secret_hosts"], []))
    site.first.ctl("volume", "rotate-secret", VOLUME, "finish")


def full_key(site: Site) -> None:
    first = site.first
    first.ctl("volume", "set", VOLUME, "transport.encryption", "off", "server.lock-timeout", "600")
    web, other = site.add("web"), site.add("other")
    mount, local = site.mount(web), site.mount(web, "transport=auto")
    for each in (mount, local):
        await_writes(each, 0)
    expect("the connections", {(each["key"], each["transport"]) for each in site.clients()}, {(1, "tls"), (1, "unix")})
    expect("whether each key is in use",
           [bool(key["hosts"]) for key in first.ask("volume", "key", VOLUME, "list")["keys"]], [True, False])

    sessions = {each["session"] for each in site.clients()}
    survivor = switch_to_key(site, other)
    expect("the errors after a rotation", write_errors(mount), {0})
    expect("the key's sessions", {each["session"] for each in site.clients() if each.get("key") == 1}, sessions)
    for option, value, error in (("features.read-only", "on", errno.EROFS), ("auth.reject", "127.0.0.1", errno.EACCES)):
        first.ctl("volume", "set", VOLUME, option, value)
        await_writes(mount, error)
        first.ctl("volume", "reset", VOLUME, option)
        await_writes(mount, 0)

    first.ctl("volume", "stop", VOLUME)
    site.expect_no_mount(web, "volume vol is stopped")  # Only voldmgmt can have told it.
    first.ctl("volume", "start", VOLUME)
    await_writes(mount, 0)

    locked = os.open(mount / "file0", os.O_RDWR)
    fcntl.flock(locked, fcntl.LOCK_EX)
    site.key("revoke", "web")
    for node in site.nodes:
        node.stop()
    for each in (mount, local):
        expect(f"whether a write through {each.name} succeeds", 0 in write_errors(each), False)
    eventually(lambda: run("flock", "--nonblock", survivor / "file0", "true"))
    await_writes(survivor, 0)
    await_writes(site.mount(other), 0)
    site.expect_no_mount(web, "port 24108.* secret")
    site.expect_revoked(web)


def read_with_library(site: Site, key: Path, *words: str) -> str:
    """Runs voldctl where it finds only the volume map, with `key` as its secret. It sees no unix socket either."""
    state = site.work / "state-with-key"
    (state / "maps").mkdir(parents=True, exist_ok=True)
    (state / f"maps/{VOLUME}.json").write_text(site.first.ctl("volume", "map", VOLUME))
    run("cp", "--preserve=mode", key, state / f"maps/{VOLUME}.json.secret")
    hide = "".join(f"mount -t tmpfs none {node.directory}/run && " for node in site.nodes)
    return run("unshare", "--mount", "sh", "-c", hide + '"$@" 2>&1', "-", site.build.bin / "voldctl", "--mode=script",
               f"--state-dir={state}", *words, statuses=(0, 1, 3))


def snapshots_key(site: Site) -> None:
    first = site.first
    key, live = site.add("backup", "snapshots"), site.mount(site.cluster.secret)
    await_writes(live, 0)
    (live / "dir").mkdir()
    (live / "dir/large").write_bytes(bytes(range(256)) * 8192)
    (live / "link").symlink_to("dir/large")
    first.ctl("volume", "quota", VOLUME, "enable")
    first.ctl("volume", "quota", VOLUME, "limit-usage", "/", "1GB")
    first.ctl("snapshot", "create", "one", VOLUME, "no-timestamp")
    (live / "file1").write_text("changed")
    first.ctl("snapshot", "create", "two", VOLUME, "no-timestamp")

    for transport in ("tcp", "auto"):
        site.expect_no_mount(key, "can only read the snapshots of volume vol.*snapshot=NAME", build=site.build,
                             options=f"transport={transport}")
    snapshot = site.mount(key, "transport=tcp,snapshot=one")
    run("diff", "--recursive", "--no-dereference", snapshot, live / ".snaps/one")
    expect("whether statfs works", os.statvfs(snapshot).f_blocks > 0, True)
    expect("whether the key is in use", bool(first.ask("volume", "key", VOLUME, "list")["keys"][0]["hosts"]), True)
    said = read_with_library(site, key, "snapshot", "list", VOLUME)
    expect(f"whether the key lists the snapshots: {said}", "two" in said, True)
    said = read_with_library(site, key, "snapshot", "diff", "one", "two")
    expect(f"the files in the difference {said!r}", re.findall(r"file\d+", said), ["file1"])
    said = read_with_library(site, key, "snapshot", "delete", "one")
    expect(f"whether the key may delete a snapshot: {said}", "one" in first.ctl("snapshot", "list", VOLUME), True)

    # The bricks forget its session when they restart, and the mount starts another one.
    first.ctl("volume", "stop", VOLUME)
    first.ctl("volume", "start", VOLUME)
    eventually(lambda: run("diff", "--recursive", "--no-dereference", snapshot, live / ".snaps/one"))
    site.key("revoke", "backup")
    site.expect_revoked(key)


def write_until_refused(mount: Path) -> int:
    """Returns how many files it has written and synced."""
    for count in itertools.count():
        try:
            with open(mount / f"load{count}", "w") as file:
                print(count, file=file, flush=True)
                os.fsync(file.fileno())
        except OSError:
            break
    return count


def replicas(site: Site) -> None:
    """Revokes a key under load, while one replica and its voldmgmt are down."""
    first, last = site.first, site.nodes[-1]
    survivor = site.mount(site.cluster.secret)
    await_writes(survivor, 0)
    web, backup = site.add("web"), site.add("backup", "snapshots")
    mount = site.mount(web)
    first.ctl("snapshot", "create", "one", VOLUME, "no-timestamp")
    snapshot = site.mount(backup, "transport=tcp,snapshot=one")
    last.stop()
    terminate(last.brick_pid())
    await_writes(mount, 0)
    expect("a file of the snapshot", (snapshot / "file7").read_text(), "7")
    with ThreadPoolExecutor() as pool:
        load = pool.submit(write_until_refused, mount)
        eventually(lambda: expect("whether the load has begun", (survivor / "load20").exists(), True))
        expect_said(first, "volume key vol revoke web", 3, f"do not enforce the change yet.*{last.brick}")
        at_revocation = set(os.listdir(survivor))
        count = load.result(WAIT_S)
    expect("the files that were created after the revocation", set(os.listdir(survivor)) - at_revocation, set())
    expect("the synced files", [(survivor / f"load{n}").read_text() for n in range(count)],
           [f"{n}\n" for n in range(count)])

    last.start(site.build)
    site.cluster.await_bricks()
    eventually(lambda: expect("the keys of the replica that was down",
                              [key["name"] for key in stored(last, "map.json")["keys"]["valid"]], ["backup"]))
    site.expect_revoked(web)
    await_writes(survivor, 0)


def restore(site: Site, loses_state: bool = False) -> None:
    first = site.first
    before_keys, with_key = site.work / "before-keys.backup", site.work / "with-key.backup"
    first.ctl("backup", before_keys)
    revoked = site.add("revoked")
    first.ctl("backup", with_key)
    later = site.add("later")
    site.key("revoke", "revoked")
    mount = site.mount(later)

    def expect_merged() -> None:
        expect("the keys", site.names(), ["later"])
        expect("the later key", site.key("show", "later", statuses=DONE), later.read_text())
        incarnation = first.volumes()[VOLUME]["map"]["incarnation"]
        eventually(lambda: expect("the map of the brick", stored(first, "map.json")["incarnation"], incarnation))
        expect("whether snapshots are enabled", "features.snapshots" in stored(first, "map.json")["options"], False)
        await_writes(mount, 0)

    if loses_state:
        for node in site.nodes:
            node.stop()
            run("rm", "--recursive", node.directory / "state", node.directory / "conf")
        first.start(site.build)
        first.await_daemon()
    for backup in (before_keys, with_key):
        first.ctl("restore", backup, statuses=DONE)
        expect_merged()
    site.expect_revoked(revoked)


def state_loss(site: Site) -> None:
    """Only the bricks remember the keys."""
    restore(site, loses_state=True)


CHECKS = {check.__name__: check for check in (commands, full_key, snapshots_key, replicas, restore, state_loss)}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", type=Path)
    parser.add_argument("check", choices=CHECKS)
    parser.add_argument("--old-build", type=Path, help="mount with the programs of this build")
    options = parser.parse_args()
    build = Build.at("new", options.build)
    client_build = Build.at("old", options.old_build) if options.old_build else build
    with tempfile.TemporaryDirectory(prefix="voldfs-keys-", dir="/var/tmp") as name:
        def check() -> None:
            site = Site(Path(name), build, client_build, is_replicated=options.check == "replicas")
            site.install()
            CHECKS[options.check](site)

        return sandbox.run(lambda: logs.shown_on_failure(Path(name), check))


if __name__ == "__main__":
    sys.exit(main())
