"""Chooses the set for a restore, a drill or a check, downloads it if it is remote, and checks its files."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from pathlib import Path

from shardwright.app.request import Into, Request
from shardwright.backups.control.set_reader import CONSENT, SetReader, open_set
from shardwright.backups.control.store import Store, newest_set, open_store
from shardwright.backups.retention import lack_of, partial_finding, torn_finding
from shardwright.errors import PlanError
from shardwright.model.backup_place import Place, Remote, cluster_of
from shardwright.model.progress import Moment, Progress, ProgressEvent
from shardwright.model.report import Finding
from shardwright.model.run import Command


@contextmanager
def chosen_set(
    place: Place, cluster: str, request: Request, progress: Progress
) -> Iterator[tuple[SetReader, list[Finding]]]:
    """Provide the set at `place`, or else the newest whole set of `cluster` there; and findings about newer ones.

    Raises:
        ShardwrightError: ``backup-incomplete``: there is none; ``backup-partial``; or see `Store` and `open_set`.
    """
    store = open_store(place)
    name, findings = ("", []) if store.is_set() else _newest(store, place, cluster)
    with _fetched(store, place, name, progress) as files:
        source = open_set(place / name, files, request.identity, request.signers, request.allow)
        yield _fit_for(request, source), findings


@contextmanager
def named_set(folder: Place, identity: Path | None, signers: Path | None, progress: Progress) -> Iterator[SetReader]:
    """Provide the set in `folder`, even if it is partial. For errors, see `chosen_set`."""
    store = open_store(folder)
    if isinstance(folder, Remote) and not store.is_set():
        hint = f"choose a complete one: shardwright backup list {_with_sets(folder)}"
        raise PlanError("backup-incomplete", f"{folder} is no complete backup", hint=hint)
    with _fetched(store, folder, "", progress) as files:
        yield open_set(folder, files, identity, signers)


def _newest(store: Store, place: Place, cluster: str) -> tuple[str, list[Finding]]:
    newest, newer = newest_set(store, cluster)
    if newest is None or newest.backup is None:
        text = f"{place} holds no complete backup of {cluster}"
        hint = f"see what is there: shardwright backup list {_with_sets(place)}"
        raise PlanError("backup-incomplete", text, hint=hint)
    torn = [torn_finding(one.folder, newest.backup) for one in newer if one.backup is None]
    partial = [partial_finding(one.folder, one.backup, newest.backup) for one in newer if one.backup is not None]
    return newest.folder.name, [*torn[:1], *partial[:1]]


def _with_sets(place: Place) -> Place:
    return place.parent if cluster_of(place.name) else place


@contextmanager
def _fetched(store: Store, place: Place, name: str, progress: Progress) -> Iterator[Path]:
    phase = f"download {place / name}"
    with ExitStack() as download:
        if isinstance(place, Remote):
            progress(ProgressEvent(Moment.STARTED, phase))
        files = download.enter_context(store.fetched(name))
        if isinstance(place, Remote):
            progress(ProgressEvent(Moment.FINISHED, phase))
        yield files


def _fit_for(request: Request, source: SetReader) -> SetReader:
    """Refuse a partial set where all shards are wanted. A restore of some shards checks that it has those."""
    backup = source.backup
    if not backup.partial or request.shard or request.into is Into.LOST_SHARDS:
        return source
    if CONSENT in request.allow:
        return replace(source, skipped=(*source.skipped, f"{backup.name} is partial: {lack_of(backup)}"))
    hint = f"use a whole backup: shardwright backup list {source.folder.parent}"
    if request.command is not Command.BACKUP_DRILL:
        hint += "  or restore only the shards that it has: --data allow=skips-damaged-shards"
    raise PlanError("backup-partial", f"{source.folder} is a partial backup: {lack_of(backup)}", hint=hint)
