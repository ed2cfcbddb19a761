"""Lets the verbs that neither plan settings nor start servers undo the temporary settings of a killed run."""

from __future__ import annotations

from collections.abc import Iterable

from shardwright.app.session import Session
from shardwright.members.run_context import RunContext
from shardwright.members.settings.control.undo_leftovers import undo_leftovers
from shardwright.model.report import Finding
from shardwright.ports import no_lock


def undo_killed_run(session: Session, context: RunContext, lock_warnings: Iterable[Finding]) -> None:
    """Does nothing without the lock: the run that has made these settings may still be at work."""
    if any(finding.code in ("no-lock", "lock-elsewhere") for finding in lock_warnings):
        return
    if session.require_lock is not no_lock:
        undo_leftovers(session.mode.servers, context, sharded=session.environment.spec.mode.sharded, ends_stop=False)
