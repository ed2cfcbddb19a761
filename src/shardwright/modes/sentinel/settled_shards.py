"""Describes the primary and its replicas as one shard, for backups and restores. Pure."""

from __future__ import annotations

from shardwright.errors import PlanError
from shardwright.members.replication.silence_remedies import remedies
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.shard_state import ShardState
from shardwright.model.slots import ALL_SLOTS
from shardwright.modes.sentinel.state import State, unsettled


def settled_shards(state: State) -> tuple[ShardState, ...]:
    """See `Mode.settled_shards`."""
    fault, primary = unsettled(state), state.primary
    if fault or primary is None:
        silent = "".join(f"; {seat}: {silence.detail}" for seat, silence in [*state.silences.items()][:1])
        absent = "the server does not answer" if state.standalone else "the Sentinels name no primary that answers"
        text = f"the deployment is not healthy: {fault or absent}{silent}"
        hint = f"shardwright deploy {ENVIRONMENT}  until it is proved"
        raise PlanError("slots-unsettled", text, hint=hint if state.servers else remedies(state.silences.values()))
    at = state.servers[primary].at
    linked = [
        s for s, view in state.servers.items() if view.primary == at and view.primary_link_up and not view.syncing
    ]
    linked.sort(key=lambda seat: -state.servers[seat].offset)
    epoch = max((watch.epoch for watch in state.watches.values()), default=0)
    return (ShardState("shard-1", ALL_SLOTS, epoch, primary, tuple(linked)),)
