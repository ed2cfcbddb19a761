"""Lets pyinfra run the project's deploy script of a verb: the user may have edited it, and inventory.py, too."""

from __future__ import annotations

import json
import os
import shlex
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import NoReturn

from shardwright.app.verbs import VERBS
from shardwright.errors import OptionError, Problem, SpecError, unchanged
from shardwright.frontends.cli.command_run import read_environment
from shardwright.frontends.cli.inventory_options import inventory_options
from shardwright.model.run import Command
from shardwright.spec.local_files.file_access import reading_project
from shardwright.whole_files import exists

INVENTORY = "from shardwright.inventory import load_inventory; globals().update(load_inventory(__file__))"


def exec_script_if_any(
    command: Command,
    file: Path,
    given: Mapping[str, object],
    *,
    dry: bool,
    limits: Sequence[str],
    verbose: bool,
    full: bool = False,
    diff: bool = False,
) -> None:
    """Replaces this process with pyinfra, if the environment of `file` is on hosts and has an inventory.py.

    Raises:
        SpecError: ``inventory-not-ours``: the script is edited, but can't run without an inventory.
            ``spec-unreadable``: the system can't tell whether the project has these files.
        OptionError: ``option-refused``: the script is edited, and ``--inventory`` names another one.
    """
    from shardwright.app.project.files import is_edited, script

    if _on_pods(file) or file.name != "cluster.yml":
        return
    inventory = file.with_name("inventory.py")
    with reading_project():
        own_script = script(Path.cwd(), VERBS[command].function)
        has_inventory = exists(inventory) and inventory.is_file()
    other = inventory_options().inventory
    if other and not (has_inventory and Path(other).resolve() == inventory.resolve()):
        if is_edited(own_script):
            hint = f"run it yourself: pyinfra {shlex.quote(other)} {os.path.relpath(own_script)}"
            raise OptionError(
                "option-refused", f"with --inventory, your edits to {own_script} would not run", hint=hint
            )
        return
    if has_inventory:
        verbose = verbose or (dry and is_edited(own_script))  # only pyinfra shows what its operations would change
        words = ["--dry"] if dry else []
        if not (dry and verbose):
            words.append("-y")
        words += ["--diff"] if diff else []
        words += [f"--limit={limit}" for limit in limits]
        words += _as_data(command, given)
        _become_pyinfra(command, [*words, str(inventory), str(own_script)], verbose=verbose, full=full)
    if is_edited(own_script):
        hint = f"write it: echo '{INVENTORY}' > {inventory}"
        problem = Problem("inventory-not-ours", "", "no such file", f"pyinfra's inventory, for {own_script}", hint)
        raise SpecError([problem], file=str(inventory))


def _on_pods(file: Path) -> bool:
    """Whether the environment is on Kubernetes. If the file says that clearly, checking the rest is left to the run."""
    from shardwright.spec.text.spec_text import named_platform

    with unchanged():
        named = named_platform(file)
    if named in ("hosts", "kubernetes"):
        return named == "kubernetes"
    return read_environment(str(file)).spec.kubernetes is not None


def _as_data(command: Command, given: Mapping[str, object]) -> list[str]:
    """Our own values are quoted: pyinfra would turn a name such as 007 into a number. The user's stay as typed."""
    ours = VERBS[command].options
    return [f"--data={name}={json.dumps(value) if name in ours else value}" for name, value in given.items()]


def _become_pyinfra(command: Command, words: Sequence[str], *, verbose: bool, full: bool) -> NoReturn:
    output = ("verbose" if verbose else "quiet") + (",full" if full else "")
    program = [sys.executable, "-P", "-m", "shardwright.frontends.pyinfra", command, output]
    sys.stdout.flush()
    os.execv(sys.executable, [*program, *words])  # noqa: S606 - no shell is wanted
