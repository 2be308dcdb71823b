"""docs/uses/nfs.md with Ganesha under systemd. The client is libnfs; check_nfs_guest.py has the kernel's."""

import pages
import sites
from harness.checks import expect
from workload import Workload

PAGE = "uses/nfs.md"
WITHOUT_GRACE = "echo 'NFSV4 { Graceless = true; }' >>/etc/ganesha/ganesha.conf\n"  # which would take 90 s
WRITE_MAX = 3000  # bytes; libnfs 4.0 cannot send 4,000 by NFS 4


def url(path):
    return f'"nfs://client/{path}?version=4"'


def ganesha(site):
    gateway, user = site.client, site.servers[0]
    configure, start = pages.blocks(PAGE, "NFS-Ganesha")
    gateway.run(pages.script(PAGE, "The mount") + configure.script + WITHOUT_GRACE + start.script)
    user.run(f"install -d -m 777 /mnt/files; echo text >/mnt/files/first; head -c {WRITE_MAX} /dev/urandom >data")
    user.until(f"nfs-cat {url('files/first')}", sites.COMMAND_S)
    site.make_primary(site.servers[1])
    copy = f"nfs-cp data {url('files/$((++n))')} >/dev/null"
    copies = Workload(user.command(f"until read -t 0.05; do {copy}; echo $n; done"))
    copies.survives("the primary's server loses power", site.primary().cut_power)
    user.run(f"for n in $(seq {copies.finish()}); do cmp data /mnt/files/$n; done")

    gateway.run("mount --internal-only -o remount /mnt")  # the kernel forgets unused files, as when it lacks memory
    expect("a file that the gateway's kernel has forgotten", user.run(f"nfs-cat {url('files/first')}"), "text\n")


sites.main(ganesha)
