"""The stages of the three kinds of restore, for both platforms and all front ends."""

from __future__ import annotations

import time

from shardwright.app import deploy
from shardwright.app.request import Into, Request
from shardwright.app.restore import keys, lost_shards, rebuild
from shardwright.app.session import Session, Stage
from shardwright.backups.control.backup_directory import find_set, newer_torn_set
from shardwright.backups.control.set_reader import SetReader
from shardwright.backups.retention import torn_finding
from shardwright.errors import ObservationError, PlanError
from shardwright.model.consent import missing_consent
from shardwright.model.plan import Hazard
from shardwright.model.wording import count, duration


def restore_stages(request: Request) -> tuple[Stage, ...]:
    """The stages of a request with `from_backup`. The backup is checked before anything is contacted."""
    match request.into:
        case Into.NEW if request.dry:
            return (_choose_for_new, _close, _preview_new)
        case Into.NEW:
            before = (_choose_for_new, deploy.take_lock, _remount, _close, deploy.inspect, _fill, _open)
            return (*before, *deploy.INSTALL_AND_PROVE)
        case Into.LOST_SHARDS if request.dry:
            return (_choose_for_lost_shards, _preview_lost_shards)
        case Into.LOST_SHARDS:
            return (_choose_for_lost_shards, deploy.take_lock, _remount, *deploy.INSTALL_AND_PROVE)
        case _:
            return (_into_running,)


def _backup(session: Session) -> SetReader:
    """Choose the backup, and check its files."""
    place = session.request.from_backup
    assert place is not None
    cluster = session.environment.spec.name
    source = keys.open_backup(find_set(place, cluster), session.request)
    if torn := newer_torn_set(place, source.folder, cluster):
        finding = torn_finding(torn, source.backup)
        session.warn(f"{finding.message} [{finding.code}]")
    return source


def _require_consent(session: Session, code: str, text: str) -> None:
    hazard = Hazard(code, session.environment.spec.name, text)
    if refusal := missing_consent((hazard,), session.request.allow, "the restore"):
        raise refusal


def _remount(session: Session) -> None:
    """Give up an NFS export that has lost its data. The backup replaces it."""
    if session.request.remount and session.environment.spec.kubernetes is None:
        from shardwright.app.hosts.remount import remount

        remount(session)


def _choose_for_new(session: Session) -> None:
    session.rebuild = rebuild.Rebuild(session.environment, _backup(session))


def _close(session: Session) -> None:
    """Continue with a password that no client has."""
    assert session.rebuild is not None
    session.site.use(session, session.rebuild.closed)


def _fill(session: Session) -> None:
    """Start the servers and restore the backup, unless an earlier run has done all of that."""
    assert session.rebuild is not None
    rebuild.require_no_data(session, session.rebuild)
    if not session.rebuild.complete:
        deploy.prepare(session)
        rebuild.fill(session, session.rebuild)


def _open(session: Session) -> None:
    """Continue with the passwords of the spec. The deploy that follows lets clients in."""
    assert session.rebuild is not None
    session.close_steps()
    session.admitted += session.rebuild.copied
    session.site.use(session, session.rebuild.opening)


def _preview_new(session: Session) -> None:
    from shardwright.app.plan import preview_places

    restore = session.rebuild
    assert restore is not None
    session.notes.append(f"would restore {restore.source.folder}: {restore.source.backup}; {restore.way}")
    if preview_places(session):
        rebuild.require_no_data(session, restore)


def _choose_for_lost_shards(session: Session) -> None:
    if session.environment.spec.sentinel is not None:
        text = "with Sentinels, there is only one shard"
        raise PlanError("option-refused", text, hint="leave out lost-shards and loses-shard")
    _require_consent(session, "loses-shard", "the lost shards come back without the writes since the backup")
    session.lost_from = _backup(session)


def _preview_lost_shards(session: Session) -> None:
    from shardwright.app.plan import awaits_servers, preview_places

    assert session.lost_from is not None
    session.notes.append(lost_shards.announcement(session.lost_from))
    if not preview_places(session):
        return
    try:
        lost_shards.preview(session, session.lost_from)
    except ObservationError as error:
        if not awaits_servers(session, error):
            raise
    session.notes.append("Then a deploy does the rest, such as adding replicas.")


def _into_running(session: Session) -> None:
    """Write the keys into a cluster that clients can log in to."""
    request, began = session.request, time.monotonic()
    if not request.shard:
        _require_consent(session, "serves-partial-data", "clients can log in, and see the keys arrive")
    source = _backup(session)
    if session.installed is not None:
        session.site.look(session)
    if not request.shard:
        for finding in keys.omissions(source, session.environment.spec):
            session.warn(finding.message)
    if request.dry:
        session.notes += map(str, keys.preview(session, source))
        session.pending = True
        return
    if request.shard:
        step = keys.restore_shard(session, source, request.shard, request.server)
        session.admitted += (str(step),)
        text = f"restored {request.shard} of {source.backup.name}: {count(step.keys, 'key')}"
    else:
        done = keys.restore(session, source, request.server)
        session.admitted += tuple(map(str, done.steps))
        text = f"restored {count(done.backup.keys, 'key')} of {done.backup.name} to {count(len(done.targets), 'shard')}"
    session.notes.append(f"{text} ({duration(time.monotonic() - began)})")
