"""Every verb of voldctl is in a row, only reads, or is excused."""

import re

from harness.builds import Build
from harness.checks import Failed, run
from table import ROWS

READ_ONLY = {
    "status", "doctor", "events", "top", "get-state", "dashboard", "pool list", "peer status", "peer token",
    "webhook list", "map show", "map place", "volume info", "volume list", "volume status", "volume top", "volume get",
    "volume ok-to-stop", "volume secret", "volume map", "snapshot list", "snapshot info", "snapshot status",
    "mirror status",
}
EXCUSED = {
    "map create": "It writes a file, for a volume without a cluster.",
    "brick init": "It is for a volume without a cluster, and for a plain brick whose files are lost.",
    "brick clean-glusterfs": "It works on a directory that is no brick of voldfs.",
    "peer recover": "It gives up most of the servers for good, and with them the volume.",
}


def subcommands(build: Build, *words: str) -> list[str]:
    """They follow the options in the output of --help."""
    text = run(build.bin / "voldctl", *words, "--help")
    if "SUBCOMMAND" not in text:
        return []
    return re.findall(r"^  ([a-z][a-z-]*)  ", text.partition("\nOptions:")[2], re.MULTILINE)


def expect_all_covered(build: Build) -> None:
    verbs = set()
    for first in subcommands(build):
        verbs |= {f"{first} {verb}" for verb in subcommands(build, first)} or {first}
    known = READ_ONLY.union(EXCUSED, *(row.verbs for row in ROWS.values()))
    if missing := sorted(verbs - known):
        raise Failed(f"these verbs need a row in tests/site, or an entry in verbs.py: {', '.join(missing)}")
    if unknown := sorted(known - verbs):
        raise Failed(f"tests/site names verbs that voldctl lacks: {', '.join(unknown)}")
