"""Finds out from the notes on the hosts how far an interrupted rolling reboot has come."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from shardwright.model.reboot import BootState, Turn

RESUME_SECONDS = 24 * 3600
"""After so long without progress, a run starts over: finished hosts may have new updates by then."""


@dataclass(frozen=True, slots=True)
class Task:
    """What to do on each host.

    Attributes:
        digest: the same for runs that may resume each other.
        patches: whether there is a command, or operations.
        if_needed: whether to reboot only hosts that ask for it.
    """

    digest: str
    patches: bool
    if_needed: bool


def earlier_turns(states: Mapping[str, BootState], task: Task) -> dict[str, Turn]:
    """How far an interrupted run of this task has brought each host; empty if there is nothing to resume."""
    notes = {name: state.note for name, state in states.items() if state.note and state.note.job == task.digest}
    ages = [note.age for note in notes.values() if note.turn is not Turn.WAITING]
    if not ages or min(ages) > RESUME_SECONDS:
        return {}
    if any(note.turn is Turn.ENDED for note in notes.values()):
        return dict.fromkeys(states, Turn.DONE)
    # A host without a note may have been reinstalled, or have got an older disk.
    found = {name: notes[name].turn if name in notes else Turn.WAITING for name in states}
    for name, note in notes.items():
        if note.turn is Turn.REBOOTING and note.boot != states[name].boot:
            found[name] = Turn.RETURNING
    return found
