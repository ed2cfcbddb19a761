"""Checks that all shards have the same search indexes. Read-only.

Each server keeps its own definitions, and a client's FT.CREATE reaches them one after the other. So a difference counts
only if a second look shows it, too. Only the application knows a definition, so no run repairs this, or waits for it.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from shardwright.engines.known_modules import SEARCH
from shardwright.members.replication.control.compare_keys import SECOND_LOOK
from shardwright.members.replication.control.read_indexes import read_indexes
from shardwright.model.report import Finding, Severity
from shardwright.model.seat import Seat
from shardwright.model.server_modules import SearchIndexes
from shardwright.model.wording import count, listed
from shardwright.modes.cluster.observation import Role
from shardwright.modes.cluster.state import ClusterState
from shardwright.ports import Clock, Transport
from shardwright.server.modules import lacked_indexes, may_have_module

_CREATE_AGAIN = (
    "note the definition with FT.INFO on a primary that has the index. Drop the index on each such primary with "
    "FT.DROPINDEX, but without DD, which deletes the documents. Then send its FT.CREATE to each primary that lacks it. "
    "With the coordinator of valkey-search, first verify again after 40 s: it brings indexes by itself"
)


def index_findings(name: str, state: ClusterState, transport: Transport, clock: Clock) -> Iterator[Finding]:
    """An error for each slot owner that lacks an index which another one has. `name` is that of the cluster."""
    owners = [node for node in state.nodes.values() if node.role is Role.PRIMARY and node.slots]
    seats = [node.seat for node in owners if may_have_module(node.view.modules, SEARCH)]
    if not seats:
        return
    indexes = read_indexes(seats, transport)
    if first := _lacks(indexes):
        clock.sleep(SECOND_LOOK)  # a fixed hold: a difference counts only if it lasts
        indexes = read_indexes(seats, transport)
    unsettled = [seat for seat in seats if seat not in indexes]
    lacks = _lacks(indexes)
    for seat, lacked in lacks.items():
        if lacked == first.get(seat):
            text = f"{seat} lacks {lacked}, which another shard has: queries fail, or miss the keys of its shard"
            yield Finding("indexes-differ", Severity.ERROR, str(seat), text, _CREATE_AGAIN, about_servers=False)
        else:
            unsettled.append(seat)
    if unsettled:
        text = f"the search indexes of {listed(unsettled)} were not compared: they gave no answer, or kept changing"
        yield Finding("indexes-uncompared", Severity.WARNING, name, text, "verify again")
    elif not lacks and (total := SearchIndexes.of_all(indexes.values()).count):
        text = (
            f"{count(len(indexes), 'primary', 'primaries')}, all with {count(total, 'search index', 'search indexes')}"
        )
        yield Finding("indexes-match", Severity.OK, name, text)


def _lacks(indexes: Mapping[Seat, SearchIndexes]) -> dict[Seat, str]:
    """The servers that lack indexes of the others, each with these in words."""
    wanted = SearchIndexes.of_all(indexes.values())
    lacks = {seat: lacked_indexes(found, wanted) for seat, found in indexes.items()}
    return {seat: lacked for seat, lacked in lacks.items() if lacked}
