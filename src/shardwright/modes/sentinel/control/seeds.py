"""The servers of a seed boot with Sentinels, or of a single one: which of them are still as their first start left them.

The seed starts as a primary, because it has data and no saved role. An ordinary plan then gives it its replicas, and
tells the Sentinels. So no other server may have data or a role, and no Sentinel may watch a primary.
"""

from __future__ import annotations

from shardwright.members.run_context import RunContext
from shardwright.model.plan import Phase, Until
from shardwright.model.seat import Seat
from shardwright.model.sentinel_steps import StopMonitoring
from shardwright.modes.sentinel.control.carry_out import PhaseRunner
from shardwright.modes.sentinel.control.converge import await_settled
from shardwright.modes.sentinel.control.observe import observe
from shardwright.modes.sentinel.control.read_restart_needs import RestartNeeds
from shardwright.modes.sentinel.plan import LIMIT, refuse_other_names, refuse_silent
from shardwright.modes.sentinel.state import State
from shardwright.modes.sentinel.topology import Topology

NOBODY = 0
"""The port of the primary that the guard gives a new server."""


def await_all(topology: Topology, context: RunContext) -> State:
    """Wait until all servers have loaded their data.

    Raises:
        ObservationError: ``nodes-silent``.
    """
    state = await_settled(topology, context, repairing=True)
    refuse_silent(topology, state)
    return state


def silent(topology: Topology, context: RunContext) -> list[Seat]:
    """The servers and Sentinels that give no view now."""
    return [*observe(topology, context.transport).silences]


def has_role(state: State, seat: Seat) -> bool:
    """Whether a server is a primary, or follows one. A single server has no choice, so it has no role."""
    primary = state.servers[seat].primary
    if primary is None:
        return not state.standalone
    return primary[1] != NOBODY


def stop_watching(topology: Topology, state: State, context: RunContext) -> None:
    """Make the Sentinels forget their primary. They would fail it over, and the guard would wait for that."""
    refuse_other_names(topology, state)
    if steps := tuple(StopMonitoring(seat) for seat in state.watches):
        runner = PhaseRunner(topology, context, RestartNeeds(), whole=False)
        runner.carry_out(Phase("forget the primary", steps, Until.DETACHED, LIMIT), state)
