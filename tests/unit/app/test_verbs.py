"""The table of verbs agrees with the code that it names, and with the front ends."""

from __future__ import annotations

import inspect
import subprocess
import sys
from dataclasses import fields

import pytest
from click.testing import CliRunner
from scripts.verb_files.ansible_modules import module_files
from scripts.verb_files.ansible_roles import role_files

from shardwright.app import verbs as table
from shardwright.app.options.table import OPTIONS
from shardwright.app.request import Request
from shardwright.app.run import function_of
from shardwright.app.verbs import VERBS, Role, Subcommand, Verb
from shardwright.frontends.cli import main
from shardwright.frontends.cli.table_commands import table_command
from shardwright.model.run import Command
from shardwright.platforms.hosts.changes.prune_engines import KEPT

FUNCTION_FIELDS = ("stage", "preview", "check", "without_hosts", "preview_without_files")


@pytest.mark.parametrize(
    "verb",
    [*VERBS.values(), *(row for row in vars(table).values() if isinstance(row, Verb))],
    ids=lambda verb: verb.name,
)
def test_each_function_and_option_that_a_row_names_exists(verb):
    for name in (getattr(verb, field) for field in FUNCTION_FIELDS):
        if name and isinstance(name, str):
            assert callable(function_of(name)), name
    options = {*verb.options, *(verb.role.more_options if verb.role else ())}
    assert {*verb.refused, *verb.meanings, *(verb.role.example if verb.role else ())} <= options <= OPTIONS.keys()


def test_each_option_is_a_field_of_the_request_and_belongs_to_a_verb():
    assert OPTIONS.keys() <= {field.name for field in fields(Request)}
    assert OPTIONS.keys() == {name for verb in VERBS.values() for name in verb.options}


def test_the_documented_default_of_prune_is_the_real_one():
    assert VERBS[Command.PRUNE].meanings["keep"].endswith(f"Default: {KEPT}.")


@pytest.mark.parametrize("command", [Command.PLAN, *(command for command in VERBS if VERBS[command].subcommand)])
def test_a_command_has_a_flag_for_each_option(command):
    verb = VERBS[command]
    words = {word for parameter in main.commands[command].params for word in parameter.opts}
    positional = verb.subcommand.positional if verb.subcommand else ""
    assert {name if name == positional else "--" + name.replace("_", "-") for name in verb.options} <= words


def test_each_function_of_pyinfra_has_the_options_of_its_row():
    def compare():  # in a process of its own, because pyinfra's import starts gevent
        import inspect

        from shardwright import deploys
        from shardwright.app.options.table import OPTIONS
        from shardwright.app.verbs import VERBS

        annotations = {
            "bool": ("bool |",),
            "int": ("int |",),
            "str": ("str | None", "Literal["),
            "path": ("PathLike | None", "PathLike | Literal[False] | None"),
            "list": ("Consents", "str | Sequence[str] |"),
            "raw": ("PathLike | Sequence[PathLike] |",),
        }
        verbs = {verb.function: (command, verb) for command, verb in VERBS.items() if verb.function}
        assert verbs.keys() == set(deploys.__all__) - {"Result"}
        for name, (command, verb) in verbs.items():
            function = getattr(deploys, name)
            assert f"_call(Command.{command.name}, " in inspect.getsource(function), name
            parameters = inspect.signature(function).parameters
            options = parameters.keys() - {"spec", "operations", "arguments"}
            wanted = set(verb.options) - set(verb.refused)
            assert options == wanted, (name, options ^ wanted)
            for option in options:
                assert parameters[option].default is None, f"{name}: {option} would hide the default of Request"
                assert parameters[option].annotation.startswith(annotations[OPTIONS[option].kind.type]), (name, option)

    program = f"if True:\n{inspect.getsource(compare)}\ncompare()"
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, timeout=120, check=False)
    assert done.returncode == 0, done.stderr


def test_a_new_row_is_enough_for_a_command_a_module_and_a_role(monkeypatch):
    command = Command.PYINFRA  # the one member without a row
    role = Role("flush_servers", "9.0.0", "Flush the servers", "Flushes them.")
    verb = Verb("flush", ("servers", "reports"), subcommand=Subcommand("Flush the servers."), role=role)
    monkeypatch.setitem(VERBS, command, verb)
    monkeypatch.setitem(main.commands, command, table_command(command))
    assert "Flush the servers." in CliRunner().invoke(main, ["--help"]).output.partition("Other commands:")[2]
    assert "--servers SERVER" in CliRunner().invoke(main, [command, "--help"]).output
    assert [path.name for path in module_files(command)] == ["flush_servers.py"] * 2
    with_variable = {path.name for path, text in role_files(command).items() if "shardwright_servers" in text}
    assert with_variable == {"argument_specs.yml", "README.md"}
