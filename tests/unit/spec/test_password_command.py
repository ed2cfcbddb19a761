"""`password: {command: [...]}`, with real programs."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
from pathlib import Path

import pytest
from tests.kit.waiting import wait_for

from shardwright.errors import SpecError
from shardwright.model.secret import Secret
from shardwright.spec.load import loads
from shardwright.spec.local_files import password_command

MINIMAL = (Path(__file__).parent / "minimal.yml").read_text()
PASSWORD = "correct $horse `battery` staple"


def spec_with(command):
    return MINIMAL.replace("{env: PASSWORD}", json.dumps({"command": command}))


def loaded(directory, command, more="", **options):
    return loads(spec_with(command) + more, directory=directory, env=dict(os.environ), **options)[0]


def refusal(directory, command, more=""):
    with pytest.raises(SpecError) as caught:
        loaded(directory, command, more)
    return caught.value


def script(directory, text):
    path = directory / "secret.sh"
    path.write_text(f"#!/bin/sh\n{text}\n")
    path.chmod(0o700)
    return ["./secret.sh"]


@pytest.mark.skipif(shutil.which("age") is None, reason="needs age")
def test_age_decrypts_a_file_beside_the_spec(tmp_path, monkeypatch):
    home = tmp_path / "home"
    home.mkdir()
    monkeypatch.setenv("HOME", str(home))
    for name in ("key", "other"):
        subprocess.run(["age-keygen", "-o", home / name], check=True, capture_output=True)
    encrypt = ["age", "-e", "-i", home / "key", "-o", tmp_path / "password.age"]
    subprocess.run(encrypt, input=f"{PASSWORD}\n".encode(), check=True)

    assert loaded(tmp_path, ["age", "-d", "-i", "~/key", "password.age"]).security.password == Secret(PASSWORD)

    (problem,) = refusal(tmp_path, ["age", "-d", "-i", "~/other", "password.age"]).problems
    assert (problem.code, problem.path, problem.line) == ("password-command", "security.password.command", 7)
    assert "exit code 1: age: error: no identity matched" in problem.found


def test_no_shell_reads_the_arguments(tmp_path):
    text = "$HOME; touch made `id` *"
    assert loaded(tmp_path, ["echo", text]).security.password == Secret(text)
    assert list(tmp_path.iterdir()) == []


def test_it_runs_once_and_only_for_a_valid_file_whose_passwords_are_needed(tmp_path):
    command = script(tmp_path, "echo run >>runs; echo a-long-enough-password")
    loaded(tmp_path, command, passwords=False)
    assert refusal(tmp_path, command, "shards: 2\n").code == "too-few-shards"
    assert not (tmp_path / "runs").exists()
    assert loaded(tmp_path, command) == loaded(tmp_path, command)
    assert (tmp_path / "runs").read_text() == "run\n"


def test_every_field_for_a_password_takes_it(tmp_path):
    def source(name):
        return {"command": ["echo", f"the long password of {name}"]}

    def passwords(owner):
        return {field: source(f"{owner} {field}") for field in ("password", "previous", "retired")}

    sections = {
        "security": passwords("default"),
        "users": {"shop": {"role": "app", **passwords("shop")}},
        "tls": {"ca_password": source("the CA")},
    }
    text = MINIMAL.partition("security:")[0] + "".join(f"{name}: {json.dumps(s)}\n" for name, s in sections.items())
    spec, _ = loads(text, directory=tmp_path, env=dict(os.environ))
    (shop,) = spec.security.others
    for owner, holder in (("default", spec.security), ("shop", shop)):
        for field in ("password", "previous", "retired"):
            assert getattr(holder, field) == Secret(f"the long password of {owner} {field}")
    assert Secret("the long password of the CA") in (getattr(spec.tls, field) for field in spec.tls.__slots__)


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("echo hunter2hunter2; echo token expired >&2; exit 3", "exit code 3: token expired"),
        ("set -x; echo hunter2hunter2; exit 1", "+ echo ***"),
        ("echo hunter2hunter2; kill -9 $$", "signal 9"),
        ("yes hunter2hunter2", "more than 4,096 bytes"),
        ("yes noise | head -c 1000000 >&2; echo last words >&2; exit 1", "last words"),
        ("echo no such field >&2", "printed nothing: no such field"),
        ("read -r answer || exit 4", "exit code 4"),
        ("echo hunter2hunter2; echo user: me", "has 2 lines of text"),
    ],
)
def test_a_failure_quotes_stderr_and_never_stdout(tmp_path, text, words):
    message = str(refusal(tmp_path, script(tmp_path, text)))
    assert words in message
    assert "hunter2" not in message
    assert len(message) < 1_500


def test_a_command_that_hangs_is_ended_with_its_children(tmp_path, monkeypatch):
    monkeypatch.setattr(password_command, "SECONDS", 2)
    monkeypatch.setattr(os, "isatty", lambda _: False)
    error = refusal(tmp_path, script(tmp_path, "echo open the browser >&2; sleep 600 & echo $! >child; wait"))
    assert "did not end in 2 s: open the browser" in str(error)
    child = (tmp_path / "child").read_text().strip()
    wait_for(lambda: not Path(f"/proc/{child}/cwd").exists())


def test_an_agent_that_keeps_the_pipes_open_is_neither_awaited_nor_ended(tmp_path):
    spec = loaded(tmp_path, script(tmp_path, "sleep 600 & echo $! >agent; echo a-long-enough-password"))
    agent = int((tmp_path / "agent").read_text())
    assert Path(f"/proc/{agent}/cwd").exists()
    os.kill(agent, 9)
    assert spec.security.password == Secret("a-long-enough-password")


@pytest.mark.parametrize(
    ("command", "code", "words"),
    [
        ("vault read hunter2", "password-source", "no shell splits"),
        (["vault read hunter2"], "password-command", "a list item of its own"),
        (["no-such-program", "hunter2"], "password-command", "no-such-program: No such file"),
        ([], "password-source", "no program"),
        (["echo", "hunter2\0"], "password-source", "NUL"),
        (["echo", ["hunter2"]], "wrong-type", "a list of 1"),
    ],
)
def test_commands_that_can_not_run(tmp_path, command, code, words):
    error = refusal(tmp_path, command)
    assert error.code == code
    assert words in str(error)
    assert "hunter2" not in str(error)
