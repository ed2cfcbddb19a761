"""The table of `plan_recovery`: the members of a shard, the consents and the obstacle; then the phases and the refusal.

The primary is `a`, its replicas are `b` and `c`. In the phases, `|` stands for the usual start of all servers.
"""

from __future__ import annotations

from copy import deepcopy
from dataclasses import dataclass, replace
from math import inf
from types import SimpleNamespace

import pytest

from shardwright.app.data_safety import recovery
from shardwright.errors import ApplyError, ObservationError, PlanError, ServersSilent, ShardwrightError
from shardwright.members.replication import recovery_phases as phases
from shardwright.members.replication.recovery_phases import Consents, Survey
from shardwright.members.replication.recovery_plan import plan_recovery
from shardwright.members.replication.survey import Member, ShardSurvey
from shardwright.model.disk import Position, Start
from shardwright.model.seat import Seat
from shardwright.model.slots import ALL_SLOTS, SlotSet

NEW = Position(2000, 2000, history="h", offset=2000)
OLD = Position(1000, 1000, history="h", offset=1000)
TRAITS = {
    "new": {"position": NEW},
    "old": {"position": OLD},
    "undated": {"position": Position(0, 0, history="another", offset=5)},
    "snapshot": {"position": replace(OLD, from_snapshot=True)},
    "empty": {},
    "damaged": {"position": NEW, "damage": "bad file"},
    "runs": {"running": True, "answers": True},
    "heard": {"heard": True},
    "linked": {"heard": True, "linked": True},
    "lagged": {"heard": True, "behind": 600},
    "rolled-back": {"position": OLD, "start": Start(2500, OLD)},
    "began-empty": {"start": Start(2500, None)},
    "held": {"start": Start(inf, None)},
    "copied-files": {"position": Position(2000, 2000, by_write=True, at_least=0.0)},
    "crashed": {"crashed": True},
    "waits": {"crashed": True, "waiting": "a replica is silent"},
    "silent": {"unknown": "no answer"},
    "reached": {"running": True},
    "off": {"unknown": "fenced", "fenced": True},
    "unmounted": {"unknown": "not mounted", "pending": True},
    "persists": {"still_persists": True},
    "late": {"unknown": "FailedScheduling", "missed": True},
}
DEAD_HOST = ObservationError("host-unreachable", "a host does not answer", hint="bring it back")
NO_OWNER = PlanError("slot-owner-missing", "slots have no owner", hint="deploy")
DAMAGE = ApplyError("data-damaged", "a server can't read its files", hint="read its log")
SLOTS = SlotSet.parse("0-5460")


@dataclass
class Row:
    """`given` has the consents, and the words that `plan_of` knows. `hint` is a part of the refusal's hint."""

    members: str
    given: str = ""
    obstacle: ShardwrightError | None = None
    does: str = "|"
    refuses: str = ""
    hint: str = ""


ASKS = {"refuses": "hazard-not-allowed", "hint": "allow=discards-writes"}
USUAL = {
    "a stopped replica needs nothing": Row("new runs, old"),
    "nor does a clean stop": Row("new, new"),
    "a damaged replica starts empty": Row("new runs, damaged", does="aside b |"),
    "an older primary gives way": Row("old, new", does="aside a | promote b"),
    "so does an older replica": Row("empty, old, new", does="aside b | promote c"),
    "the guard replaces a primary without files": Row("empty, new runs", does="| promote b"),
    "nobody replaces a reinstalled primary": Row("empty, new runs", "orphaned", does="promote b |"),
    "unless the servers vote": Row("empty, new runs heard", "orphaned votes", does="| promote b"),
    "or Sentinels do": Row("empty runs, new runs", "sentinels", does="| promote b"),
    "a replica that lagged needs consent": Row("empty, old runs lagged", **ASKS),
    "and leads with it": Row("empty, old runs lagged", "discards-writes", does="| promote b"),
    "a silent primary may still be reached": Row("silent, new runs heard"),
    "one that others reach keeps its role": Row("silent reached, new runs linked", "discards-writes"),
    "with consent, it is replaced": Row("silent, new runs heard", "discards-writes", does="epochs, promote b |"),
    "a fenced one needs neither consent nor epochs": Row("off, new runs heard", does="promote b |"),
    "a guard that waits in vain is told": Row("new waits, old", does="tell a |"),
    "not if a replica has run all along": Row("new waits, old runs heard"),
    "Sentinels on hosts must not choose": Row("new crashed, old", "sentinels", does="tell a |"),
    "in pods they don't": Row("new crashed, old", "sentinels pods"),
    "a snapshot waits for a silent replica": Row("snapshot waits, silent", **ASKS),
    "until the user consents": Row("snapshot waits, silent", "discards-writes", does="tell a |"),
    "a disk that came too late may be newer": Row("new, late", **ASKS),
    "the user can give it up": Row("new, late", "discards-writes"),
    "an unmounted disk defers question and files": Row("old, new, unmounted"),
    "but not beyond the start": Row("old, new, unmounted", "final", **ASKS),
    "rivals need a choice": Row("rolled-back runs, new", refuses="primary-unclear", hint="--primary b "),
    "so do replicas that can't be compared": Row("empty, undated, new", refuses="primary-unclear", hint="--primary c "),
    "the chosen one of them leads": Row("empty, undated, new", "choose-b discards-writes", does="aside c | promote b"),
    "an unknown age makes no rival": Row("new runs began-empty, undated runs"),
    "nor does the time of a copy": Row("rolled-back runs, copied-files"),
    "but any data may predate a held primary": Row(
        "new runs held, undated runs", refuses="primary-unclear", hint="--primary b "
    ),
    "a choice needs consent": Row("rolled-back runs, new", "choose-b", **ASKS),
    "linked replicas stop before their primary": Row(
        "rolled-back runs, new, old runs linked", "choose-b discards-writes", does="aside c, aside a | promote b"
    ),
    "a choice without rivals is left to a switchover": Row("new runs, new runs linked", "choose-b"),
    "the last damaged files stay": Row("damaged, empty"),
    "until the shard is given up": Row("damaged, empty", "loses-shard", does="aside a |"),
    "a restore also takes the identity": Row("damaged, empty", "loses-shard restores", does="aside a+identity |"),
    "a cache ignores its files": Row("old, new", "cache"),
    "but not while it has persistence": Row("old waits persists, new persists", "cache", does="aside a | promote b"),
}
AFTER_AN_OBSTACLE = {
    "a shard that is served": Row("new runs, silent", "votes", DEAD_HOST),
    "consent alone only looks": Row("new runs, silent", "votes discards-writes", DEAD_HOST, "look |"),
    "servers that vote are left to it": Row("silent, new runs heard", "votes", DEAD_HOST),
    "a takeover is offered": Row("silent, new runs heard", "", DEAD_HOST, hint="not possible now, to promote b:"),
    "and made": Row("silent, new runs heard", "discards-writes", DEAD_HOST, "epochs, promote b, serve |"),
    "Sentinels get their epochs twice": Row(
        "silent, new runs heard", "sentinels discards-writes", DEAD_HOST, "epochs, promote b, epochs, serve |"
    ),
    "a start is offered": Row("new crashed, silent", "", DEAD_HOST, hint="to start a:"),
    "and done": Row("new crashed, silent", "discards-writes", DEAD_HOST, "tell a, start a, then a, serve |"),
    "a stopped heir starts first": Row(
        "silent, new, old", "discards-writes", DEAD_HOST, "aside c, start b, epochs, promote b, then b c, serve |"
    ),
    "no start without a silent member": Row("new, new", "discards-writes", DAMAGE, "look |"),
    "nor beside an unmounted disk": Row("new, unmounted", "discards-writes", DEAD_HOST, "look |"),
    "pods start by themselves": Row("new crashed, silent", "pods discards-writes", DEAD_HOST),
    "unless a guard waits": Row("new waits, silent", "pods discards-writes", DEAD_HOST, "tell a, start a, then a |"),
    "the primary zone may go on": Row("new runs, silent", "sentinels zone", DEAD_HOST, hint="to keep a as the primary"),
    "and does": Row("new runs, silent", "sentinels zone discards-writes", DEAD_HOST, "keep, serve |"),
    "another zone may not": Row("new runs, silent", "sentinels discards-writes", DEAD_HOST, "look |"),
    "a promotion gives slots an owner": Row("empty runs, new runs", "", NO_OWNER, "promote b, go on |"),
    "not without consent": Row("empty runs, old runs lagged", "", NO_OWNER, hint="to promote b:"),
    "nor without a choice": Row("rolled-back runs, new runs", "", NO_OWNER, hint="--primary b "),
    "only damaged copies on hosts": Row("damaged, damaged", "", DAMAGE, hint="never repair the only copy"),
    "and in pods": Row("damaged, damaged", "pods", DAMAGE, hint="allow=loses-shard"),
}


def shard_of(members: str, given=()) -> ShardSurvey:
    found = []
    for name, traits in zip("abc", members.split(", "), strict=False):
        member = Member(name, Seat(name, name, in_primary_zone="zone" in given and name == "a"))
        for trait in traits.split():
            member = replace(member, **TRAITS[trait])
        found.append(member)
    return ShardSurvey(members, found[0], tuple(found[1:]), SLOTS, "votes" in given, "orphaned" in given)


def plan_of(row: Row, *other_shards: ShardSurvey):
    given = row.given.split()
    survey = Survey(
        [shard_of(row.members, given), *other_shards],
        sharded="sentinels" not in given,
        keeps_starting="pods" in given,
        is_cache="cache" in given,
        is_final="final" in given,
    )
    consents = Consents(given, ["b"] if "choose-b" in given else [], restores="restores" in given)
    return plan_recovery(survey, consents, row.obstacle)


@pytest.fixture
def error_of(monkeypatch):
    """The error of a plan as the user gets it, if there is a new backup."""
    backups = SimpleNamespace(
        for_all_damaged=lambda: "rebuild all",
        for_lost=lambda _: "restore lost",
        for_stale=lambda *_: "  newer backup",
    )
    monkeypatch.setattr(recovery, "hints_of", lambda _: backups)
    return lambda plan: recovery._with_backups(None, plan.refusal)


def words_of(phase) -> list[str]:
    names = " ".join(seat.name for seat in getattr(phase, "seats", ()))
    match phase:
        case phases.MoveAside(steps, with_identity):
            return [f"aside {' '.join(s.node.name + '+identity' * (s.node in with_identity) for s in steps)}"]
        case phases.StartLeaders(disks):
            return [*(word for part in disks for word in words_of(part)), f"start {names}"]
        case phases.Promotion():
            promotions = [f"promote {seat.name}" for seat in phase.heirs]
            return ["epochs"] * phase.raises_epochs_before + promotions + ["epochs"] * phase.raises_epochs_after
        case phases.AwaitService(is_chosen):
            return ["serve" if is_chosen else "look"]
    verbs = {phases.TellGuards: "tell", phases.StartFollowers: "then", phases.KeepPrimary: "keep"}
    return [f"{verbs[type(phase)]} {names}".strip()]


def in_words(plan) -> str:
    before = [word for phase in (*plan.at_once, *plan.before_start) for word in words_of(phase)]
    after = [word for phase in plan.after_start for word in words_of(phase)]
    return f"{', '.join(before + ['go on'] * plan.ends_obstacle)} | {', '.join(after)}".strip()


@pytest.mark.parametrize("row", USUAL.values(), ids=USUAL)
def test_without_an_obstacle(row):
    plan = plan_of(row)
    assert in_words(plan) == row.does
    if row.refuses:
        assert plan.refusal.error.code == row.refuses
        assert row.hint in plan.refusal.error.hint
    else:
        assert plan.refusal is None


@pytest.mark.parametrize("row", AFTER_AN_OBSTACLE.values(), ids=AFTER_AN_OBSTACLE)
def test_after_an_obstacle(row, error_of):
    before = deepcopy(vars(row.obstacle))
    plan = plan_of(row)
    error = error_of(plan)
    assert in_words(plan) == row.does
    assert error.code == row.obstacle.code
    assert (row.hint or row.obstacle.hint) in error.hint
    assert error.offers_consent == bool(row.hint)
    assert vars(row.obstacle) == before


def test_a_question_about_one_shard_holds_back_the_phases_of_all():
    assert plan_of(Row("old, new"), shard_of("new, late")).phases == ()


def test_after_an_obstacle_it_does_not():
    plan = plan_of(Row("off, new runs heard", "", DEAD_HOST), shard_of("silent, empty, new runs"))
    assert in_words(plan) == "promote b |"
    assert "to promote c:" in plan.refusal.error.hint


@pytest.mark.parametrize(
    ("members", "given", "does"),
    [
        ("old, new", "", "aside a a | promote b, promote b"),
        (
            "rolled-back runs, new, old runs linked",
            "choose-b discards-writes",
            "aside c c, aside a a | promote b, promote b",
        ),
    ],
)
def test_two_shards_recover_in_the_same_phases(members, given, does):
    assert in_words(plan_of(Row(members, given), shard_of(members))) == does


@pytest.mark.parametrize("first", ["old, new, unmounted", "silent, new runs heard", "new crashed, new runs heard"])
def test_a_shard_that_needs_no_answer_does_not_hide_the_question_of_the_next(first):
    plan = plan_of(Row(first, "votes"), shard_of("empty, old runs lagged"))
    assert plan.refusal.error.code == "hazard-not-allowed"


def test_a_refusal_says_which_backups_would_help():
    damaged = Row("damaged, damaged", "", DAMAGE)
    assert plan_of(Row("empty, old runs lagged")).refusal.stale == ((SLOTS, 1000),)
    assert plan_of(damaged).refusal.damaged == ALL_SLOTS
    assert plan_of(damaged, shard_of("new runs, new")).refusal.damaged == SLOTS


@pytest.mark.parametrize(
    ("other", "slots"),
    [
        ("silent, silent", SLOTS),
        ("off, off", SLOTS),
        ("unmounted, empty", SLOTS),
        ("damaged, silent", SLOTS),
        ("damaged, empty", ALL_SLOTS),
        ("empty, empty", ALL_SLOTS),
    ],
)
def test_a_rebuild_is_offered_only_if_every_copy_is_known_to_be_lost(other, slots):
    assert plan_of(Row("damaged, damaged", "", DEAD_HOST), shard_of(other)).refusal.damaged == slots


@pytest.mark.parametrize(("given", "last"), [("", "restore lost"), ("pods", "allow=loses-shard")])
@pytest.mark.parametrize(("obstacle", "first"), [(DEAD_HOST, "bring it back"), (NO_OWNER, "shardwright deploy")])
def test_each_shard_keeps_its_offer_and_the_loss_of_one_comes_last(error_of, obstacle, first, given, last):
    others = (shard_of("rolled-back runs, new runs"), shard_of("empty runs, empty, old runs lagged"))
    hint = error_of(plan_of(Row("damaged, damaged", given, obstacle), *others)).hint
    offers = [first, "--primary b ", "promote c:", "newer backup", last]
    assert [offer for offer in offers if offer not in hint] == []
    assert sorted(offers, key=hint.index) == offers


def test_a_choice_is_asked_for_once():
    question = plan_of(Row("rolled-back runs, new")).refusal.error
    assert plan_of(Row("rolled-back runs, new", "", question)).refusal.error.hint.count("--primary") == 1


def test_a_choice_shows_what_its_consent_costs_other_shards():
    plan = plan_of(Row("rolled-back runs, new"), shard_of("empty, empty, old runs lagged"))
    assert "c would lead" in plan.refusal.error.message


def test_a_shard_without_a_copy_is_a_loss_unless_it_is_restored():
    assert [hazard.code for hazard in plan_of(Row("empty, empty", "orphaned")).losses] == ["loses-shard"]
    assert plan_of(Row("empty, empty", "orphaned restores")).losses == ()


def test_the_refusal_keeps_the_class_and_the_values_of_the_obstacle():
    error = plan_of(Row("silent, new runs heard", "", ServersSilent("no answer", 1, 6, hint="wait"))).refusal.error
    assert isinstance(error, ServersSilent)
    assert error.asked == 6
