"""`KubernetesPlatform`: the `platforms.platform.Platform` for a cluster in pods."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any

from shardwright.adapters.bounded_stream import Connect
from shardwright.errors import ObservationError, PlanError
from shardwright.model.certificates import Certificates
from shardwright.model.drift import Truth
from shardwright.model.drill import DrillTarget
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.placement import PlaceForecast
from shardwright.model.process import Needs, Process
from shardwright.model.progress import Progress, no_progress
from shardwright.model.report import Finding, Report
from shardwright.model.seat import Seat
from shardwright.platforms.guard_header import NEWER, GuardHeader
from shardwright.platforms.kubernetes.blueprint import GUARD, Blueprint, blueprint_of
from shardwright.platforms.kubernetes.coming_restarts import Restarts
from shardwright.platforms.kubernetes.control.client.api import Api
from shardwright.platforms.kubernetes.control.client.port_forward import PodStreams
from shardwright.platforms.kubernetes.control.client.rights import require_rights
from shardwright.platforms.kubernetes.control.failures.down_pods import (
    Skips,
    behind_findings,
    pods_behind,
    remove_old_marks,
)
from shardwright.platforms.kubernetes.control.failures.pod_problems import (
    data_not_reached,
    failing_pods,
    node_drift,
    pod_drift,
)
from shardwright.platforms.kubernetes.control.network import client_service
from shardwright.platforms.kubernetes.control.network.client_service import (
    ClientService,
    Ping,
    ping_from_here,
    ping_from_pod,
)
from shardwright.platforms.kubernetes.control.network.outer_services import surplus_services
from shardwright.platforms.kubernetes.control.own_objects import read_objects, read_server_file
from shardwright.platforms.kubernetes.control.pods.look_pods import Places, require_adopted
from shardwright.platforms.kubernetes.control.pods.pod_fault import PodFault
from shardwright.platforms.kubernetes.control.pods.pod_queries import any_files_aside, silence_cause
from shardwright.platforms.kubernetes.control.pods.readiness import LIMIT, await_ready, is_ready, unready_findings
from shardwright.platforms.kubernetes.control.pods.refresh_files import unconfirmed_files
from shardwright.platforms.kubernetes.control.pods.stale_containers import stopped_sidecars
from shardwright.platforms.kubernetes.control.pods.watch_pods import PodWait, read_pods
from shardwright.platforms.kubernetes.control.records.key_record import read_key_record, write_key_record
from shardwright.platforms.kubernetes.control.records.lease import LeaseLock
from shardwright.platforms.kubernetes.control.records.reconciler_status import reconciler_findings
from shardwright.platforms.kubernetes.control.records.user_record import PodUserRecord
from shardwright.platforms.kubernetes.control.rollout.added_fields import added_fields
from shardwright.platforms.kubernetes.control.rollout.apply_manifests import compare
from shardwright.platforms.kubernetes.control.rollout.executor import RolloutRun
from shardwright.platforms.kubernetes.control.rollout.object_writer import Journal, ObjectWriter
from shardwright.platforms.kubernetes.control.rollout.start_pods import PodStart
from shardwright.platforms.kubernetes.control.rollout.stopped_sets import refuse_stopped
from shardwright.platforms.kubernetes.control.rollout.supervisor import PodSupervisor
from shardwright.platforms.kubernetes.control.rollout.take_snapshot import completed, read_policies, read_snapshot
from shardwright.platforms.kubernetes.control.storage.volumes import read_claims
from shardwright.platforms.kubernetes.disk_pod import data_directory
from shardwright.platforms.kubernetes.manifests import tls_secret
from shardwright.platforms.kubernetes.module_pods import unloaded_findings
from shardwright.platforms.kubernetes.namespace_policies import fitted_policies
from shardwright.platforms.kubernetes.nodes import unchecked_nodes
from shardwright.platforms.kubernetes.object_changes import rows_of, surplus_rows
from shardwright.platforms.kubernetes.plan import plan_rollout
from shardwright.platforms.kubernetes.pod_names import declared_names, declared_seats, pods_of
from shardwright.platforms.kubernetes.pod_resources import memory_findings, pod_fork_findings, request_findings
from shardwright.platforms.kubernetes.pods import PodState
from shardwright.platforms.kubernetes.snapshot import Snapshot
from shardwright.platforms.kubernetes.storage_class import volume_classes
from shardwright.platforms.kubernetes.terminating_claims import terminating_findings
from shardwright.platforms.kubernetes.volumes import growing_volumes, larger_claims, pods_with_data
from shardwright.ports import Clock, Fault, Lock, Supervisor
from shardwright.server.host_drift import HostDrift
from shardwright.spec.model import Access, ClusterSpec
from shardwright.spec.text.yaml_lines import load_own


@dataclass(frozen=True, slots=True)
class FailedRoll:
    """Why an optional roll has failed, when to try it again, and how many seconds that pause has."""

    reason: str
    not_before: float
    pause: float


FailedRolls = dict[str, FailedRoll]


@dataclass
class KubernetesPlatform:
    """The pods of a cluster during one run. It reaches and checks them; `plan` gives what changes them.

    Attributes:
        spec: the `cluster.yml`.
        api: the API, with the namespace of the cluster.
        clock: tells the time and waits.
        processes: the processes of one pod.
        locks: whether the run locks the cluster.
        restarts: whether the run may restart servers.
        ends_servers: whether it ends them in another way, and so has to know how they would come back.
        creates_pods: whether the run updates the Kubernetes objects.
        writes_files: see `Platform.writes_files`.
        allowed: the hazards that the user allowed by name.
        places: nodes, zones and addresses of the pods. `seats` fills it in.
        certificates: the certificate of the pods; None without TLS.
        unready: tells what a deploy would change on the nodes.
        progress: receives progress events.
        stranded: see `PodWait`.
        unattended: whether this is a run of the reconciler.
        lends_lock: whether the reconciler may deploy while this run has the lock.
        while_waiting: is called over and over while a deploy waits for its pods.
        skips: the pods that the run goes on without.
        journal: what the run has done.
        deploy: the result of the last `plan`; None if the run has made none.
        failed_rolls: for each optional roll, when to try it again, and why it has failed. A reconciler hands it on.
    """

    spec: ClusterSpec
    api: Api
    clock: Clock
    processes: Sequence[Process]
    locks: bool = False
    restarts: bool = False
    ends_servers: bool = False
    creates_pods: bool = False
    writes_files: bool = False
    allowed: Collection[str] = ()
    places: Places = field(default_factory=Places)
    certificates: Certificates | None = None
    unready: Callable[[], Sequence[PlaceForecast]] = tuple
    progress: Progress = no_progress
    stranded: Mapping[str, tuple[str, str]] = field(default_factory=dict)
    unattended: bool = False
    lends_lock: bool = False
    while_waiting: Callable[[], object] = tuple
    skips: Skips = field(default_factory=Skips)
    journal: Journal = field(default_factory=Journal)
    deploy: RolloutRun | None = None
    failed_rolls: FailedRolls = field(default_factory=dict)
    # See `Platform`. No probes run inside pods, no pod's files are left out, and each change is confirmed.
    prober, left_out, unsure = None, (), False

    def plan(self) -> RolloutRun:
        """Look at the objects, and decide on a deploy. Changes nothing. From then on, that is `deploy`.

        Raises:
            ShardwrightError: the cluster is stopped, the pods to adopt are missing, or the API server rejects a request.
        """
        self.deploy = None
        snapshot = read_snapshot(self.api, self.spec)
        refuse_stopped(self.spec.name, snapshot.sets.values())
        require_adopted(self.api, self.spec, snapshot.pods.values())
        forwards = pods_of(self.spec).access is not Access.DIRECT
        require_rights(self.api, {*snapshot.pods, *declared_names(self.spec)}, forwards=forwards)
        blueprint = self._blueprint(snapshot)
        snapshot = completed(self.api, snapshot, blueprint, self.allowed)
        rollout = plan_rollout(blueprint, snapshot, self.allowed, self.skips.names())
        if not self.unattended:
            rollout = replace(rollout, findings=(*reconciler_findings(self.api, self.spec.name), *rollout.findings))
        self.deploy = RolloutRun(rollout, self.writer, PodStart(self.writer, self.wait, self.while_waiting))
        return self.deploy

    def _blueprint(self, snapshot: Snapshot) -> Blueprint:
        # The reconciler has the version of the release, also after `helm rollback`.
        blueprint = blueprint_of(
            self.spec, self.processes, self.certificates, snapshot, self.allowed, keeps_newer_guard=not self.unattended
        )
        if blueprint.newer_guard:
            self.journal.warnings.add(f"{blueprint.newer_guard.warning} [{NEWER}]")
        return blueprint

    @property
    def writer(self) -> ObjectWriter:
        """Writes objects, and records that."""
        return ObjectWriter(self.api, self.clock, self.spec, self.allowed, self.progress, self.skips, self.journal)

    @property
    def needs(self) -> Needs:
        """What the servers need."""
        return self.processes[0].needs

    @property
    def connect(self) -> Connect | None:
        """See `Platform.connect`."""
        direct = pods_of(self.spec).access is Access.DIRECT
        if direct and self.needs.stable_names:
            return self.places.connect
        return None if direct else PodStreams(self.api).connect

    @property
    def lock(self) -> Lock | None:
        """See `Platform.lock`."""
        if not self.locks:
            return None
        return LeaseLock(self.api, self.clock, self.spec.name, unattended=self.unattended, lends=self.lends_lock)

    def is_starting(self) -> bool:
        """See `Platform.is_starting`."""
        first_starts = self.deploy.first_starts if self.deploy is not None else None
        return first_starts is not None and first_starts.go_on()

    def with_old_certificate_files(self) -> Collection[str]:
        """The pods that mount another Secret than `cluster.yml` names."""
        names = []
        for pod in read_objects(self.api, "Pod", self.spec.name):
            for volume in pod["spec"].get("volumes", ()):
                if volume["name"] == "tls" and volume["secret"]["secretName"] != tls_secret(self.spec):
                    names.append(pod["metadata"]["name"])
        return names

    def try_guards(self, seats: Collection[Seat]) -> Iterable[Finding]:  # noqa: ARG002 - as in `Platform`
        """None: the probes of each pod connect with the guard's client and certificate."""
        return ()

    @property
    def supervisor(self) -> Supervisor | None:
        """See `Platform.supervisor`. A preview writes nothing, so it counts on the restarts of its plan."""
        if self.deploy is None:
            return self.supervisor_after({})
        return self.supervisor_after(self.deploy.coming if self.creates_pods else self.deploy.rollout.restarts)

    def supervisor_after(self, restarts: Restarts) -> Supervisor | None:
        """One that counts on these `coming_restarts`."""
        if not self.restarts and not self.ends_servers:
            return None
        return PodSupervisor(self.api, self.wait, self.spec, self.processes, self.places, restarts, self.deploy)

    def running(self) -> tuple[Seat, ...]:
        """The servers of the cluster that run now, without those to adopt."""
        return tuple(seat for seat in self.look_running() if not seat.redirects)

    def look_at(self, pods: Mapping[str, PodState]) -> None:
        """Fill in `places` for these pods."""
        self.places.look(self.api, self.spec, self.needs, pods)

    def look_running(self) -> tuple[Seat, ...]:
        """Like `running`, with the servers to adopt."""
        pods = read_pods(self.api, self.spec.name)
        self.look_at({name: pod for name, pod in pods.items() if pod.running})
        return tuple(seat for seat in self.places.seats if not seat.serverless)

    def seats(self) -> tuple[Seat, ...] | None:
        """See `Platform.seats`."""
        pods = read_pods(self.api, self.spec.name)
        if not pods:
            refuse_stopped(self.spec.name, read_objects(self.api, "StatefulSet", self.spec.name))
            text = f"namespace {self.api.namespace} has no pods of cluster {self.spec.name}"
            raise ObservationError("pods-missing", text, hint=f"shardwright deploy {ENVIRONMENT}  makes them")
        previewed = self.deploy.rollout if self.deploy is not None and not self.creates_pods else None
        if previewed is not None and previewed.absent_surplus and not previewed.refusals:
            text = f"{', '.join(previewed.absent_surplus)} may have data, and do not run yet"
            raise ObservationError("pods-missing", text, hint=f"shardwright deploy {ENVIRONMENT}  starts them")
        require_adopted(self.api, self.spec, pods.values())
        self.look_at(pods)
        if not self.restarts:  # else the run restarts these pods, or says that they need it
            self.places.findings += tuple(stopped_sidecars(pods.values()))
        absent = (seat for seat in declared_seats(self.spec) if seat not in self.places.seats)
        return *self.places.seats, *(replace(seat, host="", zone="") for seat in absent)

    def server_files(self, seats: Collection[Seat]) -> Mapping[Seat, str]:
        """See `Platform.server_files`."""
        return dict.fromkeys(seats, read_server_file(self.api, self.spec.name))

    @property
    def user_record(self) -> PodUserRecord:
        """See `Platform.user_record`."""
        return PodUserRecord(
            self.api, self.spec, self.deploy.writer.refresh_files if self.deploy is not None else tuple
        )

    def deployed_versions(self) -> Mapping[str, str]:
        """See `Platform.deployed_versions`. All pods share one guard."""
        if self.deploy is None:
            files = (self.api.get("ConfigMap", self.spec.name) or {}).get("data") or {}
        elif self.deploy.rollout.blueprint.newer_guard is None:
            files = self.deploy.rollout.snapshot.files
        else:
            return {}
        version = GuardHeader.of(files.get(GUARD, "")).version
        return {"the pods": version} if version else {}

    def keeps_files_aside(self) -> bool:
        """See `Platform.keeps_files_aside`."""
        if not self.spec.replicas:
            return False
        return any_files_aside(self.api, read_pods(self.api, self.spec.name).values(), data_directory(self.spec))

    def key_records(self) -> Iterable[str]:
        """See `Platform.key_records`."""
        return (read_key_record(self.api, self.spec.name) or "",)

    def write_key_record(self, text: str) -> Iterable[str]:
        """See `Platform.write_key_record`."""
        write_key_record(self.api, self.spec.name, text)
        return ()

    def findings(self) -> Iterable[Finding]:
        """See `Platform.findings`."""
        claims = read_claims(self.api, self.spec)
        classes = volume_classes(self.spec, read_objects(self.api, "StatefulSet", self.spec.name), claims)
        volumes = (*growing_volumes(claims), *larger_claims(self.spec, claims), *classes.findings())
        unknown = (*unconfirmed_files(self.journal.refreshed), *unchecked_nodes(self.spec))
        clients = fitted_policies(self.spec, read_policies(self.api)).findings
        of_deploy = (*self.deploy.rollout.findings, *self.deploy.findings) if self.deploy is not None else ()
        modules = unloaded_findings(self.spec, pods_of(self.spec).image)
        return (*self._failing(), *self.places.findings, *of_deploy, *volumes, *unknown, *clients, *modules)

    def silence_causes(self, names: Collection[str]) -> list[Finding]:
        """See `Platform.silence_causes`."""
        pods = [name for name in declared_names(self.spec) if name in names]
        return [cause for cause in self.api.run_parallel(partial(silence_cause, self.api), pods) if cause is not None]

    def unreached_data(self) -> PlanError | None:
        """See `Platform.unreached_data`."""
        names = pods_with_data(self.spec.name, read_claims(self.api, self.spec))
        return data_not_reached(names, read_pods(self.api, self.spec.name), self.wait)

    def client_findings(self, report: Report, *, wait: bool) -> Iterable[Finding]:
        """See `Platform.client_findings`. Checks that the pods are Ready, their memory and claims, and the Service."""
        wait = wait and report.servers_healthy
        names = self.skips.living(declared_names(self.spec))
        if self.skips.names():  # the pods of a new shard get no slots yet, so they are not Ready
            waiting = {row.node for row in report.spares}
            names = [name for name in names if name not in waiting]
        pods = await_ready(self.wait, names, LIMIT if wait else 0, prompt=self.locks)
        down = {finding.subject for finding in report.findings if finding.code == "pod-down"}
        members = [pods[name] for name in names if name in pods and name not in down]
        findings = [*unready_findings(self.api, [pod for pod in members if not is_ready(pod)])]
        findings += memory_findings(self.spec, [pods[name] for name in declared_names(self.spec) if name in pods])
        findings += request_findings(members)
        answering = [pod for pod in members if pod.name not in report.missing]
        findings += behind_findings(pods_behind(self.api, self.spec.name, answering), self.api.namespace)
        findings += pod_fork_findings(report, pods)
        findings += terminating_findings(read_claims(self.api, self.spec), replicas=self.spec.replicas)
        if ready := [pod.name for pod in members if is_ready(pod)]:
            if self.locks and self.restarts:
                remove_old_marks(self.api, self.spec.name, filter(is_ready, members))
            service = ClientService(self.api, self.clock, self.spec.name, self._ping)
            findings += service.findings(ready, client_service.LIMIT if wait else client_service.GLANCE)
        return findings

    @property
    def _ping(self) -> Ping:
        if pods_of(self.spec).access is not Access.DIRECT:
            return partial(ping_from_pod, PodStreams(self.api).output)
        return partial(ping_from_here, self.places, self.certificates)

    def _failing(self) -> Iterable[Finding]:
        """The pods that do not run. A deploy has waited for all of them."""
        names = self.skips.living(declared_names(self.spec))
        return () if self.creates_pods else failing_pods(self.api, self.wait, self.spec.name, names)

    def changes(self) -> Iterable[tuple[str, str]]:
        """See `Platform.changes`."""
        return ((self.api.namespace, change) for change in self.journal.changes)

    def note_change(self, text: str) -> None:
        """Add a change to `changes`."""
        self.journal.changes.append(text)

    def warnings(self, report: Report | None) -> Iterable[str]:  # noqa: ARG002 - as the seam has it
        """See `Platform.warnings`."""
        return sorted(self.journal.warnings)

    def drift(self) -> HostDrift | None:
        """See `Platform.drift`. Compares the existing objects with `cluster.yml`."""
        blueprint = self._blueprint(read_snapshot(self.api, self.spec))
        changes = compare(self.api, blueprint.final, (HazardKind.TAKES_OVER_FIELDS,))
        rows = [row for change in changes for row in rows_of(change)]
        rows += surplus_rows("Service", surplus_services(self.api, self.spec))
        rows += added_fields(self.api, blueprint.final)
        rows += surplus_rows("NetworkPolicy", blueprint.policies.surplus)
        rows += blueprint.classes.drift()
        rows += pod_drift(self.api, self.spec, self._failing())
        nodes = self.unready()
        seen = nodes and not any(node.unseen for node in nodes)
        return HostDrift((*rows, *node_drift(nodes)), unseen=(Truth.FIREWALL, *(() if seen else (Truth.KERNEL,))))

    def fault(self, target: DrillTarget, seconds: float) -> Fault:  # noqa: ARG002 - as the seam has it
        """See `Platform.fault`. Deletes the target's pods by force."""
        return PodFault(self.wait, target, self.journal.changes)

    @property
    def wait(self) -> PodWait:
        """Waits for the pods, and reports the progress."""
        return PodWait(self.api, self.clock, self.spec.name, self.progress, self.stranded)

    def pod_template(self, stateful_set: str) -> Mapping[str, Any]:
        """The template of the pods of a StatefulSet; if that does not exist, the one that a deploy would give it."""
        found: Any = self.api.get("StatefulSet", stateful_set)
        if found is None:
            blueprint = self._blueprint(read_snapshot(self.api, self.spec))
            sets = [one for one in blueprint.final if one.kind == "StatefulSet"]
            wanted = next((one for one in sets if one.name == stateful_set), sets[0])
            found = load_own(wanted.text)
        return dict(found["spec"]["template"])
