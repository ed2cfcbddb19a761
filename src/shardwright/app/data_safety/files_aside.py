"""Reports the data files that servers keep aside. They expire only after a run has done that, and marked them.

A set with writes that the shard lacks never gets that mark: a nightly deploy must not decide that they are lost.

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
from shardwright.members.replication.positions import SAME_WRITES
from shardwright.members.replication.recovery import may_have_been_missed, was_missed
from shardwright.members.replication.survey import Member, ShardSurvey
from shardwright.model.disk import Disk, Position
from shardwright.model.kept_set import KeptSet
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.report import Finding, Severity
from shardwright.model.seat import Seat
from shardwright.platforms.hosts.platform import HostsPlatform
from shardwright.platforms.survey_script import DiskVerb
from shardwright.spec.model import Mode

_STAYS = "the files stay until you import them or delete their directory, or until the disk fills up"
_EXPIRES = "the guard deletes the files 3 days after a deploy reports them, or when the disk fills up"


def newer_files(shards: Iterable[ShardSurvey], known: set[KeptSet]) -> tuple[Finding, ...]:
    """A warning for each set of files with writes that the shard lacks, unless it is `known`. Adds these sets there."""
    texts: dict[KeptSet, str] = {}
    for shard in shards:
        for member in shard.members:
            for path, text in _newer_sets(shard, member, known).items():
                texts[_set_of(member, path)] = text
    hint = _hint(texts, _STAYS)
    unknown = [kept for kept in texts if kept not in known]
    known.update(unknown)
    return tuple(Finding("newer-files-aside", Severity.WARNING, kept.server, texts[kept], hint) for kept in unknown)


def _newer_sets(shard: ShardSurvey, member: Member, known: Collection[KeptSet]) -> dict[str, str]:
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
        elif is_comparable and _may_be_newer(member, path, primary):
            texts[path] = (
                f"{member.name} keeps files in {path} that may have writes which {primary.name} lacks. "
                "Their times don't show which copy is newer: a rewrite, a full sync or `cp` changes them, too"
            )
        elif member is primary and _was_loaded(member.aside[path], primary):
            continue  # this copy leads after all
        # The primary has restarted or was replaced since a run has compared them.
        elif path in member.newer or _set_of(member, path) in known:
            texts[path] = f"an earlier primary may have had a stale disk. {member.name} keeps later files in {path}"
    return texts


def _is_of_shard(position: Position, shard: ShardSurvey) -> bool:
    """Whether files may be a copy of what the primary has loaded. A replica keeps its files when it changes shards."""
    start = shard.primary.loaded
    loaded = start.position if start is not None else None
    # A shard may have got the slots of these files since its primary has started.
    slots = loaded.slots if loaded is not None and loaded.slots else shard.slots
    return not position.slots or not slots or bool(position.slots & slots)


def _may_be_newer(member: Member, path: str, primary: Member) -> bool:
    """A set that a run has let expire was compared with an earlier start, which knew more."""
    return path not in member.reported and may_have_been_missed(member.aside[path], primary.loaded)


def _set_of(member: Member, path: str) -> KeptSet:
    return KeptSet(member.name, path.rpartition("/")[2])


def _hint(sets: Iterable[KeptSet], lifetime: str) -> str:
    sources = " --from ".join(shlex.quote(str(kept)) for kept in sets)
    return (
        f"{lifetime}. To add the missing keys, also those that clients have deleted since, and keep all others:  "
        f"shardwright import {ENVIRONMENT} --from {sources}"
    )


def may_keep_files(session: Session) -> bool:
    """Whether the last look at the hosts or pods gives a reason to read their disks."""
    if isinstance(session.platform, HostsPlatform):
        return any(host.keeps_aside for host in session.platform.told())
    return session.installed is not None and session.site.needs_survey()


def report_files_aside(session: Session, *, marks: bool) -> tuple[Finding, ...]:
    """The findings about files aside that the run does not have yet. With `marks`, all but newer files may then expire."""
    if session.environment.spec.mode is Mode.STANDALONE:
        return ()
    disks = look_at_disks(session, [host.name for host in session.environment.spec.hosts])
    if not any(disk.aside for disk in disks.values()):
        return ()
    with session.context() as context:
        shards = session.environment.mode.survey(context, lambda _: disks, time.time())
    findings = [*newer_files(shards, session.newer_sets), *_uncompared_files(shards, session.newer_sets)]
    if marks and session.installed is not None:
        for newer, seats in _marks_due(shards, session.newer_sets).items():
            with suppress(ShardwrightError):  # then the files stay, and the next run reports them again
                session.site.mark_disks(seats, DiskVerb.REPORTED, newer)
    known = {finding.message for finding in session.found}
    return tuple(finding for finding in findings if finding.message not in known)


def _marks_due(shards: Iterable[ShardSurvey], known: Collection[KeptSet]) -> dict[tuple[str, ...], list[Seat]]:
    """The members with a set that lacks its mark, by the names of their newer sets."""
    due: dict[tuple[str, ...], list[Seat]] = {}
    for shard in shards:
        if not shard.primary.answers:
            continue  # nothing was compared
        for member in shard.members:
            newer = _newer_sets(shard, member, known).keys()
            others = member.aside.keys() - newer
            is_marked = others <= member.reported and member.aside.keys() & newer <= member.newer
            if member.seat is not None and not is_marked:
                names = tuple(_set_of(member, path).time for path in newer)
                due.setdefault(names, []).append(member.seat)
    return due


def look_at_disks(session: Session, hosts: Collection[str]) -> Mapping[Seat, Disk]:
    """The disks as far as they can be read, without a check of their files. Without a site, only those of `hosts`."""
    if session.installed is not None:
        return session.site.disks(())
    if not hosts or not session.environment.spec.server_hosts:
        return {}
    from shardwright.app.hosts.disks import look_over_ssh  # most runs don't need its imports

    return look_over_ssh(session.environment, hosts)


def _uncompared_files(shards: Iterable[ShardSurvey], known: Collection[KeptSet]) -> Iterator[Finding]:
    """Name each new set that may be newer. After a failover or a second start, nothing shows what has replaced it."""
    for shard in shards:
        for member in shard.members:
            judged = {*member.reported, *_newer_sets(shard, member, known)}
            for path, position in member.aside.items():
                if path not in judged and not _was_loaded(position, shard.primary):
                    text = f"{member.name} keeps earlier files in {path}; if writes are missing, look for them there"
                    hint = _hint([_set_of(member, path)], _EXPIRES)
                    yield Finding("shard-data", Severity.INFO, member.name, text, hint)


def _was_loaded(position: Position, primary: Member) -> bool:
    """Whether the primary has started with files that end at the same moment."""
    loaded = primary.loaded.position if primary.loaded is not None else None
    return loaded is not None and abs(loaded.written - position.written) <= SAME_WRITES
