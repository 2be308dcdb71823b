"""docs/uses/virtual-machines.md. The guest is guest.s, emulated."""

import re

import pages
import sites
from harness.checks import expect
from workload import Workload, timed

PAGE = "uses/virtual-machines.md"
IMAGE = "/mnt/images/vm1.qcow2"
FIRST_OFFSET, STRIDE = 1 << 20, 1 << 16  # of the guest's writes
SERIAL_PORT = 4000  # UDP, on the client
LISTENER = f"""
import select, socket, sys
serial, count = socket.socket(type=socket.SOCK_DGRAM), 0
serial.bind(("", {SERIAL_PORT}))
print(0, flush=True)
while sys.stdin not in select.select([serial, sys.stdin], [], [])[0]:
    count += len(serial.recv(100))
    print(count, flush=True)
"""
DOMAIN = """<domain type='qemu'>
  <name>vm1</name> <memory unit='MiB'>32</memory> <os><type>hvm</type></os>
  <devices>
    {disk}
    <serial type='udp'><source mode='connect' host='client' service='{port}'/></serial>
    <controller type='usb' model='none'/> <memballoon model='none'/>
  </devices>
</domain>"""
# A machine has no cgroup controllers and no devices of its own, and all have the same hardware's UUID.
FOR_A_CONTAINER = """
printf '%s\\n' 'cgroup_controllers = []' 'namespaces = []' 'security_driver = "none"' 'max_core = 0' \\
    >>/etc/libvirt/qemu.conf
echo 'host_uuid_source = "machine-id"' >>/etc/libvirt/libvirtd.conf
"""
PROXMOX_SERVICES = ("pve-guests", "pve-ha-lrm")
PROXMOX_SERVICE = """[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=sh -c 'findmnt --noheadings --output=FSTYPE --target /mnt/vol >>/root/%N'
[Install]
WantedBy=multi-user.target
"""


def make_image(host):
    """Returns the options of QEMU that the page gives."""
    create, options = pages.blocks(PAGE, "QEMU")
    host.run(create.script + f"""
        as --32 -o guest.o /opt/uses/guest.s
        ld -m elf_i386 -Ttext=0x7c00 --entry=0x7c00 --oformat=binary -o guest guest.o
        qemu-io -c 'write -s guest 0 512' {IMAGE}""")
    return options.text.strip()


def listen(site):
    return Workload(site.client.command(f"exec python3 -c '{LISTENER}'"))


def expect_writes(host, count):
    host.run(f"qemu-img check {IMAGE}", statuses=(0, 3))  # 3: leaked clusters, as a killed QEMU leaves on any disk
    first = FIRST_OFFSET // STRIDE
    found = host.run(f"""qemu-img dd -O raw bs={STRIDE} skip={first} count={first + count} if={IMAGE} of=raw
        od -An -v -tu4 -w{STRIDE} raw | cut -c-11""")
    expect("the numbers in the image", dict(enumerate(map(int, found.split()), 1)), {n: n for n in range(1, count + 1)})
    expect("the image is thin", int(host.run(f"du -m {IMAGE}").split()[0]) < 10 + (2 * count * STRIDE >> 20), True)


def qemu(site):
    host, other = site.client, site.servers[0]
    site.make_primary(site.servers[1])
    command = (f"qemu-system-x86_64 -nodefaults -display none -m 32 -serial udp:client:{SERIAL_PORT} {make_image(host)}"
               " -daemonize")
    writes = listen(site)
    host.run(command)
    writes.await_steps()

    def expect_locked():
        refusal = other.run(f"{command} 2>&1", statuses=(1,))
        expect(f"another host's QEMU is refused the image ({refusal.strip()})", '"write" lock' in refusal, True)

    expect_locked()
    writes.survives("the primary's server loses power", site.primary().cut_power)
    expect_locked()

    count = writes.finish()
    host.cut_power()
    timed("the lock of a dead host is freed", lambda: other.until(f"qemu-io -c flush {IMAGE}"))
    expect_writes(other, count)


def libvirt(site):
    source, target, third = site.servers
    make_image(source)
    for host in (source, target):
        host.run(FOR_A_CONTAINER + "systemctl start virtlogd.socket libvirtd\n" + pages.script(PAGE, "libvirt"))
    disk, set_owner = pages.blocks(PAGE, "A guest")
    source.run(set_owner.script)
    source.write("/root/vm1.xml", DOMAIN.format(disk=disk.text, port=SERIAL_PORT))
    writes = listen(site)
    source.run("virsh create vm1.xml")
    writes.await_steps()
    site.make_primary(source)
    site.sync()
    writes.survives("a live migration", lambda: source.run(pages.script(PAGE, "Live migration")))
    expect("the image's owner after the migration", target.run(f"stat -c %U {IMAGE}"), "libvirt-qemu\n")
    writes.survives("the primary's server loses power", source.cut_power)
    count = writes.finish()
    target.run("virsh destroy vm1")
    expect_writes(third, count)


def proxmox(site):
    """Stand-ins for Proxmox's services note whether they were started with the volume."""
    node = site.client
    node.run("""systemctl disable --now vol-mounted; systemctl stop mnt.mount; sed -i '/ voldfs /d' /etc/fstab
        mkdir -p /mnt/pve/other; echo text >/mnt/pve/other/file""")
    for name in PROXMOX_SERVICES:
        node.write(f"/etc/systemd/system/{name}.service", PROXMOX_SERVICE)
    node.run(pages.script(PAGE, "Proxmox") + f"systemctl enable {' '.join(PROXMOX_SERVICES)}")
    path = re.search(r"--path (\S+)", pages.script(PAGE, "The storage"))[1]
    expect("the storage's file system", node.run(f"findmnt --noheadings --output=FSTYPE {path}"), "fuse.voldfs\n")
    expect("another storage's file", node.run("cat /mnt/pve/other/file"), "text\n")

    site.sync()
    site.cut_power(*site.machines)
    node.power_on()
    node.until("journalctl --boot --unit=mnt-vol.mount | grep 'Failed to mount'", sites.COMMAND_S)
    site.power_on(*site.servers)
    for name in PROXMOX_SERVICES:
        node.until(f"systemctl is-active {name}", sites.COMMAND_S)
        expect(f"what {name} has found", node.run(f"cat /root/{name}"), "fuse.voldfs\n")


sites.main(qemu, libvirt, proxmox)
