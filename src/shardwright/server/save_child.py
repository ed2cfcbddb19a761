"""`SaveChild`: the process that writes a snapshot, a full copy or an append-only file, from `INFO`. Pure.

A server has one child at a time. While that hangs, it saves nothing, and no replica gets a full copy.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from shardwright.model.wording import duration
from shardwright.server.replies import number

_AGES = {"rdb_current_bgsave_time_sec": "snapshot", "aof_current_rewrite_time_sec": "AOF rewrite"}
_SLOWEST = 10 << 20
"""Bytes that a child writes in a second, at least."""
_LEAST_PATIENCE = 60.0


@dataclass(frozen=True, slots=True)
class SaveChild:
    """A child that runs.

    Attributes:
        task: what it writes, in words.
        age: seconds since its start.
        quiet: seconds since it has last reported to the server.
        saved_keys: its progress at that time.
        patience: seconds for which a working child may be quiet. It reports only after each 1,024 keys, and those
            may hold all the data.
    """

    task: str
    age: int
    quiet: int
    saved_keys: int
    patience: float

    @classmethod
    def of(cls, info: Mapping[str, str]) -> SaveChild | None:
        """Read the child from the sections persistence and memory; None if there is none."""
        for field, task in _AGES.items():
            if info.get(field, "-1") == "-1":
                continue
            age, saved_keys = number(info, field), number(info, "current_save_keys_processed")
            quiet = number(info, "current_cow_size_age") if saved_keys else age
            return cls(task, age, quiet, saved_keys, _LEAST_PATIENCE + number(info, "used_memory") / _SLOWEST)
        return None

    @property
    def is_stuck(self) -> bool:
        """Whether it has been quiet for longer than all its work should take."""
        return self.quiet >= self.patience

    def __str__(self) -> str:
        """What the server has. This follows its name."""
        return (
            f"has a child that began its {self.task} {duration(self.age)} ago, and has reported no progress for "
            f"{duration(self.quiet)}"
        )


def end_child(server_pid: int) -> str:
    """How to end a child. After any signal but USR1, the server takes the save as failed, and refuses writes."""
    return (
        f"where the server runs,  pgrep -a -P {server_pid}  shows the child. End it:  kill -USR1 CHILD && kill -CONT CHILD  "
        "If it stays, check the disk (dmesg). After kill -9, send BGSAVE: the server may refuse writes until a save succeeds"
    )
