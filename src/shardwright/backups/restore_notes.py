"""`RestoreNote`: what a running deployment remembers of a restore into it, so that a second run can tell. Pure.

The notes are a comment in a function library, and not a key. So they are replicated and saved, but can't be evicted,
flushed or mistaken for data. They are not on the hosts, because such a restore needs no login there.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field

from shardwright.model.stored_json import Stored
from shardwright.server.function_libraries import RESTORE_NOTES
from shardwright.server.write_counts import WriteCounts

FORMAT = 1
KEPT = 50
"""How many notes are kept."""
_FIELDS = re.compile(rb"^-- (\{.*\})$", re.MULTILINE)


@dataclass(frozen=True, slots=True)
class RestoreNote:
    """One restore.

    Attributes:
        deployment: the name of the deployment that got the keys. A backup of it may bring the note to another one.
        backup: the name of the set.
        options: those that chose the keys, as the marker has them; empty for a whole backup.
        overwrites: whether it may replace keys.
        ended: when it ended; ISO 8601 in UTC, to the second. Empty until then.
        counts: until then, those of each primary that gets keys, from before the first key; by process and slots.
        functions: until then, the hashes of the libraries that these primaries had at that time.
    """

    deployment: str
    backup: str
    options: str
    overwrites: bool
    ended: str = ""
    counts: Mapping[str, WriteCounts] = field(default_factory=dict)
    functions: tuple[str, ...] = ()

    def chooses_like(self, other: RestoreNote) -> bool:
        """Whether both choose their keys in the same way, from any backup."""
        return (self.deployment, self.options) == (other.deployment, other.options)

    def reads_like(self, other: RestoreNote) -> bool:
        """Whether both choose the same keys of the same backup."""
        return self.chooses_like(other) and self.backup == other.backup

    def covers(self, other: RestoreNote) -> bool:
        """Whether this restore does all that the other one would, apart from the backup that it reads."""
        return self.chooses_like(other) and self.overwrites >= other.overwrites


@dataclass(frozen=True, slots=True)
class RestoreNotes:
    """The notes of a deployment, the oldest first. `serial` grows with each change."""

    serial: int = 0
    notes: Sequence[RestoreNote] = ()

    def with_note(self, note: RestoreNote) -> RestoreNotes:
        """These notes with one more. It replaces those of unfinished restores that have chosen keys in the same way."""
        others = [other for other in self.notes if other.ended or not other.chooses_like(note)]
        return RestoreNotes(self.serial + 1, [*others, note][-KEPT:])

    @property
    def code(self) -> bytes:
        """The library. It must have a function; the notes are in a comment, as one line of ASCII."""
        comment = json.dumps({"format": FORMAT, "serial": self.serial, "restores": [*map(_fields, self.notes)]})
        function = f"redis.register_function{{function_name='{RESTORE_NOTES}', callback=function() return 1 end}}"
        return f"#!lua name={RESTORE_NOTES}\n-- {comment}\n{function}\n".encode()


def newest_notes(libraries: Iterable[bytes]) -> RestoreNotes:
    """The newest notes in the libraries of all primaries. If slots have moved, several of them have one."""
    return max(map(_read, libraries), key=lambda notes: notes.serial, default=RestoreNotes())


def _fields(note: RestoreNote) -> dict[str, object]:
    counts = {
        server: {"commands": one.commands, "writes": one.writes, "removals": one.removals, "lapses": one.lapses}
        for server, one in note.counts.items()
    }
    return {
        "deployment": note.deployment,
        "backup": note.backup,
        "options": note.options,
        "overwrites": note.overwrites,
        "ended": note.ended,
        "counts": counts,
        "functions": list(note.functions),
    }


def _read(library: bytes) -> RestoreNotes:
    try:
        fields = Stored.parse(_FIELDS.findall(library)[0], FORMAT)
        return RestoreNotes(fields["serial"].count, [*map(_note, fields["restores"])])
    except IndexError, ValueError:
        return RestoreNotes()


def _note(fields: Stored) -> RestoreNote:
    return RestoreNote(
        deployment=fields["deployment"].text,
        backup=fields["backup"].text,
        options=fields["options"].text,
        overwrites=fields["overwrites"].flag,
        ended=fields["ended"].text,
        counts={server: _counts(one) for server, one in fields["counts"].items()},
        functions=fields["functions"].texts,
    )


def _counts(one: Stored) -> WriteCounts:
    return WriteCounts(one["commands"].integer, one["writes"].integer, one["removals"].integer, one["lapses"].integer)
