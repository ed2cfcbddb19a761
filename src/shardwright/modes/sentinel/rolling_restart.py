"""Restarts Sentinels and servers that need it, so that a primary is always available. Pure.

Sentinels come first, because newer ones can fail over without losing a write. Then `roll` orders the servers. These
are one shard, so only Sentinels can restart in waves.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace

from shardwright.members.replication.clocks import expires_early
from shardwright.members.replication.downtime import hazards_without_successor, planned_settings, write_pause_hazard
from shardwright.members.replication.older_replicas import newer_members
from shardwright.members.replication.recopy import without_index
from shardwright.members.replication.resync import resync
from shardwright.members.replication.roll import RollingShard, may_have_damaged_aof, restart_limit, roll
from shardwright.members.replication.sync_memory import require_sync_memory
from shardwright.members.replication.takeover import may_have_foreign_commands
from shardwright.members.replication.waves import WaveLimits, wave_size
from shardwright.members.replication.zones import in_primary_zone, primary_zone
from shardwright.members.settings.restart_needs import needs_rewrite, require_upgrade_path
from shardwright.model.plan import Failover, Hazard, Phase, Restart, Until, steps_of
from shardwright.model.seat import Seat
from shardwright.model.servers import Settings
from shardwright.modes.sentinel.standalone import restart_hazards
from shardwright.modes.sentinel.state import State
from shardwright.modes.sentinel.switchover import next_primary, switchover_phases
from shardwright.modes.sentinel.topology import Topology
from shardwright.server.limits import replicas_to_write


def rolling_restart(
    topology: Topology, state: State, primary: Seat, settings: Sequence[Phase] = ()
) -> tuple[tuple[Phase, ...], tuple[Hazard, ...]]:
    """The phases for all needed restarts, and for the primary or zone that the user chose; with their hazards.

    `settings` are the phases that change settings before the restarts.

    Raises:
        PlanError: ``downgrades``, ``upgrade-path``, ``sync-lacks-memory``.
    """
    todo = [seat for seat in topology.nodes if seat in state.outdated]
    for seat in todo:
        require_upgrade_path(topology, seat, state.servers[seat])
    phases = [*_sentinel_phases(topology, state)]
    # The server is standalone, or all its replicas are down.
    if todo and topology.nodes == (primary,):
        hazards = restart_hazards(topology, primary, state, planned_settings(primary, settings))
        return (*phases, _restart(topology, primary, state)), tuple(hazards)
    if todo and state.servers[primary].keys:
        require_sync_memory(primary, state.servers[primary].memory, state.memory.get(primary, 0))
    first: tuple[Phase, ...] = ()
    if primary.leaving:  # restarted proxies may know only the servers that stay
        heir = next_primary(topology, state, primary)
        first, primary = switchover_phases(topology, state, primary, heir), heir
    stays = keeps_its_role(topology, state, primary)
    hands_over = primary in todo and not stays
    leading = next_primary(topology, state, primary, todo) if hands_over else primary
    shard = RollingShard(topology.nodes, primary, leading if hands_over else None)
    unlinked = [seat for seat in todo if not state.servers[seat].primary_link_up]
    for turn in roll([shard], todo, unlinked=unlinked, limits=WaveLimits()):
        if isinstance(turn, Failover):
            phases += switchover_phases(topology, state, turn.primary, turn.node)
        else:
            phases += [_restart(topology, seat, state) for seat in turn]
    if stays:
        return tuple(phases), tuple(_unwatched_hazards(primary, state, planned_settings(primary, settings)))
    asked = topology.asked_primary
    if asked is None and not leading.in_primary_zone and primary_zone(topology):
        unfit = {*newer_members(topology.nodes, state.servers, state.upgraded), *without_index(state.differing)}
        heirs = [seat for seat in in_primary_zone(topology.nodes) if seat not in unfit]
        # The zone is not worth keys that expire early.
        heirs = [seat for seat in heirs if not expires_early(state.servers[seat], state.servers[leading])]
        if heirs and state.stranded.keys() <= state.upgraded:
            asked = next_primary(topology, state, leading, todo, among=heirs)
    if asked is not None and asked != leading:
        phases += switchover_phases(topology, state, leading, asked)
    return (*first, *phases), tuple(_write_pauses(topology, state, todo))


def _sentinel_phases(topology: Topology, state: State) -> Iterator[Phase]:
    """Restart the outdated Sentinels. Those outside a wave are always enough for a failover."""
    waiting = [seat for seat in topology.sentinels if seat in state.outdated]
    limits = WaveLimits(wave_size(topology.max_unavailable, topology.down), alone=state.unmanaged)
    while waiting:
        is_first = len(waiting) == len(topology.sentinels)
        spare_votes = len(topology.sentinels) - topology.votes_needed
        most = 1 if is_first else max(1, min(limits.size, spare_votes))
        wave = limits.first_wave(waiting, {})[:most]
        phases = [restart_phase(seat, state) for seat in wave]
        yield replace(phases[0], steps=tuple(steps_of(phases)))
        waiting = [seat for seat in waiting if seat not in wave]


def keeps_its_role(topology: Topology, state: State, primary: Seat) -> bool:
    """Whether the primary is taken over without a failover, and before Sentinels watch it.

    Without Sentinels, clients know only its address. After a failover, they would write to a replica.
    """
    is_old = primary in state.unmanaged and primary in state.outdated
    stays = not primary.leaving and topology.asked_primary in (None, primary)
    return is_old and stays and not state.watches


def _unwatched_hazards(primary: Seat, state: State, new_settings: Settings) -> Iterator[Hazard]:
    return hazards_without_successor(
        primary.name,
        state.servers[primary],
        outage=f"no Sentinel watches {primary}, so it stays the primary: it serves no client during its takeover",
        key_loss="",
        new_settings=new_settings,
    )


def _restart(topology: Topology, seat: Seat, state: State) -> Phase:
    view = state.servers[seat]
    may_not_fit = view.aof_enabled and seat in topology.resize.shrinking
    return restart_phase(seat, state, rewrite=may_not_fit or needs_rewrite(topology, view))


def restart_phase(seat: Seat, state: State, *, rewrite: bool = False) -> Phase:
    """Restart one server or Sentinel. The time limit includes loading its data and copying that of the primary."""
    memory = max(view.memory for view in state.servers.values()) if seat in state.servers else 0
    damaged = seat in state.servers and may_have_damaged_aof(state.servers[seat])
    takes_over = seat in state.unmanaged
    foreign_aof = takes_over and seat in state.servers and may_have_foreign_commands(state.servers[seat])
    reasons, after_rewrite = state.outdated[seat], damaged or rewrite or foreign_aof
    step = Restart(seat, "; ".join(reasons), after_rewrite=after_rewrite, takes_over=takes_over, reasons=reasons)
    return Phase(step.verb, (step,), Until.RESTARTED, restart_limit(memory))


def _write_pauses(topology: Topology, state: State, restarted: Sequence[Seat]) -> Iterator[Hazard]:
    """The hazard that the primary rejects writes during a restart, if `min-replicas-to-write` needs all replicas."""
    restarted = [seat for seat in restarted if seat not in state.stranded]  # the primary lacks these already
    if not restarted or replicas_to_write(dict(topology.settings)) < len(topology.nodes) - 1:
        return
    views = {seat: [view for other, view in state.servers.items() if other != seat] for seat in restarted}
    who = f"{topology.primary_name} has as many replicas as min-replicas-to-write asks for: it"
    yield write_pause_hazard(
        topology.primary_name, who, [resync(state.servers[seat], views[seat]) for seat in restarted]
    )
