"""Asks for ``starts-empty`` before a run starts a shard without the keys that a backup or the last deploy has counted.

Once clients write to the empty shard, no restore can simply replace it. So the question comes before the start, and
never for a shard that serves already. Data files count as data even without keys: clients may have deleted them.
"""

from __future__ import annotations

import json
from collections.abc import Sequence

from shardwright.app.backup_places import was_deleted
from shardwright.app.data_safety.missing_keys import newest_record
from shardwright.app.data_safety.recovery import survey
from shardwright.app.data_safety.restore_hints import hints_of
from shardwright.app.session import Session
from shardwright.app.site import KeepsDisks
from shardwright.errors import ObservationError, PlanError, choices
from shardwright.members.replication.recovery import Recovery
from shardwright.members.replication.survey import ShardSurvey
from shardwright.model.consent import missing_consent
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.option_words import DEPLOY_LINE, ENVIRONMENT
from shardwright.model.plan import Hazard
from shardwright.model.run import Command
from shardwright.model.servers import staying_servers
from shardwright.model.slots import ALL_SLOTS, SlotSet
from shardwright.model.wording import count
from shardwright.spec.model import Mode

WITHOUT_DATA = "they have no data, only the role in a shard that is lost"
"""Why a restore moves the files of a server aside."""
_CONSENTS = (HazardKind.STARTS_EMPTY, HazardKind.LOSES_SHARD)


def refuse_empty_start(session: Session, recoveries: Sequence[Recovery]) -> None:
    """Changes nothing. `recoveries` are those of the run's survey. A disk that is not mounted yet is not empty.

    Raises:
        PlanError: ``hazard-not-allowed``.
    """
    if not _may_ask(session):
        return
    if recoveries:
        slots = SlotSet()
        for shard in (*shards_without_files(recoveries), *_held_shards(recoveries)):
            slots |= shard.slots if session.environment.spec.mode.sharded else ALL_SLOTS
    else:
        slots = ALL_SLOTS if _is_unformed(session) else SlotSet()
    if not slots:
        return
    if not (evidence := _known_keys(session, slots)):
        _warn_of_unread_backups(session)
        return
    name = session.environment.spec.name
    place = name if slots == ALL_SLOTS else f"the slots {slots}"
    text = f"{place} would start without keys: no server has data files, but {evidence}"
    refusal = missing_consent((Hazard(HazardKind.STARTS_EMPTY, name, text, slots),), (), "the start")
    assert refusal is not None
    consent = f"--data allow={HazardKind.STARTS_EMPTY}"
    if session.request.command is Command.START:
        consent = f" {DEPLOY_LINE} --allow starts-empty"
    if isinstance(session.site, KeepsDisks):
        elsewhere = "if the data is on a disk that is not mounted, mount it"
    else:
        elsewhere = "if old volumes have the data, bind them to the claims of the pods"
    hint = choices(
        f"{elsewhere}, and run the same command again",
        _restore(session, slots, is_formed=bool(recoveries)),
        *_standing_order(session),
        destroys=f"start without these keys: {consent}",
    )
    raise refusal.amended(hint=hint)


def _warn_of_unread_backups(session: Session) -> None:
    """A destination that can't be read blocks nothing, but it may have backups."""
    schedule = session.environment.spec.backup
    # In a pod of the reconciler, only the jobs of the backups have the destination and its login.
    if schedule is None or not isinstance(session.site, KeepsDisks):
        return
    from shardwright.app.backup.host_place import reachable  # most runs don't need these imports
    from shardwright.app.backup.last_with_data import seconds_for
    from shardwright.backups.control.store import read_within

    try:
        place = reachable(schedule.place, session.environment, session.platform)
        read_within(place, seconds_for(place), lambda store: store.is_missing() or next(store.newest_first(), None))
    except (ObservationError, PlanError) as error:
        session.warn(f"servers start without keys, although there may be a backup: {error.message} [{error.code}]")


def note_unseen_mounts(session: Session) -> None:
    """For a preview: say what the run may ask once it has mounted the data."""
    site = session.installed
    if session.environment.spec.restore_from is not None:  # the standing order has its own words
        return
    if not isinstance(site, KeepsDisks) or not site.awaits_mounts() or not _may_ask(session):
        return
    if evidence := _known_keys(session, ALL_SLOTS):
        session.notes.append(
            f"The storage is not mounted yet, and {evidence}. "
            f"If a shard has no data files there, the deploy asks for {HazardKind.STARTS_EMPTY}."
        )


def shards_without_files(recoveries: Sequence[Recovery]) -> list[ShardSurvey]:
    """The shards whose primary would start empty under its old identity. Without that, a plan asks for ``loses-shard``."""
    shards = []
    for recovery in recoveries:
        shard = recovery.shard
        if not (_may_have_keys(shard) or shard.primary.running or shard.orphaned):
            shards.append(shard)
    return shards


def _held_shards(recoveries: Sequence[Recovery]) -> list[ShardSurvey]:
    """The shards whose members have started by themselves without data, as pods do. They serve only after a deploy."""
    shards = []
    for recovery in recoveries:
        shard = recovery.shard
        # A server that answers has a position, unless its guard holds it.
        if shard.primary.answers and not shard.orphaned and not _may_have_keys(shard):
            shards.append(shard)
    return shards


def _may_have_keys(shard: ShardSurvey) -> bool:
    return any(member.position or member.damage or member.unknown for member in shard.members)


def _may_ask(session: Session) -> bool:
    """Servers that save nothing start empty each time."""
    persistence = session.environment.spec.persistence
    is_allowed = any(consent in session.request.allow for consent in _CONSENTS)
    # `start` takes no consents, and no deploy starts pods that were stopped. So a question would keep them down.
    if session.request.command is Command.START and not isinstance(session.installed, KeepsDisks):
        return False
    return session.installed is not None and persistence.uses_disk and not is_allowed


def _is_unformed(session: Session) -> bool:
    """Whether no server belongs to a shard, and all disks are known to have no keys."""
    site, environment = session.site, session.environment
    found, _ = site.data()
    if found:
        # A run on some of the hosts, or a killed one, leaves servers that have started but never served.
        was_proved = newest_record(session) is not None and not site.needs_survey()
        if was_proved or environment.spec.mode is Mode.STANDALONE:
            return False
        if not _known_keys(session, ALL_SLOTS) or survey(session):
            return False
    disks = site.disks(())
    for seat in staying_servers(environment.servers):
        disk = disks.get(seat)
        if disk is None or disk.unknown or (disk.position is not None and not disk.position.blank):
            return False
    return True


def _known_keys(session: Session, slots: SlotSet) -> str:
    """What shows that these slots had keys, in words; empty if nothing does."""
    backup = hints_of(session).backup(slots)
    if backup is not None and not was_deleted(session.environment, session.request.reports, backup.made):
        return f"the backup of {backup.made} has {count(backup.keys, 'key')}"
    if session.request.command is Command.START:  # like a boot, it takes no consents; only a restore is worth a refusal
        return ""
    record = newest_record(session)
    # Keys that an earlier deploy has missed already are no news.
    keys = sum(one.keys for one in record.counts if one.slots & slots and not one.missed) if record else 0
    return f"the last deploy found {count(keys, 'key')}" if keys else ""


def _restore(session: Session, slots: SlotSet, *, is_formed: bool) -> str:
    hints = hints_of(session)
    if slots != ALL_SLOTS:
        return hints.for_lost(slots)
    power = session.site.power()
    has_servers = any(map(power.is_server, power.running()))
    found, _ = session.site.data()
    # A rebuild takes no server that runs, or that has data files.
    if has_servers or (found and not is_formed):
        removal = f"shardwright remove {ENVIRONMENT} --delete-data {session.environment.spec.name}"
        return hints.for_rebuild(first=removal)
    return hints.for_rebuild()


def _standing_order(session: Session) -> tuple[str, ...]:
    """The way out for a job that takes no options. It is one only for hosts without the marks of a deploy."""
    hints = hints_of(session)
    if session.environment.spec.restore_from is not None or not hints.is_new:
        return ()
    found, _ = session.site.data()
    if found or session.site.power().running():
        return ()
    backup = hints.backup(ALL_SLOTS)
    if backup is None:
        return ()
    order = json.dumps(str(backup.place))
    return (
        f"let every deploy to bare hosts restore the newest backup: add  restore: {{from: {order}}}  to cluster.yml",
    )
