"""What the standing order makes of its place. Only `NoBackup` lets a deploy start empty, with a consent."""

import json
import shutil
from contextlib import ExitStack
from types import SimpleNamespace

import pytest
from tests.kit.backups.written_sets import hanging, write_set

from shardwright.app.backup import backup_search
from shardwright.app.backup.owner import owner_of
from shardwright.app.environment import read
from shardwright.app.options.parse_request import parse_request
from shardwright.app.restore import own_backup
from shardwright.app.restore.own_backup import NoBackup, begun_backup, newest_backup
from shardwright.app.restore.source import open_backup
from shardwright.backups.restore_record import RestoreRecord
from shardwright.errors import ObservationError, PlanError
from shardwright.model.progress import no_progress
from shardwright.model.report import Severity
from shardwright.model.run import Command

SPEC = """\
name: cache
mode: standalone
engine: redis
hosts: [{name: a, address: 127.0.0.1, connect: '@local'}]
security: {password: {env: PASSWORD}}
"""
KEYS = (10, 20, 30)


def deploy_in(directory, place="./sets", more=""):
    """As much of a session as the choice needs."""
    spec = directory / "cluster.yml"
    spec.write_text(f"{SPEC}restore: {{from: '{place}'}}\n{more}")
    environment = read(spec, env={"PASSWORD": "correct-horse-battery-staple-0123456789"})
    return SimpleNamespace(environment=environment, platform=None, request=parse_request(Command.DEPLOY, {}))


def test_a_newer_torn_set_is_a_warning_and_does_not_fail_the_proof(tmp_path):
    session = deploy_in(tmp_path)
    owner = owner_of(session.environment, session.platform)
    whole = write_set(tmp_path / "sets", 1, KEYS, owner=owner)
    torn = write_set(tmp_path / "sets", 2, KEYS, owner=owner)
    (torn / "shard-2.rdb").unlink()

    chosen = newest_backup(session)

    assert chosen.folder == whole
    assert [finding.severity for finding in chosen.findings if finding.code == "backup-torn"] == [Severity.WARNING]


def failing(program, words, directory, monkeypatch):
    """Let the only program in the path fail with these words."""
    script = directory / program
    script.write_text(f"#!/bin/sh\necho '{words}' >&2\nexit 1\n")
    script.chmod(0o755)
    monkeypatch.setenv("PATH", str(directory))


def test_a_directory_that_the_first_backup_would_create_has_no_backup(tmp_path, monkeypatch):
    local, remote = deploy_in(tmp_path), deploy_in(tmp_path, "rclone:vault:sets")
    failing("rclone", "Failed to lsjson: error in ListJSON: directory not found", tmp_path, monkeypatch)

    assert isinstance(newest_backup(local), NoBackup)
    assert isinstance(newest_backup(remote), NoBackup)


def test_a_directory_that_cannot_be_listed_stops_the_run(tmp_path):
    (tmp_path / "sets").touch()  # unlike a mode, this also keeps root out

    with pytest.raises(ObservationError, match="backups-unreadable"):
        newest_backup(deploy_in(tmp_path))


@pytest.mark.parametrize("program", ["restic", "rclone"])
def test_a_remote_that_is_down_stops_the_run(tmp_path, monkeypatch, program):
    session = deploy_in(tmp_path, f"{program}:vault:sets")
    failing(program, "connection refused", tmp_path, monkeypatch)

    with pytest.raises(ObservationError, match="connection refused"):
        newest_backup(session)


def test_an_unreadable_set_stops_only_the_deployment_that_has_named_it(tmp_path):
    session = deploy_in(tmp_path)
    owner = owner_of(session.environment, session.platform)
    own = tmp_path / "sets" / owner.set_name("20260101T000000Z")
    foreign = own.with_name(f"{own.name[:-4]}{int(own.name[-4:], 16) ^ 1:04x}")
    (foreign / "manifest.json").mkdir(parents=True)  # unlike a mode, this also keeps root out
    assert isinstance(newest_backup(session), NoBackup)

    foreign.rename(own)
    with pytest.raises(ObservationError, match=own.name):
        newest_backup(session)


def test_a_directory_that_hangs_stops_the_run_in_time(tmp_path, monkeypatch):
    session = deploy_in(tmp_path)
    manifest = write_set(tmp_path / "sets", 1, KEYS) / "manifest.json"
    monkeypatch.setattr(backup_search, "LISTING_SECONDS", 0.2)

    with hanging(manifest), pytest.raises(ObservationError, match="gave no answer"):
        newest_backup(session)


MOVED = "backup: {to: ./moved}\n"


def own_set(session, directory, day, keys=KEYS):
    return write_set(directory, day, keys, owner=owner_of(session.environment, session.platform))


def codes(chosen):
    return {finding.code for finding in chosen.findings}


@pytest.mark.parametrize(("older", "newer"), [("sets", "moved"), ("moved", "sets")])
def test_the_newest_backup_of_both_places_is_chosen(tmp_path, older, newer):
    session = deploy_in(tmp_path, more=MOVED)
    own_set(session, tmp_path / older, 1)
    newest = own_set(session, tmp_path / newer, 2)

    assert newest_backup(session).folder == newest


def test_a_newer_second_copy_is_chosen(tmp_path, monkeypatch):
    session = deploy_in(tmp_path, more="backup: {to: ./sets, options: [--copy-to, 'rclone:vault:copies']}\n")
    own_set(session, tmp_path / "sets", 1)
    copy = own_set(session, tmp_path / "vault", 2)
    files = [{"Path": f"{copy.name}/{file.name}", "Size": file.stat().st_size} for file in copy.iterdir()]
    script = tmp_path / "rclone"
    script.write_text(
        f"#!/bin/sh\ncase $* in *lsjson*) echo '{json.dumps(files)}' ;; *) /bin/cat {copy}/manifest.json ;; esac\n"
    )
    script.chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))

    assert str(newest_backup(session).folder) == f"rclone:vault:copies/{copy.name}"


def test_a_whole_copy_stands_in_for_a_torn_one(tmp_path):
    session = deploy_in(tmp_path, more=MOVED)
    own_set(session, tmp_path / "sets", 1)
    torn = own_set(session, tmp_path / "sets", 2)
    whole = shutil.copytree(torn, tmp_path / "moved" / torn.name)
    (torn / "shard-2.rdb").unlink()

    chosen = newest_backup(session)

    assert chosen.folder == whole
    assert "backup-torn" not in codes(chosen)


def test_keys_that_only_the_other_place_has_are_missed(tmp_path):
    session = deploy_in(tmp_path, more=MOVED)
    own_set(session, tmp_path / "sets", 1)
    own_set(session, tmp_path / "moved", 2, (0, 0, 0))

    with pytest.raises(PlanError, match="backup-keys-collapsed"):
        newest_backup(session)


def test_a_rebuild_goes_on_with_its_backup_in_the_other_place(tmp_path, monkeypatch):
    session = deploy_in(tmp_path, more=MOVED)
    own_set(session, tmp_path / "sets", 1)
    begun = own_set(session, tmp_path / "moved", 2)
    own_set(session, tmp_path / "moved", 3)
    monkeypatch.setattr(own_backup, "read_record", lambda _: RestoreRecord(begun.name, (), "2026-01-04T00:00:00Z"))

    assert begun_backup(session).folder == begun


@pytest.mark.parametrize(("present", "absent"), [("sets", "moved"), ("moved", "sets")])
def test_a_place_that_is_missing_is_a_warning_beside_one_with_a_backup(tmp_path, present, absent):
    session = deploy_in(tmp_path, more=MOVED)
    only = own_set(session, tmp_path / present, 1)

    chosen = newest_backup(session)

    assert chosen.folder == only
    (warning,) = (finding for finding in chosen.findings if finding.code == "backups-unreadable")
    assert warning.severity is Severity.WARNING
    assert str(tmp_path / absent) in warning.message


def test_a_destination_that_hangs_is_a_warning(tmp_path, monkeypatch):
    session = deploy_in(tmp_path, more=MOVED)
    own_set(session, tmp_path / "sets", 1)
    manifest = own_set(session, tmp_path / "moved", 2) / "manifest.json"
    monkeypatch.setattr(backup_search, "LISTING_SECONDS", 2)

    with hanging(manifest):
        assert "backups-unreadable" in codes(newest_backup(session))


def test_the_question_about_an_empty_start_names_a_destination_that_is_down(tmp_path, monkeypatch):
    session = deploy_in(tmp_path, more="backup: {to: 'rclone:vault:moved'}\n")
    (tmp_path / "sets").mkdir()
    failing("rclone", "connection refused", tmp_path, monkeypatch)

    assert "rclone:vault:moved can't be read" in newest_backup(session).reason


@pytest.mark.parametrize(("is_ordered", "place"), [(True, "moved"), (False, "sets")])
def test_the_job_of_the_chart_searches_both_places_and_a_person_gets_the_named_one(
    tmp_path, monkeypatch, is_ordered, place
):
    session = deploy_in(tmp_path, more=MOVED)
    own_set(session, tmp_path / "sets", 1)
    own_set(session, tmp_path / "moved", 2)
    session.request = parse_request(Command.RESTORE, {"from_backup": str(tmp_path / "sets")})
    session.progress = no_progress
    if is_ordered:
        monkeypatch.setenv("SHARDWRIGHT_STANDING_ORDER", "true")

    with ExitStack() as session.resources:
        assert open_backup(session).folder.parent == tmp_path / place
