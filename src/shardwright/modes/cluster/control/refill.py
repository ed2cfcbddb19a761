"""`refill`: gives the slots of lost shards to new primaries, but only after these have the keys of a backup.

A new primary joins the cluster without slots, so it refuses clients. It keeps nothing on disk until it has all keys,
because a server that starts with keys of unowned slots takes these slots. The lost owners are forgotten last. So if
the run or a server is killed, no client sees a part of the data, and the next run starts again.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import reduce
from operator import sub

from shardwright.errors import ApplyError, PlanError
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.plan import AddSlots, Configure, Hazard, Meet, Phase, Plan, SetEpoch, Until, steps_of
from shardwright.model.seat import Seat
from shardwright.model.shard_state import ShardState
from shardwright.model.slots import SlotSet
from shardwright.model.wire import Silence
from shardwright.modes.cluster.control.carry_out import PhaseRunner
from shardwright.modes.cluster.control.converge import await_views
from shardwright.modes.cluster.control.databases import count_keys
from shardwright.modes.cluster.control.observe import TIMEOUT, observe, refit
from shardwright.modes.cluster.control.read_restart_needs import RestartNeeds
from shardwright.modes.cluster.observation import Role
from shardwright.modes.cluster.plan.form import prepare_phase
from shardwright.modes.cluster.plan.functions import functions_phase
from shardwright.modes.cluster.plan.lost_shards import WHILE_RESTORING, give_up_lost_shards_phase, is_restoring
from shardwright.modes.cluster.plan.refusals import leftover_ids, lost_owners, refuse_failing_disks, refuse_unsafe_state
from shardwright.modes.cluster.plan.slot_owners import assign
from shardwright.modes.cluster.state import ClusterState
from shardwright.modes.cluster.topology import Topology
from shardwright.modes.replication.setting_trials import BYTES_A_SECOND
from shardwright.modes.run_context import RunContext


@dataclass(frozen=True, slots=True)
class Refill:
    """What `refill` will do.

    Attributes:
        topology: fitted to the cluster. It also names the settings of `WHILE_RESTORING`, so that looks read them.
        shards: the new primaries, each with the slots that it gets; empty if no slots are lost.
        hazards: keys on these servers that do not come from an interrupted run.
        before, after: the phases around the writing of the keys.
    """

    topology: Topology
    shards: tuple[ShardState, ...] = ()
    hazards: tuple[Hazard, ...] = ()
    before: tuple[Phase, ...] = ()
    after: tuple[Phase, ...] = ()


def plan_refill(topology: Topology, context: RunContext) -> Refill:
    """Find the lost slots, and the servers for them. Changes nothing.

    Raises:
        ShardwrightError: ``no-shard-left``, ``no-server-for-shard``, or see `refuse_unsafe_state`.
    """
    wanted = dict((*topology.live, *topology.settings))
    topology = replace(topology, settings=tuple((WHILE_RESTORING | wanted).items()))
    topology, state = refit(topology, await_views(topology, context), context.transport)
    refuse_unsafe_state(topology, state)
    rest = give_up_lost_shards_phase(state)[2]
    if not rest.uncovered or (not lost_owners(state) and _has_keys_of(rest.uncovered, state)):
        return Refill(topology)
    owners = sorted(seat for seat, node in state.nodes.items() if node.slots)
    if not owners:
        hint = (
            f"remove the empty servers:  shardwright remove {ENVIRONMENT} --data confirm_data={topology.name}  "
            "then restore without loses-shard"
        )
        raise PlanError("no-shard-left", "no server owns a slot, so there is no cluster to repair", hint=hint)
    shards = _new_shards(topology, rest)
    seats, usual = [shard.primary for shard in shards], {**state.nodes[owners[0]].view.settings, **wanted}
    epochs = (s for s in steps_of([prepare_phase(topology, rest, assign(topology, rest))]) if isinstance(s, SetEpoch))
    slots = Phase("assign slots", tuple(AddSlots(shard.primary, shard.slots) for shard in shards), Until.PREPARED, 20.0)
    before = (
        Phase("prepare", tuple(epochs), Until.PREPARED, 20.0),
        Phase("introduce", tuple(Meet(seat, owner) for seat in seats for owner in owners), Until.INTRODUCED, 60.0),
        Phase("prepare the restore", _configure(seats, WHILE_RESTORING, temporary=True), Until.WRITABLE, 60.0),
        functions_phase(state, slots),
    )
    after = Phase("end the restore", _configure(seats, usual, temporary=False), Until.CONFIGURED, 60.0), slots
    hazards = tuple(_other_keys(seats, rest, context))
    refuse_failing_disks(topology, state, Plan(after, (), ""))
    return Refill(topology, shards, hazards, tuple(phase for phase in before if phase and phase.steps), after)


def refill(made: Refill, context: RunContext, write: Callable[[], object], check: Callable[[], object]) -> None:
    """Carry out `made`. `write` writes the keys. `check` raises an error if the servers have lost them since.

    Raises:
        ShardwrightError: a server refused a step, or a wait timed out.
    """
    runner = PhaseRunner(made.topology, context, RestartNeeds())

    def look() -> ClusterState:
        if context.lock is not None:
            context.lock.require()
        state = await_views(made.topology, context)
        refuse_unsafe_state(made.topology, state)  # a lost owner may come back meanwhile
        if more := reduce(sub, (shard.slots for shard in made.shards), give_up_lost_shards_phase(state)[2].uncovered):
            text = f"the slots {more} were lost during the restore"
            raise ApplyError("restore-failed", text, hint="run the same command again")
        return state

    for phase in made.before:
        runner.carry_out(phase, look(), last=True)
    write()
    settings, slots = made.after
    filled = look()
    held = sum(filled.views[shard.primary].memory_used for shard in made.shards)  # goes to append-only files
    settings = replace(settings, limit=settings.limit + held / BYTES_A_SECOND)
    for last in filter(None, (settings, give_up_lost_shards_phase(filled)[0], slots)):
        state = look()
        check()
        runner.carry_out(last, state, last=True)


def _configure(seats: Sequence[Seat], values: Mapping[str, str], *, temporary: bool) -> tuple[Configure, ...]:
    return tuple(Configure(seat, name, values[name], temporary) for seat in seats for name in WHILE_RESTORING)


def _has_keys_of(slots: SlotSet, state: ClusterState) -> bool:
    """Whether a primary has all keys of these unowned slots. An ordinary plan then gives it the slots."""
    return any(slot in slots for view in state.views.values() if not is_restoring(view) for slot in view.stray)


def _new_shards(topology: Topology, state: ClusterState) -> tuple[ShardState, ...]:
    """Share the unowned slots among the shards that have none. The last of them takes what is left."""
    assignment, free = assign(topology, state), state.uncovered
    nodes = ((shard, state.nodes[assignment.primary_of(shard)]) for shard in topology.shards)
    foreign = leftover_ids(state)
    empty = [(shard, n.seat) for shard, n in nodes if n.role is Role.PRIMARY and not n.slots and n.id not in foreign]
    if not empty:
        text = f"the slots {free} have no owner, and no shard of cluster.yml has new, empty servers"
        hint = (
            "add hosts for one more shard; or let clients see the keys arrive:  "
            f"shardwright deploy {ENVIRONMENT} --data allow=loses-shard  then restore with --shard"
        )
        raise PlanError("no-server-for-shard", text, hint=hint)
    found = []
    for shard, seat in empty:
        if share := free if seat == empty[-1][1] else free.take(shard.quota):
            found.append(ShardState(shard.name, share, 0, seat, tuple(m for m in shard.members if m != seat)))
            free -= share
    return tuple(found)


def _other_keys(seats: Sequence[Seat], state: ClusterState, context: RunContext) -> Iterator[Hazard]:
    """A hazard for each server with keys, unless an interrupted run has joined it and written them."""
    loads = {seat: state.nodes[seat].view.load for seat in seats if state.nodes[seat].view.keys}
    counted = count_keys(dict.fromkeys(loads, state.uncovered), loads, context.transport, TIMEOUT)
    later = observe(context.transport, loads, ["dir"]).views  # keys may expire meanwhile
    for seat, load in loads.items():
        ours = 0 if isinstance(counts := counted[seat], Silence) else sum(counts.values())
        if not state.nodes[seat].knows or seat not in later or ours < later[seat].keys:
            yield Hazard("resets-nonempty-node", str(seat), f"{seat} holds {load.keys:,} keys, which would be deleted")
