"""Shared by all commands: finds and reads the environment, and turns errors into exit codes."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from functools import wraps
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from shardwright.errors import Problem, ShardwrightError, unchanged
from shardwright.frontends.cli.inventory_options import inventory_flags, inventory_options
from shardwright.report.output import echo

if TYPE_CHECKING:
    from shardwright.app.environment import Environment


_WORDING = f"{__name__}.wording"
"""Key in click's context for the `Wording` of the command's environment, once it is found."""
INTERRUPTED = 130
"""The exit code after Ctrl-C. As in shells, it is 128 plus the number of the signal."""


class Terminated(KeyboardInterrupt):
    """SIGTERM or SIGHUP has arrived. Its argument is the number of the signal."""


def exits_with_code[**P, R](function: Callable[P, R]) -> Callable[P, R]:
    """Prints shardwright's errors without a traceback, and exits with their code."""

    @wraps(function)
    def wrapped(*args: P.args, **kwargs: P.kwargs) -> R:
        try:
            return function(*args, **kwargs)
        except ShardwrightError as error:
            from shardwright.frontends.cli.job_result import leave_error

            reword(error)
            echo(f"ERROR {error}", err=True)
            leave_error(error)
            sys.exit(error.exit_code)
        except KeyboardInterrupt as interrupt:
            echo("interrupted; run the same command again to continue", err=True)
            sys.exit(128 + interrupt.args[0] if isinstance(interrupt, Terminated) else INTERRUPTED)

    return wrapped


def reword(error: ShardwrightError) -> None:
    """Makes the error name the environment that was found last, and the flags of the command line."""
    from shardwright.model.option_words import for_command_line

    error.reword(click.get_current_context().meta.get(_WORDING, str))
    error.reword(for_command_line)


def environment_argument(function: Callable[..., Any]) -> Callable[..., Any]:
    """Adds the argument ENVIRONMENT, which is None if it is left out, and the options for an inventory."""
    return click.argument("environment", required=False)(inventory_flags(function))


def is_for_ansible(environment: str | None) -> bool:
    """Whether Ansible is to read the spec and its secrets. Otherwise, an inventory only gives hosts."""
    options = inventory_options()
    if options.needs_ansible:
        return True
    if environment is not None or not options.inventory:
        return False
    from shardwright.app.inventory_hosts import is_of_ansible, source_of, takes_hosts_from
    from shardwright.app.project.find_environment import usual_file

    source, usual = source_of(options.inventory, Path.cwd()), usual_file()
    return is_of_ansible(source) and not (usual and takes_hosts_from(usual, source))


def split_words(words: Sequence[str]) -> tuple[str | None, tuple[str, ...]]:
    """Splits the arguments of a command into its ENVIRONMENT, if there is one, and the rest."""
    from shardwright.app.project.find_environment import names_spec, split_environment

    if is_for_ansible(None) and not (words and names_spec(words[0])):
        return None, tuple(words)
    return split_environment(words)


def find_file(environment: str | None) -> Path:
    """The cluster.yml of an environment, given by name or path.

    Raises:
        SpecError: ``spec-missing``.
    """
    from shardwright.app.project.find_environment import USUAL, find_environment
    from shardwright.model.option_words import for_environment, place_of

    with unchanged():
        found = find_environment(USUAL if environment is None else environment)
    click.get_current_context().meta[_WORDING] = for_environment(place_of(found), inventory_options().words)
    return found


def read_environment(environment: str | None, *, passwords: bool = True) -> Environment:
    """Loads the environment of the command. Prints its warnings, which are not recorded.

    Args:
        environment: the argument ENVIRONMENT.
        passwords: whether the command needs passwords; if not, they may be missing.

    Raises:
        ShardwrightError: the spec is missing, or has problems; the error lists all of them.
    """
    found = load_environment(environment, passwords=passwords)
    show_warnings(found.name, found.warnings)
    return replace(found, warnings=())


def load_environment(environment: str | None, *, passwords: bool) -> Environment:
    """Like `read_environment`, but it prints nothing."""
    from shardwright.app.environment import read
    from shardwright.app.vanished_hosts import naming_vanished_hosts

    if not is_for_ansible(environment):
        file = find_file(environment)
        with unchanged(), naming_vanished_hosts(file, passwords=passwords):
            return read(file, passwords=passwords, inventory=inventory_options().inventory)
    from shardwright.frontends.cli.ansible_start import read_with_ansible

    with unchanged():
        named = None if environment is None else find_file(environment)
        found = read_with_ansible(inventory_options(), named, passwords=passwords)
    click.get_current_context().meta[_WORDING] = found.worded
    return found


def show_warnings(file: str, warnings: Iterable[Problem]) -> None:
    """Prints the warnings about a spec. One that is no file has no lines."""
    for problem in warnings:
        place = f"{file}:{problem.line}" if problem.line else file
        hint = f"\n  hint: {problem.hint}" if problem.hint else ""
        echo(f"warning: {place} {problem.path}: {problem.found} [{problem.code}]{hint}", err=True)
