"""A Podman that keeps its images, volumes and networks apart from this machine's. Needs a mount namespace."""

import os
import shutil
import subprocess
from pathlib import Path

from harness import sandbox
from harness.checks import eventually, run

SOURCE = Path(__file__).resolve().parents[2]
RESOLVER = Path("/etc/resolv.conf")
SERVICE = "unix:///run/voldfs-check.socket"
COMPOSE_FILE = Path("/run/compose.yaml")
PROJECT = "voldfs"
NODES = ("node1", "node2", "node3")
SETTINGS = """
[containers]
cgroups = "no-conmon"
default_ulimits = ["nofile=16384:16384", "nproc=4096:4096"]
log_driver = "k8s-file"
[engine]
cgroup_manager = "cgroupfs"
events_logger = "none"
runtime = "runc"
[network]
network_backend = "netavark"
"""
STORAGE = """
[storage]
driver = "overlay"
graphroot = "/var/lib/containers/storage"
runroot = "/run/containers/storage"
"""


def prepare(work: Path) -> None:
    resolver = RESOLVER.read_text()  # it may be a mount, or a link into /run
    for name in ("upper", "overlay", "containers"):
        (work / name).mkdir()
    run("mount", "-t", "overlay", "-o", f"lowerdir=/etc,upperdir={work}/upper,workdir={work}/overlay", "none", "/etc")
    RESOLVER.unlink()
    RESOLVER.write_text(resolver)
    for directory in ("/run", "/dev/shm", "/mnt", "/var/lib"):
        run("mount", "-t", "tmpfs", "--make-shared", "tmpfs", directory)
    run("mount", "--mkdir", "--bind", work / "containers", "/var/lib/containers")
    Path("/mnt/voldfs").mkdir()
    for variable, text in (("CONTAINERS_CONF", SETTINGS), ("CONTAINERS_STORAGE_CONF", STORAGE)):
        (work / variable).write_text(text)
        os.environ[variable] = str(work / variable)


def build(work: Path, debian: Path, package: Path) -> None:
    """The directory `debian` stands for the base image, and `package` for the result of the stage of that name."""
    built = work / "package/src/build/package"
    built.mkdir(parents=True)
    shutil.copy(package, built)
    run("tar", "-C", debian, "-cf", work / "base.tar", ".", timeout_s=None)
    run("podman", "import", work / "base.tar", "docker.io/library/debian:12-slim", timeout_s=None)
    tags = [f"--tag=docker.io/library/{PROJECT}_{service}" for service in (*NODES, "client")]
    print(run("podman", "build", "--pull-never", "--network=host", "--isolation=chroot", "--target=runtime",
              f"--build-context=package={work}/package", *tags, SOURCE, timeout_s=None), flush=True)


def serve() -> None:
    """Moves into a network of its own, and starts Podman's service for Compose there."""
    sandbox.unshare(sandbox.CLONE_NEWNET)
    run("ip", "link", "set", "lo", "up")
    RESOLVER.write_text("")
    subprocess.Popen(["podman", "system", "service", "--time=0", SERVICE])
    eventually(lambda: run("podman", f"--url={SERVICE}", "version"))
    COMPOSE_FILE.write_text(adapted((SOURCE / "tools/container/compose.yaml").read_text()))


def adapted(compose: str) -> str:
    compose = compose.replace(f"name: {PROJECT}\n", "")  # Debian 12's Compose does not know that key
    compose = compose.replace("&common\n", "&common\n  cgroup_parent: .\n")  # the caller's limits hold
    compose = compose.replace("ipam: {", "ipam: {options: {driver: host-local}, ")  # or Compose sees a changed network
    if "sys_resource" not in run("setpriv", "--dump"):
        print("This machine has no CAP_SYS_RESOURCE, so the nodes run without it.", flush=True)
        compose = compose.replace(", SYS_RESOURCE", "")
    return compose


def start(*services: str) -> None:
    run("docker-compose", "--host", SERVICE, "-p", PROJECT, "-f", COMPOSE_FILE, "up", "--detach", "--no-build",
        *services)


def container(service: str) -> str:
    return f"{PROJECT}_{service}_1"


def execute(service: str, command: str) -> str:
    return run("podman", "exec", container(service), "bash", "-ec", command)


def remove(service: str, *options_of_stop: str) -> int:
    """Returns the container's exit status. Its volumes stay."""
    run("podman", "stop", *options_of_stop, container(service))
    status = int(run("podman", "wait", container(service)))
    run("podman", "rm", container(service))
    return status
