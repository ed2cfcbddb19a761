"""Addresses of restic and rclone: their secrets, and those that lack the name of their program."""

from __future__ import annotations

from pathlib import Path

import pytest
from click.testing import CliRunner

from shardwright.app.options.parse_request import parse_request
from shardwright.errors import PlanError
from shardwright.frontends.cli import main
from shardwright.model.backup_place import read_place
from shardwright.model.run import Command
from shardwright.report.output import shown

REMOTES = [
    "rest:http://me:hunter2@example.com:8000/a",
    "https://me:hunter2@example.com/a",
    "me:hunter2@example.com:/a",
    "s3:example.com/bucket",
    ":s3,secret_access_key=hunter2:bucket",
    "vault,secret_access_key=hunter2:bucket",
]


@pytest.mark.parametrize(
    ("place", "quoted"),
    [
        ("restic:rest:http://me:hunter2/b@example.com/", 'invalid port ":hunter2" after host'),
        ("restic:rest:http://me:b@hunter2/c@example.com/", "lookup hunter2: no such host"),
        ("restic:rest:http://me:%68unter2@example.com/", "hunter2 is wrong"),
        ('rclone::webdav,url="http://example.com:1",bearer_token=hunter2:x', "Bearer hunter2"),
        ("rclone::webdav,url=http://example.com,bearer_token=hunter2:x", "example.com,bearer_token=hunter2:x"),
        ("rclone::webdav,url='http://me:hunter2@example.com',user=me@example.com:x", "hunter2 is wrong"),
        ("rclone::s3,secret_access_key='hunter2'':,':x", "hunter2':, is wrong"),
    ],
)
def test_the_secret_of_an_address_is_masked_wherever_it_comes_back(place: str, quoted: str) -> None:
    assert "unter2" not in str(read_place(place))
    assert "unter2" not in shown(quoted)


@pytest.mark.parametrize("place", ["restic:rest:http://example.com:8000/me@shop", "restic:sftp:me@example.com:/a,b"])
def test_an_address_without_a_secret_is_shown_whole(place: str) -> None:
    assert shown(str(read_place(place))) == place


@pytest.mark.parametrize("place", REMOTES)
def test_a_remote_without_its_program_is_refused_and_not_quoted(place: str, tmp_path, monkeypatch) -> None:
    monkeypatch.chdir(tmp_path)
    for words in (["backup", "local", "--to"], ["restore", "--from"], ["backup", "list"]):
        done = CliRunner().invoke(main, [*words, place])
        assert (done.exit_code, "[backup-remote-unknown]" in done.output) == (2, True), done.output
        assert "hunter2" not in done.output
    with pytest.raises(PlanError, match="looks like a remote"):
        parse_request(Command.DEPLOY, {"from_backup": place}, dry=False)
    assert [*tmp_path.iterdir()] == []


@pytest.mark.parametrize("place", ["./s3:bucket", "sets-03:00", "/srv/me:a@b", "me@shop/sets", "a,b=c"])
def test_other_directories_may_have_colons(place: str) -> None:
    assert parse_request(Command.BACKUP, {"to": place}, dry=False).to == Path(place)
