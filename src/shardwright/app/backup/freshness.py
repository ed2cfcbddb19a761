"""Reads the age of the last backup and drill from the place of scheduled backups, and records drills there.

A drill's result is stored with the backups, not only in the ledger: `verify` often runs with another reports directory.
"""

from __future__ import annotations

import fcntl
import json
import os
import re
import secrets
import time
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext, suppress
from dataclasses import dataclass, replace
from datetime import datetime
from pathlib import Path

from shardwright.backups import freshness
from shardwright.backups.control.backup_directory import writing
from shardwright.backups.control.remote_stores import remote_store
from shardwright.backups.control.store import Store, newest_set, open_store, read_within
from shardwright.backups.freshness import DrillRecord, Freshness
from shardwright.backups.manifest import owner_fields, read_owner
from shardwright.backups.ownership import likely_own
from shardwright.errors import ObservationError, PlanError, ShardwrightError
from shardwright.model.backup import BackupSet
from shardwright.model.backup_owner import Owner
from shardwright.model.backup_place import Place, Remote
from shardwright.model.input_limits import RECORD_BYTES
from shardwright.model.report import Finding, Report, Severity
from shardwright.model.stored_json import Stored, seconds_at
from shardwright.report.output import json_text
from shardwright.spec.model import ClusterSpec
from shardwright.spec.model.backup_schedule import BackupSchedule
from shardwright.whole_files import PUBLIC, write_whole

SECONDS = 20.0
"""Limit for reading the directory. On a hard NFS mount, a read waits as long as the file server is down."""


def freshness_findings(owner: Owner, schedule: BackupSchedule, place: Place) -> tuple[Finding, ...]:
    """Return the findings of `verify` about the backups and drills in `place`. A place that can't be read is a warning."""
    try:
        return freshness.findings(observe(owner, place), schedule, time.time())
    except (ObservationError, PlanError) as error:
        hint = "make the first backup; or verify on a machine that has this directory, as the user who backs up"
        text = f"backups were not checked: {error.message}"
        return (Finding(error.code, Severity.WARNING, owner.cluster, text, hint),)


def observe(owner: Owner, directory: Place, seconds: float = SECONDS) -> Freshness:
    """Read the newest backup and the last drill of a deployment. Reads manifests, but no snapshots.

    Raises:
        ObservationError: ``backups-unreadable``, also if there is no answer within `seconds`.
        PlanError: ``backup-program-missing``.
    """

    def read(store: Store) -> Freshness:
        newest, _ = newest_set(likely_own(store.newest_first(owner.cluster), owner), owner.cluster)
        point, name = (_began(newest.backup), newest.backup.name) if newest and newest.backup else (0, "")
        drill = _read_drill(owner, store)
        if not drill.failure and isinstance(directory, Path) and _killed_drills(owner, directory):
            drill = replace(drill, failure="it was killed, perhaps for lack of memory, or its machine went down")
        return Freshness(owner.cluster, name, point, drill)

    return read_within(directory, seconds, read)


def _began(backup: BackupSet) -> float:
    """The start of the run, from the backup's name. `made` is its end: the first shard's snapshot is older."""
    named = re.search(r"\d{8}T\d{6}Z", backup.name)
    began = seconds_at(named[0]) if named else None
    return began or datetime.fromisoformat(backup.made).timestamp()


def _read_drill(owner: Owner, store: Store) -> DrillRecord:
    try:
        drills = _read_drills(owner.cluster, store)
    except (OSError, ValueError) as error:
        return DrillRecord(failure=f"its record {owner.cluster}.drill.json can't be read ({error})")
    for whose, drill in drills:
        if whose is None or owner.matches(whose):
            return drill
    return DrillRecord()


def _read_drills(cluster: str, store: Store) -> list[tuple[Owner | None, DrillRecord]]:
    """The last drill of each deployment with this name, the latest first. Version 0.4 has one, without an owner."""
    try:
        latest = Stored.parse(store.read_record(f"{cluster}.drill.json"))
    except FileNotFoundError:
        return []
    drills = []
    for found in (latest, *latest.get("others", [])):
        drills.append((read_owner(cluster, found.get("deployment", None)), DrillRecord.read(found)))
    return drills


def _killed_drills(owner: Owner, directory: Path) -> list[Path]:
    """The files of `_running` whose process is gone."""
    found = []
    for path in directory.glob(f".{owner.cluster}.drill-*"):
        with suppress(OSError), path.open("rb") as file:
            fcntl.lockf(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
            if _is_marker_of(owner, file.read(RECORD_BYTES)):
                found.append(path)
    return found


def _is_marker_of(owner: Owner, content: bytes) -> bool:
    try:
        whose = read_owner(owner.cluster, Stored.parse(content))
    except ValueError:  # its drill has ended, or is one of version 0.4
        return bool(content)
    return whose is None or owner.matches(whose)


@contextmanager
def _running(owner: Owner, directory: Path) -> Iterator[None]:
    """Lock and fill a marker file, and empty it afterwards. A drill that is killed leaves it with content, unlocked."""
    killed, path = _killed_drills(owner, directory), directory / f".{owner.cluster}.drill-{secrets.token_hex(4)}"
    with writing(directory):
        file = path.open("xb", buffering=0)
    try:
        with writing(directory):
            path.chmod(0o644)
            fcntl.lockf(file, fcntl.LOCK_EX)  # readers hold it only for one read
            file.write(json.dumps(owner_fields(owner)).encode())
            os.fsync(file.fileno())
        yield
    finally:
        with suppress(OSError), file:
            file.truncate(0)
            path.unlink()
    with writing(directory):
        for old in killed:
            old.unlink(missing_ok=True)


@dataclass
class Measured:
    """What a running drill has found: the seconds and keys of its restore, and the report of its verification."""

    seconds: float = 0
    keys: int = 0
    report: Report | None = None


@contextmanager
def recorded_drill(spec: ClusterSpec, owner: Owner, place: Place) -> Iterator[Measured]:
    """Record how the drill in this context ends, if `place` is where the scheduled backups are.

    Only a directory also shows that a drill was killed.

    Raises:
        ShardwrightError: ``backup-not-written``, or the errors of a `Store`.
    """
    measured = Measured()
    if spec.backup is None or not _is_same(place, spec.backup.place):
        yield measured
        return
    last = _read_drill(owner, open_store(place))
    try:
        with _running(owner, place) if isinstance(place, Path) else nullcontext():
            yield measured
    except BaseException as error:
        why = f"{error.message} [{error.code}]" if isinstance(error, ShardwrightError) else f"it ended with {error!r}"
        with suppress(ShardwrightError):  # the drill's own error matters more
            _write_drill(owner, place, replace(last, failure=why))
        raise
    assert measured.report is not None
    faults = [finding.message for finding in measured.report.findings if finding.severity is Severity.ERROR]
    good = DrillRecord(int(time.time()), round(measured.seconds, 3), measured.keys)
    _write_drill(owner, place, replace(last, failure=faults[0]) if faults else good)


def _is_same(place: Place, scheduled: Place) -> bool:
    if isinstance(place, Path) and isinstance(scheduled, Path):
        return os.path.isdir(place) and place.resolve() == scheduled.resolve()
    return isinstance(place, Remote) and place / "." == scheduled / "."  # with a slash at the end, or without


def _drill_fields(owner: Owner, drill: DrillRecord) -> dict[str, object]:
    fields = {"ended": drill.ended, "seconds": drill.seconds, "keys": drill.keys, "failure": drill.failure}
    return {**fields, "deployment": owner_fields(owner)}


def _write_drill(owner: Owner, place: Place, drill: DrillRecord) -> None:
    others = []
    with suppress(OSError, ValueError):  # a damaged record is replaced
        for whose, other in _read_drills(owner.cluster, open_store(place)):
            if whose is not None and not owner.matches(whose):
                others.append(_drill_fields(whose, other))
    fields = {**_drill_fields(owner, drill), "others": others}
    name, text = f"{owner.cluster}.drill.json", json_text(fields) + "\n"
    if isinstance(place, Remote):
        remote_store(place).write_record(name, text.encode())
        return
    with writing(place):
        write_whole(place / name, text, PUBLIC)
