"""Plays csi-provisioner and csi-resizer: with their rights, over the socket of the chart's controller pod."""

import base64
import contextlib
from pathlib import Path

import kube
from benchmark.csi_client import Client
from harness.checks import expect

NAMESPACE = "voldfs"
RIGHTS = f"--as=system:serviceaccount:{NAMESPACE}:voldfs-controller"
MODES = {"ReadWriteOnce": "SINGLE_NODE_MULTI_WRITER", "ReadWriteOncePod": "SINGLE_NODE_SINGLE_WRITER",
         "ReadOnlyMany": "MULTI_NODE_READER_ONLY", "ReadWriteMany": "MULTI_NODE_MULTI_WRITER"}
UNITS = {"Mi": 1 << 20, "Gi": 1 << 30}


def driver_pod(component):
    pods = kube.get("pods", f"--namespace={NAMESPACE}", f"--selector=app.kubernetes.io/component={component}")["items"]
    expect(f"the number of the driver's {component} pods", len(pods), 1)
    return pods[0]


def call(method, **fields):
    link = Path("/run/controller.sock")  # a socket's path has at most 107 bytes
    link.unlink(missing_ok=True)
    uid = driver_pod("controller")["metadata"]["uid"]
    link.symlink_to(kube.KUBELET_DIR / f"pods/{uid}/volumes/kubernetes.io~empty-dir/socket/csi.sock")
    with contextlib.closing(Client(link)) as client:
        return client.call(method, **fields)


def reference(storage_class, use):
    return {key: storage_class["parameters"][f"csi.storage.k8s.io/{use}-secret-{key}"] for key in ("name", "namespace")}


def secrets(named):
    data = kube.get("secret", named["name"], f"--namespace={named['namespace']}", RIGHTS)["data"]
    return {key: base64.b64decode(value).decode() for key, value in data.items()}


def wanted(claim):
    size = claim["spec"]["resources"]["requests"]["storage"]
    return {"required_bytes": int(size[:-2]) * UNITS[size[-2:]]}


def provision(name):
    """Makes the volume of a claim, and returns its path from the root of the voldfs volume."""
    claim = kube.get("pvc", name, RIGHTS)
    storage_class = kube.get("storageclass", claim["spec"]["storageClassName"], RIGHTS)
    options, modes = storage_class.get("mountOptions", []), claim["spec"]["accessModes"]
    volume = f"pvc-{claim['metadata']['uid']}"
    made = call("CreateVolume", name=volume, capacity_range=wanted(claim),
                secrets=secrets(reference(storage_class, "provisioner")),
                volume_capabilities=[{"mount": {"mount_flags": options}, "access_mode": {"mode": MODES[mode]}}
                                     for mode in modes])["volume"]
    kube.create({
        "apiVersion": "v1", "kind": "PersistentVolume",
        "metadata": {"name": volume, "annotations": {"pv.kubernetes.io/provisioned-by": storage_class["provisioner"]}},
        "spec": {"capacity": {"storage": made["capacity_bytes"]}, "accessModes": modes, "mountOptions": options,
                 "storageClassName": storage_class["metadata"]["name"],
                 "persistentVolumeReclaimPolicy": storage_class["reclaimPolicy"],
                 "claimRef": {key: claim["metadata"][key] for key in ("namespace", "name", "uid")},
                 "csi": {"driver": storage_class["provisioner"], "volumeHandle": made["volume_id"],
                         "volumeAttributes": {"storage.kubernetes.io/csiProvisionerIdentity": "1-voldfs",
                                              **made["volume_context"]},
                         "controllerExpandSecretRef": reference(storage_class, "controller-expand"),
                         "nodeStageSecretRef": reference(storage_class, "node-stage"),
                         "nodePublishSecretRef": reference(storage_class, "node-publish")}}}, flags=[RIGHTS])
    return made["volume_id"].partition("/")[2]


def resize(name):
    claim = kube.get("pvc", name, RIGHTS)
    volume = claim["spec"]["volumeName"]
    csi = kube.get("pv", volume, RIGHTS)["spec"]["csi"]
    grown = call("ControllerExpandVolume", volume_id=csi["volumeHandle"], capacity_range=wanted(claim),
                 secrets=secrets(csi["controllerExpandSecretRef"]))
    expect("the node has a part in the expansion", grown["node_expansion_required"], False)
    capacity = {"capacity": {"storage": grown["capacity_bytes"]}}
    kube.patch("pv", volume, {"spec": capacity}, RIGHTS)
    # kubectl reads before it patches, which the resizer neither does nor may.
    kube.kubectl("auth", "can-i", "patch", "pvc", "--subresource=status", RIGHTS)
    kube.patch("pvc", name, {"status": capacity}, "--subresource=status")


def delete(*names):
    """Deletes claims as a user does, and then their volumes as the provisioner does."""
    volumes = [kube.get("pvc", name)["spec"]["volumeName"] for name in names]
    kube.delete("pvc", *names)
    for volume in volumes:
        spec = kube.get("pv", volume, RIGHTS)["spec"]
        expect("the reclaim policy", spec["persistentVolumeReclaimPolicy"], "Delete")
        storage_class = kube.get("storageclass", spec["storageClassName"], RIGHTS)
        call("DeleteVolume", volume_id=spec["csi"]["volumeHandle"],
             secrets=secrets(reference(storage_class, "provisioner")))
    kube.delete("pv", *volumes, RIGHTS)
