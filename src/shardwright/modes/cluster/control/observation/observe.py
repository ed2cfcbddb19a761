"""`observe`: reads the views of all nodes at once. Read-only.

Primaries get two more questions if the first look shows a need. If a slot is open or has no owner: how many of its keys
they hold, because a new owner would hide keys that another node still has. If there are functions: their code.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace

from shardwright.engines.product import Capability
from shardwright.errors import ObservationError
from shardwright.members.replication.zones import ZONE
from shardwright.members.settings.control.read_clients import loads_with_clients
from shardwright.model.seat import Seat
from shardwright.model.slots import ALL_SLOTS, SlotSet
from shardwright.model.wire import Silence
from shardwright.modes.cluster.control.observation.databases import count_keys, count_outside
from shardwright.modes.cluster.keep_observed_shards import keep_observed_shards
from shardwright.modes.cluster.merge_views import merge_views
from shardwright.modes.cluster.observation import NodeView, Observation, Role
from shardwright.modes.cluster.parsing import look_commands, parse_view, with_client_ports, with_inner_ports
from shardwright.modes.cluster.server_features import supports
from shardwright.modes.cluster.state import ClusterState
from shardwright.modes.cluster.topology import Topology
from shardwright.ports import TIMEOUT, Answer, ReplyError, Transport
from shardwright.server.commands import LIST_FUNCTIONS
from shardwright.server.error_replies import silence_reason
from shardwright.server.file_defaults import FILE_DEFAULTS
from shardwright.server.function_libraries import hashes, read_libraries
from shardwright.server.last_save import ON_EXIT
from shardwright.server.modules import LIST_MODULES, read_modules
from shardwright.server.replies import Unreadable, printable
from shardwright.server.temporary_settings import undone_by_any_run

ALWAYS = (
    "maxmemory",
    "maxmemory-policy",
    "maxclients",
    "min-replicas-to-write",
    "min-replicas-max-lag",
    "cluster-preferred-endpoint-type",
    "cluster-blacklist-ttl",
    "cluster-require-full-coverage",
    "busy-reply-threshold",
    "cluster-databases",
    "dir",
    "pidfile",
    ON_EXIT,
    *FILE_DEFAULTS,
    ZONE,
    *(row.name for row in undone_by_any_run(sharded=True)),
)
"""Settings that are read even if `cluster.yml` does not name them.

They show whether a target has memory and databases for more slots, whether clients can connect, write and follow
redirections, how long the servers refuse a forgotten node, whether a restore is unfinished, whether their data
directories exist, who runs them, whether they save when they stop, and how much they keep for replicas.
"""


def read_state(topology: Topology, transport: Transport, *, timeout: float = TIMEOUT) -> ClusterState:
    """Read the state of all nodes of `topology`, and of its spares that are in the cluster."""
    names = [name for name, _ in (*topology.live, *topology.settings)]
    seen = observe(transport, topology.living, [*dict.fromkeys([*names, *ALWAYS])], timeout=timeout)
    loads = loads_with_clients(seen.views, dict(topology.settings), transport, timeout)
    views = {seat: replace(view, load=loads[seat]) if seat in loads else view for seat, view in seen.views.items()}
    return merge_views(Observation(views, seen.silences), topology.spares)


def read_fitted_state(topology: Topology, transport: Transport) -> tuple[Topology, ClusterState]:
    """Read the state and fit the topology to it. Returns both; the state fits the spares of the new topology."""
    state = read_state(topology, transport)
    return refit(topology, state, transport)


def refit(topology: Topology, state: ClusterState, transport: Transport) -> tuple[Topology, ClusterState]:
    """Fit the topology to a state that was just read. Reads the state again only if the spares have changed."""
    fitted = keep_observed_shards(topology, state)
    return fitted, state if fitted.spares == topology.spares else read_state(fitted, transport)


def observe(
    transport: Transport, seats: Iterable[Seat], settings: Sequence[str], *, timeout: float = TIMEOUT
) -> Observation:
    """Read the views of `seats`. `settings` are the names to read with CONFIG GET.

    Takes at most about twice `timeout` seconds. A node that fails becomes a silence, never an exception.
    """
    look = look_commands(settings)
    answers = transport.ask(dict.fromkeys(seats, (*look, LIST_MODULES)), timeout=timeout)
    views: dict[Seat, NodeView] = {}
    silences: dict[Seat, Silence] = {}
    for seat, answer in answers.items():
        if isinstance(answer, Silence):
            silences[seat] = answer
        elif isinstance(seen := read_view(seat, answer[: len(look)], transport), Silence):
            silences[seat] = seen
        else:
            views[seat] = replace(seen, modules=read_modules(answer[-1]) if len(answer) > len(look) else None)
    return Observation(_with_functions(_with_stray_keys(views, transport, timeout), transport, timeout), silences)


def read_view(seat: Seat, answer: Answer, transport: Transport) -> NodeView | Silence:
    """The node's view from its answer to `look_commands`, or a silence that says why there is none."""
    if isinstance(answer, Silence):
        return answer
    try:
        at = transport.endpoint(seat)
    except ObservationError as error:
        return Silence(seat, "unresolved", printable(error.message))
    refused = next((reply for reply in answer[:4] if isinstance(reply, ReplyError)), None)
    if refused is not None:
        return Silence(seat, silence_reason(refused.message), printable(refused.message), at.host, at.port)
    try:
        view = parse_view(seat, at.host, at.port, with_client_ports(answer, at.port, at.tls_port))
    except Unreadable as error:
        return Silence(seat, "unreadable", printable(str(error)), at.host, at.port)
    return with_inner_ports(view) if at.exposed else view


def _with_stray_keys(views: Mapping[Seat, NodeView], transport: Transport, timeout: float) -> dict[Seat, NodeView]:
    doubtful = _unclear_slots(views.values())
    holders = [e for e, v in views.items() if v.keys and v.myself.role is Role.PRIMARY]
    if not doubtful or not holders:
        return dict(views)
    loads = {seat: views[seat].load for seat in holders}
    found = dict(views)
    for seat, counts in count_keys(dict.fromkeys(holders, doubtful), loads, transport, timeout).items():
        if not isinstance(counts, Silence):
            found[seat] = replace(views[seat], stray={slot: n for slot, n in counts.items() if n})
    return _with_untold_keys(found, transport, timeout)


def _with_untold_keys(views: Mapping[Seat, NodeView], transport: Transport, timeout: float) -> dict[Seat, NodeView]:
    """Add the moved keys of a Redis that has replaced the target of a move, and does not tell their slots.

    It has no marks, but keys outside its slots. Each slot whose move has lost its target may have all of them.
    """
    primaries = {seat: view for seat, view in views.items() if view.myself.role is Role.PRIMARY}
    targets = {view.id for view in primaries.values()}
    moves = [move for view in primaries.values() for move in view.myself.migrating if move[0] in view.myself.slots]
    told: dict[Seat, SlotSet] = {}
    untold: dict[Seat, SlotSet] = {}
    for seat, view in primaries.items():
        slots = SlotSet.of(*(slot for slot, target in moves if target == view.id or target not in targets))
        counted = view.myself.slots | SlotSet.of(*dict(view.myself.importing))
        if view.keys and slots - counted and supports(view, Capability.COUNTS_ONLY_OWN_SLOTS):
            told[seat], untold[seat] = counted, slots - counted
    found = dict(views)
    loads = {seat: views[seat].load for seat in told}
    for seat, keys in count_outside(told, loads, transport, timeout).items() if told else ():
        if keys:
            found[seat] = replace(views[seat], stray={**dict.fromkeys(untold[seat], keys), **views[seat].stray})
    return found


def _with_functions(views: Mapping[Seat, NodeView], transport: Transport, timeout: float) -> dict[Seat, NodeView]:
    """Add the functions of primaries that have some. Replicas have the same functions as their primaries."""
    holders = [e for e, v in views.items() if v.libraries and v.myself.role is Role.PRIMARY]
    answers = transport.ask(dict.fromkeys(holders, (LIST_FUNCTIONS,)), timeout=timeout) if holders else {}
    read = {e: hashes(read_libraries(answer[0])) for e, answer in answers.items() if not isinstance(answer, Silence)}
    return {e: replace(view, functions=read[e]) if e in read else view for e, view in views.items()}


def _unclear_slots(views: Iterable[NodeView]) -> SlotSet:
    """Slots that are open or have no owner.

    For a node that answered, its own list of slots counts: its peers may still list slots that it has given up.
    """
    seen = list(views)
    asked = {view.id for view in seen}
    owned = SlotSet()
    open_slots: list[int] = []
    for view in seen:
        owned |= view.myself.slots
        for peer in view.peers:
            if peer.id not in asked:
                owned |= peer.slots
        open_slots += [slot for slot, _ in (*view.myself.migrating, *view.myself.importing)]
    return (ALL_SLOTS - owned) | SlotSet.of(*open_slots)
