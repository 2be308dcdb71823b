"""A mistake or a full disk gets a sentence that says what to do, and nothing is lost."""

import os

from harness.checks import eventually, expect, run
from mirror.promotion import expect_promoted
from mirror.sites import KIB, MIB, MakeSites, Shape, Site, Sites
from mirror.trees import describe, expect_copy


def expect_create_refused(sites: Sites, key: object, *wanted: str, address: str = "") -> None:
    """The volume must stay as it was, and writable."""
    copy = sites.copy
    before, options = describe(copy.root), copy.node.volumes()["copy"]["map"].get("options")
    copy.expect_refusal(("mirror", "create", "copy", address or sites.source.address, f"--key={key}"), *wanted)
    expect_copy("the volume after the refusal", copy.root, before)
    expect("its options", copy.node.volumes()["copy"]["map"].get("options"), options)
    expect("the mirrors after the refusal", copy.overview().get("mirrors", []), [])
    (copy.root / "probe").touch()
    (copy.root / "probe").unlink()


def refusals(make: MakeSites) -> None:
    sites = make()
    source, copy = sites.source, sites.copy
    sites.write("file", 100 * KIB)
    expect_create_refused(sites, sites.key, "snapshot")
    first = sites.take()
    expect_create_refused(sites, source.keep_secret("wrong", "5" * 64 + "\n"), "key")
    expect_create_refused(sites, source.keep_secret("garbled", "no key\n"), "key")
    expect_create_refused(sites, sites.work / "missing", "missing")
    expect_create_refused(sites, source.add_key("full"), "key", "snapshots")
    expect_create_refused(sites, source.secret, "key", "snapshots")
    expect_create_refused(sites, sites.key, "other", address=f"{source.host.address}:/other")
    (copy.root / "precious").write_text("The volume is not empty.")
    expect_create_refused(sites, sites.key, "empty|files", "force")
    for verb in ("start", "stop", "verify", "promote"):
        copy.expect_refusal(("mirror", verb, "copy"), "mirror")

    former = describe(copy.root)
    sites.create("force")
    copy.expect_refusal(("mirror", "promote", "copy"), "no complete copy", "delete")
    sites.round(first, lambda: copy.mirror("start"))
    expect_copy("the snapshot of the former files", copy.former_files(), former)

    # A revoked key ends the rounds. With a new one they go on where they were.
    source.ask("volume", "key", "vol", "revoke", "offsite")
    sites.write("later", KIB)
    name = sites.take()
    # The revocation closes the connection, and only the next attempt to connect is told why.
    copy.await_status("the mirror blames its key", lambda mirror: "key" in mirror["error"], within_s=30)
    copy.await_error("key", "revoked")
    sites.expect_mirrored(first)
    expect("the source's mirrors", source.overview()["followers"], [])
    sites.key = source.add_key("second", "snapshots")
    sites.create()
    sites.round(name, lambda: copy.mirror("start"))
    copy.await_status("the error has gone", lambda mirror: not mirror["error"])


def leave_space(site: Site, bytes_left: int) -> None:
    """Does what another program on the server might do."""
    usage = os.statvfs(site.disk)
    with open(site.disk / "ballast", "ab") as file:
        os.posix_fallocate(file.fileno(), file.tell(), usage.f_bavail * usage.f_bsize - bytes_left)


def full_mirror(make: MakeSites) -> None:
    sites = make(copy=Shape(gib=1))
    copy = sites.copy
    sites.write("old", 8 * MIB)
    sites.write("removed", 2 * MIB)
    sites.start()
    sites.write("small", KIB)
    sites.round()

    def overflow() -> str:
        """The round has overwritten and removed files before it runs out of space."""
        leave_space(copy, 40 * MIB)
        sites.write("old", 8 * MIB)
        (sites.source.root / "removed").rename(sites.source.root / "large")
        sites.write("large", 64 * MIB)
        sites.write("removed", 2 * MIB)
        snapshots, name = copy.snapshots(), sites.take()
        copy.await_error("full|space")
        eventually(lambda: expect("the exit status of status", copy.attempt("status").returncode, 1))
        expect("the snapshots that have given way", set(snapshots) - set(copy.snapshots()), set())
        for each in snapshots:
            sites.expect_snapshot(each)
        return name

    name = overflow()
    sites.round(name, (copy.disk / "ballast").unlink)
    copy.await_status("the error has gone", lambda mirror: not mirror["error"])

    (sites.source.root / "large").unlink()
    sites.round(name := sites.take())
    overflow()
    sites.source.cut_link()
    done = copy.attempt("mirror", "promote", "copy")
    if done.returncode != 0:  # The restore may need space. The promotion must then say so, and work afterwards.
        copy.expect_refusal(("mirror", "promote", "copy"), "full|space")
        (copy.disk / "ballast").unlink()
        eventually(lambda: copy.mirror("promote"), poll_s=1)
    expect_promoted(sites, name)
    sites.expect_all_snapshots()


def full_first_copy(make: MakeSites, size: int = 200 * MIB) -> None:
    """Removing the oversized file at the source helps, even if the next walk is stuck before it gets to that file."""
    sites = make(copy=Shape(gib=1))
    copy = sites.copy
    large = sites.write("z/y/x/w/large", size)
    sites.take()
    sites.create()
    leave_space(copy, 80 * MIB)
    copy.mirror("start")
    copy.await_error("full|space")
    large.unlink()
    sites.write("a", 16 * MIB)
    sites.round()


def full_at_snapshot(make: MakeSites) -> None:
    """This file just fits, because root may use the file system's reserve. The snapshot does not."""
    full_first_copy(make, 96 * MIB)


def protected_file(make: MakeSites) -> None:
    """The volume has an append-only file from the time before it became a mirror."""
    sites = make()
    copy = sites.copy
    sites.write("log", KIB)
    (copy.root / "log").write_text("former")
    run("chattr", "+a", copy.root / "log")
    name = sites.take()
    sites.create("force")
    copy.mirror("start")
    copy.await_error("/log", "chattr -ia")
    sites.round(name, lambda: run("chattr", "-ia", copy.root / "log"))


def ended_schedule(make: MakeSites) -> None:
    """`create` must not let snapshots expire that the administrator wants to keep."""
    sites = make()
    sites.write("file", KIB)
    sites.start()
    options = sites.copy.node.volumes()["copy"]["map"]["options"]
    sites.create(keep=None)
    sites.copy.mirror("promote")
    sites.create("force", keep=None)
    expect("the options", sites.copy.node.volumes()["copy"]["map"]["options"], options)


def earlier_backup(make: MakeSites) -> None:
    """A mirror stays one when the cluster's state is restored from a time before it was created."""
    sites = make()
    sites.write("file", KIB)
    sites.copy.node.ctl("backup", sites.work / "backup.json")
    sites.start()
    options = sites.copy.node.volumes()["copy"]["map"]["options"]
    sites.copy.node.ctl("restore", sites.work / "backup.json")
    expect("the options", sites.copy.node.volumes()["copy"]["map"]["options"], options)
    sites.write("later", KIB)
    sites.round()


CHECKS = (refusals, full_mirror, full_first_copy, full_at_snapshot, protected_file, ended_schedule, earlier_backup)
