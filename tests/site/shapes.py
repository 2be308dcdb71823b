"""The shape of a site, and a list of actions as it is stored."""

import random
from dataclasses import asdict, dataclass, replace
from pathlib import Path

from harness.checks import Failed

SERVERS = 4
ARCHIVE_FILES = 1500  # A brick keeps 1024 inodes in reserve, and moving the archive is to need more than those.
ARCHIVE_SHARE = 0.7
USES_SHARE = 0.6
FILE_SYSTEMS = {"ext4": 4, "xfs": 1, "btrfs": 1, "mixed": 1}  # with their weights
CLIENT_LINKS = ("1000mbit", "100mbit", "10mbit", "100mbit,20ms", "100mbit,50ms", "100mbit,20ms,1%")
MIRRORS = {"plain": 3, "bricks": 2, "replica": 2}  # one brick, two bricks, or one replica set; with their weights
MIRROR_FILE_SYSTEMS = ("ext4", "ext4", "xfs", "btrfs")
MIRROR_LINKS = ("1000mbit", "100mbit", "100mbit,20ms", "100mbit,50ms", "20mbit,20ms", "100mbit,20ms,1%")


@dataclass(frozen=True)
class Shape:
    seed: int
    kind: str  # plain, replica or arbiter
    sets: int  # plain bricks or replica sets at the beginning
    fs: str  # one of FILE_SYSTEMS
    servers: str  # each server's link
    client: str
    old: int  # So many servers begin with the previous release.
    tuned: int = 0  # With 1, TCP has large buffers from the start, as many administrators arrange.
    archive: int = 0  # The volume has so many further files, which nobody changes, and begins with few free inodes.
    uses: int = 0  # With 1, the machines and the volume have all settings that the pages in docs/uses ask for.
    images: int = 0  # With 1, users copy and change images all the time, so that the bricks have shared blocks.
    mirror: str = "none"  # Otherwise another cluster has a volume of this shape, which becomes a mirror.
    mirror_fs: str = "ext4"
    mirror_link: str = "1000mbit"

    @staticmethod
    def draw(seed: int, has_old_build: bool, fs: str | None = None) -> "Shape":
        """`fs` takes the place of the file system that the seed chooses."""
        chance = random.Random(f"shape {seed}")
        kind = chance.choices(("replica", "plain", "arbiter"), (5, 3, 1))[0]
        shape = Shape(seed, kind, chance.choice((1, 1, 2)) + (kind == "plain"),
                      chance.choices(list(FILE_SYSTEMS), list(FILE_SYSTEMS.values()))[0],
                      chance.choices(("1000mbit", "100mbit", "100mbit,2ms"), (4, 4, 1))[0],
                      chance.choice(CLIENT_LINKS),
                      chance.choice((0, 0, 0, 0, 1, 2)) * has_old_build, chance.choice((0, 1, 1)))
        shape = replace(shape, fs=fs or shape.fs, images=int((fs or shape.fs) != "ext4"))
        other = random.Random(f"mirror {seed}")
        shape = replace(shape, mirror=other.choices(list(MIRRORS), list(MIRRORS.values()))[0],
                        mirror_fs=other.choice(MIRROR_FILE_SYSTEMS), mirror_link=other.choice(MIRROR_LINKS))
        if shape.old:
            return replace(shape, tuned=1)  # Release 0.4.0 stalls when a reply fills a socket's buffer.
        can_have_archive = (shape.fs, shape.sets) == ("ext4", 1) and "ms" not in shape.servers
        has_archive = can_have_archive and chance.random() < ARCHIVE_SHARE
        return replace(shape, archive=ARCHIVE_FILES * has_archive, uses=int(chance.random() < USES_SHARE))

    def file_system_of(self, server: int) -> str:
        """Servers count from 0. The replicas of a set must have one type of file system, so a mixed site has only xfs.
        One of its first three servers cannot clone."""
        if self.fs != "mixed":
            return self.fs
        return "xfs-without-reflinks" if server == self.seed % 3 else "xfs"

    def file_system_after(self, can_clone: bool) -> str:
        """In a mixed site, a disk that can clone is replaced by one that cannot, and the other way round."""
        if self.fs != "mixed":
            return self.fs
        return "xfs-without-reflinks" if can_clone else "xfs"

    def __str__(self) -> str:
        return " ".join(["site", *(f"{key}={value}" for key, value in asdict(self).items())])


@dataclass(frozen=True)
class Action:
    row: str
    seed: int  # of all that the row chooses

    def __str__(self) -> str:
        return f"{self.row} {self.seed}"


def load_list(path: Path) -> tuple[Shape, list[Action]]:
    """The first line is the shape, and each further one an action. A # begins a comment."""
    try:
        (_, *pairs), *actions = filter(None, (line.partition("#")[0].split() for line in path.read_text().splitlines()))
        fields = {key: int(value) if value.isdigit() else value for key, value in (pair.split("=") for pair in pairs)}
        return Shape(**fields), [Action(row, int(seed)) for row, seed in actions]
    except (OSError, TypeError, ValueError) as error:
        raise Failed(f"{path} is not a list of actions: {error}") from error


def save_list(path: Path, shape: Shape, actions: list[Action]) -> None:
    path.write_text("".join(f"{line}\n" for line in (shape, *actions)))
