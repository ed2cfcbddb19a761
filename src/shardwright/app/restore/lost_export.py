"""Gives up an NFS export that has lost its data, before a restore replaces that data."""

from __future__ import annotations

from collections.abc import Callable

from shardwright.app.session import Session


def give_up_lost_export(session: Session, check_backup: Callable[[], object] = tuple) -> None:
    """Repair stale mounts, if the request allows that. `check_backup` may refuse before. The run must hold the lock."""
    if session.request.remount and session.environment.spec.server_hosts:
        from shardwright.app.remount import remount  # few restores need its imports

        check_backup()
        remount(session)
