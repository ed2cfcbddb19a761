"""Reads the output of `templates/sh/survey.sh.j2` into a `Disk`. Pure.

The user of the server can write everything that the script prints. So a line that makes no sense never raises an error.
"""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from shardwright.model.disk import Disk, FailedReplica, Position, Start
from shardwright.model.slots import SlotSet
from shardwright.server.replies import printable

_END_OF_SNAPSHOT = "255"
"""The opcode that follows the header of a snapshot without keys."""

_AT_ONCE = 3.0
"""Seconds after the time in the header of a base, which is rounded down, in which a rewrite creates its files."""

_Facts = Mapping[str, Sequence[str]]
"""The words of each line of `data_facts`, by its first word."""


@dataclass(frozen=True, slots=True)
class _HostClock:
    """How many seconds the clock of a host is ahead of ours, the possible error of that, and its time now."""

    ahead: float
    error: float
    now: float

    def ours(self, time: float) -> float:
        """A time of the host, by our clock. 0 if it lies in the future: then the host's clock has jumped."""
        return time - self.ahead if 0 < time <= self.now + 2 else 0.0


def parse_disk(lines: Iterable[str], data: str, *, sent: float, received: float) -> Disk | None:
    """Return the disk; None if the output is incomplete.

    Args:
        lines: the output of the verb ``look`` or ``check``.
        data: the path of the data directory.
        sent: our time before the script began.
        received: our time after it ended.
    """
    sections = _by_first_word(lines)
    if len(sections["clock"]) != 2 or not sections["now"]:
        return None
    clock = _clock(sections["clock"], sent, received)
    facts = _without_truncation(_facts(sections["now"]), _facts(sections["start"]))
    sets = _by_first_word(sections["aside"])
    aside = {f"{data}/aside/{printable(name, 40)}": _facts(rows) for name, rows in sets.items()}
    start, was_replica = _start(sections, clock), "replica" in sections["start"]
    return Disk(
        position=_position(facts, clock),
        damage=printable(" ".join(sections["damage"]), 200),
        crashed="crashed" in facts,
        replica="replica" in facts,
        follows=_address(facts.get("follows", ())),
        nodes="\n".join(sections["node"]),
        start=None if was_replica else start,
        aside=dict(_positions_aside(aside, clock)),
        reported=frozenset(path for path, rows in aside.items() if "reported" in rows),
        newer=frozenset(path for path, rows in aside.items() if "newer" in rows and "reported" not in rows),
        replaced=frozenset(path for path, rows in aside.items() if "replaced" in rows),
        replica_start=start if was_replica else None,
        waiting=printable(" ".join(sections["waiting"]), 300),
        failed_replicas=tuple(_failed_replicas(sections["failed"], clock)),
    )


def _by_first_word(lines: Iterable[str]) -> defaultdict[str, list[str]]:
    sections: defaultdict[str, list[str]] = defaultdict(list)
    for line in lines:
        first, _, rest = line.partition(" ")
        sections[first].append(rest)
    return sections


def _facts(lines: Iterable[str]) -> _Facts:
    return {first: rows[-1].split() for first, rows in _by_first_word(lines).items()}


def _without_truncation(now: _Facts, at_start: _Facts) -> _Facts:
    """A server that drops an incomplete last command gives its file a new time. That is no write."""
    match now.get("aof"), at_start.get("aof"):
        case [_, size, _, _, part], [_, size_at_start, _, _, part_at_start] as earlier:
            if part == part_at_start and _number(size) < _number(size_at_start):
                return {**now, "aof": earlier}
    return now


def _clock(readings: Sequence[str], sent: float, received: float) -> _HostClock:
    """A clock that may agree with ours is taken to agree: NTP is more exact than our measurement."""
    seconds, _, fraction = readings[-1].partition(".")
    coarse = 0.0 if fraction.isdecimal() else 1.0  # busybox may not know %N
    first, last = (_number(text.partition(".")[0] if coarse else text) for text in readings)
    least, most = last - received, first + coarse - sent
    now = _number(seconds) + 1
    if least <= 0 <= most:
        return _HostClock(0.0, 0.0, now)
    return _HostClock((least + most) / 2, abs(most - least) / 2, now)


def _position(facts: _Facts, clock: _HostClock) -> Position | None:
    """The position of the files that the server would load. Those of a held server count once they have keys."""
    log, snapshot = _log(facts, clock), _snapshot(facts, clock)
    position = log or snapshot
    if log is not None and snapshot is not None:
        position = _log_with_snapshot(log, snapshot, facts)
    if position is None or (position.blank and "unsynced" in facts):
        return None
    return replace(position, slots=_slots(facts.get("slots", ())))


def _positions_aside(sets: Mapping[str, _Facts], clock: _HostClock) -> Iterator[tuple[str, Position]]:
    for path, facts in sets.items():
        if position := _position(facts, clock):
            yield path, replace(position, of_replica="replica" in facts)


def _slots(words: Sequence[str]) -> SlotSet:
    try:
        return SlotSet.parse(",".join(words))
    except ValueError:
        return SlotSet()


def _log(facts: _Facts, clock: _HostClock) -> Position | None:
    words = facts.get("aof", ())
    if len(words) != 5:
        return None
    time, size, tail, first_opcode, part = words
    base_size, begun, finished = map(_number, [*facts.get("base", ()), "", "", ""][:3])
    written = clock.ours(_number(time))
    by_write = _number(size) > 0 and ".base." not in part
    # A copy that was made without the times of the files gives them all the same late time.
    may_be_copy = begun > 0 and begun + _AT_ONCE < _number(time) <= finished + 1
    at_least = None
    if "replica" in facts and (may_be_copy or not by_write):
        at_least = 0.0
    elif may_be_copy:
        at_least = clock.ours(begun)  # a primary has all writes when it rewrites its file
    return Position(
        written=written,
        complete=written,
        error=clock.error + _rounding(time),
        by_write=by_write,
        tail=printable(tail, 64) if by_write else "",
        blank=not by_write and first_opcode == _END_OF_SNAPSHOT,
        at_least=at_least,
        incomplete="stale" in facts,
        base_size=0 if by_write else int(base_size),
    )


def _snapshot(facts: _Facts, clock: _HostClock) -> Position | None:
    words = facts.get("rdb", ())
    if len(words) < 4:
        return None
    finished, first_opcode, begun, offset, *history = words
    # A server that ends in order takes no writes while it saves.
    time = begun if "crashed" in facts and _number(begun) else finished
    written = clock.ours(_number(time))
    return Position(
        written=written,
        complete=written,
        error=clock.error + _rounding(time),
        from_snapshot=True,
        history=printable("".join(history), 40),
        offset=int(_number(offset)),
        blank=first_opcode == _END_OF_SNAPSHOT,
        incomplete="crashed" in facts,
    )


def _log_with_snapshot(log: Position, snapshot: Position, facts: _Facts) -> Position:
    """A snapshot after the last write shows how long a primary was idle. One at the end has the history, too."""
    # A stale file lacks what the snapshot has, and the server loads it anyway.
    if "stale" in facts or not log.written or snapshot.written < log.written:
        return log
    if "replica" not in facts:
        log = replace(log, complete=snapshot.written)
    if "crashed" not in facts:
        log = replace(log, history=snapshot.history, offset=snapshot.offset)
    return log


def _start(sections: Mapping[str, list[str]], clock: _HostClock) -> Start | None:
    facts = _facts(sections["start"])
    time = clock.ours(_number("".join(sections["started"])))
    if not time or facts.get("format") != ["1"]:
        return None
    return Start(time, _position(facts, clock), allowed="allowed" in facts)


def _failed_replicas(lines: Iterable[str], clock: _HostClock) -> Iterator[FailedReplica]:
    for line in lines:
        match line.split():
            case [node, seen, noted, *_] if clock.ours(_number(seen)):
                yield FailedReplica(node, clock.ours(_number(seen)), clock.ours(_number(noted)))


def _address(words: Sequence[str]) -> tuple[str, int] | None:
    """None for port 0, with which the guard starts a replica of nobody."""
    if len(words) != 2 or not _number(words[1]):
        return None
    return printable(words[0].strip('"'), 255), int(_number(words[1]))


def _rounding(time: str) -> float:
    """The error of a time in whole seconds."""
    return 0.0 if _number(time) % 1 else 1.0


def _number(text: str) -> float:
    try:
        number = float(text)
    except ValueError:
        return 0.0
    return number if math.isfinite(number) else 0.0
