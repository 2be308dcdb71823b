"""Stage, Publish, their reverses and the statistics, as the host sees them."""

import functools
import os
import shutil
import stat

import host
from claim import CREATE, DELETE, GIB, MIB, PUBLISH, STAGE, STATS, UNPUBLISH, UNSTAGE, Claim, at_once, capability
from csi_site import AS_NOBODY
from harness.checks import eventually, expect, run


def flags_of(path):
    return host.layers(path)[-1].flags & {"ro", "rw", "nosuid", "nodev", "noexec"}


def group_and_mode(path):
    found = path.stat()
    return found.st_gid, stat.S_IMODE(found.st_mode)


def test_pods_share_one_daemon_and_see_only_their_claim(site):
    claim, other = Claim(site).create().mount("a", "b"), Claim(site).create().mount("a")
    (claim.target("a") / "file").write_text("shared")
    run(*AS_NOBODY, "touch", claim.target("b") / "nobody's")
    expect("the other pod", (claim.target("b") / "file").read_text(), "shared")
    expect("the volume", sorted(os.listdir(claim.directory)), ["file", "nobody's"])
    expect("another claim", os.listdir(other.target()), [])
    eventually(lambda: expect("the number of daemons", len(host.daemons(site.kubelet)), 2))
    for path in (claim.staging, claim.target("a"), claim.target("b")):
        expect(f"the flags of {path}", flags_of(path), {"rw", "nosuid", "nodev"})
    claim.expect(UNSTAGE, "FAILED_PRECONDITION")
    claim.call(UNPUBLISH, "a")
    expect("the targets", claim.states("a", "b"), ["absent", "live"])


def test_static_volumes(site):
    odd = "old/a b,c=\"d\"\\e:ü'"
    (site.root / odd).mkdir(parents=True)
    for volume_id, path in ((f"{site.volume_id}/", ""), ("vol/", ""), ("vol/old", "old"), (f"vol/{odd}", odd)):
        claim = Claim(site, volume_id=volume_id).mount()
        (claim.target() / claim.name).write_text(volume_id)
        expect("the file", (site.root / path / claim.name).read_text(), volume_id)
        expect("whether it is abnormal", claim.is_abnormal(), False)
    (site.root / "old/file").touch()
    (site.root / "old/link").symlink_to("..")
    for path in ("old/none", "none/none"):
        Claim(site, volume_id=f"vol/{path}").expect(STAGE, "NOT_FOUND")
    for path in ("old/file", "old/link"):
        Claim(site, volume_id=f"vol/{path}").expect(STAGE, "NOT_FOUND|FAILED_PRECONDITION")


def test_read_only(site):
    claim = Claim(site).create().mount("writer")
    (claim.target("writer") / "file").write_text("read")
    ways = {"flag": {"readonly": True}, "option": {"volume_capability": capability(mount_flags=["ro"])},
            "mode": {"volume_capability": capability("MULTI_NODE_READER_ONLY")},
            "both": {"readonly": True, "volume_capability": capability(mount_flags=["rw"])}}
    for pod, fields in ways.items():
        for _ in range(2):
            claim.call(PUBLISH, pod, **fields)
        target = claim.target(pod)
        expect(f"read-only by {pod}", (flags_of(target), host.error_of((target / "new").touch),
                                       (target / "file").read_text()), ({"ro", "nosuid", "nodev"}, "EROFS", "read"))
    (claim.target("writer") / "new").touch()


def test_a_mode_for_writers_counts_also_if_it_is_not_the_first(site):
    """kubelet passes only the first mode, and the attributes that CreateVolume has returned."""
    reader = capability("MULTI_NODE_READER_ONLY")
    for others, error, warnings in (([capability()], "ok", 0), ([], "EROFS", 1)):
        claim, before = Claim(site, volume_capability=reader), site.node.log.read_text().count("published_read_only")
        context = claim.call(CREATE, volume_capabilities=[reader, *others])["volume"]["volume_context"]
        claim.call(STAGE, volume_context=context)
        claim.call(PUBLISH, "a", volume_context=context)
        claim.call(PUBLISH, "b", volume_context=context, readonly=True)
        expect("a write by each pod", [host.error_of((claim.target(pod) / "new").touch) for pod in "ab"],
               [error, "EROFS"])
        expect("new warnings", site.node.log.read_text().count("published_read_only") - before, warnings)
    claim.expect(PUBLISH, "INVALID_ARGUMENT", "writable", "c", volume_context={"writable": "yes"})


def test_a_writer_can_write_where_a_reader_has_staged(site):
    for has_crashed in (False, True):
        claim = Claim(site, volume_capability=capability(mount_flags=["ro"])).create().mount("reader")
        if has_crashed:
            claim.crash()
        claim.call(PUBLISH, "writer", volume_capability=capability())
        (claim.target("writer") / "file").write_text("written")
        claim.mount("reader", "later")
        for pod in ("reader", "later"):
            file = claim.target(pod) / "file"
            expect(f"a read and a write by {pod}", (file.read_text(), host.error_of(file.write_text, "")),
                   ("written", "EROFS"))


def test_a_restarted_writer_can_write_where_a_reader_has_staged(site):
    """The record says `ro` if the plugin has lost its folder and the reader calls first, or if 0.4.0 has written it."""
    reader = capability(mount_flags=["ro"])
    for changed_options in (capability(), reader):
        claim = Claim(site, volume_capability=reader).create().mount("reader")
        claim.call(PUBLISH, "writer", volume_capability=capability())
        shutil.rmtree(site.state / "claims")
        claim.call(PUBLISH, "reader")
        claim.call(PUBLISH, "writer", volume_capability=capability())
        host.kill(*host.daemons(claim.staging))
        eventually(lambda: expect("the writer's mount", claim.states("writer"), ["dead"]))
        claim.retry(PUBLISH, "writer", volume_capability=changed_options)
        claim.call(PUBLISH, "reader")
        expect("a write by each pod",
               [host.error_of((claim.target(pod) / "new").touch) for pod in ("writer", "reader")], ["ok", "EROFS"])
        claim.unmount()


def test_mount_options(site):
    options = ["noexec", "transport=tcp,connections=3", "acl"]
    claim = Claim(site, volume_capability=capability(fs_type="fuse.voldfs", mount_flags=options)).create().mount()
    for path in (claim.staging, claim.target()):
        expect(f"the flags of {path}", flags_of(path), {"rw", "nosuid", "nodev", "noexec"})
    expect("whether the daemon has the option", "connections=3" in host.options_of(claim.target()), True)


def test_access_modes(site):
    claim = Claim(site).create()
    for mode, is_shared in (("SINGLE_NODE_WRITER", False), ("SINGLE_NODE_READER_ONLY", False),
                            ("SINGLE_NODE_SINGLE_WRITER", False), ("SINGLE_NODE_MULTI_WRITER", True),
                            ("MULTI_NODE_READER_ONLY", True), ("MULTI_NODE_SINGLE_WRITER", True)):
        claim.fields["volume_capability"] = capability(mode)
        claim.mount("a", "a")
        expect(f"a write with {mode}", host.error_of((claim.target() / mode).touch),
               "EROFS" if "READER" in mode else "ok")
        claim.expect(PUBLISH, "OK" if is_shared else "FAILED_PRECONDITION", pod="b")
        expect("the targets", claim.states("a", "b"), ["live", "live" if is_shared else "absent"])
        claim.call(UNPUBLISH, "a")
        claim.call(PUBLISH, "b")
        claim.unmount()


def test_the_group_is_set_on_the_root_alone(site):
    claim = Claim(site).create()
    (claim.directory / "old").mkdir(mode=0o700)
    claim.directory.chmod(0o700)
    claim.fields["volume_capability"] = capability(volume_mount_group="2000")
    claim.call(STAGE)
    claim.call(PUBLISH, "reader", readonly=True)
    expect("the root after a reader", group_and_mode(claim.directory), (0, 0o700))
    claim.call(PUBLISH)
    expect("the root", group_and_mode(claim.directory), (2000, 0o2770))
    expect("what was there", group_and_mode(claim.directory / "old"), (0, 0o700))
    run("setpriv", "--reuid=1000", "--regid=1000", "--groups=2000", "touch", claim.target() / "new")
    expect("the group of a new file", (claim.directory / "new").stat().st_gid, 2000)
    claim.target().chmod(0o700)  # as a database does
    claim.call(PUBLISH)
    expect("the root after a repeated call", group_and_mode(claim.directory), (2000, 0o700))
    for group in ("staff", "-1", "4294967295", "4294967296"):
        claim.expect(PUBLISH, "INVALID_ARGUMENT", "group", "b", volume_capability=capability(volume_mount_group=group))


def test_calls_out_of_order(site):
    claim = Claim(site).create()
    claim.call(UNPUBLISH)
    claim.call(UNSTAGE)
    claim.expect(PUBLISH, "FAILED_PRECONDITION")
    claim.expect(STAGE, "FAILED_PRECONDITION", "kubeletDir", staging_target_path=str(claim.staging / "none"))
    claim.call(STAGE)
    claim.expect(PUBLISH, "FAILED_PRECONDITION", staging_target_path=None)
    claim.expect(PUBLISH, "FAILED_PRECONDITION", staging_target_path=str(Claim(site).staging))
    claim.expect(STAGE, "INVALID_ARGUMENT", staging_target_path="relative")
    claim.expect(PUBLISH, "INVALID_ARGUMENT", target_path="relative")
    expect("the target", claim.states("a"), ["absent"])
    claim.target().mkdir()  # older kubelets make it
    claim.call(PUBLISH, secrets=None)
    expect("the target", claim.states("a"), ["live"])
    claim.call(DELETE)  # it can still be unmounted


def test_the_mounts_of_another_claim_are_left(site):
    first, second = Claim(site).create().mount(), Claim(site).create()
    (first.target() / "file").write_text("first")
    staging, target = {"staging_target_path": str(first.staging)}, {"target_path": str(first.target())}
    second.expect(STAGE, "ALREADY_EXISTS", **staging)
    second.expect(PUBLISH, "FAILED_PRECONDITION", **staging)
    for _ in ("not staged", "staged"):
        second.call(UNPUBLISH, **target)
        second.call(UNSTAGE, **staging)
        second.call(STAGE)
    second.expect(PUBLISH, "ALREADY_EXISTS", **target)
    second.expect(STATS, "NOT_FOUND", volume_path=str(first.target()))
    expect("the first claim", [(path / "file").read_text() for path in (first.staging, first.target())], ["first"] * 2)
    expect("the second claim", host.state_of(second.staging), "live")


def test_unpublish_removes_no_file_of_the_node(site):
    claim = Claim(site).create()
    claim.target().mkdir(parents=True)
    (claim.target() / "file").write_text("kept")
    claim.expect(UNPUBLISH, "INTERNAL", "not empty")
    expect("the file", (claim.target() / "file").read_text(), "kept")


def test_long_and_odd_paths(site):
    """Kubelet's folder may also be reached through a link."""
    real, link = site.kubelet / ("long " * 40) / "a,b\\c", site.kubelet / "link"
    (real / "staging").mkdir(parents=True)
    link.symlink_to(real)
    for top in (real, link):
        claim = Claim(site, staging_target_path=f"{top}/staging/", target_path=f"{top}/target",
                      volume_path=f"{top}/target").create().mount().mount()
        expect("the mounts", [layer.path for layer in host.mounts_below(real)], [real / "staging", real / "target"])
        expect("whether it is abnormal", claim.is_abnormal(), False)
        claim.unmount()
        expect("what is left", (host.mounts_below(real), os.listdir(real)), ([], ["staging"]))


def test_statistics(site):
    claim = Claim(site).create().mount()
    host.write_synced(claim.target() / "file", b"x" * 3 * MIB)
    used = {"unit": "BYTES", "total": GIB, "used": 3 * MIB, "available": GIB - 3 * MIB}
    eventually(lambda: expect("the usage", claim.call(STATS)["usage"], [used]))
    expect("the usage at the staging path", claim.call(STATS, volume_path=str(claim.staging))["usage"], [used])
    expect("whether it is abnormal", claim.is_abnormal(), False)
    site.volume("quota", "vol", "limit-objects", f"/claims/{claim.name}", "100")
    inodes = {"unit": "INODES", "total": 100, "used": 2, "available": 98}
    eventually(lambda: expect("the usage", claim.call(STATS)["usage"], [used, inodes]))
    for path in ("some/path", site.kubelet, claim.target("b"), site.root):
        claim.expect(STATS, "NOT_FOUND", volume_path=str(path))
    claim.expect(STATS, "NOT_FOUND", volume_id="no-such-claim", volume_path="some/path")
    claim.call(UNPUBLISH)
    claim.expect(STATS, "NOT_FOUND")


def test_each_call_twice_at_once(site):
    claims = [Claim(site).create() for _ in range(3)]
    for method, mounts in ((STAGE, 1), (PUBLISH, 3), (STATS, 3), (UNPUBLISH, 1), (UNSTAGE, 0)):
        at_once(*(functools.partial(claim.call, method, pod) for claim in claims for pod in "aabb"))
        expect(f"the mounts after {method}", len(host.mounts_below(site.kubelet)), mounts * len(claims))
        eventually(lambda: expect("the daemons", len(host.daemons(site.kubelet)), len(claims) if mounts else 0))
    single = Claim(site, volume_capability=capability("SINGLE_NODE_SINGLE_WRITER")).create()
    single.call(STAGE)
    outcomes = at_once(*(functools.partial(single.outcome, PUBLISH, pod) for pod in "ab"))
    expect("two pods at once", sorted(code for code, _ in outcomes), ["FAILED_PRECONDITION", "OK"])
