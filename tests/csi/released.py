"""The claim in an archive of tests/stored: its site, and how a release's driver records it."""

from pathlib import Path

import host
from claim import CREATE, MIB, PUBLISH, Claim, capability, sized
from csi_site import Site
from harness.checks import eventually, expect, run
from harness.cluster import VOLUME

NODE = Path("/run/stored-node")  # the plugin's records have the paths of their mounts
NAME, LIMIT_BYTES, CONTENT = "pvc-stored", 4 * MIB, b"written by a pod under the release"
CAPABILITY = capability(mount_flags=["noexec", "connections=3"], volume_mount_group="2000")


class SiteOfCluster(Site):
    """The plugins beside a cluster that is already running. `root` is a mount of its volume."""

    def __init__(self, work, build, cluster, root):
        self.cluster, self.root = cluster, root
        NODE.mkdir()
        run("mount", "--bind", work, NODE)
        super().__init__(NODE, build)

    def start_servers(self):
        self.servers = self.cluster.nodes
        self.secrets = self.secrets_of(VOLUME)
        self.volume_id = self.cluster.first.volumes()[VOLUME]["map"]["volume"]["id"]


def stored_claim(site, **fields):
    return Claim(site, NAME, volume_name=NAME, volume_capability=CAPABILITY, **sized(LIMIT_BYTES), **fields)


def publish(claim):
    """Pod a may write, and pod b may not."""
    claim.mount("a").call(PUBLISH, "b", readonly=True)


def record(work, build, cluster, root):
    """Makes and uses the claim. Returns what Kubernetes keeps of it, and the node plugin's files while it is in use."""
    site = SiteOfCluster(work, build, cluster, root)
    claim = stored_claim(site)
    volume = claim.call(CREATE)["volume"]
    publish(claim)
    host.write_synced(claim.target() / "file", CONTENT)
    files = [file for pattern in ("claims/*/record.json", "claims/*/secret", "maps/*/*")
             for file in site.state.glob(pattern)]
    stored = {"volume": volume, "node": {str(file.relative_to(site.state)): file.read_text() for file in files}}
    claim.unmount()
    site.node.stop()
    site.controller.stop()
    eventually(lambda: expect("daemons that are left", host.daemons(site.kubelet), []))
    return stored
