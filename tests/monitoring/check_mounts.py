"""Status, doctor, the dashboard and the metrics show a mount whose users suffer, although every brick is well."""

import errno
import fcntl
import json
import os
import re
import signal
import socket
import subprocess
import time
from pathlib import Path

from fixture import await_value, fetch, main
from harness.checks import Failed, expect, run
from upgrade.interfaces import http_get

NOBODY = 65534
STUCK_S = 7  # A mount reports a call of this age.
NOTICED_S = 30  # The promise is 15 s, which the test of the whole site checks. This machine may be busy.


def mount_findings(cluster):
    return [each["what"] for each in cluster.first.ask("status", statuses=(0, 1, 3))["attention"]
            if each["area"] == "mounts"]


def metrics(cluster):
    return http_get(str(cluster.first.directory / "run/voldmgmt.socket"), "/metrics")


def await_match(pattern, look):
    await_value(pattern, lambda: bool(re.search(pattern, text := str(look()))) or text, True, NOTICED_S)


def await_finding(cluster, pattern):
    await_match(pattern, lambda: mount_findings(cluster))
    for verb in ("status", "doctor"):
        await_match(pattern, lambda verb=verb: cluster.first.ctl(verb, statuses=(1,)))


def await_all_well(cluster):
    await_value("the findings on mounts", lambda: mount_findings(cluster), [])
    await_match(r'troubled_mounts\{volume="vol"\} 0', lambda: metrics(cluster))
    expect("the series of troubled mounts", re.findall(r"voldfs_\w+_mount_\w+\{.*", metrics(cluster)), [])


def error_of(call, *arguments):
    try:
        call(*arguments)
    except OSError as error:
        return errno.errorcode[error.errno]
    raise Failed(f"{call.__name__}{arguments} has succeeded")


def mount_daemons():
    return set(map(int, re.findall(r"@voldfs/mount/(\d+)", Path("/proc/net/unix").read_text())))


def users_own_mistakes_and_waits_raise_nothing(cluster, _):
    top = cluster.mount.path
    (top / "limited").mkdir()
    cluster.change("volume", "quota", "vol", "enable")
    cluster.change("volume", "quota", "vol", "limit-usage", "/limited", "1MB")
    with open(top / "locked", "w") as held:
        fcntl.flock(held, fcntl.LOCK_EX)
        waiter, begun = subprocess.Popen(["flock", top / "locked", "true"]), time.monotonic()
        expect("the errors", [
            error_of(os.stat, top / "missing"), error_of(os.mkdir, top / "limited"),
            error_of(os.mkdir, top / ("x" * 300)), error_of(os.getxattr, top / "locked", "user.missing"),
            error_of((top / "limited/large").write_bytes, bytes(32 << 20)), error_of(os.rmdir, top / "limited"),
        ], ["ENOENT", "EEXIST", "ENAMETOOLONG", "ENODATA", "EDQUOT", "ENOTEMPTY"])
        run("setpriv", f"--reuid={NOBODY}", "mkdir", top / "limited/forbidden", statuses=(1,))
        while time.monotonic() < begun + STUCK_S + 3:
            expect("the findings on mounts", mount_findings(cluster), [])
            time.sleep(1)
        expect("the exit status of the waiting flock", waiter.poll(), None)
    expect("the exit status of flock", waiter.wait(), 0)
    (top / "limited/large").unlink()
    await_match(r"voldfs_mount_failures_total\{.*\} 0\n", lambda: metrics(cluster))


def stuck_call_shows_everywhere(cluster, _):
    dashboard, url = cluster.dashboard()
    name = cluster.name_on_each_brick("", "stuck")[-1]
    said = (rf"volume vol at {cluster.mount.path} on {socket.gethostname()} \(127.0.0.1\) "
            "has a system call that has been hanging")
    with cluster.client_cut_from(cluster.last):
        user = subprocess.Popen(["touch", cluster.mount.path / name])
        await_finding(cluster, said)
        await_match(r"cluster_mount_stuck_seconds\{.*new-tcp.*\} [1-9]", lambda: metrics(cluster))
        await_match(r"voldfs_mount_longest_wait_seconds\{.*\} [1-9]", lambda: metrics(cluster))
        await_match(said, lambda: json.loads(fetch(f"{url}status.json")[2])["doctor"])
        dashboard.terminate()
        cluster.kill_management()
        await_finding(cluster, said)
        for node in cluster.nodes:
            node.start(node.build)
        cluster.await_agreement()
    expect("the exit status of touch", user.wait(), 0)
    await_all_well(cluster)


def frozen_mount_shows(cluster, _):
    (daemon,) = mount_daemons()
    os.kill(daemon, signal.SIGSTOP)
    try:
        await_finding(cluster, f"{cluster.mount.path} does not respond")
        await_match(r'mgmt_mount_broken\{.*new-tcp.*"silent"\} 1', lambda: metrics(cluster))
    finally:
        os.kill(daemon, signal.SIGCONT)
    await_all_well(cluster)


def failed_call_shows_even_if_no_brick_hears_of_it(cluster, _):
    cluster.change("volume", "set", "vol", "client.on-brick-down", "error")
    name = cluster.name_on_each_brick("", "failing")[-1]
    with cluster.client_cut_from(cluster.last):
        expect("the error", error_of((cluster.mount.path / name).touch), "EIO")
        await_finding(cluster, r"has recently returned an error for \d+ system calls? \(\w+: Input/output error\)")
        await_match(r"cluster_mount_failures\{.*new-tcp.*\} [1-9]", lambda: metrics(cluster))
    with cluster.client_cut_from(*cluster.nodes):
        script = 'while sleep 1; do touch "$0" 2>/dev/null; done'
        user = subprocess.Popen(["sh", "-c", script, cluster.mount.path / name])
        await_finding(cluster, f"{cluster.mount.path} has system calls that hang or fail, and could not report")
        user.kill()
    await_match("call_failed operation=", Path(f"{cluster.mount.path}.log").read_text)


def dead_mount_shows_until_it_is_mounted_again(cluster, _):
    """An open file keeps the process of an earlier mount on the same directory alive, and that one still answers."""
    earlier = mount_daemons()
    with open(cluster.mount.path / "locked"):
        run("umount", "-l", cluster.mount.path)
        cluster.mount.mount(cluster.build)
        (daemon,) = mount_daemons() - earlier
        os.kill(daemon, signal.SIGKILL)
        await_finding(cluster, f"{cluster.mount.path} is dead, because its voldfs process has exited")
        await_match(r'mgmt_mount_broken\{.*new-tcp.*"dead"\} 1', lambda: metrics(cluster))
    run("umount", "-l", cluster.mount.path)
    cluster.mount.mount(cluster.build)
    await_all_well(cluster)


def mount_in_another_network_namespace_shows(cluster, _):
    """Its metrics are out of the node's reach. It uses the bricks' unix sockets, and the map of the earlier mount."""
    mount = cluster.mount
    mount.unmount()
    mount.enter, mount.transport = ["unshare", "--net"], "auto"
    mount.mount(cluster.build)
    cluster.change("volume", "stop", "vol")
    user = subprocess.Popen(["sh", "-c", 'while sleep 1; do touch "$0" 2>/dev/null; done', mount.path / "stopped"])
    await_finding(cluster, f"{mount.path} has system calls that hang or fail, and could not report")
    user.kill()


main(lambda cluster: None,
     users_own_mistakes_and_waits_raise_nothing,
     stuck_call_shows_everywhere,
     frozen_mount_shows,
     failed_call_shows_even_if_no_brick_hears_of_it,
     dead_mount_shows_until_it_is_mounted_again,
     mount_in_another_network_namespace_shows)
