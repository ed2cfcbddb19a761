"""A backup, restore or import may end after any effect: no part passes for the whole, and the next run finishes."""

from __future__ import annotations

from collections.abc import Iterable
from random import Random

import pytest
from tests.kit.fake_runs.data.cases import cases_of, effects_of, flaws_of
from tests.kit.fake_runs.data.servers import entries_of
from tests.kit.fake_runs.data.trial import MARKS, data_trial
from tests.kit.fake_runs.data.verbs import DATA_VERBS, KEYS, MODES
from tests.kit.fake_runs.effects import Effects, Way
from tests.kit.fake_runs.judge import Case, Crash
from tests.kit.sampling import SEED

from shardwright.app.restore.rebuild import rebuild


def failures(cases: Iterable[Case]) -> list[str]:
    return [f"{case}: {flaws}" for case in cases if (flaws := flaws_of(case))]


@pytest.mark.parametrize("verb", DATA_VERBS)
@pytest.mark.sampled(10)
def test_a_sample_of_ends(verb: str) -> None:
    assert failures(Random(verb).sample(list(cases_of(verb, SEED)), 1)) == []


@pytest.mark.long
@pytest.mark.timeout(1800)
@pytest.mark.parametrize("way", Way)
@pytest.mark.parametrize("verb", DATA_VERBS)
def test_every_end(verb: str, way: Way) -> None:
    assert failures(case for case in cases_of(verb, SEED) if case.way is way) == []


@pytest.mark.parametrize("has_record", [True, False])
def test_keys_alone_do_not_show_that_a_rebuild_has_ended(has_record: bool) -> None:
    """The run is killed after the removal of its marker. Then the server has only one of the keys."""
    verb = "single: rebuild key by key"
    last = max(number for number, name in enumerate(effects_of(verb), start=1) if name == "note the restore")
    with data_trial(Case(verb, last - 1, Way.KILL, Crash.NONE)) as trial:
        trial.clients.resting = True
        trial.run_first()
        (server,) = trial.servers()
        assert MARKS[0] not in entries_of(server)
        kept = next(iter(KEYS)).decode()
        server.keys = {kept: server.keys[kept]}
        if not has_record:  # as in a directory that was copied there
            trial.hosts.seed_disks.records.clear()
        session = trial.session(trial.edit.after, trial.edit.request, Effects())
        with trial.machine.running(Effects()), session.resources:
            rebuild(session)
        codes = [finding.code for finding in session.found]
        if has_record:
            assert entries_of(server).items() >= KEYS.items()
            assert "restored" in codes
        else:
            assert [*server.keys] == [kept]
            assert "restored" not in codes
            assert "not-restored" in codes
            assert trial.hosts.seed_disks.records == {}


# The judge can fail: each of these takes one safeguard out of the product.


def ended_at(verb: str, effect: str, index: int, crash: Crash, way: Way = Way.KILL) -> Case:
    numbers = [number for number, name in enumerate(effects_of(verb), start=1) if name in effect.split("|")]
    return Case(verb, numbers[index], way, crash)


def flaws_without(safeguard: str, case: Case, stand_in: object = lambda *_, **__: ()) -> dict[str, str]:
    assert flaws_of(case) == {}
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(f"shardwright.{safeguard}", stand_in)
        return flaws_of(case)


each_mode = pytest.mark.parametrize(
    "mode", [pytest.param(mode, marks=() if mode == "single" else pytest.mark.long) for mode in MODES]
)


@each_mode
@pytest.mark.parametrize(("verb", "effect"), [("backup", "fsync"), ("backup drill", "RESTORE")])
def test_it_notices_plaintext_that_the_next_run_leaves(mode: str, verb: str, effect: str) -> None:
    flaws = flaws_without("adapters.scratch._delete_unless_locked", ended_at(f"{mode}: {verb}", effect, 0, Crash.NONE))
    assert ".rdb" in flaws["something remains"]


def test_it_notices_an_old_backup_that_loses_its_snapshot_before_its_manifest() -> None:
    def delete(old_sets) -> None:
        for file in sorted(old_sets._found.expired[0].iterdir(), key=lambda file: ".rdb" not in file.name):
            file.unlink()

    case = ended_at("single: backup", "unlink", 1, Crash.NONE)
    assert "a backup with a manifest lacks data" in flaws_without("app.backup.old_sets.OldSets.delete", case, delete)


@pytest.mark.parametrize(
    ("verb", "marking"),
    [
        ("restore", "app.restore.key_restore.KeyRestore._mark"),
        ("restore of keys", "app.restore.key_restore.KeyRestore._mark"),
        ("import of files", "app.data_safety.unfinished_restore.mark_in"),
        ("import by SCAN", "app.data_safety.unfinished_restore.mark_in"),
    ],
)
def test_it_notices_a_part_of_the_keys_that_passes_for_all(verb: str, marking: str) -> None:
    flaws = flaws_without(marking, ended_at(f"cluster: {verb}", "RESTORE", 1, Crash.BRIEF))
    assert "status does not say that keys are missing after the crash" in flaws


@pytest.mark.parametrize("mode", ["single", pytest.param("Sentinels", marks=pytest.mark.long)])
@pytest.mark.parametrize("verb", ["restore", "restore of keys", "import of files", "import by SCAN"])
def test_it_notices_a_limit_that_stays_lifted(mode: str, verb: str) -> None:
    flaws = flaws_without("app.leftovers.undo_leftovers", ended_at(f"{mode}: {verb}", "RESTORE", -1, Crash.NONE))
    assert "maxmemory-clients" in flaws["something remains"]


@each_mode
@pytest.mark.parametrize(("verb", "effect"), [("rebuild", "mark"), ("rebuild key by key", "RESTORE")])
def test_it_notices_a_second_rebuild_that_only_lets_clients_in(mode: str, verb: str, effect: str) -> None:
    case = ended_at(f"{mode}: {verb}", effect, 0, Crash.NONE)
    flaws = flaws_without("app.restore.rebuild._needs_backup", case, lambda session: not session.site.data()[1])
    assert "clients see a part of the data" in flaws


def test_it_notices_members_that_use_a_password_which_the_files_of_a_rebuild_refuse(monkeypatch) -> None:
    case = ended_at("Sentinels: rebuild", "SENTINEL SET", -1, Crash.REBOOT)
    assert flaws_of(case) == {}
    monkeypatch.setattr("tests.kit.fake_runs.site.with_users", lambda text, _lines: text)
    assert "sentinel-cut-off" in flaws_of(case)["the next run fails"]


def test_it_notices_a_second_rebuild_that_closes_the_files_again() -> None:
    case = ended_at("single: rebuild", "accept logins", 0, Crash.NONE)
    assert "a file refuses clients again" in flaws_without("app.restore.rebuild._Rebuild._has_let_clients_in", case)


@pytest.mark.long
def test_it_notices_a_lost_shard_that_keeps_the_keys_of_the_first_try() -> None:
    case = ended_at("cluster: restore of a lost shard", "CLUSTER ADDSLOTSRANGE", 1, Crash.NONE)
    assert "BUSYKEY" in flaws_without("app.restore.lost_keys.flush_commands", case)["the next run fails"]


@each_mode
def test_it_notices_a_fence_that_status_does_not_name(mode: str) -> None:
    case = ended_at(f"{mode}: live import", "RESTORE|UNLINK", -1, Crash.BRIEF)
    flaws = flaws_without("app.imports.live.CUTTING_OVER", case, "copying")
    assert "status does not say how to end the fence after the crash" in flaws


def test_it_notices_clients_that_switch_to_keys_which_no_disk_has() -> None:
    case = ended_at("single: live import, snapshots only", "FUNCTION DELETE", 0, Crash.BRIEF)
    flaws = flaws_without("imports.control.target.save_snapshots", case, _pretend_to_save)
    assert "kept" in flaws["data is missing in the end"]


def _pretend_to_save(seats, _phase, context) -> dict:
    """It is an effect, too, so the later ones keep their numbers."""
    context.transport.ask(dict.fromkeys(seats, (("CONFIG", "REWRITE"),)), timeout=1)
    return {}


def test_it_notices_a_proof_that_outlasts_its_fence() -> None:
    case = ended_at("single: live import", "FUNCTION LOAD REPLACE", -1, Crash.BRIEF, Way.INTERRUPT)
    flaws = flaws_without("app.imports.cut_over.put_marks_back", case)
    assert "status reports a cut-over without a fence before the crash" in flaws
