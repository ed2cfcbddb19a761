"""Refuses to stop servers that would come back without their data, unless their shard keeps a copy."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from contextlib import closing

from shardwright.app.session import Session
from shardwright.errors import PlanError, ShardwrightError
from shardwright.members.replication.control.last_copies import read_last_copy_hazards
from shardwright.members.replication.control.last_writes import read_copies
from shardwright.members.replication.stop_hazards import CopyState, last_copy_hazards, last_in_memory, removal_hazards
from shardwright.members.settings.server_configuration import persistence_settings
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.plan import Hazard
from shardwright.model.report import Severity
from shardwright.model.seat import Seat
from shardwright.model.start_state import storage_losses
from shardwright.model.wording import listed
from shardwright.server.last_save import ON_EXIT, saves_on_exit


def losses_of(session: Session) -> Mapping[Seat, str]:
    """See `storage_losses`.

    Raises:
        ShardwrightError: the platform can't be asked.
    """
    supervisor = session.platform.supervisor
    return storage_losses(supervisor.started()) if supervisor is not None else {}


def hazards_of_stopping(session: Session, stopping: Collection[Seat], losses: Mapping[Seat, str]) -> list[Hazard]:
    """The hazards of stopping these servers together. Servers that can't be asked do not count as copies."""
    if not losses:
        return []
    try:
        with closing(session.transport()) as transport:
            return read_last_copy_hazards(stopping, session.environment.servers.nodes, losses, transport)
    except ShardwrightError:  # a removal works without certificates
        return list(last_copy_hazards(stopping, {}, losses))


def unsaved_keys(session: Session, running: Collection[Seat], others: Collection[Seat] = ()) -> list[Hazard]:
    """The hazards of a removal that stops these servers, if their keys are only in memory.

    The servers decide, because `cluster.yml` may have changed since the last deploy. It counts only for silent ones.
    `others` are the servers that may stay, because the removal may be limited to some hosts.
    """
    spec = session.environment.spec
    copies = _copies_of(session, running)
    hazards = [*removal_hazards(last_in_memory(running, copies, sharded=spec.mode.sharded))]
    if hazards and others:  # only now is it worth waiting for them
        copies |= _copies_of(session, others)
        hazards = [*removal_hazards(last_in_memory(running, copies, sharded=spec.mode.sharded))]

    silent = sorted(seat for seat in running if seat not in copies)
    settings = {**persistence_settings(spec), ON_EXIT: spec.setting(ON_EXIT, "")}
    if silent and not saves_on_exit(settings, aof=spec.persistence.aof):
        text = (
            f"no answer from {listed(silent)}, and by cluster.yml a server saves nothing when it exits: the removal "
            "deletes the keys that are only in memory there"
        )
        hazards.append(Hazard(HazardKind.RESTART_LOSES_KEYS, spec.name, text))
    return hazards


def _copies_of(session: Session, seats: Collection[Seat]) -> dict[Seat, CopyState]:
    """What these servers hold, as far as they answer."""
    if not seats:
        return {}
    try:
        with closing(session.transport()) as transport:
            return read_copies(seats, transport)[0]
    except ShardwrightError:  # a removal works without certificates
        return {}


def refuse_hidden_keys(session: Session, stopping: Collection[Seat]) -> None:
    """Refuse to stop running servers that would delete keys at their next start, as a restart does.

    Unlike a restart, a stop may be urgent. So a consent allows it, and servers that can't be asked do not prevent it.

    Raises:
        PlanError: ``restart-deletes-keys``.
    """
    if not stopping or HazardKind.RESTART_LOSES_KEYS in session.request.allow:
        return
    try:
        with closing(session.transport()) as transport:
            findings = session.mode.hidden_keys(stopping, transport)
    except ShardwrightError as error:  # a removal works without certificates
        session.warn(f"the servers were not checked for hidden keys: {error.message} [keys-uncounted]")
        return
    for finding in findings:
        if finding.severity is Severity.ERROR:
            hint = f"{finding.hint}. To give them up, add --data allow=restart-loses-keys"
            raise PlanError("restart-deletes-keys", f"no server is stopped: {finding.message}", hint=hint)
    for finding in findings:
        session.warn(f"{finding.message} [{finding.code}]")


def refuse_drill(session: Session, targets: Collection[Seat]) -> None:
    """Refuse a drill that would end the last copy of a shard. No consent allows that.

    Raises:
        PlanError: ``restart-loses-keys``.
    """
    for hazard in hazards_of_stopping(session, targets, losses_of(session)):
        raise PlanError(hazard.code, hazard.message, hint="repair its storage first, or choose another target")
