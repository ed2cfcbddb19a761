"""Plans and findings while some servers can't read the snapshots of others. `A` is the primary."""

from __future__ import annotations

from contextlib import nullcontext
from dataclasses import replace

import pytest
from tests.unit.sentinel.deployments import A, B, C, but, formed, server, wanted

from shardwright.errors import PlanError
from shardwright.members.replication.maintenance import Group, Member, next_host, require_stranded_first
from shardwright.members.replication.older_replicas import refuse_stranding_drill
from shardwright.model.option_words import for_pods
from shardwright.model.plan import Failover, Restart
from shardwright.model.seat import Seat
from shardwright.modes.sentinel.plan import plan
from shardwright.modes.sentinel.prices import price
from shardwright.modes.sentinel.state import State
from shardwright.modes.sentinel.verify import verify

TOPOLOGY = replace(wanted(), versions="any")
HOLD = {"repl-diskless-sync-delay": "2147483647", "replica-priority": "0"}
KINDS = {
    "new": {"version": "9.1.2"},
    "alike": {"version": "9.0.1"},
    "old": {"version": "8.1.1"},
    "stranded": {"version": "8.1.1", "primary_link_up": False},
    "held": {"version": "8.1.1", "primary_link_up": False, "settings": dict(TOPOLOGY.settings) | HOLD},
    "unlinked": {"version": "9.0.1", "primary_link_up": False},
}


def state_of(kinds: str, restarted=(), upgraded=()) -> State:
    servers = {}
    for seat, kind in zip((A, B, C), kinds.split(), strict=True):
        servers[seat] = server(seat, None if seat == A else A, aof_enabled=True, **KINDS[kind])
    outdated = dict.fromkeys((*restarted, *upgraded), ("a reason",))
    return but(formed(), servers=servers, outdated=outdated, same_program=frozenset(restarted))


@pytest.mark.parametrize(
    ("state", "successor"),
    [
        (state_of("old new old", restarted=[A]), C),
        (state_of("old new old", restarted=[A, B, C]), C),
        (state_of("old new old", upgraded=[A]), C),
        (state_of("old new old", upgraded=[A, C]), B),
        (state_of("new alike new", restarted=[A, B, C]), C),
        (state_of("new stranded stranded", upgraded=[A, B, C]), B),
    ],
)
def test_who_takes_over(state: State, successor) -> None:
    assert [step.node for step in plan(TOPOLOGY, state).steps if isinstance(step, Failover)] == [successor]


@pytest.mark.parametrize(
    ("state", "asked"),
    [
        (state_of("new stranded new"), B),
        (state_of("new stranded stranded", restarted=[A]), None),
        (state_of("new stranded new", restarted=[C]), None),
        (state_of("new old new", restarted=[B]), None),
        (state_of("old new new", restarted=[A]), None),
    ],
)
def test_what_would_cost_a_copy_is_refused(state: State, asked) -> None:
    with pytest.raises(PlanError, match="engine-older"):
        plan(replace(TOPOLOGY, asked_primary=asked), state)


@pytest.mark.parametrize("kinds", ["new stranded stranded", "new held held"])
def test_an_upgrade_neither_awaits_nor_releases_a_stranded_replica(kinds: str) -> None:
    assert [*plan(TOPOLOGY, state_of(kinds, upgraded=[B])).steps] == [Restart(B, "a reason")]


@pytest.mark.parametrize(("kinds", "warns"), [("old new old", True), ("alike new alike", False)])
def test_proofs_warn_only_if_formats_differ(kinds: str, warns: bool) -> None:
    state = state_of(kinds)
    (finding,) = [one for one in verify(TOPOLOGY, state).findings if one.code == "versions-mixed"]
    assert ("can't read the snapshots" in finding.message) == warns


@pytest.mark.parametrize(
    ("kinds", "struck", "is_refused"),
    [
        ("old new old", [A], True),
        ("new new old", [A], True),
        ("new new old", [C], True),
        ("new new old", [B], False),
        ("old new old", [B, C], False),
        ("old new old", [], False),
        ("alike new alike", [A], False),
    ],
)
def test_a_drill_strands_no_replica(kinds: str, struck: list[Seat], is_refused: bool) -> None:
    with pytest.raises(PlanError, match="engine-older") if is_refused else nullcontext():
        refuse_stranding_drill(struck, A, state_of(kinds).servers)


def test_a_hold_does_not_add_to_the_estimate() -> None:
    held, free = (state_of(f"new {kind} new", upgraded=[B]) for kind in ("held", "stranded"))
    assert price(plan(TOPOLOGY, held), held) == price(plan(TOPOLOGY, free), free)


def test_the_engine_is_blamed_only_where_it_is_the_cause() -> None:
    findings = verify(TOPOLOGY, state_of("new stranded unlinked")).findings
    assert [one.subject for one in findings if one.code == "engine-older"] == [B.name]
    assert [one.subject for one in findings if "disk" in one.hint] == [C.name]


def test_pods_are_told_of_their_image() -> None:
    hint = for_pods(verify(TOPOLOGY, state_of("new stranded new")).findings[0].hint)
    assert "kubernetes.image" in hint
    assert "reboot" not in hint


def groups_of(kinds: str) -> list[Group]:
    views = zip("abc", state_of(kinds).servers.values(), strict=True)
    primary, *replicas = (Member(Seat(f"{host}:1", host), view, 0, 0) for host, view in views)
    return [Group("cache", primary, tuple(replicas))]


def test_a_reboot_begins_with_the_stranded_replica() -> None:
    assert next_host(groups_of("new new stranded"), ["a", "b", "c"]) == "c"


@pytest.mark.parametrize("hosts", ["b", "bc", "abc"])
def test_stranded_replicas_do_not_block_their_own_reboot(hosts: str) -> None:
    require_stranded_first(groups_of("new stranded stranded"), [*hosts])


@pytest.mark.parametrize("hosts", ["a", "ab"])
def test_they_block_the_reboot_of_their_primary(hosts: str) -> None:
    with pytest.raises(PlanError, match="--limit b --limit c --run"):
        require_stranded_first(groups_of("new stranded stranded"), [*hosts])
