"""What is measured: file systems, each started on fresh ext4 file systems of its own."""

import contextlib
import os
import shutil
import subprocess
import tempfile

from benchmark import machine, volumes
from benchmark.machine import ADDRESS, drop_caches, fresh_ext4, run, start, unmount, wait_for

BRICKS = 2
GLUSTERD = "/var/lib/glusterd"


class Target:
    """`start` gives the directory to work in. `remount` mounts the client anew, its caches empty, those of the servers kept.
    `bricks` are what that directory is on each of its bricks, if it has any. `sections` are those that it can do."""

    sections = ("names", "data", "trees")  # and "shared": it can be mounted twice
    tree_files = None  # files of a tree, at most; None: any number
    client, servers = (), ()  # names of its processes

    def __init__(self, name, place, sections=None):
        self.name, self.place = name, place
        self.sections = sections or self.sections
        self.mount = f"{place.work}/{name}"
        self.bricks = []

    def fresh_bricks(self):
        return [fresh_ext4(self.place.root_fd, f"{self.mount}-brick{n}") + "/brick" for n in range(1, BRICKS + 1)]

    def start(self):
        self.prepare()
        os.makedirs(self.mount, exist_ok=True)
        self.attach(self.mount)
        os.mkdir(self.directory)

    def remount(self):
        unmount(self.mount)
        self.attach(self.mount)

    def mounted_again(self):
        """For section "shared": the directory to work in through another mount, while the context lasts."""
        return Again(self, f"{self.mount}-again")

    @property
    def directory(self):
        return f"{self.mount}/bench"

    def versions(self):
        return {}

    def facts(self):
        """What it has found out about the machine."""
        return {}


class Again:
    def __init__(self, target, mount):
        self.target, self.mount = target, mount

    def __enter__(self):
        os.makedirs(self.mount, exist_ok=True)
        self.target.attach(self.mount)
        return self.mount + self.target.directory.removeprefix(self.target.mount)

    def __exit__(self, *_):
        unmount(self.mount)


class Local(Target):
    """A directory on ext4."""

    sections = (*Target.sections, "shared")

    def prepare(self):
        fresh_ext4(self.place.root_fd, self.mount)

    def attach(self, mount):
        pass

    def remount(self):
        drop_caches()

    @contextlib.contextmanager
    def mounted_again(self):
        yield self.directory  # another process


class Given(Target):
    """A new directory in one of the user's."""

    def __init__(self, directory):
        self.name, self.bricks = directory, []
        self.temporary = tempfile.mkdtemp(prefix="bench-", dir=directory)

    @property
    def directory(self):
        return self.temporary

    def remount(self):
        drop_caches()


class Distributed(Target):
    """A volume of two bricks on this machine."""

    sections = (*Target.sections, "shared")

    def __init__(self, volume, addresses, place, **options):
        super().__init__(volume.name, place, **options)
        self.volume, self.addresses, self.is_gluster = volume, addresses, isinstance(volume, volumes.Gluster)
        self.client, self.servers = (volume.client_program,), (volume.brick_program,)

    def prepare(self):
        if self.is_gluster:
            start_glusterd(self.place.work)
        paths = self.fresh_bricks()
        self.volume.serve([f"{address}:{path}" for address, path in zip(self.addresses, paths)])
        self.bricks = [f"{path}/bench" for path in paths]

    def start(self):
        super().start()
        if self.is_gluster:
            self.remount()  # with nl-cache, the mount that has made the directory was seen to take it for missing a minute later

    def attach(self, mount):
        self.volume.mount(mount)

    def facts(self):
        key = "against_fuse_over_io_uring" if self.name.startswith("against") else "fuse_over_io_uring"
        status = self.volume.status(self.mount)
        return status and {key: status["over_io_uring"]}  # which floor counts depends on it

    def versions(self):
        return {"glusterfs": run("glusterfs", "--version").splitlines()[0]} if self.is_gluster else {}


def voldfs(name, place, tcp=False, against=False, **options):
    """`against`: run the programs of the other build."""
    first = 11 if tcp else 1  # of the addresses: two volumes may be up at once
    first += 20 if against else 0
    volume = volumes.Voldfs(machine, name, place.work, programs=place.against_programs if against else place.programs,
                            mount_options=place.voldfs_options, map_flags=["--unix-dir", "" if tcp else place.work])
    return Distributed(volume, [f"127.0.0.{first + n}" for n in range(BRICKS)], place, **options)


def gluster(name, place, groups=(), **options):
    return Distributed(volumes.Gluster(machine, name, place.work, groups=groups), [ADDRESS] * BRICKS, place, **options)


def start_glusterd(work):
    """Once. Its directories are in memory and hide the machine's own, here alone; it goes with the namespace."""
    if os.path.exists(f"{work}/glusterd.log"):
        return
    groups = f"{GLUSTERD}/groups"  # of options, as installed
    shutil.copytree(groups, f"{work}/gluster-groups")
    for directory in (GLUSTERD, "/var/log/glusterfs", "/run/gluster"):
        os.makedirs(directory, exist_ok=True)
        run("mount", "-t", "tmpfs", "tmpfs", directory)
    shutil.copytree(f"{work}/gluster-groups", groups)
    start("glusterd", "--no-daemon", log=f"{work}/glusterd.log")
    wait_for("glusterd", lambda: subprocess.run(["gluster", "--mode=script", "pool", "list"], check=False,
                                                capture_output=True).returncode == 0)


def have_gluster():
    return shutil.which("glusterd") is not None

