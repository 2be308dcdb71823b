"""The rows of faults that hit one mount, while all servers and bricks are well. Only the mount's users notice them."""

import os
import random
import signal
import time

from benchmark.disk import end_processes
from machines import Machine
from rows_faults import drop, pick, repair_links
from state import DEAD_MOUNT_GRACE_S, Fault, Site
from status_checks import await_mount_named
from table import FAULTS, row

NOTICED_WITHIN_S = 3  # A probe that has not stalled by then is not affected.


def is_examined(site: Site, machine: Machine) -> bool:
    """Whether status can see a mount there that reports nothing itself."""
    return (machine in site.servers and machine.build is site.build and not site.fault
            and (site.has_management or machine is site.admin))


@row(0.5)
def kill_mount(site: Site, chance: random.Random) -> None:
    machine = pick(site, chance, site.usable())
    site.disturb([machine])
    machine.is_mounted = False
    end_processes(machine.processes("voldfs"), signal.SIGKILL)
    site.dead_mount_until = time.monotonic() + DEAD_MOUNT_GRACE_S
    if is_examined(site, machine):
        await_mount_named(site, machine)
    machine.unmount()
    site.mount(machine)


@row(0.5, unless=FAULTS | {"old", "no-management"})
def freeze_mount(site: Site, chance: random.Random) -> None:
    server = pick(site, chance, site.servers)
    daemons = server.processes("voldfs")

    def send(how: signal.Signals) -> None:
        for pid in daemons:
            os.kill(pid, how)

    site.note(f"freezing the mount on {server}")
    site.begin(Fault("bad-link", {server}, lambda: send(signal.SIGCONT)))
    send(signal.SIGSTOP)
    await_mount_named(site, server)
    site.mend()


@row(0.7, unless=FAULTS | {"old"}, beside_work=False)
def cut_client(site: Site, chance: random.Random) -> None:
    """The client reaches only one server, which has a brick of the volume. A set may move its primary's role there."""
    kept = chance.choice(site.cluster.disks()).machine
    probe = site.probes[-1]
    site.note(f"the client reaches only {kept}")
    with site.outage():
        site.begin(Fault("bad-link", {site.client}, repair_links))
        probe.goes_on_in_faults = True
        drop(*(f"ip saddr {site.client.address} ip daddr {each.address}" for each in site.servers if each is not kept))
        time.sleep(NOTICED_WITHIN_S)
        since = probe.suffers_since()
        await_mount_named(site, site.client, lambda: since > time.monotonic() or probe.suffers_since() != since)
        probe.goes_on_in_faults = False
        site.mend()
