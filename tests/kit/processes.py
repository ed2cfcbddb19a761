"""Finds processes of this machine. Any process can end while it is looked at."""

from __future__ import annotations

import os
import re
import resource
import signal
from contextlib import suppress
from pathlib import Path

RLIMIT_LOCKS = 10
MARKS = range(0x53000000, 0x53000000 + (1 << 22))


def mark_processes() -> int:
    """Mark this process, and all that it starts from now on. Returns the mark. An inherited one stays.

    The mark is a value of the limit on file locks, which Linux does not enforce. Unlike a variable, a parent or a
    session, it survives `env -i`, a daemon's fork and `setsid`.
    """
    mark, hard_limit = resource.getrlimit(RLIMIT_LOCKS)
    if mark not in MARKS:
        mark = MARKS[os.getpid()]
        with suppress(ValueError):  # under a lower hard limit, only descendants are found
            resource.setrlimit(RLIMIT_LOCKS, (mark, hard_limit))
    return mark


def is_ours(pid: str) -> bool:
    """Whether this process has started it, also as a daemon or on a lab host. Raises `OSError` if it has ended."""
    mark = mark_processes()
    # A daemon keeps only the mark. On a lab host, systemd resets the mark, but its parent has it.
    while pid != "0":
        process = Path("/proc", pid)
        if pid == str(os.getpid()) or re.search(rf"file locks +{mark} ", (process / "limits").read_text()):
            return True
        after_name = (process / "stat").read_bytes().rpartition(b")")[2]
        pid = after_name.split()[1].decode()
    return False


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
