"""Create, Expand and Validate, and the refusal of bad requests by all calls."""

import functools
import os
import stat

import host
from claim import CREATE, DELETE, EXPAND, FIELDS, GIB, MIB, PUBLISH, STAGE, STATS, UNPUBLISH, UNSTAGE, VALIDATE
from claim import Claim, at_once, capability, sized
from harness.checks import eventually, expect

MODES = ("SINGLE_NODE_WRITER", "SINGLE_NODE_READER_ONLY", "MULTI_NODE_READER_ONLY", "MULTI_NODE_SINGLE_WRITER",
         "MULTI_NODE_MULTI_WRITER", "SINGLE_NODE_SINGLE_WRITER", "SINGLE_NODE_MULTI_WRITER")
BLOCK = {"block": {}, "access_mode": {"mode": "SINGLE_NODE_WRITER"}}
OTHER_VOLUME = "0b0e3c1e-5f3b-4d0c-9a57-6c1f2f6b7a10"


def capacity(claim, **changes):
    return claim.call(CREATE, **changes)["volume"]["capacity_bytes"]


def with_capability(method, value):
    return {"volume_capabilities": [capability(), value]} if method in (CREATE, VALIDATE) else {
        "volume_capability": value}


def test_a_claim_is_a_directory_with_a_limit(site):
    claim = Claim(site, "pvc-8d1f6c1a-7c55-4c0e-8f0e-0a1b2c3d4e5f")
    claim.call(DELETE)  # also without the claims' directory
    made = claim.call(CREATE, **sized(5 * MIB), volume_capabilities=[capability(mode) for mode in MODES],
                      parameters={"csi.storage.k8s.io/pvc/name": "data"})
    expect("the claim", made["volume"],
           {"volume_id": f"{site.volume_id}/claims/{claim.name}", "capacity_bytes": 5 * MIB, "volume_context": {}})
    expect("its limit", site.limits()[f"/claims/{claim.name}"], 5 * MIB)
    for path, mode in ((claim.directory.parent, 0o700), (claim.directory, 0o777)):
        found = path.stat()
        expect(f"mode and owner of {path}", (found.st_mode, found.st_uid, found.st_gid), (stat.S_IFDIR | mode, 0, 0))


def test_the_limit_holds_when_create_returns(site):
    for _ in range(5):
        claim = Claim(site, **sized(MIB)).create()
        expect("too much", host.error_of(host.write_synced, claim.directory / "file", bytes(2 * MIB)), "EDQUOT")


def test_expand_in_use(site):
    claim = Claim(site, **sized(MIB)).create().mount()
    file = claim.target() / "file"
    expect("too much", host.error_of(host.write_synced, file, bytes(2 * MIB)), "EDQUOT")
    wanted = {"capacity_bytes": 4 * MIB, "node_expansion_required": False}
    expect("the answer", claim.call(EXPAND, **sized(4 * MIB)), wanted)
    host.write_synced(file, bytes(3 * MIB))
    expect("too much again", host.error_of(host.write_synced, file, bytes(5 * MIB)), "EDQUOT")
    eventually(lambda: expect("the size in the pod", host.size_of(claim.target()), 4 * MIB))
    expect("a smaller size", claim.call(EXPAND, **sized(2 * MIB), volume_capability=None), wanted)
    expect("the limit", site.limits()[f"/claims/{claim.name}"], 4 * MIB)


def test_expand_keeps_an_object_limit(site):
    claim = Claim(site).create()
    site.volume("quota", "vol", "limit-objects", f"/claims/{claim.name}", "100")
    claim.call(EXPAND, **sized(2 * GIB))
    (quota,) = site.volume("quota", "vol", "list", f"/claims/{claim.name}")["quotas"]
    expect("the limits", (quota["bytes"]["hard_limit"], quota["objects"]["hard_limit"]), (2 * GIB, 100))


def test_capacities(site):
    for fields, wanted in (({"capacity_range": None}, GIB), (sized(1), 1), (sized(10**9 + 1, 10**9 + 1), 10**9 + 1),
                           (sized(MIB, GIB), MIB), (sized(0, MIB), MIB), (sized(1 << 62), 1 << 62)):
        claim = Claim(site, **fields)
        expect(f"the capacity for {fields}", [capacity(claim), capacity(claim)], [wanted] * 2)
        expect("the limit", site.limits()[f"/claims/{claim.name}"], wanted)
    new, old = Claim(site), Claim(site).create()
    for claim, method in ((new, CREATE), (old, EXPAND)):
        claim.expect(method, "OUT_OF_RANGE", **sized((1 << 62) + 1))
        claim.expect(method, "INVALID_ARGUMENT", **sized(-1))
        claim.expect(method, "INVALID_ARGUMENT", **sized(GIB, -1))
        claim.expect(method, "INVALID_ARGUMENT|OUT_OF_RANGE", **sized(3 * GIB, 2 * GIB))
    expect("whether a refused claim exists", new.directory.exists(), False)
    expect("the limit after the refusals", site.limits()[f"/claims/{old.name}"], GIB)


def test_create_again_must_fit_the_existing_claim(site):
    claim = Claim(site, **sized(2 * GIB)).create()
    (claim.directory / "file").write_text("kept")
    claim.directory.chmod(0o750)
    for fields in (sized(2 * GIB, 2 * GIB), sized(GIB), sized(GIB, 3 * GIB), {"capacity_range": None}):
        expect(f"the capacity for {fields}", capacity(claim, **fields), 2 * GIB)
    for fields in (sized(3 * GIB), sized(4 * GIB, 4 * GIB), sized(GIB, GIB)):
        claim.expect(CREATE, "ALREADY_EXISTS", **fields)
    expect("limit, mode and content", (site.limits()[f"/claims/{claim.name}"], claim.directory.stat().st_mode & 0o7777,
                                       (claim.directory / "file").read_text()), (2 * GIB, 0o750, "kept"))


def test_odd_names_get_directories_of_their_own(site):
    Claim(site).create()
    before = set(os.listdir(site.root / "claims"))
    names = ["a" * 128, "a" * 127 + "b", "a" * 42, "a" * 43, "a/b", "a_b", "/", ".", "..", "../escaped", ".voldfs",
             "-o", "Name", "name", "a b\tc\nd", "a,b=\"c\"", "id:1", "größe-卷-🙂", "é", "e\u0301"]
    claims = [Claim(site, name) for name in names]
    ids = [claim.call(CREATE)["volume"]["volume_id"] for claim in claims]
    expect("the ids of a second call", [claim.call(CREATE)["volume"]["volume_id"] for claim in claims], ids)
    expect("ids that are too long", [each for each in ids if len(each.encode()) > 128], [])
    made = set(os.listdir(site.root / "claims")) - before
    expect("the ids", sorted(ids), sorted(f"{site.volume_id}/claims/{name}" for name in made))
    expect("the volume's root", os.listdir(site.root), ["claims"])
    namesake = Claim(site, ids[0].rpartition("/")[2]).create()
    expect("whether a name can take another's directory", namesake.fields["volume_id"] in ids, False)
    claims[-3].mount().unmount()
    for claim in claims:
        claim.call(DELETE)
    expect("what is left", made & set(os.listdir(site.root / "claims")), set())


def test_validate(site):
    claim = Claim(site).create()
    asked = [capability(mode, fs_type="voldfs", mount_flags=["noexec"], volume_mount_group="5") for mode in MODES]
    expect("confirmed", claim.call(VALIDATE, volume_capabilities=asked)["confirmed"]["volume_capabilities"], asked)
    for unsupported in (BLOCK, capability(fs_type="ext4")):
        answer = claim.call(VALIDATE, **with_capability(VALIDATE, unsupported))
        expect(f"the answer to {unsupported}", ("confirmed" in answer, bool(answer["message"])), (False, True))
    claim.call(DELETE)
    claim.expect(VALIDATE, "NOT_FOUND")


def test_missing_fields(site):
    """A missing field counts before an id that names nothing."""
    claim = Claim(site).create()
    for volume_id in ("no-such-claim", claim.fields["volume_id"]):
        claim.fields["volume_id"] = volume_id
        for method, fields in FIELDS.items():
            optional = {(CREATE, "capacity_range"), (EXPAND, "volume_capability"), (PUBLISH, "staging_target_path")}
            for field in fields:
                if field != "secrets" and (method, field) not in optional:
                    claim.expect(method, "INVALID_ARGUMENT", **{field: None})
        claim.expect(PUBLISH, "INVALID_ARGUMENT", volume_capability=None, staging_target_path=None)
        for method in (CREATE, STAGE, PUBLISH):
            for partial in ({"mount": {}}, {"access_mode": {"mode": MODES[0]}}, capability("UNKNOWN")):
                claim.expect(method, "INVALID_ARGUMENT", **with_capability(method, partial))


def test_what_is_not_offered_is_refused(site):
    new, old = Claim(site), Claim(site).create().mount()
    for unsupported, cause in ((BLOCK, "block"), (capability(fs_type="ext4"), "ext4")):
        new.expect(CREATE, "INVALID_ARGUMENT", cause, **with_capability(CREATE, unsupported))
        for claim, method in ((new, STAGE), (old, PUBLISH)):
            claim.expect(method, "FAILED_PRECONDITION", cause, "b", volume_capability=unsupported)
    old.expect(EXPAND, "INVALID_ARGUMENT", "block", volume_capability=BLOCK)
    for source in ({"snapshot": {"snapshot_id": "one"}}, {"volume": {"volume_id": old.fields["volume_id"]}}):
        new.expect(CREATE, "INVALID_ARGUMENT", volume_content_source=source)
    for field in ("parameters", "mutable_parameters"):
        new.expect(CREATE, "INVALID_ARGUMENT", **{field: {"replicas": "2"}})
    new.expect(CREATE, "INVALID_ARGUMENT", "replicas", parameters={"replicas": "2"})
    expect("whether a refused claim exists", new.directory.exists(), False)
    old.unmount()
    for method in (STAGE, PUBLISH):
        old.expect(method, "INVALID_ARGUMENT", "subdir", "b", volume_context={"subdir": "/"})
        old.call(method, "b", volume_context={"csi.storage.k8s.io/pod.name": "b",
                                              "storage.kubernetes.io/csiProvisionerIdentity": "1-voldfs"})


def test_bad_ids(site):
    claim = Claim(site).create()
    methods = (DELETE, EXPAND, VALIDATE, STAGE)
    for path in ("..", "claims/..", f"claims/../claims/{claim.name}", f"./claims/{claim.name}", f"claims//{claim.name}",
                 f"/claims/{claim.name}", f"claims/{claim.name}/.", f"claims/{claim.name}\0x"):
        for method in methods:
            claim.expect(method, "INVALID_ARGUMENT", volume_id=f"{site.volume_id}/{path}")
    for nothing in ("no-such-claim", site.volume_id, f"{site.volume_id}/claims/none"):
        for method in methods:
            claim.expect(method, "OK" if method == DELETE else "NOT_FOUND", volume_id=nothing)
        claim.expect(STATS, "NOT_FOUND", volume_id=nothing)
        for method in (UNPUBLISH, UNSTAGE):
            claim.expect(method, "OK|NOT_FOUND", volume_id=nothing)
    for other in (OTHER_VOLUME, "other"):
        for method in methods:
            claim.expect(method, "FAILED_PRECONDITION" if method == DELETE else "NOT_FOUND",
                         volume_id=f"{other}/claims/{claim.name}")
    expect("whether the claim exists", claim.directory.is_dir(), True)


def test_bad_secrets(site):
    claim = Claim(site).create()
    source, secret = site.secrets["source"], site.secrets["secret"]
    wrong = secret[::-1]
    site.known_secrets |= {wrong, secret[:-1]}
    methods = (CREATE, DELETE, EXPAND, VALIDATE, STAGE)
    for method in methods:
        for secrets, cause in (({}, "no secrets"), ({"secret": secret}, "source"), ({"source": source}, "secret"),
                               ({"source": source, "secret": secret[:-1]}, "secret"),
                               ({"source": source, "secret": "z" * 64}, "secret"),
                               ({"source": secret, "secret": source}, ""),
                               ({"source": str(site.cluster.map), "secret": secret}, "source"),
                               ({"source": f"{source}/claims", "secret": secret}, "source"),
                               ({**site.secrets, "port": secret}, "port"), ({**site.secrets, "port": "65536"}, "port")):
            claim.expect(method, "INVALID_ARGUMENT", cause, secrets=secrets)
    at_once(*(functools.partial(claim.expect, method, "UNAUTHENTICATED", secrets={"source": source, "secret": wrong})
              for method in methods))
    claim.call(VALIDATE, secrets={"source": source, "secret": f"{secret}\n", "port": "24108"})  # as from a file


def test_bad_mount_options(site):
    new, old = Claim(site), Claim(site).create()
    place = site.work / "named-by-an-option"
    for option in (f"secret={site.secrets['secret']}", f"map-cache={place}", f"log-file={place}", "log-file-mib=1",
                   "subdir-mount=/", "volume-name=vol", "volume-id=vol", "remount", "auto_unmount", "noallow_other",
                   "oom-score-adj=0", "suid", "dev", "no-such-option", "connections=0", "worm", "snapshot=s"):
        for flags in ([option], ["noexec", f"noatime,{option}"], [f"fuse-mountopts={option}"],
                      [f'fuse-mountopts="noatime,{option}"']):
            for claim, method in ((new, CREATE), (old, STAGE), (old, PUBLISH)):
                claim.expect(method, "INVALID_ARGUMENT", "" if "mountopts" in flags[0] else option.partition("=")[0],
                             **with_capability(method, capability(mount_flags=flags)))
    expect("what has been made", (place.exists(), new.directory.exists()), (False, False))


def test_create_names_what_the_volume_lacks(site):
    claim = Claim(site, secrets=site.add_plain_volume("new"))
    claim.expect(CREATE, "FAILED_PRECONDITION", "voldctl volume")
    site.volume("set", "new", "csi.claims-directory", "/kubernetes/claims")
    eventually(lambda: claim.expect(CREATE, "FAILED_PRECONDITION", "quota new enable"))
    site.volume("quota", "new", "enable")
    site.volume("reset", "new", "csi.claims-directory")
    eventually(lambda: claim.expect(CREATE, "FAILED_PRECONDITION", "set new csi.claims-directory"))
    site.volume("set", "new", "csi.claims-directory", "/kubernetes/claims")
    eventually(lambda: claim.expect(CREATE, "OK"))
    expect("the path", claim.fields["volume_id"].partition("/")[2], f"kubernetes/claims/{claim.name}")


def test_creates_and_expands_at_once(site):
    claims = [Claim(site) for _ in range(6)]
    at_once(*(claim.create for claim in claims * 2))
    at_once(*(functools.partial(claim.call, EXPAND, **sized(size * GIB)) for claim in claims for size in (3, 3, 2)))
    limits = site.limits()
    expect("the limits", [limits[f"/claims/{claim.name}"] for claim in claims], [3 * GIB] * len(claims))
    claim = Claim(site)
    outcomes = at_once(*(functools.partial(claim.outcome, CREATE, **sized(size, size)) for size in (GIB, 2 * GIB)))
    codes = [code for code, _ in outcomes]
    expect("two sizes at once", sorted(codes), ["ALREADY_EXISTS", "OK"])
    expect("the limit", site.limits()[f"/claims/{claim.name}"], (1 + codes.index("OK")) * GIB)
