"""Has adopted servers save a user that `adopt` has added, before other members log in as that user.

Until its takeover, a server starts from its own files. Without the user, it would refuse its replicas or Sentinels.
"""

from __future__ import annotations

from collections.abc import Iterable

from shardwright.model.progress import PhaseProgress, Progress
from shardwright.model.seat import Seat
from shardwright.model.wire import Silence, refusal_of
from shardwright.ports import Transport
from shardwright.server.commands import REWRITE_CONFIGURATION, SAVE_USERS

LIMIT = 10.0


def save_users(
    servers: Iterable[Seat], added: str, transport: Transport, progress: Progress, *, writes_files: bool
) -> None:
    """Save all users of these servers, and name each server that would still lose the `added` one."""
    unsaved = dict.fromkeys(servers, "")
    for command in (SAVE_USERS, REWRITE_CONFIGURATION):
        answers = transport.ask(dict.fromkeys(unsaved, (command,)), timeout=LIMIT)
        unsaved = {seat: refusal for seat, answer in answers.items() if (refusal := refusal_of(answer))}
    for seat, refusal in unsaved.items():
        if writes_files and isinstance(answers[seat], Silence):
            continue  # it starts with the file of this deploy
        PhaseProgress(progress, "save the users").tell(f"{seat} would lose {added} at a restart: {refusal}")
