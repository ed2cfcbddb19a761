"""Keeps changed settings out of a configuration file until they are checked, allowed and tried. For hosts and pods. Pure.

A server that restarts obeys its file, whether or not the run that wrote it has ended well. So a deploy first writes
the new file with the old settings. Each new one is *pending* until a server has taken it in a phase of the plan.

Two exceptions let a deploy repair servers that it can't ask. A higher `maxmemory` or `maxclients` is never pending. And
a stopped server, whose old settings may be what keeps it down, waits only for those that could cost it keys.
Neither covers *held* settings, which wait for a higher limit on memory.
"""

from __future__ import annotations

import math
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass

from shardwright.engines import Engine, Table, Version, VersionRange, owner, tables_in
from shardwright.engines.harmful_directives import Effect, effect_of
from shardwright.engines.reserved_directives import PER_SERVER
from shardwright.engines.settings import setting_faults
from shardwright.engines.values import bytes_of
from shardwright.model.seat import Seat
from shardwright.model.wire import Command
from shardwright.server.appendonly import SWITCHING, saves_nothing
from shardwright.server.config_lines import values_of
from shardwright.server.last_save import ON_EXIT
from shardwright.server.modules import is_module_setting

BUS_ENCRYPTION = "tls-cluster"
"""A server that starts with another value than its peers have is cut off from them, and may go on as a primary."""
BUS_WATCH_SECONDS = 120
"""So long, a host waits for the first server to switch it."""
VETTED = "*"
"""Among taken settings, it stands for all of which the engine's table alone shows that a server starts with them."""
WITH_MAXMEMORY = frozenset({"maxmemory", "maxmemory-policy", "maxmemory-clients", "repl-backlog-size"})
"""These were judged with the new `maxmemory`. Under the old one, they could evict keys or disconnect clients."""
_NEED_THE_KERNEL = ("mptcp", "repl-mptcp")
_ADDED = "# pending:"
"""Lists pending settings that have no old line. If the edit is undone, the server that tried them must lose them."""
_NAMED_LOGIN = "masteruser default"
"""A primary that has no password yet refuses a password alone, but takes any beside a user name."""
_ASSUMED_SAVE = "save 3600 1 300 100 60 10000"
"""The engine's default stands in for the save points of a removed server."""
_SWITCHES = ("appendonly", "loadmodule", "port", "tls-port", "tls-auth-clients", "bind", "unixsocket")
"""Changes of these need a check, too, but the files must have them before the servers."""


@dataclass(frozen=True, slots=True)
class BusSwitch:
    """The new `value` of `BUS_ENCRYPTION`, and the commands that bring each server there from its old file."""

    value: str
    commands: Mapping[Seat, Sequence[Command]]


@dataclass(frozen=True, slots=True)
class FileChange:
    """The change of one server's configuration file.

    Attributes:
        before: the text that it has now; secrets may be left out.
        wanted: the text that it should get.
        engine: the engine that reads it at the next start.
        version: the version of that engine, as far as it is known.
        running: whether the server runs.
        held: settings that keep their old lines, whatever a server has taken.
    """

    before: str
    wanted: str
    engine: Engine
    version: Version | VersionRange
    running: bool
    held: Collection[str] = ()

    def text(self, taken: Collection[str] | None = ()) -> str:
        """The text to write once a server has taken the settings with these names; None: all of them."""
        pending = self._pending(taken)
        if not pending:
            return self.wanted
        unwritten = dict(pending)
        lines: list[str] = []
        for line in self.wanted.splitlines():
            name = self._name(line)
            lines += unwritten.pop(name, ()) if name in pending else (line,)
        for dropped in unwritten.values():
            lines += dropped
        if added := [name for name, old_lines in pending.items() if not old_lines]:
            lines.append(" ".join((_ADDED, *added)))
        return "\n".join(lines) + "\n"

    def _pending(self, taken: Collection[str] | None) -> Mapping[str, Sequence[str]]:
        """The old lines of each pending setting; none if the setting is new."""
        old, new = self._by_name(self.before), self._by_name(self.wanted)
        if "appendonly" not in old:
            return {}  # there is no file, or none that a deploy has written
        names = [*old | new]
        released = set(names if taken is None else map(self._table.canonical, taken))
        if VETTED in released:
            released.update(name for name in names if name not in new or self._is_vetted(name))
        # Until the file turns the append-only file on, snapshots are all that a restarted server would have.
        if SWITCHING in self.wanted and _value(new["appendonly"]) == "no" and not _value(new.get("save", ())):
            released.discard("save")
        pending = {}
        for name in names:
            old_lines, new_lines = old.get(name, []), new.get(name, [])
            if old_lines == new_lines or (name in released and name not in self.held):
                continue
            # These come and go with their module, and a temporary server tries them.
            if "loadmodule" in names and is_module_setting(name):
                continue
            if self._must_wait(name, old_lines, new_lines):
                pending[name] = old_lines
        if taken is not None and VETTED not in taken and self._gets_first_password:
            pending["masteruser"] = [_NAMED_LOGIN]
        return pending

    @property
    def _gets_first_password(self) -> bool:
        if "\nmasterauth " not in self.wanted or "\nmasteruser " in self.wanted:
            return False
        return "\nmasterauth" not in self.before or _NAMED_LOGIN in self.before.splitlines()

    def _is_vetted(self, name: str) -> bool:
        return self._table.get(name) is not None and name not in _NEED_THE_KERNEL

    def _must_wait(self, name: str, old: Sequence[str], new: Sequence[str]) -> bool:
        if owner(name) is not None and name not in ("save", "appendfsync"):
            return False
        if name in PER_SERVER:  # the host has checked it, and it must fit the unit
            return False
        if name == "cluster-preferred-endpoint-type":  # it must fit the names that the file announces
            return False
        if not all(self._is_accepted(name, _value([line])) for line in old):
            return False
        directive = self._table.get(name)
        if directive is None:
            return self.running
        if name in self.held:
            return True
        default = directive.default or ""
        if name in ("maxmemory", "maxclients") and _is_raised(_value(old, default), _value(new, default)):
            return False
        # Without the old line, the guard would take the snapshot of the last exit for an old one.
        if name == ON_EXIT and "save" in _value(old).lower().split() and saves_nothing(self.wanted):
            return True
        may_lose_keys = bool(new) and effect_of(name) in (Effect.MEMORY, Effect.DURABILITY)
        return self.running or may_lose_keys

    def _is_accepted(self, name: str, value: str) -> bool:
        """Whether the engine would start with this line."""
        if name == "save":
            numbers = value.split()
            return len(numbers) % 2 == 0 and all(map(str.isdecimal, numbers))
        if name == "appendfsync":
            return value in ("always", "everysec", "no")
        return not setting_faults(self.engine, self.version, name, value)

    def _by_name(self, text: str) -> dict[str, list[str]]:
        lines: dict[str, list[str]] = {}
        for line in text.splitlines():
            if name := self._name(line):
                lines.setdefault(name, []).append(line)
        return lines

    def _name(self, line: str) -> str:
        """The directive of a line in the engine's spelling; empty for a comment."""
        return self._table.canonical(line.split()[0]) if line[:1].isalpha() else ""

    @property
    def _table(self) -> Table:
        return tables_in(self.engine.product, self.version)[-1]


def awaiting_memory(oversized: frozenset[str], present: int, wanted: int) -> frozenset[str]:
    """Those of `StartState.oversized` that wait, if `maxmemory` goes from `present` to `wanted`. A lower one only helps."""
    is_higher = (wanted or math.inf) > (present or math.inf)
    return oversized if is_higher else oversized - WITH_MAXMEMORY


def added_settings(text: str) -> list[str]:
    """The settings that an unfinished deploy was about to add to this file."""
    lists = (line.removeprefix(_ADDED) for line in text.splitlines() if line.startswith(_ADDED))
    return " ".join(lists).split()


def eviction_limit(text: str) -> int:
    """The bytes from which a server with this file evicts keys; 0 if it never does."""
    values = values_of(text)
    if values.get("maxmemory-policy", "noeviction").lower() == "noeviction":
        return 0
    return bytes_of(values.get("maxmemory", "0")) or 0


def assumed_file(wanted: str, old_limit: int, *, had_snapshots: bool = False) -> str:
    """`FileChange.before` for data whose configuration is gone; empty if a server may start with `wanted`.

    Args:
        wanted: the text that the file should get.
        old_limit: the `eviction_limit` of the former file. If it falls, evictions are pending.
        had_snapshots: whether the data is in a snapshot. Then the end of persistence is pending: the guard of a cache
            would take that snapshot for an old one.
    """
    lines = wanted.splitlines()
    if not _is_raised(str(old_limit), str(eviction_limit(wanted))):
        lines = [line for line in lines if not line.lower().startswith("maxmemory-policy ")]
    if had_snapshots and saves_nothing(wanted):
        lines = [_ASSUMED_SAVE if line.startswith("save ") else line for line in lines]
    return "" if lines == wanted.splitlines() else "\n".join(lines)


def has_switch(before: str, wanted: str) -> bool:
    """Whether the file gets a change that needs a check, and can't be pending: persistence, modules, ports."""
    old, new = values_of(before), values_of(wanted)
    return bool(old) and any(old.get(name) != new.get(name) for name in _SWITCHES)


def _value(lines: Sequence[str], default: str = "") -> str:
    return "".join(values_of(lines[-1]).values()) if lines else default


def _is_raised(old: str, new: str) -> bool:
    """Whether a limit is at least as high as before. 0 means none."""
    return (bytes_of(new) or math.inf) >= (bytes_of(old) or math.inf)
