"""A true power cut for servers on loopback: what they have not synced is lost. For hosts, see `Lab.cut_power`."""

from __future__ import annotations

import os
import shutil
import signal
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from tests.kit.lab.disk import Disk
from tests.kit.processes import working_in
from tests.kit.waiting import wait_for


@contextmanager
def disk_at(path: Path, kind: str = "ext4") -> Iterator[Disk]:
    """An empty disk, usually for `paths.base` of a deployment. Skips the test where it can't be mounted."""
    disk = Disk(path, kind)
    try:
        disk.create()
        yield disk
    finally:
        _kill_users(disk)
        disk.remove()


def cut_power(*disks: Disk) -> None:
    """Kill all that runs on these disks, and mount what is left of them. As at a boot, their folder `run` is empty."""
    # No server may see its disk fail, or another server end.
    for disk in disks:
        _signal_users(disk, signal.SIGSTOP)
    for disk in disks:
        disk.cut()
    for disk in disks:
        _kill_users(disk)
        disk.recover()
        for folder in disk.path.glob("run/*/"):
            shutil.rmtree(folder)


def _kill_users(disk: Disk) -> None:
    wait_for(lambda: not _signal_users(disk, signal.SIGKILL), f"all processes on {disk.path} have ended")


def _signal_users(disk: Disk, number: int) -> set[int]:
    """Signal the processes that work on the disk, or run a program or a script from it. Returns them."""
    users = set(working_in(disk.path))
    for process in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):
            words = (process / "cmdline").read_bytes().split(b"\0")
            if any(word.startswith(bytes(disk.path) + b"/") for word in words[:2]):
                users.add(int(process.name))
    users.discard(os.getpid())
    for pid in users:
        with suppress(ProcessLookupError):
            os.kill(pid, number)
    return users
