#!/usr/bin/env python3
"""check_rooms.py SOURCE: checks the includes against tests/lint/layers.txt, and that no class is spread over files."""

import re
import sys
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from posixpath import dirname, normpath

TABLE = "tests/lint/layers.txt"
FILES_PER_CLASS_MAX = 2

INCLUDE = re.compile(r'\s*#\s*include\s*(["<])([^">]+)')
# Comments, preprocessor lines, raw strings, strings, numbers (which may hold a ') and characters.
NOT_CODE = re.compile(
    r"""//[^\n]*|/\*.*?\*/|^[ \t]*\#(?:\\\n|[^\n])*|R"(\w*)\(.*?\)\1"|"(?:\\.|[^"\\])*"|\b\d[\w']*|'(?:\\.|[^'\\])*'""",
    re.DOTALL | re.MULTILINE)

Sources = dict[str, str]  # the text of each file, by its path from the top


@dataclass
class Folder:
    path: str
    uses: list[str] = field(default_factory=list)
    rooms: list[str] = field(default_factory=list)  # paths from the top, bottom up; the folder itself is one of them


def read_table(text: str) -> dict[str, Folder]:
    """Returns the folder of each room. Ends the process if the table is malformed."""
    folders: list[Folder] = []
    for number, line in enumerate(text.splitlines(), start=1):
        match line.partition("#")[0].split():
            case []:
                pass
            case ["folder", path]:
                folders.append(Folder(path))
            case ["rooms", *names] if folders:
                folders[-1].rooms += [normpath(f"{folders[-1].path}/{name}") for name in names]
            case ["uses", *paths] if folders:
                for path in paths:
                    if not any(path == earlier.path or path in earlier.rooms for earlier in folders[:-1]):
                        sys.exit(f"{TABLE}:{number}: {path} is not in an earlier entry")
                folders[-1].uses += paths
            case _:
                sys.exit(f"{TABLE}:{number}: expected 'folder PATH', 'uses PATH...' or 'rooms NAME...'")
    folder_of: dict[str, Folder] = {}
    for folder in folders:
        if folder.path not in folder.rooms:
            folder.rooms.append(folder.path)
        for room in folder.rooms:
            if room in folder_of:
                sys.exit(f"{TABLE}: {room} is listed twice")
            folder_of[room] = folder
    return folder_of


def read_sources(top: Path) -> Sources:
    tops = [path for path in top.iterdir() if path.is_dir() and not path.name.startswith((".", "build"))]
    paths = sorted(path for folder in tops for path in folder.rglob("*") if path.suffix in (".cc", ".h", ".inc"))
    return {str(path.relative_to(top)): path.read_text(encoding="utf-8") for path in paths}


def check_places(sources: Sources, folder_of: dict[str, Folder]) -> Iterator[str]:
    present = {dirname(path) for path in sources}
    for room in sorted(present):
        if f"{room}/".startswith("tests/unit/"):
            if room.removeprefix("tests/unit/") not in folder_of:
                yield f"{room}: mirrors no room of {TABLE}"
        elif not f"{room}/".startswith("tests/") and room not in folder_of:
            yield f"{room}: is no room of {TABLE}"
    for room, folder in folder_of.items():
        if room != folder.path and room not in present:
            yield f"{TABLE}: {room} has no sources"


def may_include(room: str, other: str, folder_of: dict[str, Folder]) -> bool:
    folder = folder_of[room]
    if other in folder.rooms:
        return folder.rooms.index(other) <= folder.rooms.index(room)
    return other in folder_of and (other in folder.uses or folder_of[other].path in folder.uses)


def check_includes(sources: Sources, folder_of: dict[str, Folder]) -> Iterator[str]:
    for path, text in sources.items():
        room = dirname(path)
        for number, line in enumerate(text.splitlines(), start=1):
            if not (include := INCLUDE.match(line)):
                continue
            quote, included = include.groups()
            if included not in sources:
                if quote == '"':
                    yield f'{path}:{number}: "{included}" is no path from the top of the repository'
            elif room in folder_of and not may_include(room, dirname(included), folder_of):
                yield f"{path}:{number}: {room} may not include {included}"


def declarations(text: str) -> Iterator[tuple[list[str], str, bool]]:
    """Yields the namespaces, the text up to the first { or ;, and whether a { follows, for all at namespace scope.

    An anonymous namespace has the name "".
    """
    namespaces: list[str] = []
    depth = 0  # of braces that are not a namespace's
    for head, mark in re.findall(r"([^{};]*)([{};])", NOT_CODE.sub(" ", text)):
        if mark == "}":
            if depth > 0:
                depth -= 1
            elif namespaces:
                namespaces.pop()
        elif depth == 0 and mark == "{" and (opened := re.fullmatch(r"\s*(?:inline\s+)?namespace\s*([\w:]*)\s*", head)):
            namespaces.append(opened[1])
        else:
            if depth == 0:
                yield list(namespaces), head.strip(), mark == "{"
            depth += mark == "{"


def class_of(head: str, has_body: bool) -> str | None:
    """Returns the class that a declaration defines, or defines a member of, as the declaration spells it."""
    head = re.sub(r"\boperator\b.*", "operator(", head, flags=re.DOTALL)
    head = re.sub(r"\[\[.*?\]\]|\balignas\(.*?\)", "", head)
    count = 1
    while count:
        head, count = re.subn(r"<[^<>]*>", "", head)
    if defined := re.fullmatch(r"\s*(?:template\s*)?(?:class|struct)\s+(\w+(?:::\w+)*)\s*(?:final\s*)?(?::[^:].*)?",
                               head, re.DOTALL):
        return defined[1] if has_body else None
    # A head that starts with a comma or a parenthesis is the rest of one that braces have interrupted.
    if re.match(r"[,)]|(using|class|struct|enum|extern)\b|template\s+(class|struct)\b[^(]*$", head):
        return None
    member = re.search(r"(\w+(?:::\w+)*)::~?\w+\s*$", re.split(r"[(=\[]", head)[0])
    return member[1] if member else None


def check_classes(sources: Sources) -> Iterator[str]:
    files_of: dict[str, list[str]] = defaultdict(list)
    for path, text in sources.items():
        if not path.endswith(".cc"):
            continue
        shared: set[str] = set()
        local: set[str] = set()
        for namespaces, head, has_body in declarations(text):
            if name := class_of(head, has_body):
                (local if "" in namespaces else shared).add("::".join([*filter(None, namespaces), name]))
        for name in shared - local:
            files_of[name].append(path)
    for name, paths in sorted(files_of.items()):
        if len(paths) > FILES_PER_CLASS_MAX:
            yield f"{name} is defined in more than {FILES_PER_CLASS_MAX} .cc files: {' '.join(paths)}"


def check(table: str, sources: Sources) -> list[str]:
    """Returns a line for each fault."""
    folder_of = read_table(table)
    return [*check_places(sources, folder_of), *check_includes(sources, folder_of), *check_classes(sources)]


def main() -> int:
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    top = Path(sys.argv[1])
    faults = check((top / TABLE).read_text(encoding="utf-8"), read_sources(top))
    for fault in faults:
        print(fault)
    return 1 if faults else 0


if __name__ == "__main__":
    sys.exit(main())
