"""What happens to the set, in its order."""

import os
import random
import sys
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import NamedTuple

from .. import machine
from ..rebalance.files import WrongResult
from .site import REPLICAS, Daemon, Site, wait_long

FILES_OF_A_DIRECTORY, FAN_OUT = 20, 50
FILES_MIN = FILES_OF_A_DIRECTORY
BLACKOUT_CHANGES = 200


class Sample(NamedTuple):
    """Seconds count from the phase's event."""

    change_s: float | None  # until a change has succeeded; None: clients need not wait, or there are none
    healthy_s: float
    peak_mib: float  # of any replica
    adopted_s: float | None = None  # until all directories are adopted


@dataclass
class Results:
    sizes: dict[int, dict[str, Sample]] = field(default_factory=dict)  # by files and phase
    fill_s: dict[int, float] = field(default_factory=dict)  # of ext4 alone
    was_idle: list[bool] = field(default_factory=list)
    failure: str = ""


def directory_of(file: int) -> str:
    number = file // FILES_OF_A_DIRECTORY
    return f"{number // FAN_OUT // FAN_OUT}/{number // FAN_OUT % FAN_OUT}/{number % FAN_OUT}"


def scattered(site: Site, name: str) -> list[str]:
    """The paths that are changed before a blackout, all over the tree."""
    files = random.Random(name).choices(range(site.files), k=BLACKOUT_CHANGES)
    return [f"{directory_of(file)}/{name}{number}" for number, file in enumerate(files)]


def fill(site: Site) -> float:
    """Writes the files into the first brick. Returns the seconds."""
    begun, brick = time.monotonic(), site.brick(0)
    for file in range(site.files):
        if file % FILES_OF_A_DIRECTORY == 0:
            os.makedirs(directory := f"{brick}/{directory_of(file)}")
        os.mknod(f"{directory}/file{file}")
    for path in scattered(site, "empty"):
        (brick / path).mkdir()
    machine.run("sync", "--file-system", str(brick))
    return time.monotonic() - begun


def await_change(site: Site) -> None:
    def changes() -> bool:
        with suppress(OSError):
            (site.top / f"change{time.monotonic_ns()}").mkdir()
            return True
        return False

    wait_long("a change", changes)


def recovery(site: Site, begun: float, has_outage: bool) -> Sample:
    change_s = None
    if has_outage:
        await_change(site)
        change_s = time.monotonic() - begun
    site.await_health()
    return Sample(change_s, time.monotonic() - begun, site.take_peak_mib())


def adoption(site: Site) -> Sample:
    begun = time.monotonic()
    site.create()
    sample = recovery(site, begun, has_outage=False)
    site.await_adoption([*map(directory_of, range(0, site.files, FILES_OF_A_DIRECTORY)), *scattered(site, "empty")])
    adopted_s = time.monotonic() - begun
    site.mount()
    return sample._replace(adopted_s=adopted_s, peak_mib=max(sample.peak_mib, site.take_peak_mib()))


def failover(site: Site) -> Sample:
    await_change(site)  # so that the client is connected
    primary, begun = site.primary(), time.monotonic()
    site.kill(primary)
    return recovery(site, begun, has_outage=True)


def blackout(site: Site, change: Callable[[Path], None], name: str) -> Sample:
    site.stop()  # so that the tree is old
    site.mount_disks()
    site.command("start")
    site.await_health()
    site.mount()
    for path in scattered(site, name):
        change(site.top / path)
    site.black_out()
    site.mount_disks()
    begun = time.monotonic()
    site.daemon.start()
    return recovery(site, begun, has_outage=True)


def replaced_disk(site: Site) -> Sample:
    replica = (site.primary() + 1) % REPLICAS
    site.replace_disk(replica)
    begun = time.monotonic()
    site.command("reset-brick", *[site.brick_name(replica)] * 2, "commit", "force")
    sample = recovery(site, begun, has_outage=False)
    found = sum(name.startswith("file") for top in site.brick(replica).glob("[0-9]*")
                for _, _, names in os.walk(top) for name in names)
    if found != site.files:
        raise WrongResult(f"the new disk has {found:,} of the files")
    return sample


PHASES: dict[str, Callable[[Site], Sample]] = {
    "adoption": adoption,
    "failover": failover,
    "blackout after creates": lambda site: blackout(site, Path.touch, "new"),
    "blackout after removals": lambda site: blackout(site, Path.rmdir, "empty"),
    "replaced disk": replaced_disk,
}


def measure(daemon: Daemon, work: str, root_fd: int, mount_options: str, sizes: list[int], settle_s: float) -> Results:
    """Ends at the first failure, with the results so far."""
    results = Results()
    daemon.start()
    for files in sizes:
        name = "filling"
        try:
            site = Site(daemon, work, root_fd, mount_options, files)
            results.fill_s[files] = fill(site)
            results.was_idle.append(machine.settle(settle_s))
            samples = results.sizes[files] = {}
            for name, phase in PHASES.items():
                samples[name] = phase(site)
                print(f"{files:,} files, {name}: healthy after {samples[name].healthy_s:.1f} s", file=sys.stderr)
            site.remove()
        except (WrongResult, OSError, machine.Failed) as error:
            results.failure = f"{files:,} files, {name}: {error}"
            break
    return results
