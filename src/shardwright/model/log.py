"""Lines of the servers' logs, and which of them a user wants."""

from __future__ import annotations

from dataclasses import dataclass

from shardwright.model.seat import Seat

SECOND = 10**9
"""Times of lines are nanoseconds since 1970. A float would lose digits that Kubernetes tells lines apart by."""


@dataclass(frozen=True, slots=True)
class LogLine:
    """One line. `source` is a server's seat, or a process beside it: ``cache-1:6379/sentinel``."""

    time: int
    source: Seat
    text: str
    in_logfile: bool = False
    """Whether it is from the file that `settings` names. Its server then has two logs."""


@dataclass(frozen=True, slots=True)
class LogQuery:
    """The last `lines` lines from the time `since` on. None and 0 mean no limit."""

    since: int = 0
    lines: int | None = None
