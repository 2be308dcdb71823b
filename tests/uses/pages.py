"""Reads the steps that a page of the manual gives, so that a test does exactly what the page says."""

import re
import textwrap
from dataclasses import dataclass
from pathlib import Path

from harness.checks import Failed

DOCS = Path(__file__).resolve().parents[2] / "docs"
BLOCK = re.compile(r"^(?P<lead>\S.*)\n\n(?P<text>(?: {4}.*\n|\n(?= {4}))+)", re.MULTILINE)
NAMES_A_FILE = re.compile(r"\b(?P<verb>Put|Add) this (?:into|to) `(?P<path>/[^`]+)`[^`]*:$", re.IGNORECASE)


@dataclass(frozen=True)
class Block:
    """Indented lines: a file's text after "Put this into `PATH`:" or "Add this to `PATH`:", and otherwise commands."""

    lead: str  # the line of prose before it
    text: str

    @property
    def script(self):
        named = NAMES_A_FILE.search(self.lead)
        if not named:
            return self.text
        arrow = ">" if named["verb"].lower() == "put" else ">>"
        return f"mkdir -p {Path(named['path']).parent}\ncat {arrow}{named['path']} <<'END'\n{self.text}END\n"


def blocks(page, heading):
    """Returns the blocks between `heading` and the next heading of docs/`page`."""
    found = re.search(rf"^#+ {re.escape(heading)}\n(.*?)(?=^#|\Z)", (DOCS / page).read_text(), re.MULTILINE | re.DOTALL)
    result = [Block(each["lead"], textwrap.dedent(each["text"])) for each in BLOCK.finditer(found[1] if found else "")]
    if not result:
        raise Failed(f'{page} has no section "{heading}" with a block')
    return result


def script(page, heading):
    """Returns a shell script that takes all steps of a section."""
    return "".join(block.script for block in blocks(page, heading))


def fstab_line():
    return re.search(r"\S+:/vol +/mnt +voldfs .*", (DOCS / "install.md").read_text())[0]
