#!/usr/bin/python3 -B
"""check_mixed.py AMD64_BUILD ARM64_BUILD ARM64_ROOT KERNEL

Boots an arm64 guest as the third node of a volume of replica 3. A mount of each architecture then works with a primary
of each. tests/arm64/run gives the arguments."""

import os
import re
import shutil
import socket
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
from harness import checks, sandbox  # noqa: E402
from harness.builds import Build  # noqa: E402
from harness.checks import Failed, eventually, expect, run  # noqa: E402
from harness.cluster import DONE, Node  # noqa: E402
from upgrade import logs  # noqa: E402

NETWORK = "192.0.2"  # in the sandbox
GUEST = f"{NETWORK}.9"
GUEST_REPLICA = f"{GUEST}:/data/brick"
ATTEMPTS_MAX = 3
SHELL_PORT = 23
GUEST_WAIT_S = 300
ARM64_O_DIRECT = 0o200000
INIT = f"""#!/bin/busybox sh
set -e
/bin/busybox --install -s /bin
mkdir -p /proc /sys /data /mnt /run /etc/voldfs /var/lib /var/log
mount -t proc proc /proc; mount -t sysfs sysfs /sys; mount -t devtmpfs devtmpfs /dev
for module in /boot-modules/*; do insmod $module || true; done
mount -t ext4 /dev/vda /data
hostname guest; ip link set lo up; ip link set eth0 up; ip address add {GUEST}/24 dev eth0
voldmgmt --listen={GUEST}:24107 --name={GUEST} &
nc -ll -p {SHELL_PORT} -e /bin/sh
"""


class HostNode(Node):
    def start(self, build: Build) -> None:
        self.address = self.address.replace("127.0.0", NETWORK)
        run("ip", "address", "add", f"{self.address}/24", "dev", "tap0")
        super().start(build, f"--name={self.address}")


def make_disk(image: Path) -> Path:
    run("mkfs.ext4", "-q", "-b", "4096", "-I", "256", image, "4G")
    return image


def boot(work: Path, programs: Path, root: Path, kernel: Path) -> None:
    tree = work / "initramfs"
    shutil.copytree(kernel / "boot-modules", tree / "boot-modules")
    shutil.copytree(programs / "bin", tree / "bin", symlinks=True)
    run("aarch64-linux-gnu-strip", *(tree / "bin").iterdir())
    shutil.copy(root / "bin/busybox", tree / "bin")
    (tree / "lib").mkdir()
    for library in root.glob("**/aarch64-linux-gnu/*.so.*"):
        if re.search(r"\.so\.\d+$", library.name):
            shutil.copy(library, tree / "lib")
    (tree / "init").write_text(INIT)
    (tree / "init").chmod(0o755)
    run("env", "-C", tree, "sh", "-c", "find . | cpio --quiet -o -H newc >../initrd")
    subprocess.Popen(
        ["qemu-system-aarch64", "-nodefaults", "-display", "none", "-no-reboot", "-machine", "virt", "-m", "1024",
         "-cpu", "cortex-a76", "-kernel", kernel / "vmlinuz", "-initrd", "initrd", "-serial", "file:console.log",
         "-append", "console=ttyAMA0 quiet panic=-1 mitigations=off cryptomgr.notests norandmaps",
         "-device", "virtio-rng", "-drive", f"file={make_disk(work / 'guest.img').name},format=raw,if=virtio",
         "-netdev", "tap,id=net,ifname=tap0,script=no,downscript=no", "-device", "virtio-net,netdev=net,romfile="],
        cwd=work, stdin=subprocess.DEVNULL)
    eventually(lambda: in_guest("voldctl pool list; voldctl peer token"), GUEST_WAIT_S)


def in_guest(command: str) -> str:
    try:
        with socket.create_connection((GUEST, SHELL_PORT), GUEST_WAIT_S) as shell:
            shell.sendall(f"(set -e; {command}) </dev/null >/said 2>&1; echo $?; cat /said; exit\n".encode())
            status, _, said = shell.makefile().read().partition("\n")
    except OSError as error:
        raise Failed(f"the guest does not answer: {error}") from error
    if status != "0":
        raise Failed(f"in the guest, {command} ended with {status}:\n{said}")
    return said


def on_host(command: str) -> str:
    return run("sh", "-ec", command)


def make_volumes(first: Node, second: Node) -> None:
    """Ends the management daemons afterwards, because the guest needs its CPU for the bricks."""
    def change(*words: str) -> None:
        eventually(lambda: first.ctl(*words, statuses=DONE), GUEST_WAIT_S)

    for address, token in ((second.address, second.ctl("peer", "token")), (GUEST, in_guest("voldctl peer token"))):
        change("peer", "probe", address, f"--token={token.strip()}")
    change("volume", "create", "vol", "replica", "3", first.brick_name, second.brick_name, GUEST_REPLICA, "force")
    change("volume", "create", "plain", f"{GUEST}:/data/plain")
    for volume in ("plain", "vol"):
        change("volume", "start", volume, "force")
    eventually(lambda: in_guest("ls /data/brick/.voldfs/lock /data/plain/.voldfs/lock"), GUEST_WAIT_S)
    in_guest("kill -KILL $(pidof voldmgmt)")
    first.stop()
    second.stop()
    print("ok: the cluster and its volumes", flush=True)


def primary_when_healthy(node: Node) -> str:
    def look() -> None:
        state.update(node.ask("volume", "heal", "vol", "info", statuses=DONE)["sets"][0])
        expect("the set", state["state"], "healthy")

    state: dict[str, Any] = {}
    eventually(look, GUEST_WAIT_S)
    return next(each["brick"] for each in state["replicas"] if each["state"] == "primary")


def make_primary(node: Node, brick: str) -> None:
    def leads() -> None:
        primary = primary_when_healthy(node)
        if primary != brick:
            node.ctl("volume", "hand-over", "vol", primary, brick, statuses=DONE)
        expect("the primary", primary, brick)

    eventually(leads, GUEST_WAIT_S)


def exchange_files(folder: str) -> None:
    """The sizes fit no page, and the names have bytes that are negative as a signed char."""
    for writer, reader in ((in_guest, on_host), (on_host, in_guest)):
        path = f"/mnt/{folder}-{writer.__name__}"
        look = f"cd {path}; md5sum größe direct; stat -c '%i %s %a %h %Y' größe link direct"
        writer(f"mkdir {path}; cd {path}; head -c 3000001 /dev/urandom >new; mv new größe; ln größe link; "
               "dd if=größe of=direct bs=4096 count=5 oflag=direct; cmp -n 20480 größe direct")
        for change in ("true", "echo more >>größe", "truncate -s 20001 größe; chmod 600 link",
                       "dd if=/dev/urandom of=größe bs=5000 seek=1 count=1 conv=notrunc,fsync"):
            writer(f"cd {path}; {change}")
            expect(f"{path} after {change}", reader(look), writer(look))


def exchange_under(node: Node, primary: str, name: str) -> None:
    """The set takes the role from a guest that is short of CPU time."""
    for attempt in range(ATTEMPTS_MAX):
        make_primary(node, primary)
        exchange_files(f"{name}-{attempt}")
        if primary_when_healthy(node) == primary:
            return
        print(f"{primary} has lost the primary's role meanwhile", flush=True)
    raise Failed("this machine is too busy for the guest")


def open_directly(node: Node, work: Path, build: Build) -> None:
    """An amd64 mount's O_DIRECT must be O_DIRECT at a plain arm64 brick. A replica would buffer it."""
    eventually(lambda: mount(node, "plain", work, build))
    file = os.open("/mnt/held", os.O_CREAT | os.O_WRONLY | os.O_DIRECT)
    flags = in_guest("grep -h ^flags /proc/$(cat /data/plain/.voldfs/lock)/fdinfo/*").split()[1::2]
    expect("the brick's direct descriptors", sum(bool(int(each, 8) & ARM64_O_DIRECT) for each in flags), 1)
    os.close(file)
    eventually(lambda: on_host("umount /mnt"))
    print("ok: O_DIRECT", flush=True)


def mount(node: Node, volume: str, work: Path, build: Build) -> None:
    run(build.bin / "voldfs", node.directory / f"state/maps/{volume}.json", "/mnt", "-o", f"log-file={work}/mount.log")


def check(work: Path, build: Build, guest_files: list[Path]) -> None:
    run("mount", "--mkdir", "-o", "loop", make_disk(work / "host.img"), work / "host")
    on_host("ip tuntap add tap0 mode tap; ip link set tap0 up")
    first, second = [HostNode(work / "host", number, build) for number in (1, 2)]
    boot(work, *guest_files)
    print(in_guest("uname -mr; grep -m1 KernelPageSize /proc/self/smaps"), end="", flush=True)
    make_volumes(first, second)
    open_directly(first, work, build)
    bricks = {"amd64": first.brick_name, "arm64": GUEST_REPLICA}
    make_primary(first, bricks["amd64"])
    mount(first, "vol", work, build)
    in_guest(f"voldfs {GUEST}:/vol /mnt")
    for name, brick in bricks.items():
        exchange_under(first, brick, name)
        print(f"ok: both mounts with an {name} primary", flush=True)
    digest = "cd {}; md5sum a*/direct a*/größe | sort"
    expect("the arm64 replica", in_guest(digest.format("/data/brick")), on_host(digest.format(first.brick)))
    eventually(lambda: on_host("umount /mnt"))
    logs.expect_none(work, logs.ERROR_LINE)


def main() -> int:
    checks.POLL_S = 2  # each look costs the guest a TLS handshake
    amd64, *guest_files = (Path(each).resolve() for each in sys.argv[1:])
    with tempfile.TemporaryDirectory(prefix="voldfs-arm64-", dir="/var/tmp") as scratch:
        work, build = Path(scratch), Build.at("new", amd64)
        return sandbox.run(lambda: logs.shown_on_failure(work, lambda: check(work, build, guest_files)))


if __name__ == "__main__":
    sys.exit(main())
