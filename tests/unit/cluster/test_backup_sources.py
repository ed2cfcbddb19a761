"""Who copies a shard for a backup, and when no backup may begin."""

from __future__ import annotations

from dataclasses import replace

import pytest
from tests.unit.cluster.discovered import SIX, Member, state_of

from shardwright.backups.sources import copy_step, still_valid
from shardwright.errors import PlanError
from shardwright.model.backup import CopyShard, ShardSnapshot, SnapshotCounts
from shardwright.model.seat import Seat
from shardwright.model.slots import SlotSet
from shardwright.modes.cluster.settled_shards import settled_shards
from shardwright.modes.cluster.state import ClusterState
from shardwright.modes.cluster.topology import Shard, Topology
from shardwright.server.fork_memory import UNKNOWN_ROOM, fork_in_pod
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


@pytest.mark.parametrize(
    ("limit", "request_", "room", "free"),
    [
        (2_000, 0, "the pod cache-1", 1_000),
        (2_000, 1_250, "the pod cache-1", 1_000),
        (0, 1_500, "the pod cache-1", 500),
        (2_000, 1_249, "the host node-1", UNKNOWN_ROOM),
        (0, 0, "the host node-1", UNKNOWN_ROOM),
    ],
)
def test_a_pod_forks_by_itself_only_in_memory_that_is_kept_for_it(limit: int, request_: int, room: str, free: int):
    fork = fork_in_pod(Seat("cache-1", "node-1"), ServerLoad(memory=1_000), limit, request_)
    assert (fork.need, fork.room, fork.free) == (250, room, free)


def test_a_failover_ends_one_snapshot_and_what_may_be_a_move_ends_all() -> None:
    first, second, third = before = settled_shards(TOPOLOGY, state_of(SIX))
    counts = SnapshotCounts(1, 0, 0)
    snapshots = {one.name: ShardSnapshot(one.name, one.slots, "", "", 0, "", counts) for one in before}
    failed_over = (replace(first, primary=first.replicas[0], epoch=9), second, third)
    assert still_valid(snapshots, before, before) == snapshots
    assert [*still_valid(snapshots, before, failed_over)] == ["shard-2", "shard-3"]

    slot = SlotSet.parse("0")
    moved = (replace(first, slots=first.slots - slot), replace(second, slots=second.slots | slot), third)
    moved_and_back = (replace(first, epoch=9), second, third)
    for now in (moved, moved_and_back, before[1:]):
        assert still_valid(snapshots, before, now) == {}
    snapshots["shard-3"] = replace(snapshots["shard-3"], slot_counts=" ".join("0" * len(third.slots)))
    assert still_valid(snapshots, before, failed_over) == {}
