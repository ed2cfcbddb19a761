"""Runs a backup or a restore, and kills it, or a server, right before or after one of its effects.

    python -m tests.kit.killed_backup NUMBER before|after tool|server shardwright|pyinfra ARGUMENTS...

Effects of a backup: a snapshot is sent, a file is written to its disk. Effects of a restore: its note, a batch of keys,
functions, a change of users. The first effect has the number 1. With `server`, only effects on servers count, and
that server is killed.

The variable SEED_EFFECTS adds those of a seed boot: an upload, a batch of changes on a host, steps that form the cluster.
It is a regular expression, and only effects that match it count.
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


def watch(fatal: int, moment: str, victim: str) -> None:
    """Number the effects of this process."""
    from shardwright.adapters.resp import RespTransport
    from shardwright.platforms.hosts.control.host_access import HostAccess
    from shardwright.platforms.hosts.control.seed_files import SeedFiles
    from shardwright.storage.control.copy_shard import ShardCopier
    from shardwright.storage.control.restore_keys import StreamKeyWriter

    numbers = count(1)
    counted = _COUNTED | _OF_LOST_SHARDS if "allow=loses-shard" in sys.argv else _COUNTED
    chosen = os.environ.get("SEED_EFFECTS", "")
    counted = counted | _OF_SEEDS if chosen else counted

    def wrap(owner: object, name: str, described: Callable[..., tuple[object, object]]) -> None:
        real = getattr(owner, name)

        def watched(*given: Any, **named: Any) -> Any:
            what, seat = described(*given)
            call = partial(real, *given, **named)
            if (
                not (what and re.search(chosen, str(what)))
                or (victim == "server" and not seat)
                or next(numbers) != fatal
            ):
                return call()
            done = call() if moment == "after" else None
            print(f"killed {moment} effect {fatal}: {what} {seat}", flush=True)
            os.kill(listener(str(seat)) if victim == "server" else os.getpid(), signal.SIGKILL)
            return done if moment == "after" else call()

        setattr(owner, name, watched)

    if "backup" in sys.argv:
        wrap(os, "fsync", lambda _: ("fsync", ""))
    if chosen:
        wrap(SeedFiles, "_send", lambda _, __, instance, ___: ("upload", instance.seat))
        wrap(HostAccess, "carry_out", lambda _, __, changes: _seeding(changes))
    wrap(ShardCopier, "_receive", lambda _, step, *__: ("snapshot", step.node))
    wrap(StreamKeyWriter, "write", lambda writer, *_: ("keys", writer.shard.primary))
    wrap(RespTransport, "_ask_one", lambda _, lane, batch, __: ({c[:2] for c in batch} & counted, lane[0]))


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
    watch(int(number), when, whom)
    if sys.argv[0] == "pyinfra":
        runpy.run_module("pyinfra", run_name="__main__")
    else:
        from shardwright.frontends.cli import main

        main(sys.argv[1:])
