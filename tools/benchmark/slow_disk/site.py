"""Three servers with a spinning disk each, which can be shut down and can lose their power, and a separate client."""

import os
import signal
import time
from contextlib import suppress
from pathlib import Path

from .. import machine
from ..disk import SpinningDisk, black_out, end_processes
from ..replica.switch import address
from ..replica.target import ReplicaSet

DISK_GIB, DISK_INODES = 1024, 1_000_000
# By default ext4 reads all block bitmaps, starting at a random time within 5 s of a mount. Their 512 seeks would fall
# into the row of whichever system is ready by then. Linux has this option since 5.13.
MOUNT_OPTIONS = "no_prefetch_block_bitmaps"
LOOK_S = 0.2  # between two looks at all processes, which are dear
LISTENING = "0A"  # in /proc/net/tcp


class Site:
    """Its disks are mounted only while its servers run: the mount namespaces of GlusterFS would keep them alive."""

    def __init__(self, replicas: ReplicaSet) -> None:
        self.replicas, self.volume, self.top = replicas, replicas.volume, Path(replicas.mount)
        self.disks: list[SpinningDisk] = []

    def create(self) -> None:
        """Leaves the volume mounted, and the disks without delay."""
        bricks = {address(host): self.replicas.brick(host) for host in self.replicas.hosts}
        for path in bricks.values():
            self.disks.append(SpinningDisk(self.replicas.place.root_fd, os.path.dirname(path), DISK_GIB, DISK_INODES))
        self.volume.serve([f"{host}:{path}" for host, path in bricks.items()])
        self.top.mkdir()
        self.replicas.attach()

    def processes(self, hosts: list[int]) -> list[int]:
        """All that the benchmark has started on these hosts, with their children."""
        networks = set()
        for host in hosts:
            with self.replicas.place.switch.on(host):
                networks.add(os.readlink("/proc/thread-self/ns/net"))
        found = []
        for process in Path("/proc").glob("[0-9]*"):
            with suppress(OSError):  # it has ended
                if os.readlink(process / "ns/net") in networks:
                    found.append(int(process.name))
        return found

    def listens(self, host: int) -> bool:
        """Whether the host's brick has a port, and not only its management daemon."""
        for pid in self.processes([host]):
            with suppress(OSError):
                if Path(f"/proc/{pid}/comm").read_text().strip() != self.volume.brick_program:
                    continue
                own = {os.readlink(fd) for fd in Path(f"/proc/{pid}/fd").iterdir()}
                sockets = [line.split() for line in Path(f"/proc/{pid}/net/tcp").read_text().splitlines()]
                return any(each[3] == LISTENING and f"socket:[{each[9]}]" in own for each in sockets)
        return False

    def all_listen(self) -> bool:
        time.sleep(LOOK_S)
        return all(map(self.listens, self.replicas.hosts))

    def set_delayed(self, is_delayed: bool) -> None:
        for disk in self.disks:
            disk.drive.set_delayed(is_delayed)

    def shut_down(self) -> None:
        self.set_delayed(False)
        machine.unmount(str(self.top))
        end_processes(self.processes(self.replicas.hosts), signal.SIGTERM)
        end_processes(self.processes(self.replicas.hosts), signal.SIGKILL)  # what was started meanwhile
        for disk in self.disks:
            disk.unmount()

    def black_out(self) -> None:
        """The client lives on."""
        black_out(self.processes(self.replicas.hosts), self.disks)

    def mount_disks(self) -> None:
        """Turns their delay on afterwards, so the replay of ext4's journal takes no time."""
        self.set_delayed(False)
        for disk in self.disks:
            disk.mount(MOUNT_OPTIONS)
        self.set_delayed(True)

    def boot(self) -> None:
        for replica in range(len(self.disks)):
            self.volume.boot(replica)

    def make_cold(self) -> None:
        """New servers on new mounts of their disks, and a new client. The delay is on before the servers start, so what
        they read by themselves warms the caches no sooner than on a real disk."""
        self.shut_down()
        self.mount_disks()
        self.boot()
        machine.wait_for("the bricks", self.all_listen)
        self.replicas.attach()

    def remove(self) -> None:
        """Works in any state."""
        self.set_delayed(False)
        with suppress(machine.Failed):
            machine.run("umount", "--force", "--lazy", "--no-canonicalize", str(self.top))
        end_processes(self.processes(self.replicas.hosts), signal.SIGKILL)
        for disk in self.disks:
            if os.stat(disk.directory).st_dev != os.stat(self.top.parent).st_dev:
                disk.unmount()
            disk.discard()
