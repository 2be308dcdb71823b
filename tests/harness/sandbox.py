"""Runs a function in network, mount and PID namespaces of its own. Its daemons and mounts end with it."""

import ctypes
import os
import signal
import sys
import traceback
from collections.abc import Callable

from harness import checks

LIMIT_S = 1200  # of the whole run; a call on a mount that hangs has no deadline of its own
HIDDEN = ("/run", "/etc/voldfs", "/var/lib/voldfs", "/var/log/voldfs")  # what an installed voldfs uses
CLONE_NEWNS, CLONE_NEWPID, CLONE_NEWNET = 0x00020000, 0x20000000, 0x40000000
PR_SET_PDEATHSIG = 1
CRASHES = (signal.SIGSEGV, signal.SIGABRT, signal.SIGBUS, signal.SIGILL, signal.SIGFPE)

libc = ctypes.CDLL(None, use_errno=True)


def unshare(flags: int) -> None:
    if libc.unshare(flags) != 0:
        raise checks.Failed(f"namespaces cannot be made here: {os.strerror(ctypes.get_errno())}")


def fork(body: Callable[[], int]) -> int:
    """Returns the ID of a child that runs `body` and exits with its result."""
    sys.stdout.flush()
    if child := os.fork():
        return child
    status = 1
    try:
        status = body()
    except checks.Failed as error:
        print(f"upgrade-check: {error}", file=sys.stderr)
    except Exception:
        traceback.print_exc()
    finally:
        os._exit(status)


def time_out(_number: int, _frame: object) -> None:
    raise checks.Failed(f"the step after the last one shown hangs: the run has taken {LIMIT_S} s")


def init(body: Callable[[], int], parent: int) -> int:
    """Is process 1 of the namespaces. It touches no mount of voldfs, so it can always exit, which kills the others."""
    libc.prctl(PR_SET_PDEATHSIG, signal.SIGKILL)
    if not os.path.exists(f"/proc/{parent}"):
        return 1
    os.setsid()  # a terminal's signals reach the parent alone
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.SIG_DFL)
    unshare(CLONE_NEWNS | CLONE_NEWNET)
    checks.run("mount", "--make-rprivate", "/")
    checks.run("mount", "-t", "proc", "proc", "/proc")
    for directory in filter(os.path.isdir, HIDDEN):
        checks.run("mount", "-t", "tmpfs", "tmpfs", directory)
    checks.run("ip", "link", "set", "lo", "up")
    child = fork(body)
    signal.signal(signal.SIGALRM, time_out)
    signal.alarm(LIMIT_S)
    has_crashed = False
    while True:
        ended, status = os.wait()
        if os.WIFSIGNALED(status) and os.WTERMSIG(status) in CRASHES:
            print(f"process {ended} has crashed with {signal.Signals(os.WTERMSIG(status)).name}", file=sys.stderr)
            has_crashed = True
        if ended == child:
            return 0 if status == 0 and not has_crashed else 1


def run(body: Callable[[], int]) -> int:
    """Returns 0 if `body` does and no daemon has crashed, and otherwise 1."""
    parent = os.getpid()
    with open("/proc/self/ns/pid") as own:
        unshare(CLONE_NEWPID)
        child = fork(lambda: init(body, parent))
        if libc.setns(own.fileno(), CLONE_NEWPID) != 0:  # for later children
            raise checks.Failed(f"setns: {os.strerror(ctypes.get_errno())}")
    try:
        return 0 if os.waitpid(child, 0)[1] == 0 else 1
    except BaseException:
        os.kill(child, signal.SIGKILL)
        os.waitpid(child, 0)
        raise
