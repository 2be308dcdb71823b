"""What docs/quotas.md promises, as users and administrators meet it."""

import argparse
import json
import os
import subprocess
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from harness.builds import Build
from harness.checks import eventually, expect, run
from harness.cluster import terminate
from quota_site import BLOCK, MIB, Site, error_of, in_sandbox, pid_of, walked_usage
from upgrade.interfaces import http_get

NAMES = 16  # enough to reach every brick
ODD = 'odd "<b>&\\\n\x1b{0} é'


def fill(top: Path, prefix: str, size: int) -> int:
    """Makes files until the quota refuses. Returns how many."""
    for number in range(10_000):
        if (error := error_of((top / f"{prefix}{number}").write_bytes, bytes(size))) != "ok":
            break
    expect("the error at the limit", error, "EDQUOT")
    return number


def expect_refusal(site: Site, cause: str, *words: str) -> None:
    def is_refused() -> None:  # a brick that answers late is another cause
        error = site.node.ask("volume", "quota", "vol", *words, statuses=(1, 2))["error"]
        expect(f"{cause!r} in {error!r}", cause in error, True)

    eventually(is_refused)


def files_that_were_open_before_are_counted(site: Site) -> None:
    expect_refusal(site, "Quotas are off", "limit-usage", "/", "1GB")
    expect("files of quotas", [brick for brick in site.bricks if (brick / ".voldfs/quotas").exists()], [])
    local = site.mount("local", transport="auto")
    (local / "early").mkdir()
    with open(local / "early/file", "wb", buffering=0) as file:
        eventually(lambda: site.quota("enable"))
        site.limited("early", "1MB")
        file.write(bytes(100_000))
    site.expect_exact("early")
    expect("a local write", error_of((local / "early/more").write_bytes, bytes(2 * MIB)), "EDQUOT")


def existing_tree_is_counted_and_followed(site: Site) -> None:
    top = site.root / "home/ada"
    for number in range(NAMES):
        (top / f"d{number}/below").mkdir(parents=True)
        (top / f"d{number}/file").write_bytes(bytes(1000 * number))
        (top / f"d{number}/below/link").hardlink_to(top / "d0/file")
    (top / "symlink").symlink_to("d0")
    os.mkfifo(top / "fifo")
    os.truncate(top / "d1/file", 50 * MIB + 1)
    run("chattr", "+i", top / "d2/file")
    try:
        ctime = top.stat().st_ctime_ns
        site.limited("home/ada", "1.5 GiB")
        expect("the immutable file", error_of((top / "d2/file").unlink), "EPERM")
    finally:
        run("chattr", "-i", top / "d2/file")
    below = site.mount("subdirectory", "/home/ada")
    expect("the directory's ctime", below.stat().st_ctime_ns, ctime)
    for path in (top / "d3/below", top / "d3/file", below):
        eventually(lambda: expect(f"df {path}", run("df", "-B1", "--output=size,used", path).split()[2:],
                                  [str(1536 * MIB), str(walked_usage(top)[0])]))
    top.rename(site.root / "home/lovelace")
    (site.root / "home").rename(site.root / "users")
    eventually(lambda: expect("paths", [each["path"] for each in site.quota("list")["quotas"]],
                              ["/early", "/users/lovelace"]))
    site.expect_exact("users/lovelace")


def wrong_commands_change_nothing(site: Site) -> None:
    before = site.node.volumes()
    for path, cause in [("/none", "does not exist"), ("/.voldfs", "does not exist"), ("/early/file", "not a directory"),
                        ("/users/lovelace/symlink", "not a directory"), ("users", "does not start with"),
                        ("/users/..", "contains"), ("/" + "x" * 300, "too long"), ("id:1", "not the id")]:
        expect_refusal(site, cause, "limit-usage", path, "1GB")
    expect_refusal(site, "comma", "limit-usage", "/early", "1,5GB")
    expect_refusal(site, "no such limit", "remove-objects", "/early")
    site.enforce("limit-usage", "//early/./", "1", "MiB")
    expect("the state", site.node.volumes(), before)


def full_quota_refuses_only_growth(site: Site) -> None:
    top = site.limited("full", "1MB")
    file = os.open(top / "file", os.O_RDWR | os.O_CREAT)
    os.write(file, bytes(MIB))
    site.enforce("limit-usage", "/full", "512KB")
    for call, *arguments in [(os.write, file, b"x"), (os.mkdir, top / "new"),
                             (os.posix_fallocate, file, MIB, 1), (os.copy_file_range, file, file, 1, 0, MIB),
                             (os.symlink, "x", top / "new"), (os.mkfifo, top / "new"), (Path.touch, top / "new")]:
        def is_refused() -> None:  # on a busy machine another brick may hear late of the file
            error = error_of(call, *arguments)
            run("rm", "-rf", top / "new")
            expect(call.__name__, error, "EDQUOT")

        eventually(is_refused)
    expect("the size", os.fstat(file).st_size, MIB)
    run("fallocate", "--keep-size", "--length=9M", top / "file", statuses=(1,))
    os.pwrite(file, b"y" * MIB, 0)
    os.ftruncate(file, MIB - BLOCK)
    (top / "file").rename(top / "renamed")
    (top / "renamed").unlink()
    site.expect_exact("full", [file])
    os.close(file)
    site.expect_exact("full")
    eventually(lambda: expect("the freed room", error_of((top / "again").write_bytes, bytes(MIB // 2)), "ok"))


def gathered_writes_are_never_lost_silently(site: Site) -> None:
    def write_after_the_room_has_gone() -> None:
        with open(top / "gathered", "wb", buffering=0) as file:
            site.enforce("limit-usage", "/roomy", "4KB")
            file.write(bytes(2 * BLOCK))

    top = site.limited("roomy", "1GB")
    expect("write or close", error_of(write_after_the_room_has_gone), "EDQUOT")
    site.enforce("limit-usage", "/roomy", "1GB")
    site.expect_exact("roomy")


def writers_overshoot_no_more_than_promised(site: Site) -> None:
    limit, size, writers = 8 * MIB, 16 * BLOCK, 4
    top = site.limited("race", str(limit))
    with ThreadPoolExecutor(writers) as pool:
        list(pool.map(lambda writer: fill(top, f"{writer}-", size), range(writers)))
    site.expect_exact("race")
    over = walked_usage(top)[0] - limit
    # A brick that a busy machine has kept from answering counts as down, and then nothing is promised.
    if not any("quota_peer_late" in log.read_text() for log in site.node.directory.rglob("*.log")):
        expect(f"{over} bytes beyond the limit are as promised", -size < over < limit // 16 + writers * size, True)


def objects_are_limited(site: Site) -> None:
    top = site.limited("few", "1GB")
    site.enforce("limit-objects", "/few", "10", "50%")
    fill(top, "", 0)
    eventually(lambda: expect("df -i", (os.statvfs(top).f_files, os.statvfs(top).f_ffree), (10, 0)))
    eventually(lambda: expect("full", site.quota("list-objects")["quotas"][0]["objects"]["hard_exceeded"], True))
    site.enforce("remove-objects", "/few")
    (top / "more").touch()


def expect_crossings(site: Site, root: Path, name: str) -> None:
    """The quota of `name` has room for 1 MB, and is empty."""
    inside, outside = root / name, root / f"{name}-outside"
    for number in range(NAMES):
        small, large, there = outside / f"d{number}/small", outside / f"large{number}", inside / f"n{number}"
        small.parent.mkdir(parents=True)
        small.write_bytes(bytes(2 * BLOCK))
        large.write_bytes(bytes(MIB + 1))
        expect("what does not fit", [error_of(call, large, there) for call in (os.rename, os.link)], ["EDQUOT"] * 2)
        large.unlink()
        os.link(small, there)  # as sftp renames
        small.unlink()
        there.rename(small)
        small.parent.rename(there)
        if number % 2:
            (there / "small").rename(outside / f"small{number}")
        if number % 4 == 2:
            there.rename(small.parent)
    site.expect_exact(name)


def names_cross_borders(site: Site) -> None:
    top, outside = site.limited("inside", "1MB"), site.root / "inside-outside"
    expect_crossings(site, site.root, "inside")
    (outside / "d2/large").write_bytes(bytes(2 * MIB))
    (outside / "d2").rename(top / "tree")
    site.expect_exact("inside")
    for number in range(NAMES):
        def is_refused() -> None:  # another brick may hear late of the tree
            error = error_of((outside / "d6").rename, top / f"more{number}")
            error_of((top / f"more{number}").rename, outside / "d6")
            expect("a directory into a full quota", error, "EDQUOT")

        eventually(is_refused)
    for number in range(NAMES):
        (top / "tree/small").rename(top / f"within{number}")
        (top / f"within{number}").rename(top / "tree/small")
    (top / "tree").rename(outside / "d2")
    site.expect_exact("inside")


def file_with_several_names_counts_once(site: Site) -> None:
    def expect_files(*counts: int) -> None:
        eventually(lambda: expect("files", [site.usage(name)[1] - 1 for name in ("one", "two")], list(counts)))

    one, two, backup = site.limited("one", "1GB"), site.limited("two", "1GB"), site.root / "backup"
    backup.mkdir()
    for number in range(NAMES):
        (one / f"f{number}").write_bytes(b"x")
        for other in (one / f"again{number}", backup / f"a{number}", backup / f"b{number}", two / f"f{number}"):
            other.hardlink_to(one / f"f{number}")
    expect_files(NAMES, 0)
    run("rm", *one.glob("f*"))
    expect_files(NAMES, 0)
    run("rm", *one.glob("again*"))
    expect_files(0, NAMES)
    run("rm", *two.glob("f*"))
    expect_files(0, 0)
    site.enforce("limit-usage", "/two", "1MB")
    for name in ("first", "second"):
        (one / name).touch()
        (two / name).hardlink_to(one / name)
    (one / "first").write_bytes(bytes(2 * MIB))
    (one / "first").unlink()
    eventually(lambda: expect("filling the next", error_of((one / "second").write_bytes, bytes(2 * MIB)), "EDQUOT"))


def quotas_nest(site: Site) -> None:
    def expect_all_exact(*names: str) -> None:
        for name in names:
            site.expect_exact(name)

    ada, lab = site.limited("physics/lab/ada", "1MB"), site.root / "physics/lab"
    site.limited("physics", "2MB")
    (ada / "directory").mkdir()
    (ada / "spare").write_bytes(bytes(50 * BLOCK))
    fill(ada, "own", 25 * BLOCK)
    expect("room beside the inner quota", fill(lab, "shared", 25 * BLOCK) >= 8, True)
    (ada / "spare").rename(lab / "spare")
    fill(lab, "rest", BLOCK)
    site.limited("physics/lab", "1GB")
    expect("df", (os.statvfs(lab).f_blocks * BLOCK, os.statvfs(lab).f_bavail < 25), (1024 * MIB, True))
    for number in range(NAMES):
        (ada / "own0").rename(lab / f"out{number}")  # enters no quota
        (lab / f"out{number}").rename(ada / "own0")
        (ada / "directory").rename(lab / f"out{number}")
        (lab / f"out{number}").rename(ada / "directory")
    expect_all_exact("physics", "physics/lab", "physics/lab/ada")
    site.enforce("remove", "/physics/lab")
    expect_all_exact("physics", "physics/lab/ada")
    ctime = (ada / "own1").stat().st_ctime_ns
    lab.rename(site.limited("chemistry", "1GB") / "lab")
    expect_all_exact("physics", "chemistry", "chemistry/lab/ada")
    expect("the ctime in a moved quota", (site.root / "chemistry/lab/ada/own1").stat().st_ctime_ns, ctime)
    site.change("stop")
    site.change("start")
    eventually(lambda: expect("a write", error_of((site.root / "chemistry/lab/ada/own1").write_bytes, b"x"), "ok"))
    expect_all_exact("physics", "chemistry", "chemistry/lab/ada")


def holes_do_not_count(site: Site) -> None:
    def write_until_refused(step: int, grows_first: bool) -> int:
        for offset in range(0, 64 * MIB, step):
            if grows_first:
                os.ftruncate(file, offset + step)
            if (error := error_of(os.pwrite, file, b"x" * step, offset)) != "ok":
                break
        expect("the error at the limit", error, "EDQUOT")
        site.expect_exact("thin")
        return offset

    top = site.limited("thin", "8MB")
    file = os.open(top / "image", os.O_RDWR | os.O_CREAT)
    os.ftruncate(file, 1 << 40)
    site.expect_exact("thin")
    expect("allocating it", error_of(os.posix_fallocate, file, 0, 9 * MIB), "EDQUOT")
    expect("what fits", 7 * MIB <= write_until_refused(16 * BLOCK, False) <= 8 * MIB, True)
    os.pwrite(file, b"y" * MIB, MIB)
    run("fallocate", "--punch-hole", "--offset=0", "--length=5M", top / "image")
    site.expect_exact("thin")
    os.pwrite(file, b"z" * MIB, 2 << 40)
    site.expect_exact("thin")
    os.ftruncate(file, 0)
    expect("what fits in small steps", write_until_refused(16 * BLOCK, True), 8 * MIB)
    os.setxattr(file, "user.slack", bytes(3000))  # a block that hides a hole from st_blocks
    for grows_by, skips in ((BLOCK, 0), (MIB - 2 * BLOCK, MIB)):
        os.ftruncate(file, 8 * MIB + grows_by)
        expect("beyond the limit", error_of(os.pwrite, file, bytes(BLOCK), 8 * MIB + skips), "EDQUOT")
    os.close(file)


def root_quota_holds_the_others(site: Site) -> None:
    site.limited("", "1MB")
    expect("in a quota with room", error_of((site.root / "roomy/new").touch), "EDQUOT")
    site.enforce("remove", "/")


def soft_limit_shows_everywhere(site: Site) -> None:
    def shows(what: str, text: str, *parts: str) -> None:
        expect(f"{parts} in {what}", any(all(part in line for part in parts) for line in text.splitlines()), True)

    (site.limited(ODD, "100KB") / "file").write_bytes(bytes(90 * 1024))
    node = site.node
    eventually(lambda: shows("events", node.ctl("events"), "quota.soft-limit-exceeded", "/odd"))
    eventually(lambda: shows("doctor", node.ctl("doctor", statuses=(0, 1, 3)), "soft limits", "\\x0a\\x1b"))
    eventually(lambda: shows("list", node.ctl("volume", "quota", "vol", "list"), "\\x0a\\x1b", "above soft limit"))
    eventually(lambda: shows("metrics", http_get(str(node.directory / "run/voldmgmt.socket"), "/metrics"),
                             'voldfs_cluster_quota_used_bytes{volume="vol",path="/odd \\"<b>', "} 94208"))
    expect("control characters in events", "\x1b" in node.ctl("events"), False)
    places = [f"--{kind}-dir={node.directory / kind}" for kind in ("state", "conf", "run")]
    dashboard = subprocess.Popen([site.build.bin / "voldctl", *places, "dashboard", "--json"], stdout=subprocess.PIPE)
    url = json.loads(dashboard.stdout.readline())["url"] + "status.json"
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    eventually(lambda: shows("the dashboard", str(json.load(direct.open(url))["quotas"]), "/odd", "94208"))
    dashboard.kill()
    run("rm", "-r", site.root / ODD)
    eventually(lambda: expect("a removed directory", "odd" in node.ctl("volume", "quota", "vol", "list"), False))


def older_programs_are_held(site: Site, old: Build, name: str) -> None:
    site.limited(name, "1MB")
    root = site.mount(name, transport="auto", build=old)
    expect_crossings(site, root, name)
    fill(root / name, "file", 100_000)
    site.expect_exact(name)


def everything_works_without_management(site: Site) -> None:
    top = site.limited("alone", "1MB")
    site.node.daemon.kill()
    site.node.daemon.wait()
    fill(top, "file", 100_000)
    site.expect_exact("alone")
    used = walked_usage(site.root / "race")[0]
    terminate(pid_of(site.bricks[0]))
    eventually(lambda: expect("the usage is still known with a dead brick",
                              used in [each["bytes"]["used"] for each in site.quota("list")["quotas"]], True))
    site.node.start(site.build)
    site.node.await_daemon()
    site.expect_exact("alone")


def disabling_ends_all_limits(site: Site) -> None:
    site.quota("disable")
    eventually(lambda: expect("a write", error_of((site.root / "alone/large").write_bytes, bytes(2 * MIB)), "ok"))
    eventually(lambda: site.quota("enable"))
    expect("limits", site.quota("list")["quotas"], [])
    site.limited("alone", "1GB")
    site.quota("recount")
    site.limited("", "1TB")
    site.change("stop")
    eventually(lambda: run(site.build.bin / "voldcheck", *["--compare"] * (options.replica > 1), *site.bricks))


def main(work: Path) -> None:
    count = 3 if options.replica == 1 else 2 * options.replica
    site = Site(work, Build.at("new", options.build), [work / f"b{each}" for each in range(count)], options.replica)
    for step in (files_that_were_open_before_are_counted, existing_tree_is_counted_and_followed,
                 wrong_commands_change_nothing, full_quota_refuses_only_growth, gathered_writes_are_never_lost_silently,
                 writers_overshoot_no_more_than_promised, objects_are_limited, names_cross_borders,
                 file_with_several_names_counts_once, quotas_nest, holes_do_not_count,
                 root_quota_holds_the_others, soft_limit_shows_everywhere, everything_works_without_management):
        print(step.__name__)
        step(site)
    for number, old in enumerate(options.old):
        print(older_programs_are_held.__name__, old)
        older_programs_are_held(site, Build.at("old", old), f"old{number}")
    disabling_ends_all_limits(site)


parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("build", type=Path)
parser.add_argument("--replica", type=int, default=1)
parser.add_argument("--old", type=Path, action="append", default=[], help="also mount with this build of a release")
options = parser.parse_args()
in_sandbox(main)
