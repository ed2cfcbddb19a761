"""`KeyWatch`: notices keys that a run has seen, and that are gone at its end. Pure.

Fewer keys alone prove nothing, because clients delete keys. So a copy counts as lost only if the primary that takes its
place has less than half of its keys, does not continue its replication history, and can't have deleted the rest itself.
Each primary is judged once, when it is first seen: after that, the writes of clients would hide the difference.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field

from shardwright.members.replication.held_servers import is_held
from shardwright.members.replication.key_counts import SHORTEST_KEY
from shardwright.members.replication.leader_watch import LeaderWatch
from shardwright.members.replication.shard_copy import ShardCopy
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.key_record import KeyCount, has_collapsed
from shardwright.model.option_words import LOGS_LINE
from shardwright.model.plan import Hazard
from shardwright.model.report import Finding, Severity
from shardwright.model.seat import Seat
from shardwright.model.slots import ALL_SLOTS, SlotSet
from shardwright.model.wording import count, listed

_CONSENTS = frozenset(
    {
        HazardKind.DISCARDS_WRITES,
        HazardKind.LOSES_SHARD,
        HazardKind.OVERWRITES_PRIMARY,
        HazardKind.RESETS_NONEMPTY_NODE,
        HazardKind.RESTART_LOSES_KEYS,
    }
)
"""The hazards that give up the keys of a shard."""


@dataclass(slots=True)
class _Remembered:
    """A copy with keys. `judged`: the processes and histories of the primaries that have led since without them."""

    copy: ShardCopy
    judged: set[str] = field(default_factory=set)


class KeyWatch:
    """Remembers each copy with keys, until a later look accounts for them. `leaders` gets each look, too."""

    def __init__(self) -> None:
        self._remembered: dict[tuple[str, str], _Remembered] = {}
        self._copies: Sequence[ShardCopy] = ()
        self.leaders = LeaderWatch()
        self._allowed = SlotSet()
        self._outdated: set[Seat] = set()

    def see(self, copies: Iterable[ShardCopy]) -> None:
        """Take in one look at the servers. Leave out those that are loading their data."""
        self._copies = [*copies]
        self.leaders.see(self._copies)
        leaders = [copy for copy in self._copies if copy.leads]
        by_history = {history: copy for copy in leaders for history in (copy.former_history, copy.history)}
        self._remember(copy for copy in self._copies if not copy.is_current and copy.seat not in self._outdated)
        unaccounted = {}
        for identity, earlier in self._remembered.items():
            heir = by_history.get(earlier.copy.history)
            is_continued = heir is not None and _continues(heir, earlier.copy)
            if not is_continued and not self._is_accounted_for(earlier, leaders):
                unaccounted[identity] = earlier
        self._remembered = unaccounted
        self._remember(copy for copy in self._copies if copy.is_current)

    def moved(self, slots: SlotSet) -> None:
        """Forget the copies of slots that have just moved: no history follows keys to another shard."""
        for identity, earlier in [*self._remembered.items()]:
            if earlier.copy.slots & slots and not earlier.judged:
                del self._remembered[identity]

    def allow(self, hazards: Iterable[Hazard]) -> None:
        """Take in the hazards that the user has allowed. Each covers only its own shard."""
        for hazard in hazards:
            if hazard.code in _CONSENTS:
                self._allowed |= hazard.slots
                for copy in self._copies:
                    if copy.seat.name == hazard.subject:
                        self._allowed |= copy.slots

    def outdated(self, seats: Iterable[Seat]) -> None:
        """Take in the replicas whose files are older than those of their primary. Their keys count once they are linked."""
        self._outdated.update(seats)

    def counts(self) -> tuple[KeyCount, ...]:
        """The lasting keys of each primary, at the last look."""
        return tuple(KeyCount(copy.slots, copy.lasting_keys) for copy in self._copies if copy.leads)

    def losses(self) -> tuple[KeyCount, ...]:
        """The keys that are gone at the last look, without a consent. One count for each shard."""
        return tuple(KeyCount(copy.slots, copy.lasting_keys) for copy in self._lost())

    def findings(self, name: str) -> Iterator[Finding]:
        """An error for each of the `losses`. Its subject is the slots, or `name` if that is all of them."""
        yield from self.leaders.findings()
        for lost in self._lost():
            leaders = [copy for copy in self._copies if copy.leads and copy.slots & lost.slots]
            left = sum(copy.view.keys for copy in leaders)
            text = (
                f"this run found {count(lost.lasting_keys, 'key')} on {lost.seat}, and ends with {left:,} on "
                f"{listed(copy.seat for copy in leaders)}; nothing shows that clients have deleted them"
            )
            hint = (
                f"see whether another server has replaced the data, and whether the old files were kept:  {LOGS_LINE}"
            )
            yield Finding("keys-lost", Severity.ERROR, name if lost.slots == ALL_SLOTS else str(lost.slots), text, hint)

    def _remember(self, copies: Iterable[ShardCopy]) -> None:
        for copy in copies:
            if copy.slots and copy.lasting_keys:
                earlier = self._remembered.setdefault((copy.process, copy.history), _Remembered(copy))
                earlier.copy = copy

    def _lost(self) -> Iterator[ShardCopy]:
        """Leaves out copies that still exist, and slots without a primary. Other findings report both."""
        suspects = [earlier.copy for earlier in self._remembered.values() if earlier.judged]
        settled = self._allowed
        for lost in sorted(suspects, key=lambda copy: (-copy.lasting_keys, copy.seat)):
            members = [copy for copy in self._copies if copy.slots & lost.slots]
            waiting = (copy for copy in members if not copy.is_current)
            survives = any(not has_collapsed(lost.lasting_keys, copy.view.keys) for copy in waiting)
            if not survives and not lost.slots & settled and any(copy.leads for copy in members):
                settled |= lost.slots
                yield lost

    def _is_accounted_for(self, earlier: _Remembered, leaders: Sequence[ShardCopy]) -> bool:
        """Whether the primaries of a copy's slots have its keys, or may have deleted them."""
        copy = earlier.copy
        successors = [leader for leader in leaders if leader.slots & copy.slots]
        still_leads = any(successor.process == copy.process for successor in successors)
        if copy.leads and still_leads and not earlier.judged:  # its first replica gives a primary a new history
            return True
        new = [one for one in successors if earlier.judged.isdisjoint((one.process, one.history, one.former_history))]
        earlier.judged.update(name for one in successors for name in (one.process, one.history))
        if not new:
            return False
        left = sum(successor.view.keys for successor in successors)
        if not has_collapsed(copy.lasting_keys, left):
            return True
        if not copy.is_current and any(_may_be_newer(one, copy) for one in new):
            return True
        return any(self._may_have_deleted(one, copy, left) for one in new)

    def _may_have_deleted(self, successor: ShardCopy, copy: ShardCopy, left: int) -> bool:
        """Whether the server's own counters allow that it has had the keys of `copy`, and deleted them."""
        load = successor.view.load
        if is_held(successor.view):
            return False
        for earlier in self._remembered.values():
            had_keys = earlier.copy.process == successor.process and earlier.copy.slots & copy.slots
            if had_keys and earlier.copy.history == copy.history:  # so its older counts explain nothing
                return load.flushes > earlier.copy.view.load.flushes
        if load.flushes or load.snapshots:  # a snapshot resets the count of changes
            return True
        return not has_collapsed(copy.lasting_keys, left + load.changes + load.evicted)


def _continues(leader: ShardCopy, copy: ShardCopy) -> bool:
    """Whether `leader` has the writes of `copy`, but for too few bytes to hold half of its keys."""
    if leader.history == copy.history:
        reached = leader.offset
    elif leader.former_history == copy.history:
        reached = leader.former_until - 1
    else:
        return False
    lacking = max(0, copy.offset - reached) // SHORTEST_KEY
    return bool(copy.history) and not has_collapsed(copy.lasting_keys, copy.lasting_keys - lacking)


def _may_be_newer(leader: ShardCopy, unlinked: ShardCopy) -> bool:
    """Whether a copy without a link may only be outdated: the primary has data, and is not known to be behind it."""
    is_behind = unlinked.history in (leader.history, leader.former_history)
    return bool(leader.view.keys) and not is_held(leader.view) and not is_behind
