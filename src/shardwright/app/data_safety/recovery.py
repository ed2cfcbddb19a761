"""Lets the newest copy of each shard lead, for every verb that starts or promotes servers, on both platforms.

A run surveys the copies before its first change, if any server is down. `modes.replication.recovery` has the rule. Older
and damaged files go aside before any server starts. A guard that would keep the newest copy down is told to start it.
Replicas whose primary is gone are promoted first. All that is done even if the run can't go on: a dead host then fails
the run, but no longer the cluster. `LeaderWatch` fails the proof if another copy leads in the end.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import replace
from functools import reduce
from operator import or_

from shardwright.app.data_safety import split
from shardwright.app.data_safety.files_aside import newer_files
from shardwright.app.data_safety.restore_hints import hints_of
from shardwright.app.session import Session
from shardwright.errors import ObservationError, PlanError, ServersSilent, ShardwrightError
from shardwright.model.consent import asks_for, missing_consent
from shardwright.model.disk import Disk
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.plan import Hazard, Lead, Phase, Plan, Promote, Until
from shardwright.model.progress import reporting
from shardwright.model.report import Finding, Severity
from shardwright.model.seat import Seat
from shardwright.model.slots import ALL_SLOTS
from shardwright.model.wording import count, listed
from shardwright.modes.phase_frame import timed_out
from shardwright.modes.replication.control.disk_cause import LOOK_CLOSER
from shardwright.modes.replication.control.last_writes import await_loaded
from shardwright.modes.replication.control.survey import stopped_servers
from shardwright.modes.replication.recovery import (
    Recovery,
    described,
    given_up,
    recover,
    recover_cache,
    unclear,
)
from shardwright.platforms.survey_script import DiskVerb
from shardwright.spec.model import Mode
from shardwright.waiting import Wait

SHARD_DOWN = frozenset(
    {"slot-owner-missing", "belongs-to-another-cluster", "nodes-disagree", "stray-keys", "primary-unclear"}
)
"""Refusals of a plan that a promotion may end."""

_MEMBER_DOWN = frozenset(
    {"data-dir-missing", "data-dir-unmarked", "data-dir-moved", "mount-failed", "storage-stale", "storage-silent"}
)
"""Errors that keep a member from starting, apart from those of hosts and servers that don't answer."""
_NOT_STARTED = frozenset({"data-damaged", "primary-not-replaced", "shard-silent", "start-late"})
"""Errors of a start that a consent may end."""
START_LIMIT = 60.0
"""Seconds in which a server listens after its guard was told to start it."""


def survey(session: Session, *, disks: bool = True) -> tuple[Recovery, ...]:
    """Look at every copy, and decide what each shard needs. Without `disks`, it asks only the servers."""
    if session.environment.spec.mode is Mode.STANDALONE:
        return ()
    read_disks = session.installed.disks if disks and session.installed is not None else _no_disks
    with session.context() as context:
        shards = session.environment.mode.survey(context, read_disks, time.time())
    rule = recover_cache if session.environment.spec.is_plain_cache else recover
    recoveries = tuple(rule(shard, _chosen(session)) for shard in shards)
    if HazardKind.LOSES_SHARD in session.request.allow:
        recoveries = tuple(map(given_up, recoveries))
    for recovery in recoveries:
        session.keys.outdated(recovery.outdated)
        if not _is_pending(recovery):
            session.keys.leaders.expect(recovery)
        if _may_discard(session):
            session.keys.allow(replace(hazard, slots=recovery.shard.slots or ALL_SLOTS) for hazard in recovery.hazards)
    return recoveries


def survey_if_down(session: Session) -> tuple[Recovery, ...]:
    """Before the first change: survey the copies if a server is down. Empty if none is.

    Raises:
        PlanError: ``primary-unclear``, ``hazard-not-allowed``, ``primaries-several``.
    """
    recoveries = survey(session) if needs_survey(session) else ()
    require_decision(session, recoveries)
    return recoveries


def needs_survey(session: Session) -> bool:
    """Whether a server is down, or the user chooses among copies."""
    is_partly_down = session.installed is not None and session.site.needs_survey()
    return is_partly_down or _chooses_in_cluster(session)


def require_decision(session: Session, recoveries: Sequence[Recovery]) -> None:
    """Refuse to go on after the first survey, if the user has to choose or to consent. For errors, see above."""
    session.found += tuple(newer_files(recovery.shard for recovery in recoveries))
    if _chooses_in_cluster(session) and (refusal := _needless_choice(session, recoveries)):
        raise refusal
    if refusal := _refusal_of(session, [recovery for recovery in recoveries if not _is_pending(recovery)]):
        raise refusal


def _refusal_of(session: Session, recoveries: Sequence[Recovery]) -> PlanError | None:
    """Why the run must not go on. It asks nothing yet about a primary that it may still reach."""
    due = [recovery for recovery in recoveries if not recovery.elects and not _awaits_primary(recovery)]
    if question := unclear(due):
        return question
    # A disk that was not mounted in time may have the newest copy.
    unsure = [one for one in due if _waits_for_ever(one) or any(member.late for member in one.awaited)]
    waits = [hazard for recovery in unsure for hazard in recovery.wait_hazards]
    refusal = missing_consent((*_hazards(due), *waits), session.request.allow, "the recovery")
    if refusal is not None:
        refusal.hint += "".join(_newer_backups(session, due))
    return refusal


def _waits_for_ever(recovery: Recovery) -> bool:
    """Whether the guard of a primary without an append-only file waits for a member that this run won't bring back."""
    primary = recovery.shard.primary
    lacks_writes = primary.position is None or primary.position.from_snapshot
    return bool(primary.waiting) and lacks_writes and any(not one.fenced for one in recovery.awaited)


def _newer_backups(session: Session, recoveries: Sequence[Recovery]) -> Iterator[str]:
    """For a hint: the backups that are newer than the copies which would lead, and how to use them afterwards."""
    for recovery in recoveries:
        position = recovery.leader.position if recovery.leader is not None else None
        if position is not None and (recovery.hazards or recovery.awaited):
            yield hints_of(session).for_stale(recovery.shard.slots or ALL_SLOTS, position.complete)


def promote_first(session: Session, surveyed: Sequence[Recovery]) -> None:
    """Promote the running replicas whose primary will not come back with its data, before hosts are prepared."""
    sharded = session.environment.spec.mode.sharded

    def is_due(recovery: Recovery) -> bool:
        primary = recovery.shard.primary
        # Sentinels replace a primary that starts without data, and the guard does if it has only lost its files.
        gone = sharded and (recovery.shard.orphaned or primary.running)
        return _can_promote(session, recovery) and not recovery.elects and (gone or bool(primary.unknown))

    if any(map(is_due, surveyed)):
        promote(session, [recovery for recovery in survey(session) if is_due(recovery)])


def promote_orphans(session: Session) -> None:
    """Promote the replicas whose primary has come back empty, if all members of their shard answer."""
    if not session.environment.spec.mode.sharded:
        return
    with session.context() as context:
        shards = session.environment.mode.survey(context, _no_disks, time.time())
    known = (shard for shard in shards if shard.orphaned and not any(member.unknown for member in shard.members))
    orphans = [recovery for recovery in map(recover, known) if _answers(recovery)]
    if any(recovery.leader and not recovery.leader.heard for recovery in orphans):
        # Only the disks show how old the copy of a restarted replica is.
        names = {recovery.shard.name for recovery in orphans}
        orphans = [recovery for recovery in survey(session) if recovery.shard.name in names and _answers(recovery)]
    promote(session, [recovery for recovery in orphans if not recovery.hazards])


def set_older_aside(session: Session, surveyed: Sequence[Recovery]) -> None:
    """Right before servers start: move the files aside that could lead in place of the newest copy, and tell its guard.

    Raises:
        ShardwrightError: see `survey_if_down`; or files could not be moved.
    """
    if not with_work_on_disks(surveyed):
        _change_disks(session, surveyed)
        return
    recoveries = survey(session)  # disks were mounted, and guards may have acted
    if refusal := _refusal_of(session, recoveries):
        raise refusal
    _change_disks(session, recoveries)


def _change_disks(session: Session, recoveries: Sequence[Recovery]) -> None:
    """Carry out `aside_phases`."""
    # A restore fills only shards that are lost. With their identities, these servers would serve their slots empty.
    restores = session.request.from_backup is not None
    forsaken = {member.seat for recovery in recoveries for member in recovery.unreadable if restores}
    for phase in aside_phases(session, recoveries):
        with reporting(session.progress, phase.name, count(len(phase.steps), "server")):
            session.steps.extend([phase])
            if leaders := [step.node for step in phase.steps if isinstance(step, Lead)]:
                session.site.mark_disks(_still_down(session, leaders), DiskVerb.LEAD)
                continue
            if older := [step.node for step in phase.steps if step.node not in forsaken]:
                session.site.set_aside(older)
            if lost := [step.node for step in phase.steps if step.node in forsaken]:
                session.site.set_aside(lost, with_identity=True)


def _still_down(session: Session, seats: Collection[Seat]) -> list[Seat]:
    with session.context() as context:
        return [*stopped_servers(seats, context.transport)]


def with_work_on_disks(surveyed: Sequence[Recovery]) -> list[Recovery]:
    """The shards for which `set_older_aside` has to look again. After `promote_first`, the others need nothing."""
    return [recovery for recovery in surveyed if recovery.aside or _is_pending(recovery)]


def still_to_promote(session: Session, surveyed: Sequence[Recovery]) -> list[Recovery]:
    """After a start: the shards whose newest copy neither the guard nor the servers have promoted."""
    if not any(recovery.successor for recovery in surveyed):
        return []
    return [recovery for recovery in survey(session) if _can_promote(session, recovery) and not recovery.elects]


def expected_promotions(session: Session, surveyed: Sequence[Recovery]) -> list[Recovery]:
    """Before a start: the shards whose newest copy is not on their primary, and may take over."""
    return [recovery for recovery in surveyed if recovery.successor and not _lacks_consent(session, recovery)]


def rescue(session: Session, obstacle: ShardwrightError, before_change: Callable[[Session], object] = id) -> bool:
    """After an error: start or promote the newest copies of shards that are down. Returns whether there were any.

    If that takes a consent or a choice, the hint of `obstacle` says so.
    """
    surveyed = _survey_after(session, obstacle)
    recoveries = _rescued(session, obstacle, surveyed)
    keeps_primary = split.keeps_cut_off_primary(session, obstacle, surveyed)
    if recoveries or keeps_primary:
        before_change(session)
        _bring_up(session, obstacle, recoveries)
    if keeps_primary:
        split.note_return(obstacle, split.raise_epochs(session, ()))
    if surveyed and _tells_service(session, obstacle):
        split.tell_service(session, obstacle, is_chosen=bool(recoveries or keeps_primary))
    return bool(recoveries)


def _bring_up(session: Session, obstacle: ShardwrightError, recoveries: Sequence[Recovery]) -> None:
    names = {recovery.shard.name for recovery in recoveries}
    due = recoveries
    if stopped := [recovery for recovery in recoveries if _has_stopped_leader(recovery)]:
        with _noting_failure(obstacle):
            leaders = _start_leaders(session, stopped)
            obstacle.context["started, so that their shards are served"] = listed(leaders)
        if _successors(recoveries):
            due = [recovery for recovery in survey(session) if recovery.shard.name in names]
    if due := [recovery for recovery in due if _can_promote(session, recovery)]:
        outlook = promote(session, due)
        obstacle.context["promoted, so that their shards are served"] = listed(_successors(due))
        split.note_return(obstacle, outlook)
    if stopped:
        # A primary may accept writes only while it has a replica.
        members = [member for recovery in stopped for member in recovery.shard.members if not member.unknown]
        with _noting_failure(obstacle):
            session.site.start_installed([member.seat for member in members if member.seat is not None])


def _start_leaders(session: Session, recoveries: Sequence[Recovery]) -> list[Seat]:
    """Start the newest copy of each of these shards, and wait until it is loaded. Returns their seats."""
    seats = [recovery.leader.seat for recovery in recoveries if recovery.leader and recovery.leader.seat]
    _change_disks(session, recoveries)
    session.site.start_installed(seats)
    with session.context() as context:
        wait = Wait(context.clock, START_LIMIT, 0.2)
        if silent := wait.still_missing(lambda: [*stopped_servers(seats, context.transport)]):
            raise timed_out("start", START_LIMIT, f"no answer from {listed(silent)}", LOOK_CLOSER)
        await_loaded(seats, context)
    return seats


@contextmanager
def _noting_failure(obstacle: ShardwrightError) -> Iterator[None]:
    """One server that does not start must not keep the other shards down."""
    try:
        yield
    except ShardwrightError as error:
        obstacle.context["a start has failed"] = f"{error.message} [{error.code}]"


def _tells_service(session: Session, obstacle: ShardwrightError) -> bool:
    """After `SHARD_DOWN`, the run goes on to its proof instead."""
    return _may_discard(session) and not _in_pods(session) and obstacle.code not in SHARD_DOWN


def _has_stopped_leader(recovery: Recovery) -> bool:
    return recovery.leader is not None and not recovery.leader.running


def preview_recovery(
    session: Session, recoveries: Sequence[Recovery], obstacle: ShardwrightError | None, *, rescues: bool = True
) -> tuple[Plan, ShardwrightError | None]:
    """The steps that `recoveries` call for, and what would stop the run after them.

    `obstacle` is the error of the preview so far. `rescues`: whether the run would call `rescue` after it.
    """
    promoted = expected_promotions(session, recoveries)
    surveyed = _survey_after(session, obstacle) if obstacle is not None and rescues else ()
    keeps_primary = obstacle is not None and split.keeps_cut_off_primary(session, obstacle, surveyed)
    is_chosen = keeps_primary
    if obstacle is not None and (rescued := _rescued(session, obstacle, surveyed)):
        is_chosen = True
        promoted = list(rescued)
        recoveries = recoveries or [recovery for recovery in rescued if _has_stopped_leader(recovery)]
        obstacle = None if obstacle.code in SHARD_DOWN else obstacle
    promotions = split.with_split_phases(
        session,
        [*promotion_phases(promoted)],
        raises_epochs=keeps_primary or any(one.may_be_split for one in promoted if one.successor),
        tells=is_chosen and obstacle is not None and _tells_service(session, obstacle),
    )
    plan = Plan((*aside_phases(session, recoveries), *promotions), _hazards(promoted))
    lost = [_loss(recovery) for recovery in recoveries if recovery.lost and recovery.shard.orphaned]
    if obstacle is None and lost and session.request.from_backup is None:
        obstacle = missing_consent(lost, session.request.allow, "the plan")
    return plan, obstacle


def copy_findings(recoveries: Sequence[Recovery]) -> Iterator[Finding]:
    """For each shard whose primary is down or has no data: where its data is."""
    for recovery in recoveries:
        shard, leader = recovery.shard, recovery.leader
        if leader is shard.primary and leader.running:
            continue
        members = "; ".join(map(described, shard.members))
        if leader is None:
            verdict = "the newest copy is not known" if not recovery.lost else "no member has a copy"
        else:
            verdict = f"the newest {'known ' if recovery.hazards else ''}copy is on {leader.name}"
        yield Finding("shard-data", Severity.INFO, shard.name, f"{shard.name}: {verdict}: {members}")


def _survey_after(session: Session, obstacle: ShardwrightError) -> Sequence[Recovery]:
    """Empty unless the error may mean that a shard is down."""
    if not (obstacle.code in SHARD_DOWN or _is_about_a_member(session, obstacle)):
        return ()
    try:
        return survey(session)
    except ShardwrightError:  # the obstacle says more
        return ()


def _rescued(session: Session, obstacle: ShardwrightError, recoveries: Sequence[Recovery]) -> Sequence[Recovery]:
    """The shards that `rescue` brings up. Adds those that it may not to the hint."""
    planned = obstacle.code in SHARD_DOWN
    down = [recovery for recovery in recoveries if planned or not recovery.elects]
    if planned and (question := unclear(down)):
        obstacle.message, obstacle.hint = f"{obstacle.message}\n{question.message}", question.hint
        obstacle.offers_consent = True
    stopped = _to_start(session, down)
    waiting = [recovery for recovery in down if _answers(recovery) and _lacks_consent(session, recovery)]
    if not _may_discard(session):
        waiting, stopped = [*waiting, *stopped], []
    if waiting:
        _offer_takeover(obstacle, waiting, planned=planned)
        obstacle.hint += "".join(_newer_backups(session, waiting))
    _offer_to_give_up(session, obstacle, recoveries)
    return [*stopped, *(recovery for recovery in down if _can_promote(session, recovery))]


def _to_start(session: Session, recoveries: Sequence[Recovery]) -> list[Recovery]:
    """The shards whose newest copy is stopped, while a silent member keeps the run from starting it as usual."""
    stopped = [recovery for recovery in recoveries if _has_stopped_leader(recovery) and not _is_pending(recovery)]
    if _in_pods(session):
        return [recovery for recovery in stopped if recovery.awaited and recovery.shard.primary.waiting]
    members = (member for recovery in recoveries for member in recovery.shard.members)
    return stopped if any(member.unknown and member.seat for member in members) else []


def _offer_takeover(obstacle: ShardwrightError, waiting: Sequence[Recovery], *, planned: bool) -> None:
    hazards = [hazard for recovery in waiting for hazard in (*recovery.hazards, *recovery.wait_hazards)]
    lines = "".join(f"\n- {hazard.code}: {hazard.message}" for hazard in hazards)
    actions = []
    if successors := _successors(waiting):
        actions.append(f"promote {listed(successors)}")
    if primaries := [recovery.shard.primary.name for recovery in waiting if recovery.successor is None]:
        actions.append(f"start {listed(primaries)}")
    remedy = "The other members can do without the silent ones" if primaries else "Replicas can take over"
    obstacle.message += f"\nno primary serves {count(len(waiting), 'shard')}. {remedy}{':' if lines else ''}{lines}"
    if any(recovery.successor and recovery.may_be_split for recovery in waiting):
        obstacle.message += "\nif the silent hosts still run, they then lose what they write meanwhile, in every shard"
    offer = f"to {' and '.join(actions)}: shardwright deploy {ENVIRONMENT} --data allow=discards-writes"
    obstacle.hint = offer if planned else f"{obstacle.hint}. If that is not possible now, {offer}"
    obstacle.offers_consent = True


def _offer_to_give_up(session: Session, obstacle: ShardwrightError, recoveries: Sequence[Recovery]) -> None:
    """If all copies of a shard are damaged, name the command that gets past them."""
    unreadable = [recovery for recovery in recoveries if recovery.unreadable]
    if not unreadable:
        return
    lines = "".join(f"\n- {described(member)}" for recovery in unreadable for member in recovery.unreadable)
    obstacle.message += f"\nno member of their shards has a copy that it can read:{lines}"
    obstacle.offers_consent = True
    if _in_pods(session):
        obstacle.hint = (
            "they can start without keys, so that you can restore a backup, or copy the files from /data/PORT/aside "
            f"and repair them. If that is what you want: --data allow={HazardKind.LOSES_SHARD}"
        )
        return
    if any(recovery.leader or recovery.rivals for recovery in recoveries):
        restore = hints_of(session).for_lost(reduce(or_, (recovery.shard.slots for recovery in unreadable)))
    else:
        restore = hints_of(session).for_all_damaged()
    obstacle.hint = f"{restore}  It moves the damaged files aside; never repair the only copy in place"


def _in_pods(session: Session) -> bool:
    return session.environment.spec.kubernetes is not None


def _is_about_a_member(session: Session, obstacle: ShardwrightError) -> bool:
    """Whether the error may mean that a member of an existing deployment is down, and that this run can't start it."""
    if isinstance(obstacle, ServersSilent):
        return obstacle.silent < obstacle.asked
    unseen = isinstance(obstacle, ObservationError) and not obstacle.code.startswith("kubernetes-")
    pod_down = obstacle.code == "pods-not-running" or asks_for(obstacle, HazardKind.FENCES_NODE)
    if not (unseen or pod_down or obstacle.code in _MEMBER_DOWN | _NOT_STARTED):
        return False
    return session.installed is not None and session.site.needs_survey()


def promotion_phases(recoveries: Sequence[Recovery]) -> Iterator[Phase]:
    """The phases of `promote`."""
    for seat in _successors(recoveries):
        yield Phase("promote a replica", (Promote(seat),), Until.PROMOTED)


def promote(session: Session, recoveries: Sequence[Recovery]) -> str:
    """Make the newest copy of each of these shards its primary. Returns the result of `Mode.raise_epochs`, if any.

    The epochs rise first. So every write that a new primary accepts is safe from silent members, even if the run is killed.
    """
    heirs = _successors(recoveries)
    outlook = split.raise_epochs(session, heirs) if any(recovery.may_be_split for recovery in recoveries) else ""
    with session.context() as context:
        for recovery, seat in zip(recoveries, heirs, strict=True):
            session.environment.mode.promote(context, seat, deposes=recovery.shard.primary.running)
    if outlook and split.raises_again(session):
        outlook = split.raise_epochs(session, heirs)
    return outlook


def aside_phases(session: Session, recoveries: Sequence[Recovery]) -> Iterator[Phase]:
    """The phases of `set_older_aside`.

    Linked replicas stop first. Otherwise their primary would hand over to one of them when it stops.
    """
    allowed = [recovery for recovery in recoveries if recovery.elects or not _lacks_consent(session, recovery)]
    linked = {member.seat for recovery in allowed for member in recovery.shard.replicas if member.linked}
    steps = [step for recovery in allowed for step in recovery.aside]
    for group in ([s for s in steps if s.node in linked], [s for s in steps if s.node not in linked]):
        if group:
            yield Phase("move older files aside", tuple(group), Until.EMPTY)
    leaders = [recovery.shard.primary.seat for recovery in allowed if _tells_guard(session, recovery)]
    if leads := tuple(Lead(seat) for seat in leaders if seat is not None):
        yield Phase("let the newest copies lead", leads, Until.PROMOTED)


def _tells_guard(session: Session, recovery: Recovery) -> bool:
    """Whether the guard of a stopped primary must be told that its files lead. Otherwise it finds that out by itself."""
    primary, replicas = recovery.shard.primary, recovery.shard.replicas
    if recovery.leader is not primary or primary.running or not (primary.crashed or primary.waiting):
        return False
    # The guard knows best whether a replica that has run all along has the last writes.
    if any(member.heard and member.seat not in recovery.outdated for member in replicas):
        return False
    if recovery.awaited:
        return _may_discard(session) and not _is_pending(recovery)
    if any(member.heard or (member.position and not member.follows) for member in replicas):
        return False
    # The guards of earlier releases leave the choice to the Sentinels, which can't compare restarted replicas.
    faces_sentinels = not session.environment.spec.mode.sharded and not _in_pods(session)
    return bool(primary.waiting) or (faces_sentinels and bool(recovery.outdated))


def _may_discard(session: Session) -> bool:
    return HazardKind.DISCARDS_WRITES in session.request.allow


def _needless_choice(session: Session, recoveries: Sequence[Recovery]) -> PlanError | None:
    """A cluster takes `primary` only for servers that lead anyway, or whose copies can't be compared with the others."""
    leaders = [recovery.leader.seat for recovery in recoveries if recovery.leader and recovery.leader.seat]
    leading = {name for seat in leaders for name in (seat.name, seat.host)}
    if not (others := [name for name in _chosen(session) if name not in leading]):
        return None
    text = f"{others[0]} can't be the primary: a cluster has one for each shard"
    hint = f"shardwright apply {ENVIRONMENT} --rebalance-primaries  spreads them evenly"
    return PlanError("primaries-several", text, hint=hint)


def _loss(recovery: Recovery) -> Hazard:
    shard = recovery.shard
    text = f"no member has a copy of the {shard.name}, and all keys in them are lost if the shard is given up"
    return Hazard(HazardKind.LOSES_SHARD, shard.primary.name, text, shard.slots)


def _no_disks(_stopped: Collection[Seat]) -> Mapping[Seat, Disk]:
    return {}


def _chosen(session: Session) -> list[str]:
    return [name for name in session.request.primary.split(",") if name]


def _chooses_in_cluster(session: Session) -> bool:
    return bool(session.request.primary) and session.environment.spec.mode.sharded


def _is_pending(recovery: Recovery) -> bool:
    return any(member.pending for member in recovery.shard.members)


def _awaits_primary(recovery: Recovery) -> bool:
    primary = recovery.shard.primary
    return bool(primary.unknown) and primary.seat is not None


def _answers(recovery: Recovery) -> bool:
    return recovery.successor is not None and recovery.successor.answers and recovery.successor.follows


def _lacks_consent(session: Session, recovery: Recovery) -> bool:
    return bool(recovery.hazards) and not _may_discard(session)


def _can_promote(session: Session, recovery: Recovery) -> bool:
    return _answers(recovery) and not _lacks_consent(session, recovery)


def _hazards(recoveries: Sequence[Recovery]) -> tuple[Hazard, ...]:
    return tuple(hazard for recovery in recoveries for hazard in recovery.hazards)


def _successors(recoveries: Sequence[Recovery]) -> list[Seat]:
    return [recovery.successor.seat for recovery in recoveries if recovery.successor and recovery.successor.seat]
