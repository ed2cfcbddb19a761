"""`PodPower`: stops and starts the pods of a cluster by scaling its StatefulSets. Volumes and Services stay."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import dataclass, field

from shardwright.app.session import Session
from shardwright.errors import ApplyError, ObservationError, PlanError
from shardwright.members.settings.server_configuration import STOP_SECONDS
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.progress import PhaseProgress
from shardwright.model.seat import Seat
from shardwright.model.wording import count, listed
from shardwright.platforms.kubernetes.control.own_objects import orphaned_pods
from shardwright.platforms.kubernetes.control.platform import KubernetesPlatform
from shardwright.platforms.kubernetes.control.pods.pod_ends import PodEnds
from shardwright.platforms.kubernetes.control.pods.pod_queries import last_saves
from shardwright.platforms.kubernetes.control.pods.watch_pods import read_pods
from shardwright.platforms.kubernetes.control.rollout.reserved_nodes import NodeReservations
from shardwright.platforms.kubernetes.control.rollout.stopped_sets import SetState, read_sets, release, scale
from shardwright.platforms.kubernetes.pod_names import is_serverless, pods_of, set_of, wanted_members
from shardwright.platforms.kubernetes.pods import PodState
from shardwright.waiting import Wait

GUARD_SECONDS = 30.0
"""A primary that does not answer after this time has crashed before. Its guard waits for the other pods."""


@dataclass(frozen=True, slots=True)
class PodPower:
    """See `Power`. `_done` has the pods that this run has stopped or started.

    `has_data` tells whether the volume of a pod has data files; None if that is not known.
    """

    platform: KubernetesPlatform
    session: Session
    has_data: Callable[[str], bool | None] = lambda _: None
    _done: set[str] = field(default_factory=set)
    _killed: dict[str, str] = field(default_factory=dict)

    @property
    def sentinels_stay(self) -> bool:
        """See `Power.sentinels_stay`."""
        return self.platform.needs.watchers is not None

    def is_server(self, seat: Seat) -> bool:
        """See `Power.is_server`."""
        return not is_serverless(seat.name)

    def running(self) -> Sequence[Seat]:
        """See `Power.running`. Pods that are pending or terminating count, too."""
        pods = read_pods(self.platform.api, self.platform.spec.name)
        if pods:
            self.platform.look_at(pods)
        return [Seat(pod.name, pod.node, shard=pod.shard) for pod in pods.values()]

    def ending(self) -> Collection[Seat]:
        """See `Power.ending`."""
        sets = read_sets(self.platform.api, self.platform.spec.name)
        wanted = {found.pod(n) for found in sets for n in found.ordinals}
        return [seat for seat in self.running() if seat.name not in wanted]

    def dormant(self) -> Sequence[Seat]:
        """See `Power.dormant`. Their StatefulSets want them."""
        sets = read_sets(self.platform.api, self.platform.spec.name)
        pods = read_pods(self.platform.api, self.platform.spec.name)
        return [Seat(name, "") for found in sets for name in map(found.pod, found.ordinals) if name not in pods]

    def require_stoppable(self) -> None:
        """See `Power.require_stoppable`."""
        if pods_of(self.platform.spec).empty_dir:
            text = "these pods have no volume claims, so a stop would keep nothing that a start could use"
            removal = f"shardwright remove {ENVIRONMENT} --data delete_data={self.platform.spec.name}"
            hint = f"{removal}  ends them, and deletes their keys; a deploy makes new, empty ones"
            raise PlanError("option-refused", text, hint=hint)
        sets = read_sets(self.platform.api, self.platform.spec.name)
        if deleting := [found.name for found in sets if found.deletes_claims]:
            text = f"StatefulSet {deleting[0]} has whenScaled: Delete, so a stop would delete its volumes"
            raise PlanError("changes-pending", text, hint=f"shardwright deploy {ENVIRONMENT}  sets it back to Retain")
        sets_of_orphans = {set_of(pod) for pod in orphaned_pods(self.platform.api, self.platform.spec.name)}
        if missing := sets_of_orphans - {found.name for found in sets}:
            text = f"StatefulSet {min(missing)} is missing, so a stop could neither end its pods nor bring them back"
            hint = f"shardwright deploy {ENVIRONMENT}  creates it again; then run the same command again"
            raise PlanError("changes-pending", text, hint=hint)

    def stop(self, seats: Collection[Seat], progress: PhaseProgress, *, last: bool = False) -> None:
        """See `Power.stop`."""
        self.require_stoppable()  # the policy may have changed since the plan
        running = {seat.name for seat in self.running()} - self._done
        names = {seat.name for seat in seats}
        self._done.update(names)
        leaving, ends = set(names), PodEnds(self.platform.api, self.platform.spec.name)
        for found in read_sets(self.platform.api, self.platform.spec.name):
            ordinals = [n for n in found.ordinals if found.pod(n) in running]
            staying = [n for n in ordinals if found.pod(n) not in names]
            # A range has no gaps, so pods between two that stay end with the last ones.
            leaving -= {found.pod(n) for n in range(min(staying, default=0), max(staying, default=0))}
            primaries = ordinals if last else staying
            primary = primaries[0] if len(primaries) == 1 else found.primary
            if found.ordinals and (last or staying != ordinals):
                self._scale(found, staying, primary)
        await_end(self.platform, lambda pod: last or pod.name in leaving, progress, ends.look)
        self._report(ends, last=last)

    def _report(self, ends: PodEnds, *, last: bool) -> None:
        """The other servers stop first: an error would leave primaries without replicas."""
        self._killed.update(ends.killed)
        if ends.unknown:
            self.session.warn(
                f"nothing proves that {listed(sorted(ends.unknown))} saved the last writes: Kubernetes gave no exit code. "
                "That happens after a deletion by force, and without the right to watch pods"
            )
        if last and self._killed:
            killed = listed(f"{name} ({end})" for name, end in sorted(self._killed.items()))
            text = f"nothing runs, but {killed} did not end in order, and may not have saved the last writes"
            hint = f"shardwright start {ENVIRONMENT}  starts the newest copy of each shard"
            raise ApplyError("stop-incomplete", text, hint=hint)

    def start_order(self, emptied: Collection[Seat]) -> Iterator[tuple[str, Sequence[Seat]]]:  # noqa: ARG002 - as in `Power`
        """See `Power.start_order`. Once files are aside, `has_data` says so."""
        sets = self._sets_to_start()
        primaries = [found.pod(found.primary) for found in sets if found.primary is not None]
        primaries = [pod for pod in primaries if not self._needs_replicas(pod, sets)]
        others = [pod for found in sets for pod in map(found.pod, range(self._members(found))) if pod not in primaries]
        yield "start primaries", [Seat(name, "") for name in primaries]
        yield "start replicas" if primaries else "start pods", [Seat(name, "") for name in others]

    def start(self, seats: Collection[Seat], progress: PhaseProgress) -> None:  # noqa: ARG002 - as in `Power`
        """See `Power.start`."""
        names = {seat.name for seat in seats}
        self._done.update(names)
        sets = self._sets_to_start()
        members = [found.pod(n) for found in sets for n in range(self._members(found))]
        platform = self.platform
        reservations = NodeReservations(platform.api, platform.clock, platform.spec, platform.progress)
        with reservations.for_pods(members, names, platform.pod_template):
            for found in sets:
                ordinals = {*found.ordinals, *(n for n in range(self._members(found)) if found.pod(n) in self._done)}
                if any(found.pod(n) in names for n in ordinals.difference(found.ordinals)):
                    self._scale(found, ordinals, found.primary)
        self._await_start(names)

    def is_held(self) -> bool:
        """See `Power.is_held`. Stopped StatefulSets have a mark, which keeps deploys from starting them."""
        return any(found.stopped for found in read_sets(self.platform.api, self.platform.spec.name))

    def release(self, progress: PhaseProgress) -> None:  # noqa: ARG002 - as in `Power`
        """See `Power.release`."""
        for found in read_sets(self.platform.api, self.platform.spec.name):
            if found.stopped:
                release(self.platform.api, found.name)

    def _sets_to_start(self) -> list[SetState]:
        api, name = self.platform.api, self.platform.spec.name
        sets = read_sets(api, name)
        if not sets:
            text = f"namespace {api.namespace} has no StatefulSets of cluster {name}"
            raise ObservationError("pods-missing", text, hint=f"shardwright deploy {ENVIRONMENT}  makes them")
        return [found for found in sets if found.stopped or not found.ordinals]

    def _needs_replicas(self, primary: str, sets: Sequence[SetState]) -> bool:
        """Whether a former primary has lost data that a replica has. Its guard waits for that replica."""
        found = next(found for found in sets if primary.rpartition("-")[0] == found.name)
        members = map(found.pod, range(self._members(found)))
        return self.has_data(primary) is False and any(map(self.has_data, members))

    def _members(self, found: SetState) -> int:
        return found.members or wanted_members(self.platform.spec).get(found.shard, 0)

    def _scale(self, found: SetState, ordinals: Collection[int], primary: int | None) -> None:
        text = f"scale StatefulSet {found.name} to {listed(map(found.pod, sorted(ordinals))) or 'no pods'}"
        self.session.require_lock()
        scale(self.platform.api, found, ordinals, members=self._members(found), primary=primary)
        self.platform.note_change(text)

    def _await_start(self, names: Collection[str]) -> None:
        self.platform.wait.until_running(names, checked=True, check_limit=GUARD_SECONDS, verb="start")
        self.running()  # finds their addresses


def await_end(
    platform: KubernetesPlatform,
    is_meant: Callable[[PodState], bool],
    progress: PhaseProgress,
    meanwhile: Callable[[], object] = tuple,
) -> None:
    """Wait until some pods are gone. `meanwhile` is called after each look at them.

    Raises:
        ApplyError: ``stop-incomplete``.
    """
    limit = STOP_SECONDS + 60

    def left() -> list[PodState]:
        pods = read_pods(platform.api, platform.spec.name)
        meanwhile()
        return [pod for _, pod in sorted(pods.items()) if is_meant(pod)]

    def error(pods: Sequence[PodState]) -> ApplyError:
        text = (
            f"{count(len(pods), 'pod')} did not end within {limit:.0f} s, such as {pods[0].name} on node {pods[0].node}"
        )
        hint = "see whether its node answers: kubectl get nodes; then run the same command again"
        return ApplyError("stop-incomplete", text, hint=hint)

    wait = Wait(platform.clock, limit, longest_pause=2.0, progress=progress.progress, phase=progress.name)
    wait.work = lambda: last_saves(platform.api, [pod.name for pod in left() if pod.running])
    wait.ends_at_stall = False  # the kubelet ends each pod within the limit
    wait.until(left, error, lambda pods: f"{pods[0].name} has not ended yet")
