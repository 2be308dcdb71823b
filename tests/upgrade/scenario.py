"""The steps of the check, in their order."""

import contextlib
import random
import time
from collections.abc import Iterator
from pathlib import Path

from harness import checks
from harness.builds import Build
from harness.checks import eventually, expect
from harness.cluster import DONE, VOLUME, Cluster, Node, terminate
from harness.mounts import Mount
from upgrade import (access, coherence, growth, interfaces, logs, mirrors, nested_quotas, outdated, quotas, rebalance,
                     replication, snapshots, tree)
from upgrade.history import History
from upgrade.workload import Workload

OPTIONS = {"brick.min-free": "0", "client.brick-down-timeout": "600", "client.on-brick-down": "wait",
           "user.owner": "the old release"}
TRANSPORTS = ("auto", "tcp")
QUOTAS_SINCE, SNAPSHOTS_AND_NESTING_SINCE = (0, 3, 0), (0, 4, 0)


class Scenario:
    def __init__(self, old: Build, new: Build, work: Path, seed: int) -> None:
        self.old, self.new, self.work, self.seed = old, new, work, seed
        self.begin = time.monotonic()
        self.options = dict(OPTIONS)
        self.reference = work / "reference"
        self.backup = work / "backup.json"
        self.cluster = Cluster(work, old)
        self.workload = Workload(self.cluster, seed)
        self.mounts: list[Mount] = []  # the old ones first, each build in the order of TRANSPORTS
        self.identities: tree.Snapshot = {}
        self.at_snapshot: tree.Snapshot = {}
        self.voldctl_keys: set[str] = set()
        self.daemon_keys: set[str] = set()

    @contextlib.contextmanager
    def step(self, title: str) -> Iterator[list[str]]:
        """Prints one line when the step has ended. What the step appends to the list is added to the line."""
        notes: list[str] = []
        outcome = "FAILED"
        try:
            yield notes
            outcome = "ok"
        finally:
            details = f" ({', '.join(notes)})" if notes else ""
            print(f"{time.monotonic() - self.begin:4.0f} s  {outcome:6} {title}{details}", flush=True)

    def play(self) -> None:
        self.set_up_release()
        self.update_servers()
        # This order is needed. After a total loss, bricks refuse the map of a backup that is older than a restore.
        self.restore_after_total_loss()
        self.restore_in_running_cluster()
        self.update_mounts()
        self.restore_deleted_volume()
        self.restrict_access()
        self.move_files()
        self.take_snapshot()
        self.replicate()
        self.finish()

    def update_servers(self) -> None:
        with self.step("new mounts join the old ones, and run the workload too"):
            self.add_mounts(self.new)
        self.check_stage(0)
        for updated, node in enumerate(self.cluster.nodes, start=1):
            self.update(node)
            self.check_stage(updated)

    def set_up_release(self) -> None:
        with self.step("the old programs make a cluster of three nodes and a volume with options"):
            self.cluster.join()
            self.cluster.create_volume(self.options)
            self.cluster.expect_options(self.options)
        self.before_first_mount()
        with self.step("old mounts start the workload and write a tree") as notes:
            self.add_mounts(self.old)
            tree.make(self.reference, random.Random(self.seed))
            tree.make(self.mounts[0].path / "tree", random.Random(self.seed))
            self.identities = tree.identities(self.mounts[0].path / "tree")
            self.verify_tree()
            self.workload.checkpoint()
            notes.append(f"{len(self.identities)} names")
        with self.step("the old voldctl makes a backup; JSON keys and metric names are recorded"):
            first = self.cluster.first
            first.ctl("backup", self.backup)
            self.voldctl_keys = self.exercise_voldctl(first, self.old)
            self.daemon_keys = interfaces.of_daemons(first, self.mounts[0])

    def before_first_mount(self) -> None:
        pass

    def add_mounts(self, build: Build) -> None:
        for transport in TRANSPORTS:
            self.mounts.append(Mount(self.work, self.cluster, build, transport))
            self.workload.start_on(self.mounts[-1])

    def verify_tree(self) -> None:
        wanted = tree.snapshot(self.reference)
        for mount in self.mounts:
            root = mount.path / "tree"
            mount.expect("the tree", lambda: tree.snapshot(root), wanted)
            mount.expect("the tree's inode numbers and times", lambda: tree.identities(root), self.identities)

    def exercise_voldctl(self, node: Node, build: Build) -> set[str]:
        return interfaces.of_changes(self.cluster, node, build) | interfaces.of_reads(node, build)

    def check_voldctl(self, node: Node, build: Build) -> None:
        with self.step(f"the {build.age} voldctl changes and reads the cluster through the {node.build.age} voldmgmt "
                       f"of {node.name}") as notes:
            interfaces.expect_kept("the JSON keys", self.voldctl_keys, self.exercise_voldctl(node, build))
            notes.append(f"{len(self.voldctl_keys)} JSON keys")

    def set_option_through_each_node(self, label: str) -> None:
        for node in self.cluster.nodes:
            key = f"user.set-on-{node.name}"
            self.options[key] = label
            node.ctl("volume", "set", VOLUME, key, label)
            self.cluster.expect_options(self.options)

    def update(self, node: Node) -> None:
        with self.step(f"{node.name}: voldmgmt is updated and adopts the old brick; every node sets an option"):
            brick = node.brick_pid()
            node.stop()
            node.start(self.new)
            self.cluster.await_agreement()
            self.cluster.await_bricks()
            self.set_option_through_each_node(f"new voldmgmt on {node.name}")
            expect("the brick's process", node.brick_pid(), brick)
            node.expect_brick_of(self.old)
        if node is self.cluster.nodes[-1] and self.old.version < mirrors.SINCE:
            with self.step("a named key and a mirror are refused while a brick is old"):
                mirrors.expect_refusals(self.cluster, self.work)
        self.before_brick_update(node)
        with self.step(f"{node.name}: the brick is updated; every node sets an option"):
            terminate(brick)
            eventually(lambda: node.expect_brick_of(self.new))
            self.cluster.await_bricks()
            self.set_option_through_each_node(f"new brick on {node.name}")
        # Each pairing of voldctl and voldmgmt that an update brings about is tried once.
        first, second, last = self.cluster.nodes
        pairings = {first: [(last, self.new)], second: [(second, self.old)], last: [(last, self.new)]}
        for asked, build in pairings[node]:
            self.check_voldctl(asked, build)

    def before_brick_update(self, node: Node) -> None:
        if node is self.cluster.nodes[-1]:
            self.grow()
        elif self.old.is_first_release:
            with self.step("add-brick is refused while a voldmgmt is old"):
                growth.expect_refusal(self.cluster, self.new)

    def grow(self) -> None:
        with self.step("a brick is added beside an old brick; old and new mounts share the files on it") as notes:
            growth.grow(self.cluster, self.mounts)
            growth.check_files(self.cluster, old=self.mounts[0], new=self.mounts[-1])
            self.verify_tree()
            notes.append(f"{self.workload.checkpoint()} rounds")
        if not self.old.is_first_release:
            return
        with self.step("a rebalance is refused while a brick is old"):
            rebalance.expect_refusal(self.cluster)
        with self.step("an old voldmgmt cannot join any more"):
            growth.expect_old_node_refused(self.cluster, self.work, self.old)

    def check_stage(self, updated: int) -> None:
        stage = f"{updated} of {len(self.cluster.nodes)} bricks new"
        with self.step(f"{stage}: all mounts show the tree, every acknowledged change and the locks") as notes:
            notes.append(f"{self.workload.checkpoint()} rounds")
            self.verify_tree()
        if updated and not self.cluster.is_one_set:
            with self.step(f"{stage}: a connection is encrypted where both ends know TLS"):
                access.expect_transports(self.cluster, updated, self.old)
        if updated and self.old.version < self.new.version:
            with self.step(f"{stage}: doctor names the old bricks, and the old mounts of new bricks"):
                outdated.expect_named(self.cluster, self.cluster.nodes[updated:], has_old_mounts=True)
        old_local, old_tcp, new_local, new_tcp = self.mounts
        one, other = ((old_local, new_tcp), (old_tcp, new_local))[updated % 2]
        with self.step(f"{stage}: {one.name} and {other.name} see each other's changes") as notes:
            notes.append(f"{coherence.check(self.cluster, f'stage{updated}', one, other)} cases")

    def restore_in_running_cluster(self) -> None:
        with self.step("the new voldctl restores the old backup in the running cluster") as notes:
            self.options = dict(OPTIONS)
            self.set_option_through_each_node("to be undone")
            self.cluster.first.ctl("restore", self.backup)
            self.cluster.expect_options(OPTIONS)
            self.cluster.await_bricks()
            notes.append(f"{self.workload.checkpoint(last=True)} rounds")

    def update_mounts(self) -> None:
        with self.step("the old mounts are replaced by new ones, which change the old tree"):
            for mount in self.mounts[:len(TRANSPORTS)]:
                mount.unmount()
                mount.mount(self.new)
            self.verify_files()
            tree.change(self.reference)
            tree.change(self.mounts[0].path / "tree")
            self.identities = tree.identities(self.mounts[0].path / "tree")
            self.verify_tree()
        with self.step("doctor finds no old program"):
            outdated.expect_named(self.cluster, [], has_old_mounts=False)
        with self.step("the HTTP API, the mounts' status and the metrics have all that the old ones had") as notes:
            eventually(lambda: interfaces.expect_kept("the keys and metric names", self.daemon_keys,
                                                      interfaces.of_daemons(self.cluster.first, self.mounts[0])))
            notes.append(f"{len(self.daemon_keys)} keys and names")
        with self.step("voldctl accepts each abbreviation that the old one did") as notes:
            released = interfaces.abbreviations(self.old)
            interfaces.expect_kept("the abbreviations", released, interfaces.abbreviations(self.new))
            notes.append(f"{len(released)} abbreviations")

    def verify_files(self) -> None:
        self.verify_tree()
        for mount in self.mounts:
            self.workload.verify(mount)

    def restore_after_total_loss(self) -> None:
        with self.step("all nodes lose their state, and the old backup brings the cluster back") as notes:
            for node in self.cluster.nodes:
                node.stop()
            terminate(int((self.cluster.added_brick / ".voldfs/lock").read_text()))
            for node in self.cluster.nodes:
                terminate(node.brick_pid())
                node.erase()
                node.start(self.new)
            first = self.cluster.first
            first.await_daemon()
            first.ctl("restore", self.backup, f"--as={first.address}", statuses=DONE)
            self.cluster.join(replace=True)
            self.cluster.expect_options(OPTIONS)
            self.cluster.await_bricks()
            notes.append(f"{self.workload.checkpoint()} rounds")

    def stop_volume(self) -> None:
        for mount in self.mounts:
            mount.unmount()
        self.cluster.first.ctl("volume", "stop", VOLUME, statuses=DONE)
        self.cluster.await_bricks(online=False)

    def restore_deleted_volume(self) -> None:
        with self.step("the volume is deleted, and the old voldctl's backup from its bricks brings it back"):
            first = self.cluster.first
            self.stop_volume()
            first.ctl("volume", "delete", VOLUME)
            backup = self.work / "backup-from-bricks.json"
            first.ctl("backup", backup, "--from-bricks", first.brick, build=self.old)
            first.ctl("restore", backup)
            first.ctl("volume", "start", VOLUME, statuses=DONE)
            self.cluster.await_bricks()
            self.cluster.expect_options(OPTIONS)
            for mount in self.mounts:
                mount.mount(self.new)
            self.verify_files()

    def restrict_access(self) -> None:
        mount = self.mounts[1]
        with self.step("an old mount obeys features.read-only and transport.encryption"):
            self.cluster.first.ctl("volume", "set", VOLUME, "client.on-brick-down", "error")
            mount.unmount()
            mount.mount(self.old)
            access.check_options(self.cluster, old=mount, new=self.mounts[-1])
        with self.step("the secret is rotated: mounts follow, or work until the period ends if they cannot"):
            access.rotate(self.cluster, old=mount)
            mount.unmount()
            mount.mount(self.new)
            self.verify_files()

    def move_files(self) -> None:
        """Comes late, because no program of the first release can read the volume's map afterwards."""
        mount = self.mounts[1]
        with self.step("the grown volume is rebalanced under an old mount") as notes:
            mount.unmount()
            mount.mount(self.old)
            if self.old.is_first_release:
                rebalance.prepare_lock_out(self.cluster, mount)
            notes.append(f"{rebalance.rebalance(self.cluster, self.old.version < self.new.version)} files moved")
            if self.old.is_first_release:
                rebalance.expect_locked_out(mount, self.old, self.new)
                notes.append("the mount is locked out")
            self.verify_files()
        with self.step("the old backup is restored, and the volume keeps its task"):
            self.cluster.first.ctl("restore", self.backup)
            self.cluster.expect_options(OPTIONS)
            expect("the map's format", self.cluster.first.volumes()[VOLUME]["map"]["format"], 2)
            self.verify_files()

    def take_snapshot(self) -> None:
        writer = self.mounts[0]
        build = self.new if self.old.is_first_release else self.old  # which the rebalance has locked out
        with self.step(f"a snapshot stays exact while the {build.age} mount changes the tree"):
            writer.unmount()
            writer.mount(build)
            self.at_snapshot = snapshots.describe(writer.path / "tree")
            snapshots.take(self.cluster)
            snapshots.change(self.reference)
            snapshots.change(writer.path / "tree")
            self.identities = tree.identities(writer.path / "tree")
            self.verify_tree()
            self.verify_snapshot()

    def verify_snapshot(self) -> None:
        expect("the snapshot", snapshots.content(self.cluster, self.new, self.work), self.at_snapshot)

    def replicate(self) -> None:
        with self.step("the conversion to replica 2 is refused while the volume is mounted"):
            replication.expect_refusal(self.cluster)
        with self.step("the unmounted volume is converted, and keeps its files"):
            for mount in self.mounts:
                mount.unmount()
            replication.convert(self.cluster)
            for mount in self.mounts:
                mount.mount(self.new)
            self.verify_files()
        with self.step("the new replicas become the primaries, and fresh mounts read the same files from them"):
            for mount in self.mounts:
                mount.unmount()
            replication.serve_from_copies(self.cluster)
            for mount in self.mounts:
                mount.mount(self.new)
            self.verify_files()
        with self.step("they have the snapshot too"):
            self.verify_snapshot()

    def finish(self) -> None:
        with self.step("voldcheck finds the bricks sound, and their replicas equal"):
            self.stop_volume()
            has_replicas = self.cluster.is_one_set or self.cluster.copies > 1
            checks.run(self.new.bin / "voldcheck", *["--compare"] * has_replicas, *self.all_bricks())
        if self.old.version < SNAPSHOTS_AND_NESTING_SINCE:
            with self.step("the old voldbrick refuses a brick with a snapshot"):
                snapshots.expect_brick_refused(self.cluster.first.brick, self.old)
        with self.step("no daemon and no mount has logged an error"):
            logs.expect_none(self.work, logs.ERROR_LINE)

    def all_bricks(self) -> list[Path]:
        bricks = replication.plain_bricks(self.cluster)
        return [*bricks, *map(replication.copy_of, bricks)]


class ReplicatedScenario(Scenario):
    """The same update of a volume with one set of three replicas, in which old and new replicas lead each other."""

    @property
    def has_flat_quotas(self) -> bool:
        """Whether the scenario sets a quota that does not nest, which only 0.3.0 does."""
        return QUOTAS_SINCE <= self.old.version < SNAPSHOTS_AND_NESTING_SINCE

    def play(self) -> None:
        self.cluster.is_one_set = True
        self.set_up_release()
        if self.has_flat_quotas:
            with self.step("the old programs set a quota"):
                quotas.set_up(self.cluster, self.mounts[0].path)
        self.update_servers()
        if self.has_flat_quotas:
            with self.step("doctor's command makes the quota nest, under old mounts"):
                quotas.upgrade(self.cluster, self.mounts[0].path)
        self.workload.checkpoint(last=True)
        self.update_mounts()
        self.take_snapshot()
        self.finish()

    def before_brick_update(self, node: Node) -> None:
        if self.has_flat_quotas and node is self.cluster.nodes[-1]:
            with self.step("beside an old brick, quotas do not upgrade, and `enable` gives the old rules"):
                quotas.expect_old_rules_to_stay(self.cluster)
        eventually(lambda: self.cluster.first.ctl("volume", "ok-to-stop", node.address))

    def check_stage(self, updated: int) -> None:
        with self.step("each replica is the primary for a while") as notes:
            for node in reversed(self.cluster.nodes):  # ends with the first that is updated
                replication.make_primary(self.cluster, node)
                self.check_primary(node)
                notes.append(f"{self.workload.checkpoint()} rounds")
        super().check_stage(updated)

    def check_primary(self, node: Node) -> None:
        for mount in (self.mounts[0], self.mounts[-1]) * self.has_flat_quotas:
            quotas.expect_enforced(self.cluster, mount.path)

    def all_bricks(self) -> list[Path]:
        return [node.brick for node in self.cluster.nodes]


class SnapshotScenario(Scenario):
    """The update of a volume on which the old programs already have snapshots and nested quotas."""

    def __init__(self, old: Build, new: Build, work: Path, seed: int) -> None:
        super().__init__(old, new, work, seed)
        self.history = History(self.cluster, work, seed)

    def play(self) -> None:
        self.set_up_release()
        with self.step("the old programs set nested quotas, and take two snapshots under the workload"):
            nested_quotas.set_up(self.cluster, self.mounts[0].path)
            self.history.begin(self.mounts[0])
            for name, mount in zip(("first", "second"), self.mounts):
                self.history.take(name, self.cluster.first, mount)
        self.update_servers()
        if self.cluster.is_grown:
            with self.step("the grown volume is rebalanced under the workload") as notes:
                notes.append(f"{rebalance.rebalance(self.cluster)} files moved")
            self.verify_features("after the rebalance")
        self.workload.checkpoint(last=True)
        self.update_mounts()
        self.verify_features("with only new programs")
        with self.step("the new voldctl restores a directory from the old programs' first snapshot"):
            self.history.restore_oldest(self.new, self.mounts[0])
        self.finish()

    def before_first_mount(self) -> None:
        with self.step("the old programs turn snapshots on, which files that are open by passthrough would prevent"):
            snapshots.take(self.cluster)
            self.cluster.first.ctl("snapshot", "delete", snapshots.NAME, statuses=DONE)
            self.options["features.snapshots"] = "on"
            self.cluster.expect_options(self.options)

    def check_stage(self, updated: int) -> None:
        stage = f"{updated} of {len(self.cluster.nodes)} bricks new"
        # The first node is updated first, and the last one last.
        for number, (node, mount) in enumerate(((self.cluster.first, self.mounts[1]),
                                                (self.cluster.nodes[-1], self.mounts[-1]))):
            with self.step(f"{stage}: the {node.build.age} voldctl takes a snapshot, and {mount} changes files"):
                self.history.take(f"stage{updated}-{number}", node, mount)
        self.verify_features(stage)
        with self.step(f"{stage}: the two snapshots before the newest are deleted"):
            for name in list(self.history.of_top)[-3:-1]:
                self.history.delete(name, self.cluster.nodes[1])
        self.verify_features(stage)
        super().check_stage(updated)

    def verify_features(self, when: str) -> None:
        with self.step(f"{when}: each snapshot is unchanged, and the nested quotas are exact and enforced") as notes:
            for mount in (self.mounts[0], self.mounts[-1]):
                self.history.verify(mount)
                nested_quotas.expect_enforced(self.cluster, mount.path)
            notes.append(", ".join(self.history.of_top))

    def all_bricks(self) -> list[Path]:
        return [node.brick for node in self.cluster.nodes] + [self.cluster.added_brick] * self.cluster.is_grown


class ReplicatedSnapshotScenario(SnapshotScenario, ReplicatedScenario):
    """The same on one set of three replicas. Each replica serves the snapshots and enforces the quotas in turn."""

    def play(self) -> None:
        self.cluster.is_one_set = True
        super().play()

    def check_primary(self, node: Node) -> None:
        self.verify_features(f"with {node.name} as the primary")


def of_release(old: Build) -> list[type[Scenario]]:
    if old.is_first_release:
        return [Scenario]
    if old.version < SNAPSHOTS_AND_NESTING_SINCE:
        return [Scenario, ReplicatedScenario]
    return [Scenario, ReplicatedScenario, SnapshotScenario, ReplicatedSnapshotScenario]
