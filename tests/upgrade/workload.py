"""A self-checking workload: one process for each mount, with a model of all that the mount has acknowledged."""

import fcntl
import multiprocessing
import os
import random
import traceback
from collections.abc import Callable
from multiprocessing.connection import Connection
from pathlib import Path

from harness.checks import WAIT_S, Failed, expect
from harness.cluster import Cluster
from harness.mounts import Mount
from upgrade import tree

NAMES = [f"{directory}/file{number}" for directory in ("a", "b") for number in range(12)]
WRITE_MAX = 20_000  # bytes
FILE_MAX = 200_000  # bytes; a longer file is replaced
COPY_MIN = 140_000  # bytes, which replicas would copy by themselves
PACE_S = 0.03  # between two rounds, to leave CPU time to the daemons
ROUNDS_MIN = 12  # between two checkpoints
LOCKS: dict[str, Callable[[int, int], object]] = {"fcntl": fcntl.lockf, "flock": fcntl.flock}


def contents(directory: Path) -> tree.Snapshot:
    return {name: tree.digest(path.read_bytes()) for name, path in tree.entries(directory) if not path.is_dir()}


def expect_locked(path: Path) -> None:
    """Fails unless another process holds both an fcntl(2) and a flock(2) lock on the file."""
    with open(path, "rb") as file:
        for kind, lock in LOCKS.items():
            try:
                lock(file.fileno(), fcntl.LOCK_SH | fcntl.LOCK_NB)
            except (BlockingIOError, PermissionError):
                continue
            raise Failed(f"the {kind} lock on {path} was granted although another mount holds it")


class Worker:
    """Changes the files in one directory at random, and reads each change back. On every brick it also keeps open
    a log that only grows, an unlinked file, and a locked file. It lives in a process of its own."""

    def __init__(self, directory: Path, held_names: list[str], seed: str) -> None:
        self.rng = random.Random(seed)
        self.files = directory / "files"
        self.model: dict[str, bytes] = {}
        self.logs: dict[str, int] = {}
        self.unlinked: dict[int, bytes] = {}
        self.locked: list[int] = []
        self.rounds = 0
        for below in ("a", "b"):
            (self.files / below).mkdir()
        for name in held_names:
            if name.startswith("log"):
                self.logs[name] = os.open(self.files / name, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o644)
                self.model[name] = b""
                continue
            descriptor = os.open(directory / name, os.O_RDWR | os.O_CREAT, 0o644)
            if name.startswith("unlinked"):
                os.unlink(directory / name)
                self.unlinked[descriptor] = b""
            else:
                os.write(descriptor, b"locked")
                fcntl.lockf(descriptor, fcntl.LOCK_EX)
                fcntl.flock(descriptor, fcntl.LOCK_EX)
                self.locked.append(descriptor)

    def round(self, foreign_locks: list[Path]) -> None:
        self.change_a_file()
        record = f"round {self.rounds}\n".encode()
        for name, descriptor in self.logs.items():
            expect(f"bytes appended to {name}", os.write(descriptor, record), len(record))
            self.model[name] += record
        for descriptor, data in self.unlinked.items():
            expect("bytes written to an unlinked file", os.pwrite(descriptor, record, len(data)), len(record))
            data = self.unlinked[descriptor] = data + record
            expect("an unlinked file", tree.digest(os.pread(descriptor, len(data) + 1, 0)), tree.digest(data))
        for descriptor in self.locked:  # a lost lock makes this read fail with EIO
            expect("a locked file", os.pread(descriptor, 100, 0), b"locked")
        if foreign_locks:
            expect_locked(foreign_locks[self.rounds % len(foreign_locks)])
        self.rounds += 1

    def change_a_file(self) -> None:
        name, other = self.rng.sample(NAMES, 2)
        path, data = self.files / name, self.rng.randbytes(self.rng.randrange(1, WRITE_MAX))
        action = self.rng.choice(("write", "write", "append", "append", "rename", "rename", "replace", "unlink",
                                  "copy"))
        if name not in self.model or len(self.model[name]) > FILE_MAX or action == "replace":
            path.write_bytes(data)
            self.model[name] = data
        elif action == "write":
            before = self.model[name]
            offset = self.rng.randrange(len(before) + 1)
            with open(path, "r+b") as file:
                file.seek(offset)
                file.write(data)
            self.model[name] = before[:offset] + data + before[offset + len(data):]
        elif action == "append":
            with open(path, "ab") as file:
                file.write(data)
            self.model[name] += data
        elif action == "copy":
            data = self.model[name] = self.model[other] = data + self.rng.randbytes(COPY_MIN)
            path.write_bytes(data)
            with open(path, "rb") as source, open(self.files / other, "wb") as target:
                while os.copy_file_range(source.fileno(), target.fileno(), len(data)):
                    pass
        elif action == "rename":
            path.rename(self.files / other)
            self.model[other] = self.model.pop(name)
        else:
            path.unlink()
            del self.model[name]
        for each in (name, other):
            self.read_back(each, action)

    def read_back(self, name: str, action: str) -> None:
        try:
            found = tree.digest((self.files / name).read_bytes())
        except FileNotFoundError:
            found = "no file"
        expect(f"{name} after a {action}", found, tree.digest(self.model[name]) if name in self.model else "no file")

    def serve(self, pipe: Connection) -> None:
        """Works until asked for a checkpoint, sends the model, and waits. The answer is either the locks of the
        other workers, which this one keeps trying to take, or None to end."""
        foreign_locks: list[Path] | None = []
        while foreign_locks is not None:
            while not pipe.poll(PACE_S):
                self.round(foreign_locks)
            pipe.recv()
            for _ in range(ROUNDS_MIN):
                self.round(foreign_locks)
            for descriptor in (*self.logs.values(), *self.unlinked, *self.locked):
                os.fsync(descriptor)  # reports a lost write or lock of a file that is passed through
            pipe.send((self.rounds, {name: tree.digest(data) for name, data in self.model.items()}))
            foreign_locks = pipe.recv()
        for descriptor in (*self.logs.values(), *self.unlinked, *self.locked):
            os.close(descriptor)


def work(directory: Path, held_names: list[str], seed: str, pipe: Connection) -> None:
    """Is the worker's process. Its last message is None, or the text of its failure."""
    try:
        Worker(directory, held_names, seed).serve(pipe)
        pipe.send(None)
    except Failed as error:
        pipe.send(str(error))
    except OSError:
        pipe.send(traceback.format_exc())


class Handle:
    """Starts a worker on a mount and talks to it."""

    def __init__(self, cluster: Cluster, mount: Mount, seed: int) -> None:
        self.mount, self.directory = mount, f"work-{mount.name}"
        self.files = f"{self.directory}/files"
        (mount.path / self.files).mkdir(parents=True)
        locks = cluster.name_on_each_brick(self.directory, "locked")
        held = locks + cluster.name_on_each_brick(self.directory, "unlinked")
        held += cluster.name_on_each_brick(self.files, "log")
        self.locks = [f"{self.directory}/{name}" for name in locks]
        self.rounds = 0
        self.model: tree.Snapshot = {}
        context = multiprocessing.get_context("fork")
        self.pipe, theirs = context.Pipe()
        self.process = context.Process(target=work,
                                       args=(mount.path / self.directory, held, f"{seed} {mount.name}", theirs))
        self.process.start()
        theirs.close()

    def send(self, message: object) -> None:
        try:
            self.pipe.send(message)
        except BrokenPipeError:
            self.receive()  # raises the worker's own failure
            raise

    def receive(self) -> None:
        if not self.pipe.poll(WAIT_S):
            raise Failed(f"the workload on {self.mount} has hung for {WAIT_S} s")
        try:
            message = self.pipe.recv()
        except EOFError as error:
            raise Failed(f"the workload on {self.mount} has died") from error
        if isinstance(message, str):
            raise Failed(f"the workload on {self.mount}: {message}")
        if message is not None:
            self.rounds, self.model = message


class Workload:
    def __init__(self, cluster: Cluster, seed: int) -> None:
        self.cluster, self.seed = cluster, seed
        self.workers: list[Handle] = []

    def start_on(self, mount: Mount) -> None:
        self.workers.append(Handle(self.cluster, mount, self.seed))

    def checkpoint(self, last: bool = False) -> int:
        """Pauses the workers, and checks the files and locks of each through every mount. Then the workers go on,
        or end if `last`. Returns the number of rounds so far."""
        for worker in self.workers:
            worker.send("checkpoint")
        for worker in self.workers:
            worker.receive()
        for worker in self.workers:
            self.verify(worker.mount)
            for path in self.foreign_locks(worker):
                expect_locked(path)
        for worker in self.workers:
            worker.send(None if last else self.foreign_locks(worker))
        for worker in self.workers if last else []:
            worker.receive()
            worker.process.join()
        return sum(worker.rounds for worker in self.workers)

    def foreign_locks(self, worker: Handle) -> list[Path]:
        return [worker.mount.path / lock for other in self.workers if other is not worker for lock in other.locks]

    def verify(self, mount: Mount) -> None:
        """Compares the files with the models of the last checkpoint. The workers must be paused or have ended."""
        for worker in self.workers:
            mount.expect(f"the files in {worker.files}", lambda: contents(mount.path / worker.files), worker.model)
