"""What `voldctl mirror` refuses, and how both sites show a mirror. Each site is one server on a host of its own."""

import json
import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path
from xml.etree import ElementTree

from fixture import await_value
from harness import sandbox
from harness.builds import Build
from harness.checks import expect, run
from harness.cluster import DONE, Node
from harness.network import Network
from upgrade.interfaces import http_get

ANY_STATUS = (0, 1, 3)
DASHBOARD_CLIENT = "import sys, urllib.request; print(urllib.request.urlopen(sys.argv[1]).read().decode())"


class Site(Node):
    def __init__(self, work, number, build, host, volume):
        super().__init__(work, number, build, host)
        self.volume = volume
        self.await_daemon()
        self.ctl("volume", "create", volume, self.brick_name, "force")
        self.ctl("volume", "start", volume, statuses=DONE)
        self.path = work / volume
        self.path.mkdir()
        run(*self.enter, build.bin / "mount.voldfs", f"{self.address}:/{volume}", self.path, "-o",
            f"secret={self.directory}/state/maps/{volume}.json.secret,map-cache={self.path}.maps,"
            f"log-file={self.path}.log")

    def says(self, command, status, *parts):
        text = self.said(*command.split(), statuses=(status,))
        expect(f"what `{command}` leaves out of {text}", [part for part in parts if part not in text], [])

    def shown(self, *keys):
        """Returns these fields of each mirror and each follower."""
        answer = self.ask("mirror", "status", self.volume, statuses=ANY_STATUS)
        return [tuple(each[key] for key in keys) for each in answer["mirrors"] + answer["followers"]]

    def options(self):
        return self.volumes()[self.volume]["map"].get("options", {})

    def gauges(self):
        text = http_get(str(self.directory / "run/voldmgmt.socket"), "/metrics")
        return dict(re.findall(r"\nvoldfs_cluster_((?:mirror|follower)_\S+) (\d+)", text))

    def gluster(self, *words):
        places = [f"VOLDFS_{kind.upper()}_DIR={self.directory / kind}" for kind in ("state", "conf", "run")]
        program = self.build.bin.parent / "compat/gluster"
        return run(*self.enter, "env", *places, program, "volume", "geo-replication", *words)

    def geo_states(self):
        root = ElementTree.fromstring(self.gluster("status", "--xml"))
        return [each.text for each in root.iterfind("geoRep/volume/sessions/session/pair/status")]


def creation(source, key="key"):
    return f"mirror create copy {source.address}:/vol --key={source.directory / key}"


def refusals_change_nothing(source, mirror):
    (source.path / "file").write_text("data")
    (mirror.path / "former").write_text("kept")
    for name, right in (("key", ["snapshots"]), ("full", [])):
        (source.directory / name).write_text(source.ctl("volume", "key", "vol", "add", name, *right))
    (source.directory / "wrong").write_text("0" * 64)
    (source.directory / "short").write_text("0")
    mirror.says("mirror create copy host:/vol", 2, "--key=FILE")
    mirror.says("mirror create copy host::vol --key=file", 2, "HOST[,HOST...]:/VOLUME")
    mirror.says(creation(source) + " --map-port=65536", 2, "--map-port")
    mirror.says(creation(source) + " force", 1, "Nothing was changed", "snapshot")
    source.ctl("snapshot", "create", "first", "vol", "no-timestamp")
    for key in ("absent", "short", "wrong", "full"):
        mirror.says(creation(source, key) + " force", 1, "Nothing was changed", "key")
    mirror.says(creation(source).replace("copy", "absent"), 1, "does not exist")
    source.says(creation(source).replace("copy", "vol") + " force", 1, "the source itself")
    mirror.says(creation(source), 1, "is not empty", "`force`")
    for verb in ("start", "stop", "config", "verify", "promote", "delete"):
        for site in (source, mirror):
            site.says(f"mirror {verb} {site.volume}", 1, "is not a mirror")
    expect("the options", mirror.options(), {})
    mirror.says("mirror status", 0, "There are no mirrors")
    expect("gluster", source.gluster("vol", "status"), "No active geo-replication sessions for vol\n")


def creation_says_what_it_has_done(source, mirror):
    mirror.says(creation(source) + " force", 0, "before-mirror", "24x1h,30x1d", "0.5.0", "mirror start copy")
    expect("the mirror", mirror.shown("name", "state", "lag_s", "late"), [("copy", "stopped", None, False)])
    mirror.says("mirror status", 0, "is stopped")
    expect("gluster", mirror.geo_states(), ["Created"])
    mirror.says("mirror config copy bwlimit 10Mbit", 2, "bytes per second")
    expect("the limit", mirror.ask("mirror", "config", "copy", "bwlimit", "10MB")["mirror"]["bwlimit"], 10 << 20)
    mirror.says("mirror config copy", 0, "bwlimit: 10.0MB", f"{source.address}:/vol")


def both_sites_show_the_lag(source, mirror):
    mirror.ctl("mirror", "start", "copy")
    for site, peer, gauge in ((mirror, "from vol", 'mirror_late{volume="copy"}'),
                              (source, "to key", 'follower_late{volume="vol",key="key"}')):
        await_value("the common snapshot", lambda site=site: site.shown("snapshot", "late"), [("first", False)])
        text = site.ctl("status", statuses=ANY_STATUS)
        expect(text, bool(re.search(rf"\n{site.volume} +{peer} +\w+ +0:0\d:\d\d ", text)), True)
        expect(gauge, site.gauges().get(gauge), "0")
        head, _, row = site.gluster("status", "detail").splitlines()[1:]
        columns = dict(zip(re.split(" {2,}", head.strip()), re.split(" {2,}", row.strip()), strict=True))
        expect("gluster", [columns[key] for key in ("PRIMARY VOL", "STATUS", "CRAWL STATUS", "FAILURES")],
               ["vol", "Active", "Changelog Crawl", "N/A"])
    mirror.says("mirror verify copy", 0, "None differs")
    mirror.says("snapshot create own copy", 1, "read-only mirror")
    mirror.says("snapshot restore first", 1, "read-only mirror")


def dashboard_has_the_mirror(_source, mirror):
    def snapshots():
        answer = json.loads(run(*mirror.enter, sys.executable, "-c", DASHBOARD_CLIENT, url + "status.json"))
        volumes = (answer["overview"]["value"] or {"volumes": []})["volumes"]
        return [each["snapshot"] for volume in volumes for each in volume["mirroring"]["mirrors"]]

    with subprocess.Popen([*mirror.voldctl(), "dashboard", "--json"], stdout=subprocess.PIPE) as process:
        try:
            url = json.loads(process.stdout.readline())["url"]
            await_value("the dashboard", snapshots, ["first"])
        finally:
            process.kill()


def verification_finds_damage(_source, mirror):
    mirror.ctl("volume", "set", "copy", "brick.write-protect", "off")
    (mirror.brick / "file").write_text("evil")
    mirror.says("mirror verify copy", 1, "/file", "The next round repairs")
    await_value("the repair", lambda: mirror.shown("needs_repair"), [(False,)])
    mirror.says("mirror status copy", 0, "1 of 2 files and directories differed and have been repaired", "/file")


def late_mirror_fails_the_status(source, mirror):
    source.ctl("snapshot", "config", "vol", "keep", "3x5s")
    await_value("the period", lambda: mirror.shown("period_s"), [(5,)])
    mirror.ctl("mirror", "stop", "copy")
    await_value("lateness at the source", lambda: source.shown("late"), [(True,)])
    for command in ("mirror status", "status", "doctor"):
        source.says(command, 1, "Mirror key of volume vol is late")
    expect("the gauge", source.gauges()['follower_late{volume="vol",key="key"}'], "1")
    expect("gluster", source.geo_states(), ["Faulty"])

    source.ctl("volume", "key", "vol", "revoke", "key")
    expect("the followers", source.shown(), [])
    mirror.ctl("mirror", "start", "copy")
    await_value("an error", lambda: [all(fields) for fields in mirror.shown("late", "error")], [True])
    for command in ("mirror status", "status", "doctor"):
        mirror.says(command, 1, "Mirror copy is late", "key")
    expect("the gauge", mirror.gauges()['mirror_late{volume="copy"}'], "1")
    mirror.says("mirror verify copy", 1, "key")


def verbs_need_no_management(source, mirror):
    (source.directory / "new").write_text(source.ctl("volume", "key", "vol", "add", "new", "snapshots"))
    for site in (source, mirror):
        site.daemon.kill()
        site.daemon.wait()
    mirror.says("status", 1, "Mirror copy is late")
    mirror.says(creation(source, "new"), 0, "its key were replaced")
    await_value("the mirror", lambda: mirror.shown("late", "error"), [(False, "")])
    await_value("the source", lambda: source.shown("key_name", "late"), [("new", False)])
    mirror.says("mirror status copy", 0, "Common snapshot")
    mirror.says("mirror delete copy", 1, "stop")
    question = [word for word in mirror.voldctl() if word != "--mode=script"]
    run(*question, "mirror", "promote", "copy", statuses=(1,))
    expect("the state without an answer", mirror.shown("state"), [("started",)])
    mirror.says("mirror promote copy", 0, "equal snapshot auto_", "quotas")
    (mirror.path / "new").write_text((mirror.path / "file").read_text())
    expect("the deleted mirror", mirror.ask("mirror", "delete", "copy")["mirror"]["state"], "promoted")
    expect("the mirrors", mirror.shown(), [])


def check_all(work):
    os.environ["no_proxy"] = "*"
    build, network = Build.at("new", Path(sys.argv[1])), Network(seed=0)
    source = Site(work, 1, build, network.add_host("source"), "vol")
    mirror = Site(work, 2, build, network.add_host("mirror"), "copy")
    for step in (refusals_change_nothing, creation_says_what_it_has_done, both_sites_show_the_lag,
                 dashboard_has_the_mirror, verification_finds_damage, late_mirror_fails_the_status,
                 verbs_need_no_management):
        print(step.__name__)
        step(source, mirror)
    return 0


with tempfile.TemporaryDirectory(prefix="monitoring-", dir="/var/tmp") as directory:
    sys.exit(sandbox.run(lambda: check_all(Path(directory))))
