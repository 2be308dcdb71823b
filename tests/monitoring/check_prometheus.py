"""Prometheus scrapes a real cluster with the files of tools/monitoring. Only targets and intervals are changed.

An alert that waits a minute at most must fire. A slower one must become pending here, and fire in alerts_test.yml."""

import json
import math
import os
import re
import shutil
import signal
import subprocess
from pathlib import Path
from urllib.parse import urlencode

from fixture import DEAD_WEBHOOK, await_value, fetch, main
from harness.checks import WAIT_S, Failed, expect, run
from harness.mounts import Mount
from upgrade.interfaces import http_get

SOURCE = Path(__file__).resolve().parents[2]
SHIPPED = SOURCE / "tools/monitoring"
RULE_TESTS = Path(__file__).with_name("alerts_test.yml")
ADDRESS = "127.0.0.1:9090"
GRAFANA_VARIABLES = {"$job": "voldfs", "$volume": "vol", "$__rate_interval": "1m"}


class Prometheus:
    def __init__(self, cluster):
        home = shutil.copytree(SHIPPED, cluster.work / "prometheus")
        config = (home / "prometheus.yml").read_text().replace("15s", "3s")
        for number, node in enumerate(cluster.nodes, 1):
            config = config.replace(f"server{number}", node.address)
        (home / "prometheus.yml").write_text(config)
        (home / "voldfs-token").write_text(cluster.first.ask("peer", "token")["api_token"] + "\n")
        shutil.copy(cluster.first.directory / "conf/authority.pem", home / "voldfs-authority.pem")
        run("promtool", "check", "config", home / "prometheus.yml")
        subprocess.Popen(["prometheus", f"--config.file={home}/prometheus.yml", f"--storage.tsdb.path={home}/data",
                          f"--web.listen-address={ADDRESS}", "--log.level=warn"])
        self.fired = set()

    def api(self, path, **parameters):
        code, _, text = fetch(f"http://{ADDRESS}/api/v1/{path}?{urlencode(parameters)}")
        if code != 200:
            raise Failed(f"{path} {parameters}: {text}")
        return json.loads(text)["data"]

    def query(self, expression):
        for variable, value in GRAFANA_VARIABLES.items():
            expression = expression.replace(variable, value)
        results = self.api("query", query=expression)["result"]
        return [each["metric"] for each in results if math.isfinite(float(each["value"][1]))]

    def await_alert(self, name, state="firing", /, **labels):
        def matching():
            found = self.query(f'ALERTS{{alertname="{name}",alertstate=~"{state}|firing"}}')
            return any(labels.items() <= each.items() for each in found) or found

        await_value(f"{name} with {labels} is {state}", matching, True, 60 + WAIT_S)
        if state == "firing":
            self.fired.add(name)


def healthy_cluster_raises_no_alert(cluster, prometheus):
    await_value("scraped nodes", lambda: len(prometheus.query("sum_over_time(up[1m]) > 2")), 3)
    # The machine's own disk may be nearly full.
    await_value("alerts", lambda: prometheus.query('ALERTS{alertname!~".*(Low|FillingUp)"}'), [])
    text = http_get(str(cluster.first.directory / "run/voldmgmt.socket"), "/metrics")
    lint = subprocess.run(["promtool", "check", "metrics"], input=text, text=True, capture_output=True)
    expect("promtool's findings", [line for line in lint.stderr.splitlines() if "microseconds" not in line], [])


def dead_webhook_fires(cluster, prometheus):
    cluster.change("webhook", "add", DEAD_WEBHOOK)
    await_value("counters", lambda: len(prometheus.query("voldfs_mgmt_webhook_failures_total")), 3)
    cluster.change("volume", "set", "vol", "user.note", "x")
    prometheus.await_alert("VoldfsWebhookFailing", webhook="127.0.0.1:1")


def every_query_of_grafana_has_data(cluster, prometheus):
    dashboard = json.loads((SHIPPED / "grafana-dashboard.json").read_text())
    for variable in dashboard["templating"]["list"][1:]:
        selector, label = re.fullmatch(r"label_values\((.*), (\w+)\)", variable["query"]).groups()
        choices = {each[label] for each in prometheus.query(selector)}
        expect(selector, choices, {GRAFANA_VARIABLES["$" + variable["name"]]})
    joined = prometheus.query(re.search(r".* group_left .*", (SOURCE / "docs/monitoring.md").read_text())[0])
    expect("the manual's join", {each["volume"] for each in joined}, {"vol"})
    copies = (f"{node.address}:{cluster.work}/copy{number}" for number, node in enumerate(cluster.nodes))
    cluster.change("volume", "create", "copies", "replica", "3", *copies, "force")
    cluster.change("volume", "start", "copies")
    cluster.change("snapshot", "create", "first", "copies")
    with cluster.traffic():
        for target in (target for panel in dashboard["panels"] for target in panel["targets"]):
            query, legend = target["expr"], set(re.findall(r"{{(\w+)}}", target["legendFormat"]))
            if "voldfs_brick_job_" in query:  # no job lasts for a scrape here, so a gauge with such labels stands in
                query = re.sub(r"voldfs_brick_job_\w+({[^}]*})",
                               r'label_replace(voldfs_brick_clients\1, "job_kind", "scrub", "", "")', query)
            if re.search("voldfs_(replica|cluster_set|cluster_snapshot)_", query):
                query = query.replace("$volume", "copies")
            await_value(query, lambda: {legend <= set(each) for each in prometheus.query(query)}, {True})
    cluster.change("volume", "stop", "copies")


def snapshots_on_a_full_or_damaged_disk_are_noticed(cluster, prometheus):
    def await_finding(text):
        await_value(text, lambda: text in (said := cluster.first.ctl("doctor", statuses=(0, 1))) or said, True)

    image, disk, mount = (cluster.work / f"kept-{name}" for name in ("image", "disk", "mount"))
    run("mkfs.ext4", "-q", "-m0", image, "128M")
    run("mount", "--mkdir", "-o", "loop", image, disk)
    cluster.add_volume("kept", (cluster.first, disk / "brick"))
    mount.mkdir()
    run(cluster.build.bin / "mount.voldfs", f"{cluster.first.address}:/kept", mount, "-o",
        f"secret={cluster.first.directory}/state/maps/kept.json.secret,map-cache={mount}.maps,log-file={mount}.log")
    (mount / "file").write_bytes(b"x" * (shutil.disk_usage(disk).free * 8 // 10))
    cluster.change("snapshot", "create", "large", "kept", "no-timestamp")
    (mount / "file").unlink()
    run("umount", mount)
    await_finding("Snapshots of volume kept use")
    run("dd", "if=/dev/zero", f"of={disk}/filler", "bs=64K", statuses=(1,))
    cluster.change("snapshot", "config", "kept", "keep", "1x1m")
    prometheus.await_alert("VoldfsSnapshotMissed", "pending", volume="kept")
    await_finding("Volume kept has missed a scheduled snapshot")
    cluster.change("snapshot", "delete", "kept@large")
    await_value("missed", lambda: prometheus.query("voldfs_cluster_snapshot_schedule_missed > 0"), [], 30 + WAIT_S)
    cluster.change("snapshot", "create", "lost", "kept", "no-timestamp")
    cluster.change("volume", "set", "kept", "brick.write-protect", "off")
    for layer in disk.glob("brick/.voldfs/past/[0-9]*"):
        shutil.rmtree(layer)
    prometheus.await_alert("VoldfsSnapshotBroken", volume="kept")
    await_finding("of volume kept is broken")
    cluster.change("volume", "stop", "kept")


def uncommitted_removal_is_noticed(cluster, prometheus):
    cluster.begin_removal()
    prometheus.await_alert("VoldfsRemovalNotCommitted", "pending", volume="vol")


def full_and_failed_disk_is_noticed(cluster, prometheus):
    image, disk = cluster.work / "image", cluster.work / "disk"
    run("mkfs.ext4", "-q", "-m0", "-N512", "-e", "remount-ro", image, "128M")
    run("mount", "--mkdir", "-o", "loop", image, disk)
    cluster.add_volume("small", (cluster.first, disk / "brick"))
    labels = {"volume": "small", "host": cluster.first.address, "path": str(disk / "brick")}
    await_value("a scrape", lambda: bool(prometheus.query('voldfs_cluster_brick_free_bytes{volume="small"}')), True)
    for number in range(os.statvfs(disk).f_favail - 20):
        (disk / str(number)).touch()
    prometheus.await_alert("VoldfsBrickInodesLow", "pending", **labels)
    mount, secret = cluster.work / "small", cluster.first.directory / "state/maps/small.json.secret"
    mount.mkdir()
    run(cluster.build.bin / "mount.voldfs", f"{cluster.first.address}:/small", mount, "-o",
        f"secret={secret},map-cache={mount}.maps,log-file={mount}.log")
    run("dd", "if=/dev/zero", f"of={disk}/filler", "bs=64K", statuses=(1,))
    for number in range(25):
        (mount / str(number)).mkdir()
    for name in ("VoldfsBrickSpaceLow", "VoldfsBrickFillingUp", "VoldfsBrickFull"):
        prometheus.await_alert(name, "pending", **labels)
    device = Path(run("findmnt", "-no", "SOURCE", disk).strip()).name
    Path(f"/sys/fs/ext4/{device}/trigger_fs_error").write_text("test")
    prometheus.await_alert("VoldfsDiskFaulty", **labels)


def killed_client_fires(cluster, prometheus):
    def mounts():
        return set(re.findall(r"@voldfs/mount/(\d+)", Path("/proc/net/unix").read_text()))

    before = mounts()
    os.listdir(Mount(cluster.work, cluster, cluster.build, "auto").path)
    await_value("new mounts", lambda: len(mounts() - before), 1)
    os.kill(int((mounts() - before).pop()), signal.SIGKILL)
    prometheus.await_alert("VoldfsClientExpired", volume="vol")
    prometheus.await_alert("VoldfsMountBroken", directory=str(cluster.work / "new-local"), state="dead")


def stuck_and_failing_calls_fire(cluster, prometheus):
    """The mount loses one brick, which all servers still reach."""
    labels = {"volume": "vol", "directory": str(cluster.mount.path)}
    name = cluster.name_on_each_brick("", "stuck")[-1]
    with cluster.client_cut_from(cluster.last), subprocess.Popen(["touch", cluster.mount.path / name]):
        prometheus.await_alert("VoldfsMountStuck", **labels)
        cluster.change("volume", "set", "vol", "client.on-brick-down", "error")
        prometheus.await_alert("VoldfsMountFailing", **labels)
    cluster.change("volume", "reset", "vol", "client.on-brick-down")


def cut_off_node_is_noticed(cluster, prometheus):
    cut = cluster.faults / "cut" / cluster.last.address
    cut.parent.mkdir(parents=True, exist_ok=True)
    cut.touch()
    prometheus.await_alert("VoldfsNodeUnreachable", "pending", host=cluster.last.address)
    cut.unlink()


def killed_node_fires_once(cluster, prometheus):
    node = cluster.last
    cluster.kill(node)
    prometheus.await_alert("VoldfsNodeDown", host=node.address)
    prometheus.await_alert("VoldfsScrapeFailed", instance=f"{node.address}:24107")
    for name in ("VoldfsBrickDown", "VoldfsMountDisconnected"):
        prometheus.await_alert(name, volume="vol", host=node.address, path=str(node.brick))
    firing = prometheus.query('ALERTS{alertname=~".*(Down|QuorumLost)",alertstate="firing"}')
    expect("alerts", sorted(each["alertname"] for each in firing), ["VoldfsBrickDown", "VoldfsNodeDown"])


def lost_majority_fires(cluster, prometheus):
    cluster.kill(cluster.second)
    prometheus.await_alert("VoldfsQuorumLost")


def all_other_alerts_fire_in_rule_tests(_cluster, prometheus):
    run("promtool", "test", "rules", RULE_TESTS)
    tested = prometheus.fired | set(re.findall(r'alertname="(\w+)"', RULE_TESTS.read_text()))
    rules = {rule["name"]: rule["health"] for group in prometheus.api("rules")["groups"] for rule in group["rules"]}
    expect("the rules that have fired", rules, dict.fromkeys(tested, "ok"))
    summaries = [alert["annotations"]["summary"] for alert in prometheus.api("alerts")["alerts"]]
    expect("summaries that lack a label", [text for text in summaries if re.search(r"<error| [ .:]", text)], [])


main(Prometheus,
     healthy_cluster_raises_no_alert,
     dead_webhook_fires,
     every_query_of_grafana_has_data,
     snapshots_on_a_full_or_damaged_disk_are_noticed,
     stuck_and_failing_calls_fire,
     uncommitted_removal_is_noticed,
     full_and_failed_disk_is_noticed,
     killed_client_fires,
     cut_off_node_is_noticed,
     killed_node_fires_once,
     lost_majority_fires,
     all_other_alerts_fire_in_rule_tests)
