"""Decides which spares stay in the cluster, as primaries without slots, and which ones stop. Pure.

Clients remember the servers that once had their slots, and most look for a new owner only after a `MOVED`. A server
outside the cluster answers `CLUSTERDOWN` instead, and gives new clients an empty map. So a server that was in a shard
stays a member for as long as it runs. A spare that never was in one stays outside: no client knows it.

That is safe only since Valkey 8.0. Other engines count a spare's failure reports, but not the spare itself in the size of
the majority (redis#7962). One broken link can then make them replace a healthy primary. There, spares stop like the
servers of a leaving host. No setting helps: with a longer node timeout, a spare keeps recovered primaries marked as failed.
"""

from __future__ import annotations

from dataclasses import replace

from shardwright.engines.product import Capability
from shardwright.members.replication.held_servers import as_if_released
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.plan import Hazard
from shardwright.model.seat import Seat
from shardwright.model.servers import settings_on
from shardwright.modes.cluster.observation import NodeView
from shardwright.modes.cluster.server_features import supports
from shardwright.modes.cluster.state import ClusterState, StrangerState
from shardwright.modes.cluster.topology import Topology

QUIET_SECONDS = 5.0
"""A spare that leaves is reset once it has redirected no client for so long."""
REDIRECT_LIMIT = 40.0
"""Seconds after which it is reset anyway. Lettuce reads the map at most every 30 s, and some clients never do."""


def counts_spares(state: ClusterState) -> bool:
    """Whether any node would count the failure reports of a spare."""
    return any(not supports(node.view, Capability.IGNORES_REPORTS_OF_SPARES) for node in state.nodes.values())


def keeps_running(spare: Seat, topology: Topology, state: ClusterState) -> bool:
    """Whether the server of this spare still runs at the end of a deploy."""
    return spare.stays_as_spare and (spare in topology.used_spares or not counts_spares(state))


def idle_members(topology: Topology, state: ClusterState) -> list[Seat]:
    """The spares on staying hosts that are members without a shard now."""
    spares = []
    for seat in topology.spares:
        node = state.nodes.get(seat)
        if seat.stays_as_spare and node is not None and node.idle and is_listed(seat, state):
            spares.append(seat)
    return spares


def stop_hazards(topology: Topology, state: ClusterState) -> tuple[Hazard, ...]:
    """A hazard for each spare that should stop, but whose clients may know no other address."""
    if topology.down or not counts_spares(state):
        return ()
    hazards = []
    for seat in idle_members(topology, state):
        view = state.nodes[seat].view
        # After a change of the engine, it may be able to stay.
        if seat in topology.used_spares and view.product == topology.product:
            message = (
                f"the spare {seat} ({view.at}) must stop: while it is a member, one broken link can cause a failover "
                "that loses writes. Clients have used it, so first make sure that they know the address of a member"
            )
            hazards.append(Hazard(HazardKind.DISCONNECTS_CLIENTS, seat.name, message))
    return tuple(hazards)


def redirecting_spares(topology: Topology, state: ClusterState) -> list[Seat]:
    """The spares that are members without a shard now, and stay so."""
    return [seat for seat in idle_members(topology, state) if keeps_running(seat, topology, state)]


def is_stopped(spare: Seat, state: ClusterState) -> bool:
    """Whether the cluster runs without this spare, whose port is closed."""
    silence = state.absent.get(spare)
    if silence is None or silence.reason != "refused" or not spare.stays_as_spare or not state.nodes:
        return False
    return all((stranger.address, stranger.port) != (silence.address, silence.port) for stranger in state.strangers)


def is_listed(seat: Seat, state: ClusterState) -> bool:
    """Whether an owner of slots and this node know each other."""
    node = state.nodes[seat]
    return any(owner.slots and node.id in owner.knows and owner.id in node.knows for owner in state.nodes.values())


def view_without_hold(topology: Topology, spare: NodeView) -> NodeView:
    """The view of a spare, as if it were released. The guard holds it at each start, and it feeds no replica anyway."""
    return replace(spare, settings=as_if_released(spare.settings, settings_on(topology, spare.seat.host)))


def silent_spare(state: ClusterState, stranger: StrangerState) -> Seat | None:
    """The seat of this node, if it is a spare that is expected to run again."""
    for seat, silence in state.absent.items():
        is_its_address = (silence.address, silence.port) == (stranger.address, stranger.port)
        if is_its_address and seat.stays_as_spare and stranger.may_be_spare:
            return None if counts_spares(state) else seat
    return None
