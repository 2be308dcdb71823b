"""Which directory an id names: after that directory was replaced, with a suffix, and in a snapshot."""

import os
import shutil

import host
from check_crashes import bind_subpath, never_bare
from claim import DELETE, EXPAND, PUBLISH, SHORT_S, STAGE, UNPUBLISH, VALIDATE, Claim, capability
from harness.checks import eventually, expect, run
from harness.mounts import kernel_version

MOUNTS_BENEATH_FROM = (6, 5)
READER = {"volume_capability": capability("MULTI_NODE_READER_ONLY")}


def make(site, path, text):
    directory = site.root / path
    directory.mkdir(parents=True, exist_ok=True)
    host.write_synced(directory / "file", text.encode())
    return directory


def seen_by(claim, *pods):
    return [(claim.target(pod) / "file").read_text() for pod in pods or "a"]


def snapshot(site, *words):
    site.servers[0].ctl("snapshot", *words)


def await_stale(path):
    eventually(lambda: expect(f"a look at {path}", host.error_of(os.stat, path), "ESTALE"))


def await_daemons(claim, count):
    eventually(lambda: expect("the number of daemons", len(host.daemons(claim.staging)), count))


def test_a_new_pod_gets_the_new_directory_and_an_old_one_keeps_its_files(site):
    for top, path, options in (("www", "www", []), ("parent", "parent/www", ["enable-ino32"])):
        make(site, path, "old")
        claim = Claim(site, volume_id=f"vol/{path}", volume_capability=capability(mount_flags=options)).mount("old")
        daemon = claim.daemon()
        claim.mount("old", "other")
        expect("the daemon while nothing has changed, and whether the lookups are logged",
               (claim.daemon(), "[voldcsi] [info] primary_found" in site.node.log.read_text()), (daemon, False))
        claim.call(UNPUBLISH, "other")
        with open(claim.target("old") / "log", "wb", buffering=0) as log, never_bare(claim.target("old")):
            (site.root / top).rename(site.root / f"{top}.old")
            claim.expect(PUBLISH, "NOT_FOUND", pod="new")
            claim.call(PUBLISH, "old")
            make(site, path, "new")
            claim.call(PUBLISH, "new", secrets=None)
            expect("the pods' files", seen_by(claim, "old", "new"), ["old", "new"])
            claim.call(PUBLISH, "old")
            expect("what a restarted container gets", seen_by(claim, "old"), ["new"])
            log.write(b"written")
            os.fsync(log.fileno())
            await_daemons(claim, 2)
        expect("the open file", (site.root / path.replace(top, f"{top}.old") / "log").read_text(), "written")
        await_daemons(claim, 1 if kernel_version() >= MOUNTS_BENEATH_FROM else 2)
        claim.call(UNPUBLISH, "old")
        await_daemons(claim, 1)


def test_a_new_directory_gets_the_group_of_a_restarted_pod(site):
    directory = make(site, "grouped", "old")
    claim = Claim(site, volume_id="vol/grouped", volume_capability=capability(volume_mount_group="2000")).mount()
    os.chown(directory, -1, 3000)
    claim.crash()
    claim.call(PUBLISH)
    expect("the group of the same directory after a crash", claim.target().stat().st_gid, 3000)
    directory.rename(site.root / "grouped.old")
    make(site, "grouped", "new")
    claim.call(PUBLISH)
    found = claim.target().stat()
    expect("the new directory", (seen_by(claim), found.st_gid, found.st_mode & 0o2070), (["new"], 2000, 0o2070))


def test_a_restarted_pod_gets_a_volume_that_was_made_again(site):
    claim = Claim(site, volume_id="again/", secrets=site.add_plain_volume("again")).mount()
    host.write_synced(claim.target() / "file", b"old")
    for verb in ("stop", "delete"):
        site.volume(verb, "again")
    eventually(lambda: expect("whether it is abnormal", claim.is_abnormal(), True))
    claim.fields["secrets"] = site.add_plain_volume("again", "-second")
    claim.call(PUBLISH)
    expect("the files of the new volume", os.listdir(claim.target()), [])


def test_a_snapshot_is_replaced_before_its_first_pod(site):
    make(site, "daily", "first")
    snapshot(site, "create", "daily", "vol", "no-timestamp")
    claim = Claim(site, volume_id="vol@daily/daily", **READER)
    claim.call(STAGE)
    make(site, "daily", "second")
    snapshot(site, "delete", "daily")
    snapshot(site, "create", "daily", "vol", "no-timestamp")
    claim.call(PUBLISH)
    expect("the file", seen_by(claim), ["second"])


def test_a_crash_is_noticed_while_the_old_daemon_runs(site):
    directory = make(site, "twice", "old")
    claim = Claim(site, volume_id="vol/twice").mount("old")
    old = claim.daemon()
    directory.rename(site.root / "twice.old")
    make(site, "twice", "new")
    claim.call(PUBLISH, "new")
    await_daemons(claim, 2)
    host.kill(*set(host.daemons(claim.staging)) - {old})
    eventually(lambda: expect("the staging path", host.state_of(claim.staging), "bare"))
    expect("the old pod's file", seen_by(claim, "old"), ["old"])


def test_a_restored_directory_reaches_the_pods_and_their_subpaths(site):
    claim = Claim(site).create()
    make(site, claim.directory / "sub", "below")
    make(site, claim.directory, "kept")
    place = bind_subpath(claim.mount(), "a", "app", 0, "sub")
    snapshot(site, "create", "before", "vol", "no-timestamp")
    for removed, stale in ((claim.directory / "sub", place), (claim.directory, claim.target())):
        shutil.rmtree(removed)
        await_stale(stale)
        snapshot(site, "restore", "before", f"/{removed.relative_to(site.root)}")
        claim.call(PUBLISH)
        expect("the files", [*seen_by(claim), (place / "file").read_text()], ["kept", "below"])
        expect("whether it is abnormal", claim.is_abnormal(), False)
    run("umount", "--no-canonicalize", place)


def test_a_removed_directory_leaves_no_stale_staging_path(site):
    """A restarted kubelet would fail on that, and never call."""
    directory = make(site, "removed", "old")
    claim = Claim(site, volume_id="vol/removed").mount()
    shutil.rmtree(directory)
    eventually(lambda: expect("the staging path", host.state_of(claim.staging), "bare"))
    expect("whether it is abnormal", claim.is_abnormal(), True)
    claim.expect(PUBLISH, "UNAVAILABLE", "removed")
    claim.expect(PUBLISH, "NOT_FOUND|UNAVAILABLE", "removed", pod="b")
    expect("whether the old and the new target are mounted", [bool(host.layers(claim.target(pod))) for pod in "ab"],
           [True, False])
    make(site, "removed", "new")
    claim.mount("a", "b")
    expect("the files", seen_by(claim, "a", "b"), ["new", "new"])


def test_a_suffix_gives_a_directory_another_id(site):
    directory = make(site, "shared", "shared")
    reader = Claim(site, volume_id="vol/shared", volume_capability=capability(mount_flags=["ro"])).mount()
    writer, root = (Claim(site, volume_id=text).mount() for text in ("vol/shared#2", "vol/#team-b"))
    (writer.target() / "file").write_text("written")
    expect("the file", [*seen_by(reader), (root.target() / "shared/file").read_text()], ["written"] * 2)
    expect("whether it is valid, and abnormal", ("confirmed" in writer.call(VALIDATE), writer.is_abnormal()),
           (True, False))
    make(site, "shared#2", "made later")
    writer.crash()
    writer.call(PUBLISH)
    expect("the file after a crash", seen_by(writer), ["written"])
    for path in ("none#2", "shared#", "shared#a b", "shared/#2", "shared/..#2", "shared#3/sub"):
        Claim(site, volume_id=f"vol/{path}").expect(STAGE, "NOT_FOUND")
    owner = Claim(site).create()
    owner.call(DELETE, volume_id=f"{owner.fields['volume_id']}#2")
    expect("whether the directories exist", (owner.directory.exists(), directory.exists()), (True, True))


def test_marks_in_a_directorys_name_keep_their_meaning(site):
    for path in ("issue", "issue#7", "issue@monday", "issue#7/in@side"):
        make(site, path, path)
    claims = {path: Claim(site, volume_id=f"vol/{path}").mount()
              for path in ("issue#7", "issue@monday", "issue#7/in@side")}
    expect("the files", [seen_by(claim)[0] for claim in claims.values()], list(claims))
    expect("the file with a further suffix", seen_by(Claim(site, volume_id="vol/issue#7#2").mount()), ["issue#7"])
    (site.root / "issue#7").rename(site.root / "issue.away")
    claims["issue#7"].expect(PUBLISH, "NOT_FOUND", pod="b")


def test_a_snapshot_is_mounted_for_readers(site):
    live = Claim(site).create()
    make(site, live.directory, "monday")
    snapshot(site, "create", "monday", "vol", "no-timestamp")
    make(site, live.directory, "tuesday")
    path = f"claims/{live.name}"
    claim = Claim(site, volume_id=f"vol@monday/{path}", **READER).mount()
    expect("the file, a write, and whether it is abnormal",
           (seen_by(claim), host.error_of((claim.target() / "new").touch), claim.is_abnormal()),
           (["monday"], "EROFS", False))
    claim.expect(PUBLISH, "FAILED_PRECONDITION", "ReadOnlyMany", "b", volume_capability=capability())
    daemon = claim.daemon()
    claim.call(PUBLISH, "b", volume_capability=capability(), readonly=True)
    expect("the daemon", claim.daemon(), daemon)
    expect("whether it is confirmed for readers, and for writers",
           ["confirmed" in claim.call(VALIDATE, volume_capabilities=[each])
            for each in (READER["volume_capability"], capability())], [True, False])
    root = Claim(site, volume_id=f"{site.volume_id}@monday/#2", **READER).mount()
    expect("the file from the root", (root.target() / path / "file").read_text(), "monday")
    for method in (DELETE, EXPAND):
        claim.expect(method, "INVALID_ARGUMENT", "snapshot")
    for text, code in ((f"vol@never/{path}", "NOT_FOUND"), ("vol@monday/none", "NOT_FOUND"),
                       (f"vol@monday/{path}/file", "FAILED_PRECONDITION"), ("vol@/", "INVALID_ARGUMENT"),
                       ("vol@a,suid/", "INVALID_ARGUMENT"), ("@monday/", "INVALID_ARGUMENT")):
        live.expect(STAGE, code, volume_id=text, **READER)
    claim.crash()
    claim.call(PUBLISH)
    expect("the file after a crash", seen_by(claim), ["monday"])
    snapshot(site, "delete", "monday")
    snapshot(site, "create", "monday", "vol", "no-timestamp")
    claim.call(PUBLISH, "c")
    expect("the file in a new snapshot of that name", seen_by(claim, "c"), ["tuesday"])


def test_a_new_pod_starts_while_the_secrets_only_server_is_dead(site):
    make(site, "alone", "kept")
    secrets = {**site.secrets, "source": f"{site.servers[2].address}:/vol"}
    claim = Claim(site, volume_id="vol/alone", secrets=secrets).mount()
    with site.without(site.servers[2:]):
        claim.retry(PUBLISH, "b", timeout=10 * SHORT_S)
        second = Claim(site, volume_id="vol/alone#2", secrets=secrets)
        for method in (STAGE, PUBLISH):
            second.retry(method, timeout=10 * SHORT_S)
        expect("the file", seen_by(claim, "b") + seen_by(second), ["kept"] * 2)
