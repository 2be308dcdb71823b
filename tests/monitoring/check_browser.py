"""The dashboard's page shows a real cluster and its faults. Screenshots are left in BUILD/screenshots."""

import re

from browser import Browser
from fixture import MARKUP, await_value, main
from harness.checks import expect, run

BRICKS = 100


class Page(Browser):
    def __init__(self, cluster):
        super().__init__(cluster.work / "chromium", cluster.build.bin.parent / "screenshots")
        self.server, self.url = cluster.dashboard()
        self.driver.get(self.url)


def healthy_cluster_has_plots_clients_and_events(cluster, page):
    drawn = "Object.values(Chart.instances).flatMap((chart) => chart.data.datasets)" \
            ".map((line) => line.data.filter((point) => point.y > 0).length > 2)"
    with cluster.traffic():
        page.await_count("#nodes .node.good", 3)
        page.await_text("#volumes", "3 / 3")
        await_value("lines with data", lambda: page.evaluate(drawn), [True] * 4)
        page.await_text("#clients", "iB/s")
        page.await_text("#events", "volume.start")
        page.screenshot("light")


def mirror_is_shown_at_both_ends(cluster, page):
    """One cluster is both sites here."""
    for name in ("home", "copy"):
        cluster.add_volume(name, (cluster.first, cluster.work / name))
    key = cluster.work / "key"
    key.write_text(cluster.first.ctl("volume", "key", "home", "add", "offsite", "snapshots"))
    cluster.change("snapshot", "create", "first", "home", "no-timestamp")
    cluster.change("mirror", "create", "copy", f"{cluster.first.address}:/home", f"--key={key}")
    page.await_text("#mirrors", "copyStoppedfrom home")
    cluster.change("mirror", "start", "copy")
    page.await_text("#mirrors", "copyFollowingfrom homefirst")
    page.await_text("#mirrors", "homeFollowingto offsitefirst")
    page.screenshot("mirror")
    for name in ("copy", "home"):
        cluster.change("volume", "stop", name)
        cluster.change("volume", "delete", name)
    await_value("whether the section is hidden", lambda: page.find("#mirror-section").is_displayed(), False)


def task_shows_its_progress(cluster, page):
    cluster.begin_removal()
    page.await_text("#tasks", "1 file and 4 KiB moved · waiting for commit")
    page.await_text("#bricks", "leaving")


def theme_follows_the_system_and_the_button(_cluster, page):
    def is_dark():
        return int(re.search(r"\d+", page.evaluate("getComputedStyle(document.body).backgroundColor"))[0]) < 128

    expect("dark at first", is_dark(), False)
    page.prefer("dark")
    await_value("dark", is_dark, True)
    page.screenshot("dark")
    page.find("#theme").click()
    expect("dark after a click", is_dark(), False)


def shared_disk_counts_once(_cluster, page):
    places = [("a", "/dev/sda"), ("a", "/dev/sda"), ("b", "/dev/sda"), ("a", "tmpfs"), ("a", "tmpfs")]
    bricks = [{"id": str(number), "host": host, "device": device, "state": "up", "total_bytes": 10, "free_bytes": 1}
              for number, (host, device) in enumerate(places)]
    space = page.evaluate("import(arguments[0]).then((m) => m.spaceOf(arguments[1]))", page.url + "health.js", bricks)
    expect("the space", space, {"total_bytes": 40, "free_bytes": 4})


def job_shows_its_progress(_cluster, page):
    job = {"volume": "vol", "kind": "scrub", "brick": "a:/b", "progress": "42%, 0:01:00 left", "done": 0.425}
    text = page.evaluate("import(arguments[0]).then((m) => m.jobEntry(arguments[1]).textContent)",
                         page.url + "cards.js", job)
    expect("the entry", text, "vol: scruba:/b42%42%, 0:01:00 left")


def names_stay_text(cluster, page):
    cluster.change("volume", "set", "vol", "user.note", MARKUP)
    page.await_text("#bricks", MARKUP)
    page.await_text("#events", "<img src=x")
    page.await_count("main img", 0)


def hundred_bricks_fit_and_can_be_searched(cluster, page):
    memory = cluster.work / "memory"  # where bricks set no reserve aside
    run("mount", "--mkdir", "-t", "tmpfs", "tmpfs", memory)
    bricks = [(cluster.nodes[number % 2], memory / f"disk{number}") for number in range(BRICKS - 3)]
    for first in range(0, len(bricks), 20):
        cluster.add_volume(f"big{first}", *bricks[first:first + 20])
    page.await_text("#summary", f"{BRICKS} / {BRICKS}")
    page.await_count(".square", BRICKS)
    page.await_count("#bricks tbody tr", BRICKS)
    for name, width in (("narrow", 420), ("hundred-bricks", 1280)):
        page.screenshot(name, width)
        await_value("the page fits", lambda: page.evaluate("document.documentElement.scrollWidth <= innerWidth"), True)
    page.find("#filter").send_keys("big /DISK9")
    page.await_count("#bricks tbody tr", 8)
    for first in ("/disk90", "/disk95"):
        page.find("#bricks th button").click()
        page.await_text("#bricks tbody tr:first-child", first)
    page.driver.refresh()
    page.await_text("#volume", "big")
    page.find("#volume [value=vol]").click()
    page.await_count(".square", 3)
    page.find("#volume option").click()


def killed_node_comes_first(cluster, page):
    cluster.kill(cluster.last)
    page.await_text("title", "1 node down")
    page.await_text("#health", "1 brick down")
    page.await_text(".node.bad:first-child", cluster.last.address)
    page.await_text("#bricks tbody tr:first-child", MARKUP + "down")
    page.await_text("#volumes tbody tr:first-child", "down")
    page.await_text("#doctor", f"Server {cluster.last.address}")
    page.await_text("#events", "peer.silent")
    page.screenshot("node-killed")


def page_works_without_any_voldmgmt(cluster, page):
    cluster.kill_management()
    page.driver.refresh()
    page.await_text("#health", "No voldmgmt")
    page.await_text("#notices", "last changed")
    page.await_text("#summary", f"{BRICKS - 1} / {BRICKS}")
    page.await_text("#doctor", "voldmgmt is not running")
    page.screenshot("no-voldmgmt")


def nothing_was_loaded_from_elsewhere_or_has_failed(_cluster, page):
    loaded = page.evaluate("performance.getEntriesByType('resource').map((entry) => entry.name)")
    expect("where files came from", {name[:len(page.url)] for name in loaded}, {page.url})
    expect("the console", page.driver.get_log("browser"), [])


def page_is_out_of_date_without_its_server(_cluster, page):
    page.server.terminate()
    page.await_text("#health", "Out of date")
    page.await_text("#notices", "voldctl dashboard does not respond")
    page.await_count("#bricks tbody tr", BRICKS)
    page.screenshot("out-of-date")
    page.driver.quit()


main(Page,
     healthy_cluster_has_plots_clients_and_events,
     mirror_is_shown_at_both_ends,
     task_shows_its_progress,
     theme_follows_the_system_and_the_button,
     shared_disk_counts_once,
     job_shows_its_progress,
     names_stay_text,
     hundred_bricks_fit_and_can_be_searched,
     killed_node_comes_first,
     page_works_without_any_voldmgmt,
     nothing_was_loaded_from_elsewhere_or_has_failed,
     page_is_out_of_date_without_its_server)
