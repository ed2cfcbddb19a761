"""`plan`: compares the topology with the state and returns the steps that are needed.

Pure and deterministic; one file for each rule.

The order of the phases keeps the data safe:

1. Refuse to plan if the state can't be trusted. Nothing is changed.
   Then promote the replicas of primaries that are gone, and raise the buffers of those in a resync loop.
2. Announce new addresses, and raise `maxmemory` if keys will move. Close open slots, and restart outdated servers that
   are not in the cluster yet. Upgrade those that are to follow a newer primary; if they own slots, after step 4.
3. Prepare each node alone, introduce the members of each shard, make replicas, and join the shards. Release held
   servers.
4. Copy functions, then move slots. The new owners have their replicas by then.
5. Make drained nodes replicas, reset spares, and forget nodes that are gone. Spares that leave stop, and the others
   join again.
6. Change settings on one server, then on the others. Then restart the servers that need it. Settings that need
   the memory of new pods come last.
7. Move primaries to other nodes, if needed.

Servers move keys only while the cluster is ok, so an open slot with keys is closed after the join.

After any phase, a new plan contains the rest of the old one, because each rule looks only at the current state, never
at what an earlier run intended.
"""

from __future__ import annotations

from dataclasses import replace

from shardwright.members.replication.consent import require_consent
from shardwright.members.replication.older_replicas import refuse_older_replicas, refuse_stranding
from shardwright.members.replication.recopy import with_copied_successors
from shardwright.members.replication.takeover import takeover_hazards
from shardwright.members.settings.resize import waiting_settings_phase
from shardwright.members.settings.setting_hazards import setting_hazards
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.plan import Hazard, Phase, Plan, steps_of
from shardwright.modes.cluster.plan.allow_replica_migration import allow_replica_migration_phase
from shardwright.modes.cluster.plan.announced_addresses import announce_phase, rivals_phase
from shardwright.modes.cluster.plan.failovers import failover_phases
from shardwright.modes.cluster.plan.fingerprint import fingerprint
from shardwright.modes.cluster.plan.force_full_resync import force_full_resync_phase
from shardwright.modes.cluster.plan.forget import forget_phase
from shardwright.modes.cluster.plan.form import join_phases, meet_phase, prepare_phase, replicate_drained_phase
from shardwright.modes.cluster.plan.functions import functions_phase
from shardwright.modes.cluster.plan.lost_shards import detach_empty_replicas_phase, give_up_lost_shards_phase
from shardwright.modes.cluster.plan.open_slots import name_owners_phase, open_slots_phase, slots_received
from shardwright.modes.cluster.plan.promotions import promotion_phases
from shardwright.modes.cluster.plan.refusals import (
    refuse_failing_disks,
    refuse_replicas_without_keys,
    refuse_unsafe_state,
    still_settling,
)
from shardwright.modes.cluster.plan.release import release_phases, with_feeding, without_stranded_holds
from shardwright.modes.cluster.plan.remove_spares import (
    kept_spares,
    orphaned_spares_phase,
    redirect_phase,
    remove_spares_phase,
)
from shardwright.modes.cluster.plan.reset import after_resets, reset_phase
from shardwright.modes.cluster.plan.reshard import reshard_phase, wait_for_agreement_phase
from shardwright.modes.cluster.plan.resync_buffers import buffers_phase
from shardwright.modes.cluster.plan.rolling_restart import (
    after_idle_upgrades,
    restart_idle_phase,
    restart_spares_phases,
    rolling_restart,
    upgrade_first_phases,
)
from shardwright.modes.cluster.plan.settings import settings_phases
from shardwright.modes.cluster.plan.slot_owners import Assignment, assign
from shardwright.modes.cluster.plan.target_memory import higher_limit_phase
from shardwright.modes.cluster.plan.vanished_nodes import vanished_hazards
from shardwright.modes.cluster.state import ClusterState
from shardwright.modes.cluster.survivors import after_promotions
from shardwright.modes.cluster.topology import Topology

__all__ = ["Assignment", "assign", "plan", "require_consent", "still_settling"]


def plan(topology: Topology, state: ClusterState) -> Plan:
    """Plan the steps that turn `state` into `topology`.

    If nodes must be promoted or reset, the later phases are planned on the state that this will leave. A replica
    that would take over without a search index is among those that are reset.

    Raises:
        ObservationError: a node of the topology gave no view (``nodes-silent``).
        PlanError: no safe plan exists. The code says why, the message names the nodes, and the hint says what to do.
    """
    made = _plan(topology, state)
    differing = with_copied_successors(state.differing, made.steps)
    return made if differing == state.differing else plan(topology, replace(state, differing=differing))


def _plan(topology: Topology, state: ClusterState) -> Plan:
    vanished = tuple(hazard for hazard in vanished_hazards(topology, state) if hazard.code != HazardKind.LOSES_SHARD)
    rivals = rivals_phase(state)
    refuse_unsafe_state(topology, replace(state, disputes=()) if rivals else state)
    print_of = fingerprint(topology, state)
    if rivals:
        return Plan((rivals,), vanished, print_of)
    if promotions := promotion_phases(state):
        later = _plan(topology, after_promotions(state))
        return Plan((*promotions, *later.phases), later.hazards, print_of)
    buffers, relieved = buffers_phase(topology, state)
    if buffers is not None:
        later = _plan(topology, relieved)
        risks = (*later.hazards, *setting_hazards(topology, state.working_views, state.data_of))
        return Plan((buffers, *later.phases), tuple(dict.fromkeys(risks)), print_of)
    giving_up, lost, remaining = give_up_lost_shards_phase(state)
    detaching = detach_empty_replicas_phase(state) or orphaned_spares_phase(topology, state)
    resets, hazards = (detaching, ()) if detaching else reset_phase(topology, remaining)
    if resets is not None:
        later = _plan(topology, after_resets(state, [step.node for step in resets.steps], topology.spares))
        return Plan((resets, *later.phases), tuple(dict.fromkeys((*vanished, *hazards, *later.hazards))), print_of)
    state = without_stranded_holds(topology, remaining)
    phases, hazards = _phases(topology, state)
    made = Plan(tuple(p for p in (giving_up, *phases) if p is not None), (*vanished, *lost, *hazards), print_of)
    refuse_failing_disks(topology, state, made)
    refuse_replicas_without_keys(state, made)
    refuse_older_replicas(made.steps, state.views, state.outdated)
    refuse_stranding(made.steps, state.followed, state.views, state.upgraded)
    return made


def _phases(topology: Topology, state: ClusterState) -> tuple[list[Phase | None], tuple[Hazard, ...]]:
    """The phases of a plan without resets, in the order that this module explains."""
    closing = open_slots_phase(state)
    handed = slots_received(closing)
    assignment = assign(topology, state, handed)
    prepare = prepare_phase(topology, state, assignment)
    feeding, electable = release_phases(topology, state, assignment, prepare)
    introduce = meet_phase(topology, state, assignment)
    gathering, bare = join_phases(topology, state, assignment)
    held = {step.node for step in steps_of([electable])}
    gathering = tuple(with_feeding(phase, topology, state, held) for phase in gathering)
    idle_restarts = restart_idle_phase(topology, state)
    move, many = reshard_phase(topology, after_idle_upgrades(state, idle_restarts), assignment, handed)
    room = higher_limit_phase(topology, state) if move or handed else None
    drained = replicate_drained_phase(topology, state, assignment)
    dismiss, emptied = remove_spares_phase(topology, state, handed)
    spares = kept_spares(topology, state, handed)
    succeed = allow_replica_migration_phase(topology, state, (closing, move))
    upgrades, late_upgrades = upgrade_first_phases(topology, state, (*gathering, drained))
    settings = settings_phases(topology, state, assignment, (prepare, feeding, electable, succeed, room), spares)
    upgraded = {step.node for step in steps_of(upgrades + late_upgrades)}
    rolled = rolling_restart(topology, state, assignment, upgraded, settings)
    joining = introduce or gathering
    early, late = (None, closing) if handed and joining else (closing, None)
    phases = [
        announce_phase(state),
        name_owners_phase(state),
        room,
        succeed,
        early,
        idle_restarts,
        *upgrades,
        functions_phase(state, prepare),
        prepare,
        feeding,
        introduce,
        force_full_resync_phase(state, (*gathering, drained)),
        *gathering,
        electable,
        late,
        wait_for_agreement_phase(state, move) if move and not joining else None,
        functions_phase(state, move),
        move,
        *late_upgrades,
        drained,
        dismiss,
        forget_phase(topology, state, dismiss),
        redirect_phase(topology, state, handed),
        *settings,
        *rolled.phases,
        *restart_spares_phases(topology, state, spares),
        waiting_settings_phase(topology, state.views, {*state.outdated, *state.restarted}),
        *failover_phases(topology, state, rolled),
    ]
    restarts = (*takeover_hazards(phases), *rolled.hazards)
    return phases, (*bare, *many, *emptied, *restarts, *setting_hazards(topology, state.working_views, state.data_of))
