"""The commands that make and serve a volume of voldfs without management."""

import hashlib
import json
import os
from collections.abc import Callable
from pathlib import Path
from typing import Any, NamedTuple


class Brick(NamedTuple):
    """Or a replica."""

    id: str
    host: str
    port: int
    path: str
    command: list[str]  # that serves it


def write_map(map_file: str, document: dict[str, Any]) -> None:
    del document["checksum"]
    canonical = json.dumps(document, sort_keys=True, separators=(",", ":"), ensure_ascii=False)
    Path(map_file).write_text(json.dumps(document | {"checksum": hashlib.sha256(canonical.encode()).hexdigest()}))


def make_bricks(run: Callable[..., object], programs: str, map_file: str, *arguments: str,
                encryption: str | None = None) -> list[Brick]:
    """Writes the map, and prepares or adopts the directories. `arguments` are those of `voldctl map create`."""
    run(f"{programs}/voldctl", "map", "create", f"--out={map_file}", *arguments)
    document: dict[str, Any] = json.loads(Path(map_file).read_text())
    if encryption:
        document["options"]["transport.encryption"] = encryption
        write_map(map_file, document)
    bricks = []
    for whole in document["bricks"]:
        for number, each in enumerate(whole.get("replicas", [whole])):
            os.makedirs(each["path"], exist_ok=True)
            flags = [f"--path={each['path']}", f"--map={map_file}"]
            first = ["--first-replica"] if "replicas" in whole and number == 0 else []
            run(f"{programs}/voldctl", "brick", "init", *flags, *first)
            flags += [f"--listen={each['host']}:{each['port']}", f"--unix={each['unix']}"]
            command = [f"{programs}/voldbrick", *flags]
            bricks.append(Brick(each["id"], each["host"], each["port"], each["path"], command))
    return bricks
