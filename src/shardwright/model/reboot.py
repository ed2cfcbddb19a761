"""How far a host has come in a rolling reboot. Each host keeps its own `Note`, so any machine can resume the run."""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum


class Turn(StrEnum):
    """The stages of one host, in order.

    `PATCHING`: the user's command may have started. `PATCHED`: it has succeeded. `REBOOTING`: the reboot may have been
    asked for. `RETURNING`: the host is back or needed no reboot, and its replicas may still be behind. `ENDED`: all hosts
    are done, and the run has begun to remove their notes.
    """

    WAITING = "waiting"
    PATCHING = "patching"
    PATCHED = "patched"
    REBOOTING = "rebooting"
    RETURNING = "returning"
    DONE = "done"
    ENDED = "ended"


@dataclass(frozen=True, slots=True)
class Note:
    """What a host keeps during a run.

    Attributes:
        job: a digest of the command, the options and the hosts. Only a run with the same one resumes.
        turn: its stage.
        boot: while it is `REBOOTING`, its boot ID before that.
        age: seconds since the note was written.
    """

    job: str
    turn: Turn
    boot: str
    age: int = 0


@dataclass(frozen=True, slots=True)
class BootState:
    """A host at one moment.

    Attributes:
        boot: the ID that its kernel has chosen for this boot.
        note: what a run has left there; None if nothing that this version can read.
        running: whether the user's command runs.
        exit_code: how it has ended; None if it has not started, or was cut off.
    """

    boot: str
    note: Note | None = None
    running: bool = False
    exit_code: int | None = None
