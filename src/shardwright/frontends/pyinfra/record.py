"""Finds out which command pyinfra runs, and records runs that end with an error."""

from __future__ import annotations

from pathlib import Path

from shardwright.errors import ShardwrightError
from shardwright.frontends.pyinfra.run_state import Run
from shardwright.model.run import Command

_SCRIPTS = {
    "cluster.py": Command.DEPLOY,
    "restore.py": Command.DEPLOY,
    "backup.py": Command.BACKUP,
    "verify.py": Command.VERIFY,
    "remove.py": Command.REMOVE,
    "drift.py": Command.DRIFT,
    "prune.py": Command.PRUNE,
    "drill.py": Command.DRILL,
}


def command_of(arguments: list[str]) -> Command | None:
    """A guess from the script's name, for the record of a run that fails before its script runs. See `verbs.begin`."""
    found = [_SCRIPTS[name] for name in (Path(a).name for a in arguments) if name in _SCRIPTS]
    return found[-1] if found else None


def record_failure(run: Run) -> None:
    """Records a run that ended with an error. Impossible if no session can start, as for pods without a kubeconfig."""
    if run.command is None or run.error is None:
        return
    try:
        session = run.session
    except ShardwrightError as error:
        run.error.context["record"] = f"not written: {error.message}"
    else:
        session.fail(run.error)
