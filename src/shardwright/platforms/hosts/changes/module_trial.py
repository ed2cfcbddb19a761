"""The shell call that tries the modules of a host. Pure text.

The sandbox is read from the servers' unit, so that the trial has whatever that unit has.
"""

from __future__ import annotations

import re

from shardwright.platforms.hosts.blueprint.model import Blueprint, File
from shardwright.platforms.module_trial import HINT, trial_script

_NOT_SANDBOX = re.compile(r"(Exec(Start|Stop)|Type|Notify|Timeout|Restart|ReadWritePaths|RuntimeDirectory|Syslog|#|$)")


def server_unit(blueprint: Blueprint) -> File | None:
    """The systemd unit of the servers; None with another service manager."""
    name = f"/shardwright-{blueprint.cluster}@.service"
    return next((file for file in blueprint.files if file.path.endswith(name)), None)


def trial_words(blueprint: Blueprint) -> tuple[str, ...]:
    """The function of `modules.sh`, and its arguments."""
    unit = server_unit(blueprint)
    service = unit.content.partition("[Service]")[2].partition("[Install]")[0] if unit else ""
    sandbox = "\n".join(line for line in service.splitlines() if not _NOT_SANDBOX.match(line))
    user = blueprint.user.name if blueprint.user else ""
    script = trial_script(blueprint.engine.server, blueprint.modules, blueprint.rule_needs)
    return "try_modules", user, script, sandbox, HINT
