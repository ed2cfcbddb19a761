"""Every combination of each member's state and disk goes to the rule, and each class of them through each verb."""

from __future__ import annotations

import re
from contextlib import contextmanager, nullcontext, suppress
from functools import cache
from itertools import count, product
from types import SimpleNamespace
from unittest.mock import patch

import pytest
from tests.kit.failures.bad_days import BadDay, Killed, days

from shardwright.adapters.clock import RealClock
from shardwright.app.data_safety import recovery
from shardwright.app.deploy import stages
from shardwright.app.power import start
from shardwright.app.request import Request
from shardwright.errors import ShardwrightError
from shardwright.members.applied_phases import PhaseRecord
from shardwright.members.replication.key_watch import KeyWatch
from shardwright.members.replication.recovery import Recovery, recover
from shardwright.members.run_context import RunContext
from shardwright.model.run import Command
from shardwright.spec.model import Mode, Persistence, Platform

SETTINGS = [
    pytest.param(
        {"sharded": sharded, "majority": majority, "aof": aof},
        replicas,
        id=f"{'cluster' if sharded else 'sentinel'}-{replicas}-{'most' if majority else 'few'}-{'aof' if aof else 'rdb'}",
        marks=() if aof and replicas == 1 else pytest.mark.long,
    )
    for sharded, majority, aof in product((True, False), repeat=3)
    for replicas in (1, 2)
]
each_setting = pytest.mark.parametrize(("setting", "replicas"), SETTINGS)


def decide(day: BadDay, chosen=()):
    shards = day.survey(None, day.disks, 0.0)
    return recover(shards[0], chosen) if shards else None


def faults_of_rule(day: BadDay):
    decision = decide(day)
    visible, silent = day.newest(with_silent=False), [one for one in day.members if one.state == "cut off"]
    by_seat = {one.seat: one for one in day.members}
    if decision is not None and decision.rivals:
        if not day.primary.up:
            yield "it asks, although no primary serves clients"
        decision = decide(day, [decision.rivals[0].name])
        if not decision.hazards:
            yield "a choice needs no consent"
    if decision is None or decision.leader is None:
        if visible:
            yield "no copy leads"
        if decision is not None and decision.aside:
            yield "files go aside, although no copy leads"
        return
    leader, aside = by_seat[decision.leader.seat], [by_seat[step.node] for step in decision.aside]
    if leader.readable < visible:
        yield "an older copy leads"
    if leader in aside or any(one in silent for one in aside):
        yield "the files of the leader, or of a silent member, go aside"
    if leader is not day.primary and silent and not decision.hazards:
        yield "it replaces a primary without consent, although a member is silent"
    has_more = any(one.version > leader.readable for one in day.members)
    if decision.hazards and not (silent or has_more or day.serves):
        yield "it asks for consent, although nothing is lost"


@each_setting
def test_the_rule_lets_the_newest_copy_lead_and_asks_only_if_writes_may_be_lost(setting, replicas):
    faults = {fates: found for fates in days(replicas) if (found := [*faults_of_rule(BadDay(fates, **setting))])}
    assert (len(faults), dict([*faults.items()][:5])) == (0, {})


@pytest.mark.parametrize("replicas", [1, pytest.param(2, marks=pytest.mark.long)])
@pytest.mark.parametrize("sharded", [True, False], ids=["cluster", "sentinel"])
def test_a_rewrite_of_an_older_replica_neither_lets_it_lead_nor_keeps_the_shard_down(sharded, replicas):
    faults = {}
    for fates in days(replicas):
        has_older_replica = any(disk == "older" for _, disk in fates[1:])
        day = BadDay(fates, sharded=sharded, majority=False, aof=True, rewritten=True)
        if has_older_replica and (found := [*faults_of_rule(day)]):
            faults[fates] = found
    assert (len(faults), dict([*faults.items()][:5])) == (0, {})


# --- the verbs ---


def session_of(day: BadDay, command: Command, **options):
    """A session whose hosts and servers are the model."""

    @contextmanager
    def context():
        yield RunContext(day, RealClock(), progress=id)

    power = SimpleNamespace(
        start_order=lambda _: [("start", [member.seat for member in day.members])],
        start=lambda *_: day.prepare(),
        is_held=bool,
        release=id,
    )
    day.power, day.await_ready = lambda: power, id
    day.verify = lambda *_, **__: SimpleNamespace(report=SimpleNamespace(findings=()))
    day.spread_primaries = day.save_settings = id
    # No run here may skip a member, so none needs to be found.
    day.down_members, day.processes = dict, {}
    day.servers, day.client_seats = SimpleNamespace(nodes=(), spares=()), ()
    site = day if command is not Command.APPLY else None
    spec = SimpleNamespace(
        mode=Mode.CLUSTER if day.sharded else Mode.SENTINEL,
        name="cache",
        platform=Platform.HOSTS,
        is_plain_cache=False,
        persistence=Persistence(aof=day.aof, save=((3600, 1),)),
        hosts=(),
    )
    return SimpleNamespace(
        **dict.fromkeys(("find_servers", "findings", "take_lock", "require_lock"), tuple),
        environment=SimpleNamespace(
            spec=spec, mode=day, servers=SimpleNamespace(nodes=(), spares=()), has_bus_between_hosts=False
        ),
        request=Request(command, **options),
        platform=SimpleNamespace(unreached_data=lambda: None, left_out=()),
        down=frozenset(),
        proof=None,
        unreachable={},
        installed=site,
        site=site,
        mode=day,
        context=context,
        keys=KeyWatch(),
        steps=PhaseRecord(),
        progress=id,
        enter=id,
        found=(),
    )


def deploy_without_files(session) -> None:
    run = stages.Deploy(session)
    run.inspect()
    run.prepare()
    run.converge()


def look_and_start(session) -> None:
    session.site.look()
    start.start(session)


STAGES = {Command.DEPLOY: deploy_without_files, Command.APPLY: stages.apply, Command.START: look_and_start}


@pytest.fixture(autouse=True)
def without_connections():
    unused = dict.fromkeys(
        ("await_loaded", "end_pause_of_stop", "undo_leftovers", "unfinished_findings", "prove"), lambda *_, **__: ()
    )
    no_backups = SimpleNamespace(**dict.fromkeys(("for_stale", "for_lost", "for_all_damaged"), lambda *_: ""))
    with (
        patch.multiple(start, **unused),
        patch.multiple(stages, importing_when_idle=nullcontext, prove=unused["prove"], save_moved_data=unused["prove"]),
        patch.object(stages, "check_survival", unused["prove"]),  # the model has no spec that could be edited
        patch.object(recovery, "hints_of", lambda _: no_backups),
    ):
        yield


def attempt(day: BadDay, command: Command, **options) -> ShardwrightError | None:
    session = session_of(day, command, **options)
    try:
        STAGES[command](session)
    except ShardwrightError as error:
        return error
    return None


def options_in(hint: str) -> dict[str, object]:
    primary, allow = re.search(r"--primary (\S+)", hint), re.search(r"allow=([\w,-]+)", hint)
    return {"primary": primary[1] if primary else "", "allow": tuple(allow[1].split(",")) if allow else ()}


def deploy_as_hinted(day: BadDay) -> ShardwrightError | None:
    """Bring silent hosts back, and deploy. After a refusal, do what it says."""
    day.heal()
    error = attempt(day, Command.DEPLOY)
    return attempt(day, Command.DEPLOY, **options_in(error.hint)) if error is not None else None


def faults_of_verb(day: BadDay, command: Command):
    newest = day.newest()
    with suppress(Killed):
        attempt(day, command)
    day.effects_left = -1
    if day.kept() < newest:
        yield "the newest copy is gone"
    error = deploy_as_hinted(day)
    if newest and (error is not None or day.primary.version != newest or not day.serves):
        yield f"the newest data is not served: {error.code if error else 'no error'}"


@cache
def classes(replicas: int, sharded: bool, majority: bool, aof: bool):
    """One day for each primary's fate and each decision of the rule."""
    found = {}
    for fates in days(replicas):
        decision = decide(BadDay(fates, sharded=sharded, majority=majority, aof=aof))
        if decision is not None:
            leader = decision.leader and (decision.leader.answers, decision.leader.heard, decision.successor is None)
            aside = tuple(sorted((step.node.host == "h0", step.why[:8]) for step in decision.aside))
            silent = sum(state == "cut off" for state, _ in fates)
            found.setdefault((fates[0], leader, aside, len(decision.hazards), silent), fates)
    return [*found.values()]


@each_setting
@pytest.mark.parametrize("command", STAGES)
def test_a_verb_keeps_the_newest_copy_and_a_deploy_then_serves_it(setting, replicas, command):
    every = classes(replicas, **setting)
    faults = {fates: found for fates in every if (found := [*faults_of_verb(BadDay(fates, **setting), command)])}
    assert len(every) > 40
    assert (len(faults), dict([*faults.items()][:5])) == (0, {})


@each_setting
@pytest.mark.parametrize("command", [Command.DEPLOY, Command.START])
def test_a_run_that_is_killed_after_any_effect_is_finished_by_the_next(setting, replicas, command):
    faults = {}
    for fates in classes(replicas, **setting):
        for effects in count(1):
            day = BadDay(fates, **setting)
            day.effects_left = effects
            if found := [*faults_of_verb(day, command)]:
                faults[fates, effects] = found
            if day.effects <= effects:
                break
    assert (len(faults), dict([*faults.items()][:5])) == (0, {})


@each_setting
def test_with_consent_a_running_replica_replaces_a_silent_primary_and_without_none_does(setting, replicas):
    promoted = 0
    for fates in (fates for fates in classes(replicas, **setting) if fates[0][0] == "cut off"):
        day = BadDay(fates, **setting)
        refusal = attempt(day, Command.DEPLOY)
        assert day.primary is day.members[0], fates
        if "to promote" in refusal.hint:
            attempt(day, Command.DEPLOY, **options_in(refusal.hint))
            assert (day.serves, day.primary.version) == (True, day.newest(with_silent=False)), fates
            promoted += 1
    assert promoted or setting["majority"]


def test_no_start_passes_over_older_files_whose_consent_the_first_survey_did_not_ask_for():
    """The first survey asks nothing about a shard with a disk that is not ready yet."""
    setting, tried = {"sharded": True, "majority": False, "aof": True}, 0
    for fates in classes(2, **setting):
        day = BadDay(fates, **setting)
        decision = decide(day)
        if decision.aside and decision.hazards and not decision.elects and not decision.shard.primary.unknown:
            with patch.object(Recovery, "is_pending", new=True), pytest.raises(ShardwrightError) as refusal:
                start.start(session_of(day, Command.START))  # as with pods, no silent host ends the run before
            assert (refusal.value.exit_code, day.effects) == (4, 0), fates
            tried += 1
    assert tried


def test_without_the_survey_the_newest_copy_is_lost():
    setting = {"sharded": True, "majority": False, "aof": True}
    with patch.object(recovery, "_look", lambda *_, **__: ()):
        day = BadDay((("crashed", "older"), ("crashed", "whole")), **setting)
        assert "the newest copy is gone" in [*faults_of_verb(day, Command.DEPLOY)]
