"""Chooses the set for a restore, a drill or a check, downloads it if it is remote, and checks its files."""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from itertools import dropwhile, islice
from pathlib import Path

from shardwright.app.backup.backup_search import BackupSearch
from shardwright.app.request import Into, Request
from shardwright.backups.control.remote_stores import HostStore
from shardwright.backups.control.set_reader import SetReader, open_set
from shardwright.backups.control.store import Listing, Store, newest_set, open_store, sets_to_choose_from, unseen_set
from shardwright.backups.ownership import candidates, likely_own, newest_of_each
from shardwright.backups.retention import (
    Collapse,
    ListedSet,
    emptied,
    keys_in,
    lack_of,
    names_of,
    partial_finding,
    shrunk_finding,
    torn_finding,
)
from shardwright.errors import PlanError
from shardwright.model.backup_owner import Owner
from shardwright.model.backup_place import Place, Remote, cluster_of, place_arguments
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.progress import Progress, no_progress, reporting
from shardwright.model.report import Finding, Severity
from shardwright.model.run import Command
from shardwright.model.wording import count
from shardwright.spec.local_files.vaulted_files import Decrypt, plain_file, without_vault


@contextmanager
def chosen_set(
    place: Place,
    owner: Owner,
    request: Request,
    progress: Progress,
    decrypt: Decrypt = without_vault,
    *,
    defer: bool = False,
    others: Sequence[Place] = (),
) -> Iterator[tuple[SetReader, list[Finding]]]:
    """Provide the set at `place`, or else the one of `candidates` there; and findings about the others.

    For `defer`, see `open_set`. A set of restic or rclone is always checked at once. Unless `place` is a set, the
    `others` are searched, too.

    Raises:
        ShardwrightError: ``backup-incomplete``: there is none; ``backup-partial``; ``backup-keys-collapsed``;
            ``backup-ambiguous``; or see `Store` and `open_set`.
    """
    store = open_store(place)
    name, findings = "", list[Finding]()
    if not store.is_set():
        search = BackupSearch(place, others, owner.cluster) if others else None
        newest, findings = _newest(search or store, place, owner, request)
        name = newest.folder.name
        if search is not None:
            place = search.place_of(newest)
            store = search.stores[place]
            findings += search.warnings()
    with plain_file(request.identity, decrypt) as identity, ExitStack() as downloads:
        if defer and isinstance(store, HostStore):
            files, distant = downloads.enter_context(store.fetched_without_snapshots(name))
        else:
            files, distant = downloads.enter_context(_fetched(store, place, name, progress)), None
            defer = defer and isinstance(place, Path)
        source = open_set(place / name, files, identity, request.signers, request.allow, defer=defer, distant=distant)
        yield _fit_for(request, source), findings


@contextmanager
def named_set(folder: Place, identity: Path | None, signers: Path | None, progress: Progress) -> Iterator[SetReader]:
    """Provide the set in `folder`, even if it is partial. For errors, see `chosen_set`."""
    store = open_store(folder)
    if isinstance(folder, Remote) and not store.is_set():
        hint = f"choose a complete one: shardwright backup list {place_arguments(_with_sets(folder))}"
        raise PlanError("backup-incomplete", f"{folder} is no complete backup", hint=hint)
    with _fetched(store, folder, "", progress) as files:
        yield open_set(folder, files, identity, signers)


def _newest(store: Listing, place: Place, owner: Owner, request: Request) -> tuple[ListedSet, list[Finding]]:
    newest = _only_candidate(store, place, owner, request)
    return newest, [*findings_beside(store, newest, owner, request), *_of_another(store, newest, owner)]


def findings_beside(store: Listing, newest: ListedSet, owner: Owner, request: Request) -> list[Finding]:
    """What the other sets of its deployment say about the newest whole one. Raises ``backup-keys-collapsed``."""
    assert newest.backup is not None
    _, newer = newest_set(_same_deployment(store, newest), owner.cluster)
    torn = [torn_finding(one.folder, newest.backup) for one in newer if one.backup is None]
    partial = [partial_finding(one.folder, one.backup, newest.backup) for one in newer if one.backup is not None]
    _refuse_collapsed(store, newest, request)
    compares = isinstance(newest.folder, Path) and not request.shard  # a remote takes one call for each manifest
    shrunk = _shrunk(store, newest) if compares else []
    return [*torn[:1], *partial[:1], *shrunk]


def _only_candidate(store: Listing, place: Place, owner: Owner, request: Request) -> ListedSet:
    found = candidates(sets_to_choose_from(store, owner), owner)
    if not found:
        text = f"{place} holds no complete backup of {owner.cluster}"
        hint = f"see what is there: shardwright backup list {place_arguments(_with_sets(place))}"
        if request.command is Command.DEPLOY:
            hint += "  In a script with several deployments, cluster(..., from_backup=False) lets one start empty"
        raise PlanError("backup-incomplete", text, hint=hint)
    if request.command is Command.BACKUP_DRILL:
        # A drill harms nothing, and nobody is there to answer. It tests the set that `verify` reports.
        own = list(likely_own(found, owner))
        if own and len(newest_of_each(own)) <= 1:
            return own[0]
    if len(found) == 1:
        return found[0]
    text = f"can't tell which backup of {owner.cluster} you want for {owner}: {'; or '.join(map(described, found))}"
    hint = f"name its folder (in a deploy: as from_backup): {_command(request, Path('FOLDER'))}"
    raise PlanError("backup-ambiguous", text, hint=hint)


def described(listed: ListedSet) -> str:
    """A whole set in words, with its deployment."""
    assert listed.backup is not None
    whose = listed.owner or f"a deployment with {listed.backup.shards[0].node}"
    return f"{listed.folder} with {count(listed.backup.keys, 'key')} of {whose}"


def _of_another(store: Listing, chosen: ListedSet, owner: Owner) -> Iterator[Finding]:
    """Say so if the set of another deployment is chosen, or is newer."""
    newest, _ = newest_set(store.newest_first(owner.cluster), owner.cluster)
    hint = "to use another backup, name its folder"
    if chosen.owner is not None and not owner.matches(chosen.owner):
        text = f"there is no backup of {owner}, so that of {chosen.owner} is used: {chosen.folder.name}"
        yield Finding("backup-of-another", Severity.WARNING, owner.cluster, text, hint)
    elif newest is not None and newest.folder != chosen.folder:
        text = f"this deployment's own {chosen.folder.name} is used, not the newer {described(newest)}"
        yield Finding("backup-of-another", Severity.INFO, owner.cluster, text, hint)


def _same_deployment(store: Listing, chosen: ListedSet) -> Iterator[ListedSet]:
    """The sets that may have the same owner as `chosen`, the newest first."""
    assert chosen.backup is not None
    sets = store.newest_first(chosen.backup.cluster)
    if chosen.owner is None:
        return (listed for listed in sets if listed.owner is None or listed.backup is None or listed.backup.partial)
    return likely_own(sets, chosen.owner)


def _earlier(store: Listing, newest: ListedSet) -> Iterator[ListedSet]:
    """The sets before `newest` that are whole or may be, the newest first."""
    assert newest.backup is not None
    cluster = newest.backup.cluster
    whole = (listed for listed in _same_deployment(store, newest) if listed.is_unseen or listed.is_whole_of(cluster))
    return islice(dropwhile(lambda listed: listed.folder != newest.folder, whole), 1, None)


def _shrunk(store: Listing, newest: ListedSet) -> list[Finding]:
    assert newest.backup is not None
    larger = islice(filter(Collapse(newest.backup).spares, _earlier(store, newest)), 1)
    return [shrunk_finding(listed.folder, listed.backup, newest.backup) for listed in larger if listed.backup]


def _refuse_collapsed(store: Listing, newest: ListedSet, request: Request) -> None:
    """Refuse to choose a set with an empty shard, if an earlier one has keys there. Only the user knows which is right."""
    backup = newest.backup
    assert backup is not None
    wanted = [snapshot for snapshot in backup.shards if request.shard in ("", snapshot.shard)]
    if all(snapshot.counts.keys for snapshot in wanted):
        return
    for listed in _earlier(store, newest):
        if listed.backup is None:
            raise unseen_set(listed, f"may have keys that the newest backup, {backup.name}, lacks")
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
    # Some consents are refused without `into`, even if that is the default.
    is_implied = request.chooses_keys or (request.into is Into.NEW and not request.allow)
    options = [
        ("--from", folder),
        ("--into", None if is_implied else request.into),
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
    hint = f"use a whole backup: shardwright backup list {place_arguments(source.folder.parent)}"
    if request.command is not Command.BACKUP_DRILL:
        hint += "  or restore only the shards that it has: --data allow=skips-damaged-shards"
    raise PlanError("backup-partial", f"{source.folder} is a partial backup: {lack_of(backup)}", hint=hint)
