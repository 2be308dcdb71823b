"""Carries out the Dockerfile's runtime stage in a directory that holds a new Debian."""

import json
import re
import shutil
import subprocess
from pathlib import Path
from typing import NamedTuple

ENVIRONMENT = {"PATH": "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "HOME": "/root"}


class Failed(Exception):
    """Said to the user as it is."""


class Image(NamedTuple):
    root: Path
    entrypoint: list[str]
    command: list[str]


def run(*command: str | Path) -> str:
    done = subprocess.run(command, env=ENVIRONMENT, capture_output=True, text=True, check=False)
    if done.returncode != 0:
        raise Failed(f"{' '.join(map(str, command))}: status {done.returncode}\n{done.stdout}{done.stderr}")
    return done.stdout


def build(source: Path, root: Path, package: Path) -> Image:
    """`package` stands for the result of the stage of that name."""
    text = (source / "Dockerfile").read_text().replace("\\\n", "")
    stage = re.search(r"^FROM debian:\S+ AS runtime\n(.*?)(^FROM |\Z)", text, re.MULTILINE | re.DOTALL)
    if not stage:
        raise Failed("the Dockerfile has no stage runtime that begins with Debian")
    image = Image(root, [], [])
    for line in re.findall(r"^[^#\n].*", stage[1], re.MULTILINE):
        print(line, flush=True)
        argument = line.partition(" ")[2]
        match line.split():
            case ["COPY", "--from=package", _, target]:
                shutil.copy(package, f"{root}{target}")
            case ["COPY", file, target]:
                shutil.copy(source / file, f"{root}{target}")
            case ["RUN", *_]:
                run("chroot", root, "sh", "-c", argument)
            case ["ENTRYPOINT", *_]:
                image = image._replace(entrypoint=json.loads(argument))
            case ["CMD", *_]:
                image = image._replace(command=json.loads(argument))
            case _:
                raise Failed(f"this check does not know the instruction {line}")
    return image
