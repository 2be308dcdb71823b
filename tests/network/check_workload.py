#!/usr/bin/python3 -B
"""Runs a mixed workload on replica 3, with the servers and a client behind real links. No request may time out.

A link is a list such as 100mbit,50ms,1%: its rate, the round trip that it adds, and its loss.
VOLDFS_SEED repeats a run.
"""

import argparse
import os
import random
import re
import shutil
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
from harness import sandbox  # noqa: E402
from harness.builds import Build  # noqa: E402
from harness.checks import eventually, expect, run  # noqa: E402
from harness.cluster import DONE, NODES, VOLUME, Cluster, Node  # noqa: E402
from harness.mounts import Mount  # noqa: E402
from harness.network import Link, Network  # noqa: E402
from network import trees  # noqa: E402
from upgrade import logs  # noqa: E402

SMALL_FILES = 96
CHANGES_PER_DIRECTORY = 6
SNAPSHOT = "before"
POLL_S = 0.3  # Each look at the status is a process, and asks every server.
BACKGROUND_S = 300  # for a heal
# A request was sent again, a peer was given up, or a call has ended with ETIMEDOUT.
TIMEOUT = re.compile(r"\b(request_resent|brick_silent|brick_down|session_expired|session_deaf|error=110|timed out)\b")
LOG_LINES_SHOWN = 20


class Site:
    """The volume's directory `tree` always equals `twin`, a local directory that gets the same changes."""

    def __init__(self, options: argparse.Namespace, work: Path, seed: int) -> None:
        self.options, self.work, self.chance = options, work, random.Random(seed)
        self.twin = work / "twin"
        self.log_sizes: dict[Path, int] = {}
        build = Build.at("new", options.build)
        network = Network(seed)
        servers = [network.add_host(f"server{number}", options.servers) for number in range(1, NODES + 1)]
        self.client = network.add_host("client", options.client)
        self.cluster = Cluster(work, build, servers)
        self.cluster.is_one_set = True
        self.first = self.cluster.first
        self.cluster.join()
        self.cluster.create_volume({"transport.encryption": options.encryption})
        self.await_in_sync()
        self.skip_logged_lines()
        self.mount = Mount(work, self.cluster, build, "tcp", self.client)
        self.tree = self.mount.path / "tree"
        trees.watchdog.start(self.mount.path)

    def skip_logged_lines(self) -> None:
        """Servers that start wait for each other, and log that."""
        self.log_sizes = {path: path.stat().st_size for path in logs.find(self.work)}

    def timeouts(self) -> list[str]:
        return [f"{path.relative_to(self.work)}: {line}" for path in logs.find(self.work)
                for line in path.read_bytes()[self.log_sizes.get(path, 0):].decode(errors="replace").splitlines()
                if TIMEOUT.search(line)]

    @contextmanager
    def step(self, title: str) -> Iterator[None]:
        print(title, end="", flush=True)
        begun = time.monotonic()
        try:
            yield
        finally:
            print(f" ({time.monotonic() - begun:.1f} s)", *self.timeouts()[:LOG_LINES_SHOWN], sep="\n", flush=True)
        expect("the log lines that report a timeout", len(self.timeouts()), 0)

    def replicas(self) -> list[dict]:
        bricks = self.first.ask("volume", "status", VOLUME, statuses=DONE)["bricks"].values()
        return [brick["replica"] | {"listen": brick.get("listen", "")} for brick in bricks if "replica" in brick]

    def await_in_sync(self) -> None:
        def are_in_sync() -> None:
            primaries = [each for each in self.replicas() if each.get("settled")]
            expect("the replicas in sync", [len(each["view"]["in_sync"]) for each in primaries], [NODES])

        eventually(are_in_sync, BACKGROUND_S, POLL_S)

    def stop_secondary(self) -> Node:
        primary = next(each for each in self.replicas() if each["role"] == "primary")
        node = self.chance.choice([n for n in self.cluster.nodes if not primary["listen"].startswith(f"{n.address}:")])
        process = Path(f"/proc/{node.brick_pid()}/exe")
        self.first.ctl("volume", "reset-brick", VOLUME, node.brick_name, "start", statuses=DONE)
        eventually(lambda: expect(f"whether the replica on {node.name} runs", process.exists(), False))
        return node

    def expect_tree(self, path: Path, wanted: dict) -> None:
        """Reads through a new mount. Its caches are empty, and the kernel has not yet enlarged its sockets' buffers."""
        self.mount.unmount()
        self.mount.mount(self.mount.build)
        expect(f"the tree at {path}", trees.describe(path), wanted)

    def change(self) -> None:
        trees.change([self.twin / "work", self.tree / "work"], self.chance, CHANGES_PER_DIRECTORY)

    def replace_large_file(self) -> None:
        data = self.chance.randbytes(self.options.large_kib << 10)
        for root in (self.twin, self.tree):
            trees.write(root / "work/d0/large", data)

    def restore(self, name: str) -> None:
        """voldctl runs behind the client's link."""
        run(*self.first.voldctl(host=self.client), "snapshot", "restore", SNAPSHOT, f"/tree/{name}",
            timeout_s=trees.STALL_S + self.options.restore_s)
        run("rm", "-r", self.twin / name)
        run("cp", "-a", self.work / "frozen" / name, self.twin / name)


def run_workload(site: Site) -> None:
    options, snapshot = site.options, site.mount.path / ".snaps" / SNAPSHOT / "tree"
    trees.generate(site.twin / "work", site.chance, SMALL_FILES, options.large_kib << 10)
    if options.copy:
        trees.copy(options.copy, site.twin / "copy", options.every)
    sizes = [path.lstat().st_size for path in site.twin.rglob("*") if not path.is_dir()]
    with site.step(f"copy {len(sizes)} files of {sum(sizes) / 1e6:.1f} MB to the volume, and change some"):
        trees.copy(site.twin, site.tree)
        site.change()
    with site.step("read the volume"):
        frozen = trees.describe(site.twin)
        site.expect_tree(site.tree, frozen)
    with site.step("take a snapshot, and read it"):
        site.first.ctl("snapshot", "create", SNAPSHOT, VOLUME, "no-timestamp")
        run("cp", "-a", site.twin, site.work / "frozen")
        site.expect_tree(snapshot, frozen)
    with site.step("change files while a replica is down"):
        brick = site.stop_secondary().brick_name
        site.change()
        site.replace_large_file()
    with site.step("read the snapshot while the replica heals"):
        site.first.ctl("volume", "reset-brick", VOLUME, brick, brick, "commit", statuses=DONE)
        site.expect_tree(snapshot / "work", trees.describe(site.work / "frozen/work"))
        site.await_in_sync()
    with site.step("compare the replicas' disks"):
        wanted = trees.describe(site.twin)
        for node in site.cluster.nodes:
            expect(f"the tree on {node.name}", trees.describe(node.brick / "tree"), wanted)
    with site.step("restore a directory"):
        site.restore("work/d0")
        site.expect_tree(site.tree / "work/d0", trees.describe(site.twin / "work/d0"))
    site.mount.unmount()
    logs.expect_none(site.work, logs.ERROR_LINE)


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", type=Path, help="the build directory")
    parser.add_argument("--client", type=Link.parse, default=Link(), metavar="LINK", help="the client's link")
    parser.add_argument("--servers", type=Link.parse, default=Link(), metavar="LINK", help="each server's link")
    parser.add_argument("--encryption", choices=("required", "off"), default="required")
    parser.add_argument("--large-kib", type=int, default=4096, metavar="N", help="the size of the two large files")
    parser.add_argument("--restore-s", type=int, default=0, metavar="N",
                        help="how long the restore of a large file and a dozen small ones needs on these links")
    parser.add_argument("--copy", type=Path, metavar="DIR", help="copy this tree too")
    parser.add_argument("--every", type=int, default=1, metavar="N", help="copy only one in N of its files")
    parser.add_argument("--keep-logs", type=Path, metavar="DIR", help="copy the logs to this directory")
    return parser.parse_args()


def check(options: argparse.Namespace, work: Path, seed: int) -> int:
    status = logs.shown_on_failure(work, lambda: run_workload(Site(options, work, seed)))
    for log in logs.find(work) if options.keep_logs else ():
        options.keep_logs.mkdir(parents=True, exist_ok=True)
        shutil.copy(log, options.keep_logs / "-".join(log.relative_to(work).parts))
    return status


def main() -> int:
    options = parse_options()
    seed = int(os.environ.get("VOLDFS_SEED") or random.randrange(1 << 32))
    print(f"VOLDFS_SEED={seed}", flush=True)
    os.umask(0o022)
    with tempfile.TemporaryDirectory(prefix="voldfs-network.", dir="/var/tmp") as work:
        return sandbox.run(lambda: check(options, Path(work), seed))


if __name__ == "__main__":
    sys.exit(main())
