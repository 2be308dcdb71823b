#!/usr/bin/env python3
"""Presses Tab in a real bash, and checks the arguments that voldctl then gets.

    check_completion.py SOURCE_DIRECTORY BUILD_DIRECTORY
"""
import os
import pty
import select
import sys
import tempfile
from pathlib import Path

WAIT_S = 30
BRICKS = ["a:/b$(touch RAN)", "b:/`touch RAN` ;*", "c:/it's \"x\" \\ !! ~", "d:/caf\u00e9", "fd00::1:/b c"]

# Stands in for the cluster. The function of this name below receives what the user has entered.
PROGRAM = """#!/bin/bash
case "$*" in
  --complete*) exec ./real "$@" ;;
  "volume list") printf '%s\\n' vol ;;
  "--run-dir=/other volume list" | "--remote-host=h volume list") echo faraway ;;
  "volume info vol") cat bricks ;;
  "pool list") printf '%s\\n' 'UUID Hostname State' '1 server1 Connected' ;;
  "volume set help") printf '%s\\n' 'Option: brick.min-free' 'Default Value: 1' ;;
  "snapshot list") printf '%s\\n' 'Snapshot Volume' 'monday vol' 'auto vol' 'auto other' ;;
  "webhook list") echo 'http://h/?a=$(touch${IFS}RAN)&b' ;;
  *) exit 1 ;;
esac
"""
PROFILE = """
. /usr/share/bash-completion/bash_completion
. "$COMPLETION"
voldctl() { if [[ -v COMP_LINE ]]; then ./program "$@"; else printf '%s\\0' "$@" >entered; echo "DONE$((++n))"; fi; }
PS1=READY
"""

# What is typed before Tab, and the last argument after it.
CASES = [
    ("vol", "volume"),
    ("volume sto", "stop"),
    ("--json volume start ", "vol"),
    ("volume set vol brick.m", "brick.min-free"),
    ("volume reset vol al", "all"),
    ("volume rotate-secret --period 1h vol fo", "force"),
    ("volume profile vol info cu", "cumulative"),
    ("volume top vol read brick d", BRICKS[3]),
    ("v heal vol info su", "summary"),
    ("volume create v", "v"),
    ("volume create new replica 3 a", "arbiter"),
    ("volume rebalance vol status --w", "--watch"),
    ("volume replace-brick vol d", BRICKS[3]),
    ("peer probe new --replace=", "--replace=server1"),
    ("snapshot create new ", "vol"),
    ("snapshot diff monday m", "monday"),
    ("snapshot delete o", "other@auto"),
    ("snapshot delete other@a", "other@auto"),
    ("snapshot config vol k", "keep"),
    ("top ", "vol"),
    ("peer detach ", "server1"),
    ("--run-dir=/other volume start ", "faraway"),
    ("--remote-host h volume start ", "faraway"),
    ("--mode scr", "script"),
    ("--remote-host=s", "--remote-host=server1"),
    ("restore bac", "backup $(touch RAN)"),
    ("webhook remove ", "http://h/?a=$(touch${IFS}RAN)&b"),
    *(("volume log rotate vol " + brick[:length], brick) for brick in BRICKS for length in (1, brick.index("/") + 1)),
]


def read_until(terminal, mark):
    text = b""
    while mark.encode() not in text:
        if not select.select([terminal], [], [], WAIT_S)[0]:
            sys.exit(f"bash has not printed {mark}: {text!r}")
        text += os.read(terminal, 4096)


def check(completion, locale):
    pid, terminal = pty.fork()
    if pid == 0:
        os.execvpe("bash", ["bash", "--noprofile", "--rcfile", "profile", "-i"], {
            "PATH": os.defpath, "HOME": os.getcwd(), "INPUTRC": "/dev/null", "TERM": "dumb", "LC_ALL": locale,
            "COMPLETION": str(completion)})
    read_until(terminal, "READY")
    faults = []
    for number, (typed, wanted) in enumerate(CASES, 1):
        os.write(terminal, f"voldctl {typed}\t\n".encode())
        read_until(terminal, f"DONE{number}\r\nREADY")
        got = Path("entered").read_bytes().decode().split("\0")[-2]
        if got != wanted:
            faults.append(f"{locale}: {typed!r} and Tab gave {got!r}, not {wanted!r}")
    os.close(terminal)
    os.waitpid(pid, 0)
    return faults


def main():
    completion = Path(sys.argv[1]).resolve() / "tools/packaging/completion/voldctl"
    voldctl = Path(sys.argv[2]).resolve() / "bin/voldctl"
    with tempfile.TemporaryDirectory() as directory:
        os.chdir(directory)
        Path("real").symlink_to(voldctl)
        Path("program").write_text(PROGRAM)
        Path("program").chmod(0o755)
        Path("profile").write_text(PROFILE)
        Path("bricks").write_bytes("".join(f"Brick{n}: {brick}\n" for n, brick in enumerate(BRICKS, 1)).encode())
        Path("backup $(touch RAN)").touch()
        faults = check(completion, "C") + check(completion, "C.UTF-8")
        if Path("RAN").exists():
            faults.append("text was run as a command")
    sys.exit("\n".join(faults) or None)


if __name__ == "__main__":
    main()
