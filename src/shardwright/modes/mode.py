"""`Mode`: the interface between a mode and the use cases in `app`.

A mode knows servers and their roles; `app` does not.

It is small on purpose. Extend it only when a use case needs more.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Protocol

from shardwright.model.new_processes import NewProcesses
from shardwright.model.plan import Phase
from shardwright.server.users import UserLines, Users

if TYPE_CHECKING:
    from shardwright.members.replication.down_members import Obstacle
    from shardwright.members.replication.maintenance import Group
    from shardwright.members.replication.survey import ReadDisks, ShardSurvey
    from shardwright.members.replication.vanished_hosts import Vanished
    from shardwright.members.run_context import RunContext
    from shardwright.model.drill import DrillKind, DrillTarget
    from shardwright.model.placement import Placement, SurvivalChange
    from shardwright.model.plan import Failover, Hazard, Phase, Plan
    from shardwright.model.price import Price
    from shardwright.model.process import Process
    from shardwright.model.report import Finding, Report
    from shardwright.model.saved_plan import SavedPlan
    from shardwright.model.seat import Seat
    from shardwright.model.servers import Servers
    from shardwright.model.shard_state import ShardState
    from shardwright.model.spec_change import Layout
    from shardwright.ports import Fault, Load, Transport
    from shardwright.server.host_drift import HostDrift


class RunResult(Protocol):
    """The result of a run: the report, and what the run did."""

    @property
    def report(self) -> Report:
        """The findings of the verification."""

    @property
    def changed(self) -> bool:
        """Whether any step was sent to a server."""

    @property
    def fingerprint(self) -> str:
        """The fingerprint of the plan that the run began with; empty if it made none."""

    @property
    def steps(self) -> tuple[str, ...]:
        """The steps that were done, in order and worded as in the plan."""

    @property
    def identities(self) -> Mapping[Seat, str]:
        """The ID that each server gives itself; empty if the servers are not healthy."""

    @property
    def postponed(self) -> Sequence[Hazard]:
        """The hazards of the steps that the run has left out for lack of consent."""


class PlanPreview(Protocol):
    """A plan that is only shown, with its cost and the facts behind it."""

    @property
    def made(self) -> Plan:
        """The plan."""

    @property
    def price(self) -> Price:
        """What the plan costs."""

    @property
    def basis(self) -> Mapping[str, Any]:
        """The facts that the plan was made from, as JSON values."""

    @property
    def layout(self) -> Layout:
        """The shards and roles that the plan starts from, and aims at."""

    @property
    def is_settled(self) -> bool:
        """Whether the servers are known to have settled, so that no wait of the run would end a hazard."""


@dataclass(frozen=True, slots=True)
class DrillOrder:
    """What a drill breaks, and how.

    Attributes:
        kind: the kind of fault.
        name: the name of the target; empty to choose one automatically.
        fault: makes the fault for a target. Its second argument is the number of seconds after which the fault ends by
            itself.
        load: runs the writers.
        transport: makes a new transport, one for each writer.
        interval: seconds between two writes of one writer.
        run: part of all key names, so that two drills never use the same keys.
    """

    kind: DrillKind
    name: str
    fault: Callable[[DrillTarget, float], Fault]
    load: Load
    transport: Callable[[], Transport]
    interval: float
    run: str


class Maintenance(Protocol):
    """The servers of a deployment, while some of them go down. Methods raise `ShardwrightError`."""

    def look(self) -> Sequence[Group]:
        """Read the roles once. All servers must answer."""

    def settle(self, excused: str = "") -> Sequence[Group]:
        """Wait until all servers answer, agree and are linked; then like `look`.

        Replicas on the host `excused` may stay without a link: their primary may be newer. So may those that are
        stranded already. Unlike `Mode.await_ready`, it fails when time runs out, because a server goes down next.
        """

    def fail_over(self, step: Failover) -> None:
        """Carry out a failover that was planned on the last look. It may do nothing if the roles have changed since."""

    def plan_before_kill(self, failing: Collection[Seat]) -> Plan:
        """Plan how the `failing` servers hand over. They can't write to their disks, and are about to be killed.

        Each primary whose replicas can't take over is a hazard. Other servers may be silent. Changes nothing.
        """

    def carry_out_before_kill(self, phase: Phase) -> None:
        """Carry out a phase of that plan. Unlike `fail_over`, it does not wait for the old primaries to follow."""

    def hazards(self, hosts: Collection[str]) -> Sequence[Hazard]:
        """What only this mode risks while one of these hosts is down. Refuses servers that must not restart."""

    def spread(self, groups: Sequence[Group]) -> Sequence[Failover]:
        """The failovers that spread these primaries evenly over failure domains."""


class Mode(Protocol):
    """One `cluster.yml` in its mode, and what you can do with it."""

    @property
    def servers(self) -> Servers:
        """All servers of the deployment."""

    @property
    def processes(self) -> Mapping[Seat, Sequence[Process]]:
        """The processes on each seat."""

    @property
    def placement(self) -> Placement:
        """Where each server should be, and which failures the deployment survives that way."""

    @property
    def client_seats(self) -> tuple[Seat, ...]:
        """The servers that clients connect to first. Each of them tells clients where the others are."""

    def with_even_primaries(self) -> Mode:
        """A copy of this mode with the primaries spread evenly over failure domains."""

    def with_moving_replicas(self) -> Mode:
        """A copy of this mode in which replicas change their shards, if that gives a shard its second zone."""

    def with_primary(self, name: str) -> Mode:
        """A copy of this mode in which `name`, a server or a host, is the primary after a run.

        Raises:
            OptionError: ``primary-unknown``.
        """

    def preview_plan(self, context: RunContext, new: NewProcesses | None = None) -> PlanPreview:
        """Plan what `deploy` would do, and what that costs. Changes nothing.

        With `new` processes, it is an estimate: the plan as if they ran, without data.
        While another member is down, or a shard has no primary yet, they count as silent.

        Raises:
            ObservationError: a server did not answer.
            PlanError: there is no safe plan.
        """

    def survival_change(self, context: RunContext, new: NewProcesses) -> SurvivalChange:
        """Which losses the running deployment survives, and which it would after a deploy. It looks once."""

    def obstacle_without(self, context: RunContext) -> Obstacle | None:
        """Why a run can't go on without `context.down`; None if it can. It looks once, and only at the others."""

    def upgrade_hazards(self, context: RunContext, restarted: Collection[Seat]) -> tuple[Hazard, ...]:
        """The hazards of restarting these servers, as far as they are certain while a member is down. Changes nothing."""

    def check_saved_plan(self, context: RunContext, saved: SavedPlan) -> None:
        """Reject a saved plan that no longer matches the running servers. Changes nothing.

        Raises:
            PlanError: ``stale-plan``.
            ObservationError: a server did not answer.
        """

    def vanished(self, transport: Transport) -> Sequence[Vanished]:
        """The members that the running servers know, and that the spec's inventory no longer has."""

    def refuse_harmful_settings(self, context: RunContext, running: Iterable[Seat]) -> Sequence[Seat]:
        """Reject changed settings that would harm the data or the clients of `running` servers.

        Call this before writing files. Returns the servers that must first rewrite their append-only files, because
        they could not read these without a module that they lose.

        Raises:
            PlanError: ``hazard-not-allowed``.
        """

    def member_lines(self, running: Collection[Users]) -> UserLines:
        """See `users.member_lines`."""

    def admit_passwords(self, context: RunContext, servers: Sequence[Seat]) -> None:
        """Do `Rotation.admit` on these servers and on all running Sentinels, before files are written."""

    def deploy(
        self,
        context: RunContext,
        *,
        extra_findings: Iterable[Finding],
        saved_plan: SavedPlan | None,
        before_proof: Callable[[], object] = tuple,
    ) -> RunResult:
        """Bring the servers to the state that `cluster.yml` asks for, and verify the result.

        Args:
            context: the connections, options and helpers of the run.
            extra_findings: findings from elsewhere, for the report.
            saved_plan: the saved plan that this run has to carry out, if there is one.
            before_proof: is called after the last step.

        Raises:
            ShardwrightError: the deploy failed. If it finishes with an unhealthy deployment, the report says so
                instead.
        """

    def survey(self, context: RunContext, read_disks: ReadDisks, now: float) -> tuple[ShardSurvey, ...]:
        """Find every copy of each shard, in the servers that run and on all disks. Changes nothing.

        `now` is our time, in seconds since 1970.
        """

    def promote(self, context: RunContext, seat: Seat, *, deposes: bool) -> None:
        """Make this replica the primary of its shard, and wait for that. Other members may be silent.

        It does nothing if the seat is a primary by now. Without `deposes`, also if its primary is back with data.

        Raises:
            ApplyError: ``step-refused``, ``wait-timed-out``.
        """

    def preview_split(self, context: RunContext, heirs: Collection[Seat]) -> tuple[Phase | None, Phase | None]:
        """The phases of `raise_epochs` and of `await_service`; None where there is nothing to do. Changes nothing."""

    def raise_epochs(self, context: RunContext, heirs: Collection[Seat]) -> str:
        """Make sure that the primaries that answer, and the `heirs` once they are promoted, win against silent members.

        Returns:
            What happens when the silent hosts return, in words; empty if there was nothing to do.
        """

    def await_service(self, context: RunContext, *, is_chosen: bool) -> str:
        """Wait until the servers that answer accept writes for all keys. Returns why they don't; empty if they do.

        `is_chosen`: whether these servers win against the silent ones, so that they may write without them.
        """

    def settled_shards(self, transport: Transport) -> tuple[ShardState, ...]:
        """Find the servers that have each part of the data now. Together, the shards have all slots. Changes nothing.

        Raises:
            PlanError: ``slots-unsettled``: a primary is missing, a slot is moving, or the servers disagree.
        """

    def serving_shards(self, transport: Transport) -> tuple[tuple[ShardState, ...], tuple[str, ...]]:
        """Like `settled_shards`, but some shards may be down. Returns the others, and the names of those."""

    def await_ready(self, context: RunContext) -> None:
        """Wait until servers that have just started know each other, and replicas have their copies. Changes nothing.

        If time runs out, it raises nothing: a verification says what is missing.
        """

    def spread_primaries(self, context: RunContext) -> None:
        """Hand primaries over if they are outside the primary zone, or if one failure domain has half of them or more.

        Does nothing unless all servers are linked.

        Raises:
            ApplyError: ``step-refused``, ``wait-timed-out``.
        """

    def rejoin(self, context: RunContext) -> None:
        """Make empty servers replicas of their running primaries, although other servers are silent.

        Raises:
            ApplyError: ``step-refused``, ``wait-timed-out``.
        """

    def hidden_keys(self, seats: Collection[Seat], transport: Transport) -> Sequence[Finding]:
        """An error for keys that these servers would delete at their next start, and a warning if one can't tell."""

    def maintenance(self, context: RunContext) -> Maintenance:
        """What lets primaries hand over before they go down, and waits for their return."""

    def status(self, context: RunContext) -> Report:
        """Check the servers once, without any write."""

    def verify(self, context: RunContext, *, extra_findings: Iterable[Finding], writes: bool = True) -> RunResult:
        """Verify the running deployment. Writes nothing but canary keys, and those only with `writes`."""

    def drift(self, context: RunContext, *, hosts: HostDrift | None) -> RunResult:
        """Find every difference between `cluster.yml` and the servers.

        Changes nothing. `hosts` is None if no host was checked.
        """

    def drill(self, context: RunContext, order: DrillOrder, *, extra_findings: Iterable[Finding]) -> RunResult:
        """Verify, break something, repair it, and verify again.

        Raises:
            PlanError: the deployment is not healthy, or the target does not exist. Raised before anything is broken.
            ApplyError: the fault could not be caused, or not be repaired.
        """
