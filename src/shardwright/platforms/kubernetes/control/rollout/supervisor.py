"""`PodSupervisor`: restarts servers by deleting their pods. Their StatefulSets make new ones from the newest template.

The disruption budget does not hold up a deletion, and an eviction would need another right. So waves are planned within
the budget, each waits until the one before is Ready, and none begins during a drain.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field

from shardwright.errors import ShardwrightError
from shardwright.model.process import SERVER, Process, seat_name
from shardwright.model.seat import Seat
from shardwright.model.start_state import StartState
from shardwright.model.takeover import OldFiles
from shardwright.model.wording import listed
from shardwright.platforms.kubernetes.coming_restarts import Reason, Restarts, restart_reason
from shardwright.platforms.kubernetes.containers import other_files
from shardwright.platforms.kubernetes.control.client.api import Api, Status
from shardwright.platforms.kubernetes.control.client.port_forward import PodStreams
from shardwright.platforms.kubernetes.control.failures.down_pods import (
    left_to_kubelet,
    mark_renewed,
    mark_restarting,
    same_fate_text,
    unfinished_restarts,
)
from shardwright.platforms.kubernetes.control.pods.look_pods import Places
from shardwright.platforms.kubernetes.control.pods.pod_queries import without_watcher
from shardwright.platforms.kubernetes.control.pods.readiness import await_ready, withdraw
from shardwright.platforms.kubernetes.control.pods.stale_containers import stale_containers
from shardwright.platforms.kubernetes.control.pods.watch_pods import PodWait, read_pods, read_revisions
from shardwright.platforms.kubernetes.control.rollout.executor import RolloutRun
from shardwright.platforms.kubernetes.control.storage.restores import is_closed
from shardwright.platforms.kubernetes.control.storage.retire_files import retire_in_pod
from shardwright.platforms.kubernetes.control.storage.volumes import read_claims
from shardwright.platforms.kubernetes.manifests import public_configuration
from shardwright.platforms.kubernetes.memory_change import lower_limit, oversized_settings
from shardwright.platforms.kubernetes.pod_names import declared_seats, is_serverless, main_process, pods_of
from shardwright.platforms.kubernetes.pods import PodState
from shardwright.platforms.kubernetes.terminating_claims import claim_losses
from shardwright.server.pending_settings import added_settings
from shardwright.server.start_lines import start_lines
from shardwright.spec.checks.expose import ENDPOINT_TYPE
from shardwright.spec.model import ClusterSpec

READY_LIMIT = 30.0
"""Seconds for the pods of a wave to become Ready once their servers are in sync. The probe runs every 5 s."""


@dataclass
class PodSupervisor:
    """The `ports.Supervisor` for the pods of one cluster.

    Attributes:
        api: the API, with the namespace of the cluster.
        wait: waits for pods.
        spec: the `cluster.yml`.
        processes: the processes of one pod, the server first.
        places: the addresses that the servers announce. A server only gets a new address when it starts.
        coming: in a preview, the result of `coming_restarts`.
        deploy: the rollout that the restarts belong to; None if the run has none.
        renewed: why pods restart although nothing in `cluster.yml` asks for that, by their IDs.
    """

    api: Api
    wait: PodWait
    spec: ClusterSpec
    processes: Sequence[Process]
    places: Places
    coming: Restarts = field(default_factory=dict)
    deploy: RolloutRun | None = None
    renewed: Mapping[str, str] = field(default_factory=dict)
    _last_wave: Collection[str] = ()

    def started(self) -> Mapping[Seat, StartState]:
        """See `ports.Supervisor.started`.

        The settings of each server are compared with the configuration, line by line.

        Leaves out pods without an address: they need a Service first.
        """
        revisions = read_revisions(self.api, self.spec.name)
        found = {}
        pods = read_pods(self.api, self.spec.name).values()
        own, had_new_pod = [one.name for one in self.processes], left_to_kubelet(self.api, self.spec.name, pods)
        scripts = other_files(self.spec, pods_of(self.spec), self.processes, sidecars=True)  # a preview writes none
        stale = stale_containers(self.api, self.spec, self.processes[0].needs, own, pods, had_new_pod, scripts)
        losses = claim_losses(read_claims(self.api, self.spec))
        image, shared_lines = pods_of(self.spec).image, start_lines(public_configuration(self.spec, self.processes))
        # Settings that were removed return to their defaults.
        before = self.deploy.rollout.snapshot.configuration if self.deploy is not None else ""
        named_before = (*start_lines(before), *added_settings(before))
        # Pods of one image name can differ only because its tag has moved. A pull then brings the newer version.
        is_pulled = pods_of(self.spec).pull_policy == "Always" and "@" not in image
        pulls = is_pulled and all(pod.has_image(image) for pod in pods)
        unwatched = without_watcher(self.api, pods, pods_of(self.spec).port) if self.spec.needs_watcher else set()
        for pod in pods:
            if pod.name not in self.places.endpoints:
                continue
            cause = restart_reason(pod, revisions, self.coming)
            is_old = cause is Reason.OLD_TEMPLATE
            if is_old and not pod.has_image(image):  # `replaced` says more
                cause = None
            reason = str(cause) if cause else self.renewed.get(pod.uid, "")
            if pod.serverless:
                found[main_process(Seat(pod.name, pod.node))] = StartState(
                    pid=0, replaced=not pod.has_image(image), rewritten=True, reason=reason or stale.get(pod.name, "")
                )
                continue
            lines = {**shared_lines, "cluster-announce-ip": self.places.endpoints[pod.name].host}
            outer = self.places.announcements.get(pod.name, {})
            found[Seat(pod.name, pod.node)] = StartState(
                pid=0,
                replaced=not pod.has_image(image),
                rewritten=True,
                lines=lines | outer,
                named=frozenset((*lines, *named_before, *([ENDPOINT_TYPE] if outer else []))),
                reason=reason or stale.get(pod.name, ""),
                storage_loss="its pod has no volume claim" if pod.empty_dir else losses.get(pod.name, ""),
                oversized=oversized_settings(self.spec, pod) if is_old else frozenset(),
                lower_limit=lower_limit(self.spec, pod) if is_old else 0,
                pulls=pulls,
                lacks_watcher=pod.name in unwatched,
                set_by_restart=frozenset({"tls-auth-clients"}),
                pod_memory=(pod.memory, pods_of(self.spec).memory_request),
            )
        return found

    def restart(self, nodes: Collection[Seat]) -> Mapping[Seat, str]:
        """See `ports.Supervisor.restart`."""
        names = [seat_name(seat) for seat in nodes]
        try:
            pods = await_ready(self.wait, self._last_wave, READY_LIMIT, prompt=False)
            if drained := self._drained(pods):
                return dict.fromkeys(nodes, f"something else is deleting {listed(drained)}: wait until that has ended")
            if failure := self._failed_sidecar(pods, names):
                return dict.fromkeys(nodes, failure)
            self._last_wave = names
            mark_restarting(self.api, names)
            if self.deploy is not None and not all(map(is_serverless, names)):
                self.deploy.before_restart(names)
            pods = read_pods(self.api, self.spec.name)
            old = {pod.name: pod.uid for pod in pods.values()}
            for name in names:
                if name in pods and pods[name].stopped:
                    mark_renewed(self.api, name, read_revisions(self.api, self.spec.name).get(pods[name].shard, ""))
                self.api.delete("Pod", name, old.get(name, ""))
            self.wait.until_running(names, but=old)
        except ShardwrightError as error:
            return dict.fromkeys(nodes, error.message)
        return {}

    def _failed_sidecar(self, pods: Mapping[str, PodState], names: Collection[str]) -> str:
        """Why these pods must not restart: they would become like one whose sidecar has failed since its restart.

        Each run would otherwise take one more pod from the Service. Empty if there is no such pod.
        """
        own = [process.name for process in self.processes]
        failures = {}
        for seat in declared_seats(self.spec):
            if seat.name not in pods or seat.name in names:
                continue
            for container in pods[seat.name].stopped:
                if container.reason and container.name in own:
                    failures[seat.name] = container
        if not failures:
            return ""
        revisions = read_revisions(self.api, self.spec.name)
        stale = stale_containers(self.api, self.spec, self.processes[0].needs, (), pods.values())
        skipped = self.deploy.writer.skips.names() if self.deploy is not None else ()
        for name in sorted(unfinished_restarts(self.api, self.spec.name).intersection(failures).difference(skipped)):
            # If that pod lacks a change, the change may be the repair.
            if name not in stale and not restart_reason(pods[name], revisions, self.coming):
                text = f"{name} has not been Ready since a run restarted it ({failures[name]})"
                return f"{text}, and {same_fate_text(self.api.namespace, name)}"
        return ""

    def _drained(self, pods: Mapping[str, PodState]) -> list[str]:
        """The members that are being deleted, but still serve. The plan has counted on them."""
        members = [pods[seat.name] for seat in declared_seats(self.spec) if seat.name in pods]
        return [pod.name for pod in members if pod.leaving and pod.ready]

    def retire_files(self, nodes: Collection[Seat]) -> Mapping[Seat, str]:
        """See `ports.Supervisor.retire_files`."""
        if self.spec.persistence.uses_disk or is_closed(self.api, self.spec.name):
            return {}
        if pods_of(self.spec).empty_dir:  # the files end with the pod
            return {}
        # The right to exec is optional. If a denial counted, even a pod that has no files could never restart.
        reasons = {seat: retire_in_pod(self.api, self.spec, seat.name, ignores_denial=True) for seat in nodes}
        return {seat: why for seat, why in reasons.items() if why}

    def take_over(self, node: Seat, files: OldFiles) -> str:  # noqa: ARG002
        """See `ports.Supervisor.take_over`. No plan asks for it: `started` gives no pod an `old_runner`."""
        return "only servers on hosts can be taken over"

    def withdraw(self, nodes: Collection[Seat]) -> None:
        """See `ports.Supervisor.withdraw`."""
        withdraw(self.wait, {seat_name(seat) for seat in nodes}, PodStreams(self.api).output)

    def stop(self, nodes: Collection[Seat]) -> Mapping[Seat, str]:
        """See `ports.Supervisor.stop`."""
        if self.deploy is not None:
            self.deploy.end_surplus({seat.name for seat in nodes})
        return {}

    def last_words(self, node: Seat) -> str:
        """See `ports.Supervisor.last_words`. Gives the last lines of the log."""
        pod, _, container = node.name.partition("/")
        try:
            query = {"container": container or SERVER, "tailLines": "15", "limitBytes": "4000"}
            lines = self.api.lines(self.api.path("Pod", pod, "log"), query, endless=False)
            # A server that can't load a snapshot prints a report of it after the reason.
            kept = [line for line in lines if not line.startswith((b"[info]", b"[additional info]"))]
            return b"\n".join(kept[-5:]).decode("utf-8", "replace")
        except Status, OSError, ShardwrightError:  # there is no log yet, or we lack the right to read it
            return ""

    def free_space(self, node: Seat) -> int | None:  # noqa: ARG002
        """See `ports.Supervisor.free_space`. Unknown: pods are not asked."""
        return None
