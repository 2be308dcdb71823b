"""The driver takes over the claim that the driver of release 0.4.0 has made, and that plugin's files on the node."""

import json
import os
from pathlib import Path

import host
import released
from claim import CREATE, DELETE, EXPAND, PUBLISH, STAGE, VALIDATE, capability, sized
from harness.checks import eventually, expect
from harness.mounts import Mount
from stored import check_stored

ARCHIVE = Path(check_stored.__file__).with_name("0.4.0-quotas-claim.tar.xz")


def make_site(work, build):
    cluster, stored = check_stored.start(build, ARCHIVE, work)
    site = released.SiteOfCluster(work, build, cluster, Mount(check_stored.WORK, cluster, build, "tcp").path)
    site.stored = stored["claim"]
    return site


def stored_claim(site):
    return released.stored_claim(site, volume_id=site.stored["volume"]["volume_id"])


def restart_with_stored_files(site, boot=None):
    """`boot` replaces the boot's id in the record."""
    site.node.stop()
    for name, text in site.stored["node"].items():
        if boot and name.endswith("/record.json"):
            text = text.replace(json.loads(text)["boot"], boot)
        (site.state / name).parent.mkdir(parents=True, exist_ok=True)
        (site.state / name).touch(mode=0o600)
        (site.state / name).write_text(text)
    site.node.start()


def test_record_of_an_earlier_boot_is_removed(site):
    restart_with_stored_files(site)
    eventually(lambda: expect("the claims' folders", list(site.state.glob("claims/*")), []))


def test_record_of_this_boot_renews_the_mounts(site):
    """No mount can be stored. So this driver makes the same mounts, and then gets the release's files for them."""
    claim = stored_claim(site)
    released.publish(claim)
    restart_with_stored_files(site, Path("/proc/sys/kernel/random/boot_id").read_text().strip())
    expect("the number of the claims' folders", len(list(site.state.glob("claims/*"))), 1)
    with site.without_kubelet():
        claim.expect(STAGE, "ALREADY_EXISTS", volume_capability=capability())
        claim.expect(PUBLISH, "ALREADY_EXISTS", pod="b")
        released.publish(claim)
    claim.crash()
    for pod in "ab":  # only the stored files tell the servers, the secret and the flags
        claim.call(PUBLISH, pod, secrets={"source": "nonsense"}, volume_capability=capability())
        expect(f"the file in pod {pod}", (claim.target(pod) / "file").read_bytes(), released.CONTENT)
    expect("the targets' flags", [host.layers(claim.target(pod))[-1].flags & {"ro", "noexec"} for pod in "ab"],
           [{"noexec"}, {"ro", "noexec"}])
    expect("whether the new daemon has the option", "connections=3" in host.options_of(claim.target()), True)


def test_claim_keeps_its_id_data_and_limit_until_it_is_deleted(site):
    claim = stored_claim(site)
    expect("whether the capability is confirmed", bool(claim.call(VALIDATE).get("confirmed")), True)
    expect("the answer to a repeated CreateVolume", claim.call(CREATE)["volume"],
           {**site.stored["volume"], "volume_context": {}})
    target = claim.mount().target()
    expect("the file", (target / "file").read_bytes(), released.CONTENT)
    expect("the claim's size", host.size_of(target), released.LIMIT_BYTES)
    large = bytes(2 * released.LIMIT_BYTES)
    expect("a write beyond the limit", host.error_of(host.write_synced, target / "large", large), "EDQUOT")
    claim.call(EXPAND, **sized(4 * released.LIMIT_BYTES))
    eventually(lambda: expect("the same write after the expansion",
                              host.error_of(host.write_synced, target / "large", large), "ok"))
    claim.unmount()
    claim.call(DELETE)
    expect("the claims", os.listdir(claim.directory.parent), [])
