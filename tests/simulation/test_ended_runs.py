"""A run may end after any effect: what it leaves serves clients, survives a crash, and is finished by the next run."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import nullcontext
from dataclasses import replace
from random import Random
from types import SimpleNamespace

import pytest
from tests.kit.fake_runs.cases import EDITS, cases_of, effects_of, trial_of
from tests.kit.fake_runs.effects import Way
from tests.kit.fake_runs.judge import Case, Crash
from tests.kit.fake_runs.sentinels.trial import SentinelTrial
from tests.kit.sampling import SEED

from shardwright.app.deploy.stages import Deploy
from shardwright.members.replication.control import last_writes
from shardwright.members.security.control import tls_change
from shardwright.modes.cluster.control import converge
from shardwright.modes.cluster.control.migration import key_by_key
from shardwright.modes.cluster.plan import release
from shardwright.modes.sentinel.control import fail_over
from shardwright.modes.sentinel.control.ban_greetings import GreetingBan
from shardwright.platforms.hosts.changes.plan import file_changes
from shardwright.server.appendonly import APPENDONLY
from shardwright.server.pending_settings import FileChange
from shardwright.server.temporary_settings import STOPPING

BY_KEY, FIRST = "more shards, by key", "first deploy, Redis"
UNTIL_THE_NEXT_RUN = ("while a primary is down", "after the crash")


@pytest.fixture(autouse=True)
def _no_limits_in_real_time(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(key_by_key, "FINISH_LIMIT", 3600)
    monkeypatch.setattr(converge, "FINISH_LIMIT", 3600)
    monkeypatch.setattr(tls_change, "SWITCH_SECONDS", 3600)
    monkeypatch.setattr(last_writes, "_renewing_pause", lambda *_: nullcontext())


def unexcused(case: Case) -> dict[str, str]:
    """The flaws of a case, without those of the windows in docs/recover/guard-limits.md."""
    trial = trial_of(case)
    flaws = trial.play()
    is_leak = case.edit.endswith("leaked password")
    if is_leak and case.crash is not Crash.NONE and case.last < last_effect(case.edit, "write files"):
        # The crashed server is locked out. Replicas may have been so, too, and lack the last writes.
        return {rule: evidence for rule, evidence in flaws.items() if not rule.endswith(UNTIL_THE_NEXT_RUN)}
    if isinstance(trial, SentinelTrial):
        if case.way is not Way.INTERRUPT and trial.has_lone_sentinel and trial.edit.bare:
            return {rule: evidence for rule, evidence in flaws.items() if "before the crash" in rule}
        if case.way is not Way.INTERRUPT and trial.has_only_paused_replica:
            for moment in ("while a primary is down", "after the crash"):
                flaws.pop(f"writes are missing {moment}", None)
        return flaws
    if case.way is Way.INTERRUPT or case.crash not in (Crash.LASTING, Crash.REBOOT):
        return flaws
    # After a deploy, the guard turns them on again. The fake has none.
    if trial.has_elections_off and case.edit.startswith("first deploy"):
        flaws.pop("clients are not served while a primary is down", None)
    if trial.open_slots:
        for moment in ("while a primary is down", "after the crash"):
            flaws.pop(f"clients are not served {moment}", None)
        flaws.pop("writes are missing in open slots", None)
        # Clients have written a hidden key again. Both values are kept, and the user must choose.
        if "with different values" in flaws.get("the next run fails", ""):
            del flaws["the next run fails"]
    return flaws


def failures(cases: Iterable[Case]) -> list[str]:
    return [f"{case}: {flaws}" for case in cases if (flaws := unexcused(case))]


def last_effect(edit: str, name: str) -> int:
    return max(number for number, effect in enumerate(effects_of(edit), start=1) if effect.name == name)


@pytest.mark.parametrize("edit", EDITS)
@pytest.mark.sampled(30)
def test_a_sample_of_ends(edit: str) -> None:
    assert failures(Random(edit).sample(list(cases_of(edit, SEED)), 1)) == []


@pytest.mark.long
@pytest.mark.timeout(1800)
@pytest.mark.parametrize("way", Way)
@pytest.mark.parametrize("edit", EDITS)
def test_every_end(edit: str, way: Way) -> None:
    assert failures(case for case in cases_of(edit, SEED) if case.way is way) == []


@pytest.mark.parametrize("crash", [Crash.BRIEF, Crash.LASTING, Crash.REBOOT])
def test_the_crash_alone_loses_nothing(crash: Crash) -> None:
    assert trial_of(Case(FIRST, 0, Way.KILL, crash)).play() == {}


@pytest.mark.parametrize(("keys", "slots"), [(150_000, 99), (0.02, 12)])
def test_a_killed_move_leaves_fewer_slots_open_if_they_hold_more_keys(monkeypatch, keys: float, slots: int) -> None:
    """The source has 9 keys in 5,462 slots. Its first window has one slot, and its second the other 99 if they fit."""
    marks = [n for n, effect in enumerate(effects_of(BY_KEY), start=1) if effect.name == "CLUSTER SETSLOT MIGRATING"]
    monkeypatch.setattr(key_by_key, "WINDOW_KEYS", keys)
    trial = trial_of(Case(BY_KEY, marks[1], Way.KILL, Crash.NONE))
    trial.run_first()
    assert len(trial.open_slots) == slots


def test_a_cluster_that_apply_forms_can_always_elect() -> None:
    edit = "formed by apply"
    assert trial_of(Case(edit, last_effect(edit, "CLUSTER MEET"), Way.KILL, Crash.LASTING)).play() == {}


@pytest.mark.parametrize("edit", ["leaked password", "Sentinels: leaked password"])
def test_an_interrupt_waits_until_replicas_have_the_password_that_replaces_a_leaked_one(edit: str) -> None:
    trial = trial_of(Case(edit, 1, Way.INTERRUPT, Crash.NONE))
    assert trial.run_first() == "ended"
    trial.clock.sleep(5)
    assert trial.unlinked() == []
    assert "CONFIG SET" in [effect.name for effect in trial.effects.log]


def test_sentinels_that_were_locked_out_keep_their_primary() -> None:
    edit = "Sentinels: leaked password"
    trial = trial_of(Case(edit, last_effect(edit, "CONFIG SET"), Way.KILL, Crash.NONE))
    trial.edit, primary = replace(trial.edit, aftermath=60), trial.victim()
    assert trial.play() == {}
    trial.clock.sleep(60)
    assert trial.victim() is primary


def test_a_reverted_change_of_password_is_proved() -> None:
    assert unexcused(Case("second password", 4, Way.KILL, Crash.NONE, reverted=True)) == {}


def test_a_growth_that_is_killed_in_its_first_slot_can_be_reverted() -> None:
    first_keys = 1 + [effect.name for effect in effects_of(BY_KEY)].index("MIGRATE")
    assert unexcused(Case(BY_KEY, first_keys, Way.KILL, Crash.NONE, reverted=True)) == {}


@pytest.mark.parametrize("resets_left", [2, 0], ids=["attached again", "detached"])
def test_a_server_that_was_to_leave_can_stay_after_a_killed_run(resets_left: int) -> None:
    edit = "Sentinels: fewer replicas"
    last = last_effect(edit, "SENTINEL RESET") - resets_left
    assert unexcused(Case(edit, last, Way.KILL, Crash.BRIEF, reverted=True)) == {}


def test_an_interrupt_leaves_no_sentinel_watching_alone() -> None:
    edit = "Sentinels: first deploy"
    assert unexcused(Case(edit, last_effect(edit, "SENTINEL MONITOR") - 2, Way.INTERRUPT, Crash.BRIEF)) == {}


def test_a_second_start_spreads_the_primaries_although_all_servers_run() -> None:
    assert unexcused(Case("start", last_effect("start", "start services"), Way.KILL, Crash.LASTING)) == {}


# The judge can fail: each of these takes one safeguard out of the product.


@pytest.mark.parametrize(
    ("module", "edit", "effect", "flaw"),
    [
        (key_by_key, BY_KEY, "MIGRATE", "writes are missing in open slots"),
        (converge, FIRST, "CLUSTER MEET", "clients are not served while a primary is down"),
    ],
    ids=["move", "first deploy"],
)
def test_it_notices_a_signal_that_is_not_held_back(monkeypatch, module, edit: str, effect: str, flaw: str) -> None:
    case = Case(edit, last_effect(edit, effect), Way.INTERRUPT, Crash.LASTING)
    assert unexcused(case) == {}
    monkeypatch.setattr(module, "postponed", lambda _seconds: nullcontext(SimpleNamespace(arrived=False)))
    assert flaw in unexcused(case)


def test_it_notices_a_new_replica_that_takes_over_and_still_counts_as_empty(monkeypatch) -> None:
    edit = "lost disk of a replica"
    case = Case(edit, last_effect(edit, "CLUSTER REPLICATE"), Way.KILL, Crash.LASTING)
    assert unexcused(case) == {}
    monkeypatch.setattr(release, "_may_feed_later", lambda *_: False)
    assert unexcused(case).keys() == {"a replica is not linked after the crash"}
    monkeypatch.setattr("shardwright.modes.cluster.survivors.leads_with_copy", lambda **_: False)
    assert "has started without its data" in unexcused(case)["the next run fails"]


def test_it_notices_a_file_with_an_untried_setting(monkeypatch) -> None:
    case = Case("rejected setting", 1, Way.KILL, Crash.BRIEF, reverted=True)
    assert unexcused(case) == {}
    monkeypatch.setattr(FileChange, "text", lambda change, _taken: change.wanted)
    assert "a server can't start" in unexcused(case)


def test_it_notices_a_password_that_files_get_before_servers(monkeypatch) -> None:
    monkeypatch.setattr(Deploy, "prepare_running_servers", lambda _deploy: None)
    assert "a replica is not linked after the crash" in unexcused(Case("second password", 1, Way.KILL, Crash.LASTING))


def test_it_notices_a_setting_that_a_proved_run_leaves(monkeypatch) -> None:
    monkeypatch.setattr("shardwright.members.settings.control.read_restart_needs.dropped_settings", lambda *_: {})
    flaws = unexcused(Case("live setting", 0, Way.KILL, Crash.NONE, reverted=True))
    assert "repl-timeout 90" in flaws["something remains"]


def test_it_notices_a_password_that_is_used_before_the_files_accept_it(monkeypatch) -> None:
    edit = "users of the members"
    case = Case(edit, last_effect(edit, "accept logins") + 6, Way.KILL, Crash.BRIEF)
    assert unexcused(case) == {}
    monkeypatch.setattr("tests.kit.fake_runs.site.with_users", lambda text, _lines: text)
    assert "a replica is not linked after the crash" in unexcused(case)


def test_it_notices_a_first_password_that_an_open_primary_refuses(monkeypatch) -> None:
    case = Case("first password", 9, Way.KILL, Crash.LASTING)
    assert unexcused(case) == {}
    monkeypatch.setattr(FileChange, "text", lambda change, _taken: change.wanted)
    assert "a replica is not linked after the crash" in unexcused(case)


def killed_failover() -> Case:
    edit = "Sentinels: restart"
    return Case(edit, last_effect(edit, "SENTINEL FAILOVER"), Way.KILL, Crash.BRIEF, reverted=True)


def test_it_notices_a_pause_that_keeps_sentinels_from_demoting_the_old_primary(monkeypatch) -> None:
    """That is the failover of 0.5.0."""
    case = killed_failover()
    assert unexcused(case) == {}
    monkeypatch.setattr(GreetingBan, "impose", lambda _ban: False)
    flaws = unexcused(case)
    assert "a shard has two primaries before the crash" in flaws
    assert "a value is old" in flaws["clients are not served before the crash"]


def test_it_notices_a_pause_that_ends_before_the_demotion(monkeypatch) -> None:
    case = killed_failover()
    monkeypatch.setattr(fail_over, "hold_writes", lambda _milliseconds: ("CLIENT", "PAUSE", 3000, "WRITE"))
    assert "writes are missing before the crash" in unexcused(case)


def test_it_notices_a_setting_that_a_killed_failover_leaves(monkeypatch) -> None:
    case = replace(killed_failover(), crash=Crash.NONE)
    assert unexcused(case) == {}
    monkeypatch.setitem(fail_over.WHILE_PAUSED, "repl-ping-replica-period", "3599")
    assert "repl-ping-replica-period 3599" in unexcused(case)["something remains"]


def test_it_notices_what_a_killed_failover_leaves_in_the_file_of_an_old_server(monkeypatch) -> None:
    edit = "Sentinels: takeover"
    case = Case(edit, last_effect(edit, "SENTINEL FAILOVER"), Way.KILL, Crash.NONE)
    assert unexcused(case) == {}
    monkeypatch.setattr("shardwright.modes.sentinel.control.carry_out.REWRITE_CONFIGURATION", ("PING",))
    assert "min-replicas-to-write 0 in the old file" in unexcused(case)["something remains"]


def test_it_notices_a_remount_that_the_next_one_does_not_finish(monkeypatch) -> None:
    case = Case("remount", last_effect("remount", "unmount"), Way.KILL, Crash.NONE)
    assert unexcused(case) == {}
    monkeypatch.setattr("shardwright.platforms.hosts.storage.stale_mounts._is_left_unmounted", lambda *_: False)
    assert unexcused(case) == {"the next run fails": "the export is still unmounted"}


def test_it_notices_a_single_server_that_starts_from_a_missing_append_only_file(monkeypatch) -> None:
    case = Case("single: append-only file on", 1, Way.KILL, Crash.BRIEF)
    assert unexcused(case) == {}
    monkeypatch.setattr("shardwright.platforms.hosts.changes.plan.with_appendonly", lambda text, _value: text)
    assert "writes are lost" in unexcused(case)


def test_it_notices_a_killed_stop_that_status_does_not_name(monkeypatch) -> None:
    case = Case("Sentinels: stop", last_effect("Sentinels: stop", "CLIENT PAUSE WRITE"), Way.KILL, Crash.BRIEF)
    assert unexcused(case) == {}
    monkeypatch.setattr("tests.kit.fake_runs.judge.status", lambda _session: SimpleNamespace(findings=()))
    assert "clients are not served before the crash" in unexcused(case)


def test_it_notices_a_mark_that_the_killed_stop_of_a_cluster_leaves(monkeypatch) -> None:
    case = Case("stop", last_effect("stop", "CLIENT PAUSE WRITE"), Way.KILL, Crash.BRIEF, reverted=True)
    assert unexcused(case) == {}
    monkeypatch.setattr(last_writes, "STOPPING", replace(STOPPING, value="136"))
    assert "acllog-max-len 136" in unexcused(case)["something remains"]


def test_it_notices_a_first_replica_that_no_sentinel_could_promote(monkeypatch) -> None:
    edit = "single: replicas and Sentinels"
    first_copy = 1 + [effect.name for effect in effects_of(edit)].index("CONFIG SET")
    assert unexcused(Case(edit, first_copy, Way.KILL, Crash.BRIEF)) == {}
    monkeypatch.setattr("shardwright.modes.sentinel.plan.serves_alone", lambda *_: False)
    first_copy -= 3  # the three Sentinels now come later
    assert "clients are not served after the crash" in unexcused(Case(edit, first_copy, Way.KILL, Crash.BRIEF))


def nothing(*_, **__) -> tuple[()]:
    return ()


def without_cas(files, state):
    return file_changes([file for file in files if not file.path.endswith(".crt")], state)


def unmarked(text: str, value: str) -> str:
    return APPENDONLY.sub(f"appendonly {value}", text)


HOSTS, SECURITY = "platforms.hosts.changes", "members.security"
BUGS = {
    "files get logins first": ("app.deploy.stages.Deploy.prepare_running_servers", nothing),
    "files stay": ("server.pending_settings.FileChange.text", lambda change, _taken: change.before),
    "files switch the bus first": ("app.hosts.pending_settings.PendingSettings.switches_bus", nothing),
    "hosts don't follow the bus": (f"{SECURITY}.control.tls_change.TlsChange._announce_switch", nothing),
    "no port opens": (f"{SECURITY}.tls_phases.Change.opens", nothing),
    "no certificate is loaded": (f"{SECURITY}.control.certificate_renewal.CertificateRenewal.apply", nothing),
    "no CA is loaded": (f"{SECURITY}.tls_phases.Change.trusts", False),
    "files are missing": (f"{HOSTS}.plan.file_changes", nothing),
    "no CA is written": (f"{HOSTS}.plan.file_changes", without_cas),
    "files switch persistence first": (f"{HOSTS}.plan.with_appendonly", lambda text, _value: text),
    "that switch has no mark": (f"{HOSTS}.plan.with_appendonly", unmarked),
    "nothing starts": (f"{HOSTS}.power.start_changes", nothing),
    "data is deleted": ("app.hosts.removal.HostRemoval._with_data", True),
    "data stays": (f"{HOSTS}.removal._data", nothing),
    "no version stays": (f"{HOSTS}.prune_engines.KEPT", 0),
}
UNLINKED, REMAINS, FAILS = "a replica is not linked after the crash", "something remains", "the next run fails"
IN_EACH_MODE = [
    ("new CA trusted", 1, Crash.BRIEF, "no CA is written", "a server can't start"),
    ("new CA used", 1, Crash.NONE, "no certificate is loaded", REMAINS),
    ("old CA dropped", 1, Crash.NONE, "no CA is loaded", REMAINS),
    ("TLS on after a removal", 1, Crash.NONE, "no CA is written", "a server can't start"),
    ("TLS off after a removal", 1, Crash.NONE, "files are missing", FAILS),
    ("remove", 1, Crash.NONE, "data is deleted", "writes are lost"),
    ("remove with data", 1, Crash.NONE, "data stays", FAILS),
    ("prune", 1, Crash.NONE, "no version stays", FAILS),
]


@pytest.mark.long
@pytest.mark.parametrize(
    ("edit", "last", "crash", "bug", "flaw"),
    [
        ("user of an application", 1, Crash.NONE, "files stay", REMAINS),
        ("user turned off", 0, Crash.BRIEF, "files stay", REMAINS),
        ("users of the members", 1, Crash.LASTING, "files get logins first", UNLINKED),
        ("TLS on", 1, Crash.LASTING, "files switch the bus first", UNLINKED),
        ("TLS off", 4, Crash.LASTING, "hosts don't follow the bus", "clients are not served after the crash"),
        ("port without TLS opened", 1, Crash.NONE, "no port opens", REMAINS),
        ("port without TLS closed", 0, Crash.BRIEF, "files stay", REMAINS),
        ("setting of TLS", 0, Crash.BRIEF, "files stay", REMAINS),
        ("new certificates", 1, Crash.NONE, "no certificate is loaded", REMAINS),
        ("append-only file on", 1, Crash.BRIEF, "files switch persistence first", "writes are lost"),
        ("append-only file off", 15, Crash.BRIEF, "that switch has no mark", "writes are missing after the crash"),
        ("start", 0, Crash.NONE, "nothing starts", FAILS),
        *((mode + edit, *rest) for mode in ("", "Sentinels: ", "single: ") for edit, *rest in IN_EACH_MODE),
    ],
)
def test_it_notices_a_bug(monkeypatch, edit: str, last: int, crash: Crash, bug: str, flaw: str) -> None:
    case = Case(edit, last, Way.KILL, crash)
    assert unexcused(case) == {}
    name, replacement = BUGS[bug]
    monkeypatch.setattr(f"shardwright.{name}", replacement)
    assert flaw in unexcused(case)
