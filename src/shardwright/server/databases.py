"""Runs commands in a numbered database, on a connection that otherwise stays in database 0. Pure."""

from __future__ import annotations

from collections.abc import Sequence

from shardwright.model.wire import Answer, Command, ReplyError, Silence
from shardwright.ports import WithBreaks


def in_database(number: int, batch: Sequence[Command]) -> Sequence[Command]:
    """The commands that run `batch` in a database, and return to database 0."""
    commands = (("SELECT", number), *batch, ("SELECT", 0))
    return WithBreaks(commands) if isinstance(batch, WithBreaks) else commands


def without_select(answer: Answer) -> Answer:
    """The answer to `in_database`, without the replies to `SELECT`.

    If `SELECT` failed, the other replies came from the wrong database, so each is replaced with that error.
    """
    if isinstance(answer, Silence):
        return answer
    selected, *replies, _ = answer
    return [selected] * len(replies) if isinstance(selected, ReplyError) else replies
