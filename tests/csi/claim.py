"""The calls for one claim, with the fields and paths that kubelet and the sidecars give them."""

import concurrent.futures
import hashlib
import itertools

import host
from benchmark.csi_client import Refused
from harness.checks import Failed, eventually, expect

MIB, GIB = 1 << 20, 1 << 30
CREATE, DELETE, EXPAND = "CreateVolume", "DeleteVolume", "ControllerExpandVolume"
VALIDATE, STATS = "ValidateVolumeCapabilities", "NodeGetVolumeStats"
STAGE, UNSTAGE = "NodeStageVolume", "NodeUnstageVolume"
PUBLISH, UNPUBLISH = "NodePublishVolume", "NodeUnpublishVolume"
FIELDS = {
    CREATE: ("name", "capacity_range", "volume_capabilities", "secrets"),
    DELETE: ("volume_id", "secrets"),
    EXPAND: ("volume_id", "capacity_range", "volume_capability", "secrets"),
    VALIDATE: ("volume_id", "volume_capabilities", "secrets"),
    STAGE: ("volume_id", "staging_target_path", "volume_capability", "secrets"),
    UNSTAGE: ("volume_id", "staging_target_path"),
    PUBLISH: ("volume_id", "staging_target_path", "target_path", "volume_capability", "secrets"),
    UNPUBLISH: ("volume_id", "target_path"),
    STATS: ("volume_id", "volume_path"),
}
SHORT_S = 3  # the deadline of a call that cannot succeed
LATE_TRIES = 3  # on a busy machine an answer that was sent in time can arrive late

numbers = itertools.count(1)


def capability(mode="MULTI_NODE_MULTI_WRITER", **mount):
    return {"mount": mount, "access_mode": {"mode": mode}}


def sized(required=0, limit=0):
    return {"capacity_range": {"required_bytes": required, "limit_bytes": limit}}


def at_once(*calls):
    """Returns their results."""
    with concurrent.futures.ThreadPoolExecutor(len(calls)) as pool:
        return [future.result() for future in [pool.submit(call) for call in calls]]


class Claim:
    """Only names the claim. `fields` replace the usual ones in all its calls, and a call's own replace those."""

    def __init__(self, site, name=None, volume_name=None, **fields):
        self.site, self.volume_name = site, volume_name or f"pvc-{next(numbers)}"
        self.name = name or self.volume_name
        self.directory = site.root / "claims" / self.name
        self.fields = {"name": self.name, "volume_id": f"{site.volume_id}/claims/{self.name}", **sized(GIB),
                       "volume_capability": capability(), **fields}
        digest = hashlib.sha256(self.volume_name.encode()).hexdigest()
        self.staging = site.kubelet / f"plugins/kubernetes.io/csi/voldfs/{digest}/globalmount"
        self.staging.mkdir(parents=True, exist_ok=True)
        self.pods = set()
        site.claims.append(self)

    def target(self, pod="a"):
        return self.site.kubelet / f"pods/{pod}/volumes/kubernetes.io~csi/{self.volume_name}/mount"

    def subpath(self, pod, container, index):
        return self.site.kubelet / f"pods/{pod}/volume-subpaths/{self.volume_name}/{container}/{index}"

    def request(self, method, pod="a", **changes):
        """A field that is None is left out."""
        if method == PUBLISH:
            self.target(pod).parent.mkdir(parents=True, exist_ok=True)
            self.pods.add(pod)
        known = {"secrets": self.site.secrets, "staging_target_path": str(self.staging),
                 "target_path": str(self.target(pod)), "volume_path": str(self.target(pod)),
                 "volume_capabilities": [self.fields["volume_capability"]], **self.fields}
        return {**{name: known[name] for name in FIELDS[method]}, **changes}

    def call(self, method, pod="a", timeout=60, **changes):
        try:
            answer = self.site.plugin_for(method).client.call(method, timeout, **self.request(method, pod, **changes))
        except Refused as error:
            self.site.expect_no_secret(f"the refusal of {method}", error.message)
            expect(f"whether {error} has a message", bool(error.message), True)
            raise
        if method == CREATE:
            self.fields["volume_id"] = answer["volume"]["volume_id"]
        return answer

    def outcome(self, method, pod="a", **changes):
        """Returns the code and the message."""
        try:
            self.call(method, pod, **changes)
        except Refused as error:
            return error.code, error.message
        return "OK", ""

    def expect(self, method, codes, cause="", pod="a", **changes):
        """`codes` are separated by |. The message must contain `cause`, in any letter case."""
        for _ in range(LATE_TRIES):
            code, message = self.outcome(method, pod, **changes)
            if code != "DEADLINE_EXCEEDED":
                break
        if code not in codes.split("|") or cause.lower() not in message.lower():
            raise Failed(f"{method} with {changes!r:.300}: found {code} {message!r}, expected {codes} {cause!r}")

    def retry(self, method, pod="a", **changes):
        """Repeats a call as the sidecars do, while a fault is ending."""
        def succeeds():
            code, message = self.outcome(method, pod, **changes)
            if code in ("UNAVAILABLE", "ABORTED", "DEADLINE_EXCEEDED"):
                raise Failed(f"{method}: {code}: {message}")
            if code != "OK":
                raise Refused(method, code, message)

        eventually(succeeds)

    def create(self):
        self.call(CREATE)
        return self

    def mount(self, *pods):
        self.call(STAGE)
        for pod in pods or "a":
            self.call(PUBLISH, pod)
        return self

    def unmount(self):
        while self.pods:
            self.call(UNPUBLISH, self.pods.pop())
        self.call(UNSTAGE)

    def daemon(self):
        def is_alone():
            found[:] = host.daemons(self.staging)
            expect(f"the number of daemons of {self.name}", len(found), 1)

        found = []
        eventually(is_alone)
        return found[0]

    def crash(self):
        host.kill(self.daemon())
        eventually(lambda: expect("whether the mount has ended", host.state_of(self.staging) in ("dead", "bare"), True))

    def states(self, *pods):
        return [host.state_of(self.target(pod)) for pod in pods]

    def is_abnormal(self, pod="a", **changes):
        condition = self.call(STATS, pod, **changes)["volume_condition"]
        expect("whether the condition has a message", bool(condition["message"]), True)
        return condition["abnormal"]
