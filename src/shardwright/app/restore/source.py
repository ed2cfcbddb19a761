"""The backup that a restore reads, and what the user must know about its contents."""

from __future__ import annotations

import os
from collections.abc import Iterable, Iterator
from pathlib import Path

from shardwright.app.backup.backup_search import ORDER_VARIABLE
from shardwright.app.backup.chosen_set import chosen_set
from shardwright.app.backup.host_place import reachable
from shardwright.app.backup.owner import owner_of
from shardwright.app.backup_places import declared_places
from shardwright.app.session import Session
from shardwright.backups.control.set_reader import SetReader
from shardwright.backups.manifest import ENCRYPTED, SPEC
from shardwright.errors import ObservationError
from shardwright.model.auth_state import DEFAULT, MEMBER_PREFIX
from shardwright.model.backup import ShardSnapshot
from shardwright.model.backup_place import HOSTS, Place
from shardwright.model.progress import Progress, reporting
from shardwright.model.report import Finding, Severity
from shardwright.model.wording import listed
from shardwright.spec.model import ClusterSpec
from shardwright.spec.model.mounts import mount_of


def readable(session: Session, place: Place) -> Place:
    """Like `reachable`, but raises ``backups-unreadable`` for a path that only the hosts have."""
    spec = session.environment.spec
    if (
        isinstance(place, Path)
        and spec.server_hosts
        and mount_of(str(place), spec.mounts)
        and not os.path.exists(place)
    ):
        text = f"{place} is not on this machine, but the hosts mount it"
        raise ObservationError("backups-unreadable", text, hint=f"to read it through them, write {HOSTS}:{place}")
    return reachable(place, session.environment, session.platform)


def open_backup(session: Session, *, defer: bool = False) -> SetReader:
    """Choose the backup, and check its files. Changes nothing, and contacts no server. For the rest, see `chosen_set`."""
    place = session.request.from_backup
    assert place is not None
    place = readable(session, place)
    owner = owner_of(session.environment, session.platform)
    environment = session.environment
    others = [one for one in declared_places(environment.spec) if one != place] if ORDER_VARIABLE in os.environ else []
    chosen = chosen_set(
        place, owner, session.request, session.progress, environment.decrypt, defer=defer, others=others
    )
    source, findings = session.resources.enter_context(chosen)
    for finding in findings:
        session.warn(f"{finding.message} [{finding.code}]")
    return source


def check_deferred(source: SetReader, snapshots: Iterable[ShardSnapshot], progress: Progress) -> None:
    """Compare the checksums of these snapshots on this machine, unless that was done. Raises ``backup-damaged``."""
    if due := [snapshot for snapshot in snapshots if snapshot.file in source.deferred]:
        with reporting(progress, f"check {listed(snapshot.shard for snapshot in due)} on this machine"):
            source.require_intact(due)


def is_later_backup(session: Session, source: SetReader, restored: str, ended: str) -> bool:
    """Whether the same command finds another set than `restored` only because the deployment was backed up since."""
    backup = source.backup
    if source.folder == session.request.from_backup or backup.name == restored or backup.made < ended:
        return False
    for file in backup.files.keys() & {SPEC, SPEC + ENCRYPTED}:
        with source.plain(file) as spec:
            return spec.is_file() and spec.read_bytes() == session.environment.content
    return False


def omissions(source: SetReader, spec: ClusterSpec) -> Iterator[Finding]:
    """Yield a warning for each part of a set that a restore leaves out."""
    for text in source.skipped:
        yield Finding("not-restored", Severity.WARNING, spec.name, text)
    saved_users = {name for name in source.backup.users if not name.startswith(MEMBER_PREFIX)}
    if users := sorted(saved_users - {DEFAULT, *(user.name for user in spec.security.users)}):
        text = f"the backup has users that cluster.yml does not name: {', '.join(users)}"
        yield Finding("not-restored", Severity.WARNING, spec.name, text, "add them to users there, and deploy")


def expiry_notes(expiring: int) -> tuple[str, ...]:
    """Return the line of a preview about so many keys with a time to live; none if there are none."""
    text = f"keys with a time to live: {expiring:,}; those that have expired since the backup are left out"
    return (text,) if expiring else ()
