"""Plans that restart servers and Sentinels, move the primary, or have Sentinels forget who is lost."""

from __future__ import annotations

from dataclasses import replace

import pytest
from tests.unit.sentinel.deployments import AT, OTHERS, SENTINELS, A, B, C, but, formed, server, wanted, watch, watching

from shardwright.errors import PlanError
from shardwright.members.replication.recopy import ReplicaDifference
from shardwright.model.plan import Configure, Failover, ForceFullResync, Phase, Plan, Restart
from shardwright.model.seat import Seat
from shardwright.modes.sentinel.plan import changed_setting_hazards, plan
from shardwright.modes.sentinel.prices import price
from shardwright.modes.sentinel.rolling_restart import rolling_restart
from shardwright.modes.sentinel.state import Known, State
from shardwright.modes.sentinel.topology import PRIORITY, Topology
from shardwright.server.load import ServerLoad

OLD = ("its binary was replaced",)
OTHER_KEYS = ReplicaDifference("it has other keys")
NO_INDEX = ReplicaDifference("it lacks an index", needs_copy=False, lacks_index=True)
LOST = ("10.0.0.9", 6379)


def done(state: State, phase: Phase) -> State:
    """What a phase of a rolling restart makes of a state."""
    for step in phase.steps:
        match step:
            case Restart(node=node):
                state = replace(state, outdated={s: why for s, why in state.outdated.items() if s != node})
            case Failover(node=node):
                views = {
                    seat: replace(v, primary=None if seat == node else AT[node]) for seat, v in state.servers.items()
                }
                state = but(state, servers=views, sentinels=dict.fromkeys(SENTINELS, watching(watch(node))))
            case Configure(node=node, setting=name, value=value, temporary=temporary):
                view = state.servers[node]
                state = but(state, servers={node: replace(view, settings={**view.settings, name: value})})
                if temporary and state.primary is not None:
                    seen = watch(state.primary)
                    known = {**seen.replicas, AT[node]: Known(priority=int(value))}
                    state = but(state, sentinels=dict.fromkeys(SENTINELS, watching(replace(seen, replicas=known))))
            case _:
                raise AssertionError(step)
    return state


def words(made: Plan) -> list[str]:
    return [str(step) for step in made.steps]


def test_sentinels_come_first_then_replicas_and_the_primary_is_handed_over_before_its_restart() -> None:
    outdated = but(formed(), outdated=dict.fromkeys([A, B, C, *SENTINELS], OLD))
    assert words(plan(wanted(), outdated)) == [
        *(f"restart {seat}: its binary was replaced" for seat in (*SENTINELS, B, C)),
        "set replica-priority 1 on local:7001 for a while",
        "fail over from local:7000 to local:7001",
        "set replica-priority 100 on local:7001",
        "restart local:7000: its binary was replaced",
    ]


@pytest.mark.parametrize(
    ("topology", "state"),
    [
        (wanted(), but(formed(), outdated=dict.fromkeys([A, B, C, *SENTINELS], OLD))),
        (replace(wanted(), asked_primary=C), formed()),
        (replace(wanted(), asked_primary=A), but(formed(), outdated={A: OLD, C: OLD})),
    ],
    ids=["all", "moved", "moved and back"],
)
def test_after_each_phase_the_rest_of_the_plan_is_left(topology: Topology, state: State) -> None:
    made = plan(topology, state)
    assert len(made.phases) > 2
    while made.phases:
        state = done(state, made.phases[0])
        rest = plan(topology, state)
        assert rest.phases == made.phases[1:]
        made = rest


def test_a_preference_that_a_killed_run_left_is_taken_back() -> None:
    view = server(B, A)
    left = but(formed(), servers={B: replace(view, settings={**view.settings, PRIORITY: "1"})})
    assert words(plan(wanted(), left)) == ["set replica-priority 100 on local:7001"]


def test_a_setting_goes_to_a_replica_first() -> None:
    larger = wanted("sentinel: {primary_name: cache}\nsettings: {min-replicas-max-lag: 7}")
    phases = plan(larger, formed()).phases
    assert [(phase.name, [step.node for step in phase.steps]) for phase in phases] == [
        ("try settings", [B]),
        ("settle", [A, C]),
    ]


def test_lost_ones_are_forgotten_by_one_sentinel_after_the_other_and_those_that_run_are_not() -> None:
    dead = watch(replicas={**watch().replicas, LOST: Known(lost=True)}, sentinels={**OTHERS, LOST: Known(lost=True)})
    addressed = {seat: watching(dead, at=("127.0.0.1", 27000 + n)) for n, seat in enumerate(SENTINELS)}
    made = plan(wanted(), but(formed(), sentinels=addressed))
    assert [[str(step) for step in phase.steps] for phase in made.phases] == [
        [f"let {seat} forget lost replicas and Sentinels"] for seat in SENTINELS
    ]
    alive = replace(dead, replicas={**watch().replicas, LOST: Known()})
    addressed = {seat: replace(view, watch=alive) for seat, view in addressed.items()}
    assert plan(wanted(), but(formed(), sentinels=addressed)).empty


def test_a_sentinel_that_could_attach_a_released_server_again_forgets_it_first() -> None:
    """The others have heard of it since their reset, under the name that it announces."""
    heard = watch(replicas={**watch().replicas, (".leaving", 6379): Known()})
    watches = (heard, heard, watch(replicas={**watch().replicas, LOST: Known(lost=True)}))
    addressed = {seat: watching(watches[n], at=("127.0.0.1", 27000 + n)) for n, seat in enumerate(SENTINELS)}
    made = plan(wanted(), but(formed(), sentinels=addressed))
    assert [phase.steps[0].node for phase in made.phases] == [SENTINELS[2], *SENTINELS[:2]]


def test_a_way_back_to_an_older_engine_is_refused() -> None:
    newer = {seat: server(seat, None if seat == A else A, version="9.2.0") for seat in AT}
    older = replace(wanted(), versions="9.1")
    with pytest.raises(PlanError) as caught:
        plan(older, but(formed(), servers=newer, outdated={B: OLD}))
    assert caught.value.code == "downgrades"


def test_a_server_whose_disk_was_full_rewrites_its_file_before_it_restarts() -> None:
    state = but(formed(), servers={B: server(B, A, write_errors=True, aof_enabled=True)}, outdated={B: OLD})
    assert words(plan(wanted(), state)) == [f"restart {B} after a rewrite of its append-only file: {OLD[0]}"]


def test_the_price_offers_a_backlog_that_would_save_a_full_copy() -> None:
    load = ServerLoad(databases={0: 5}, dataset=1 << 30, received=20 << 20, backlog=1 << 20)
    views = {seat: replace(view, load=load) for seat, view in formed().servers.items()}
    state = but(formed(), servers=views, outdated={B: OLD})
    (advice,) = price(plan(wanted(), state), state).advice
    assert advice.startswith("1 restarted replica will need a full sync: up to 20.0 MiB are written in a second")
    assert "first set repl-backlog-size to" in advice


@pytest.mark.parametrize(("min_replicas", "pauses"), [(1, False), (2, True)])
def test_a_restart_that_stops_writes_needs_consent(min_replicas: int, pauses: bool) -> None:
    topology = wanted(f"sentinel: {{primary_name: cache}}\nsettings: {{min-replicas-to-write: {min_replicas}}}")
    hazards = plan(topology, but(formed(), outdated={B: OLD, C: OLD})).hazards
    assert [(hazard.code, hazard.subject) for hazard in hazards] == [("pauses-writes", "cache")] * pauses
    assert all(hazard.harm.endswith(", 2 times in all") for hazard in hazards)


def test_a_primary_that_no_sentinel_watches_is_taken_over_in_its_role() -> None:
    sentinels = dict.fromkeys(SENTINELS, watching(None))
    made = plan(wanted(), but(formed(), sentinels=sentinels, outdated={A: OLD}, unmanaged=frozenset({A})))
    assert not any(isinstance(step, Failover) for step in made.steps)
    assert [(step.node, step.takes_over) for step in made.steps if isinstance(step, Restart)] == [(A, True)]
    hazards = {hazard.code: hazard for hazard in made.hazards}
    assert hazards.keys() == {"restarts-without-replica", "take-over"}
    assert {hazard.subject for hazard in made.hazards} == {A.name}
    assert "serves no client" in hazards["restarts-without-replica"].harm


def test_the_primary_hands_over_to_the_server_that_the_user_chose() -> None:
    made = plan(replace(wanted(), asked_primary=C), formed())
    assert [(step.primary, step.node) for step in made.steps if isinstance(step, Failover)] == [(A, C)]


def test_a_differing_replica_gets_a_full_sync_only_with_consent() -> None:
    made = plan(wanted(), but(formed(), differing={C: OTHER_KEYS}))
    assert made.steps == (ForceFullResync(C, A),)
    (hazard,) = made.hazards
    assert hazard.code == "recopies-replica"
    assert hazard.subject == str(C)
    assert hazard.harm.endswith("the only copy of a key")
    with pytest.raises(PlanError) as caught:
        plan(wanted(), but(formed(), differing={C: OTHER_KEYS}, memory={A: 1}))
    assert caught.value.code == "sync-lacks-memory"


def test_a_replica_without_an_index_is_passed_over_and_left_alone() -> None:
    made = plan(wanted(), but(formed(), outdated={A: OLD}, differing={B: NO_INDEX}))
    assert [step for step in made.steps if isinstance(step, Failover | ForceFullResync)] == [Failover(C, A)]
    assert made.hazards == ()


def test_if_no_replica_has_the_index_only_the_successor_is_synced_first() -> None:
    lacking = but(formed(), differing={B: NO_INDEX, C: NO_INDEX})
    assert plan(wanted(), lacking).empty
    made = plan(wanted(), but(lacking, outdated={A: OLD}))
    steps = [step for step in made.steps if isinstance(step, Failover | ForceFullResync)]
    assert steps == [ForceFullResync(B, A), Failover(B, A)]
    assert [hazard.code for hazard in made.hazards] == ["recopies-replica"]


@pytest.mark.parametrize(("min_replicas", "hazards"), [(2, []), (3, ["refuses-writes"])])
def test_a_primary_gets_its_replicas_before_the_setting_that_needs_them(min_replicas: int, hazards: list[str]) -> None:
    topology = replace(wanted(), settings=(("min-replicas-to-write", str(min_replicas)),))
    lone = server(A, load=ServerLoad(replicas=0), settings={"min-replicas-to-write": "0"})
    state = but(formed(), servers={A: lone}, sentinels=dict.fromkeys(SENTINELS, watching(None)))
    assert [hazard.code for hazard in changed_setting_hazards(topology, state)] == hazards


@pytest.mark.parametrize(
    ("leader", "min_replicas", "hazards"),
    [
        (watch(A, doubts=("failover_in_progress",)), 1, []),
        (watch(A, doubts=("failover_in_progress",)), 3, ["refuses-writes"]),
        (watch(B), 1, []),
        (watch(A), 1, ["refuses-writes"]),
    ],
)
def test_a_primary_lacks_no_replicas_just_because_a_failover_has_moved_them(leader, min_replicas, hazards) -> None:
    topology = replace(wanted(), settings=(("min-replicas-to-write", str(min_replicas)),))
    former = server(A, load=ServerLoad(replicas=0), settings={"min-replicas-to-write": "0"})
    state = but(formed(), servers={A: former}, sentinels={SENTINELS[-1]: watching(leader)})
    assert [hazard.code for hazard in changed_setting_hazards(topology, state)] == hazards


@pytest.mark.parametrize(
    ("zones", "quorum", "most", "sizes"),
    [
        ("aaa", 2, 9, [1, 1, 1]),
        ("aaaaa", 3, 1, [1, 1, 1, 1, 1]),
        ("aaaaa", 3, 9, [1, 2, 2]),
        ("aaaaa", 4, 9, [1, 1, 1, 1, 1]),
        ("abcbc", 3, 9, [1, 2, 2]),
        ("abcab", 3, 9, [1, 2, 1, 1]),
        ("aaaaaaa", 2, 9, [1, 3, 3]),
    ],
)
def test_a_wave_of_sentinels_stays_in_a_zone_and_leaves_enough_for_a_failover(zones, quorum, most, sizes) -> None:
    sentinels = tuple(Seat(f"h{n}:6379/sentinel", f"h{n}", zone) for n, zone in enumerate(zones))
    topology = replace(wanted(), sentinels=sentinels, options=(("quorum", str(quorum)),), max_unavailable=most)
    phases, _ = rolling_restart(topology, but(formed(), outdated=dict.fromkeys(sentinels, OLD)), A)
    assert [len(phase.steps) for phase in phases] == sizes


def test_the_servers_are_one_shard_so_no_wave_has_two() -> None:
    outdated = but(formed(), outdated=dict.fromkeys([A, B, C], OLD))
    assert plan(replace(wanted(), max_unavailable=3), outdated) == plan(wanted(), outdated)
