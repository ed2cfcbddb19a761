"""Waits for what a killed run has started, and the servers finish by themselves: handshakes and atomic migrations.

A plan that is made before they end does not see the node that joins, or the slots that move.
"""

from __future__ import annotations

from shardwright.engines.product import Capability
from shardwright.modes.cluster.control.atomic_migration import await_running
from shardwright.modes.cluster.control.import_tasks import await_tasks
from shardwright.modes.cluster.control.observe import read_state
from shardwright.modes.cluster.server_features import supports
from shardwright.modes.cluster.state import ClusterState
from shardwright.modes.cluster.topology import Topology
from shardwright.modes.run_context import RunContext
from shardwright.waiting import Wait

HANDSHAKE_LIMIT = 2.0
"""Seconds to wait for handshakes. A server that runs answers sooner; one that does not run can't join."""


def await_earlier_run(topology: Topology, state: ClusterState, context: RunContext) -> bool:
    """Wait until no node shakes hands or migrates slots. Returns whether any did; `state` is outdated then."""
    sources = [n.seat for n in state.nodes.values() if n.slots and supports(n.view, Capability.ATOMIC_SLOT_MIGRATION)]
    migrated = bool(sources) and await_running(sources, context.transport, context.clock, context.progress)
    if importing := [seat for seat, view in state.views.items() if view.migrating]:
        await_tasks(importing, context)
    if not _shakes_hands(state):
        return migrated or bool(importing)
    wait = Wait(context.clock, HANDSHAKE_LIMIT, 0.1)
    wait.still_missing(lambda: _shakes_hands(read_state(topology, context.transport)))
    return True


def _shakes_hands(state: ClusterState) -> bool:
    views = (*state.views.values(), *state.resting.values())
    return any(peer.handshake for view in views for peer in view.peers)
