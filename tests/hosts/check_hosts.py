#!/usr/bin/python3 -B
"""Runs voldfs under settings that real hosts have. Needs root."""

import argparse
import os
import subprocess
import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1]))
from harness.builds import Build  # noqa: E402
from harness.checks import eventually, expect, run  # noqa: E402
from harness.cluster import DONE, Node  # noqa: E402
from quota.quota_site import MIB, Site, in_sandbox  # noqa: E402

FILES = 30
DATA = b"x" * MIB
RUN_MIB, STRIDE_MIB = 5, 32  # A thin file has runs of data, so far apart.
HIDDEN_HOLE_MIB, HIDDEN_DATA_MIB = 24, 70
OPENSSL_CONF = "openssl_conf = init\n[init]\n{}\n"
POLICY = "ssl_conf = ssl\n[ssl]\nsystem_default = policy\n[policy]\n"
FIPS_ALGORITHMS = "ECDSA+SHA256:ECDSA+SHA384:rsa_pss_rsae_sha256:RSA+SHA256"
FIPS_POLICY = (f"{POLICY}SignatureAlgorithms = {FIPS_ALGORITHMS}\nClientSignatureAlgorithms = {FIPS_ALGORITHMS}\n"
               "Groups = P-256:P-384\nCiphersuites = TLS_AES_256_GCM_SHA384:TLS_AES_128_GCM_SHA256")


def files_on(brick: Path) -> set[str]:
    def has_data(path):
        try:
            return path.is_file() and path.stat().st_size > 0
        except FileNotFoundError:  # A rebalance has just moved the file away.
            return False

    return {path.name for path in brick.iterdir() if has_data(path)}


def leases(work: Path, build: Build) -> None:
    """With fs.leases-enable = 0, closed files move and can be in a snapshot, and an open one loses no write."""
    library = build.bin.parent / "tests/libno_leases.so"
    expect(f"whether {library} is built", library.exists(), True)  # The dynamic linker would only warn.
    os.environ["LD_PRELOAD"] = str(library)
    staying, leaving = work / "staying", work / "leaving"
    site = Site(work, build, [staying, leaving])
    del os.environ["LD_PRELOAD"]
    for number in range(FILES):
        (site.root / f"f{number}").write_text("old")
    busy = min(files_on(leaving))
    with open(leaving / busy, "rb"):  # as a backup program on the server would, of which the brick knows nothing
        site.change("remove-brick", *site.names([leaving]), "start")
        eventually(lambda: expect("the files on the leaving brick", files_on(leaving), {busy}))
        (site.root / busy).write_text("new")
        expect("the open file", (leaving / busy).read_text(), "new")
    site.change("remove-brick", *site.names([leaving]), "stop")

    local = site.mount("local", transport="auto")
    with open(local / "passed-through", "w+") as file:
        file.write("text")
    eventually(lambda: site.node.ctl("snapshot", "create", "first", "vol", "no-timestamp"))
    expect("the snapshot's file", (site.root / ".snaps/first/passed-through").read_text(), "text")


def xfs_bricks(work: Path, count: int) -> list[Path]:
    run("truncate", "--size=4G", work / "xfs.img")
    run("mkfs.xfs", "-q", work / "xfs.img")
    run("mount", "--mkdir", "-o", "loop", work / "xfs.img", work / "xfs")
    return [work / f"xfs/b{number}" for number in range(count)]


def write_run(file: int, offset: int) -> None:
    for mib in range(RUN_MIB):
        os.pwrite(file, DATA, offset + mib * MIB)
    os.fsync(file)


def expect_allocated(bricks: list[Path], name: str, mib: int) -> None:
    def is_right() -> None:
        found = [path.stat().st_blocks * 512 // MIB for brick in bricks if (path := brick / name).exists()]
        expect(f"the MiB that {name} has on the bricks", set(found), {mib})

    eventually(is_right, within_s=20)


def expect_thin_files(site: Site) -> None:
    """Each way to make a hole frees what xfs has preallocated there."""
    (site.root / "source").write_bytes(DATA)
    source = os.open(site.root / "source", os.O_RDONLY)
    top = site.limited("thin", "40MB")
    ways = {"write": lambda file, offset: os.pwrite(file, b"x", offset),
            "truncate": os.ftruncate,
            "fallocate": lambda file, offset: os.posix_fallocate(file, offset, 1),
            "copy": lambda file, offset: os.copy_file_range(source, file, 1, 0, offset)}
    for name, make_hole in ways.items():
        file = os.open(top / name, os.O_RDWR | os.O_CREAT)
        write_run(file, 0)
        make_hole(file, STRIDE_MIB * MIB)
        os.fsync(file)
        expect(f"the data before the {name}", os.pread(file, RUN_MIB * MIB, 0) == DATA * RUN_MIB, True)
        os.close(file)
        expect_allocated(site.bricks, f"thin/{name}", RUN_MIB)
    file = os.open(top / "once-allocated", os.O_RDWR | os.O_CREAT)
    os.posix_fallocate(file, 0, 1)
    write_run(file, 0)
    os.ftruncate(file, STRIDE_MIB * MIB)
    os.close(file)
    expect_allocated(site.bricks, "thin/once-allocated", RUN_MIB)
    site.expect_exact("thin")
    os.close(source)


def write_hidden_hole(path: Path) -> int:
    """Returns the open file. What xfs preallocates behind its data is more than its hole, as st_blocks then shows."""
    file = os.open(path, os.O_RDWR | os.O_CREAT)
    for mib in range(HIDDEN_DATA_MIB):
        os.pwrite(file, DATA, (HIDDEN_HOLE_MIB + mib) * MIB)
    os.fsync(file)
    return file


def expect_counted(site: Site, name: str, mib: int) -> None:
    """A quota counts holes in whole MiB, and the file system's own blocks can take the last of them."""
    def is_right() -> None:
        used = site.usage(name)[0] // MIB
        expect(f"whether the {used} MiB of /{name} are about {mib}", used in (mib, mib + 1), True)

    eventually(is_right, within_s=20)


def enable_quotas_beside_hidden_hole(site: Site) -> None:
    (site.root / "early").mkdir()
    file = write_hidden_hole(site.root / "early/file")
    site.enforce("enable")
    site.enforce("limit-usage", "/early", "1GB")
    expect_counted(site, "early", HIDDEN_DATA_MIB)
    os.chmod(site.root / "early/file", 0o600)
    expect_counted(site, "early", HIDDEN_DATA_MIB)
    os.close(file)
    os.unlink(site.root / "early/file")


def expect_punched_hole_is_free(site: Site) -> None:
    path = site.limited("punched", "1GB") / "file"
    with open(path, "wb", buffering=0) as file:
        for _ in range(HIDDEN_DATA_MIB):
            file.write(DATA)
        os.fsync(file.fileno())
        run("fallocate", "--punch-hole", "--offset=1M", f"--length={HIDDEN_HOLE_MIB}M", path)
        expect_counted(site, "punched", HIDDEN_DATA_MIB - HIDDEN_HOLE_MIB)
    modified = path.stat().st_mtime_ns
    refused = subprocess.run(["fallocate", "--keep-size", "--offset=900M", "--length=1M", path], capture_output=True)
    expect("a reservation's exit status, and the mtime", (refused.returncode, path.stat().st_mtime_ns), (1, modified))
    path.unlink()


def expect_reservation_stays(site: Site) -> None:
    reserved_mib = 2 * RUN_MIB
    (site.root / "reserved").touch()
    run("fallocate", "--keep-size", f"--length={reserved_mib}M", site.root / "reserved")
    file = os.open(site.root / "reserved", os.O_RDWR)
    write_run(file, 0)
    os.ftruncate(file, STRIDE_MIB * MIB)
    os.close(file)
    expect_allocated(site.bricks, "reserved", reserved_mib)


def xfs(work: Path, build: Build) -> None:
    first, second = xfs_bricks(work, 2)
    site = Site(work, build, [first])
    enable_quotas_beside_hidden_hole(site)
    expect_thin_files(site)
    expect_punched_hole_is_free(site)
    expect_reservation_stays(site)

    moved = site.limited("moved", "1GB") / "file"
    with open(moved, "wb", buffering=0) as file:
        for mib in (*range(17), *range(32, 98)):  # The copy's preallocation after 17 MiB would cover this hole.
            os.pwrite(file.fileno(), DATA, mib * MIB)
        os.fsync(file.fileno())
    site.change("add-brick", *site.names([second]), "force")
    eventually(lambda: site.change("remove-brick", *site.names([first]), "start"))
    eventually(lambda: expect("the files on the leaving brick", files_on(first / "thin") | files_on(first / "moved"),
                              set()))
    expect_allocated([second], "moved/file", 17 + 66)
    for name in files_on(second / "thin"):
        expect_allocated([second], f"thin/{name}", RUN_MIB)


def xfs_replicas(work: Path, build: Build) -> None:
    site = Site(work, build, xfs_bricks(work, 3), replicas=3)
    enable_quotas_beside_hidden_hole(site)
    expect_thin_files(site)
    expect_punched_hole_is_free(site)
    expect_reservation_stays(site)


def crypto_policies(work: Path, build: Build) -> None:
    def start(number: int, settings: str) -> Node:
        (path := work / f"openssl{number}.cnf").write_text(OPENSSL_CONF.format(settings))
        os.environ["OPENSSL_CONF"] = str(path)
        node = Node(work, number, build)
        del os.environ["OPENSSL_CONF"]
        return node

    strict = start(1, FIPS_POLICY)
    # No FIPS module is loaded, so in FIPS mode the default provider has to stand in for all algorithms.
    others = [start(2, ""), start(3, "alg_section = algorithms\n[algorithms]\ndefault_properties = fips=yes")]
    for node in others:
        strict.await_daemon()
        node.await_daemon()
        strict.ctl("peer", "probe", node.address, f"--token={node.ctl('peer', 'token').strip()}", statuses=DONE)
    for node in (strict, *others):
        eventually(lambda: expect(f"the peers of {node.name}", node.ctl("pool", "list").count("Connected"), 3))

    refused = {"does not support Ed25519": "providers = providers\n[providers]\nbase = base\n[base]\nactivate = 1",
               "security level": POLICY + "CipherString = DEFAULT:@SECLEVEL=4"}
    for number, (reason, settings) in enumerate(refused.items(), 4):
        node = start(number, settings)
        eventually(lambda: expect("the daemon's exit status", node.daemon.poll(), 1))
        expect(f"the refusal says: {reason}", reason in (node.directory / "voldmgmt.log").read_text(), True)


CHECKS = {check.__name__: check for check in (leases, xfs, xfs_replicas, crypto_policies)}
parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("build", type=Path)
parser.add_argument("check", choices=CHECKS)
options = parser.parse_args()
in_sandbox(lambda work: CHECKS[options.check](work, Build.at("new", options.build)))
