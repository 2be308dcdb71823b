"""Servers or their management are dead, and the secret changes."""

import functools
import os

import host
from claim import CREATE, DELETE, EXPAND, GIB, MIB, PUBLISH, SHORT_S, STAGE, VALIDATE, Claim, at_once, capability, sized
from harness.checks import eventually, expect


def test_without_management(site):
    used, unused, doomed = (Claim(site, **sized(MIB)).create() for _ in range(3))
    used.mount()
    new = Claim(site)
    with site.without_management(site.servers):
        for plugin in (site.controller, site.node):
            plugin.restart()
        at_once(functools.partial(new.expect, CREATE, "UNAVAILABLE", "voldmgmt", timeout=2 * SHORT_S),
                functools.partial(used.expect, EXPAND, "UNAVAILABLE", "voldmgmt", timeout=2 * SHORT_S, **sized(GIB)),
                functools.partial(used.expect, VALIDATE, "UNAVAILABLE", timeout=SHORT_S,
                                  secrets={**site.secrets, "secret": "5" * 64}))  # only voldmgmt can call it wrong
        for method in (CREATE, EXPAND, VALIDATE):
            used.call(method)
        used.crash()
        for claim in (used, unused):
            claim.mount()
            expect("too much", host.error_of(host.write_synced, claim.target() / "file", bytes(2 * MIB)), "EDQUOT")
        doomed.call(DELETE)
        expect("whether the deleted claim exists", doomed.directory.exists(), False)
    new.retry(CREATE)
    used.retry(EXPAND, **sized(GIB))
    limits = site.limits()
    expect("the limits", [limits[f"/claims/{claim.name}"] for claim in (new, used)], [GIB, GIB])


def test_without_a_majority_of_management(site):
    claim = Claim(site)
    with site.without_management(site.servers[1:]):
        eventually(lambda: claim.expect(CREATE, "UNAVAILABLE", "majority", timeout=10 * SHORT_S), within_s=30)
    claim.retry(CREATE)
    expect("the limit", site.limits()[f"/claims/{claim.name}"], GIB)


def test_the_first_server_is_dead(site):
    used, new = Claim(site).create().mount(), Claim(site)
    with open(used.target() / "file", "wb", buffering=0) as file, site.without(site.servers[:1]):
        file.write(b"written")
        os.fsync(file.fileno())
        site.controller.restart()
        for method in (CREATE, STAGE, PUBLISH):
            new.retry(method)
        new.retry(EXPAND, **sized(2 * GIB))
        eventually(lambda: expect("the size", host.size_of(new.target()), 2 * GIB))
        new.unmount()
        new.retry(DELETE)
        expect("whether the deleted claim exists", new.directory.exists(), False)
    expect("the file", (used.directory / "file").read_text(), "written")


def test_bricks_that_are_down_block_no_call(site):
    used, crashed, leaving = (Claim(site).create().mount() for _ in range(3))
    unused = {method: Claim(site).create() for method in (CREATE, DELETE, EXPAND, VALIDATE, STAGE)}
    unused[CREATE] = Claim(site)
    daemon = used.daemon()
    with site.without(site.servers):
        eventually(lambda: expect("whether it is abnormal", used.is_abnormal(), True))
        crashed.crash()
        site.node.restart()
        at_once(*(functools.partial(claim.expect, method, "UNAVAILABLE", timeout=SHORT_S, **fields)
                  for method, claim in [*unused.items(), (PUBLISH, crashed)]
                  for fields in [sized(2 * GIB) if method == EXPAND else {}]),
                functools.partial(used.expect, PUBLISH, "OK|UNAVAILABLE", pod="b", timeout=SHORT_S,
                                  volume_capability=capability(volume_mount_group="2000")),
                leaving.unmount)
        used.call(PUBLISH)
        expect("the daemon, and the crashed target", (used.daemon(), crashed.states("a")), (daemon, ["dead"]))
    for method, claim in [*unused.items(), (PUBLISH, crashed)]:
        claim.retry(method)
    expect("the mounts", [host.state_of(unused[STAGE].staging), *crashed.states("a")], ["live", "live"])
    eventually(lambda: expect("whether it is abnormal", used.is_abnormal(), False))


def test_pending_pods_do_not_hold_the_claims_lock_in_turn(site):
    claim = Claim(site).create().mount()
    with site.without(site.servers):
        eventually(lambda: expect("whether it is abnormal", claim.is_abnormal(), True))
        claim.expect(PUBLISH, "UNAVAILABLE", pod="first", timeout=SHORT_S)
        # If each looked the directory up, the later ones would give up with ABORTED while they wait for the lock.
        at_once(*(functools.partial(claim.expect, PUBLISH, "UNAVAILABLE", pod=f"next-{number}", timeout=10 * SHORT_S)
                  for number in range(8)))
    claim.retry(PUBLISH, "first")


def test_one_of_two_plain_bricks_is_down(site):
    """Either brick may hold a claim. Delete may succeed only if the one that is down has nothing of it."""
    secrets = site.add_plain_volume("plain")
    site.volume("set", "plain", "csi.claims-directory", "/claims")
    site.volume("quota", "plain", "enable")
    used = Claim(site, secrets=secrets).create().mount()
    kept, codes = {used.name}, set()

    def on_disks():
        return {path.name for path in site.work.glob("plain-node?/claims/*")}

    for server in site.servers[1:]:
        new, doomed = Claim(site, secrets=secrets), Claim(site, secrets=secrets).create().mount()
        for number in range(10):
            (doomed.target() / str(number)).touch()
        doomed.unmount()
        with site.without([server]):
            (code, _), *_ = at_once(functools.partial(doomed.outcome, DELETE, timeout=SHORT_S),
                                    functools.partial(new.expect, CREATE, "UNAVAILABLE", timeout=SHORT_S),
                                    functools.partial(used.expect, VALIDATE, "OK|UNAVAILABLE", timeout=SHORT_S))
            expect("whether a claim that is said to be gone is on a disk", code == "OK" and doomed.name in on_disks(),
                   False)
            codes.add(code)
            eventually(lambda: expect("whether it is abnormal", used.is_abnormal(), True))
        site.await_online("plain")
        doomed.retry(DELETE)
        new.retry(CREATE)
        kept.add(new.name)
        expect("the claims on the disks", on_disks(), kept)
    expect("final errors of Delete", codes - {"OK", "UNAVAILABLE", "DEADLINE_EXCEEDED"}, set())


def test_a_rotated_secret(site):
    claim = Claim(site).create().mount()
    old, daemon = site.secrets, claim.daemon()
    with open(claim.target() / "file", "wb", buffering=0) as file:
        site.volume("rotate-secret", "vol", "--period=1h")
        site.secrets = site.secrets_of("vol")
        site.cluster.secret.write_text(site.secrets["secret"])
        Claim(site, secrets=old).create()  # both count during the period
        claim.call(PUBLISH)
        site.volume("rotate-secret", "vol", "finish")
        eventually(lambda: claim.expect(VALIDATE, "UNAUTHENTICATED", secrets=old))
        file.write(b"written")
        os.fsync(file.fileno())
    expect("the daemon", claim.daemon(), daemon)
    claim.crash()
    claim.call(PUBLISH, secrets=None)
    expect("the file", (claim.target() / "file").read_text(), "written")
    Claim(site).create().call(DELETE)
