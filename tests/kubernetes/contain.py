"""Keeps kubelet from the host. A bare one would change the host's sysctls, and make cgroups in all hierarchies."""

import os
import re
import signal
import socket
import sys
from pathlib import Path

from harness import sandbox
from harness.checks import Failed, eventually, expect, run

NODE = "node1"
CLONE_NEWCGROUP, CLONE_NEWUTS, CLONE_NEWIPC = 0x02000000, 0x04000000, 0x08000000
KUBELET_WANTS = {"vm/overcommit_memory": 1, "vm/panic_on_oom": 0, "kernel/panic": 10, "kernel/panic_on_oops": 1,
                 "kernel/keys/root_maxkeys": 1000000, "kernel/keys/root_maxbytes": 25000000}
CHANGE_BY_THEMSELVES = re.compile(r"ns_last_pid|perf_event_max_sample_rate|tainted|hung_task_warnings"
                                  r"|/(conf|neigh)/(?!all|default)")
TESTS_GROUPS = "voldfs-"  # other tests may make such groups meanwhile


def sysctls():
    found = {}
    for path in Path("/proc/sys").rglob("*"):
        if path.is_file() and path.stat().st_mode & 0o600 == 0o600 and not CHANGE_BY_THEMSELVES.search(str(path)):
            try:
                found[str(path)] = path.read_bytes()
            except OSError as error:  # as for a secret that is not set
                found[str(path)] = error.errno
    return found


def own_group():
    mounts = run("findmnt", "--noheadings", "--list", "--types=cgroup2", "--output=TARGET", statuses=(0, 1)).split()
    if not mounts:
        raise Failed("this machine has mounted no cgroup2")
    return Path(mounts[0] + re.search(r"^0::(.*)", Path("/proc/self/cgroup").read_text(), re.MULTILINE)[1])


def cgroups():
    """The groups at the top of each hierarchy and below this process, and the controllers that they are given."""
    found = {}
    tops = run("findmnt", "--noheadings", "--list", "--types=cgroup,cgroup2", "--output=TARGET").split()
    for top in (*map(Path, tops), own_group()):
        found[str(top)] = sorted(each.name for each in top.iterdir()
                                 if each.is_dir() and not each.name.startswith(TESTS_GROUPS))
        found.update({str(file): file.read_text() for file in top.glob("cgroup.subtree_control")})
    return found


def remove(group):
    (group / "cgroup.kill").write_text("1")
    eventually(lambda: run("find", group, "-depth", "-type", "d", "-delete"))


def cover(path, file, text):
    file.write_text(text)
    run("mount", "--bind", file, path)


def seal(work, hosts):
    """Afterwards this process sees no sysctl, cgroup or folder of the host that kubelet would change."""
    expect("the network's devices that are up", len(run("ip", "-o", "link", "show", "up").splitlines()), 1)
    socket.sethostname(NODE)
    run("mount", "-t", "sysfs", "-o", "ro", "sysfs", "/sys")
    run("mount", "-t", "cgroup2", "cgroup2", "/sys/fs/cgroup")
    expect("a cgroup other than the host's root is mounted", Path("/sys/fs/cgroup/cgroup.kill").exists(), True)
    run("mount", "--bind", "-o", "ro", "/proc/sys", "/proc/sys")
    for name, value in KUBELET_WANTS.items():
        cover(f"/proc/sys/{name}", work / name.replace("/", "."), f"{value}\n")
    for directory in ("var/lib", "var/log"):
        (work / directory).mkdir(parents=True)
        run("mount", "--bind", work / directory, f"/{directory}")
    resolver = Path("/etc/resolv.conf").resolve()
    if resolver.is_relative_to("/run"):  # which is empty here
        resolver.parent.mkdir(parents=True, exist_ok=True)
        resolver.touch()
    cover(resolver, work / "resolv.conf", "nameserver 127.0.0.1\n")
    cover("/etc/hosts", work / "hosts", f"127.0.0.1 localhost {NODE}\n{hosts}")
    run("mount", "--make-rshared", "/")  # with later namespaces only: the sandbox has made all mounts private


def contained(work, hosts, body):
    """Runs `body` in a cgroup and namespaces of its own, and returns its status. Fails if the host has changed."""
    def sealed():
        seal(work, hosts)
        return body()

    def enter():
        (group / "cgroup.procs").write_text("0")
        sandbox.unshare(CLONE_NEWCGROUP | CLONE_NEWUTS | CLONE_NEWIPC)
        return sandbox.run(sealed)

    before = sysctls() | cgroups()
    group = own_group() / f"{TESTS_GROUPS}kubernetes.{os.getpid()}"
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda *_: sys.exit(1))
    group.mkdir()
    try:
        status = os.waitpid(sandbox.fork(enter), 0)[1]
    finally:
        remove(group)
    expect("the host's sysctls and cgroups", sysctls() | cgroups(), before)
    return 0 if status == 0 else 1
