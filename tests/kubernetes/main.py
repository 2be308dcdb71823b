"""Follows docs/uses/kubernetes.md with real pods, through failures. tests/kubernetes/run starts it: BUILD [PART...]"""

import os
import shutil
import sys
import tempfile
import time
from pathlib import Path

import check_backups
import check_chart
import check_claims
import check_crash
import check_plugin
import check_servers
import check_static
import check_values
import contain
import images
import kube
import sidecars
from harness.checks import Failed, expect, run
from stage import HOSTS, Stage, pids_of, step

PARTS = {"claims": check_claims.claims, "static": check_static.static_volumes, "values": check_values.values,
         "crash": check_crash.crash, "backups": check_backups.backups, "servers": check_servers.servers,
         "plugin": check_plugin.plugin}


def finish(stage):
    with step("no daemon, mount or claim is left"):
        stage.writer.expect_unharmed()
        kube.delete("pod", "writer")
        kube.eventually(lambda: expect("the daemons", pids_of("voldfs", str(kube.KUBELET_DIR)), []))
        expect("the daemons' cgroup", Path("/sys/fs/cgroup/voldfs/cgroup.procs").read_text(), "")
        expect("the mounts", run("findmnt", "-nlt", "fuse.voldfs", "-o", "TARGET").split(), [str(stage.mount.path)])
        kube.eventually(lambda: expect("the node's files of claims",
                                       os.listdir(kube.KUBELET_DIR / "plugins/voldfs/claims"), []))
        sidecars.delete("writer")
        expect("the claims on the volume", os.listdir(stage.mount.path / "claims"), [])
    with step("no log, command line or event has a secret"):
        stage.leaks.expect_none(stage.secrets)


def scenario(work, build, archives, parts):
    stage = None
    try:
        with step("three servers and Kubernetes start"):
            stage = Stage(work, build, archives)
        if "chart" in parts:
            check_chart.chart(stage)
        check_chart.install(stage)
        for name, part in PARTS.items():
            if name in parts:
                part(stage)
        finish(stage)
        return 0
    except Failed as failure:
        print(f"FAILED: {failure}", flush=True)
        return 1
    finally:
        if stage:
            (work / "events.log").write_text(kube.kubectl("get", "events,pods", "--all-namespaces"))


def main():
    begin, build, known = time.monotonic(), Path(sys.argv[1]), ["chart", *PARTS]
    if unknown := set(sys.argv[2:]) - set(known):
        raise Failed(f"there is no part {unknown.pop()}, only {', '.join(known)}")
    work = Path(tempfile.mkdtemp(prefix="voldfs-kubernetes.", dir="/var/tmp"))
    with step("the images are made"):
        archives = images.make(work, build)
    if contain.contained(work, HOSTS, lambda: scenario(work, build, archives, sys.argv[2:] or known)) != 0:
        run("rm", "-rf", "--one-file-system", *archives, work / "var/lib/containerd", work / "kube/etcd")
        raise Failed(f"the logs are in {work}: events.log, kept/ and kube/")
    shutil.rmtree(work)
    print(f"passed in {time.monotonic() - begin:.0f} s; the host's sysctls and cgroups are as before")


if __name__ == "__main__":
    try:
        main()
    except Failed as error:
        sys.exit(f"tests/kubernetes: {error}")
