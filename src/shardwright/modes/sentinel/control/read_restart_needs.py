"""Asks the hosts which servers and Sentinels need a restart, and adds that to the state."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass, replace

from shardwright.members.run_context import RunContext
from shardwright.members.settings.control import read_restart_needs as shared
from shardwright.members.settings.due_defaults import due_by_host
from shardwright.members.settings.resize import resize_of
from shardwright.members.settings.restart_needs import (
    has_wanted_version,
    is_same_process,
    reasons_by_binary,
    reasons_by_view,
)
from shardwright.model.process import beside, seat_name
from shardwright.model.seat import Seat
from shardwright.model.start_state import StartState
from shardwright.modes.sentinel.control.observe import observe
from shardwright.modes.sentinel.control.open_sentinels import still_closed
from shardwright.modes.sentinel.state import SentinelView, State
from shardwright.modes.sentinel.topology import AS_REDIS, SENTINEL, Topology

NEW_CERTIFICATE = ("it reads its new certificate at the start",)
NEW_TLS = ("it reads its new TLS settings at the start",)
OPENS = ("it opens to clients without a password at the start",)
POD_OPENS = "its Sentinel opens to clients without a password at the start"
NEW_NAME = (f"it reads {AS_REDIS} at the start",)
POD_NEW_NAME = f"its Sentinel reads {AS_REDIS} at the start"


@dataclass
class RestartNeeds(shared.RestartNeeds):
    """What a run knows about the processes of servers and Sentinels.

    `old_certificates` has the Sentinels that do not present the certificate from `cluster.yml` for their host.
    `closed_runs` has the run IDs of those that are `still_closed`.
    """

    old_certificates: Collection[Seat] = ()
    closed_runs: Collection[str] = ()

    def add(self, topology: Topology, state: State) -> State:
        """A copy of `state` with `outdated`, `refused` and `memory` filled in."""
        outdated = self.outdated(topology, state.servers)
        for seat, view in state.sentinels.items():
            if seat in self.starts and (reasons := self._reasons(topology, seat, view, self.starts[seat])):
                outdated[seat] = reasons
        state = replace(
            state,
            unmanaged=self.unmanaged,
            supervised=frozenset(self.starts) - self.unmanaged,
            storage_losses=self.storage_losses,
            own_settings=self.own_settings,
            same_program=self.same_program,
        )
        state = replace(state, restarted=frozenset(self.restarted))
        return replace(state, outdated=outdated, refused=frozenset(self.refused), memory=self.memory)

    def _reasons(self, topology: Topology, seat: Seat, view: SentinelView, start: StartState) -> tuple[str, ...]:
        """Why a Sentinel needs a restart. It can't change certificates and CAs live."""
        if (reasons := reasons_by_binary(topology, view, start)) or not is_same_process(start, view):
            return reasons
        if start.reason:
            return (start.reason,)
        if view.run_id in self.closed_runs:
            return OPENS
        if seat in self.old_certificates:
            return NEW_CERTIFICATE
        if start.rewritten and _has_other_name(topology, view):
            return NEW_NAME
        return NEW_TLS if start.rewritten and "tls-port" in start.lines else ()


def restart_needs(topology: Topology, state: State, context: RunContext) -> tuple[Topology, State, RestartNeeds]:
    """Ask the hosts how servers and Sentinels were started; without a supervisor, nothing is asked.

    Returns:
        The topology, the state, and what the hosts reported. Settings that no file has any more are in the topology
        with their defaults.
    """
    if context.supervisor is None:
        return topology, state, RestartNeeds()
    default, starts, told = shared.ask_hosts(topology, state.servers, context.supervisor, context.transport)
    topology = replace(topology, by_host=due_by_host(topology, state.servers, starts, dict(default)))
    topology = replace(topology, resize=resize_of(state.servers, starts))
    if default:
        topology = replace(topology, settings=(*topology.settings, *default))
        state = observe(topology, context.transport)
    writes_files = context.certificates is not None and context.certificates.writes_files
    old = _old_certificates(state, context) if writes_files else ()
    opening = _opening(state, context)
    closed_runs = [state.sentinels[seat].run_id for seat in opening]
    # A pod tells no process ID.
    alone = {seat: view for seat, view in state.sentinels.items() if seat in starts and not starts[seat].pid}
    starts = {**starts, **{seat: replace(starts[seat], run_id=view.run_id) for seat, view in alone.items()}}
    # Beside a server in a pod, a Sentinel has no start of its own: it restarts with that.
    reasons = dict.fromkeys(_misnamed(topology, state, context), POD_NEW_NAME) | dict.fromkeys(opening, POD_OPENS)
    pods = {seat_name(seat): reason for seat, reason in reasons.items() if seat not in starts}
    starts = {
        seat: replace(start, reason=start.reason or pods[seat.name]) if seat.name in pods else start
        for seat, start in starts.items()
    }
    return topology, state, RestartNeeds(starts, told, old_certificates=old, closed_runs=closed_runs)


def _opening(state: State, context: RunContext) -> Collection[Seat]:
    """The Sentinels that a restart opens. That needs their new files."""
    writes_files = context.rotation is not None and context.rotation.writes_files
    return still_closed(state.sentinels, context.rotation) if writes_files else ()


def _has_other_name(topology: Topology, sentinel: SentinelView) -> bool:
    return sentinel.as_redis is not None and sentinel.as_redis != topology.as_redis


def _misnamed(topology: Topology, state: State, context: RunContext) -> list[Seat]:
    """The Sentinels that a restart makes answer as their servers do. That needs their new files."""
    if context.rotation is None or not context.rotation.writes_files:
        return []
    return [seat for seat, view in state.sentinels.items() if _has_other_name(topology, view)]


def _old_certificates(state: State, context: RunContext) -> tuple[Seat, ...]:
    return context.certificates.outdated(state.sentinels) if context.certificates is not None else ()


def outdated_by_view(topology: Topology, state: State, context: RunContext) -> State:
    """Mark servers and Sentinels that need a restart according to their own views.

    Only for plans that are not carried out. It marks none if the run may restart none.
    """
    if not context.restart:
        return state
    outdated: dict[Seat, tuple[str, ...]] = dict.fromkeys(_old_certificates(state, context), NEW_CERTIFICATE)
    outdated |= dict.fromkeys(_misnamed(topology, state, context), NEW_NAME)
    outdated |= dict.fromkeys(_opening(state, context), OPENS)
    outdated |= {seat: why for seat, view in state.servers.items() if (why := reasons_by_view(topology, view))}
    for seat, view in state.sentinels.items():
        if not has_wanted_version(topology, view):
            outdated[seat] = (f"it runs {view.product} {view.version}",)
    for server in state.servers if topology.in_pods else ():
        if reasons := outdated.pop(beside(server, SENTINEL), ()):
            outdated.setdefault(server, (f"for its Sentinel: {reasons[0]}",))
    return replace(state, outdated=outdated)
