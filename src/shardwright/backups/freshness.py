"""How much a restore would lose, and how long it would take: as findings of `verify`, and as metrics. Pure.

A schedule that has no result yet is a warning, because every new cluster begins that way. One that has stopped working
is an error.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from datetime import UTC, datetime

from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.report import Finding, Severity
from shardwright.model.stored_json import Stored
from shardwright.model.wording import count, duration
from shardwright.spec.model.backup_schedule import BackupSchedule, Period


@dataclass(frozen=True, slots=True)
class DrillRecord:
    """The last good drill of a cluster, and the failure of a later one.

    Attributes:
        ended: in seconds since 1970; 0 if no drill has succeeded.
        seconds: how long it took to form a cluster and restore the backup.
        keys: how many keys it restored.
        failure: why the latest drill failed; empty if it succeeded.
    """

    ended: float = 0
    seconds: float = 0
    keys: int = 0
    failure: str = ""

    @classmethod
    def read(cls, fields: Stored) -> DrillRecord:
        """Read the stored form. Raises `ValueError`."""
        return cls(fields["ended"].seconds, fields["seconds"].seconds, fields["keys"].count, fields["failure"].text)


@dataclass(frozen=True, slots=True)
class Freshness:
    """What a directory of backups holds for one cluster.

    Attributes:
        cluster: the cluster's name.
        backup: name of the newest complete backup; empty if there is none.
        point: when that backup began, in seconds since 1970; 0 if there is none.
        drill: see `DrillRecord`.
    """

    cluster: str
    backup: str
    point: float
    drill: DrillRecord


def findings(state: Freshness, schedule: BackupSchedule, now: float) -> tuple[Finding, ...]:
    """Return the recovery point and time, and what is too old for the schedule. `now` is in seconds since 1970."""
    return (*_backup(state, schedule, now), *_drill(state, schedule, now))


def _backup(state: Freshness, schedule: BackupSchedule, now: float) -> Iterator[Finding]:
    name, age = state.cluster, now - state.point
    hint = f"see the log of the scheduled job; to back up now: shardwright backup create {ENVIRONMENT}"
    if not state.backup:
        text = f"{schedule.place} has no complete backup of {name}; wanted {schedule.period} ones"
        yield Finding("backup-missing", Severity.WARNING, name, text, hint)
        return
    text = f"a restore of {state.backup} would lose writes since {_time(state.point)} ({age_text(age)})"
    yield Finding("recovery-point", Severity.INFO, name, text)
    if age > schedule.period.max_age:
        yield Finding("backup-too-old", Severity.ERROR, name, too_old("newest backup", age, schedule.period), hint)


def _drill(state: Freshness, schedule: BackupSchedule, now: float) -> Iterator[Finding]:
    name, drill, age = state.cluster, state.drill, now - state.drill.ended
    if drill.failure:
        hint = (
            f"fix the cause; if it is the backup, make a new one: shardwright backup create {ENVIRONMENT}  "
            f"Then: shardwright backup drill {ENVIRONMENT}"
        )
        yield Finding("backup-drill-failed", Severity.ERROR, name, f"the latest drill failed: {drill.failure}", hint)
    hint = f"see the log of the scheduled job; to test a backup now: shardwright backup drill {ENVIRONMENT}"
    if not drill.ended:
        text = f"no drill has restored a backup of {name}, so the recovery time is unknown"
        yield Finding("backup-drill-missing", Severity.WARNING, name, text, hint)
        return
    text = f"the drill of {_time(drill.ended)} restored {count(drill.keys, 'key')} in {duration(drill.seconds)}"
    yield Finding("recovery-time", Severity.INFO, name, text)
    if age > schedule.drill.max_age:
        text = too_old("last good drill", age, schedule.drill)
        yield Finding("backup-drill-too-old", Severity.ERROR, name, text, hint)


def too_old(what: str, age: float, period: Period) -> str:
    """Say that `what` is overdue. `age` is in seconds."""
    return f"the {what} is {age_text(age)} old; wanted {period} ones, at most {age_text(period.max_age)} old"


def age_text(seconds: float) -> str:
    """Return an age in words, to the minute."""
    hours, minutes = divmod(max(0, int(seconds)) // 60, 60)
    return f"{hours // 24} days {hours % 24} h" if hours >= 48 else f"{hours} h {minutes} min"


def _time(seconds: float) -> str:
    return f"{datetime.fromtimestamp(seconds, UTC):%Y-%m-%dT%H:%M:%SZ}"


def metrics(state: Freshness, schedule: BackupSchedule) -> str:
    """Return gauges in the text format of Prometheus.

    They are points in time, not ages: an age in a file would stop growing when the job stops running.
    """
    gauges = (
        ("last_success_timestamp_seconds", "Start of the newest complete backup; 0 if there is none.", state.point),
        ("max_age_seconds", "Age at which a backup is too old.", schedule.period.max_age),
        ("drill_last_success_timestamp_seconds", "End of the last good drill; 0 if there is none.", state.drill.ended),
        ("drill_max_age_seconds", "Age at which a drill is too old.", schedule.drill.max_age),
        ("drill_duration_seconds", "Time that the last good drill took to restore.", state.drill.seconds),
        ("drill_failed", "1 if the latest drill failed.", int(bool(state.drill.failure))),
    )
    lines = []
    for suffix, meaning, value in gauges:
        name = f"shardwright_backup_{suffix}"
        lines += [f"# HELP {name} {meaning}", f"# TYPE {name} gauge", f'{name}{{cluster="{state.cluster}"}} {value}']
    return "\n".join(lines) + "\n"
