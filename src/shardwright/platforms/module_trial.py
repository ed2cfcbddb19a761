"""The script that tries the modules where the servers run, before any server needs them. Pure text."""

from __future__ import annotations

from collections.abc import Sequence

from shardwright.engines.known_modules import own_names
from shardwright.model.server_modules import Module
from shardwright.rendering import render
from shardwright.server.modules import module_lines

HINT = "correct the file, or its arguments and settings under modules; no server was restarted with it"


def trial_script(server: str, modules: Sequence[Module]) -> str:
    """A script for `sh` that starts the program `server` with these modules. Its argument is an empty directory."""
    named = [(module.path, own_names(module.name)) for module in modules if module.name]
    return render("sh/try_modules.sh.j2", {"server": server, "lines": module_lines(modules), "named": named})
