"""What the standing order makes of its place. Only `NoBackup` lets a deploy start empty, with a consent."""

from types import SimpleNamespace

import pytest
from tests.kit.backups.written_sets import hanging, write_set

from shardwright.app.backup.owner import owner_of
from shardwright.app.environment import read
from shardwright.app.options.parse_request import parse_request
from shardwright.app.restore import source
from shardwright.app.restore.own_backup import NoBackup, newest_backup
from shardwright.errors import ObservationError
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


def deploy_in(directory, place="./sets"):
    """As much of a session as the choice needs."""
    spec = directory / "cluster.yml"
    spec.write_text(f"{SPEC}restore: {{from: '{place}'}}\n")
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
    monkeypatch.setattr(source, "LISTING_SECONDS", 0.2)

    with hanging(manifest), pytest.raises(ObservationError, match="gave no answer"):
        newest_backup(session)
