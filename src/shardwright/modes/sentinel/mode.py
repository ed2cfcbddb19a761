"""`SentinelMode`: the `modes.mode.Mode` for one primary with its replicas and Sentinels, or for a standalone server.

Each use case is a module of `control`. It is imported only when it runs.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from shardwright.errors import PlanError
from shardwright.members.replication.asked_primary import only_server
from shardwright.members.replication.stale_plan import refuse_stale_plan
from shardwright.members.replication.zones import primary_zone
from shardwright.model.new_processes import NewProcesses
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.placement import PlacedServer, Placement, SurvivalChange
from shardwright.model.plan import Hazard, Phase
from shardwright.model.process import SERVER, Process
from shardwright.model.report import Finding, Report
from shardwright.model.saved_plan import SavedPlan
from shardwright.model.seat import Seat
from shardwright.model.shard_state import ShardState
from shardwright.modes.sentinel.control.observe import observe
from shardwright.modes.sentinel.domain_losses import domain_losses
from shardwright.modes.sentinel.living_members import living_topology, obstacle
from shardwright.modes.sentinel.processes import processes
from shardwright.modes.sentinel.sentinel_users import sentinel_member_lines
from shardwright.modes.sentinel.state import State
from shardwright.modes.sentinel.survival_change import survival_change
from shardwright.modes.sentinel.topology import SENTINEL, Topology, place
from shardwright.modes.sentinel.vanished_servers import vanished_servers
from shardwright.ports import Transport
from shardwright.server.host_drift import HostDrift
from shardwright.server.users import UserLines, Users, member_lines
from shardwright.spec.model import ClusterSpec

if TYPE_CHECKING:
    from shardwright.members.replication.down_members import Obstacle
    from shardwright.members.replication.survey import ReadDisks, ShardSurvey
    from shardwright.members.replication.vanished_hosts import Vanished
    from shardwright.members.run_context import RunContext
    from shardwright.modes.mode import DrillOrder, Maintenance
    from shardwright.modes.sentinel.control.run import PlanPreview, RunResult


@dataclass(frozen=True, slots=True)
class SentinelMode:
    """One primary and its replicas, watched by Sentinels."""

    spec: ClusterSpec
    topology: Topology

    @classmethod
    def of(cls, spec: ClusterSpec, seats: Sequence[Seat]) -> SentinelMode:
        """The mode for this spec, with its servers on these seats."""
        return cls(spec, place(spec, seats))

    @property
    def servers(self) -> Topology:
        """See `Mode.servers`."""
        return self.topology

    @property
    def processes(self) -> Mapping[Seat, Sequence[Process]]:
        """See `Mode.processes`."""
        return processes(self.spec, self.topology)

    @property
    def client_seats(self) -> tuple[Seat, ...]:
        """See `Mode.client_seats`."""
        return self.topology.sentinels or self.topology.nodes

    @property
    def placement(self) -> Placement:
        """See `Mode.placement`; the first server is the primary until the first failover."""
        first, *others = sorted(self.topology.nodes, key=lambda seat: not seat.in_primary_zone)
        name = self.topology.primary_name
        servers = (PlacedServer(first, name, "primary"), *(PlacedServer(seat, name, "replica") for seat in others))
        return Placement(servers, tuple(domain_losses(self.topology)))

    def with_even_primaries(self) -> SentinelMode:
        """See `Mode.with_even_primaries`."""
        text = "there is one primary: nothing is to be spread evenly"
        raise PlanError("primary-single", text, hint=f"shardwright apply {ENVIRONMENT} --primary SERVER  moves it")

    def with_moving_replicas(self) -> SentinelMode:
        """See `Mode.with_moving_replicas`. The only shard has all servers anyway."""
        return self

    def with_primary(self, name: str) -> SentinelMode:
        """See `Mode.with_primary`."""
        asked = only_server(name, self.topology.nodes)
        return replace(self, topology=replace(self.topology, asked_primary=asked))

    def _reached(self, context: RunContext) -> Topology:
        """The topology, with the hosts marked that this run does not change, and without the members that it skips."""
        return living_topology(self.topology.leaving_out(context.left_out), context.down)

    def obstacle_without(self, context: RunContext) -> Obstacle | None:
        """See `Mode.obstacle_without`."""
        return obstacle(self._reached(context), self._glance(context))

    def survival_change(self, context: RunContext, new: NewProcesses) -> SurvivalChange:
        """See `Mode.survival_change`."""
        return survival_change(self.topology, self._glance(context), new.names)

    def _glance(self, context: RunContext) -> State:
        """One look at the members that the run does not skip, with the logins that they accept."""
        topology, transport, rotation = self._reached(context), context.transport, context.rotation
        if rotation is not None and context.security.closed:  # a member that refuses all logins may only be behind
            survey = rotation.survey_users((*topology.all_servers, *topology.all_sentinels))
            transport = rotation.transport_with_working_logins(survey)
        # With `down`, the state would not show what the Sentinels think of those members.
        return observe(replace(topology, down=frozenset()), transport)

    def preview_plan(self, context: RunContext, new: NewProcesses | None = None) -> PlanPreview:
        """See `Mode.preview_plan`."""
        from shardwright.modes.sentinel.control.run import preview_plan

        return preview_plan(self._reached(context), context, new)

    def upgrade_hazards(self, context: RunContext, restarted: Collection[Seat]) -> tuple[Hazard, ...]:
        """See `Mode.upgrade_hazards`."""
        from shardwright.members.replication.control.upgrade_hazards import upgrade_hazards

        topology = self._reached(context)
        servers = observe(topology, context.transport).servers
        return tuple(upgrade_hazards(restarted, [servers], len(topology.nodes) - 1, topology.settings, context))

    def check_saved_plan(self, context: RunContext, saved: SavedPlan) -> None:
        """See `Mode.check_saved_plan`."""
        seen = self.preview_plan(context.for_saved_plan(saved))
        refuse_stale_plan(saved, seen.basis, seen.made)

    def vanished(self, transport: Transport) -> list[Vanished]:
        """See `Mode.vanished`."""
        return vanished_servers(self.topology, observe(self.topology, transport))

    def refuse_harmful_settings(self, context: RunContext, running: Iterable[Seat]) -> Sequence[Seat]:  # noqa: ARG002 - it asks all
        """See `Mode.refuse_harmful_settings`."""
        from shardwright.modes.sentinel.control.run import refuse_harmful_settings

        return refuse_harmful_settings(self._reached(context), context)

    def member_lines(self, running: Collection[Users]) -> UserLines:
        """See `Mode.member_lines`."""
        security = self.spec.security
        return {SERVER: member_lines(security, running), SENTINEL: sentinel_member_lines(security, running)}

    def admit_passwords(self, context: RunContext, servers: Sequence[Seat]) -> None:
        """See `Mode.admit_passwords`."""
        from shardwright.modes.sentinel.control.sentinel_passwords import admit, replace_leaked

        topology, rotation = self._reached(context), context.rotation
        assert rotation is not None
        replace_leaked(topology, context, rotation, servers)
        with context.recording_rotation():
            rotation.admit(servers, context.progress, before_files=True)
        if context.security.closed:
            admit(topology, context, rotation, before_files=True)

    def deploy(
        self,
        context: RunContext,
        *,
        extra_findings: Iterable[Finding],
        saved_plan: SavedPlan | None,
        before_proof: Callable[[], object] = tuple,
    ) -> RunResult:
        """See `Mode.deploy`."""
        from shardwright.modes.sentinel.control.run import deploy

        if saved_plan is not None:
            self.check_saved_plan(context, saved_plan)
        return deploy(
            self._reached(context),
            context,
            saved_plan,
            canary=self.spec.canary,
            extra_findings=extra_findings,
            before_proof=before_proof,
        )

    def survey(self, context: RunContext, read_disks: ReadDisks, now: float) -> tuple[ShardSurvey, ...]:
        """See `Mode.survey`."""
        from shardwright.modes.sentinel.control.survey import survey

        return survey(self.topology, context, read_disks, now)

    def promote(self, context: RunContext, seat: Seat, *, deposes: bool) -> None:
        """See `Mode.promote`."""
        from shardwright.modes.sentinel.control.promotion import promote

        promote(self.topology, context, seat, deposes=deposes)

    def preview_split(self, context: RunContext, heirs: Collection[Seat]) -> tuple[Phase | None, Phase | None]:
        """See `Mode.preview_split`."""
        from shardwright.modes.sentinel.control.split import preview_split

        return preview_split(self.topology, context, heirs, may_write_alone=self._has_default_min_replicas)

    def raise_epochs(self, context: RunContext, heirs: Collection[Seat]) -> str:
        """See `Mode.raise_epochs`."""
        from shardwright.modes.sentinel.control.split import raise_epochs

        return raise_epochs(self.topology, context, heirs)

    def await_service(self, context: RunContext, *, is_chosen: bool) -> str:
        """See `Mode.await_service`."""
        from shardwright.modes.sentinel.control.split import await_service

        return await_service(self.topology, context, may_write_alone=is_chosen and self._has_default_min_replicas)

    @property
    def _has_default_min_replicas(self) -> bool:
        return dict(self.spec.settings).keys().isdisjoint(("min-replicas-to-write", "min-slaves-to-write"))

    def settled_shards(self, transport: Transport) -> tuple[ShardState, ...]:
        """See `Mode.settled_shards`."""
        from shardwright.modes.sentinel.settled_shards import settled_shards

        return settled_shards(observe(self.topology, transport))

    def serving_shards(self, transport: Transport) -> tuple[tuple[ShardState, ...], tuple[str, ...]]:
        """See `Mode.serving_shards`. The only shard must be up."""
        return self.settled_shards(transport), ()

    def await_ready(self, context: RunContext) -> None:
        """See `Mode.await_ready`."""
        from shardwright.modes.sentinel.control.run import await_ready

        await_ready(self._reached(context), context)

    def spread_primaries(self, context: RunContext) -> None:
        """See `Mode.spread_primaries`."""
        from shardwright.modes.sentinel.control.maintenance import return_to_primary_zone

        if primary_zone(self.topology):
            return_to_primary_zone(self.topology, context)

    def rejoin(self, context: RunContext) -> None:
        """See `Mode.rejoin`."""
        from shardwright.modes.sentinel.control.promotion import rejoin

        rejoin(self.topology, context)

    def hidden_keys(self, seats: Collection[Seat], transport: Transport) -> Sequence[Finding]:  # noqa: ARG002 - as in `Mode`
        """None: without slots, a server serves all its keys."""
        return ()

    def maintenance(self, context: RunContext) -> Maintenance:
        """See `Mode.maintenance`."""
        from shardwright.modes.sentinel.control.maintenance import SentinelMaintenance

        return SentinelMaintenance(self.topology, context)

    def status(self, context: RunContext) -> Report:
        """See `Mode.status`."""
        from shardwright.modes.sentinel.control.status import status

        return status(self.topology, context)

    def verify(self, context: RunContext, *, extra_findings: Iterable[Finding], writes: bool = True) -> RunResult:
        """See `Mode.verify`."""
        from shardwright.modes.sentinel.control.run import verify_only

        return verify_only(self.topology, context, canary=writes and self.spec.canary, extra_findings=extra_findings)

    def drift(self, context: RunContext, *, hosts: HostDrift | None) -> RunResult:
        """See `Mode.drift`."""
        from shardwright.modes.sentinel.control.find_drift import find_drift
        from shardwright.modes.sentinel.control.run import RunResult

        return RunResult(find_drift(self.topology, context, hosts))

    def drill(self, context: RunContext, order: DrillOrder, *, extra_findings: Iterable[Finding]) -> RunResult:
        """See `Mode.drill`."""
        from shardwright.modes.sentinel.control.run import drill

        return drill(self.topology, context, order, canary=self.spec.canary, extra_findings=extra_findings)
