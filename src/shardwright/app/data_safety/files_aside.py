"""Reports the data files that servers keep aside. They expire only after a run has done that, and marked them.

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
from shardwright.members.replication.recovery import was_missed
from shardwright.members.replication.survey import Member, ShardSurvey
from shardwright.model.disk import Disk, Position
from shardwright.model.kept_set import KeptSet
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.report import Finding, Severity
from shardwright.model.seat import Seat
from shardwright.platforms.hosts.platform import HostsPlatform
from shardwright.platforms.survey_script import DiskVerb
from shardwright.spec.model import Mode


def newer_files(shards: Iterable[ShardSurvey]) -> Iterator[Finding]:
    """A warning for each set of files with writes that the primary has started without, or was promoted without."""
    texts: dict[KeptSet, str] = {}
    for shard in shards:
        for member in shard.replicas:
            for path, position in member.aside.items():
                if was_missed(position, shard.primary.loaded):
                    texts[_set_of(member, path)] = (
                        f"{shard.primary.name} has started from a stale disk. {member.name} keeps newer files in {path}"
                    )
        for member in shard.members:
            for path in sorted(member.replaced):
                texts[_set_of(member, path)] = (
                    f"{member.name} was replaced as a primary while it was cut off. It keeps its last writes in {path}"
                )
    for kept, text in texts.items():
        yield Finding("newer-files-aside", Severity.WARNING, kept.server, text, _hint(texts))


def _set_of(member: Member, path: str) -> KeptSet:
    return KeptSet(member.name, path.rpartition("/")[2])


def _hint(sets: Iterable[KeptSet]) -> str:
    sources = " --from ".join(shlex.quote(str(kept)) for kept in sets)
    return (
        f"shardwright import {ENVIRONMENT} --from {sources}  adds the missing keys, also those that clients have deleted "
        "since, and keeps all others. The guard deletes the files 3 days after a deploy reports them, "
        "or when the disk fills up"
    )


def may_keep_files(session: Session) -> bool:
    """Whether the last look at the hosts or pods gives a reason to read their disks."""
    if isinstance(session.platform, HostsPlatform):
        return any(host.keeps_aside for host in session.platform.told())
    return session.installed is not None and session.site.needs_survey()


def report_files_aside(session: Session, *, marks: bool) -> tuple[Finding, ...]:
    """The findings about files aside that the run does not have yet. With `marks`, the files may expire afterwards."""
    if session.environment.spec.mode is Mode.STANDALONE:
        return ()
    disks = look_at_disks(session, [host.name for host in session.environment.spec.hosts])
    if not any(disk.aside for disk in disks.values()):
        return ()
    with session.context() as context:
        shards = session.environment.mode.survey(context, lambda _: disks, time.time())
    findings = [*newer_files(shards), *_uncompared_files(shards)]
    members = [member for shard in shards if shard.primary.answers for member in shard.members]
    unmarked = [member.seat for member in members if member.seat and member.aside.keys() - member.reported]
    if marks and unmarked and session.installed is not None:
        with suppress(ShardwrightError):  # then the files stay, and the next run reports them again
            session.site.mark_disks(unmarked, DiskVerb.REPORTED)
    known = {finding.message for finding in session.found}
    return tuple(finding for finding in findings if finding.message not in known)


def look_at_disks(session: Session, hosts: Collection[str]) -> Mapping[Seat, Disk]:
    """The disks as far as they can be read, without a check of their files. Without a site, only those of `hosts`."""
    if session.installed is not None:
        return session.site.disks(())
    if session.environment.spec.kubernetes is not None or not hosts:
        return {}
    from shardwright.app.hosts.disks import look_over_ssh  # most runs don't need its imports

    return look_over_ssh(session.environment, hosts)


def _uncompared_files(shards: Iterable[ShardSurvey]) -> Iterator[Finding]:
    """Name each new set that may be newer. After a failover or a second start, nothing shows what has replaced it."""
    for shard in shards:
        for member in shard.members:
            for path, position in member.aside.items():
                is_known = member is not shard.primary and was_missed(position, shard.primary.loaded)
                if not (is_known or path in member.reported | member.replaced or _was_loaded(position, shard.primary)):
                    text = f"{member.name} keeps earlier files in {path}; if writes are missing, look for them there"
                    yield Finding("shard-data", Severity.INFO, member.name, text, _hint([_set_of(member, path)]))


def _was_loaded(position: Position, primary: Member) -> bool:
    """Whether the primary has started with files that end at the same moment."""
    loaded = primary.loaded.position if primary.loaded is not None else None
    return loaded is not None and abs(loaded.written - position.written) <= SAME_WRITES
