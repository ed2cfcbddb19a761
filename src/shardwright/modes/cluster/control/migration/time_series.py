"""What RedisTimeSeries needs from a cluster that changes.

A slot move takes a time series along without its compaction rules, because DUMP leaves them out. Before version 8.10, the
module also learns of other shards only when it is told to look: until then, TS.MRANGE and TS.MGET answer with a part of
the data, and with no error.
"""

from __future__ import annotations

from collections.abc import Iterator

from shardwright.engines.known_modules import TIME_SERIES, TIME_SERIES_FOLLOWS_CLUSTER
from shardwright.errors import ApplyError
from shardwright.members.run_context import RunContext
from shardwright.members.settings.control.module_data import TIMEOUT, series_with_rules
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.plan import Hazard, Phase, PhaseKind, Plan, RefreshTimeSeries, Until
from shardwright.model.progress import reporting
from shardwright.model.slot_steps import MigrateSlots, leaving_slots
from shardwright.model.slots import slot_of
from shardwright.model.wire import ReplyError, Silence
from shardwright.model.wording import key_text
from shardwright.modes.cluster.commands import REFRESH_TIME_SERIES
from shardwright.modes.cluster.observation import NodeView
from shardwright.modes.cluster.state import ClusterState
from shardwright.ports import Transport
from shardwright.server.replies import printable

_REFRESH = "refresh time series"


def rule_hazards(made: Plan, state: ClusterState, transport: Transport) -> Iterator[Hazard]:
    """A hazard for each server that gives away a time series with compaction rules.

    Raises:
        ObservationError: ``command-unanswered``.
    """
    for seat, slots in leaving_slots(step for step in made.steps if isinstance(step, MigrateSlots)).items():
        if _module_version(state.nodes[seat].view) is None:
            continue
        for key in series_with_rules(seat, transport):
            if slot_of(key) in slots:
                text = (
                    f"{seat} gives away time series with compaction rules, such as {key_text(key)}. They move without "
                    "their rules, so downsampling stops until you create these again with TS.CREATERULE"
                )
                yield Hazard(HazardKind.LOSES_INDEXES, f"rules of {seat}", text)
                break


def refresh_time_series(state: ClusterState, context: RunContext) -> None:
    """Make each server whose module needs it read the shards of the cluster again.

    No server says what its module has read, and a failover or a killed run may have outdated that. So this is sent in
    each run. It changes no data, and counts as a step only in a run that has changed something else.

    Raises:
        ApplyError: ``step-refused``.
    """
    versions = {seat: _module_version(view) for seat, view in state.views.items()}
    seats = [
        seat for seat, version in versions.items() if version is not None and version < TIME_SERIES_FOLLOWS_CLUSTER
    ]
    if not seats:
        return
    if context.record.words:
        steps = tuple(map(RefreshTimeSeries, seats))
        context.record.extend([Phase(_REFRESH, steps, Until.DONE, TIMEOUT, kind=PhaseKind.REPAIR)])
    with reporting(context.progress, _REFRESH):
        for seat, answer in context.transport.ask(
            dict.fromkeys(seats, (REFRESH_TIME_SERIES,)), timeout=TIMEOUT
        ).items():
            reply = ReplyError(answer.detail) if isinstance(answer, Silence) else answer[0]
            if isinstance(reply, ReplyError):
                text = (
                    f"{seat} did not take {REFRESH_TIME_SERIES[0]!s}, so its queries of time series may miss other "
                    f"shards: {printable(reply.message)}"
                )
                raise ApplyError("step-refused", text, hint="fix what the server reports, and deploy again")


def _module_version(view: NodeView) -> int | None:
    return next((module.version for module in view.modules or () if module.name == TIME_SERIES), None)
