"""Snapshots show in the status, the dashboard and the metrics, and their schedule runs without any voldmgmt."""

import json
import re

from fixture import await_value, fetch, main
from harness.checks import expect
from upgrade.interfaces import http_get

ANY_STATUS = (0, 1, 3)  # the machine's own disk may be nearly full


def health(node):
    return node.ask("status", statuses=ANY_STATUS)["volumes"][0].get("snapshots", {})


def gauges(node):
    text = http_get(str(node.directory / "run/voldmgmt.socket"), "/metrics")
    return {name: int(value) for name, value in re.findall(r'\nvoldfs_cluster_(snap\w+){volume="vol"} (\d+)', text)}


def names(node):
    return set(re.findall(r"auto_GMT-[\d.-]+|manual", node.ctl("snapshot", "list", "vol", statuses=ANY_STATUS)))


def volume_without_snapshots_shows_none(_cluster, first):
    expect("the status and the gauges", (health(first), gauges(first)), ({}, {}))


def age_and_room_show_everywhere(cluster, first):
    path, size = cluster.mount.path / "file", 1 << 20
    path.write_bytes(b"x" * size)
    cluster.change("snapshot", "create", "manual", "vol", "no-timestamp")
    path.unlink()
    await_value("the room", lambda: health(first).get("bytes", 0) >= size, True)
    found = gauges(first)
    expect(str(found), (found["snapshots"], found["snapshot_kept_bytes"] >= size, found["snapshot_age_seconds"] < 300),
           (1, True, True))
    text = first.ctl("status", statuses=ANY_STATUS)
    expect(text, bool(re.search(r"\nvol +1 +0:0\d:\d\d ago +1\.\dMB +\d+ +off\n", text)), True)

    def counts():
        overview = json.loads(fetch(url + "status.json")[2])["overview"]["value"] or {"volumes": []}
        return [volume.get("snapshots", {}).get("count") for volume in overview["volumes"]]

    process, url = cluster.dashboard()
    await_value("the dashboard", counts, [1])
    process.kill()


def schedule_and_retention_need_no_management(cluster, first):
    cluster.change("snapshot", "config", "vol", "keep", "2x2s")
    await_value("a scheduled snapshot", lambda: len(names(first)) > 1, True)
    cluster.kill_management()
    earlier = names(first)
    await_value("those that are left, and all", lambda: ((now := names(first)) & earlier, len(now)), ({"manual"}, 3))
    expect("the schedule", health(first)["schedule"], "2x2s")


main(lambda cluster: cluster.first,
     volume_without_snapshots_shows_none,
     age_and_room_show_everywhere,
     schedule_and_retention_need_no_management)
