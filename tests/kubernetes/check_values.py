"""The chart's values are changed under a running writer."""

import os

import kube
import pods
import sidecars
from check_chart import expect_refusal, settings
from contain import NODE
from harness.checks import expect
from images import CHART
from stage import IN_NAMESPACE, await_driver, helm, step

UPGRADE = ("upgrade", "voldfs", CHART, "--reset-then-reuse-values")
LABEL = "example.org/storage"


def usual_values():
    values = {"storageClass.default": "true", "controller.tolerations[0].key": "dedicated",
              "controller.tolerations[0].operator": "Exists", "controller.resources.limits.memory": "1Gi",
              "controller.sidecarResources.limits.memory": "2Gi", "node.resources.limits.memory": "3Gi",
              "node.tolerations[0].key": "storage", "node.tolerations[0].operator": "Exists"}
    values |= {f"{pod}.nodeSelector.{LABEL}".replace(".org", r"\.org"): "true" for pod in ("controller", "node")}
    kube.kubectl("label", "node", NODE, f"{LABEL}=true")
    helm(*UPGRADE, *settings(values))
    await_driver()
    for component, tolerated, limits in (("controller", "dedicated", ["1Gi", "2Gi", "2Gi"]),
                                         ("node", "storage", ["3Gi"])):
        spec = sidecars.driver_pod(component)["spec"]
        expect(f"the selector, first toleration and limits of the {component}'s pod",
               (spec["nodeSelector"], spec["tolerations"][0]["key"],
                [each["resources"]["limits"]["memory"] for each in spec["containers"]]),
               ({"kubernetes.io/os": "linux", LABEL: "true"}, tolerated, limits))
    claim = pods.claim("classless")
    del claim["spec"]["storageClassName"]
    kube.create(claim)
    kube.eventually(lambda: expect("the class of a claim that names none",
                                   kube.get("pvc", "classless")["spec"].get("storageClassName"), "voldfs"))
    kube.delete("pvc", "classless")
    helm("rollback", "voldfs")
    await_driver()


def reclaim_policy(stage):
    for value in ("storageClass.reclaimPolicy=Retain", "secretName=other"):
        expect_refusal("kubectl delete storageclass voldfs", IN_NAMESPACE, *UPGRADE, f"--set={value}")
    stage.follow("Changing the reclaim policy")
    volume = kube.get("pvc", "writer")["spec"]["volumeName"]
    expect("the policies of the class and of a volume",
           (kube.get("storageclass", "voldfs")["reclaimPolicy"],
            kube.get("pv", volume)["spec"]["persistentVolumeReclaimPolicy"]), ("Retain", "Retain"))
    kube.delete("storageclass", "voldfs")
    helm(*UPGRADE, "--set=storageClass.reclaimPolicy=Delete")
    kube.patch("pv", volume, {"spec": {"persistentVolumeReclaimPolicy": "Delete"}})


def wrong_folder():
    wrong = kube.KUBELET_DIR.with_name("earlier-kubelet")
    (wrong / "plugins_registry").mkdir(parents=True)
    expect_refusal("voldfs-node", IN_NAMESPACE, *UPGRADE, f"--set=kubeletDir={wrong}", "--wait", "--timeout=20s")
    kube.eventually(lambda: expect("the status of the node's pod names the value",
                                   "value kubeletDir" in str(sidecars.driver_pod("node")["status"]), True))
    expect("what is in the wrong folder", os.listdir(wrong), ["plugins_registry"])
    helm("rollback", "voldfs")
    await_driver()


def values(stage):
    with step("the chart sets a default class, selectors, tolerations and resources"):
        usual_values()
    with step("the page's commands change the reclaim policy"):
        reclaim_policy(stage)
    with step("a wrong kubeletDir fails the upgrade"):
        wrong_folder()
        stage.expect_new_mounts()
        stage.writer.expect_unharmed()
