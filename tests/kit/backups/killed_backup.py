"""Runs a backup or a restore, and kills it, or a server, right before or after one of its effects.

    python -m tests.kit.backups.killed_backup NUMBER[:PATTERN] before|after tool|server shardwright|pyinfra ARGUMENTS...

Effects of a backup: a snapshot is sent, a file is written to its disk. Effects of a restore: its note, a batch of keys,
functions, a change of users. The first effect has the number 1. With `server`, only effects on servers count, and
that server is killed. With a pattern, only effects whose description matches it count. A pattern can also name the
effects of a seed boot: an upload, a batch of changes on a host, steps that form the cluster.

In a restore of lost shards, waits for a dead server and for the ban on forgotten nodes are shortened.
"""

from __future__ import annotations

import os
import re
import runpy
import signal
import subprocess
import sys
from collections.abc import Callable, Sequence
from functools import partial
from itertools import count
from typing import Any

_COUNTED = {
    ("SET", "shardwright:restoring"),
    ("DEL", "shardwright:restoring"),
    ("FUNCTION", "LOAD"),
    ("ACL", "SETUSER"),
}
_OF_LOST_SHARDS = {
    ("CONFIG", "SET"),
    ("FLUSHALL",),
    *(("CLUSTER", word) for word in ("MEET", "FORGET", "ADDSLOTSRANGE")),
}
_OF_SEEDS = {("CLUSTER", word) for word in ("ADDSLOTSRANGE", "MEET", "RESET", "REPLICATE", "MIGRATESLOTS")}


def watch(fatal: int, pattern: str, moment: str, victim: str) -> None:
    """Number the effects of this process."""
    from shardwright.adapters.resp import RespTransport
    from shardwright.backups.control.copy_shard import ShardCopier
    from shardwright.backups.control.restore_keys import HiddenKeyWriter, StreamKeyWriter
    from shardwright.modes.cluster.control import run
    from shardwright.platforms.hosts.control.host_access import HostAccess
    from shardwright.platforms.hosts.control.seed_files import HostSeedFiles
    from shardwright.platforms.hosts.control.shared_backup import SharedBackup

    numbers = count(1)
    lost = "allow=loses-shard" in sys.argv
    counted = _COUNTED | (_OF_LOST_SHARDS if lost else _OF_SEEDS if pattern else set())
    if lost:
        run.BAN = 0.0

    def wrap(owner: object, name: str, described: Callable[..., tuple[object, object]]) -> None:
        real = getattr(owner, name)

        def watched(*given: Any, **named: Any) -> Any:
            what, seat = described(*given)
            call = partial(real, *given, **named)
            counts = what and (seat or victim == "tool") and re.search(pattern, f"{what} {seat}")
            if not counts or next(numbers) != fatal:
                return call()
            done = call() if moment == "after" else None
            print(f"killed {moment} effect {fatal}: {what} {seat}", flush=True)
            os.kill(listener(str(seat)) if victim == "server" else os.getpid(), signal.SIGKILL)
            if lost:
                hurry()
            return done if moment == "after" else call()

        setattr(owner, name, watched)

    if "backup" in sys.argv:
        wrap(os, "fsync", lambda _: ("fsync", ""))
    if pattern and not lost:
        wrap(HostSeedFiles, "send", lambda _, seat, __: ("upload", seat))
        wrap(SharedBackup, "copy", lambda _, __, ___, instance, *____: ("upload", instance.seat))
        wrap(HostAccess, "carry_out", lambda _, __, changes, ___: _seeding(changes))
    wrap(ShardCopier, "_receive", lambda _, step, *__: ("snapshot", step.node))
    for kind in (StreamKeyWriter, HiddenKeyWriter):
        wrap(kind, "write", lambda writer, *_: ("keys", writer.shard.primary))
    wrap(RespTransport, "_ask_one", lambda _, lane, batch, __: (_commands(batch) & counted, lane[0]))


def _commands(batch: Sequence[tuple[object, ...]]) -> set[tuple[object, ...]]:
    """The first words of each command. A transaction reads or writes hidden keys, and is no effect of its own."""
    return set() if ("MULTI",) in batch else {command[:2] for command in batch}


def hurry() -> None:
    """Let the run's time pass faster from now on."""
    from shardwright.adapters.clock import RealClock

    now, began = RealClock.now, RealClock().now()
    RealClock.now = lambda self: began + 30 * (now(self) - began)  # type: ignore[method-assign]


def _seeding(changes: Sequence[Any]) -> tuple[str, str]:
    """The first change of a batch that is part of a seed boot, and its server; empty if there is none."""
    text = next((change.text for change in changes if change.stage.value == "Seed servers"), "")
    return text, "".join(re.findall(r"\S+:\d+", text))


def listener(seat: str) -> int:
    """The process that listens on the port in the name of a seat."""
    words = ["ss", "-Hltnp", f"sport = :{seat.rpartition(':')[2]}"]
    return int(re.findall(r"pid=(\d+)", subprocess.run(words, capture_output=True, text=True, check=True).stdout)[-1])


if __name__ == "__main__":
    _, number, when, whom, *sys.argv = sys.argv
    if sys.argv[0] == "pyinfra":
        __import__("gevent.monkey").monkey.patch_all()  # as pyinfra does, before all other imports
    number, _, wanted = number.partition(":")
    watch(int(number), wanted, when, whom)
    if sys.argv[0] == "pyinfra":
        runpy.run_module("pyinfra", run_name="__main__")
    else:
        from shardwright.frontends.cli import main

        main(sys.argv[1:])
