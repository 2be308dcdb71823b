"""What voldctl dashboard serves, and to whom."""

import json
import re
from urllib.parse import urlsplit

from fixture import DEAD_WEBHOOK, PASSWORD, await_value, fetch, main
from harness.checks import expect, run


def status(url, volume=""):
    return json.loads(fetch(f"{url}status.json?volume={volume}")[2])


def listed(url, part, key):
    return (status(url)[part]["value"] or {}).get(key, [])


def await_states(cluster, url, nodes, bricks):
    await_value("nodes", lambda: {node["name"]: node["state"] for node in listed(url, "overview", "nodes")},
                {node.address: state for node, state in zip(cluster.nodes, nodes)})
    await_value("bricks", lambda: {brick["path"]: brick["state"] for brick in listed(url, "overview", "bricks")},
                {str(node.brick): state for node, state in zip(cluster.nodes, bricks)})


def start(cluster):
    cluster.change("webhook", "add", DEAD_WEBHOOK)
    return cluster.dashboard()[1]


def only_reads_with_the_token_are_answered(_cluster, url):
    origin, token = re.fullmatch(r"(http://127\.0\.0\.1:\d+)/([0-9a-f]{32})/", url).groups()
    for path in ("/", "/status.json", f"/{token[:-1]}/", f"/{token}0/", f"/{'0' * 32}/status.json"):
        expect(path, fetch(origin + path)[0], 403)
    for method in ("POST", "PUT", "DELETE"):
        expect(method, fetch(url + "status.json", method)[0], 405)
    expect("an unknown file", fetch(url + "absent.js")[0], 404)
    expect("the URL without its last slash", fetch(url[:-1])[0], 200)
    listening = run("ss", "-Hltn", f"sport = {urlsplit(url).port}").split()[3::5]
    expect("where it listens", listening, [urlsplit(url).netloc])


def page_has_all_its_files_in_the_program(_cluster, url):
    names = [""]
    for name in names:
        code, headers, text = fetch(url + name)
        expect(name, (code, headers["Content-Security-Policy"].split(";")[0]), (200, "default-src 'self'"))
        names += set(re.findall(r"""(?: src="| href="| from '\./)([^"']+)""", text)) - set(names)
    expect("files that were not reached", {"chart.min.js", "style.css", "table.js"} - set(names), set())


def wrong_start_is_refused(cluster, url):
    refusal = cluster.first.ask("dashboard", f"--port={urlsplit(url).port}", statuses=(1,))
    expect("a used port", "in use" in refusal["error"], True)
    for port in ("65536", "-1", "http"):
        cluster.first.ctl("dashboard", f"--port={port}", statuses=(2,))
    nowhere = [f"--{kind}-dir={cluster.work}/nowhere" for kind in ("state", "conf", "run")]
    run(cluster.build.bin / "voldctl", *nowhere, "dashboard", statuses=(1,))


def healthy_cluster_is_shown_without_secrets(cluster, url):
    await_states(cluster, url, ["up"] * 3, ["up"] * 3)
    await_value("an event", lambda: "volume.started" in json.dumps(status(url)["events"]), True)
    secrets = (PASSWORD, cluster.secret.read_text().strip(), cluster.first.ask("peer", "token")["token"])
    expect("secrets", [secret for secret in secrets if secret in json.dumps(status(url))], [])


def slow_daemon_of_this_or_another_node_is_awaited(cluster, _url):
    delay = cluster.faults / "slow/status.begin"
    delay.parent.mkdir(parents=True, exist_ok=True)
    delay.write_text("1000")
    for process, url in (cluster.dashboard(), cluster.dashboard(f"--remote-host={cluster.second.address}")):
        await_states(cluster, url, ["up"] * 3, ["up"] * 3)
        process.terminate()
    delay.unlink()


def killed_node_is_shown_and_examined(cluster, url):
    cluster.kill(cluster.last)
    await_states(cluster, url, ["up", "up", "down"], ["up", "up", "down"])
    await_value("doctor", lambda: f"Server {cluster.last.address}" in str(listed(url, "doctor", "findings")), True)


def bricks_and_rates_need_no_voldmgmt(cluster, url):
    cluster.kill_management()
    late_url = cluster.dashboard()[1]
    expect("the token is used again", urlsplit(late_url).path == urlsplit(url).path, False)
    with cluster.traffic():
        for each in (url, late_url):
            await_states(cluster, each, ["unknown"] * 3, ["up", "up", "down"])
            await_value("the state's age", lambda: "last changed" in listed(each, "overview", "note"), True)
            await_value("writes",
                        lambda: any(sample["written_bytes_per_s"] for sample in status(each, "vol")["history"]), True)
    await_value("events are kept, with the error", lambda: all(status(url)["events"].values()), True)
    expect("the history of an unknown volume", status(url, "absent")["history"], [])


main(start,
     only_reads_with_the_token_are_answered,
     page_has_all_its_files_in_the_program,
     wrong_start_is_refused,
     healthy_cluster_is_shown_without_secrets,
     slow_daemon_of_this_or_another_node_is_awaited,
     killed_node_is_shown_and_examined,
     bricks_and_rates_need_no_voldmgmt)
