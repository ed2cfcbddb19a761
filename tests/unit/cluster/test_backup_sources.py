"""Who copies a shard for a backup, and when no backup may begin."""

from __future__ import annotations

from dataclasses import replace

import pytest
from tests.unit.cluster.discovered import SIX, Member, state_of

from shardwright.backups.sources import copy_step
from shardwright.errors import PlanError
from shardwright.model.backup import CopyShard
from shardwright.model.seat import Seat
from shardwright.modes.cluster.settled_shards import settled_shards
from shardwright.modes.cluster.state import ClusterState
from shardwright.modes.cluster.topology import Shard, Topology
from shardwright.server.load import ServerLoad

TOPOLOGY = Topology(
    "test", tuple(Shard(f"shard-{n + 1}", (SIX[n].seat, SIX[n + 3].seat), 5_461) for n in range(3)), spread="none"
)


def copy_steps(state: ClusterState, memory: dict[Seat, int]) -> list[CopyShard]:
    """The steps of a backup if every server holds 1,000 bytes."""
    loads = dict.fromkeys(state.nodes, ServerLoad(memory=1_000))
    return [copy_step(shard, loads, memory) for shard in settled_shards(TOPOLOGY, state)]


def test_replicas_copy_their_shards_and_a_primary_only_where_none_is_there() -> None:
    state = state_of([*SIX[:4], replace(SIX[4], silent=True), SIX[5]])
    assert [step.node.host for step in copy_steps(state, {})] == ["h4", "h2", "h6"]


def test_a_host_without_memory_for_a_snapshot_is_refused_before_any_begins() -> None:
    state = state_of(SIX)
    assert len(copy_steps(state, {SIX[4].seat: 250})) == 3
    with pytest.raises(PlanError, match="shard-2: h5:6379 holds") as refused:
        copy_steps(state, {SIX[4].seat: 249})
    assert refused.value.code == "backup-lacks-memory"


@pytest.mark.parametrize(
    ("first", "found"), [("0-5459", "1 slots have no owner"), ("0-5460 [7->-" + f"{2:040x}]", "1 slots are moving")]
)
def test_a_cluster_whose_slots_are_not_settled_is_refused(first: str, found: str) -> None:
    members = [Member("10.0.0.1", slots=first.replace(" ", ",")), *SIX[1:]]
    with pytest.raises(PlanError, match=found) as refused:
        settled_shards(TOPOLOGY, state_of(members))
    assert refused.value.code == "slots-unsettled"
