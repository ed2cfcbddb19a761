"""`AofRewrite`: a new append-only file that a server is writing, from the fields of `INFO persistence`. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from shardwright.server.replies import number


@dataclass(frozen=True, slots=True)
class AofRewrite:
    """A rewrite that runs, or is scheduled.

    Attributes:
        runs: whether a child is at work: on this file, or on a snapshot that comes first.
        saved_keys, total_keys: the progress of that child. It reports only after each 1,024 keys.
        attempts: rewrites that the server has begun since its start.
        is_first: whether none has ended since its start.
        last_failed: whether the last one has failed.
        base_size: bytes of the file after the last rewrite that succeeded.
    """

    runs: bool
    saved_keys: int
    total_keys: int
    attempts: int
    is_first: bool
    last_failed: bool
    base_size: int

    @classmethod
    def of(cls, info: Mapping[str, str]) -> AofRewrite | None:
        """Read the rewrite; None if there is none, or if the server would not load its file."""
        in_progress = info.get("aof_rewrite_in_progress") == "1"
        is_pending = in_progress or info.get("aof_rewrite_scheduled") == "1"
        if info.get("aof_enabled") != "1" or not is_pending:
            return None
        return cls(
            runs=in_progress or info.get("rdb_bgsave_in_progress") == "1",
            saved_keys=number(info, "current_save_keys_processed"),
            total_keys=number(info, "current_save_keys_total"),
            attempts=number(info, "aof_rewrites"),
            is_first=info.get("aof_last_rewrite_time_sec") == "-1",
            last_failed=info.get("aof_last_bgrewrite_status") == "err",
            base_size=number(info, "aof_base_size"),
        )

    def __str__(self) -> str:
        """What the server does. This follows its name."""
        progress = f" ({self.saved_keys:,} of {self.total_keys:,} keys)" if self.total_keys else ""
        return f"writes its append-only file{progress}"
