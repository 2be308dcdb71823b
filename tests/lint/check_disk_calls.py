#!/usr/bin/env python3
"""Fails if brick/store or brick/server changes a file without store::Disk, for replicas would miss that change.

Usage: check_disk_calls.py SOURCE-DIRECTORY
"""

import re
import sys
from collections.abc import Iterator
from pathlib import Path

# The calls that a file may make by itself, because they touch only what each replica keeps for itself.
ALLOWED = {
    "server/net/listener.cc": "chmod mkdir unlink",  # the unix socket
    "store/disk/state/boot.cc": "sync_file_system",
    "store/disk/state/brick_directory.cc": "ftruncate openat pwrite",  # lock
    "store/disk/state/keyring_files.cc": "unlinkat",
    "store/disk/space/reserve.cc": "fallocate fsync ftruncate mkdirat mknodat openat unlinkat",
    "store/disk/state/service_record.cc": "fsync ftruncate pwrite sync_file_system unlinkat utimensat",  # its own state
    "store/store_init.cc": "futimens mkdirat unlinkat utimensat",  # before the brick is a replica
    "store/tables/damage_watch.cc": "msync",  # changed
}
IMPLEMENTATION = ("store/disk/calls/disk.cc", "store/disk/calls/disk.h", "store/disk/calls/plain_disk.cc",
                  "store/disk/calls/plain_disk.h", "store/past/keeping_disk.h")

MUTATING = re.compile(
    r"pwrite(v2?)?|f?truncate|(posix_)?fallocate|copy_file_range|sendfile|splice|creat|rmdir|remove_all"
    r"|[fl]?ch(mod|own)(at)?|utimensat|futimens|[fl]?utimes?|[fl]?(set|remove)xattr|renameat2?"
    r"|(mkdir|mknod|mkfifo|symlink|unlink)(at)?|linkat|f(data)?sync|syncfs|sync_file_(range|system)|msync"
)
# Functions of our own have these names too, so they count only with `::` in front.
MUTATING_IF_GLOBAL = ("link", "remove", "rename", "write", "writev")
COMMENT_OR_LITERAL = re.compile(r"""//[^\n]*|/\*.*?\*/|'"'|"(?:\\.|[^"\\\n])*\"""", re.DOTALL)
FREE_CALL = re.compile(r"(?<![\w.>:])(::|std::(?:filesystem::)?)?(\w+)\(")


def arguments_at(code: str, start: int) -> str:
    """Returns the arguments that begin at `start`, without what is in nested parentheses."""
    depth, text = 0, ""
    for character in code[start:]:
        depth += (character == "(") - (character == ")")
        if depth < 0:
            break
        if depth == 0:
            text += character
    return text


def is_mutating(name: str, is_global: bool, arguments: str) -> bool:
    if name == "openat" or (name == "open" and is_global):
        has_mode = arguments.count(",") == (3 if name == "openat" else 2)
        return has_mode or "O_TRUNC" in arguments
    if name == "ioctl":
        return re.search(r"FS_IOC_(FS)?SET|FICLONE", arguments) is not None
    return MUTATING.fullmatch(name) is not None or (is_global and name in MUTATING_IF_GLOBAL)


def mutating_calls(source: str) -> Iterator[tuple[int, str]]:
    """Yields the line and the name of each."""
    code = COMMENT_OR_LITERAL.sub(lambda found: "\n" * found[0].count("\n"), source)
    for call in FREE_CALL.finditer(code):
        if is_mutating(call[2], call[1] is not None, arguments_at(code, call.end())):
            yield code.count("\n", 0, call.start()) + 1, call[2]


def main() -> int:
    sample = "disk().fsync(a); openat(a, f(b, c), d); // fsync(2)\n::unlinkat(a, b, 0); openat(a, b, c, 0);"
    assert list(mutating_calls(sample)) == [(2, "unlinkat"), (2, "openat")]
    brick = Path(sys.argv[1]) / "brick"
    paths = [path for layer in ("store", "server") for path in sorted((brick / layer).rglob("*.[ch]*"))]
    problems = [] if paths else [f"{brick} has no sources"]
    for path in paths:
        name = str(path.relative_to(brick))
        if name in IMPLEMENTATION:
            continue
        for line, call in mutating_calls(path.read_text()):
            if call not in ALLOWED.get(name, "").split():
                problems.append(f"brick/{name}:{line}: call {call}() through store::disk()")
    for problem in problems:
        print(problem)
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
