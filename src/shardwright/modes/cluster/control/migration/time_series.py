"""What RedisTimeSeries needs from a cluster that changes.

A slot move takes a time series along without its compaction rules, because DUMP leaves them out. Before version 8.10, the
module also learns of other shards only when it is told to look: until then, TS.MRANGE and TS.MGET answer with a part of
the data, and with no error.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace

from shardwright.engines.known_modules import TIME_SERIES, TIME_SERIES_FOLLOWS_CLUSTER
from shardwright.errors import ApplyError
from shardwright.members.run_context import RunContext
from shardwright.members.settings.control.module_data import TIMEOUT, series_with_rules
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.plan import Failover, Hazard, Phase, PhaseKind, Plan, Promote, RefreshTimeSeries, Restart, Until
from shardwright.model.progress import reporting
from shardwright.model.seat import Seat
from shardwright.model.server_modules import ModuleState
from shardwright.model.slot_steps import FinishSlot, MigrateSlots, leaving_slots
from shardwright.model.slots import slot_of
from shardwright.model.wire import ReplyError, Silence
from shardwright.model.wording import key_text
from shardwright.modes.cluster.commands import REFRESH_TIME_SERIES
from shardwright.modes.cluster.control.observation.observe import read_state
from shardwright.modes.cluster.observation import NodeView
from shardwright.modes.cluster.state import ClusterState
from shardwright.modes.cluster.topology import Topology
from shardwright.ports import Answer, Transport
from shardwright.server.modules import loaded_module, removed_modules
from shardwright.server.replies import printable

_REFRESH = "refresh time series"


def rule_hazards(made: Plan, state: ClusterState, transport: Transport) -> Iterator[Hazard]:
    """A hazard for each server that gives away a time series with compaction rules.

    Raises:
        ObservationError: ``command-unanswered``.
    """
    for seat, slots in leaving_slots(step for step in made.steps if isinstance(step, MigrateSlots)).items():
        if _module(state.nodes[seat].view) is None:
            continue
        for key in series_with_rules(seat, transport):
            if slot_of(key) in slots:
                text = (
                    f"{seat} gives away time series with compaction rules, such as {key_text(key)}. They move without "
                    "their rules, so downsampling stops until you create these again with TS.CREATERULE"
                )
                yield Hazard(HazardKind.LOSES_INDEXES, f"rules of {seat}", text)
                break


def with_refreshes(phases: Iterable[Phase], topology: Topology, state: ClusterState) -> tuple[Phase, ...]:
    """The phases of a preview, each with the refresh that `ViewRefresher` lets follow it.

    The planner can't add these: no server says what its module has read, so a new plan would not have them.
    """
    seats = []
    for seat in _with_fixed_view(state):
        if _module(state.views[seat]) not in removed_modules(topology.modules, state.views[seat].modules):
            seats.append(seat)
    planned = []
    for phase in phases:
        planned.append(phase)
        if outdated := _outdated_by(phase, seats, state):
            planned.append(_refresh_phase(outdated))
    return tuple(planned)


class ViewRefresher:
    """Refreshes the modules whose view one phase outdates. `before` is the state that the phase was planned on."""

    def __init__(self, phase: Phase, before: ClusterState, topology: Topology, context: RunContext) -> None:
        self._phase, self._before, self._topology, self._context = phase, before, topology, context
        self._seats = _outdated_by(phase, _with_fixed_view(before), before)
        self._starting = [step.node for step in phase.steps if isinstance(step, Restart) and step.node in self._seats]

    def catch_started(self) -> None:
        """Refresh each restarted server as soon as it takes commands. It serves clients long before its phase ends."""
        if not self._starting:
            return
        answers = self._context.transport.ask(dict.fromkeys(self._starting, (REFRESH_TIME_SERIES,)), timeout=TIMEOUT)
        self._starting = [seat for seat, answer in answers.items() if _failure(answer)]

    def finish(self, after: ClusterState | None) -> None:
        """Refresh them at the end of the phase. Also call it if the phase was given up: it may have had its effect.

        Raises:
            ApplyError: ``step-refused``.
        """
        if not self._seats:
            return
        after = after or read_state(self._topology, self._context.transport)
        # A restart may have removed or upgraded the module.
        seats = [seat for seat in _with_fixed_view(after) if not after.views[seat].loading]
        if outdated := _outdated_by(self._phase, seats, self._before):
            self._context.record.extend([_refresh_phase(outdated)])
            _refresh(outdated, self._context)


def refresh_time_series(state: ClusterState, context: RunContext) -> None:
    """Make each server whose module needs it read the shards of the cluster again.

    No server says what its module has read, and a failover or a killed run may have outdated that. So this is sent in
    each run. It changes no data, and counts as a step only in a run that has changed something else.

    Raises:
        ApplyError: ``step-refused``.
    """
    seats = _with_fixed_view(state)
    if not seats:
        return
    if context.record.words:
        context.record.extend([replace(_refresh_phase(seats), kind=PhaseKind.REPAIR)])
    with reporting(context.progress, _REFRESH):
        _refresh(seats, context)


def _outdated_by(phase: Phase, seats: Sequence[Seat], before: ClusterState) -> list[Seat]:
    """Those of `seats` whose module has no view after the phase, or a wrong one. A view has only the primaries."""
    restarted = {step.node for step in phase.steps if isinstance(step, Restart)}
    changes_owners = any(isinstance(step, Failover | Promote | MigrateSlots | FinishSlot) for step in phase.steps)
    # A primary without replicas restarts as it is, and its pod may come back with another address.
    restarts_primary = bool(restarted.difference(before.links, before.links.values()))
    return [seat for seat in seats if changes_owners or restarts_primary or seat in restarted]


def _refresh_phase(seats: Iterable[Seat]) -> Phase:
    return Phase(_REFRESH, tuple(map(RefreshTimeSeries, seats)), Until.DONE, TIMEOUT)


def _refresh(seats: Sequence[Seat], context: RunContext) -> None:
    for seat, answer in context.transport.ask(dict.fromkeys(seats, (REFRESH_TIME_SERIES,)), timeout=TIMEOUT).items():
        if failure := _failure(answer):
            text = (
                f"{seat} did not take {REFRESH_TIME_SERIES[0]!s}, so its queries of time series may miss other "
                f"shards: {printable(failure)}"
            )
            raise ApplyError("step-refused", text, hint="fix what the server reports, and deploy again")


def _failure(answer: Answer) -> str:
    if isinstance(answer, Silence):
        return answer.detail or answer.reason
    return answer[0].message if isinstance(answer[0], ReplyError) else ""


def _with_fixed_view(state: ClusterState) -> list[Seat]:
    """The servers whose module reads the shards only when it is told to."""
    modules = {seat: _module(view) for seat, view in state.views.items()}
    return [seat for seat, module in modules.items() if module and module.version < TIME_SERIES_FOLLOWS_CLUSTER]


def _module(view: NodeView) -> ModuleState | None:
    return loaded_module(view.modules, TIME_SERIES)
