"""Chooses the backup for the standing order. Reads manifests, but no snapshots.

Nobody has named this backup, so its manifest must name this deployment. Staging and production may share a name and a
place. Another deployment's backup is only listed, even if it is the only one.
"""

from __future__ import annotations

import shlex
import time
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime

from shardwright.app.backup.backup_search import BackupSearch
from shardwright.app.backup.chosen_set import described, findings_beside
from shardwright.app.backup.host_place import reachable
from shardwright.app.backup.owner import owner_of
from shardwright.app.backup_places import declared_places, places_for_rebuild
from shardwright.app.restore.earlier_rebuild import read_record
from shardwright.app.restore.source import readable
from shardwright.app.session import Session
from shardwright.backups.control.store import Listing, sets_to_choose_from
from shardwright.backups.freshness import age_text, too_old
from shardwright.backups.ownership import is_named_by, newest_of_each, without_foreign
from shardwright.backups.retention import ListedSet
from shardwright.errors import ObservationError, PlanError
from shardwright.model.backup import BackupSet
from shardwright.model.backup_owner import Owner
from shardwright.model.backup_place import Place
from shardwright.model.option_words import DEPLOY_LINE, ENVIRONMENT
from shardwright.model.report import Finding, Severity
from shardwright.model.wording import count
from shardwright.server.replies import printable
from shardwright.spec.model.backup_schedule import Period


@dataclass(frozen=True, slots=True)
class OwnBackup:
    """The chosen set. `text` names it with its age, and `findings` are for the report.

    `data_mounts` are those of its manifest, by the names that the servers have today.
    """

    folder: Place
    text: str
    findings: tuple[Finding, ...]
    data_mounts: Mapping[str, str]


@dataclass(frozen=True, slots=True)
class NoBackup:
    """Why there is no set to restore, and what the user can do to get one."""

    reason: str
    remedies: tuple[str, ...]


def newest_backup(session: Session) -> OwnBackup | NoBackup:
    """The newest whole set of this deployment, in any place that the spec names.

    Raises:
        PlanError: ``backup-keys-collapsed``, ``backup-program-missing``.
        ObservationError: ``backups-unreadable``. No consent passes over a `restore.from` that could not be seen.
    """
    owner = owner_of(session.environment, session.platform)
    search = _search(session)
    newest = _newest_own(search, owner)
    if newest is None:
        _refuse_unread_sets(search, owner)
        return _lack(search, owner)
    findings = findings_beside(search, newest, owner, session.request)
    return _chosen(session, newest, (*findings, *_doubts(search, newest, owner), *search.warnings()))


def begun_backup(session: Session) -> OwnBackup:
    """The set with which an interrupted rebuild goes on: the one that the hosts have noted, or else the newest.

    Raises:
        ShardwrightError: ``restore-unfinished``: that set is not there; or the place can't be read.
    """
    owner = owner_of(session.environment, session.platform)
    search, record = _search(session), read_record(session)
    chosen = _newest_own(search, owner)
    # A record also outlasts the data of its rebuild. Then the deployment has made backups since.
    if record is not None and record.shards and chosen is not None and chosen.backup is not None:
        record = record if chosen.backup.made <= record.ended else None
    if record is not None:
        chosen = next((one for one in _whole(search, owner) if one.folder.name == record.backup), None)
    if chosen is None:
        wanted = printable(record.backup) if record is not None else "backup of this deployment"
        text = f"a rebuild of {owner.cluster} has not ended, and {_absence(search, wanted)}"
        hint = f"name the backup with which it began:  {DEPLOY_LINE} --data from_backup=DIRECTORY"
        raise PlanError("restore-unfinished", text, hint=hint)
    if record is not None:
        return _chosen(session, chosen, ())
    return _chosen(session, chosen, (*findings_beside(search, chosen, owner, session.request), *search.warnings()))


def _search(session: Session) -> BackupSearch:
    """Only the spec names these places, so a fresh clone chooses as the operator's own machine does."""
    environment, spec = session.environment, session.environment.spec
    assert spec.restore_from is not None
    others = (*declared_places(spec), *places_for_rebuild(spec))
    reached = [reachable(place, environment, session.platform) for place in others]
    return BackupSearch(readable(session, spec.restore_from), reached, spec.name)


def _absence(search: BackupSearch, wanted: str) -> str:
    return "; ".join((*(f"{place} has no {wanted}" for place in search.stores), *search.unread))


def _whole(store: Listing, owner: Owner) -> Iterator[ListedSet]:
    return (listed for listed in store.newest_first(owner.cluster) if listed.is_whole_of(owner.cluster))


def _newest_own(store: Listing, owner: Owner) -> ListedSet | None:
    """A set of version 0.4 names no owner, so it may be anybody's."""
    own = without_foreign(sets_to_choose_from(store, owner), owner)
    return next((one for one in own if one.owner is not None and one.is_whole_of(owner.cluster)), None)


def _refuse_unread_sets(store: Listing, owner: Owner) -> None:
    """Only the user who made a set can read it. Its name still shows whose it is."""
    for listed in store.newest_first(owner.cluster):
        is_unread = listed.has_manifest and listed.backup is None and listed.owner is None
        if is_unread and is_named_by(owner, listed.folder.name):
            text = f"{listed.folder} is named like a backup of this deployment, but its manifest can't be read"
            hint = "deploy as the user who made it, with that release or a newer one; if it is damaged, move it away"
            raise ObservationError("backups-unreadable", text, hint=hint)


def _doubts(store: Listing, chosen: ListedSet, owner: Owner) -> Iterator[Finding]:
    """Warn of a newer set that may be this deployment's, too: from another inventory, or without an owner."""
    for listed in _whole(store, owner):
        if listed.folder == chosen.folder:
            return
        if listed.owner is None or owner.shares_servers(listed.owner):
            text = f"the newer {described(listed)} may be a backup of these servers, too, but is not used"
            hint = f"to add its keys: shardwright restore {ENVIRONMENT} --from {shlex.quote(str(listed.folder))} --keys '*'"
            yield Finding("backup-of-another", Severity.WARNING, owner.cluster, text, hint)
            return


def _chosen(session: Session, listed: ListedSet, findings: Sequence[Finding]) -> OwnBackup:
    backup, spec = listed.backup, session.environment.spec
    assert backup is not None
    age = time.time() - datetime.fromisoformat(backup.made).timestamp()
    text = f"{listed.folder}, which has {count(backup.keys, 'key')} and is {age_text(age)} old"
    found = [Finding("recovery-point", Severity.INFO, spec.name, f"restore.from has chosen {text}")]
    # A torn set is an error for a drill. Here it would fail the proof of a cluster that has all its data.
    found += [replace(finding, severity=Severity.WARNING) for finding in findings]
    period = spec.backup.period if spec.backup is not None else Period.DAILY
    if age > period.max_age:
        hint = "find out why there is no newer one: see the log of the job that backs up"
        found.append(Finding("backup-too-old", Severity.WARNING, spec.name, too_old("backup", age, period), hint))
    return OwnBackup(
        listed.folder, text, tuple(found), _mounts(backup, owner_of(session.environment, session.platform))
    )


def _mounts(backup: BackupSet, owner: Owner) -> dict[str, str]:
    """A reinstalled host may have a new name. Its servers have their old addresses."""
    addresses = backup.owner.servers if backup.owner is not None else {}
    by_address = {addresses.get(name): mount for name, mount in backup.data_mounts.items()}
    return {name: by_address[address] for name, address in owner.servers.items() if address in by_address}


def _lack(search: BackupSearch, owner: Owner) -> NoBackup:
    if not search.stores:
        remedy = "if there are backups, mend the way to them, and run the same command again"
        return NoBackup(f"no backup was found, because {'; '.join(search.unread)}", (remedy,))
    reason = f"{_absence(search, 'complete backup of this deployment')}. This deployment is {owner}"
    sets = list(_whole(search, owner))
    unowned = [listed for listed in sets if listed.owner is None]
    others = [*newest_of_each(sets), *unowned[:1]]
    remedies = ["if the backups are on storage that is not mounted, mount it, and run the same command again"]
    if others:
        reason += ". It has backups of other deployments:" + "".join(f"\n    {described(one)}" for one in others)
        folder = shlex.quote(str(others[0].folder)) if len(others) == 1 else "FOLDER"
        moved = "if this deployment has moved, or its inventory has a new name, name its backup"
        remedies = [f"{moved}:  {DEPLOY_LINE} --data from_backup={folder}"]
    return NoBackup(reason, tuple(remedies))
