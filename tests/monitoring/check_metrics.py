"""Each node's /metrics tells the health of the whole cluster, by name."""

import json
import os
import re
import signal

from fixture import DEAD_WEBHOOK, PASSWORD, await_value, main
from harness.checks import expect
from upgrade.interfaces import http_get


def scrape(node, query=""):
    return http_get(str(node.directory / "run/voldmgmt.socket"), "/metrics" + query)


def series(node, name, *keys):
    """Returns the values of a family, by the values of the labels `keys`."""
    found = {}
    for text, value in re.findall(rf"^voldfs_{name}(\{{.*\}})? (\S+)$", scrape(node), re.MULTILINE):
        labels = {key: json.loads(quoted) for key, quoted in re.findall(r'(\w+)=("(?:[^"\\]|\\.)*")', text)}
        found[tuple(labels[key] for key in keys)] = float(value)
    return found


def await_health(cluster, node, peers, bricks):
    await_value("peer_up", lambda: series(node, "cluster_peer_up", "host"),
                {(each.address,): up for each, up in zip(cluster.nodes, peers)})
    await_value("brick_up", lambda: series(node, "cluster_brick_up", "volume", "host", "path"),
                {("vol", each.address, str(each.brick)): up for each, up in zip(cluster.nodes, bricks)})


def healthy_cluster_is_reported_by_every_node(cluster, first):
    for node in cluster.nodes:
        await_health(cluster, node, [1, 1, 1], [1, 1, 1])
    disk = os.statvfs(cluster.work)
    await_value("the sizes", lambda: list(series(first, "cluster_brick_size_bytes", "host").values()),
                [disk.f_blocks * disk.f_frsize] * 3)
    await_value("the bricks' ids", lambda: set(series(first, "brick_free_bytes", "brick")),
                set(series(first, "cluster_brick_info", "brick")))


def node_series_count_only_its_own_bricks(_cluster, first):
    counts = re.compile(r"\nvoldfs_mgmt_bricks(?:_online)? (.*)")
    for query in ("", "?scope=node"):
        await_value("bricks", lambda: counts.findall(scrape(first, query)), ["1"] * 2)
    expect("cluster series in the node's scope", "voldfs_cluster_" in scrape(first, "?scope=node"), False)


def stopped_volume_has_no_brick_that_is_down(cluster, first):
    cluster.change("volume", "create", "idle", f"{first.address}:{cluster.work}/idle", "force")
    await_value("started", lambda: series(first, "cluster_volume_started", "volume"), {("idle",): 0, ("vol",): 1})
    await_health(cluster, first, [1, 1, 1], [1, 1, 1])


def failed_webhook_is_counted_without_its_secret(cluster, first):
    def has_failed():
        counts = (series(node, "mgmt_webhook_failures_total", "webhook") for node in cluster.nodes)
        return any(count.get(("127.0.0.1:1",)) for count in counts)

    cluster.change("webhook", "add", DEAD_WEBHOOK)
    cluster.change("volume", "delete", "idle")
    await_value("a failure is counted", has_failed, True)
    expect("secrets in the metrics", re.findall(f"{PASSWORD}|/hook", scrape(first)), [])


def removal_shows_its_progress(cluster, first):
    expect("before a task", series(first, "cluster_task_awaits_commit", "volume"), {("vol",): 0})
    cluster.begin_removal()
    for name, value in (("awaits_commit", 1), ("in_progress", 0), ("moved_bytes", 4096), ("left_bytes", 0)):
        await_value(name, lambda: series(first, f"cluster_task_{name}", "volume"), {("vol",): value})


def frozen_node_is_down_and_blocks_no_scrape(cluster, first):
    cluster.signal(cluster.last, signal.SIGSTOP)
    await_health(cluster, first, [1, 1, 0], [1, 1, 0])


def brick_is_up_without_its_voldmgmt(cluster, first):
    cluster.kill(cluster.last)
    cluster.second.daemon.kill()
    await_health(cluster, first, [1, 0, 0], [1, 1, 0])
    await_value("bricks with known space", lambda: len(series(first, "cluster_brick_free_bytes", "host")), 2)


main(lambda cluster: cluster.first,
     healthy_cluster_is_reported_by_every_node,
     node_series_count_only_its_own_bricks,
     stopped_volume_has_no_brick_that_is_down,
     failed_webhook_is_counted_without_its_secret,
     removal_shows_its_progress,
     frozen_node_is_down_and_blocks_no_scrape,
     brick_is_up_without_its_voldmgmt)
