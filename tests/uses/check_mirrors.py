"""docs/mirrors.md under systemd, from a running volume through the loss of its site and back. The client is remote1."""

import json

import pages
import sites
from harness.checks import eventually, expect
from workload import say

PAGE = "mirrors.md"
AGREE = 'voldctl() { command voldctl --mode=script "$@"; }\n'
FACTS = r"find . -mindepth 1 -printf '%p %M %U %G %n %T@ %l\n' -type f -exec sha256sum {} \; | sort"
# The mount has root's rights on the volume, and finds the secret because the machine is a server.
MOUNT_COPY = "mkdir -p /srv/copy && mount -t voldfs remote1:/copy /srv/copy"


def follow(heading, *machines):
    """Runs each block of a section on its machine."""
    say(heading)
    for block, machine in zip(pages.blocks(PAGE, heading), machines, strict=True):
        machine.run(AGREE + block.script)


def facts(machine, directory):
    return machine.run(f"cd {directory} && {FACTS}")


def mirror_snapshot(source, volume, mirror, name):
    def has_arrived():
        (status,) = json.loads(mirror.run("voldctl --json mirror status", statuses=(0, 1, 3)))["mirrors"]
        # The schedule may have taken a later one, even within the same second.
        names = [each["name"] for each in json.loads(source.run(f"voldctl --json snapshot list {volume}"))["snapshots"]]
        expect(f"whether {name} of {names} has arrived in {status}", status["snapshot"] in names[names.index(name):],
               True)

    source.run(f"voldctl snapshot create {name} {volume} no-timestamp")
    eventually(has_arrived, poll_s=1)


def start_from_a_seed(first, remote):
    first.run("cd /mnt; mkdir tree; head -c 3M /dev/urandom >tree/image; ln tree/image link; ln -s tree to")
    remote.run("mkdir /media/seed && cp -a /mnt/. /media/seed && echo stale >/media/seed/stale && umount /mnt")
    key, creation = pages.blocks(PAGE, "Setting it up")
    first.run(key.script)
    remote.run("".join(creation.script.splitlines(keepends=True)[:2]))
    remote.until(MOUNT_COPY)
    follow("Starting from a seed", remote)
    remote.run("voldctl mirror start copy")
    mirror_snapshot(first, "vol", remote, "seeded")
    expect("the seeded mirror", facts(remote, "/srv/copy"), facts(first, "/mnt"))
    remote.run("cat /srv/copy/.snaps/before-mirror*/stale; umount /srv/copy")
    follow("Ending a mirror", remote, first)
    remote.run("voldctl -y volume stop copy; voldctl -y volume delete copy; rm -r /data/disk1/copy")


def systemd(site):
    first, remote = site.servers[0], site.client
    for machine in site.machines:
        machine.run(f"echo '{remote.address} remote1' >>/etc/hosts")
    remote.run("hostname remote1; systemctl enable --now voldmgmt ssh")
    start_from_a_seed(first, remote)

    follow("Setting it up", first, remote)
    mirror_snapshot(first, "vol", remote, "monday")
    follow("Watching it", remote)
    mirrored = facts(first, "/mnt")
    remote.run("voldctl mirror stop copy")
    first.run("echo unsent >/mnt/unsent; sync /mnt/unsent")
    site.sync()
    site.cut_power(*site.servers)

    follow("When the source is lost", remote)
    remote.run(MOUNT_COPY)
    expect("the promoted mirror", facts(remote, "/srv/copy"), mirrored)
    remote.run("mv /srv/copy/tree /srv/copy/renamed; echo new >/srv/copy/new")
    site.power_on(*site.servers)
    site.await_health()

    follow("The way back", remote, first)
    mirror_snapshot(remote, "copy", first, "tuesday")
    remote.run("echo last >/srv/copy/last")
    moved = facts(remote, "/srv/copy")
    follow("A planned move", remote, first, first, remote)
    first.until("mountpoint /mnt || mount /mnt")
    expect("the files after the way back", facts(first, "/mnt"), moved)
    expect("the change that was never mirrored", first.run("cat /mnt/.snaps/before-mirror*/unsent"), "unsent\n")
    first.run("echo home >/mnt/home")
    mirror_snapshot(first, "vol", remote, "wednesday")
    expect("the mirror in its original direction", facts(remote, "/srv/copy"), facts(first, "/mnt"))
    for machine in (first, remote):
        machine.run("voldctl mirror status")


if __name__ == "__main__":
    sites.main(systemd)
