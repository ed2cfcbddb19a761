"""The script that tries the modules where the servers run, before any server needs them. Pure text."""

from __future__ import annotations

from collections.abc import Sequence

from shardwright.engines.known_modules import own_names
from shardwright.model.rule_need import RuleNeed
from shardwright.model.server_modules import Module
from shardwright.rendering import render
from shardwright.server.known_rules import need_lines
from shardwright.server.modules import module_lines

HINT = (
    "correct the file, or its arguments and settings under modules; or the rule under users, if the server names one. "
    "No server was restarted with it"
)


def trial_script(server: str, modules: Sequence[Module], needs: Sequence[RuleNeed] = ()) -> str:
    """A script for `sh` that starts the program `server` with these modules. Its argument is an empty directory.

    The server also gets the rules for the commands of modules, because only a module knows its commands.
    """
    lines = [*module_lines(modules)]
    if of_modules := [need for need in needs if need.modules]:
        lines += [" ".join(("user trial off", *(need.rule for need in of_modules))), *need_lines(of_modules)]
    named = [(module.path, own_names(module.name)) for module in modules if module.name]
    return render(
        "sh/try_modules.sh.j2", {"server": server, "lines": lines, "named": named, "has_rules": bool(of_modules)}
    )
