"""Which values of `logfile` a spec accepts."""

from __future__ import annotations

import json

import pytest

from shardwright.errors import SpecError
from shardwright.spec.load import loads

SPEC = """\
name: cache
engine: valkey
replicas: 0
spread: none
hosts: [{name: h1, address: 192.0.2.1, instances: 3}]
security: {password: {env: PASSWORD}}
settings: {logfile: %s}
"""


def load(path: str) -> tuple:
    return loads(SPEC % json.dumps(path), env={"PASSWORD": "0123456789abcdef" * 2})


@pytest.mark.parametrize(
    ("path", "code"),
    [
        ("/var/log/redis.log", "path-shared"),
        ("{port}.log", "path-not-absolute"),
        ("/var/log/$HOME/{port}.log", "path-malformed"),
        ("/var/log/%i *{port}.log", "path-malformed"),
        ("/var/log/../../etc/{port}", "path-malformed"),
        ("/var/log/{port}/", "path-malformed"),
        ("/etc/cron.d/{port}", "path-system"),
        ("/{port}.log", "path-system"),
        ("/var/lib/shardwright/cache/{port}/dump.rdb", "path-nested"),
    ],
)
def test_a_harmful_path_is_refused(path: str, code: str) -> None:
    with pytest.raises(SpecError) as error:
        load(path)
    assert [problem.code for problem in error.value.problems] == [code]


def test_a_directory_of_root_can_have_a_log_but_no_socket() -> None:
    path = "/var/lib/shardwright/redis-{port}"
    load(path)
    with pytest.raises(SpecError, match="only root may write in /var/lib/shardwright"):
        loads(SPEC.replace("logfile", "unixsocket") % json.dumps(path), passwords=False, env={})


def test_the_hint_for_a_shared_file_gives_each_server_its_own() -> None:
    with pytest.raises(SpecError) as error:
        load("/var/log/redis.log")
    spec, _ = load(error.value.problems[0].hint.split('"')[1])
    assert spec.path_setting("logfile", 6380) == "/var/log/redis-6380.log"


@pytest.mark.parametrize("path", ["", "/dev/stdout"])
def test_standard_output_is_the_usual_log(path: str) -> None:
    assert load(path)[0].path_setting("logfile", 6379) == ""


def test_no_log_at_all_gets_a_warning() -> None:
    assert "log-discarded" in [warning.code for warning in load("/dev/null")[1]]
