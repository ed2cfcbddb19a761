"""The help lists each command once, with its effect and a whole sentence."""

import re
import shlex

import click
import pytest
from click.testing import CliRunner

from shardwright.frontends.cli import main
from shardwright.frontends.cli.examples import EXAMPLES

GROUPS = [name for name, command in main.commands.items() if isinstance(command, click.Group)]


def help_of(*words, width=78):
    return CliRunner().invoke(main, [*words, "--help"], terminal_width=width).stdout


def rows():
    return re.findall(r"(?m)^  ([a-z ]+?)  +(reads|writes|changes|destroys)  +(.*)", help_of())


def test_each_command_is_listed_once():
    wanted = [name for name in main.commands if name not in GROUPS]
    for group in GROUPS:
        wanted += [f"{group} {name}" for name, command in main.commands[group].commands.items() if not command.hidden]
    assert sorted(name for name, _, _ in rows()) == sorted(wanted)


def test_each_summary_fits_on_a_line_of_the_usual_terminal():
    assert [summary for _, _, summary in rows() if not summary.endswith(".")] == []


@pytest.mark.parametrize("group", ["", *GROUPS])
def test_a_narrow_terminal_cuts_no_summary_off(group):
    _, below_usage = help_of(*group.split(), width=50).split("Options:")
    assert "..." not in below_usage


def test_no_command_with_a_preview_looks_harmless():
    harmless = [name for name, effect, _ in rows() if effect in ("reads", "writes")]
    assert "backup drill" in harmless
    assert [name for name in harmless if "--dry" in help_of(*name.split())] == []


def test_commands_that_destroy_say_so():
    destroying = {name for name, effect, _ in rows() if effect == "destroys"}
    assert destroying == {"remove", "drill", "storage remount", "backup delete"}


def test_a_shared_flag_is_explained_for_its_own_command():
    assert "backup" not in help_of("prune")
    assert "engine" not in help_of("backup", "create")


@pytest.mark.parametrize("name", EXAMPLES)
def test_the_examples_of_the_help_parse(name, monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    for file in ("cache.yml", "inventory.py", "plan.json"):
        (tmp_path / file).touch()
    printed = re.findall(r"(?m)^ {4}shardwright (.*)$", CliRunner().invoke(main, [name, "--help"]).output)
    assert printed
    invoked = []
    monkeypatch.setattr(click.Command, "invoke", lambda command, _: invoked.append(command.name))
    for example in printed:
        invoked.clear()
        result = CliRunner().invoke(main, shlex.split(example))
        assert result.exit_code == 0, result.output
        assert name in invoked
