"""Times the counting of a tree and of one a tenth as large, and resumes a count after a kill."""

import argparse
import os
import signal
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from harness import sandbox
from harness.builds import Build
from harness.checks import eventually, expect, run
from quota_site import BLOCK, Site, in_sandbox, pid_of

PER_DIRECTORY = 1000
POLL_S = 0.5


def fill(directory: Path) -> None:
    directory.mkdir(parents=True)
    for number in range(PER_DIRECTORY):
        os.mknod(directory / str(number))


def disk_bytes(site: Site) -> int:
    run("sync", "--file-system", site.bricks[0])
    disk = os.statvfs(site.bricks[0])
    return (disk.f_blocks - disk.f_bfree) * disk.f_frsize


def count(site: Site, name: str, directories: int, kills: bool = False) -> None:
    before, begun, files = disk_bytes(site), time.monotonic(), directories * PER_DIRECTORY
    site.quota("limit-usage", f"/{name}", "1PB")
    if kills:
        os.kill(pid_of(site.bricks[0]), signal.SIGKILL)
    while (answer := site.quota("list"))["counting"] or answer["silent"]:
        print(f"  {answer['scanned']:,} names", end="\r")
        time.sleep(POLL_S)
    seconds, added = time.monotonic() - begun, (disk_bytes(site) - before) / files / options.replica
    eventually(lambda: expect("usage", site.usage(name), ((files + directories) * BLOCK, files + directories + 1)))
    print(f"{files:,} files{', with a kill' * kills}: {seconds:.1f} s, {1e6 * seconds / files:.0f} us a file, "
          f"{added:.0f} bytes of disk a file")
    site.quota("remove", f"/{name}")


def main(work: Path) -> None:
    inodes = (options.files * 5 // 4 + 50_000) * options.replica
    (work / "disk").mkdir()
    run("truncate", f"--size={inodes * 4 * BLOCK}", work / "image")
    run("mkfs.ext4", "-q", "-b", str(BLOCK), "-I", "256", "-N", str(inodes), work / "image")
    run("mount", "-o", "loop,noinit_itable", work / "image", work / "disk")
    bricks = [work / f"disk/b{each}" for each in range(3)]
    site = Site(work, Build.at("new", options.build), bricks, options.replica)
    eventually(lambda: site.quota("enable"))
    sizes = {"tenth": options.files // 10 // PER_DIRECTORY, "all": options.files // PER_DIRECTORY}
    for name, directories in sizes.items():
        with ThreadPoolExecutor(4) as pool:
            list(pool.map(fill, (site.root / name / str(each) for each in range(directories))))
        count(site, name, directories)
    count(site, "all", sizes["all"], kills=True)


parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("build", type=Path)
parser.add_argument("--replica", type=int, choices=(1, 3), default=1)
parser.add_argument("--files", type=int, default=1_000_000, help="at least 10,000")
options = parser.parse_args()
sandbox.LIMIT_S = 4 * 3600
in_sandbox(main)
