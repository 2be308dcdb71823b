"""tools/bench --mgmt: the management plane. Three voldmgmt on this machine with many volumes in their state; beside glusterd,
one daemon, where it has the operation."""

import http.client
import json
import os
import signal
import socket
import statistics
import subprocess
import threading
import time
import uuid

from . import machine, targets

NODES = ("127.0.0.2", "127.0.0.3", "127.0.0.4")
VOLUMES, BRICKS, REPEATS = 1000, 10, 20
GLUSTER_VOLUMES = 20  # its commands get slower with each
READS = (
    ("volume", "info"), ("volume", "status"), ("volume", "status", "wide"), ("volume", "list"), ("peer", "status"), ("get-state",),
    ("volume", "map", "few0"))
READ_REPEATS = 5  # of each of them, in each state of the cluster
READERS = 100  # at once, that no change is to wait for
SNAPSHOT_ENTRIES_MAX = 3000


class Daemon:
    def __init__(self, programs, work, address, map_port=0):
        self.programs, self.address, self.map_port = programs, address, map_port
        self.directory = f"{work}/{address}"
        os.makedirs(f"{self.directory}/etc", mode=0o700)
        with open(f"{self.directory}/etc/secret", "w", encoding="ascii") as file:
            file.write("5" * 64 + "\n")
        os.chmod(f"{self.directory}/etc/secret", 0o600)
        self.process = None

    def start(self):
        begun = time.monotonic()
        self.process = machine.start(
            f"{self.programs}/voldmgmt", f"--listen={self.address}:24107", f"--name={self.address}",
            f"--state_dir={self.directory}/var", f"--conf_dir={self.directory}/etc",
            f"--run_dir={self.directory}/run", f"--log_dir={self.directory}/log", "--brick_manager=fork", f"--map_port={self.map_port}", log=f"{self.directory}.log")
        machine.wait_for("voldmgmt", self.has_a_leader)
        return time.monotonic() - begun

    def kill(self):
        self.process.kill()
        self.process.wait()

    def request(self, method, path, body=None):
        connection = http.client.HTTPConnection("localhost", timeout=30)
        connection.sock = socket.socket(socket.AF_UNIX)
        connection.sock.settimeout(30)
        connection.sock.connect(f"{self.directory}/run/voldmgmt.socket")
        connection.request(method, path, None if body is None else json.dumps(body), {"Content-Type": "application/json"})
        text = connection.getresponse().read()
        connection.close()
        return text.decode() if path == "/metrics" else json.loads(text)

    def metric(self, name):
        return next(float(line.split()[1]) for line in self.request("GET", "/metrics").splitlines() if line.startswith(name + " "))

    def has_a_leader(self):
        try:
            return self.request("GET", "/v1/peers")["known"]["quorum"]
        except (OSError, http.client.HTTPException):
            return False

    def command(self, op, **fields):
        answer = self.request("POST", "/v1/commands", {"id": str(uuid.uuid4()), "op": op, **fields})
        if not answer["ok"]:
            raise machine.Failed(f"{op}: {answer['error']}")
        return answer

    def ctl_command(self, *arguments):
        places = (f"--run-dir={self.directory}/run", f"--state-dir={self.directory}/var", f"--conf-dir={self.directory}/etc")
        return (f"{self.programs}/voldctl", "--mode=script", *places, *arguments)

    def ctl(self, *arguments):
        return machine.run(*self.ctl_command(*arguments))

    def ctl_ends(self, statuses, *arguments):
        """The same where the answer may not be complete (exit status 3), or is refused (1)."""
        command = self.ctl_command(*arguments)
        done = subprocess.run(command, check=False, stdin=subprocess.DEVNULL, capture_output=True, text=True)
        if done.returncode not in statuses:
            raise machine.Failed(f"{' '.join(command)}: exit status {done.returncode}, none of {statuses}: {done.stderr.strip()}")

    def memory_mib(self, which="VmRSS"):
        """What it has, or with VmHWM: has had at most since forget_most()."""
        with open(f"/proc/{self.process.pid}/status", encoding="ascii") as file:
            return next(int(line.split()[1]) for line in file if line.startswith(which)) / 1024

    def forget_most(self):
        with open(f"/proc/{self.process.pid}/clear_refs", "w", encoding="ascii") as file:
            file.write("5")


def timed(action):
    begun = time.perf_counter()
    action()
    return (time.perf_counter() - begun) * 1000


def median(action, times=REPEATS):
    return statistics.median(timed(lambda n=n: action(n)) for n in range(times))


class Rows:
    def __init__(self):
        self.rows = []

    def add(self, what, value, unit, peer=None):
        # The key "goal" is always null. It stays for programs that read the JSON.
        self.rows.append({"what": what, "value": round(value, 1), "unit": unit, "goal": None, "glusterd": None if peer is None else round(peer, 1)})

    def text(self):
        lines = [f"{'':44} {'voldfs':>7} {'':3} {'glusterd':>10} {'ratio':>6}"]
        for row in self.rows:
            peer = "" if row["glusterd"] is None else f"{row['glusterd']:.1f}"
            times = None if row["glusterd"] is None else row["glusterd"] / max(row["value"], 0.1)
            ratio = "" if times is None else f"{times:.1f}x"
            lines.append(f"{row['what']:44} {row['value']:>7} {row['unit']:3} {peer:>10} {ratio:>6}".rstrip())
        return "\n".join(lines)


def make_volumes(daemons, work):
    took = []
    for v in range(VOLUMES):
        bricks = []
        for b in range(BRICKS):
            node = daemons[(v + b) % len(daemons)]
            bricks.append(f"{node.address}:{node.directory}/bricks/v{v}-{b}")
        took.append(timed(lambda v=v, bricks=bricks: daemons[0].command("volume-create", volume=f"v{v}", bricks=bricks, force=True)))
    del work
    return took


def gluster_side(work):
    """Medians in milliseconds of create, set, info and status, one daemon, few volumes: the best that it can show."""
    targets.start_glusterd(work)
    address = machine.ADDRESS

    def gluster(*arguments):
        machine.run("gluster", "--mode=script", *arguments)

    os.makedirs(f"{work}/gluster-bricks")
    create = median(lambda n: gluster("volume", "create", f"g{n}", f"{address}:{work}/gluster-bricks/{n}", "force"), GLUSTER_VOLUMES)
    gluster("volume", "start", "g0")
    return {
        "create": create,
        "set": median(lambda n: gluster("volume", "set", "g0", "performance.cache-size", f"{32 + n}MB"), 10),
        "info": median(lambda n: gluster("volume", "info", "g0")),
        "status": median(lambda n: gluster("volume", "status", "g0"), 10),
    }


def measure(options, work, root_fd):
    disk = f"{work}/mgmt"
    machine.fresh_ext4(root_fd, disk)  # what the log flushes is to reach a disk
    daemons = [Daemon(options.build + "/bin", disk, address) for address in NODES]
    for daemon in daemons:
        os.makedirs(f"{daemon.directory}/bricks")
        daemon.start()
    for daemon in daemons[1:]:
        daemons[0].ctl("peer", "probe", daemon.address)
    rows = Rows()
    peer = gluster_side(work) if targets.have_gluster() else {}

    few = median(lambda n: daemons[0].ctl("volume", "create", f"few{n}", f"{NODES[0]}:{daemons[0].directory}/bricks/few{n}", "force"))
    rows.add("voldctl volume create, 3 nodes", few, "ms", peer.get("create"))
    daemons[0].ctl("volume", "start", "few0")
    rows.add("voldctl volume set", median(lambda n: daemons[0].ctl("volume", "set", "few0", "user.n", str(n))), "ms", peer.get("set"))
    rows.add("voldctl volume info NAME", median(lambda n: daemons[0].ctl("volume", "info", "few0")), "ms", peer.get("info"))
    rows.add("voldctl volume status NAME", median(lambda n: daemons[0].ctl("volume", "status", "few0")), "ms", peer.get("status"))

    heeding = Heeding(daemons, disk)
    rows.add("voldctl volume status, bricks on 3 nodes", median(lambda n: daemons[0].ctl("volume", "status", "wide")), "ms")
    rows.add("voldctl volume set, until all heed it", heeding.slowest_ms(), "ms")

    took = make_volumes(daemons, work)
    many = f"{VOLUMES} volumes of {BRICKS} bricks: "
    rows.add(many + "create, the last 100", statistics.median(took[-100:]), "ms")
    settle(daemons)
    rows.add(many + "list", median(lambda n: daemons[0].ctl("volume", "list")), "ms")
    rows.add(many + "a removed map is back", median(lambda n: lose_map(daemons[0], f"v{n}"), 5), "ms")
    rows.add(many + "set", median(lambda n: daemons[0].ctl("volume", "set", "v1", "user.n", str(n))), "ms")
    rows.add(many + "set, all heed it", heeding.slowest_ms(), "ms")
    rows.add(many + "beside a hung brick", heeding.slowest_beside_hung_ms(daemons[0]), "ms")
    heeding.end()
    settle(daemons)
    rows.add(many + "snapshot", max(snapshot_ms(daemons)), "ms")
    settle(daemons)
    daemons[2].kill()
    rows.add(many + "restart", daemons[2].start() * 1000, "ms")
    settle(daemons)
    time.sleep(2)  # what the last change took is given back in the first second without one
    rows.add(many + "memory of a daemon", max(daemon.memory_mib() for daemon in daemons), "MiB")
    for daemon in daemons:
        daemon.forget_most()
    daemons[0].ctl("volume", "set", "v1", "user.n", "last")
    time.sleep(3)  # its files are written behind it
    rows.add(many + "memory behind a change", max(daemon.memory_mib("VmHWM") for daemon in daemons), "MiB")
    unhealthy(daemons, rows)
    return rows


class Heeding:
    """A volume with a brick on each node, and a mount of it: how soon do all of them heed an option that is set on the last node?"""

    def __init__(self, daemons, work):
        first, self.last = daemons[0], daemons[-1]
        first.ctl("volume", "create", "wide", *(f"{daemon.address}:{daemon.directory}/bricks/wide" for daemon in daemons), "force")
        first.ctl("volume", "start", "wide")
        self.mount, log = f"{work}/mnt", f"{work}/mnt.log"
        bricks = first.request("GET", "/v1/volumes/wide/map")["bricks"]
        self.logs = [log, *(f"{work}/{brick['host']}/log/brick-{brick['id']}.log" for brick in bricks)]
        os.makedirs(self.mount)
        self.process = machine.start(f"{first.programs}/voldfs", "--foreground", f"{first.directory}/var/maps/wide.json", self.mount, log=log)
        machine.wait_for("the mount", lambda: os.path.ismount(self.mount))

    def levels(self):
        """How often each of them has told of a new level of its log."""
        counts = []
        for log in self.logs:
            with open(log, encoding="utf-8") as file:
                counts.append(file.read().count("log_level level="))
        return counts

    def slowest_ms(self, before_each=lambda n: None):
        """Of ten changes, for none is to take longer. From the command to the last line in a log."""
        took = []
        for n in range(10):
            before_each(n)
            levels, level = self.levels(), ("debug", "info")[n % 2]
            begun = time.perf_counter()
            self.last.ctl("volume", "set", "wide", "client.log-level", level, "brick.log-level", level)
            machine.wait_for("bricks and mount", lambda levels=levels: all(now > then for now, then in zip(self.levels(), levels)))
            took.append((time.perf_counter() - begun) * 1000)
        return max(took)

    def slowest_beside_hung_ms(self, daemon):
        """The same while the node's brick of few0 hangs, and is being told of a change itself."""
        brick, = daemon.request("GET", "/v1/status?volume=few0")["status"]["bricks"].values()
        os.kill(brick["pid"], signal.SIGSTOP)
        took = self.slowest_ms(lambda n: daemon.ctl("volume", "set", "few0", "user.n", str(n)))
        os.kill(brick["pid"], signal.SIGCONT)
        return took

    def end(self):
        machine.run("umount", self.mount)
        self.process.wait()


def lose_map(daemon, volume):
    """Until the daemon, which is told nothing, has written it again."""
    path = f"{daemon.directory}/var/maps/{volume}.json"
    os.unlink(path)
    machine.wait_for("the map", lambda: os.path.exists(path))


def add_reads(daemon, rows, where):
    for verb in READS:
        took = median(lambda n, verb=verb: daemon.ctl_ends((0, 3), *verb), READ_REPEATS)
        rows.add(f"{' '.join(verb)}, {where}", took, "ms")


def add_beside_readers(daemon, rows):
    """A change, alone and while so many status are on their way, each of which waits most of a second for the frozen peer."""
    def change(n):
        daemon.ctl("volume", "set", "few0", "user.n", str(n))

    over = threading.Event()

    def read():
        while not over.is_set():
            daemon.request("GET", "/v1/status?volume=wide")

    rows.add("volume set, a peer frozen", median(change), "ms")
    readers = [threading.Thread(target=read) for _ in range(READERS)]
    for reader in readers:
        reader.start()
    time.sleep(1)
    rows.add(f"volume set beside {READERS} volume status", median(change), "ms")
    over.set()
    for reader in readers:
        reader.join()


def unhealthy(daemons, rows):
    """What a command takes where daemons do not answer. Ends them."""
    first, *others = daemons
    others[-1].process.send_signal(signal.SIGSTOP)
    add_reads(first, rows, "a peer frozen")
    add_beside_readers(first, rows)
    first.process.send_signal(signal.SIGSTOP)
    add_reads(first, rows, "its own daemon frozen")
    first.process.send_signal(signal.SIGCONT)
    for daemon in others:
        daemon.kill()
    add_reads(first, rows, "no majority")
    rows.add("volume set refused, no majority", median(lambda n: first.ctl_ends((1,), "volume", "set", "few0", "user.n", "1")), "ms")
    first.kill()
    add_reads(first, rows, "all daemons dead")


def snapshot_ms(daemons):
    """Of each daemon, the snapshot that it takes next: after every so many entries of the log, whoever leads."""
    before = [daemon.metric("voldfs_mgmt_snapshots") for daemon in daemons]
    for n in range(SNAPSHOT_ENTRIES_MAX):
        if n % 100 == 0 and all(daemon.metric("voldfs_mgmt_snapshots") > taken for daemon, taken in zip(daemons, before)):
            break
        daemons[0].command("volume-set", volume="v1", options={"user.n": str(n)})
    else:
        raise machine.Failed("no snapshot was taken")
    return [daemon.metric("voldfs_mgmt_snapshot_seconds") * 1000 for daemon in daemons]


def settle(daemons):
    """Until all daemons are idle: their files are written behind the changes."""
    def spent():
        total = 0
        for daemon in daemons:
            with open(f"/proc/{daemon.process.pid}/stat", encoding="ascii") as file:
                fields = file.read().rsplit(")", 1)[1].split()
            total += int(fields[11]) + int(fields[12])
        return total

    before = spent()
    deadline = time.monotonic() + machine.WAIT_S
    while time.monotonic() < deadline:
        time.sleep(1)
        now = spent()
        if now - before < 10:  # of 100 a second and processor
            return
        before = now


def report(rows, options):
    print(rows.text())
    if options.json:
        with open(options.json, "w", encoding="ascii") as file:
            json.dump({"mgmt": rows.rows}, file, indent=1)
