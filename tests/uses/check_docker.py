"""docs/uses/docker.md. The image is BusyBox with the script `writer`."""

import pages
import sites
from harness.checks import expect
from sites import expect_lines
from workload import Workload

PAGE = "uses/docker.md"
LINES = "/mnt/volumes/app/lines"
MAKE_IMAGE = """
mkdir -p image/bin; cp /bin/busybox /opt/uses/writer image/bin; chroot image /bin/busybox --install -s /bin
tar -C image -c . | docker import --change 'CMD ["/bin/sh", "/bin/writer", "/data/lines"]' - localhost/app
"""
# A machine has no cgroup controllers, and cannot raise its limits.
DOCKER_SETTINGS = '{"bridge": "none", "iptables": false, "exec-opts": ["native.cgroupdriver=cgroupfs"]}'
PODMAN_SETTINGS = '[containers]\ncgroups = "disabled"\nnetns = "none"\ndefault_ulimits = []\ndefault_sysctls = []\n'
AS_PODMAN = 'docker() { podman "$@"; }\n'


def watch(machine):
    machine.until(f"test -s {LINES}")
    return Workload(machine.command(f"until read -t 0.1; do wc -l <{LINES}; done"))


def expect_all_lines(machine, seen):
    count = int(machine.run(f"wc -l <{LINES}"))
    expect(f"{seen} lines were seen, and {count} are left", count >= seen, True)
    expect_lines(machine, LINES, count)


def start_docker(host):
    host.write("/etc/docker/daemon.json", DOCKER_SETTINGS)
    host.run("systemctl start docker" + MAKE_IMAGE)


def one_host(site, engine):
    host, other = site.client, site.servers[0]
    site.make_primary(site.servers[1])
    host.run(engine + pages.script(PAGE, "One host"))
    lines = watch(other)
    lines.survives("the primary's server loses power", site.primary().cut_power)
    expect("the container runs", host.run(engine + "docker inspect --format '{{.State.Running}}' app"), "true\n")
    seen = lines.finish()
    host.run(engine + "docker stop --time=0 app")
    expect_all_lines(other, seen)

    host.run("systemctl stop mnt.mount")
    refusal = host.run(engine + "! docker start app 2>&1")
    expect(f"a start without the mount fails ({refusal.strip()})", "/mnt/volumes/app" in refusal, True)
    host.run(engine + "systemctl start mnt.mount; docker rm app; docker volume rm app")
    expect_all_lines(other, seen)


def podman(site):
    site.client.write("/etc/containers/containers.conf", PODMAN_SETTINGS)
    site.client.run(AS_PODMAN + MAKE_IMAGE)
    one_host(site, AS_PODMAN)


def docker(site):
    start_docker(site.client)
    one_host(site, "")


def swarm(site):
    first = site.servers[0]
    for server in site.servers:
        start_docker(server)
    first.run(f"docker swarm init --advertise-addr={first.address}")
    token = first.run("docker swarm join-token --quiet manager").strip()
    for server in site.servers[1:]:
        server.run(f"docker swarm join --token={token} {first.address}")
    first.run(pages.script(PAGE, "Swarm"))
    lines = watch(site.client)
    victim, = (server for server in site.servers if server.run("docker ps --quiet"))
    site.make_primary(victim)
    site.sync()
    lines.survives("the server with the task and the primary loses power", victim.cut_power)
    seen = lines.finish()
    site.running_servers()[0].run("docker stack rm app")
    for server in site.running_servers():
        server.until('test -z "$(docker ps --quiet)"')
    expect_all_lines(site.client, seen)


sites.main(podman, docker, swarm)
