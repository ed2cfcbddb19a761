"""Recognises the `temporary_settings` that a killed run has left on a server, for plans and for findings. Pure."""

from __future__ import annotations

from collections.abc import Mapping

from shardwright.members.replication.held_servers import HOLD_SETTINGS, has_hold
from shardwright.members.settings.wanted import Wanted
from shardwright.model.servers import Servers
from shardwright.server.temporary_settings import (
    COPY_ON_REQUEST,
    FENCE,
    FENCE_LAG,
    FENCED,
    NO_COPY_DELAY,
    NO_ELECTIONS,
    NODE_TIMEOUT,
    REPLICA_MIGRATION,
    RESTORING_SHARD,
    TABLE,
    WHILE_RESTORING,
    TemporarySetting,
    Undo,
    undone_by_any_run,
)


def leftovers(servers: Servers, settings: Mapping[str, str], *, sharded: bool) -> dict[TemporarySetting, str]:
    """The temporary ones among the `settings` of a server, each with its usual value."""
    usual_values = {}
    for row in undone_by_any_run(sharded=sharded):
        if settings.get(row.name) != row.value:
            continue
        if row.beside is not None and row.beside not in settings.items():
            continue
        if row is NO_COPY_DELAY and COPY_ON_REQUEST.pair in _declared(servers).items():
            continue  # the user's own value is no mark of a run
        # The guard may prefer a replica that it holds. It restores that itself.
        if row.name in HOLD_SETTINGS and has_hold(settings):
            continue
        usual = _declared(servers).get(row.name, row.default)
        if usual.lower() != row.value:
            usual_values[row] = usual
    return usual_values


def lost_defaults(wanted: Wanted, settings: Mapping[str, str]) -> dict[str, str]:
    """The defaults that undo the leftovers which `cluster.yml` does not name. A plan corrects the others anyway."""
    rows = leftovers(wanted, settings, sharded=wanted.sharded)
    return {row.name: row.default for row in rows if row.name not in _declared(wanted)}


def temporary_names(settings: Mapping[str, str]) -> set[str]:
    """Those of the `settings` of a server that a run or the guard may have changed for a while."""
    names = {row.name for row in TABLE if row.undo is not Undo.SAME_VERB and row.pair in settings.items()}
    names.add(REPLICA_MIGRATION.name)  # a move uses both of its values
    if has_hold(settings):
        names.update(HOLD_SETTINGS)
    if NO_ELECTIONS.pair in settings.items():
        names.add(NODE_TIMEOUT.name)
    if RESTORING_SHARD.pair in settings.items():
        names.update(row.name for row in WHILE_RESTORING)
    fence = settings.get(FENCE.name, "")
    if fence.isdecimal() and int(fence) >= FENCED:
        names.update((FENCE.name, FENCE_LAG.name))
    return names


def _declared(servers: Servers) -> dict[str, str]:
    """The settings of `cluster.yml`, under their present names."""
    return {name.lower().replace("slave", "replica"): value for name, value in (*servers.settings, *servers.live)}
