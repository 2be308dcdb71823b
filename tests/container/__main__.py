"""Follows docs/containers.md. tools/fresh-check runs it in mount and process namespaces of its own.

Arguments: the directory of a new Debian, and the package."""

import importlib
import os
import signal
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

from .image import Failed, build, run
from .services import Container, Host

SOURCE = Path(__file__).resolve().parents[2]
TREE = SOURCE / "docs"
WAIT_S = 60


def retry(action: Callable[[], object]) -> None:
    deadline = time.monotonic() + WAIT_S
    while True:
        try:
            action()
            return
        except Failed:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.2)


def expect(holds: bool, what: str) -> None:
    if not holds:
        raise Failed(f"not true: {what}")
    print(f"ok: {what}", flush=True)


def make_volume(host: Host, nodes: list[Container]) -> None:
    first = nodes[0]
    for node in nodes:
        retry(lambda: node.execute("voldctl pool list; voldctl peer token"))
    for node in nodes[1:]:
        token = node.execute("voldctl peer token").strip()
        first.execute(f"voldctl peer probe {node.name} --token={token}")
    first.execute("voldctl volume create vol node1:/data/brick node2:/data/brick; voldctl volume start vol")
    secret = host.path("/etc/voldfs/secrets/vol")
    secret.parent.mkdir(parents=True)
    secret.touch(0o600)
    secret.write_text(first.execute("voldctl volume secret vol"))


def check(host: Host) -> None:
    nodes = [Container(host, name) for name in ("node1", "node2", "node3")]
    make_volume(host, nodes)
    client, mount = Container(host, "client"), host.path("/mnt/voldfs/vol")
    retry(lambda: run("mountpoint", mount))
    run("cp", "-a", TREE, mount)
    run("install", "--owner=1234", "--group=1234", "--mode=6750", "/bin/true", mount)
    nodes[0].execute("voldctl volume add-brick vol node3:/data/brick; voldctl -y volume rebalance vol start; "
                     f"timeout {WAIT_S} voldctl volume rebalance vol status --watch")
    expect(all(node.execute("find /data/brick/docs -type f -size +0") for node in nodes), "each node has files")

    os.kill(nodes[0].children()["voldmgmt"], signal.SIGKILL)
    retry(lambda: nodes[0].execute("voldctl volume set vol brick.min-free 2"))
    expect(set(nodes[0].children()) == {"voldmgmt", "voldbrick"}, "voldmgmt comes back, and the brick has stayed")

    client.stop(signal.SIGKILL)
    expect(all(node.stop(signal.SIGTERM) == 0 for node in nodes), "the nodes stop")
    states = [file.read_text().split()[0] for file in host.directory.glob("data*/brick/.voldfs/state")]
    expect(states == ["clean"] * len(nodes), "their bricks are clean")
    for node in nodes:
        node.start()
    retry(lambda: nodes[0].execute("voldctl volume status vol | grep -c '^Brick.* Y ' | grep -x 3"))
    client.start()
    retry(lambda: run("stat", "--file-system", mount / "docs"))
    run("diff", "-r", TREE, mount / "docs")
    expect(run("stat", "--format=%u %a", mount / "true") == "1234 6750\n", "new containers serve the same files")
    expect(client.stop(signal.SIGTERM) == 0 and not os.listdir(mount), "the client unmounts when it stops")


def main() -> None:
    root, package = map(Path, sys.argv[1:])
    work = Path(tempfile.mkdtemp(dir=root.parent))
    text = (SOURCE / "tools/container/compose.yaml").read_text()
    compose = importlib.import_module("yaml").safe_load(text)  # PyYAML has no types
    try:
        check(Host(compose, build(SOURCE, root, package), work))
    except Failed as error:
        for log in sorted(work.glob("*.log")):
            print(f"--- end of {log.name}:\n{log.read_text()[-2000:]}", file=sys.stderr)
        sys.exit(f"fresh-check: {error}")


main()
