"""`ClusterMode`: implements `modes.mode.Mode` for Redis Cluster.

Each use case is a module of `control`. It is imported only when it runs: loading a spec needs none of them.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from shardwright.members.replication.asked_primary import servers_called
from shardwright.model.new_processes import NewProcesses
from shardwright.model.plan import Hazard, Phase
from shardwright.model.process import SERVER, Process
from shardwright.model.report import Finding, Report
from shardwright.model.saved_plan import SavedPlan
from shardwright.model.seat import Seat
from shardwright.model.servers import Servers
from shardwright.model.shard_state import ShardState
from shardwright.modes.cluster.placement import place
from shardwright.modes.cluster.platform_shards import require_apart
from shardwright.modes.cluster.processes import processes
from shardwright.modes.cluster.topology import Topology
from shardwright.ports import Transport
from shardwright.server.host_drift import HostDrift
from shardwright.server.users import UserLines, Users, member_lines
from shardwright.spec.model import ClusterSpec

if TYPE_CHECKING:
    from shardwright.members.replication.down_members import Obstacle
    from shardwright.members.replication.survey import ReadDisks, ShardSurvey
    from shardwright.members.replication.vanished_hosts import Vanished
    from shardwright.members.run_context import RunContext
    from shardwright.model.placement import Placement, SurvivalChange
    from shardwright.modes.cluster.control.proof import RunResult
    from shardwright.modes.cluster.control.run import PlanPreview
    from shardwright.modes.mode import DrillOrder, Maintenance


@dataclass(frozen=True, slots=True)
class ClusterMode:
    """A Redis Cluster with its topology. If `canary` is set in the spec, verification writes a key in every shard."""

    spec: ClusterSpec
    topology: Topology

    @classmethod
    def of(cls, spec: ClusterSpec, seats: Sequence[Seat]) -> ClusterMode:
        """The mode for this spec on these seats."""
        return cls(spec, place(spec, seats))

    @property
    def servers(self) -> Servers:
        """See `Mode.servers`."""
        return self.topology

    @property
    def processes(self) -> Mapping[Seat, Sequence[Process]]:
        """See `Mode.processes`."""
        return processes(self.spec, self.topology)

    @property
    def placement(self) -> Placement:
        """See `Mode.placement`."""
        from shardwright.modes.cluster.planned_placement import planned_placement

        return planned_placement(self.topology)

    @property
    def client_seats(self) -> tuple[Seat, ...]:
        """See `Mode.client_seats`."""
        return self.topology.nodes

    def with_even_primaries(self) -> ClusterMode:
        """See `Mode.with_even_primaries`."""
        return replace(self, topology=replace(self.topology, even_primaries=True))

    def with_moving_replicas(self) -> ClusterMode:
        """See `Mode.with_moving_replicas`."""
        return replace(self, topology=replace(self.topology, moves_replicas=True))

    def with_primary(self, name: str) -> ClusterMode:
        """See `Mode.with_primary`. Commas separate the names for several shards.

        A name that stands for no single server can only choose between copies. `RecoveryRun.decide` refuses the others.
        """
        asked = set()
        for one in name.split(","):
            found = servers_called(one, (*self.topology.nodes, *self.topology.spares))
            if len(found) == 1:
                asked.add(found[0])
        return replace(self, topology=replace(self.topology, asked_primaries=frozenset(asked)))

    def _reached(self, context: RunContext) -> Topology:
        """The topology, with a note of the hosts whose files this run does not write, and of the members that it skips."""
        topology = self.topology.leaving_out(context.left_out)
        return replace(topology, down=context.down, forms_quickly=topology.forms_quickly and context.guarded)

    def obstacle_without(self, context: RunContext) -> Obstacle | None:
        """See `Mode.obstacle_without`."""
        from shardwright.modes.cluster.control.outages.down_members import obstacle_without

        return obstacle_without(self._reached(context), context)

    def preview_plan(self, context: RunContext, new: NewProcesses | None = None) -> PlanPreview:
        """See `Mode.preview_plan`."""
        from shardwright.modes.cluster.control.run import preview_plan

        require_apart(self.topology)
        return preview_plan(self._reached(context), context, new)

    def survival_change(self, context: RunContext, new: NewProcesses) -> SurvivalChange:
        """See `Mode.survival_change`."""
        from shardwright.modes.cluster.control.growth import glance_at_growth
        from shardwright.modes.cluster.survival_change import survival_change

        topology = self._reached(context)
        return survival_change(topology, glance_at_growth(topology, context, new))

    def needed_spares(self, context: RunContext, stopped: Collection[Seat], *, waits: bool) -> Sequence[Seat]:
        """See `growth.needed_spares`."""
        from shardwright.modes.cluster.control.growth import needed_spares

        return needed_spares(self._reached(context), context, stopped, waits=waits)

    def upgrade_hazards(self, context: RunContext, restarted: Collection[Seat]) -> tuple[Hazard, ...]:
        """See `Mode.upgrade_hazards`."""
        from shardwright.members.replication.control.copy_buffers import by_shard
        from shardwright.members.replication.control.upgrade_hazards import upgrade_hazards
        from shardwright.modes.cluster.control.observation.observe import read_state

        topology = self._reached(context)
        state = read_state(topology, context.transport)
        members = {seat: view for seat, view in state.working_views.items() if view.peers and not seat.leaving}
        shards = by_shard(members, state.data_of)
        return tuple(upgrade_hazards(restarted, shards, self.spec.replicas, topology.settings, context))

    def check_saved_plan(self, context: RunContext, saved: SavedPlan) -> None:
        """See `Mode.fit`."""
        from shardwright.members.replication.stale_plan import refuse_stale_plan
        from shardwright.modes.cluster.control.run import preview_plan

        seen = preview_plan(self._reached(context), context.for_saved_plan(saved))
        refuse_stale_plan(saved, seen.basis, seen.made)

    def vanished(self, transport: Transport) -> list[Vanished]:
        """See `Mode.vanished`."""
        from shardwright.modes.cluster.control.observation.observe import read_state
        from shardwright.modes.cluster.plan.vanished_nodes import vanished_nodes

        return [*vanished_nodes(self.topology, read_state(self.topology, transport)).values()]

    def refuse_harmful_settings(self, context: RunContext, running: Iterable[Seat]) -> Sequence[Seat]:
        """See `Mode.refuse_harmful_settings`."""
        from shardwright.modes.cluster.control.check_new_settings import refuse_harmful_settings

        return refuse_harmful_settings(self._reached(context), running, context)

    def member_lines(self, running: Collection[Users]) -> UserLines:
        """See `Mode.member_lines`."""
        return {SERVER: member_lines(self.spec.security, running)}

    def admit_passwords(self, context: RunContext, servers: Sequence[Seat]) -> None:
        """See `Mode.admit_passwords`."""
        assert context.rotation is not None
        with context.recording_rotation():
            context.rotation.admit(servers, context.progress, before_files=True)

    def deploy(
        self,
        context: RunContext,
        *,
        extra_findings: Iterable[Finding],
        saved_plan: SavedPlan | None,
        before_proof: Callable[[], object] = tuple,
    ) -> RunResult:
        """See `Mode.deploy`."""
        from shardwright.modes.cluster.control.run import form_and_verify

        require_apart(self.topology)
        return form_and_verify(
            self._reached(context),
            context,
            canary=self.spec.canary,
            extra_findings=extra_findings,
            saved_plan=saved_plan,
            before_proof=before_proof,
        )

    def survey(self, context: RunContext, read_disks: ReadDisks, now: float) -> tuple[ShardSurvey, ...]:
        """See `Mode.survey`."""
        from shardwright.modes.cluster.control.observation.survey import survey

        return survey(self.topology, context, read_disks, now)

    def promote(self, context: RunContext, seat: Seat, *, deposes: bool) -> None:
        """See `Mode.promote`."""
        from shardwright.modes.cluster.control.outages.promotion import promote

        promote(self.topology, context, seat, deposes=deposes)

    def preview_split(self, context: RunContext, heirs: Collection[Seat]) -> tuple[Phase | None, Phase | None]:
        """See `Mode.preview_split`."""
        from shardwright.modes.cluster.control.outages.split import preview_epochs

        return preview_epochs(self.topology, context, heirs), None

    def raise_epochs(self, context: RunContext, heirs: Collection[Seat]) -> str:
        """See `Mode.raise_epochs`."""
        from shardwright.modes.cluster.control.outages.split import raise_epochs

        return raise_epochs(self.topology, context, heirs)

    def await_service(self, context: RunContext, *, is_chosen: bool) -> str:  # noqa: ARG002 - as in `Mode`
        """See `Mode.await_service`."""
        from shardwright.modes.cluster.control.outages.split import await_service

        return await_service(self.topology, context)

    def settled_shards(self, transport: Transport) -> tuple[ShardState, ...]:
        """See `Mode.settled_shards`."""
        from shardwright.modes.cluster.control.observation.observe import read_fitted_state
        from shardwright.modes.cluster.settled_shards import settled_shards

        return settled_shards(*read_fitted_state(self.topology, transport))

    def serving_shards(self, transport: Transport) -> tuple[tuple[ShardState, ...], tuple[str, ...]]:
        """See `Mode.serving_shards`."""
        from shardwright.modes.cluster.control.observation.observe import read_fitted_state
        from shardwright.modes.cluster.settled_shards import serving_shards

        return serving_shards(*read_fitted_state(self.topology, transport))

    def await_ready(self, context: RunContext) -> None:
        """See `Mode.await_ready`."""
        from shardwright.modes.cluster.control.run import await_ready

        await_ready(self._reached(context), context)

    def spread_primaries(self, context: RunContext) -> None:
        """See `Mode.spread_primaries`."""
        from shardwright.modes.cluster.control.run import keep_majority

        keep_majority(self.topology, context)

    def rejoin(self, context: RunContext) -> None:
        """See `Mode.rejoin`."""
        from shardwright.modes.cluster.control.outages.rejoin import rejoin

        rejoin(self.topology, context)

    def hidden_keys(self, seats: Collection[Seat], transport: Transport) -> Sequence[Finding]:
        """See `Mode.hidden_keys`."""
        from shardwright.modes.cluster.control.observation.hidden_keys import hidden_keys_on

        return tuple(hidden_keys_on(seats, transport))

    def maintenance(self, context: RunContext) -> Maintenance:
        """See `Mode.maintenance`."""
        from shardwright.modes.cluster.control.maintenance import ClusterMaintenance

        return ClusterMaintenance(self.topology, context)

    def status(self, context: RunContext) -> Report:
        """See `Mode.status`."""
        from shardwright.modes.cluster.control.observation.status import status

        return status(self.topology, context)

    def verify(self, context: RunContext, *, extra_findings: Iterable[Finding], writes: bool = True) -> RunResult:
        """See `Mode.verify`."""
        from shardwright.modes.cluster.control.proof import verify_only

        return verify_only(self.topology, context, canary=writes and self.spec.canary, extra_findings=extra_findings)

    def drift(self, context: RunContext, *, hosts: HostDrift | None) -> RunResult:
        """See `Mode.drift`."""
        from shardwright.modes.cluster.control.find_drift import find_drift

        return find_drift(self.topology, context, hosts)

    def drill(self, context: RunContext, order: DrillOrder, *, extra_findings: Iterable[Finding]) -> RunResult:
        """See `Mode.drill`."""
        from shardwright.members.drills.control.write_accounting import Client, MemberClient
        from shardwright.members.drills.control.writers import TTL, call_seconds
        from shardwright.members.replication.control.distance import distance
        from shardwright.modes.cluster.control.drill import Drill, drill

        round_trip = distance(self.topology.nodes, context.transport, context.clock)
        with ExitStack() as ending:

            def client(members: Sequence[Seat]) -> Client:
                transport = order.transport()
                ending.callback(transport.close)
                return MemberClient(transport, members, context.clock, ttl=TTL, timeout=call_seconds(round_trip))

            wish = Drill(order.kind, order.name, order.fault, order.load, client, order.interval, order.run, round_trip)
            return drill(self.topology, context, wish, canary=self.spec.canary, extra_findings=extra_findings)
