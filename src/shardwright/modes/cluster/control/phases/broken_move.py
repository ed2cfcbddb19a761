"""Closes the open slots of a move whose source or target has failed, before the run reports the silent node.

A Redis replica takes over without its primary's marks. Until the slots are closed, clients miss the keys that have
moved, and a target that has lost its source refuses all clients.
"""

from __future__ import annotations

from collections.abc import Collection

from shardwright.errors import ApplyError
from shardwright.model.plan import Phase
from shardwright.model.progress import Moment, ProgressEvent
from shardwright.model.seat import Seat
from shardwright.model.slot_steps import FinishSlot, MigrateSlots
from shardwright.modes.cluster.control.observation.observe import read_state
from shardwright.modes.cluster.control.phases.carry_out import PhaseRunner
from shardwright.modes.cluster.control.phases.refused_steps import TRIES
from shardwright.modes.cluster.election_times import failover_limit
from shardwright.modes.cluster.plan.open_slots import name_owners_phase, open_slots_phase
from shardwright.modes.cluster.state import ClusterState
from shardwright.modes.cluster.survivors import successors
from shardwright.waiting import Wait

PAUSE = 0.5
"""Seconds between two looks, and between two tries."""


def close_broken_move(move: Phase, before: ClusterState, runner: PhaseRunner) -> None:
    """Wait until replicas have replaced the silent ends of `move`, then close the open slots.

    It does nothing if all ends answer, or if a silent one is not replaced: keys could still be there. If servers refuse
    the repair, it only reports that as progress: the silent node is the run's error.

    Args:
        move: the phase that ended early.
        before: the state that it was planned on.
        runner: carries out the repair.

    Raises:
        PlanError: ``stray-keys``, ``lock-lost``.
    """
    ends = {end for s in move.steps if isinstance(s, MigrateSlots | FinishSlot) for end in (s.node, s.target)}
    context = runner.context
    for _ in range(TRIES):
        state = _await_takeovers(move.name, ends, runner)
        silent = ends - state.nodes.keys()
        if not silent or not state.open_slots or not all(_is_replaced(seat, before, state) for seat in silent):
            return
        try:
            if phase := name_owners_phase(state):
                state = runner.carry_out(phase, state, last=False) or read_state(runner.topology, context.transport)
            if (phase := open_slots_phase(state)) is None or runner.carry_out(phase, state, last=False):
                return
        except ApplyError as error:
            context.progress(ProgressEvent(Moment.FAILED, move.name, error.message))
            return
        context.clock.sleep(PAUSE)  # a back-off: only the next try shows whether the cause is gone


def _await_takeovers(phase: str, ends: Collection[Seat], runner: PhaseRunner) -> ClusterState:
    """While an end is silent and slots are open, wait until replicas have replaced all silent owners of slots."""
    context = runner.context
    wait = Wait(context.clock, failover_limit(runner.topology), PAUSE, progress=context.progress, phase=phase)
    for _ in wait:
        state = read_state(runner.topology, context.transport)
        owners = {stranger.id for stranger in state.strangers if stranger.slots}
        heir = next((seat for seat, node in state.nodes.items() if node.primary_id in owners), None)
        unheard = any(successors(state, stranger) for stranger in state.strangers)
        broken = state.open_slots and not state.nodes.keys() >= {*ends}
        if not broken or not (heir or unheard):
            break
        wait.tell(f"{heir} has not taken over yet" if heir else "not all nodes have heard of the failover yet")
    return state


def _is_replaced(primary: Seat, before: ClusterState, state: ClusterState) -> bool:
    """Whether a former replica of `primary` owns slots now, and no node lists a silent owner."""
    replicas = (seat for seat, node in before.nodes.items() if node.primary_id == before.nodes[primary].id)
    leads = any(seat in state.nodes and state.nodes[seat].slots for seat in replicas)
    return leads and not any(stranger.slots for stranger in state.strangers)
