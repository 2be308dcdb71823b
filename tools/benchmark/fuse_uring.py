"""The kernel's switch for FUSE over io_uring. It is off by default, and holds for new mounts."""

import contextlib
import os
from collections.abc import Iterator
from pathlib import Path

SWITCH = Path("/sys/module/fuse/parameters/enable_uring")


def is_on() -> bool:
    return SWITCH.exists() and SWITCH.read_text() == "Y\n"


@contextlib.contextmanager
def switched(on: bool) -> Iterator[None]:
    """Sets the switch meanwhile, if the kernel has it and lets us. is_on() tells."""
    must_switch = is_on() != on and os.access(SWITCH, os.W_OK)
    if must_switch:
        SWITCH.write_text("Y" if on else "N")
    try:
        yield
    finally:
        if must_switch:
            SWITCH.write_text("N" if on else "Y")
