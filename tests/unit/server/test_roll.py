"""The rules that all restarts share: who takes over, in which order servers go down, and the way out of a hazard."""

from __future__ import annotations

from dataclasses import replace
from types import SimpleNamespace

import pytest

from shardwright.members.replication.downtime import LEAVE_RUNNING, hazards_without_successor
from shardwright.members.replication.hand_over import Candidate, hand_over_before_kill, successor
from shardwright.members.replication.roll import RollingShard, roll
from shardwright.members.replication.waves import WaveLimits
from shardwright.model.plan import Failover
from shardwright.model.seat import Seat
from shardwright.server.load import ServerLoad

A1, A2, B1, B2, C1, C2 = (Seat(f"{host}:{port}", host, host) for host in "abc" for port in (1, 2))


def load(clock: float = 1000.0) -> ServerLoad:
    return ServerLoad(expiring=1, clock=clock)


def view(**changes: object) -> SimpleNamespace:
    sound = {"primary_link_up": True, "syncing": False, "failing": (), "version": "9.1.2", "load": load()}
    return SimpleNamespace(**sound | changes)


@pytest.mark.parametrize(
    "flaw",
    [{"primary_link_up": False}, {"syncing": True}, {"failing": ("full",)}, {"version": "8.1.1"}, {"load": load(1061)}],
)
def test_a_replica_without_a_flaw_takes_over_whatever_its_rank(flaw: dict[str, object]) -> None:
    candidates = [Candidate.of(B1, view(**flaw), view()), Candidate.of(C1, view(version="9.1.0"), view())]
    assert successor(candidates, lambda seat: (seat.name,)).seat == C1


def test_before_a_kill_an_older_replica_takes_over_but_none_that_differs_or_fails() -> None:
    older, differing = Candidate(B1, older=True), Candidate(C1, difference="c:1 lacks a key")
    failing = Candidate(C2, failing=True)
    assert hand_over_before_kill(A1, successor([failing, differing, older])) == Failover(B1, A1)
    assert "because c:1 lacks a key" in hand_over_before_kill(A1, successor([failing, differing])).message
    assert hand_over_before_kill(A1, failing).code == hand_over_before_kill(A1, None).code == "kills-primary"


def test_before_a_kill_a_replica_without_an_index_takes_over_only_if_no_other_can() -> None:
    lacking = Candidate(B1, lacks_index=True)
    assert hand_over_before_kill(A1, successor([lacking, Candidate(C1)])) == Failover(C1, A1)
    assert hand_over_before_kill(A1, successor([lacking, Candidate(C1, failing=True)])) == Failover(B1, A1)


def turns(shards: list[RollingShard], outdated: list[Seat], unlinked=(), alone=()) -> list[object]:
    return list(roll(shards, outdated, unlinked=unlinked, limits=WaveLimits(alone=alone)))


def test_replicas_restart_host_by_host_and_the_primaries_of_a_host_together_after_their_failovers() -> None:
    shards = [RollingShard((A1, B1, C1), A1, B1), RollingShard((A2, B2, C2), A2, C2)]
    replicas = [(B1,), (B2,), (C1, C2)]  # the first one alone
    assert turns(shards, [A1, B1, C1, A2, B2, C2]) == [*replicas, Failover(B1, A1), Failover(C2, A2), (A1, A2)]
    assert turns(shards, [C1, C2], alone=[C2]) == [(C1,), (C2,)]


def test_an_unlinked_replica_restarts_first_and_a_primary_without_a_successor_last() -> None:
    assert turns([RollingShard((A1, B1, C1), A1, None)], [A1, B1, C1], unlinked=[C1]) == [(C1,), (B1,), (A1,)]


def test_only_the_option_of_a_deploy_can_be_left_out_of_a_hazard() -> None:
    saving = view(keys=1, aof_enabled=True, settings={})
    outage, loss = hazards_without_successor(
        "a:1", saving, outage="it is down", key_loss="", storage_loss="its files are gone", way_out=LEAVE_RUNNING
    )
    assert outage.message == "it is down (to leave it as it runs: --data restart=no)"
    assert replace(outage, way_out="").message == "it is down"
    assert "backup create" in replace(loss, way_out="").message
