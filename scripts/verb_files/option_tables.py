"""docs/reference/options.md: a table of options for each verb."""

from __future__ import annotations

from collections.abc import Iterator

import click
from scripts.verb_files.meanings import as_cell, meaning_of

from shardwright.app.options.table import OPTIONS
from shardwright.app.verbs import VERBS, Verb
from shardwright.frontends.ansible.runs import variable_of
from shardwright.frontends.cli import main
from shardwright.model.run import Command

INTRODUCTION = """\
# Options

An option is a flag of the command, a name for pyinfra, and a variable of the [Ansible role](../hosts/ansible.md). With
pyinfra, give it as `--data NAME=VALUE`, or as an argument of the [Python function](../hosts/pyinfra.md#functions).

A switch without a default is off. With `--data`, write `yes` or `no` for a switch, and separate hazards or servers by
commas. [commands.md](commands.md) also has the flags that only the command line takes, such as `--dry` and `--limit`."""

NESTED_COMMANDS = {
    Command.BACKUP: "backup create",
    Command.BACKUP_DRILL: "backup drill",
    Command.REMOUNT: "storage remount",
}


def options() -> Iterator[str]:
    """The lines of the page."""
    yield INTRODUCTION
    for command, verb in VERBS.items():
        if verb.options:
            yield from _section(command, verb)


def _section(command: Command, verb: Verb) -> Iterator[str]:
    words = NESTED_COMMANDS.get(command, command.value)
    callers = [f"Command: `shardwright {words}`."]
    titles = ["flag"]
    names = [name for name in verb.options if name not in verb.refused]
    parameters = _parameters(words)
    if verb.function:
        callers.append(f"Function: `{verb.function}`.")
        titles.append("`--data`, argument")
    if verb.role:
        callers.append(f"Role: `shardwright.deploy.{command}`.")
        titles.append("variable")
        names += verb.role.more_options
    yield f"\n## {verb.name}\n\n{' '.join(callers)}\n"
    yield _row([*titles, "meaning"])
    yield "|---" * (len(titles) + 1) + "|"
    for name in names:
        cells = [_flag(name, parameters.get(name))]
        if verb.function:
            cells.append(f"`{name}`" if name in verb.options else "")
        if verb.role:
            cells.append(f"`{variable_of(command, name)}`")
        if any(cells):
            yield _row([*cells, as_cell(meaning_of(verb, name))])


def _parameters(words: str) -> dict[str, click.Parameter]:
    """Those of the real command. One that has a function of its own may rename a flag, or leave it out."""
    command: click.Command = main
    for word in words.split():
        assert isinstance(command, click.Group)
        command = command.commands[word]
    return {parameter.name: parameter for parameter in command.params}


def _flag(name: str, parameter: click.Parameter | None) -> str:
    if parameter is None:
        return ""
    if isinstance(parameter, click.Argument):
        return f"`{parameter.metavar}`"
    flags = [f"{flag} {OPTIONS[name].metavar}".strip() for flag in (*parameter.opts, *parameter.secondary_opts)]
    return ", ".join(f"`{flag}`" for flag in flags)


def _row(cells: list[str]) -> str:
    return "|" + "".join(f" {cell} |" if cell else " |" for cell in cells)
