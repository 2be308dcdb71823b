"""docs/uses/power.md. Samba stands for the services that need the volume."""

import pages
import sites
from harness.checks import expect
from sites import expect_lines
from workload import Workload, timed

PAGE = "uses/power.md"
# Its last words reach the file only if it is stopped before the volume is unmounted.
SERVICE = """[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=sh -c 'echo started >>/mnt/%H.log; sync /mnt/%H.log'
ExecStop=sh -c 'echo stopped >>/mnt/%H.log'
[Install]
WantedBy=multi-user.target
"""


def prepare(site):
    for machine in site.machines:
        machine.write("/etc/systemd/system/smbd.service", SERVICE)
        machine.run("systemctl daemon-reload; systemctl enable --now smbd")
    site.client.run("cp -a /usr/include/linux /mnt")


def expect_services(site, *words):
    for machine in site.machines:
        machine.until("systemctl is-active smbd")
        expect(f"the service on {machine.name}", machine.run(f"cat /mnt/{machine.name}.log").split(), list(words))


def power_off(heading, *machines):
    for machine in machines:
        machine.run(pages.script(PAGE, heading), statuses=sites.MAY_BE_ENDED)
    for machine in machines:
        machine.await_power_off()


def await_all_well(site):
    site.servers[0].until(pages.script(PAGE, "On"), sites.COMMAND_S)


def power_off_site(site, *groups_of_servers):
    power_off("Clients", site.client)
    for server in site.servers:
        server.run(pages.script(PAGE, "Mounts on the servers"))
    timed("the servers are off", lambda: [power_off("Servers", *group) for group in groups_of_servers])


def orderly(site):
    prepare(site)
    power_off_site(site, site.servers)
    site.power_on(*site.machines)
    expect_services(site, "started", "stopped", "started")
    await_all_well(site)

    # The worst order: the server that has left first is alone with the client, until their mounts have failed.
    first, *others = site.servers
    power_off_site(site, *([server] for server in site.servers))
    for machine in (site.client, first):
        machine.power_on()
    for machine in (site.client, first):
        machine.until("journalctl --boot --unit=mnt.mount | grep 'Failed to mount'", sites.COMMAND_S)
        expect("a service without the volume", machine.run("systemctl is-active smbd", statuses=(3,)), "inactive\n")
    others[0].power_on()
    timed("the volume serves", lambda: others[0].until("ls /mnt/linux", sites.COMMAND_S))
    others[1].power_on()
    timed("the services run", lambda: expect_services(site, "started", *("stopped", "started") * 2))
    await_all_well(site)
    site.client.run("diff -r /usr/include/linux /mnt/linux")


def blackout(site):
    prepare(site)
    site.client.run("sync --file-system /mnt; find /mnt/linux -exec sync {} +")
    site.sync()
    writer = Workload(site.client.command("exec /opt/uses/writer /mnt/lines"))
    writer.await_steps()
    site.cut_power(*site.machines)
    synced = writer.await_end()
    for machine in site.machines:
        machine.power_on()
    timed("the services run", lambda: expect_services(site, "started", "started"))
    await_all_well(site)
    count = int(site.client.run("wc -l </mnt/lines"))
    expect(f"{synced} lines were synced, and {count} are left", count - synced in (0, 1), True)
    expect_lines(site.client, "/mnt/lines", count)
    site.client.run("diff -r /usr/include/linux /mnt/linux")

    # The client stays up, and one server stays off.
    site.sync()
    site.cut_power(*site.servers)
    for server in site.servers[1:]:
        server.power_on()
    timed("two servers serve", lambda: site.client.run("echo text >/mnt/new; sync /mnt/new"))
    site.client.run("diff -r /usr/include/linux /mnt/linux")


sites.main(orderly, blackout)
