"""What differs for a server without replicas and Sentinels (`mode: standalone`): refusals, hazards, findings. Pure."""

from __future__ import annotations

from collections.abc import Iterator

from shardwright.errors import PlanError
from shardwright.members.replication.downtime import LEAVE_RUNNING, hazards_without_successor, keeps_nothing
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.plan import Hazard
from shardwright.model.report import Finding, Severity
from shardwright.model.seat import Seat
from shardwright.model.servers import Settings
from shardwright.model.wording import count
from shardwright.modes.sentinel.state import ServerView, State
from shardwright.modes.sentinel.topology import Topology
from shardwright.server.modules import removed_modules

_BACK = "put mode: sentinel back. To scale down to one server, see  shardwright explain not-alone"


def refuse_watched(state: State) -> None:
    """Reject a standalone server that is part of a larger deployment. Its Sentinels could make it a replica any time.

    Raises:
        PlanError: ``not-alone``.
    """
    for seat, view in state.servers.items() if state.standalone else ():
        if found := _company(view, state):
            raise PlanError("not-alone", f"{seat} {found}, and cluster.yml has mode: standalone", hint=_BACK)


def _company(view: ServerView, state: State) -> str:
    """How the server belongs to a larger deployment, in words; empty if it does not."""
    if view.watchers:
        return f"is watched by {count(view.watchers, 'Sentinel')}"
    return f"is a replica of {state.called(view.primary)}" if view.primary and view.primary_link_up else ""


def promotion_hazards(state: State) -> Iterator[Hazard]:
    """A hazard if the only server is a replica. Its primary is out of reach, so nothing shows whose data is newer."""
    for seat, view in state.servers.items() if state.standalone else ():
        if view.primary is not None and view.keys:
            text = (
                f"{seat} is a replica of {state.called(view.primary)}, which it does not reach; "
                "writes that it has not copied from there would be lost"
            )
            yield Hazard(HazardKind.DISCARDS_WRITES, seat.name, text)


def restart_hazards(topology: Topology, server: Seat, state: State, new_settings: Settings) -> Iterator[Hazard]:
    """The hazards of restarting the only server, after it has got `new_settings`."""
    view, keys = state.servers[server], count(state.servers[server].keys, "key")
    if removed_modules(topology.modules, view.modules):
        keys += "; if a removed module wrote into every snapshot, it stays down until you list the module again"
    is_takeover = server in state.unmanaged
    until = "it has started" if keeps_nothing(view, new_settings) and not is_takeover else f"it has loaded its {keys}"
    key_loss = f"{server} keeps nothing on disk and has no replica: a restart deletes its {count(view.keys, 'key')}"
    return hazards_without_successor(
        server.name,
        view,
        outage=f"{server} must be restarted and has no replica: it serves no client until {until}",
        key_loss="" if is_takeover else key_loss,
        storage_loss=state.storage_losses.get(server, ""),
        way_out=LEAVE_RUNNING,
        new_settings=new_settings,
    )


def standalone_findings(topology: Topology, state: State) -> Iterator[Finding]:
    """The server must be a primary that no Sentinel watches. Always says that nothing replaces it."""
    for seat, view in state.servers.items():
        if found := _company(view, state):
            text = f"{seat} {found}, and cluster.yml has mode: standalone"
            yield Finding("not-alone", Severity.ERROR, seat.name, text, _BACK)
        elif view.primary is not None:
            text = f"{seat} says that it is a replica of {state.called(view.primary)}, wanted a primary"
            yield Finding("role-differs", Severity.ERROR, seat.name, text, "to keep its data: REPLICAOF NO ONE")
        else:
            yield Finding("roles-confirmed", Severity.OK, seat.name, f"{seat} says that it is a primary")
    text = f"there is no failover: while {topology.nodes[0]} is down, clients get errors; its disk has the only copy"
    yield Finding("no-failover", Severity.INFO, topology.name, text, "make backups; for failover, use mode: sentinel")
