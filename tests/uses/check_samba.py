"""docs/uses/samba.md"""

import re

import pages
import sites
from harness.checks import expect
from sites import expect_lines
from workload import Workload, say

PAGE = "uses/samba.md"
PUBLIC_ADDRESS = "10.0.0.100"
SMB_CLIENT = "python3 /opt/uses/smb_client.py"
TYPES_THE_PASSWORD = 'smbpasswd() { printf "secret\\nsecret\\n" | command smbpasswd -s "$@"; }\n'

ADDS_OTHER_SHARES = """cat >>/etc/samba/smb.conf <<END
[plain]
    copy = share
[fileid]
    copy = share
    vfs objects = fileid
[fuse]
    copy = share
    vfs objects = glusterfs_fuse
[bare]
    copy = share
    vfs objects =
END
"""
# Containers have no autofs, so a tmpfs stands in for the entry that systemd's automount leaves below the mount.
HAS_AN_AUTOMOUNT = """
source=$(findmnt --noheadings --output=SOURCE /mnt)
systemctl stop mnt.mount
mount -t tmpfs systemd-1 /mnt
mount -t voldfs "$source" /mnt
"""


def smbclient(host, commands, name="ada"):
    return f"smbclient //{host}/share --user={name}%secret --command='{commands}'"


def alone(site):
    gateway, user = site.client, site.servers[0]
    gateway.run(TYPES_THE_PASSWORD + pages.script(PAGE, "One gateway"))
    gateway.run(pages.script(PAGE, "Samba 4.22 and later") + "systemctl restart smbd")
    user.run("mkdir /mnt/share/Team; chown 2000 /mnt/share/Team")
    user.run("voldctl volume quota vol enable; voldctl volume quota vol limit-usage /share/Team 1GB")
    site.make_primary(site.servers[1])
    writer = Workload(user.command(f"{SMB_CLIENT} write client/share lines"))
    writer.survives("the primary's server loses power", site.primary().cut_power)
    expect_lines(user, "/mnt/share/lines", writer.finish())

    user.run("echo text >doc; " + smbclient("client", "put doc team/Report.txt; get TEAM/report.TXT copy"))
    expect("a file that is read by another letter case", user.run("cat copy; ls /mnt/share/Team"), "text\nReport.txt\n")
    user.run(smbclient("client", "del Team/Report.txt"))
    expect("the recycle bin", user.run("cat /mnt/share/.recycle/Team/Report.txt"), "text\n")

    gateway.run(TYPES_THE_PASSWORD + "useradd --uid 2001 --groups users bob; smbpasswd -a bob")
    user.run(smbclient("client", "mkdir Plans; put doc Plans/shared"))
    user.run("echo by bob >doc; " + smbclient("client", "put doc Plans/shared; put doc Plans/own", "bob"))
    user.run(smbclient("client", "del Plans/own", "bob"))
    expect("a second user's files", user.run("cd /mnt/share; cat Plans/shared .recycle/Plans/own"), "by bob\n" * 2)


def versions(site):
    gateway, user = site.client, site.servers[0]
    gateway.run(TYPES_THE_PASSWORD + pages.script(PAGE, "One gateway") + pages.script(PAGE, "Previous Versions"))
    user.run("mkdir /mnt/share/Team; cd /mnt/share/Team; echo first >Report; mkdir Gone; echo old | tee Old Gone/f")
    user.run("voldctl --mode=script snapshot create manual vol; voldctl snapshot create timeless vol no-timestamp")
    user.until(f"(($(date +%s) > {user.run('date +%s').strip()}))")  # The next snapshot needs another time.
    user.run("cd /mnt/share/Team; echo second >Report; rm -r Old Gone; voldctl snapshot config vol keep 7x1d")
    user.until("ls -d /mnt/.snaps/auto_GMT-*", sites.COMMAND_S)
    user.run("echo third >/mnt/share/Team/Report")

    times = sorted(re.findall(r"^@GMT-\S+", user.run(smbclient("client", "allinfo Team/Report")), re.MULTILINE))
    expect(f"the number of distinct times among {times}", len(set(times)), 2)

    def fetch(path):
        user.run("rm -f copy; " + smbclient("client", f"get {path} copy"))
        return user.run("cat copy")

    expect("the file's versions", [fetch(f"{time}/Team/Report") for time in times], ["first\n", "second\n"])
    expect("a removed file", fetch(f"{times[0]}/team/Old"), "old\n")
    expect("a file of a removed directory", fetch(f".snaps/manual_{times[0][1:]}/team/gone/F"), "old\n")
    expect("the live file", fetch("team/report"), "third\n")


def await_ctdb(site):
    for server in site.running_servers():
        server.until("ctdb nodestatus && ctdb status | grep 'Recovery mode:NORMAL'", sites.COMMAND_S)


def leader(site):
    return site.servers[int(site.running_servers()[0].run("ctdb leader"))]


def second_open(site, first, second, share):
    return site.client.run(f"{SMB_CLIENT} exclude {first.name}/{share} {second.name}/{share} file").strip()


def ctdb(site):
    *files, start = pages.blocks(PAGE, "Several gateways with CTDB")
    with_versions = pages.script(PAGE, "Previous Versions with CTDB")
    site.servers[0].run(HAS_AN_AUTOMOUNT)
    for server in site.servers:
        server.run("".join(block.script for block in files) + ADDS_OTHER_SHARES + with_versions + start.script)
    await_ctdb(site)
    site.servers[0].run(TYPES_THE_PASSWORD + pages.script(PAGE, "On one of them"))
    site.sync()
    verdicts = {"share": "refused", "plain": "refused", "fileid": "refused", "fuse": "admitted", "bare": "admitted"}
    expect("a second gateway's open of a file in use, by share",
           {share: second_open(site, *site.servers[:2], share) for share in verdicts}, verdicts)

    # The worst case: one server has the cluster lock, the clients' address and the primary.
    victim = leader(site)
    site.make_primary(victim)
    others = [server for server in site.servers if server is not victim]
    for server in others:
        server.run("ctdb disable")
    victim.until(f"ip address | grep -F {PUBLIC_ADDRESS}/")
    for server in others:
        server.run("ctdb enable")
    await_ctdb(site)
    victim.run(f"ip address | grep -F {PUBLIC_ADDRESS}/")
    expect("the leader, which holds the cluster lock", leader(site).name, victim.name)

    moved = Workload(site.client.command(f"{SMB_CLIENT} rewrite {PUBLIC_ADDRESS}/share moved"))
    stayed = Workload(site.client.command(f"{SMB_CLIENT} write {others[0].name}/share stayed"))
    moved.survives("the gateway with the cluster lock and the primary loses power", victim.cut_power)
    stayed.await_steps()
    say(f"a client of another gateway paused for {stayed.pause_s:.1f} s")
    expect_lines(others[1], "/mnt/share/moved", moved.finish())
    expect_lines(others[1], "/mnt/share/stayed", stayed.finish())
    await_ctdb(site)
    expect("a second gateway's open, after the failover", second_open(site, *others, "share"), "refused")

    site.power_on(victim)
    await_ctdb(site)
    site.client.run(smbclient(victim.name, "get moved") + "; cmp moved /mnt/share/moved")


sites.main(alone, versions, ctdb)
