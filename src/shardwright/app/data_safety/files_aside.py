"""Reports the data files that servers keep aside, and marks those that may expire.

Only a set whose writes the primary is known to have gets that mark. Any other set may be the only copy of some writes,
and a nightly deploy must not decide that they are lost.

A run looks before its first change, because a restart replaces the record of the primary's start. It looks again for
its proof, because the servers that it has started may have kept files, too.
"""

from __future__ import annotations

import shlex
import time
from collections.abc import Collection, Iterable, Iterator, Mapping
from contextlib import suppress

from shardwright.app.session import Session
from shardwright.errors import ShardwrightError
from shardwright.members.replication.positions import SAME_WRITES, Order, compare_histories
from shardwright.members.replication.recovery import STALE, was_missed
from shardwright.members.replication.survey import Member, ShardSurvey
from shardwright.model.disk import Disk, Position
from shardwright.model.kept_set import KeptSet, Verdict
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.report import Finding, Severity
from shardwright.model.seat import Seat
from shardwright.platforms.survey_script import DiskVerb
from shardwright.spec.model import Mode


def judge_files(shards: Iterable[ShardSurvey], verdicts: dict[KeptSet, Verdict]) -> tuple[Finding, ...]:
    """Add to the run's `verdicts`. Return a warning for each set that is now found to have writes which its shard lacks."""
    texts: dict[KeptSet, str] = {}
    for shard in shards:
        for member in shard.members:
            newer = _newer_sets(shard, member, verdicts)
            for path in sorted({*member.aside, *newer}):
                if path in newer:
                    texts[_set_of(member, path)] = newer[path]
                elif _is_contained(member.aside[path], shard):
                    verdicts[_set_of(member, path)] = Verdict.OLDER
    hint = _hint(texts)
    new = [kept for kept in texts if verdicts.get(kept) is not Verdict.NEWER]
    verdicts.update(dict.fromkeys(new, Verdict.NEWER))
    return tuple(Finding("newer-files-aside", Severity.WARNING, kept.server, texts[kept], hint) for kept in new)


def _newer_sets(shard: ShardSurvey, member: Member, verdicts: Mapping[KeptSet, Verdict]) -> dict[str, str]:
    """The words for each set of this member that has writes which the shard lacks, by its directory."""
    primary, texts = shard.primary, {}
    for path in sorted({*member.aside, *member.replaced}):
        is_comparable = member is not primary and path in member.aside and _is_of_shard(member.aside[path], shard)
        if path in member.replaced:
            texts[path] = (
                f"{member.name} was replaced as a primary while it was cut off. It keeps its last writes in {path}"
            )
        elif is_comparable and was_missed(member.aside[path], primary.loaded):
            texts[path] = f"{primary.name} has started from a stale disk. {member.name} keeps newer files in {path}"
        elif member is primary and _was_loaded(member.aside[path], primary):
            continue  # this copy leads after all
        # The primary has restarted or was replaced since a run has compared them.
        elif path in member.newer or verdicts.get(_set_of(member, path)) is Verdict.NEWER:
            texts[path] = f"an earlier primary may have had a stale disk. {member.name} keeps later files in {path}"
    return texts


def _is_contained(position: Position, shard: ShardSurvey) -> bool:
    """Whether the primary is known to have all writes of these files.

    It is not enough that the primary has later writes: it may have taken them after a start from a stale disk, or after
    it had replaced the server that wrote these files.
    """
    primary = shard.primary
    if position.blank:
        return True
    if not primary.answers or not _is_of_shard(position, shard):
        return False
    loaded = primary.loaded.position if primary.loaded is not None else None
    for copy in (loaded, primary.position):
        order = compare_histories(position, copy) if copy is not None else Order.UNKNOWN
        if order is not Order.UNKNOWN:
            return order is not Order.NEWER
    if _was_loaded(position, primary):
        return True
    # A former primary may have writes that no other server has received.
    if not position.of_replica:
        return False
    # The primary has run since before the last write, so it has sent or received that write. The guard concludes the same.
    running_since = time.time() - primary.uptime
    is_dated = position.by_write and not position.is_upper_bound
    if is_dated and position.written > running_since + SAME_WRITES + position.error:
        return True
    if loaded is None or loaded.is_upper_bound:
        return False
    # Both copies end at about the same time, as after an outage. That leaves no time for a stale start in between.
    lead = position.written - loaded.written
    return -STALE <= lead <= (SAME_WRITES if position.by_write else STALE)


def _is_of_shard(position: Position, shard: ShardSurvey) -> bool:
    """Whether files may be a copy of what the primary has loaded. A replica keeps its files when it changes shards."""
    if not position.slots:
        return True
    start = shard.primary.loaded
    loaded = start.position if start is not None else None
    # A shard may have got the slots of these files since its primary has started.
    if loaded is not None and loaded.slots:
        return bool(position.slots & loaded.slots)
    # A new shard has got some slots of other shards, with their keys. The successor of a lost primary has most of them.
    return 2 * len(position.slots & shard.slots) > len(position.slots)


def _set_of(member: Member, path: str) -> KeptSet:
    return KeptSet(member.name, path.rpartition("/")[2])


def _hint(sets: Iterable[KeptSet]) -> str:
    sources = " --from ".join(shlex.quote(str(kept)) for kept in sets)
    return (
        "the files stay until you import them or delete their directory, or until the disk fills up. "
        "To add the missing keys, also those that clients have deleted since, and overwrite none:  "
        f"shardwright import {ENVIRONMENT} --from {sources}"
    )


def report_files_aside(session: Session, verdicts: dict[KeptSet, Verdict], *, marks: bool) -> tuple[Finding, ...]:
    """The findings about files aside that the run does not have yet.

    `verdicts` are those of an earlier survey, and get the new ones. With `marks`, they are stored with the files.
    """
    if session.environment.spec.mode is Mode.STANDALONE:
        return ()
    disks = look_at_disks(session, [host.name for host in session.environment.spec.hosts])
    if not any(disk.aside or disk.replaced for disk in disks.values()):
        return ()
    with session.context() as context:
        shards = session.environment.mode.survey(context, lambda _: disks, time.time())
    findings = [*judge_files(shards, verdicts), *_uncompared_files(shards, verdicts)]
    if marks and session.installed is not None:
        for words, seats in _marks_due(shards, verdicts).items():
            with suppress(ShardwrightError):  # then the files stay, and the next run judges them again
                session.site.mark_disks(seats, DiskVerb.REPORTED, words)
    known = {finding.message for finding in session.found}
    return tuple(finding for finding in findings if finding.message not in known)


def _marks_due(shards: Iterable[ShardSurvey], verdicts: Mapping[KeptSet, Verdict]) -> dict[tuple[str, ...], list[Seat]]:
    """The members with a set that lacks the mark of its verdict, by the arguments of `DiskVerb.REPORTED`."""
    due: dict[tuple[str, ...], list[Seat]] = {}
    for shard in shards:
        for member in shard.members:
            marked = {Verdict.OLDER: member.reported, Verdict.NEWER: member.newer}
            words = []
            for path in member.aside:
                kept = _set_of(member, path)
                if kept in verdicts and path not in marked[verdicts[kept]]:
                    words.append(f"{verdicts[kept]}:{kept.time}")
            if words and member.seat is not None:
                due.setdefault(tuple(words), []).append(member.seat)
    return due


def look_at_disks(session: Session, hosts: Collection[str]) -> Mapping[Seat, Disk]:
    """The disks as far as they can be read, without a check of their files. Without a site, only those of `hosts`."""
    if session.installed is not None:
        return session.site.disks(())
    if not hosts or not session.environment.spec.server_hosts:
        return {}
    from shardwright.app.hosts.disks import look_over_ssh  # most runs don't need its imports

    return look_over_ssh(session.environment, hosts)


def _uncompared_files(shards: Iterable[ShardSurvey], verdicts: Collection[KeptSet]) -> Iterator[Finding]:
    """Name each set without a verdict. A rewrite hides its age, and a failover or a second start what has replaced it."""
    for shard in shards:
        for member in shard.members:
            for path, position in member.aside.items():
                kept = _set_of(member, path)
                if kept not in verdicts and path not in member.reported and not _was_loaded(position, shard.primary):
                    text = f"{member.name} keeps earlier files in {path}; if writes are missing, look for them there"
                    yield Finding("shard-data", Severity.INFO, member.name, text, _hint([kept]))


def _was_loaded(position: Position, primary: Member) -> bool:
    """Whether the primary has started with files that end at the same moment."""
    loaded = primary.loaded.position if primary.loaded is not None else None
    if loaded is None:
        return False
    # A rewrite or `cp` can give different data the same time.
    if loaded.is_upper_bound and (loaded.base_size, loaded.tail) != (position.base_size, position.tail):
        return False
    return abs(loaded.written - position.written) <= SAME_WRITES
