"""Reads what the directory of scheduled backups says about a recovery, and records drills there.

A drill's result is stored with the backups, not only in the ledger: `verify` often runs with another reports directory.
"""

from __future__ import annotations

import fcntl
import json
import os
import re
import secrets
import threading
import time
from collections.abc import Iterator
from concurrent.futures import Future
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace
from datetime import datetime
from pathlib import Path

from shardwright.backups import recovery
from shardwright.backups.control.backup_directory import list_sets, writing
from shardwright.backups.recovery import DrillRecord, RecoveryState
from shardwright.errors import ApplyError, ObservationError, ShardwrightError
from shardwright.model.backup import BackupSet
from shardwright.model.report import Finding, Report, Severity
from shardwright.report.files import write_atomically
from shardwright.spec.backup_schedule import BackupSchedule
from shardwright.spec.model import ClusterSpec

SECONDS = 20.0
"""Limit for reading the directory. On a hard NFS mount, a read waits as long as the file server is down."""


def recovery_findings(cluster: str, schedule: BackupSchedule) -> tuple[Finding, ...]:
    """Return the findings of `verify` about backups and drills. A directory that can't be read is a warning."""
    try:
        return recovery.findings(observe(cluster, Path(schedule.directory)), schedule, time.time())
    except ObservationError as error:
        hint = "make the first backup; or verify on a machine that has this directory, as the user who backs up"
        return (Finding(error.code, Severity.WARNING, cluster, f"backups were not checked: {error.message}", hint),)


def observe(cluster: str, directory: Path, seconds: float = SECONDS) -> RecoveryState:
    """Read the newest backup and the last drill of a cluster. Reads manifests, but no snapshots.

    Raises:
        ObservationError: ``backups-unreadable``, also if there is no answer within `seconds`.
    """
    result: Future[RecoveryState] = Future()

    def read() -> None:
        try:
            sets = [(_began(s), s.name) for _, s in list_sets(directory) if s is not None and s.cluster == cluster]
            point, name = max(sets, default=(0, ""))
            drill = _read_drill(cluster, directory)
            if not drill.failure and _killed_drills(cluster, directory):
                drill = replace(drill, failure="it was killed, perhaps for lack of memory, or its machine went down")
            result.set_result(RecoveryState(cluster, name, point, drill))
        except Exception as error:  # raised again by the caller's thread
            result.set_exception(error)

    threading.Thread(target=read, daemon=True).start()
    try:
        return result.result(seconds)
    except TimeoutError:
        text, hint = f"{directory} gave no answer within {seconds:.0f} s", f"see its server: findmnt -T {directory}"
        raise ObservationError("backups-unreadable", text, hint=hint) from None


def _began(backup: BackupSet) -> float:
    """The start of the run, from the backup's name. `made` is its end: the first shard's snapshot is older."""
    named = re.search(r"\d{8}T\d{6}Z", backup.name)
    return datetime.fromisoformat(named[0] if named else backup.made).timestamp()


def _read_drill(cluster: str, directory: Path) -> DrillRecord:
    path = directory / f"{cluster}.drill.json"
    try:
        found = json.loads(path.read_text("utf-8"))
        return DrillRecord(float(found["ended"]), float(found["seconds"]), int(found["keys"]), str(found["failure"]))
    except FileNotFoundError:
        return DrillRecord()
    except (OSError, ValueError, TypeError, KeyError) as error:
        return DrillRecord(failure=f"its record {path} can't be read ({error})")


def _killed_drills(cluster: str, directory: Path) -> list[Path]:
    """The files of `_running` whose process is gone."""
    found = []
    for path in directory.glob(f".{cluster}.drill-*"):
        with suppress(OSError), path.open("rb") as file:
            fcntl.lockf(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
            found += [path] if file.read(1) else []
    return found


@contextmanager
def _running(cluster: str, directory: Path) -> Iterator[None]:
    """Lock and fill a marker file, and empty it afterwards. A drill that is killed leaves it with content, unlocked."""
    killed, path = _killed_drills(cluster, directory), directory / f".{cluster}.drill-{secrets.token_hex(4)}"
    with writing(directory):
        file = path.open("xb", buffering=0)
    try:
        with writing(directory):
            path.chmod(0o644)
            fcntl.lockf(file, fcntl.LOCK_EX)  # readers hold it only for one read
            file.write(b"running\n")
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
def recorded_drill(spec: ClusterSpec, place: Path) -> Iterator[Measured]:
    """Record how the drill in this context ends, if `place` is the directory of the scheduled backups.

    Raises:
        ApplyError: ``backup-not-written``.
    """
    measured = Measured()
    if spec.backup is None or not place.is_dir() or place.resolve() != Path(spec.backup.directory).resolve():
        yield measured
        return
    last = _read_drill(spec.name, place)
    try:
        with _running(spec.name, place):
            yield measured
    except BaseException as error:
        why = f"{error.message} [{error.code}]" if isinstance(error, ShardwrightError) else f"it ended with {error!r}"
        with suppress(ApplyError):  # the drill's own error matters more
            _write_drill(spec.name, place, replace(last, failure=why))
        raise
    assert measured.report is not None
    faults = [finding.message for finding in measured.report.findings if finding.severity is Severity.ERROR]
    good = DrillRecord(int(time.time()), round(measured.seconds, 3), measured.keys)
    _write_drill(spec.name, place, replace(last, failure=faults[0]) if faults else good)


def _write_drill(cluster: str, directory: Path, drill: DrillRecord) -> None:
    fields = {"ended": drill.ended, "seconds": drill.seconds, "keys": drill.keys, "failure": drill.failure}
    with writing(directory):
        write_atomically(directory / f"{cluster}.drill.json", json.dumps(fields) + "\n")
