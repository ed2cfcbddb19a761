"""``python -m shardwright.frontends.pyinfra.list_hosts INVENTORY``: prints the hosts of an inventory as JSON.

It runs ``pyinfra INVENTORY debug-inventory``, so config.py and group_data apply, but replaces what that prints. pyinfra
would print all data, secrets included, and fail on values that JSON can't hold. `adapters.pyinfra_inventory` calls it.
"""

from __future__ import annotations

import json
import os
import sys
import traceback
from typing import Any

import pyinfra
from pyinfra.api import State
from pyinfra_cli import cli

from shardwright.frontends.pyinfra.members import records_of


def main(source: str) -> None:
    """Print ``{"hosts": [...]}``, or ``{"error": TEXT}``. What the inventory itself prints goes to stderr."""
    output = os.fdopen(os.dup(1), "w")
    os.dup2(2, 1)
    answer: dict[str, Any] = {}

    def keep(state: State) -> None:
        hosts = records_of(state.inventory, source).hosts
        answer["hosts"] = [{"name": host.name, "groups": host.groups, "variables": host.variables} for host in hosts]

    pyinfra.is_cli = sys.dont_write_bytecode = True  # as the program pyinfra starts
    sys.path.append(".")
    cli.print_inventory = keep
    try:
        cli.cli.main([source, "debug-inventory"], standalone_mode=False)
    except BaseException as error:
        answer["error"] = _described(error)
    with output:
        json.dump(answer, output, default=lambda value: list(value) if isinstance(value, range | set) else str(value))


def _described(error: BaseException) -> str:
    """The type and place of the first error. Its text and its line of code are left out: they may hold a secret."""
    while isinstance(error.__context__, Exception):
        error = error.__context__
    if isinstance(error, SyntaxError):
        return f"SyntaxError in {error.filename}, line {error.lineno}"
    frames = traceback.extract_tb(error.__traceback__)
    own = [frame for frame in frames if not frame.filename.startswith((sys.prefix, sys.base_prefix, "<", __file__))]
    return type(error).__name__ + (f" in {own[-1].filename}, line {own[-1].lineno}" if own else "")


if __name__ == "__main__":
    main(sys.argv[1])
