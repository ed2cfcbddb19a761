"""`WriteCounts`: how often clients have changed keys on one server, from its own statistics. Pure.

Statistics name no keys. So they can prove that nothing was changed, but not which key was.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from shardwright.server.command_calls import calls_in
from shardwright.server.replies import number

_OURS = frozenset({"restore", "function|load", "function|restore"})
"""What a restore copies with, and the empty write of a slot move."""
_ONLY_ADDING = frozenset(
    {
        *("set", "setex", "psetex", "setnx", "mset", "msetnx", "getset", "append", "setrange", "setbit", "bitfield"),
        *("incr", "incrby", "incrbyfloat", "decr", "decrby", "hset", "hsetnx", "hmset", "hincrby", "hincrbyfloat"),
        *("lpush", "lpushx", "rpush", "rpushx", "linsert", "lset", "sadd", "zadd", "zincrby", "geoadd", "pfadd"),
        *("xadd", "xack", "xreadgroup", "persist"),
    }
)
"""Commands that write, but never remove a key. All others may, such as the LPOP of a last element."""


@dataclass(frozen=True, slots=True)
class WriteCounts:
    """Counts since the server's start, without the test keys of proofs and the commands that a restore copies with.

    Attributes:
        commands: all commands. It falls only if somebody resets the statistics.
        writes: the commands that write.
        removals: those of them that may remove a key.
        lapses: the keys that have expired, or were evicted.
    """

    commands: int
    writes: int
    removals: int
    lapses: int

    @classmethod
    def of(cls, info: Mapping[str, str], writing: Iterable[str]) -> WriteCounts:
        """The counts in `INFO stats commandstats`. `writing` are those of its commands that write."""
        calls = {name: counts.run for name, counts in calls_in(info).items()}
        canaries = calls.get("substr", 0)  # see `commands.remove_canary`
        writes = {name: calls[name] for name in writing if name not in _OURS}
        removals = sum(writes[name] for name in writes.keys() - _ONLY_ADDING)
        lapses = number(info, "expired_keys") + number(info, "evicted_keys")
        commands = number(info, "total_commands_processed")
        return cls(commands, sum(writes.values()) - 2 * canaries, removals - canaries, lapses)

    def continues(self, earlier: WriteCounts) -> bool:
        """Whether these counts can be compared with earlier ones of the same process."""
        return self.commands >= earlier.commands and self.removals >= earlier.removals

    def may_have_removed_keys(self, earlier: WriteCounts) -> bool:
        """Whether a key may be gone by a client's doing: it was removed, or has lapsed after a write."""
        return self.removals > earlier.removals or (self.writes > earlier.writes and self.lapses > earlier.lapses)
