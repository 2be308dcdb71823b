"""The process: what it announces, how it starts and ends, and what it logs."""

import os
import signal
import stat
import subprocess

import host
from benchmark.csi_client import Client, Refused
from claim import CREATE, DELETE, EXPAND, GIB, PUBLISH, STAGE, STATS, UNPUBLISH, UNSTAGE, VALIDATE
from claim import Claim, capability, sized
from csi_site import NOBODY, Plugin
from harness.checks import WAIT_S, eventually, expect, run


def code_of(client, method):
    try:
        client.call(method)
    except Refused as error:
        return error.code
    return "OK"


def test_identity_and_capabilities(site):
    version = run(site.build.bin / "voldctl", "--version").split()[1]
    for plugin in (site.controller, site.node):
        expect("the plugin", plugin.client.call("GetPluginInfo"), {"name": "voldfs", "vendor_version": version})
        expect("its capabilities", plugin.client.call("GetPluginCapabilities")["capabilities"],
               [{"service": {"type": "CONTROLLER_SERVICE"}}, {"volume_expansion": {"type": "ONLINE"}}])
    for method, wanted in (
            ("ControllerGetCapabilities", {"CREATE_DELETE_VOLUME", "EXPAND_VOLUME", "SINGLE_NODE_MULTI_WRITER"}),
            ("NodeGetCapabilities", {"STAGE_UNSTAGE_VOLUME", "GET_VOLUME_STATS", "VOLUME_CONDITION",
                                     "SINGLE_NODE_MULTI_WRITER", "VOLUME_MOUNT_GROUP"})):
        found = site.plugin_for(method).client.call(method)["capabilities"]
        expect(method, {each["rpc"]["type"] for each in found}, wanted)
    expect("the node", site.node.client.call("NodeGetInfo"), {"node_id": "worker"})
    expect("a node's call to the controller", code_of(site.controller.client, STAGE), "UNIMPLEMENTED")
    expect("a controller's call to the node", code_of(site.node.client, CREATE), "UNIMPLEMENTED")


def test_registers_with_kubelet(site):
    kubelet = Client(site.registration)
    info = kubelet.call("GetInfo")
    expect("the registration", (info["type"], info["name"], info["endpoint"], info["supported_versions"]),
           ("CSIPlugin", "voldfs", str(site.node.socket), ["1.0.0"]))
    expect("the answer", kubelet.call("NotifyRegistrationStatus", plugin_registered=True), {})
    kubelet.close()


def test_sockets_and_secrets_are_private(site):
    Claim(site).create().mount()
    (secret,) = site.state.glob("claims/*/secret")
    for path, owner in ((site.controller.socket, NOBODY), (site.node.socket, 0), (site.registration, 0), (secret, 0)):
        found = path.stat()
        expect(f"owner of {path}, and others' rights", (found.st_uid, stat.S_IMODE(found.st_mode) & 0o077), (owner, 0))


def test_bad_flags_are_refused(site):
    good = [f"--endpoint=unix://{site.work}/unused.sock", f"--state_dir={site.work}/unused", "--cgroup="]
    for flag, cause in (("--endpoint=", "endpoint"), ("--endpoint=tcp://127.0.0.1:1", "endpoint"),
                        ("--services=attacher", "services"), (f"--cgroup={site.work}/plain", "cgroup"),
                        (f"--registration={site.work}/registry.sock", "Bidirectional")):
        done = subprocess.run([site.programs / "voldcsi", *good, flag], capture_output=True, text=True, timeout=WAIT_S)
        expect(f"{flag}, which gave {done.stderr!r}", (done.returncode > 0, cause in done.stderr), (True, True))


def test_a_folder_that_is_not_kubelets_is_refused(site):
    wrong = site.work / "wrong"
    done = subprocess.run([site.programs / "voldcsi", f"--endpoint=unix://{wrong}/csi.sock", f"--state_dir={wrong}",
                           "--cgroup="], env={"VOLDCSI_POD_DIR": f"{wrong}/pods/1"}, capture_output=True, text=True,
                          timeout=WAIT_S)
    expect(f"the status, the advice in {done.stderr!r}, and whether the folder was made",
           (done.returncode, "kubeletDir" in done.stderr, wrong.exists()), (1, True, False))


def test_one_process_serves_a_whole_life_with_each_call_repeated(site):
    """As the conformance suite does: one socket, no deadlines, and the oldest access mode."""
    both = Plugin(site, "both", [], site.work / "both.sock", f"--state_dir={site.work}/both", "--cgroup=").start()
    expect("the node", both.client.call("NodeGetInfo"), {"node_id": os.uname().nodename})
    claim = Claim(site, volume_capability=capability("SINGLE_NODE_WRITER"))
    for method, states in ((CREATE, ("bare", "absent")), (VALIDATE, ("bare", "absent")), (STAGE, ("live", "absent")),
                           (PUBLISH, ("live", "live")), (EXPAND, ("live", "live")), (STATS, ("live", "live")),
                           (UNPUBLISH, ("live", "absent")), (UNSTAGE, ("bare", "absent")),
                           (DELETE, ("bare", "absent"))):
        request = claim.request(method, **(sized(2 * GIB) if method == EXPAND else {}))
        for _ in range(3):
            both.client.call(method, timeout=None, **request)
            expect(f"after {method}", (host.state_of(claim.staging), host.state_of(claim.target())), states)
            expect("mounts", len(host.mounts_below(site.kubelet)), states.count("live"))
            expect("whether the claim exists", claim.directory.exists(), method != DELETE)
    both.stop()


def test_an_open_file_outlives_the_plugin(site):
    claim = Claim(site).create().mount()
    daemon = claim.daemon()
    with open(claim.target() / "file", "wb", buffering=0) as file:
        for number, status in ((signal.SIGTERM, 0), (signal.SIGKILL, -signal.SIGKILL)):
            expect("exit status", site.node.end(number), status)
            file.write(b"without ")
            os.fsync(file.fileno())
            site.node.start()
            claim.mount()
            file.write(b"with ")
    expect("the file", (claim.directory / "file").read_bytes(), b"without with " * 2)
    expect("the daemon, and the mounts", (claim.daemon(), len(host.mounts_below(site.kubelet))), (daemon, 2))
    claim.expect(UNSTAGE, "FAILED_PRECONDITION")


def test_a_second_node_plugin_waits_for_the_first(site):
    second = Plugin(site, "second", [], site.work / "second.sock", "--services=node", f"--state_dir={site.state}",
                    "--cgroup=")
    second.launch()
    eventually(lambda: expect("whether it says that it waits", "wait" in second.log.read_text(), True))
    expect("a call to the second", code_of(second.client, "NodeGetInfo"), "UNAVAILABLE")
    expect("a call to the first", code_of(site.node.client, "NodeGetInfo"), "OK")
    site.node.stop()
    second.await_answer()
    second.stop()
    site.node.start()


def test_the_daemons_logs_reach_the_output(site):
    claim = Claim(site, volume_capability=capability(mount_flags=["log-level=debug"])).create().mount()
    (log,) = site.state.glob("claims/*/log")
    for _ in range(2):
        lines = log.read_text().splitlines()
        expect("whether the daemon logs", bool(lines), True)
        eventually(lambda: expect("lines that are missing",
                                  [line for line in lines if line not in site.node.log.read_text()], []))
        claim.crash()
        claim.call(PUBLISH)
