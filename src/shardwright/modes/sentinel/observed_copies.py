"""Tells which server's copy leads, for `KeyWatch`. Pure."""

from __future__ import annotations

from collections.abc import Iterator

from shardwright.members.replication.shard_copy import ShardCopy
from shardwright.model.slots import ALL_SLOTS
from shardwright.modes.sentinel.state import State


def observed_copies(state: State) -> Iterator[ShardCopy]:
    """The copy of each server that is not loading. Only the primary that all Sentinels name leads."""
    primary = state.primary
    for seat, view in state.servers.items():
        if view.loading:
            continue
        yield ShardCopy(
            seat,
            view,
            ALL_SLOTS,
            leads=seat == primary and view.primary is None,
            linked=view.primary is not None and view.primary_link_up,
            history=view.histories[0],
            offset=view.offset,
            former_history=view.histories[1],
            former_until=view.forked,
        )
