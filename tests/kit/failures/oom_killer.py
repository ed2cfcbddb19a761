"""Lets the kernel's OOM killer end a server. It needs root, and control groups of either version."""

from __future__ import annotations

import os
import re
import uuid
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

import pytest
import redis
from tests.kit.lab import LabHost, cgroups
from tests.kit.waiting import wait_for


def kill_for_memory(pid: int, server: redis.Redis, key: str) -> None:
    """Give a server 16 MiB more than it has, and send it 64 MiB. The kernel must count the kill.

    Args:
        pid: its process on this machine. A process that replaces it has no limit.
        server: a client that does not retry.
        key: a key that the server owns.
    """
    with limited(pid, 16 << 20) as group:
        with pytest.raises(redis.ConnectionError):
            server.set(key, "x" * (64 << 20))
        assert cgroups.oom_kills(group) > 0, "the server has ended for another reason"


@contextmanager
def limited(pid: int, more: int) -> Iterator[Path]:
    """Put a process into a cgroup in which it may take `more` bytes. It must end before the context does."""
    group = cgroups.memory_root() / f"shardwright-test-{uuid.uuid4().hex}"
    processes = group / "cgroup.procs"
    with ExitStack() as stack:
        try:
            group.mkdir()
            stack.callback(group.rmdir)
            cgroups.limit_memory(group, more)
        except OSError as error:
            pytest.skip(f"no group of processes with a limit can be made here: {error}")
        processes.write_text(str(pid))
        stack.callback(wait_for, lambda: not processes.read_text())
        yield group


def pid_of(host: LabHost, server: redis.Redis) -> int:
    """The process on this machine of a server in the lab. The host knows it by another number."""
    space, inner = os.readlink(f"/proc/{host.machine.leader()}/ns/pid"), server.info("server")["process_id"]
    for process in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):
            named = re.search(rf"(?m)^NSpid:.*\t{inner}$", (process / "status").read_text())
            if named and os.readlink(process / "ns/pid") == space:
                return int(process.name)
    raise LookupError(f"{host.name} has no process {inner}")
