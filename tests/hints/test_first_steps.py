"""Somebody new meets a problem, types what the hint says, and the problem is gone."""

from __future__ import annotations

import os
import re
import shlex
import socket
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
from click.testing import CliRunner
from tests.kit import ports

from shardwright.app.options.parse_request import parse_request
from shardwright.app.options.run_options import CONSENTS, read_consents
from shardwright.frontends.cli import main
from shardwright.model.consent import missing_consent
from shardwright.model.option_words import for_command_line
from shardwright.model.plan import Hazard
from shardwright.model.run import Command

PROGRAMS = Path(sys.executable).parent
IN_PROCESS = ("init", "plan", "render", "status", "verify")
"""Commands that leave nothing behind in a process; the others run in a shell."""


class Newcomer:
    """Somebody with shardwright in an empty folder."""

    def __init__(self, free: range) -> None:
        self.free = free

    def types(self, line: str, answer: str = "") -> str:
        """All that a line prints."""
        words = shlex.split(line)
        if words[0] == "shardwright" and words[1] in IN_PROCESS:
            return CliRunner().invoke(main, words[1:], catch_exceptions=False).output
        environ = {"PATH": f"{PROGRAMS}:/usr/bin:/bin", "HOME": str(Path.cwd()), "LANG": "C.UTF-8"}
        return subprocess.run(
            ["bash", "-c", line],
            env=environ,
            input=answer,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=240,
            check=False,
        ).stdout

    def begins(self) -> None:
        """Write an environment for this machine."""
        self.types("shardwright init cache")
        self.moves()

    def moves(self) -> None:
        """Give the environment ports that nobody has: other tests may have the usual ones."""
        file = Path("inventories/cache/cluster.yml")
        text, changed = re.subn(r"ports: \[.*?\]", f"ports: {[*self.free]}", file.read_text())
        assert changed == 1
        file.write_text(text)


@pytest.fixture
def me(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Newcomer]:
    monkeypatch.chdir(tmp_path)
    monkeypatch.delenv("SHARDWRIGHT_PASSWORD", raising=False)
    with ports.block(6) as free:
        yield Newcomer(free)


def advised(line: str, printed: str) -> str:
    """What the first hint says to type after `line`: a command, the same with an option, or with another word."""
    hint = re.findall(r"(?:hint|what to do): +(.*)", printed)[0]
    if command := re.search(r"\b((?:shardwright|read) .*?)(?:  |;|$)", hint):
        return command[1]
    if option := re.search(r"--\S.*$", hint):
        return f"{line} {option[0]}"
    meant = re.match(r"did you mean (\S+)\?", hint)
    assert meant, hint
    return " ".join([*line.split()[:2], meant[1], *line.split()[3:]])


@pytest.mark.parametrize(
    ("begun", "line", "code"),
    [
        (False, "shardwright plan cache", "spec-missing"),
        (False, "shardwright deploy cache --dry", "spec-missing"),
        (True, "shardwright plan cahce", "spec-missing"),
        (True, "shardwright init cache", "environment-exists"),
        (True, "shardwright drill cache --dry", "drill-unconfirmed"),
    ],
)
def test_doing_what_the_hint_says_ends_the_problem(me: Newcomer, begun: bool, line: str, code: str) -> None:
    if begun:
        me.begins()
    printed = me.types(line)
    assert f"[{code}]" in printed
    typed = advised(line, printed)
    done = me.types(typed)
    me.moves()
    if typed.split()[1] != line.split()[1]:
        done = me.types(line)
    assert "ERROR" not in done


@pytest.mark.parametrize(
    ("line", "verbs"),
    [
        ("shardwright cli cache", ["status", "deploy"]),
        ("shardwright apply cache", ["deploy"]),
        ("shardwright plan cache --out plan.json", ["deploy"]),
    ],
)
def test_hints_lead_from_servers_that_do_not_run_to_the_deploy(me: Newcomer, line: str, verbs: list[str]) -> None:
    me.begins()
    for verb in verbs:
        line = advised(line, me.types(line))
        assert line.split()[1] == verb
    printed = me.types(f"{line} --dry")
    assert "forms the cluster" in printed
    assert "ERROR" not in printed


def test_a_password_is_asked_for_as_the_hint_says(me: Newcomer) -> None:
    me.types("shardwright init cache --host 10.0.0.1 --host 10.0.0.2 --host 10.0.0.3")
    assert "\nredis://10.0.0.1:6379\n" in me.types("shardwright connect cache")
    printed = me.types("shardwright connect cache --password")
    assert "[password-env-missing]" in printed
    ask = advised("", printed)
    shown = me.types(f"{ask}; shardwright connect cache --password", answer="correct horse battery staple\n")
    assert "redis://default:correct%20horse%20battery%20staple@10.0.0.1:6379\n" in shown


def test_a_taken_port_is_free_once_the_named_program_has_ended(me: Newcomer) -> None:
    me.begins()
    with socket.create_server(("127.0.0.1", me.free[0])):
        printed = me.types("shardwright plan cache")
        assert "[port-taken]" in printed
        assert f"port {me.free[0]} is" in printed
        assert f"held by pid {os.getpid()}" in printed
    assert "ERROR" not in me.types("shardwright plan cache")


@pytest.mark.parametrize("verb", ["apply", "deploy", "remove"])
def test_the_option_of_the_hint_allows_what_was_refused(verb: str) -> None:
    hazards = [Hazard(code, "cache", "data goes") for code in CONSENTS]
    refused = missing_consent(hazards, (), "the plan")
    assert refused is not None
    if verb == "apply":
        refused.reword(for_command_line)
    words = shlex.split(advised(f"{verb} cache", str(refused)))
    given = main.commands[verb].make_context(verb, words[1:], **main.context_settings).params
    if verb == "apply":
        allowed = read_consents(given["allow"])
    else:
        allowed = parse_request(Command.DEPLOY, dict(word.split("=") for word in given["data"])).allow
    assert missing_consent(hazards, allowed, "the plan") is None
