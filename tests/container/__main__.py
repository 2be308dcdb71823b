"""Follows docs/containers.md. tools/fresh-check runs it in mount and process namespaces of its own.

Arguments: the directory of a new Debian, and the package."""

import os
import subprocess
import sys
import tempfile
from pathlib import Path

from harness.checks import Failed, eventually, expect, run

from . import engine
from .engine import NODES, execute

TREE = engine.SOURCE / "docs"
MOUNT = Path("/mnt/voldfs/vol")


def make_volume() -> None:
    for node in NODES:
        eventually(lambda: execute(node, "voldctl pool list; voldctl peer token"))
    for node in NODES[1:]:
        execute("node1", f"voldctl peer probe {node} --token={execute(node, 'voldctl peer token')}")
    execute("node1", "voldctl volume create vol node{1,2}:/data/brick; voldctl volume start vol")
    secret = Path("/etc/voldfs/secrets/vol")
    secret.parent.mkdir(parents=True, exist_ok=True)
    secret.touch(0o600)
    secret.write_text(execute("node1", "voldctl volume secret vol"))


def use_volume() -> None:
    engine.start("client")
    eventually(lambda: run("mountpoint", MOUNT))
    run("cp", "-a", TREE, MOUNT)
    run("install", "--owner=1234", "--group=1234", "--mode=6750", "/bin/true", MOUNT)
    execute("node1", "voldctl volume add-brick vol node3:/data/brick; voldctl -y volume rebalance vol start; "
                     "voldctl volume rebalance vol status --watch")
    for node in NODES:
        execute(node, "find /data/brick/docs -type f -size +0 | grep .")


def kill_management() -> None:
    brick = execute("node1", "pidof voldbrick; kill -KILL $(pidof voldmgmt)")
    eventually(lambda: execute("node1", "voldctl volume set vol brick.min-free 2"))
    expect("the brick's process", execute("node1", "pidof voldbrick"), brick)


def replace_containers() -> None:
    engine.remove("client", "--time=0")
    expect("the nodes' exit statuses", [engine.remove(node) for node in NODES], [0] * len(NODES))
    states = Path("/var/lib/containers/storage/volumes").glob("*/_data/brick/.voldfs/state")
    expect("the bricks' states", [file.read_text().split()[0] for file in states], ["clean"] * len(NODES))
    engine.start(*NODES)
    eventually(lambda: execute("node1", "voldctl volume status vol | grep -c '^Brick.* Y ' | grep -x 3"))
    engine.start("client")
    eventually(lambda: run("stat", "--file-system", MOUNT / "docs"))
    run("diff", "-r", TREE, MOUNT / "docs")
    expect("owner and mode", run("stat", "--format=%u %a", MOUNT / "true"), "1234 6750\n")
    expect("the client's exit status, and what stays mounted", (engine.remove("client"), os.listdir(MOUNT)), (0, []))


def main() -> None:
    debian, package = map(Path, sys.argv[1:])
    work = Path(tempfile.mkdtemp(dir=debian.parent))
    engine.prepare(work)
    try:
        engine.build(work, debian, package)
        engine.serve()
        engine.start(*NODES)
        for step in (make_volume, use_volume, kill_management, replace_containers):
            step()
            print(f"ok: {step.__name__}", flush=True)
    except Failed as error:
        for service in (*NODES, "client"):
            subprocess.run(["podman", "logs", "--names", "--tail=20", engine.container(service)], check=False)
        sys.exit(f"fresh-check: {error}")
    finally:
        run("podman", "rm", "--all", "--force", "--time=0")  # their cgroups would outlive the namespaces


main()
