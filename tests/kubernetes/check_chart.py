"""What the chart refuses and makes, and the driver's part of the protocol."""

import re
import shutil
import subprocess
import zlib
from pathlib import Path

import kube
import sidecars
from contain import NODE
from google.protobuf.descriptor_pb2 import FileDescriptorProto, FileDescriptorSet
from harness.checks import Failed, expect, run
from images import CHART, SOURCE
from stage import IN_NAMESPACE, PAGE, await_driver, helm, only_pid, step

GZIP_HEADER = b"\x1f\x8b\x08\0\0\0\0\0"
GOOD = {"servers": "{a,10.0.0.1,2001:db8::1}", "volume": "vol", "secret": "5a" * 32, "port": "24108"}
BAD = (("servers", ""), ("servers", "{a:/vol}"), ("servers", "{a:24108}"), ("servers", "{a b}"), ("volume", ""),
       ("volume", "vol/www"), ("secret", ""), ("secret", "5a" * 31), ("port", "http"), ("port", "65535"),
       ("secretName", "A_b"), ("kubeletDir", "kubelet"), ("kubeletDir", "/"), ("storageClass.name", ""),
       ("storageClass.reclaimPolicy", "Recycle"), ("storageClass.mountOptions", "ro"), ("image.tag", "1"),
       ("resizerImage", ""), ("storageClass.default", "yes"), ("node.nodeSelector", "a"),
       ("controller.tolerations", "a"), ("node.resources", "1Gi"), ("controller.sidecarResources", "1Gi"))


def descriptor_in(program):
    for match in re.finditer(GZIP_HEADER, program):
        try:
            data = zlib.decompressobj(31).decompress(program[match.start():match.start() + 65536])
        except zlib.error:  # these bytes were no header
            continue
        if b"\x12\x06csi.v1" in data[:100]:
            return FileDescriptorProto.FromString(data)
    raise Failed("kubelet has no descriptor of csi.v1")


def facts_of(messages, above=""):
    for message in messages:
        name = above + message.name
        yield from ((name, each.name, each.number, each.label, each.type, each.type_name) for each in message.field)
        yield from ((name, enum.name, each.name, each.number) for enum in message.enum_type for each in enum.value)
        yield from facts_of(message.nested_type, f"{name}.")


def facts(file):
    return {*facts_of(file.message_type), *((service.name, each.name, each.input_type, each.output_type)
                                            for service in file.service for each in service.method)}


def check_proto(work):
    run("protoc", f"--proto_path={SOURCE}/tools/csi/proto", f"--descriptor_set_out={work}/csi.pb", "csi.proto")
    ours = facts(FileDescriptorSet.FromString((work / "csi.pb").read_bytes()).file[0])
    theirs = facts(descriptor_in(Path(shutil.which("kubelet")).read_bytes()))
    expect("csi.proto declares fields and calls", len(ours) > 100, True)
    expect("what csi.proto declares and kubelet does not know", ours - theirs, set())


def settings(values):
    return [f"--set={key}={value}" for key, value in values.items()]


def expect_refusal(sentence, *words):
    done = subprocess.run(["helm", *words], capture_output=True, text=True, check=False)
    if done.returncode == 0 or sentence not in done.stderr or "5a5a" in done.stderr:
        raise Failed(f'helm {" ".join(map(str, words))} should say "{sentence}", and no secret: {done.stderr}')


def check_values(stage):
    version = ".".join(map(str, stage.build.version))
    expect("the chart's versions", re.findall(r"ersion: ([\d.]+)", helm("show", "chart", CHART)), [version] * 2)
    expect("the page names this image", f"voldfs-csi:{version}`" in (SOURCE / "docs" / PAGE).read_text(), True)
    others = {"kubeletDir": "/var/lib/k0s/kubelet/", "storageClass.mountOptions": "{noatime,connections=4}",
              "storageClass.reclaimPolicy": "Retain", "imagePullSecrets[0].name": "registry", "secretName": "123"}
    older = {"node": "null", "controller": "null", "storageClass.default": "null"}  # as with --reuse-values
    for values in ({}, GOOD, GOOD | others, GOOD | older):
        helm("lint", "--strict", CHART, *settings(values))
        kube.kubectl("create", "--dry-run=server", "--validate=strict", "--filename=-",
                     text=run("helm", "template", CHART, *settings(values)))
    for key, value in BAD:
        expect_refusal(f"{key.removesuffix('.tag')} must", "template", CHART, *settings(GOOD | {key: value}))
    expect_refusal("Set the values servers, volume and secret", "install", "voldfs", CHART)


def check_controller():
    status = Path(f"/proc/{only_pid('voldcsi', '--services=controller')}/status")
    fields = dict(re.findall(r"^(\w+):\s+(\w+)", status.read_text(), re.MULTILINE))
    expect("the controller's user, capabilities and root", (fields["Uid"], int(fields["CapBnd"], 16),
           run("findmnt", f"--task={status.parent.name}", "-no", "VFS-OPTIONS", "/")[:2]), ("65532", 0, "ro"))
    for sidecar in ("provisioner", "resizer"):  # connect(2) needs the right to write
        kube.kubectl("exec", IN_NAMESPACE, "deployment/voldfs-controller", f"--container={sidecar}", "--", "sh", "-ec",
                     "test -S /csi/csi.sock; test -w /csi/csi.sock; test -r /var/run/secrets/*/serviceaccount/token")
    expect("the driver's name", sidecars.call("GetPluginInfo")["name"], "voldfs")
    expect("the controller may read other namespaces' Secrets",
           run("kubectl", "auth", "can-i", "get", "secrets", sidecars.RIGHTS, statuses=(0, 1)).strip(), "no")


def chart(stage):
    with step("csi.proto agrees with kubelet"):
        check_proto(stage.work)
    with step("the API server accepts the chart, which refuses bad values"):
        check_values(stage)


def install(stage):
    with step("the page's commands install the driver, whose controller has no privileges"):
        stage.follow("The driver", 0)
        stage.follow("The driver", 1)
        await_driver()
        kube.eventually(lambda: expect("the node's drivers", [
            (each["name"], each["nodeID"]) for each in kube.get("csinode", NODE)["spec"]["drivers"] or []],
            [("voldfs", NODE)]))
        kube.eventually(check_controller)
        stage.start_writer()
