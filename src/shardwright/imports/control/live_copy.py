"""`LiveCopy`: the followers of all shards of a source. It catches up, compares, and proves under the fence.

It lasts while the source keeps its primaries and slots. After ``source-changed``, an import starts with new relays.
"""

from __future__ import annotations

import math
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import ExitStack, closing
from itertools import islice

from shardwright.errors import ApplyError, ObservationError
from shardwright.imports.control.changed_keys import ChangedKeys
from shardwright.imports.control.compare import (
    SCANNED,
    Comparison,
    compare_all_keys,
    coverage_notes,
    differing_functions,
    extra_keys,
)
from shardwright.imports.control.copy_keys import copy_functions
from shardwright.imports.control.follower import LOOKS, Follower, differs
from shardwright.imports.control.relay import Relay
from shardwright.imports.control.source_shards import SourceShard, SourceShards, source_changed
from shardwright.imports.control.target import Target
from shardwright.model.slots import slot_of
from shardwright.model.wording import count, duration, size
from shardwright.ports import Clock
from shardwright.server.commands import delete_library
from shardwright.server.load import ServerLoad
from shardwright.server.replies import number
from shardwright.waiting import Wait

STALL_SECONDS = 120.0
"""Time limit for a relay that makes no progress."""
LOOK_SECONDS = 2.0
"""Time between two looks at the source and the target."""
IDLE_SECONDS = 0.05
QUICK_SECONDS = 0.25
"""The fence is set after a catch-up that took at most this long."""
PATIENCE_SECONDS = 15.0
"""How long to wait for a quick catch-up, once they stop getting shorter."""
SLOW_SECONDS = 30.0
"""If catch-ups stay longer than this, the fence is not set."""
COUNT_SECONDS = 0.3
"""Time for both sides to remove hashes whose fields have all expired."""

Tell = Callable[[str], object]


def await_snapshots(relays: Sequence[Relay], held: ExitStack, clock: Clock, tell: Tell) -> list[ChangedKeys]:
    """Wait until each relay has loaded its snapshot. Return their changes from there on, which `held` closes.

    Raises:
        ShardwrightError: see `Relay.require_link`; ``source-changed`` if a relay makes no progress.
    """
    changes: dict[Relay, ChangedKeys] = {}
    loaded = dict.fromkeys(relays, 0)
    stalls = {relay: Wait(clock, STALL_SECONDS) for relay in relays}
    for _ in Wait(clock, math.inf, pause=0.02):  # each relay has its own limit
        for relay in [relay for relay in relays if relay not in changes]:
            progress = relay.loading()
            if progress is None:
                changes[relay] = held.enter_context(closing(ChangedKeys(relay)))
            elif progress != loaded[relay]:
                loaded[relay] = progress
                stalls[relay].extend()
            elif stalls[relay].waited > STALL_SECONDS:
                why = relay.link.trouble or "it may be busy with another snapshot"
                raise source_changed(f"{relay.shard.primary} has sent nothing for {STALL_SECONDS:.0f} s: {why}")
        tell(f"{size(sum(relay.link.received for relay in relays))} received")
        if len(changes) == len(relays):
            break
    return [changes[relay] for relay in relays]


class LiveCopy:
    """A target that has the keys of the relays' snapshots. For errors, see `Follower` and `SourceShards`.

    Args:
        shards: looks at the source.
        changes: of the relay of each shard.
        target: gets the keys.
        functions: the libraries that were copied, by name.
        tell: shows what is being waited for.
    """

    def __init__(
        self,
        shards: SourceShards,
        changes: Sequence[ChangedKeys],
        target: Target,
        functions: Mapping[str, bytes],
        tell: Tell,
    ) -> None:
        self._shards, self._target, self._tell = shards, target, tell
        self._followers = followers = [Follower(each, target, self._tell_busy) for each in changes]
        self._is_fenced = False
        self._clock = target.context.clock
        self._sources = [follower.relay.source for follower in followers]
        self._looked = self._clock.now() - LOOK_SECONDS
        self._ahead: deque[tuple[float, list[int]]] = deque(maxlen=10_000)
        self._moved = [(follower.changes.offset, self._clock.now()) for follower in followers]
        self.functions = functions
        self.coverage: list[str] = []
        self._streams = 0

    @property
    def has_streams(self) -> bool:
        """Whether a stream was compared."""
        return bool(self._streams) or any(follower.has_streams for follower in self._followers)

    @property
    def keys(self) -> int:
        """How many keys the source has now."""
        return sum(source.load().keys for source in self._sources)

    def follow(self) -> None:
        """Copy some changes, or wait a moment if there are none. Now and then, look at both sides and tell the lag."""
        if not self._step():
            self._clock.sleep(IDLE_SECONDS)  # paces the following of an idle source
        if self._clock.now() - self._looked >= LOOK_SECONDS:
            self._tell(self._lag())

    def catch_up(self) -> float:
        """Copy what the source has written so far, and large keys last. Return the seconds that it took."""
        began, offsets = self._clock.now(), self._source_offsets()
        while True:
            more = self._step()
            if not self._behind(offsets):
                break
            if self._clock.now() - self._looked >= LOOK_SECONDS:
                self._tell(self._lag())
            if not more:
                self._clock.sleep(0.002)  # paces the copy while the relays lag; `_behind` has the limit
        if any(follower.waiting for follower in self._followers):
            self._step(hurry=True)
        return self._clock.now() - began

    def compare_all(self, on_progress: Callable[[int], object]) -> None:
        """Compare all keys while following. From now on, each key that changes is compared again."""
        self.catch_up()
        for follower in self._followers:
            follower.compares = True
        followers = {Comparison(follower.relay.source, self._target): follower for follower in self._followers}
        with closing(compare_all_keys([*followers], self._target)) as batches:
            for comparison, differences in batches:
                followers[comparison].suspect(differences)
                self._step()
                on_progress(sum(each.keys for each in followers))
        self.coverage = [*coverage_notes(followers)]
        self._streams += sum(comparison.streams for comparison in followers)
        if any(load.expiring for load in self._target.loads().values()):  # other keys are counted under the fence
            self._suspect_extra_keys()

    def await_quick_moment(self) -> float:
        """Catch up until that is quick, or gets no quicker. Return what the last catch-up took.

        Raises:
            ApplyError: ``import-behind``.
        """
        shortest, end = float("inf"), 0.0
        while (seconds := self.catch_up()) > QUICK_SECONDS:
            if seconds < 0.8 * shortest:
                shortest, end = seconds, self._clock.now() + PATIENCE_SECONDS
            elif self._clock.now() > end:
                break
            self._tell(f"the last changes took {duration(seconds)}")
        if seconds > SLOW_SECONDS:
            text = f"the source changes faster than the import follows: writes would pause for {duration(seconds)}"
            hint = "run it again when clients write less, or on a faster machine, and without a bandwidth limit"
            raise ApplyError("import-behind", text, hint=hint)
        for _ in range(LOOKS):  # a real difference must not cost a pause of writes
            if any(follower.has_suspicions for follower in self._followers):
                seconds = self.catch_up()
        return seconds

    def prove(self) -> None:
        """Copy and compare the last changes of a fenced source, and check that both sides hold the same.

        Raises:
            ApplyError: ``import-differs``; ``source-not-fenced``: a write has passed the fence.
        """
        self._is_fenced = True
        self.catch_up()
        for follower in self._followers:
            follower.changes.last_write = b""
        self._resolve()
        if not self._has_equal_counts():
            self._tell("the numbers of keys differ: all keys are compared again")
            self.compare_all(lambda _: None)
            self._suspect_extra_keys()
            self._resolve()
            self._require_whole_relays()
        if texts := [*differing_functions(self.functions, self._target)]:
            raise differs(texts)
        self.look()
        self._resolve()

    def look(self) -> tuple[SourceShard, ...]:
        """Return the source's shards. Raise if either side has changed its servers.

        It waits for a source that is silent or unsettled, but not while the fence keeps clients waiting.
        """
        try:
            shards = self._shards.find() if self._is_fenced else self._shards.settle(self._clock, self._tell)
        except ObservationError as error:
            if self._is_fenced:
                raise source_changed(error.message) from error
            raise
        if shards != tuple(follower.relay.shard for follower in self._followers):
            raise source_changed("a primary of the source was replaced or has restarted, or its slots have moved")
        self._target.require_lock()
        self._target.require_steady()
        self._looked = self._clock.now()
        return shards

    def _resolve(self) -> None:
        """Under the fence: go on until no key waits, and no difference is open."""
        for _ in Wait(self._clock, STALL_SECONDS, pause=0.0):
            self.catch_up()
            for follower in self._followers:
                if command := follower.changes.last_write.upper().decode("ascii", "replace"):
                    text = f"{follower.relay.shard.primary} has run {command} despite the fence"
                    hint = "stop the scripts or modules that write there, and run the same command again"
                    raise ApplyError("source-not-fenced", text, hint=hint)
            if not any(follower.waiting or follower.has_suspicions for follower in self._followers):
                return
        raise differs([f"keys still change {STALL_SECONDS:.0f} s after the fence was set"])

    def _tell_busy(self) -> None:
        if self._clock.now() - self._looked > 3 * LOOK_SECONDS:
            self._tell(f"behind; {self._copied()}")

    def _copied(self) -> str:
        return f"{count(sum(follower.copied for follower in self._followers), 'changed key')} copied"

    def _step(self, *, hurry: bool = False) -> bool:
        more = [follower.step(hurry=hurry) for follower in self._followers]
        if any(follower.changes.functions_changed for follower in self._followers):
            self._copy_functions()
        return any(more)

    def _copy_functions(self) -> None:
        for follower in self._followers:
            follower.changes.functions_changed = False
        functions = {name: code for source in self._sources for name, code in source.functions().items()}
        for name in self.functions.keys() - functions.keys():
            self._target.write(dict.fromkeys(self._target.primaries, (delete_library(name),)))
        copy_functions(functions, self._target)
        self.functions = functions

    def _suspect_extra_keys(self) -> None:
        differences = extra_keys(self._sources, self._target)
        while batch := [*islice(differences, SCANNED)]:
            for follower, source in zip(self._followers, self._sources, strict=True):
                follower.suspect(each for each in batch if slot_of(each.key) in source.slots)
            self._step()

    def _has_equal_counts(self) -> bool:
        """Asks the source itself. Only keys without a TTL count: each server removes the others in its own time."""
        recounts = self._recounts(COUNT_SECONDS)
        return any(self._source_count() == _lasting(self._target.loads().values()) for _ in recounts)

    def _require_whole_relays(self) -> None:
        """The target is equal to the relays. Raise unless these have as many keys as their primaries."""
        for _ in self._recounts(10 * COUNT_SECONDS):
            wanted = self._source_count()
            found = _lasting(source.load() for source in self._sources)
            if found == wanted:
                return
        raise differs([f"the source has {count(wanted, 'key')} without a TTL, and its relays have {found:,}"])

    def _recounts(self, seconds: float) -> Iterator[None]:
        """Yield at once, and then after each further catch-up, for so many seconds."""
        for earlier_counts, _ in enumerate(Wait(self._clock, seconds, pause=0.02)):
            if earlier_counts:
                self.catch_up()
            yield

    def _source_count(self) -> int:
        return _lasting(map(ServerLoad.of, self._source_infos("keyspace")))

    def _source_infos(self, section: str) -> list[dict[str, str]]:
        primaries = [follower.relay.shard.primary for follower in self._followers]
        try:
            return [*self._shards.read_infos(primaries, section).values()]
        except ObservationError:
            self.look()
            return [*self._shards.read_infos(primaries, section).values()]

    def _source_offsets(self) -> list[int]:
        infos = self._source_infos("replication")
        for follower, info in zip(self._followers, infos, strict=True):
            if info.get("master_replid") != follower.changes.history or info.get("role") != "master":
                raise source_changed(f"{follower.relay.shard.primary} has restarted, or has had a failover")
        return [number(info, "master_repl_offset") for info in infos]

    def _behind(self, offsets: Sequence[int]) -> int:
        """Bytes of the streams up to `offsets` that were not read. Raises if a relay is stuck."""
        total, now = 0, self._clock.now()
        for index, (follower, offset) in enumerate(zip(self._followers, offsets, strict=True)):
            lag = max(0, offset - follower.changes.offset)
            if not lag or follower.changes.offset != self._moved[index][0]:
                self._moved[index] = follower.changes.offset, now
            elif now - self._moved[index][1] > STALL_SECONDS:
                why = follower.relay.link.trouble
                text = f"nothing has come from {follower.relay.shard.primary} for {STALL_SECONDS:.0f} s"
                raise source_changed(f"{text}: {why}" if why else text)
            total += lag
        return total

    def _lag(self) -> str:
        """Look at both sides, and return the lag in words. Its seconds are as exact as `LOOK_SECONDS`."""
        self.look()
        offsets = self._source_offsets()
        self._ahead.append((self._clock.now(), offsets))
        while self._ahead and not self._is_ahead(self._ahead[0][1]):
            self._ahead.popleft()
        seconds = self._clock.now() - self._ahead[0][0] if self._ahead else 0
        large = sum(follower.waiting for follower in self._followers)
        waiting = f", {count(large, 'large key')} waiting" if large else ""
        return f"lag {size(self._behind(offsets))}, {seconds:.0f} s; {self._copied()}{waiting}"

    def _is_ahead(self, offsets: Sequence[int]) -> bool:
        return any(offset > each.changes.offset for each, offset in zip(self._followers, offsets, strict=True))


def _lasting(loads: Iterable[ServerLoad]) -> int:
    return sum(load.keys - load.expiring for load in loads)
