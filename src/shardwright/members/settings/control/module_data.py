"""Finds the keys and search indexes that need a module, and refuses to remove that module.

Servers do not say which module a type belongs to. So a key stops a removal unless a module that stays is known to have
its type. The search visits every key, and runs only when a module is removed.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple, cast

from shardwright.engines.known_modules import BUILT_IN, SEARCH, TIME_SERIES_TYPE, types_of
from shardwright.errors import ApplyError, ObservationError, PlanError
from shardwright.members.replication.control.read_indexes import named_indexes
from shardwright.members.replication.control.save_files import WaitContext, rewrite_aofs
from shardwright.members.replication.observed_server import ObservedServer
from shardwright.members.settings.wanted import Wanted
from shardwright.model.option_words import LOGS_LINE
from shardwright.model.plan import Phase, Restart, Until, steps_of
from shardwright.model.seat import Seat
from shardwright.model.server_modules import ModuleState, SearchIndexes
from shardwright.model.wire import Answer, Command, Reply, ReplyError, Silence
from shardwright.model.wording import key_text
from shardwright.ports import Transport
from shardwright.server.modules import MODULE_INFO, lacked_indexes, may_have_rules, removed_modules
from shardwright.server.replies import info_of, printable
from shardwright.server.small_steps import with_small_steps

TIMEOUT = 30.0
"""Seconds for one exchange."""
REWRITE_LIMIT = 3600.0
"""Seconds for all servers to rewrite their append-only files."""
SCANNED = 1_000
"""Approximate number of keys that one call visits. Clients wait meanwhile."""
_SCRIPT = b"""#!lua flags=no-writes,allow-cross-slot-keys,allow-stale
redis.call('SELECT', ARGV[1])
local cursor, keys = scan_keys(ARGV[2], ARGV[3])
local wanted, named = ARGV[4] == 'only', {}
for n = 5, #ARGV do named[ARGV[n]] = true end
for _, key in ipairs(keys) do
    local kind = redis.call('TYPE', key).ok
    if #kind == 9 and (named[kind] or false) == wanted then return {cursor, key, kind} end
end
return {cursor}
"""
"""Returns the cursor, and the first key that fits. Only the types of modules have names of nine characters."""


class ModuleKey(NamedTuple):
    """A key with a type of a module, and the server that has it."""

    seat: Seat
    name: bytes
    kind: str
    database: int


def refuse_module_removal(wanted: Wanted, views: Mapping[Seat, ObservedServer], transport: Transport) -> None:
    """Refuse to take a module from these servers while they have data that needs it.

    Raises:
        PlanError: ``module-in-use``.
        ObservationError: ``command-unanswered``.
    """
    losing = {seat: view for seat, view in views.items() if removed_modules(wanted.modules, view.modules)}
    if not losing:
        return
    loaded = {module for view in losing.values() for module in view.modules or ()}
    removed = sorted(removed_modules(wanted.modules, loaded), key=str)
    if any(module.name == SEARCH for module in removed):
        for seat, indexes in require_indexes_of(losing, transport).items():
            if indexes.count:
                found = f"{seat} has {lacked_indexes(SearchIndexes(), indexes)}"
                raise _in_use(removed, found, "drop them first: FT._LIST, FT.DROPINDEX")
    staying = loaded - {*removed}
    safe = {kind for module in wanted.modules for kind in module.types}
    safe |= {kind for module in staying for kind in types_of(module.name)}
    safe -= {kind for module in removed for kind in types_of(module.name)}
    if key := find_key(losing, safe | BUILT_IN, transport, only=False):
        select = f"SELECT {key.database}, then " if key.database else ""
        way = f"delete such keys first; to list them: {select}SCAN 0 TYPE {key.kind}"
        if staying:
            way += f". If a module that stays has this type, add  types: [{key.kind}]  to it"
        raise _in_use(removed, f"{key.seat} has the key {key_text(key.name)} of type {key.kind}", way)


def refuse_restart_without_modules(
    wanted: Wanted, phases: Iterable[Phase], views: Mapping[Seat, ObservedServer], transport: Transport
) -> None:
    """Like `refuse_module_removal`, for the servers that these phases restart."""
    restarted = {step.node for step in steps_of(phases) if isinstance(step, Restart)}
    refuse_module_removal(wanted, {seat: view for seat, view in views.items() if seat in restarted}, transport)


def drop_module_commands(seats: Sequence[Seat], context: WaitContext) -> None:
    """Rewrite the append-only files of servers that lose a module. They may restart by themselves before we do that.

    Raises:
        ApplyError: ``restart-failed``.
    """
    if failed := rewrite_aofs(seats, Phase("rewrite append-only files", (), Until.CONFIGURED, REWRITE_LIMIT), context):
        lines = "".join(f"\n- {seat}: {why}" for seat, why in failed.items())
        text = f"no module is removed, because these servers could not restart without it:{lines}"
        raise ApplyError(
            "restart-failed",
            text,
            hint=f"fix what the server reports, then run the same command again. To read more:  {LOGS_LINE}",
        )


def _in_use(removed: Iterable[ModuleState], found: str, way: str) -> PlanError:
    text = f"cluster.yml does not list the module {', '.join(map(str, removed))}, but {found}"
    hint = f"list it under modules, with its name if its path has changed; or {way}"
    return PlanError("module-in-use", f"{text}; a server can't load its data without the module", hint=hint)


def require_indexes_of(seats: Iterable[Seat], transport: Transport) -> dict[Seat, SearchIndexes]:
    """Like `read_indexes`, but each server must answer.

    Raises:
        ObservationError: ``command-unanswered``.
    """
    answers = transport.ask(dict.fromkeys(seats, (MODULE_INFO,)), timeout=TIMEOUT)
    return named_indexes({seat: info_of(_last_reply(seat, answer)) for seat, answer in answers.items()}, transport)


def find_key(
    views: Mapping[Seat, ObservedServer], kinds: Collection[str], transport: Transport, *, only: bool
) -> ModuleKey | None:
    """Search all databases of these servers for a module's key whose type is among `kinds` (`only`), or is not.

    Raises:
        ObservationError: ``command-unanswered``.
    """
    choice = ("only" if only else "except", *sorted(kinds))
    for database in sorted({number for view in views.values() for number in view.load.databases}):
        cursors = {seat: b"0" for seat, view in views.items() if database in view.load.databases}
        while cursors:
            batches = {seat: _scan(database, cursor, choice) for seat, cursor in cursors.items()}
            cursors = {}
            for seat, answer in transport.ask(batches, timeout=TIMEOUT).items():
                match _last_reply(seat, answer):
                    case [_, bytes(key), bytes(kind)]:
                        return ModuleKey(seat, key, printable(kind.decode("utf-8", "replace")), database)
                    case [bytes(cursor)] if cursor != b"0":
                        cursors[seat] = cursor
    return None


def series_with_rules(seat: Seat, transport: Transport, database: int = 0, pattern: bytes = b"*") -> Iterator[bytes]:
    """Yield the time series of a server that have compaction rules, and whose names match the pattern.

    A rule's destination is in the slot of its source.

    Raises:
        ObservationError: ``command-unanswered``.
    """

    def send(*commands: Command) -> Sequence[Reply]:
        batch = (("SELECT", database), *commands, ("SELECT", 0)) if database else commands
        answer = transport.ask({seat: batch}, timeout=TIMEOUT)[seat]
        if isinstance(answer, Silence):
            raise _unanswered(seat, answer.detail)
        return answer[1:-1] if database else answer

    cursor = b"0"
    while True:
        page = send(("SCAN", cursor, "MATCH", pattern, "COUNT", SCANNED, "TYPE", TIME_SERIES_TYPE))
        cursor, keys = cast("tuple[bytes, list[bytes]]", _last_reply(seat, tuple(page)))
        for key, info in zip(keys, send(*(("TS.INFO", key) for key in keys)) if keys else (), strict=True):
            if may_have_rules(info):
                yield key
        if cursor == b"0":
            return


def _scan(database: int, cursor: bytes, choice: Iterable[str]) -> tuple[Command, ...]:
    """In a cluster, a replica shows its keys only after READONLY. Other servers reject that command."""
    return ("READONLY",), ("EVAL_RO", with_small_steps(_SCRIPT), 0, database, cursor, SCANNED, *choice)


def _last_reply(seat: Seat, answer: Answer) -> Reply:
    reply = ReplyError(answer.detail) if isinstance(answer, Silence) else answer[-1]
    if isinstance(reply, ReplyError):
        raise _unanswered(seat, reply.message)
    return reply


def _unanswered(seat: Seat, words: str) -> ObservationError:
    text = f"{seat}, asked for the data of its modules: {printable(words)}"
    return ObservationError("command-unanswered", text, hint="fix what the server reports, and run again")
