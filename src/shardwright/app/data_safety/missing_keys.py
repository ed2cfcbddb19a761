"""Compares the keys of a report with the record of the last deploy, and renews that record.

A reinstall deletes the record. Then the newest backup with keys takes its place. Clients may have deleted the keys on
purpose, so a difference is only a warning.
"""

from __future__ import annotations

import time
from collections.abc import Iterator, Sequence
from dataclasses import replace

from shardwright.app.data_safety.restore_hints import RestoreHints, hints_of
from shardwright.app.session import Session
from shardwright.errors import ShardwrightError, choices
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.key_record import KeyCount, KeyRecord, collapses, keys_left, new_record, read_record
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.report import Finding, Report, Severity
from shardwright.model.run import Command
from shardwright.model.slots import ALL_SLOTS, SlotSet
from shardwright.model.wording import count, listed


def with_missing_keys(session: Session, report: Report, *, restored: bool = False, surveyed: bool = False) -> Report:
    """Return the report with warnings about collapsed shards, and with the restore in each hint about lost keys.

    A deploy also renews the record. That is no change of the deployment. For the flags, see `proof.prove`.
    """
    now, counts = int(time.time()), _counts(report)
    records = _records(session)
    record = _newest(records)
    # After a restore, the user has chosen what the shards hold. A cache is not meant to keep its keys.
    if restored or not session.environment.spec.persistence.uses_disk:
        expected: Sequence[KeyCount] = ()
    else:
        expected = record.expected(now) if record is not None else _of_backup(session, counts, now)
    losses = [replace(loss, missed=now) for loss in session.keys.losses()]
    collapsed = collapses(expected, counts)
    unreported = [one for one in collapsed if not any(one.slots & loss.slots for loss in losses)]
    findings = [_with_restore(session, finding, losses, counts) for finding in report.findings]
    findings += _warnings(session, report, unreported, counts)
    if session.request.command is Command.DEPLOY and keys_left(ALL_SLOTS, counts) is not None:
        renewed = new_record(now, session.keys.counts(), collapses((*collapsed, *losses), counts))
        # Without a new record, each later run would survey the copies again.
        is_due = surveyed and not session.environment.spec.platform.shows_disks
        if is_due or not all(one is not None and one.stands_for(renewed) for one in records):
            findings += _write(session, renewed)
    if session.verb.installs and report.servers_healthy:  # from now on, missing data is a loss again
        from shardwright.app.backup_places import note_deletion  # `status` doesn't need its imports

        note_deletion(session.environment, session.request.reports, "")
    return replace(report, findings=tuple(findings))


def newest_record(session: Session) -> KeyRecord | None:
    """The record of the last deploy; None if no place that this run has looked at has one."""
    return _newest(_records(session))


def _newest(records: Sequence[KeyRecord | None]) -> KeyRecord | None:
    return max(filter(None, records), key=lambda record: record.written, default=None)


def _counts(report: Report) -> list[KeyCount]:
    """The keys of each shard that has a primary. A replica may have more, while its primary is starting."""
    counts = []
    for shard in report.shards:
        if shard.primary is not None and shard.primary.role != "silent":
            keys = max(member.keys for member in (shard.primary, *shard.replicas))
            counts.append(KeyCount(shard.slots if report.sentinels is None else ALL_SLOTS, keys))
    return counts


def _records(session: Session) -> list[KeyRecord | None]:
    try:
        return [read_record(text) for text in session.platform.key_records()]
    except ShardwrightError:  # a user who only verifies may lack the right; a deploy warns when it writes
        return [None]


def _of_backup(session: Session, counts: Sequence[KeyCount], now: int) -> Sequence[KeyCount]:
    """What the newest backup with keys has. Reading it takes time, so other runs than deploys need a reason."""
    command = session.request.command
    has_reason = command is Command.DEPLOY or (command is Command.VERIFY and not all(one.keys for one in counts))
    if not has_reason:
        return ()
    backup = hints_of(session).backup(ALL_SLOTS)
    if backup is None:
        return ()
    return (KeyCount(ALL_SLOTS, backup.keys, now),) if _is_empty(counts) else backup.counts


def _warnings(
    session: Session, report: Report, collapsed: Sequence[KeyCount], counts: Sequence[KeyCount]
) -> Iterator[Finding]:
    """One warning for each collapsed shard; only one, if no shard has any key."""
    empty = _is_empty(counts)
    if empty and collapsed:
        collapsed = [KeyCount(ALL_SLOTS, sum(one.keys for one in collapsed))]
    for one in collapsed:
        shards = listed(shard.name for shard in report.shards if shard.slots & one.slots)
        subject = report.cluster if one.slots == ALL_SLOTS else shards
        place = subject if one.slots == ALL_SLOTS else f"the slots {one.slots}"
        left = count(keys_left(one.slots, counts) or 0, "key")
        text = f"found {left} in {place}; an earlier deploy or backup found {one.keys:,}"
        restore = _restore(hints_of(session), one, counts)
        flushed = "after FLUSHALL, first read:  shardwright explain incidents#flushall-or-a-mass-delete"
        hint = choices("do nothing if clients have deleted them on purpose", flushed, restore)
        yield Finding("keys-missing", Severity.WARNING, subject, text, hint)


def _with_restore(
    session: Session, finding: Finding, losses: Sequence[KeyCount], counts: Sequence[KeyCount]
) -> Finding:
    """The modes know nothing of backups. They name the slots as the subject of these findings."""
    if finding.code == HazardKind.LOSES_SHARD:
        restore = hints_of(session).for_lost(SlotSet.parse(finding.subject))
        return replace(finding, hint=choices(finding.hint, destroys=restore))
    if finding.code == "keys-lost":
        for loss in losses:
            if loss.slots == ALL_SLOTS or str(loss.slots) == finding.subject:
                return replace(finding, hint=choices(finding.hint, _restore(hints_of(session), loss, counts)))
    return finding


def _restore(hints: RestoreHints, missing: KeyCount, counts: Sequence[KeyCount]) -> str:
    backup = hints.backup(missing.slots, fewest=(missing.keys + 1) // 2)
    return hints.for_served(missing.slots, backup, empty=_is_empty(counts))


def _is_empty(counts: Sequence[KeyCount]) -> bool:
    return keys_left(ALL_SLOTS, counts) == 0


def _write(session: Session, record: KeyRecord) -> Iterator[Finding]:
    try:
        session.require_lock()
        failures = [*session.platform.write_key_record(record.text)]
    except ShardwrightError as error:
        failures = [error.message]
    if failures:
        text = f"the key counts were not stored, so a later loss may go unnoticed: {listed(failures, 3)}"
        hint = f"fix that error; then: shardwright deploy {ENVIRONMENT}"
        yield Finding("keys-not-recorded", Severity.WARNING, session.environment.spec.name, text, hint)
