"""``python -m shardwright.frontends.pyinfra.list_hosts INVENTORY``: prints the hosts of an inventory as JSON.

It runs ``pyinfra INVENTORY debug-inventory``, so config.py and group_data apply, but ends before that prints. pyinfra
would print all data, secrets included, and fail on values that JSON can't hold. `adapters.pyinfra_inventory` calls it.
"""

from __future__ import annotations

from shardwright.frontends.pyinfra.program import run_pyinfra  # isort: skip

import json
import os
import sys
import traceback
from typing import Any

from pyinfra.api import State
from pyinfra.context import ctx_state

from shardwright.frontends.pyinfra import internals
from shardwright.frontends.pyinfra.members import records_of


def main(source: str) -> None:
    """Print ``{"hosts": [...]}``, or ``{"error": TEXT}``. What the inventory itself prints goes to stderr."""
    output = os.fdopen(os.dup(1), "w")
    os.dup2(2, 1)
    answer: dict[str, Any] = {}

    def keep() -> None:
        hosts = records_of(ctx_state.get().inventory, source).hosts  # type: ignore[no-untyped-call]
        answer["hosts"] = [{"name": host.name, "groups": host.groups, "variables": host.variables} for host in hosts]
        raise SystemExit

    def fail(error: Exception) -> None:
        answer["error"] = _described(error)
        raise SystemExit

    internals.on_error(fail)
    sys.argv = ["pyinfra", source, "debug-inventory"]
    try:
        internals.after_init(State, keep)
        run_pyinfra()
    except BaseException as error:
        answer.setdefault("error", _described(error))
    with output:
        json.dump(answer, output, default=lambda value: list(value) if isinstance(value, range | set) else str(value))


def _described(error: BaseException) -> str:
    """The type and place of the first error. Its text and its line of code are left out: they may hold a secret."""
    while isinstance(error.__context__, Exception):
        error = error.__context__
    if isinstance(error, SyntaxError):
        return f"SyntaxError in {error.filename}, line {error.lineno}"
    frames = traceback.extract_tb(error.__traceback__)
    own = [
        frame
        for frame in frames
        if not frame.filename.startswith((sys.prefix, sys.base_prefix, "<", os.path.dirname(__file__)))
    ]
    return type(error).__name__ + (f" in {own[-1].filename}, line {own[-1].lineno}" if own else "")


if __name__ == "__main__":
    main(sys.argv[1])
