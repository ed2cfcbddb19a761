"""Chooses the set for a restore, a drill or a check, downloads it if it is remote, and checks its files."""

from __future__ import annotations

import shlex
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from itertools import dropwhile, islice
from pathlib import Path

from shardwright.app.request import Into, Request
from shardwright.backups.control.set_reader import SetReader, open_set
from shardwright.backups.control.store import Store, newest_set, open_store
from shardwright.backups.retention import (
    ListedSet,
    before_collapse,
    emptied,
    keys_in,
    lack_of,
    names_of,
    partial_finding,
    shrunk_finding,
    torn_finding,
)
from shardwright.errors import PlanError
from shardwright.model.backup_place import Place, Remote, cluster_of
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.progress import Progress, no_progress, reporting
from shardwright.model.report import Finding
from shardwright.model.run import Command
from shardwright.model.wording import count


@contextmanager
def chosen_set(
    place: Place, cluster: str, request: Request, progress: Progress, *, defer: bool = False
) -> Iterator[tuple[SetReader, list[Finding]]]:
    """Provide the set at `place`, or else the newest whole set of `cluster` there; and findings about the others.

    For `defer`, see `open_set`. A remote set is always checked at once.

    Raises:
        ShardwrightError: ``backup-incomplete``: there is none; ``backup-partial``; ``backup-keys-collapsed``; or see
            `Store` and `open_set`.
    """
    store = open_store(place)
    name, findings = ("", []) if store.is_set() else _newest(store, place, cluster, request)
    with _fetched(store, place, name, progress) as files:
        defer = defer and isinstance(place, Path)
        source = open_set(place / name, files, request.identity, request.signers, request.allow, defer=defer)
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


def _newest(store: Store, place: Place, cluster: str, request: Request) -> tuple[str, list[Finding]]:
    newest, newer = newest_set(store, cluster)
    if newest is None or newest.backup is None:
        text = f"{place} holds no complete backup of {cluster}"
        hint = f"see what is there: shardwright backup list {_with_sets(place)}"
        raise PlanError("backup-incomplete", text, hint=hint)
    torn = [torn_finding(one.folder, newest.backup) for one in newer if one.backup is None]
    partial = [partial_finding(one.folder, one.backup, newest.backup) for one in newer if one.backup is not None]
    _refuse_collapsed(store, newest, request)
    compares = isinstance(place, Path) and not request.shard  # a remote takes one call for each manifest
    shrunk = _shrunk(store, newest) if compares else []
    return newest.folder.name, [*torn[:1], *partial[:1], *shrunk[:1]]


def _earlier(store: Store, newest: ListedSet) -> Iterator[ListedSet]:
    """The whole sets before `newest`, the newest first."""
    assert newest.backup is not None
    cluster = newest.backup.cluster
    whole = (listed for listed in store.newest_first(cluster) if listed.is_whole_of(cluster))
    return islice(dropwhile(lambda listed: listed.folder != newest.folder, whole), 1, None)


def _shrunk(store: Store, newest: ListedSet) -> list[Finding]:
    assert newest.backup is not None
    larger = before_collapse(newest.backup, list(_earlier(store, newest)))
    return [shrunk_finding(listed.folder, listed.backup, newest.backup) for listed in larger if listed.backup]


def _refuse_collapsed(store: Store, newest: ListedSet, request: Request) -> None:
    """Refuse to choose a set with an empty shard, if an earlier one has keys there. Only the user knows which is right."""
    backup = newest.backup
    assert backup is not None
    wanted = [snapshot for snapshot in backup.shards if request.shard in ("", snapshot.shard)]
    if all(snapshot.counts.keys for snapshot in wanted):
        return
    for listed in _earlier(store, newest):
        assert listed.backup is not None
        if not (lost := emptied(wanted, listed.backup)):
            continue
        text = f"the newest backup, {backup.name}, has {count(backup.keys, 'key')}"
        text += f", and none in {names_of(lost)}" if backup.keys else ""
        text += f"; the earlier {listed.backup.name} has {listed.backup.keys:,}"
        there = sum(keys_in(listed.backup, snapshot.slots) for snapshot in lost)
        text += f", with {there:,} in those slots" if backup.keys else ""
        hint = (
            "name the one that you want (in a deploy: as from_backup). "
            f"The earlier one: {_command(request, listed.folder)}  The newest one: {_command(request, newest.folder)}"
        )
        raise PlanError("backup-keys-collapsed", text, hint=hint)


def _command(request: Request, folder: Place) -> str:
    """The command line that does what `request` asks for, with the set in `folder`."""
    verb = "backup drill" if request.command is Command.BACKUP_DRILL else "restore"
    options = [
        ("--from", folder),
        ("--into", request.into if request.into is not Into.NEW and not request.chooses_keys else None),
        ("--shard", request.shard),
        ("--keys", request.keys),
        *(("--allow", consent) for consent in request.allow),
        ("--identity", request.identity),
        ("--signers", request.signers),
        ("--server", request.server),
    ]
    words = (f"{flag} {shlex.quote(str(value))}" for flag, value in options if value)
    return f"shardwright {verb} {ENVIRONMENT} {' '.join(words)}{' --dry' if request.dry else ''}"


def _with_sets(place: Place) -> Place:
    return place.parent if cluster_of(place.name) else place


@contextmanager
def _fetched(store: Store, place: Place, name: str, progress: Progress) -> Iterator[Path]:
    shown = progress if isinstance(place, Remote) else no_progress
    with ExitStack() as download:
        with reporting(shown, f"download {place / name}"):
            files = download.enter_context(store.fetched(name))
        yield files


def _fit_for(request: Request, source: SetReader) -> SetReader:
    """Refuse a partial set where all shards are wanted. A restore of some shards checks that it has those."""
    backup = source.backup
    if not backup.partial or request.shard or request.into is Into.LOST_SHARDS:
        return source
    if HazardKind.SKIPS_DAMAGED_SHARDS in request.allow:
        return replace(source, skipped=(*source.skipped, f"{backup.name} is partial: {lack_of(backup)}"))
    hint = f"use a whole backup: shardwright backup list {source.folder.parent}"
    if request.command is not Command.BACKUP_DRILL:
        hint += "  or restore only the shards that it has: --data allow=skips-damaged-shards"
    raise PlanError("backup-partial", f"{source.folder} is a partial backup: {lack_of(backup)}", hint=hint)
