"""`obstacle_without`: asks the living nodes whether a run can go on without the others. Read-only."""

from __future__ import annotations

from dataclasses import replace

from shardwright.members.replication.down_members import Obstacle
from shardwright.members.run_context import RunContext
from shardwright.modes.cluster.control.observation.observe import read_state
from shardwright.modes.cluster.living_members import obstacle
from shardwright.modes.cluster.topology import Topology


def obstacle_without(topology: Topology, context: RunContext) -> Obstacle | None:
    """See `Mode.obstacle_without`."""
    transport, rotation = context.transport, context.rotation
    if rotation is not None and context.security.closed:
        transport = rotation.transport_with_working_logins(rotation.survey(topology.living))
    state = read_state(topology, transport)
    # A former primary would come back cut off from the bus, and would never learn that it was replaced.
    if context.tls is not None and replace(context.tls, transport=transport).begins_switch(state.nodes):
        return Obstacle("all nodes must turn TLS on or off together: undo that in cluster.yml for now")
    return obstacle(topology, state)
