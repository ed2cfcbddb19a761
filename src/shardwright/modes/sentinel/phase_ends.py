"""Decides whether a phase is done, from what servers and Sentinels report. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping

from shardwright.members.settings.restart_needs import has_wanted_version
from shardwright.model.endpoint import host_port
from shardwright.model.plan import Configure, Failover, Phase, Promote, Restart, Shutdown, Step, Until
from shardwright.model.seat import Seat
from shardwright.model.sentinel_steps import ForgetLost, StopMonitoring
from shardwright.modes.sentinel.forget_lost import real_strangers
from shardwright.modes.sentinel.state import State, incomplete, serves_alone, unintroduced, unlinked
from shardwright.modes.sentinel.switchover import is_preferred
from shardwright.modes.sentinel.topology import PRIORITY, Topology
from shardwright.server.settings_diff import differing_settings


def unmet(phase: Phase, topology: Topology, before: State, state: State) -> Mapping[Seat, str]:
    """What is still missing, for each server or Sentinel that has not finished its steps.

    Args:
        phase: the phase that was carried out.
        topology: what `cluster.yml` asks for.
        before: the state that the phase was planned on.
        state: the current state.
    """
    return {step.node: lack for step in phase.steps for lack in _lacks(step, topology, before, state)}


def excused_replicas(phase: Phase, before: State, state: State) -> set[Seat]:
    """The stranded replicas that the phase does not wait for: it has not stranded them, or their restart is to come."""
    restarted = {step.node for step in phase.steps if isinstance(step, Restart)}
    return (state.stranded.keys() & {*before.stranded, *before.outdated}) - restarted


def awaited(phase: Phase, topology: Topology, state: State, excused: Collection[Seat] = ()) -> str:
    """What the whole deployment still lacks before the next phase; empty if nothing, or if that phase provides it."""
    if phase.until is Until.DETACHED:
        return ""
    if phase.until is Until.INTRODUCED and serves_alone(topology, state):
        return unintroduced(state)
    if phase.until is Until.REPLICATING and len(state.watches) < len(state.sentinels):
        return unlinked(state, excused)
    return incomplete(topology, state, excused)


def _lacks(step: Step, topology: Topology, before: State, state: State) -> Iterator[str]:
    if step.node in state.silences:
        yield state.silences[step.node].detail
        return
    match step:
        case Restart(node=node):
            yield from _not_back(node, topology, before, state)
        case Failover(node=node, primary=old):
            if state.primary != node:
                yield "is not the primary yet"
            elif old in state.servers and state.servers[old].primary != state.servers[node].at:
                yield f"is not followed by {old} yet"
        case Configure(node=node, setting=name, value=value, temporary=temporary):
            yield from _not_set(node, name, value, state)
            if temporary and name == PRIORITY and not is_preferred(node, topology, state):
                yield "is not known to the Sentinels as the next primary yet"
        case _:
            yield from _not_released(step, state)


def _not_released(step: Step, state: State) -> Iterator[str]:
    """A `Detach` needs no wait. A Sentinel that still knows the server may undo it at once; the next plan repeats it."""
    match step:
        case StopMonitoring(node=node) if node in state.watches:
            yield "still watches a primary"
        case Shutdown(node=node) if node in state.released_sentinels:
            yield "still runs"
        case Promote(node=node) if node in state.servers and state.servers[node].primary:
            yield "is still a replica"
        case ForgetLost(node=node):
            watch = state.watches.get(node)
            if watch is not None and (strange := sorted(real_strangers(state, watch))):
                yield f"still knows {', '.join(host_port(*at) for at in strange)}, which cluster.yml does not have"


def _not_back(node: Seat, topology: Topology, before: State, state: State) -> Iterator[str]:
    old = before.servers.get(node) or before.sentinels[node]
    now = state.servers.get(node) or state.sentinels[node]
    if now.run_id == old.run_id:
        yield f"did not restart: process {old.pid} still runs"
    elif not has_wanted_version(topology, now):
        yield f"came back as {now.product} {now.version}, wanted {topology.product} {topology.versions}"


def _not_set(node: Seat, name: str, value: str, state: State) -> Iterator[str]:
    if view := state.servers.get(node) or state.released_servers.get(node):
        if differing_settings({name: value}, view.settings, view.product, view.version):
            yield f"runs with {name} {view.settings.get(name, 'nothing')}"
        elif node in state.released_servers and (name, value) == ("appendonly", "yes") and view.load.rewrite:
            yield "still writes its append-only file"  # for members, the proof waits for that
    elif (watch := state.watches.get(node)) is not None and watch.options.get(name) != value:
        yield f"has {name} {watch.options.get(name, 'nothing')}"
