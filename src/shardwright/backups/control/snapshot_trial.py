"""Finds out whether the keys of a snapshot can be copied to some servers, before any is. Changes nothing there."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import cast

from shardwright.backups.control.ask_servers import ask, ask_info, read_loads
from shardwright.backups.control.snapshot_keys import ALL_KEYS
from shardwright.backups.control.snapshot_server import MOST_BYTES, SEAT
from shardwright.backups.restore_target import SETTINGS, RestoreTarget, unfit
from shardwright.engines.known_modules import BUILT_IN, TIME_SERIES
from shardwright.engines.snapshot_formats import SHARED_FORMAT, VALKEY_FORMAT, format_of
from shardwright.engines.version import Version
from shardwright.errors import PlanError
from shardwright.members.replication.control.read_indexes import named_indexes
from shardwright.members.settings.control.module_data import series_with_rules
from shardwright.model.backup import ShardSnapshot
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.plan import Hazard
from shardwright.model.seat import Seat
from shardwright.model.wording import key_text, size
from shardwright.ports import Command, Transport
from shardwright.server.replies import info_of, parse_settings, printable, product_of, text_of

SCANNED = 2_000
_SCRIPT = """
local cursor, keys = unpack(redis.call('SCAN', ARGV[1], 'COUNT', ARGV[2], 'MATCH', ARGV[4]))
local most, lacking = tonumber(ARGV[3]), {}
for n = 5, #ARGV do lacking[ARGV[n]] = true end
for _, key in ipairs(keys) do
    local kind = redis.call('TYPE', key).ok
    if lacking[kind] then return {cursor, key, kind, 0} end
    if most > 0 and (redis.call('MEMORY', 'USAGE', key, 'SAMPLES', 0) or 0) > most / 2 then
        local length = #(redis.call('DUMP', key) or '')
        if length > most then return {cursor, key, kind, length} end
    end
end
return {cursor}
"""
"""Returns the cursor, and the first key that is too large, or whose type is named."""


def read_target(transport: Transport, seat: Seat) -> RestoreTarget:
    """Ask a server what it can take. For errors, see `ask`."""
    info = ask_info(transport, seat)
    product, version = product_of(info)
    settings, modules = ask(transport, seat, ("CONFIG", "GET", *SETTINGS), ("INFO", "modules"))
    lines = (line for line in text_of(modules).splitlines() if line.startswith("module:name="))
    names = frozenset(line.removeprefix("module:name=").partition(",")[0] for line in lines)
    sharded = info.get("cluster_enabled") == "1"
    indexes = named_indexes({seat: info_of(modules)}, transport)[seat]
    return RestoreTarget(str(seat), product, Version.parse(version), sharded, parse_settings(settings), names, indexes)


def read_engine(transport: Transport, seat: Seat) -> tuple[str, Version]:
    """Return the product and version of a server, even if it has no CONFIG. For errors, see `ask`."""
    product, version = product_of(ask_info(transport, seat))
    return product, Version.parse(version)


def copy_refusals(
    snapshot: ShardSnapshot, reader: Transport, targets: Sequence[RestoreTarget], pattern: bytes = ALL_KEYS
) -> Iterator[PlanError]:
    """Yield why the keys of a snapshot can't be copied. For `reader`, see `loaded_snapshot`; for errors, `ask`."""
    local = read_target(reader, SEAT)
    assert isinstance(local.versions, Version)
    written = format_of(local.product, local.versions)
    for target in targets:
        # Only a snapshot of Valkey 9 has newer types, and older servers were refused for its format.
        if not target.reads(SHARED_FORMAT if written == VALKEY_FORMAT else written):
            yield engine_older(f"{target.name} has {target.engine}, and this machine {local.engine}")
    narrowest = min(targets, key=lambda target: target.largest_value)
    limit = min(narrowest.largest_value, MOST_BYTES)
    built_in = (local.modules & BUILT_IN) - {"lua"}
    lacking = {name: target for target in targets for name in built_in - target.modules}
    for key, kind, length in _unfit_keys(reader, limit if snapshot.memory > limit else 0, list(lacking), pattern):
        found = f"{snapshot.shard} has the {kind} {key[:100]!r}"
        if not length:
            text = f"{found}; {lacking[kind].name} has {lacking[kind].engine}, without that module"
            yield unfit(text, f"restore into a cluster with the engine of this machine: {local.engine}")
        elif length > MOST_BYTES:
            text = f"{found} of {size(length)}; the largest value that can be copied has {size(MOST_BYTES)}"
            yield unfit(text, "restore into a new cluster on hosts, with the same number of shards")
        else:
            hint = "raise proto-max-bulk-len and client-query-buffer-limit in the settings of cluster.yml"
            yield unfit(f"{found} of {size(length)}; {narrowest.name} accepts values of up to {size(limit)}", hint)


def rule_hazards(snapshot: ShardSnapshot, reader: Transport, pattern: bytes = ALL_KEYS) -> Iterator[Hazard]:
    """Yield a hazard if a copy of the keys leaves compaction rules out. For the arguments, see `copy_refusals`."""
    if TIME_SERIES not in read_target(reader, SEAT).modules:
        return
    for database in read_loads(reader, [SEAT])[SEAT].databases:
        for key in series_with_rules(SEAT, reader, database, pattern):
            text = (
                f"{snapshot.shard} has time series with compaction rules, such as {key_text(key)}. They are copied "
                "without their rules, so downsampling stops until you create these again with TS.CREATERULE"
            )
            yield Hazard(HazardKind.LOSES_INDEXES, f"rules of {snapshot.shard}", text)
            return


def engine_older(detail: str) -> PlanError:
    """Return the error for servers that can't read the values that the throw-away server writes."""
    text = f"the cluster can't read the values of the engine on this machine: {detail}; nothing was written"
    hint = "install the cluster's engine on this machine, and name its server program: --data server=FILE"
    return PlanError("restore-engine-older", text, hint=hint)


def _unfit_keys(
    reader: Transport, limit: int, kinds: Sequence[str], pattern: bytes
) -> Iterator[tuple[bytes, str, int]]:
    """Yield name, type and size of some keys. The modules that are built into an engine name their type after themselves."""
    for database in read_loads(reader, [SEAT])[SEAT].databases if limit or kinds else ():
        cursor = b"0"
        while True:
            command: Command = ("EVAL_RO", _SCRIPT, 0, cursor, SCANNED, limit, pattern, *kinds)
            (reply,) = ask(reader, SEAT, command, database=database)
            cursor, *found = cast("list[bytes]", reply)
            if found:
                yield found[0], printable(text_of(found[1])), cast("int", found[2])
            if cursor == b"0":
                break
