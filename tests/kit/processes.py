"""Finds processes of this machine. Any process can end while it is looked at."""

from __future__ import annotations

import os
import signal
from contextlib import suppress
from pathlib import Path


def working_in(directory: Path) -> list[int]:
    """The processes whose working directory is `directory`, or below it. It may have been deleted."""
    found = []
    for process in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):
            if Path(str((process / "cwd").readlink()).removesuffix(" (deleted)")).is_relative_to(directory):
                found.append(int(process.name))
    return found


def kill_working_in(directory: Path) -> None:
    for pid in working_in(directory):
        with suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)
