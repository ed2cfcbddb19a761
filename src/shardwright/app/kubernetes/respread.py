"""`Respread`: the job that moves replicas to emptier nodes, after drains or the loss of a node.

Kubernetes never moves a running pod, and its scheduler chooses the new place. So pods move only until they are spread as
well as they once were, or once for each member that a lost node has displaced. A move that does not help is the last.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import dataclass
from functools import cached_property

from shardwright.app.data_safety import recovery
from shardwright.app.job import Job, PlatformStep
from shardwright.app.session import Session
from shardwright.model.plan import Phase, Plan, Restart
from shardwright.model.progress import PhaseProgress, reporting
from shardwright.model.seat import Seat
from shardwright.platforms.kubernetes.control.client.api import Object, if_allowed
from shardwright.platforms.kubernetes.control.failures.lost_nodes import read_volume
from shardwright.platforms.kubernetes.control.platform import KubernetesPlatform
from shardwright.platforms.kubernetes.control.pods.watch_pods import read_pods
from shardwright.platforms.kubernetes.control.records.spread_record import (
    displaced,
    is_crowded,
    note_spread,
    pods_per_node,
    read_spread,
    unmark_displaced,
    write_spread,
)
from shardwright.platforms.kubernetes.control.storage.give_up_volume import give_up_volume
from shardwright.platforms.kubernetes.control.storage.volumes import mark_claims, read_claims
from shardwright.platforms.kubernetes.node_fit import accepts, can_mount, free_nodes, is_cordoned, name_of, only_node
from shardwright.platforms.kubernetes.pod_names import declared_names, pods_of
from shardwright.platforms.kubernetes.pods import PodState
from shardwright.server.limits import replicas_to_write


@dataclass(frozen=True, slots=True)
class MoveReplica(PlatformStep):
    """Delete the pod of a replica, so that it starts on an emptier node.

    Attributes:
        pod: the pod.
        target: the node that the scheduler is expected to choose.
        gain: how many pods fewer that node has.
        keeps_volume: whether its claim stays.
    """

    pod: PodState
    target: str
    gain: int
    keeps_volume: bool

    def __str__(self) -> str:
        how = "with its volume" if self.keeps_volume and not self.pod.empty_dir else "with a new volume and a full sync"
        return f"move the replica {self.pod.name} from node {self.pod.node} to an emptier one, {how}"


@dataclass
class Respread(Job[MoveReplica]):
    """See `Job`. `converge` lets a moved replica join, and proves the cluster again."""

    session: Session
    platform: KubernetesPlatform
    converge: Callable[[], object] = tuple
    subject = "the move"

    def plan(self) -> Plan[MoveReplica]:
        """A phase for each move."""
        self._layout = layout = _Layout(self.platform)
        if not self._may_move() or not layout.moves(layout.pods) or not layout.is_calm():
            return Plan()
        self._primaries = self._find_primaries()
        return Plan(tuple(Phase("spread the pods", (move,)) for move in layout.moves(self._primaries)))

    def announce(self, plan: Plan[MoveReplica]) -> None:
        """See `Job.announce`."""
        if restarts := [Restart(Seat(move.pod.name, move.pod.node), "it moves") for move in plan.steps]:
            with self.session.context() as context:
                context.announce(restarts)

    def delegates(self, phase: Phase[MoveReplica]) -> bool:  # noqa: ARG002 - as in `Job`
        """The mode reports how the replica joins."""
        return True

    def carry_out(self, phase: Phase[MoveReplica], progress: PhaseProgress) -> None:  # noqa: ARG002 - as in `Job`
        """Move one replica, and prove the cluster."""
        (move,) = phase.steps
        platform, before, pod = self.platform, self._layout, move.pod
        api, spec = platform.api, platform.spec
        # The disruption budget does not hold up our deletions. So give way to a drain that has begun meanwhile.
        if not _Layout(platform).is_calm():
            return
        unmark_displaced(api, [pod.name] if pod.name in before.away else before.away[:1])
        with reporting(self.session.progress, phase.name, pod.name):
            if move.keeps_volume:
                api.delete("Pod", pod.name, pod.uid)
            else:
                claim, keeper = before.claims[f"data-{pod.name}"], self._primaries[pod.name]
                platform.note_change(give_up_volume(api, platform.clock, spec, claim, keeper=keeper, fenced=False))
        node = platform.wait.until_running([pod.name], but={pod.name: pod.uid}, checked=True)[pod.name].node
        mark_claims(api, spec)
        platform.note_change(f"move Pod {pod.name} from node {pod.node} to {node}")
        after = _Layout(platform)
        has_helped = before.load[node] + 1 < before.load[pod.node]
        if not has_helped and after.accepts(move.target, pod.name):
            unmark_displaced(api, after.marked)
            write_spread(api, spec.name, after.load)
            self.session.warn(
                f"the scheduler has put {pod.name} on node {node}, which is no emptier: no more pods move"
            )
        self.converge()

    def rest(self, plan: Plan[MoveReplica]) -> Plan[MoveReplica]:  # noqa: ARG002 - as in `Job`
        """Plan again: the scheduler may have chosen another node, and roles may have changed."""
        return self.plan() if self._is_proved else Plan()

    def finish(self) -> None:
        """Note the spread that later deploys restore."""
        if self._is_proved:
            layout = self._layout
            unmark_displaced(self.platform.api, filter(layout.is_settled, layout.marked))
            note_spread(self.platform.api, self.platform.spec, layout.pods)

    @property
    def _is_proved(self) -> bool:
        return self.session.proof is not None and self.session.proof.report.servers_healthy

    def _may_move(self) -> bool:
        spec = self.platform.spec
        settings = {name.replace("slaves", "replicas"): value for name, value in spec.settings}
        stops_writes = spec.replicas <= replicas_to_write(settings)
        return self.session.request.restart and not stops_writes

    def _find_primaries(self) -> dict[str, str]:
        """The primary of each linked replica, as of this moment. A full copy is then all that its move takes."""
        self.platform.look_at(self._layout.pods)
        shards = (one.shard for one in recovery.survey(self.session, disks=False))
        whole = (one for one in shards if one.primary.answers and all(replica.linked for replica in one.replicas))
        return {replica.name: shard.primary.name for shard in whole for replica in shard.replicas}


class _Layout:
    """One look at the pods. Nodes and volumes are read only if there is a reason to move."""

    def __init__(self, platform: KubernetesPlatform) -> None:
        self._platform, self._api, self._spec = platform, platform.api, platform.spec
        self.pods = read_pods(self._api, self._spec.name)
        self.claims = read_claims(self._api, self._spec)
        self.load = pods_per_node(self._spec, self.pods)
        self.marked = displaced(self.claims)
        self.away = [pod.name for pod in self.pods.values() if self.marked.get(pod.name, pod.node) != pod.node]
        self._declared = {*declared_names(self._spec)}

    def is_calm(self) -> bool:
        """Whether all members are Ready, and no drain is about to evict one."""
        for name in self._declared:
            pod = self.pods.get(name)
            if pod is None or not pod.ready or pod.leaving or is_cordoned(self._nodes.get(pod.node, {})):
                return False
        return True

    def moves(self, names: Collection[str]) -> list[MoveReplica]:
        """The moves of these pods that restore the spread, the best one first."""
        places = {name: pod.node for name, pod in self.pods.items() if name in self._declared}
        movable = sorted(places.keys() & names)
        moves: list[MoveReplica] = []
        while True:
            after_loss = len(moves) < len(self.away)
            if not after_loss and not is_crowded(Counter(places.values()), self._recorded):
                return moves
            # The fence of a lost node, or `retireAfter`, is the consent to give up local volumes.
            may_give_up = after_loss or bool(pods_of(self._spec).retire_after)
            options = [move for name in movable for move in self._options(self.pods[name], places)]
            options = [move for move in options if move.keeps_volume or may_give_up]
            if not options:
                return moves
            best = max(options, key=lambda move: (move.keeps_volume, move.gain))
            moves.append(best)
            movable.remove(best.pod.name)
            places[best.pod.name] = best.target

    def accepts(self, node: str, pod: str) -> bool:
        """Whether this pod may start on that node."""
        return node in self._nodes and accepts(self._nodes[node], self._pod_specs[pod.rpartition("-")[0]])

    def is_settled(self, name: str) -> bool:
        """Whether no node that comes later would be a reason to move: its own is back, or no pods share a node."""
        if name not in self.away or max(self.load.values(), default=1) == 1:
            return True
        return self.accepts(self.marked[name], name) and not self.moves(self.pods)

    def _options(self, pod: PodState, places: Mapping[str, str]) -> Iterator[MoveReplica]:
        load = Counter(places.values())
        siblings = (other for other in self.pods.values() if other.shard == pod.shard and other is not pod)
        taken = [places.get(other.name, other.node) for other in siblings]
        pod_spec = self._pod_specs[pod.name.rpartition("-")[0]]
        for node in free_nodes(self._nodes.values(), pod_spec, self._spec.spread, taken):
            gain = load[pod.node] - load[name_of(node)]
            if gain < 2:
                continue
            volume = self._volumes.get(pod.name)
            if pod.empty_dir or (volume is not None and can_mount(node, volume)):
                yield MoveReplica(pod, name_of(node), gain, keeps_volume=True)
            # Without a provisioner, it might get no volume at all.
            elif volume is not None and only_node(volume) and volume["spec"].get("storageClassName") in self._provided:
                yield MoveReplica(pod, name_of(node), gain, keeps_volume=False)

    @cached_property
    def _recorded(self) -> list[int]:
        return read_spread(self._api, self._spec.name)

    @cached_property
    def _nodes(self) -> dict[str, Object]:
        return {name_of(node): node for node in if_allowed(lambda: self._api.objects("Node")) or ()}

    @cached_property
    def _volumes(self) -> dict[str, Object | None]:
        staying = {name: claim for name, claim in self.claims.items() if "deletionTimestamp" not in claim["metadata"]}
        return {name.removeprefix("data-"): read_volume(self._api, claim) for name, claim in staying.items()}

    @cached_property
    def _provided(self) -> set[str]:
        """The StorageClasses that have a provisioner."""
        classes = if_allowed(lambda: self._api.objects("StorageClass")) or ()
        return {one["metadata"]["name"] for one in classes if one["provisioner"] != "kubernetes.io/no-provisioner"}

    @cached_property
    def _pod_specs(self) -> dict[str, Object]:
        sets = {name.rpartition("-")[0] for name in self.pods}
        return {name: dict(self._platform.pod_template(name)["spec"]) for name in sets}
