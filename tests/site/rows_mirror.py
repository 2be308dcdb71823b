"""The rows that create, run, promote and delete the mirror, and the faults of its site."""

import os
import random
import shlex
import signal
import time
from collections.abc import Callable
from contextlib import suppress

from benchmark.disk import end_processes
from cluster import BACKGROUND_S, DONE, POLL_S, VOLUME
from commands import INTERRUPT_WITHIN_S, INTERRUPTED_SHARE, TRY_AGAIN_S, after, command, is_worth_repeating
from harness.checks import Failed, eventually, expect, run
from machines import MIB, Machine
from mirror_checks import (await_arrival, await_mirror, check_mirror, check_snapshots, expect_read_only, lift_limit,
                           read_copy)
from offsite import COPY, KEY_FILE, mirror_status
from rows_snapshots import NEEDS_ROOM, adopt, listed, make_way, take
from state import Site, Snapshot
from table import OUTAGES, TASKS, row
from verdicts import check_list, check_tree
from work import ALL_STEPS, Work

FORMER = "before-mirror"
STEPS_BEFORE_ROUND = 12
ROUND_BEGINS_S = 3  # A mirror looks at its source every second.
IN_ROUND_S = 0.5
DISKS_MAX = 6


def order(site: Site, chance: random.Random, *words: str, on: Machine | None = None,
          is_done: Callable[[], bool] = lambda: False) -> None:
    """Runs a command that must take effect, by default at the mirror's site. Sometimes its first run is killed."""
    on = on or site.offsite.machine
    if chance.random() < INTERRUPTED_SHARE:
        first = site.cluster.voldctl(*words, on=on, kill_when=after(chance.uniform(0, INTERRUPT_WITHIN_S)))
        if first.status in DONE if first else is_done():
            return
    is_over = after(TRY_AGAIN_S)
    while (answer := site.cluster.voldctl(*words, on=on)).status not in DONE:
        if is_over() or not is_worth_repeating(site, answer.errors):
            raise Failed(f"check 9: voldctl {shlex.join(words)} on {on} is refused without cause, in the conditions "
                         f"{sorted(site.conditions)}: {answer.errors}")
        time.sleep(POLL_S)


def new_snapshot(site: Site, chance: random.Random) -> str | None:
    """Users change the tree, and the source takes a snapshot. Returns None if that is refused."""
    def change(work: Work) -> None:
        work.repeat((*ALL_STEPS, Work.change_image, Work.set_acl), STEPS_BEFORE_ROUND)

    site.do(chance.choice(site.usable(site.servers)), chance, change)
    make_way(site, chance)
    return take(site, chance, site.tree.copy())


def enter_round(site: Site, chance: random.Random) -> str | None:
    """Gives the mirror a new snapshot, and usually returns its name while the mirror is copying it."""
    name, is_over = new_snapshot(site, chance), after(ROUND_BEGINS_S)
    while name and not is_over():
        mirror = site.offsite.status()
        if mirror.get("round") or mirror["snapshot"] == name:
            break
    time.sleep(chance.choice((0, chance.uniform(0, IN_ROUND_S))))
    return name


def hand_over_key(giver: Machine, volume: str, name: str, taker: Machine) -> None:
    taker.path(KEY_FILE).touch(mode=0o600)
    taker.path(KEY_FILE).write_text(run(*giver.voldctl("volume", "key", volume, "show", name), statuses=DONE))


def has_key(machine: Machine, volume: str, name: str) -> bool:
    return name in run(*machine.voldctl("volume", "key", volume, "list"), statuses=DONE)


def follow(site: Site, chance: random.Random) -> None:
    """Makes the offsite volume a mirror, and starts it. The files that it has must be kept in a snapshot."""
    offsite = site.offsite
    former = read_copy(site, offsite.root) if os.listdir(offsite.root) else None
    earlier = offsite.snapshots() if former else []
    order(site, chance, "mirror", "create", COPY, site.source(), f"--key={KEY_FILE}", *["force"] * bool(former))
    order(site, chance, "snapshot", "config", COPY, "keep", "off")
    order(site, chance, "mirror", "start", COPY)
    offsite.is_limited = bool(offsite.status()["bwlimit"])

    def has_kept_former() -> None:
        kept = [name for name in offsite.snapshots() if name.startswith(FORMER) and name not in earlier]
        expect(f"check 9: the number of new snapshots among {kept}", len(kept), 1)
        offsite.models[kept[0]] = Snapshot(former)

    if former:
        eventually(has_kept_former, poll_s=POLL_S)


def can_create(site: Site) -> bool:
    return site.offsite is not None and not site.offsite.key_name


@row(4, ["mirror create", "mirror start"], unless=OUTAGES - {"heal"} | {"old", "mirror"}, when=can_create,
     refused_in=NEEDS_ROOM, beside_work=False)
def mirror_create(site: Site, chance: random.Random) -> None:
    offsite, name = site.offsite, f"offsite{chance.randrange(10 ** 6)}"
    if not offsite.is_installed:
        offsite.install()
    if new_snapshot(site, chance) and command(site, chance, "volume", "key", VOLUME, "add", name, "snapshots",
                                              is_done=lambda: has_key(site.admin, VOLUME, name)):
        hand_over_key(site.admin, VOLUME, name, offsite.machine)
        follow(site, chance)
        offsite.key_name = name


def mirror_row(weight: float, verbs=(), unless=(), when: Callable[[Site], bool] = lambda site: True):
    """Such a row needs a mirror that follows, and takes snapshots at the source."""
    return row(weight, verbs, ["mirror"], unless, lambda site: site.offsite is not None and when(site), NEEDS_ROOM,
               beside_work=False)


@mirror_row(4, unless=["slow-disk"])
def mirror_round(site: Site, chance: random.Random) -> None:
    check_snapshots(site)  # This also makes room at the mirror.
    if name := new_snapshot(site, chance):
        check_mirror(site, name)


@row(0.7, ["mirror config"], needs=["mirror"])
def mirror_limit(site: Site, chance: random.Random) -> None:
    """With a limit, a round lasts through several later actions."""
    order(site, chance, "mirror", "config", COPY, "bwlimit", chance.choice(("100KB", "1MB")))
    site.offsite.is_limited = True


@mirror_row(0.5, ["mirror verify"], unless=["slow-disk"])
def mirror_verify(site: Site, chance: random.Random) -> None:
    if name := new_snapshot(site, chance):
        check_mirror(site, name)
        order(site, chance, "mirror", "verify", COPY)
        found = await_mirror(site, "the verification ends", lambda mirror: mirror["verification"]["finished"])
        expect(f"check 9: the differences in {found['verification']}", found["verification"]["differences"], 0)


@mirror_row(0.5, ["mirror stop"])
def mirror_stop(site: Site, chance: random.Random) -> None:
    offsite = site.offsite
    enter_round(site, chance)
    order(site, chance, "mirror", "stop", COPY)
    stopped = offsite.status()
    expect("check 9: the state of the stopped mirror", stopped["state"], "stopped")

    def start() -> None:
        expect("check 9: the snapshot of the stopped mirror", offsite.status()["snapshot"], stopped["snapshot"])
        order(site, chance, "mirror", "start", COPY)

    offsite.end_hindrance = start


# The end of a mirror


def promote(site: Site, chance: random.Random) -> None:
    """Afterwards the volume has the files of its last snapshot, and accepts a change."""
    offsite = site.offsite
    order(site, chance, "mirror", "promote", COPY)
    mirror = offsite.status()
    expect("check 9: the state of the promoted mirror", mirror["state"], "promoted")
    check_snapshots(site)
    expect(f"check 9: the files of the promoted mirror, and its snapshot {mirror['snapshot']}",
           read_copy(site, offsite.root).with_links(),
           read_copy(site, offsite.root / ".snaps" / mirror["snapshot"]).with_links())
    write_at_offsite(site, chance)


def write_at_offsite(site: Site, chance: random.Random) -> None:
    with site.watch.timed(site.offsite.machine, "writing to the former mirror"):
        with open(site.offsite.root / f"offsite{chance.randrange(10 ** 6)}", "wb", buffering=0) as file:
            file.write(chance.randbytes(5000))
            os.fsync(file.fileno())


def give_up_key(site: Site, chance: random.Random) -> None:
    name, site.offsite.key_name = site.offsite.key_name, ""
    command(site, chance, "volume", "key", VOLUME, "revoke", name,
            is_done=lambda: not has_key(site.admin, VOLUME, name))


@mirror_row(0.6, ["mirror promote"], unless=OUTAGES)
def mirror_promote(site: Site, chance: random.Random) -> None:
    """The administrator tries the mirror out in the middle of a round, and then lets it follow again."""
    if name := new_snapshot(site, chance):
        check_mirror(site, name)
        enter_round(site, chance)
        promote(site, chance)
        follow(site, chance)


@mirror_row(0.3, ["mirror delete"], unless=OUTAGES | {"full"})
def mirror_delete(site: Site, chance: random.Random) -> None:
    """The planner soon creates another mirror on the same volume."""
    offsite = site.offsite
    if name := new_snapshot(site, chance):
        check_mirror(site, name)
        expect("check 9: the exit status of deleting a started mirror",
               offsite.voldctl("mirror", "delete", COPY).status, 1)
        order(site, chance, "mirror", "stop", COPY)
        check_snapshots(site)
        order(site, chance, "mirror", "delete", COPY, *["force"] * bool(offsite.status().get("round")),
              is_done=lambda: not offsite.voldctl("mirror", "status", COPY).body.get("mirrors"))
        write_at_offsite(site, chance)
        give_up_key(site, chance)


@mirror_row(0.5, unless=OUTAGES | TASKS | {"full", "quota", "clock"},
            when=lambda site: "snapshot.keep" not in site.cluster.options)
def mirror_way_back(site: Site, chance: random.Random) -> None:
    """The users move to the other site and come back. Meanwhile the site's own volume is the mirror."""
    offsite, admin, key = site.offsite, site.admin, f"home{chance.randrange(10 ** 6)}"
    site.release(site.machines)
    with site.probes_paused():
        check_mirror(site, new_snapshot(site, chance))
        promote(site, chance)
        name, away = f"away{chance.randrange(10 ** 6)}", read_copy(site, offsite.root)
        order(site, chance, "snapshot", "create", name, COPY, "no-timestamp",
              is_done=lambda: name in offsite.snapshots())
        order(site, chance, "volume", "key", COPY, "add", key, "snapshots",
              is_done=lambda: has_key(offsite.machine, COPY, key))
        hand_over_key(offsite.machine, COPY, key, admin)

        order(site, chance, "mirror", "create", VOLUME, f"{offsite.machine}:/{COPY}", f"--key={KEY_FILE}", "force",
              on=admin)
        order(site, chance, "snapshot", "config", VOLUME, "keep", "off", on=admin)
        order(site, chance, "mirror", "start", VOLUME, on=admin)
        await_mirror(site, f"the site has {name}", lambda mirror: mirror["snapshot"] == name,
                     lambda: mirror_status(site, admin, VOLUME))
        expect_read_only(site, site.root(admin))
        order(site, chance, "mirror", "promote", VOLUME, on=admin)
        offsite.ask("volume", "key", COPY, "revoke", key)

        found = site.read(admin)
        expect("check 9: the site's files after the way back", found.with_links(), away.with_links())
        before = site.tree
        adopt(site, found)
        site.snapshots |= {each: Snapshot(before) for each in listed(site)
                           if each.startswith(FORMER) and each not in site.snapshots}
        site.snapshots[name] = Snapshot(found.copy())
        check_list(site)
    follow(site, chance)
    check_tree(site, chance.choice(site.usable(site.servers)))


# The other site's administration and faults


@mirror_row(0.6, unless=["no-management"], when=lambda site: len(site.offsite.machine.disks) < DISKS_MAX)
def mirror_add_brick(site: Site, chance: random.Random) -> None:
    offsite = site.offsite
    bricks = offsite.new_bricks(3 if offsite.is_replicated else 1)
    await_mirror_rebalance(site)
    enter_round(site, chance)
    offsite.ask("volume", "add-brick", COPY, *bricks, "force")
    offsite.await_health()
    offsite.ask("volume", "rebalance", COPY, "start")


def await_mirror_rebalance(site: Site) -> None:
    def has_ended() -> None:
        tasks = site.offsite.ask("volume", "status", COPY, "tasks").get("tasks", {}).get(COPY, [])
        expect("check 9: the mirror's unfinished tasks", [task for task in tasks if task["state"] != "completed"], [])

    eventually(has_ended, BACKGROUND_S, POLL_S)


@mirror_row(1)
def mirror_kill_worker(site: Site, chance: random.Random) -> None:
    enter_round(site, chance)
    end_processes(site.offsite.workers(), signal.SIGKILL)


@mirror_row(1)
def mirror_kill_brick(site: Site, chance: random.Random) -> None:
    """In a replica set this is usually a failover, after which another brick starts the worker."""
    offsite = site.offsite
    name = enter_round(site, chance)
    site.kill_bricks([offsite.some_disk(chance)])
    if name and offsite.is_replicated and "slow-disk" not in site.conditions:
        await_arrival(site, name)
    offsite.end_hindrance = offsite.start_bricks


@mirror_row(0.5)
def mirror_freeze_worker(site: Site, chance: random.Random) -> None:
    enter_round(site, chance)
    workers = site.offsite.workers()

    def send(how: signal.Signals) -> None:
        for pid in set(workers) & set(site.offsite.workers()):
            with suppress(ProcessLookupError):
                os.kill(pid, how)

    send(signal.SIGSTOP)
    site.offsite.end_hindrance = lambda: send(signal.SIGCONT)


@mirror_row(1)
def mirror_power_cut(site: Site, chance: random.Random) -> None:
    offsite, machine = site.offsite, site.offsite.machine
    enter_round(site, chance)
    offsite.drop(f"ip saddr {machine.address}", f"ip daddr {machine.address}")
    machine.signal_all(signal.SIGSTOP)
    machine.lose_power()

    def boot() -> None:
        offsite.repair_link()
        machine.boot()
        if site.has_management:
            offsite.start_management()
        offsite.start_bricks()
        offsite.mount()

    offsite.end_hindrance = boot


@mirror_row(1)
def mirror_cut_link(site: Site, chance: random.Random) -> None:
    offsite, address = site.offsite, site.offsite.machine.address
    enter_round(site, chance)
    offsite.drop(*chance.choice(([f"ip saddr {address}", f"ip daddr {address}"], [f"ip daddr {address}"],
                                 [f"ip daddr {address} meta length > 1400"])))
    offsite.end_hindrance = offsite.repair_link


@mirror_row(0.7)
def mirror_fill_disk(site: Site, chance: random.Random) -> None:
    """A btrfs without any room can refuse even to overwrite a block."""
    disks = site.offsite.machine.disks
    bytes_left = MIB * chance.choice((6, 12) if site.shape.mirror_fs == "btrfs" else (0, 1, 2, 6))
    for disk in chance.choice((disks, disks[-1:])):
        disk.fill_space(bytes_left)

    def make_room() -> None:
        for disk in disks:
            disk.remove_ballast()
            run("sync", "--file-system", disk.path)  # Otherwise a power cut could bring the ballast back.

    site.offsite.end_hindrance = make_room
    enter_round(site, chance)


@row(0.5, unless=["mirror"], when=lambda site: "mirror-hindered" in site.conditions)
def mirror_mend(site: Site, _chance: random.Random) -> None:
    site.offsite.mend()


def resume(site: Site) -> None:
    site.offsite.mend()
    lift_limit(site)


def catch_up(site: Site, chance: random.Random) -> None:
    """REQUIRES: all faults of both sites have ended."""
    if can_create(site):
        mirror_create(site, chance)
    check_snapshots(site)
    check_mirror(site, new_snapshot(site, chance))


def shut_down(site: Site) -> None:
    """Makes the last checks at the mirror's site, and stops its volume."""
    offsite = site.offsite
    await_mirror_rebalance(site)
    eventually(lambda: expect("check 9: the concerns at the mirror's site",
                              (answer := offsite.voldctl("status")).status and answer.body["attention"], 0),
               poll_s=POLL_S)
    offsite.machine.unmount()
    offsite.await_health()
    offsite.ask("volume", "stop", COPY)
    eventually(lambda: expect("check 9: the processes of the stopped mirror",
                              offsite.machine.processes("voldbrick") + offsite.workers(), []))
