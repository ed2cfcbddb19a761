"""`KubernetesPlatform`: the `platforms.platform.Platform` for a cluster in pods."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import cached_property, partial
from typing import Any

from shardwright.adapters.bounded_stream import Connect
from shardwright.errors import ApplyError, ObservationError, PlanError, ShardwrightError
from shardwright.model.certificates import Certificates
from shardwright.model.consent import missing_consent
from shardwright.model.drift import Truth
from shardwright.model.drill import DrillTarget
from shardwright.model.frozen import frozen
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.placement import PlaceForecast
from shardwright.model.process import Needs, Process
from shardwright.model.progress import Progress, no_progress, reporting
from shardwright.model.refusals import collected
from shardwright.model.report import Finding, Report
from shardwright.model.seat import Seat
from shardwright.platforms.guard_header import NEWER, NewerGuard
from shardwright.platforms.kubernetes.control.client.api import Api, Object
from shardwright.platforms.kubernetes.control.client.port_forward import PodStreams
from shardwright.platforms.kubernetes.control.client.rights import require_rights
from shardwright.platforms.kubernetes.control.failures.down_pods import (
    behind_findings,
    mark_restarting,
    mark_skipped,
    pods_behind,
    remove_old_marks,
)
from shardwright.platforms.kubernetes.control.failures.lost_nodes import LostMember, fence, lost_members, missing_fence
from shardwright.platforms.kubernetes.control.failures.pod_problems import failing_pods, node_drift, pod_drift
from shardwright.platforms.kubernetes.control.network import client_service
from shardwright.platforms.kubernetes.control.network.client_service import (
    ClientService,
    Ping,
    ping_from_here,
    ping_from_pod,
)
from shardwright.platforms.kubernetes.control.network.network_policies import NamespacePolicies, read_policies
from shardwright.platforms.kubernetes.control.network.outer_services import surplus_drift, surplus_services
from shardwright.platforms.kubernetes.control.own_objects import KINDS, protect_objects, read_objects, read_server_file
from shardwright.platforms.kubernetes.control.pods import readiness, watch_pods
from shardwright.platforms.kubernetes.control.pods.last_saves import last_saves
from shardwright.platforms.kubernetes.control.pods.look_pods import Places
from shardwright.platforms.kubernetes.control.pods.pod_fault import PodFault
from shardwright.platforms.kubernetes.control.pods.readiness import Readiness, is_ready
from shardwright.platforms.kubernetes.control.pods.refresh_files import refresh_files, unconfirmed_files
from shardwright.platforms.kubernetes.control.pods.silent_servers import silence_cause
from shardwright.platforms.kubernetes.control.pods.stale_containers import (
    delete_unused_scripts,
    stale_containers,
    stopped_sidecars,
)
from shardwright.platforms.kubernetes.control.pods.trial_sets import end_trials
from shardwright.platforms.kubernetes.control.pods.watch_pods import FirstStarts, PodWait, read_pods, read_revisions
from shardwright.platforms.kubernetes.control.records.key_record import read_key_record, record_name, write_key_record
from shardwright.platforms.kubernetes.control.records.lease import LeaseLock
from shardwright.platforms.kubernetes.control.records.reconciler_status import has_release, reconciler_findings
from shardwright.platforms.kubernetes.control.rollout.added_fields import added_fields
from shardwright.platforms.kubernetes.control.rollout.apply_manifests import ObjectChange, compare, rows_of, write
from shardwright.platforms.kubernetes.control.rollout.coming_restarts import coming_restarts, restart_reason
from shardwright.platforms.kubernetes.control.rollout.image_settings import rejected_by_image
from shardwright.platforms.kubernetes.control.rollout.outdated_pods import relabel_pods
from shardwright.platforms.kubernetes.control.rollout.pod_memory import (
    memory_findings,
    pod_fork_findings,
    refuse_low_default,
    refuse_low_limits,
    resized_pods,
)
from shardwright.platforms.kubernetes.control.rollout.refused_changes import (
    refuse_other_ca,
    refuse_other_encryption,
    refuse_port_change,
)
from shardwright.platforms.kubernetes.control.rollout.stopped_sets import refuse_stopped
from shardwright.platforms.kubernetes.control.rollout.supervisor import PodSupervisor
from shardwright.platforms.kubernetes.control.rollout.try_images import try_images
from shardwright.platforms.kubernetes.control.rollout.try_modules import try_modules
from shardwright.platforms.kubernetes.control.storage.disk_pods import end_disk_pods
from shardwright.platforms.kubernetes.control.storage.eviction_note import (
    drop_eviction_notes,
    file_before_removal,
    note_eviction_limit,
)
from shardwright.platforms.kubernetes.control.storage.restores import is_closed, refuse_half_restored
from shardwright.platforms.kubernetes.control.storage.unreached_data import data_not_reached, pods_with_data
from shardwright.platforms.kubernetes.control.storage.volumes import (
    adopting_pods,
    changed_claims,
    check_class,
    growing_volumes,
    has_new_volume,
    label_unused,
    larger_claims,
    mark_claims,
    read_claims,
    refuse_other_mode,
    refuse_other_storage,
    refuse_second_cluster,
    used_claims,
    with_volume_consent,
)
from shardwright.platforms.kubernetes.deployed_guard import GUARD, way_back, with_newer_guard
from shardwright.platforms.kubernetes.expose import KEY, refuse_old_engine, refuse_redirection
from shardwright.platforms.kubernetes.image_change import refuse_image_change
from shardwright.platforms.kubernetes.manifests import (
    Manifest,
    manifests,
    pods_of,
    public_configuration,
    server_files,
    tls_secret,
    wanted_members,
)
from shardwright.platforms.kubernetes.memory_change import fitted_to_limits
from shardwright.platforms.kubernetes.module_pods import unloaded_findings
from shardwright.platforms.kubernetes.nodes import unchecked_nodes
from shardwright.platforms.kubernetes.pending_files import PendingFiles
from shardwright.platforms.kubernetes.pod_names import declared_seats, set_name
from shardwright.platforms.kubernetes.pod_requests import request_findings
from shardwright.platforms.kubernetes.pods import PodState, server_container
from shardwright.platforms.kubernetes.standalone import (
    NEEDS_SENTINEL,
    pods_without_sentinel,
    refuse_shrinking,
    require_restart_consent,
)
from shardwright.platforms.kubernetes.terminating_claims import replacement_hazards, terminating_findings
from shardwright.ports import BusProber, Clock, Fault, Lock, Supervisor
from shardwright.server.appendonly import appendonly_of
from shardwright.server.config_lines import values_of
from shardwright.server.host_drift import HostDrift
from shardwright.server.pending_settings import added_settings
from shardwright.server.restore_access import is_restoring
from shardwright.server.start_lines import start_lines
from shardwright.spec.model import Access, ClusterSpec
from shardwright.spec.text.yaml_lines import read_yaml
from shardwright.waiting import Wait

RETRY_LIMIT = 60.0
"""Seconds for the new pod of a skipped member to run. After that, it is skipped again."""
DELETION_LIMIT = 30.0
"""Seconds for the controllers to mark the pods of a scaled or deleted StatefulSet as deleted."""
_OF_PODS = ("StatefulSet", "Service")
"""The objects that `delete_emptied_pods` deletes if `cluster.yml` no longer has them."""


@frozen
class Rollout:
    """What a deploy has decided to write.

    Attributes:
        pods: the pods before it, by name.
        claims: the volume claims before it, by name.
        manifests: all objects, with the surplus pods that may still have data.
        changes: those that differ.
        names: the pods to wait for.
        surplus: the pods that start only to be emptied. The deploy goes on without those that can't run.
        adopting: the pods that may take over the data of others.
        lost: the members on nodes that are fenced, overdue or drained.
        resized: see `resized_pods`.
        maxmemories: those of the running servers, if pods are resized.
    """

    pods: Mapping[str, PodState]
    claims: Mapping[str, Object]
    manifests: tuple[Manifest, ...]
    changes: Sequence[ObjectChange]
    names: Sequence[str]
    surplus: Sequence[str]
    adopting: Sequence[str]
    lost: Sequence[LostMember]
    resized: Sequence[PodState] = ()
    maxmemories: Collection[int] = ()

    def missing_objects(self, new: Collection[str]) -> list[Manifest]:
        """The objects that it creates, except those for these `new` pods. Somebody may have deleted them."""
        growing_sets = tuple(name.rpartition("-")[0] for name in self.names if name in new)
        created = {str(change.manifest) for change in self.changes if not change.fields}
        return [one for one in self.manifests if str(one) in created and not one.name.startswith(growing_sets)]


@dataclass
class KubernetesPlatform:
    """The pods of a cluster during one run.

    Attributes:
        spec: the `cluster.yml`.
        api: the API, with the namespace of the cluster.
        clock: tells the time and waits.
        processes: the processes of one pod.
        locks: whether the run locks the cluster.
        restarts: whether the run may restart servers.
        ends_servers: whether it ends them in another way, and so has to know how they would come back.
        creates_pods: whether the run updates the Kubernetes objects.
        allowed: the hazards that the user allowed by name.
        places: nodes, zones and addresses of the pods. `seats` fills it in.
        certificates: the certificate of the pods; None without TLS.
        unready: tells what a deploy would change on the nodes.
        progress: receives progress events.
        stranded: see `PodWait`.
        unattended: whether this is a run of the reconciler.
        lends_lock: whether the reconciler may deploy while this run has the lock.
        while_waiting: is called over and over while a deploy waits for its pods.
        skipped: gives the pods that the run goes on without.
        skip_again: decides again which pods those are.
        down_ids: the ID of each pod when the run first found it down, by name.
        not_skipped: why the consent does not cover a pod that is down, by name.
    """

    spec: ClusterSpec
    api: Api
    clock: Clock
    processes: Sequence[Process]
    locks: bool = False
    restarts: bool = False
    ends_servers: bool = False
    creates_pods: bool = False
    allowed: Collection[str] = ()
    places: Places = field(default_factory=Places)
    certificates: Certificates | None = None
    unready: Callable[[], Sequence[PlaceForecast]] = tuple
    progress: Progress = no_progress
    stranded: Mapping[str, tuple[str, str]] = field(default_factory=dict)
    unattended: bool = False
    lends_lock: bool = False
    while_waiting: Callable[[], object] = tuple
    skipped: Callable[[], Collection[str]] = tuple
    skip_again: Callable[[], object] = tuple
    down_ids: dict[str, str] = field(default_factory=dict)
    not_skipped: dict[str, str] = field(default_factory=dict)
    _written: list[ObjectChange | str] = field(default_factory=list)
    _brought: tuple[Manifest, ...] = ()
    _unwritten: Sequence[ObjectChange] = ()
    _named: Collection[str] = ()
    _appendonly: str = ""
    _deployed: str = ""
    _newer_guard: NewerGuard | None = None
    _pending: PendingFiles | None = None
    _pod_counts: Mapping[str, int] = field(default_factory=dict)
    _volumes: tuple[Finding, ...] = ()
    _untried: tuple[Finding, ...] = ()
    _coming: dict[str, str] = field(default_factory=dict)
    _first_starts: FirstStarts | None = None
    _awaited: Sequence[str] = ()
    _refreshed: dict[str, str] = field(default_factory=dict)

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

    @property
    def prober(self) -> BusProber | None:
        """None: shardwright does not run probes inside pods."""
        return None

    def is_starting(self) -> bool:
        """See `Platform.is_starting`."""
        return self._first_starts is not None and self._first_starts.go_on()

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
        """See `Platform.supervisor`."""
        if not self.restarts and not self.ends_servers:
            return None
        text = public_configuration(self.spec, self.processes)
        stale = partial(stale_containers, self.api, self.spec, self.needs, [process.name for process in self.processes])
        return PodSupervisor(
            self.api,
            self.wait,
            self.spec,
            text,
            lambda: self._named,
            self.places,
            stale,
            self._withdraw,
            self._coming,
            self._before_restart,
            self._end_surplus,
        )

    @property
    def left_out(self) -> tuple[str, ...]:
        """See `Platform.left_out`."""
        return ()

    @property
    def writes_files(self) -> bool:
        """See `Platform.writes_files`."""
        return self.creates_pods

    @property
    def unsure(self) -> bool:
        """See `Platform.unsure`."""
        return False

    def running(self) -> tuple[Seat, ...]:
        """The servers of the cluster that run now, without those to adopt.

        Raises:
            ShardwrightError: the API server rejects a request.
        """
        return tuple(seat for seat in self._look_running() if not seat.redirects)

    def look_at(self, pods: Mapping[str, PodState]) -> None:
        """Fill in `places` for these pods. For errors, see `Places.look`."""
        self.places.look(self.api, self.spec, self.needs, pods)

    def _look_running(self) -> tuple[Seat, ...]:
        pods = read_pods(self.api, self.spec.name)
        self.look_at({name: pod for name, pod in pods.items() if pod.running})
        return self.places.seats

    def rewriting(self) -> tuple[Seat, ...]:
        """The running servers, if their configuration changes. Those without a Service can't be reached."""
        found = tuple(s for s in self._look_running() if s.name in self.places.endpoints)
        if not found:
            return ()
        wanted = self._manifests(wanted_members(self.spec))
        with_modules = ("StatefulSet",) if self.spec.modules else ()  # see `module_pods`
        files = [one for one in wanted if one.configures_servers or one.kind in with_modules]
        return found if compare(self.api, files, self.allowed) else ()

    def seats(self) -> tuple[Seat, ...] | None:
        """See `Platform.seats`."""
        pods = read_pods(self.api, self.spec.name)
        if not pods:
            refuse_stopped(self.api, self.spec.name)
            text = f"namespace {self.api.namespace} has no pods of cluster {self.spec.name}"
            raise ObservationError("pods-missing", text, hint=f"shardwright deploy {ENVIRONMENT}  makes them")
        if self._awaited:
            text = f"{', '.join(self._awaited)} may have data, and do not run yet"
            raise ObservationError("pods-missing", text, hint=f"shardwright deploy {ENVIRONMENT}  starts them")
        self.look_at(pods)
        if not self.restarts:  # else the run restarts these pods, or says that they need it
            self.places.findings += tuple(stopped_sidecars(pods.values()))
        absent = (seat for seat in declared_seats(self.spec) if seat not in self.places.seats)
        return *self.places.seats, *(replace(seat, host="", zone="") for seat in absent)

    def delete_emptied_pods(self, report: Report) -> None:
        """After the proof, delete pods that no longer have any data, and surplus Services. Keeps their volumes.

        It first writes the final ConfigMap, which has no address of these pods, and the wanted `appendonly`.
        """
        held = self._pending if self._pending is not None and self._pending.held else None
        wanted = self._manifests(wanted_members(self.spec), pending=held)
        if self._appendonly or pods_of(self.spec).expose:
            self._write(m for m in wanted if m.kind == "ConfigMap")
        # A surplus pod is still a member, so it may have data. While members are down, no run empties one.
        if self.skipped() or any(finding.code == "spare-in-cluster" for finding in report.findings):
            return
        self._scale_down(wanted)
        self._written += delete_unused_scripts(self.api, self.spec)
        self._delete_surplus("Service", wanted)

    def _end_surplus(self, emptied: Collection[str]) -> None:
        """End the surplus pods before the proof, if these are all of them. Otherwise one may still have data."""
        if not self._brought:  # this run writes no objects
            return
        members = self._pod_counts
        every = {f"{set_name(self.spec.name, shard)}-{n}" for shard in members for n in range(members[shard])}
        if not every.issubset((*self._pod_names, *emptied)):
            return
        self._scale_down(self._manifests(wanted_members(self.spec), self._appendonly, self._pending))
        # Until a pod is marked as deleted, its kubelet would start its server again.
        for _ in Wait(self.clock, DELETION_LIMIT, pause=0.1):
            if all(pod.leaving for name, pod in read_pods(self.api, self.spec.name).items() if name in emptied):
                return

    def _scale_down(self, wanted: Sequence[Manifest]) -> None:
        self._write(m for m in wanted if m.kind == "StatefulSet" and m not in self._brought)
        self._written += label_unused(self.api, read_claims(self.api, self.spec), self._pod_names, add=True)
        self._delete_surplus("StatefulSet", wanted)

    def _delete_surplus(self, kind: str, wanted: Sequence[Manifest]) -> None:
        names = {m.name for m in wanted if m.kind == kind}
        for found in read_objects(self.api, kind, self.spec.name):
            name = found["metadata"]["name"]
            if name not in names and self.api.delete(kind, name):
                self._written.append(f"delete {kind} {name}")

    def remove(self, *, with_data: bool) -> None:
        """Delete all objects of the cluster. Deletes its volumes only if `with_data` is set.

        Raises:
            ShardwrightError: the API server rejects a request.
        """
        end_trials(self.api, self.spec.name)
        end_disk_pods(self.api, self.clock, self.spec.name)
        if not with_data:  # without their StatefulSet, Argo CD spares only claims that are protected
            protect_objects(self.api, self.spec.name, "PersistentVolumeClaim")
            note_eviction_limit(self.api, self.spec)
        for kind, name in self._objects(with_data=with_data):
            if self.api.delete(kind, name):
                self._written.append(f"delete {kind} {name}")

    def objects(self, *, with_data: bool = False) -> tuple[str, ...]:
        """All objects of the cluster, as kind and name. Includes the volume claims only if `with_data` is set."""
        return tuple(f"{kind} {name}" for kind, name in self._objects(with_data=with_data))

    def _objects(self, *, with_data: bool) -> list[tuple[str, str]]:
        kinds = [*KINDS, "PersistentVolumeClaim"] if with_data else KINDS
        if not with_data and is_closed(self.api, self.spec.name):  # only the Secret says that the data is incomplete
            kinds = [kind for kind in kinds if kind != "Secret"]
        found = {kind: read_objects(self.api, kind, self.spec.name) for kind in kinds}
        names = [(kind, one["metadata"]["name"]) for kind, ones in found.items() for one in ones]
        if with_data and read_key_record(self.api, self.spec.name) is not None:
            names.append(("ConfigMap", record_name(self.spec.name)))
        return names

    def server_files(self, seats: Collection[Seat]) -> Mapping[Seat, str]:
        """See `Platform.server_files`."""
        return dict.fromkeys(seats, read_server_file(self.api, self.spec.name))

    def key_records(self) -> Iterable[str]:
        """See `Platform.key_records`."""
        return (read_key_record(self.api, self.spec.name) or "",)

    def write_key_record(self, text: str) -> Iterable[str]:
        """See `Platform.write_key_record`."""
        write_key_record(self.api, self.spec.name, text)
        return ()

    def forecast(self, rollout: Rollout | None = None) -> tuple[PlaceForecast, ...]:
        """The changes on nodes and objects. With the result of `inspect`, the servers' plan then counts on these."""
        wanted = self._wanted()
        changes = compare(self.api, wanted, (HazardKind.TAKES_OVER_FIELDS,))
        lines = [*map(str, changes), *(f"delete Service {name}" for name in surplus_services(self.api, self.spec))]
        if rollout is not None:
            names = {*map(str, wanted)}
            lines += [str(change) for change in rollout.changes if str(change.manifest) not in names]
            surplus = [one for one in rollout.manifests if one.kind in _OF_PODS and str(one) not in names]
            lines += [f"delete {one} when it holds no data" for one in surplus]
            self._coming = coming_restarts(self.api, self.spec, self.needs, rollout.changes, rollout.pods.values())
            self._awaited = [name for name in rollout.surplus if name not in rollout.pods or rollout.pods[name].leaving]
            lines += self._unplanned_restarts(rollout)
        return *self.unready(), PlaceForecast(self.api.namespace, (*lines, *self._policies.deletions))

    def supervisor_after(self, rollout: Rollout, new: Collection[str]) -> Supervisor | None:
        """One that counts on these changes. None if there are none, or if other pods than the `new` ones are to start."""
        pods = [rollout.pods[name] for name in self._living(rollout.pods)]
        expected = {*self._living((*self._pod_names, *rollout.surplus))} - {*new}
        all_run = rollout.pods.keys() >= expected and all(pod.ready and not pod.leaving for pod in pods)
        if not rollout.changes or not pods or not all_run or self._living(one.name for one in rollout.lost):
            return None
        coming = coming_restarts(self.api, self.spec, self.needs, rollout.changes, pods)
        return replace(self, _coming=coming).supervisor

    def _unplanned_restarts(self, rollout: Rollout) -> list[str]:
        """The restarts that no plan shows, because there is none until the missing pods run."""
        if not self._awaited and rollout.pods.keys() >= {*self._pod_names}:
            return []
        revisions, lines = read_revisions(self.api, self.spec.name), []
        for pod in (rollout.pods[name] for name in self._pod_names if name in rollout.pods):
            if not pod.leaving and (reason := restart_reason(pod, revisions, self._coming)):
                lines.append(f"restart Pod {pod.name}: {reason}")
        return lines

    def findings(self) -> Iterable[Finding]:
        """See `Platform.findings`."""
        claims = read_claims(self.api, self.spec)
        sizes = (*growing_volumes(claims), *larger_claims(self.spec, claims))
        unknown = (*unconfirmed_files(self._refreshed), *unchecked_nodes(self.spec), *self._policies.findings)
        modules = (*self._untried, *unloaded_findings(self.spec, pods_of(self.spec).image))
        return (*self._failing(), *self.places.findings, *self._volumes, *sizes, *unknown, *modules)

    def silence_causes(self, names: Collection[str]) -> list[Finding]:
        """See `Platform.silence_causes`."""
        pods = [name for name in self._pod_names if name in names]
        return [cause for cause in self.api.run_parallel(partial(silence_cause, self.api), pods) if cause is not None]

    def unreached_data(self) -> PlanError | None:
        """See `Platform.unreached_data`."""
        names = pods_with_data(self.spec.name, read_claims(self.api, self.spec))
        return data_not_reached(names, read_pods(self.api, self.spec.name), self.wait)

    def client_findings(self, report: Report, *, wait: bool) -> Iterable[Finding]:
        """See `Platform.client_findings`. Checks that the pods are Ready, their memory and claims, and the Service."""
        wait = wait and report.healthy
        names = self._living(self._pod_names)
        if self.skipped():  # the pods of a new shard get no slots yet, so they are not Ready
            waiting = {row.node for row in report.spares}
            names = [name for name in names if name not in waiting]
        pods = self._readiness.wait(names, readiness.LIMIT if wait else 0, prompt=self.locks)
        down = {finding.subject for finding in report.findings if finding.code == "pod-down"}
        members = [pods[name] for name in names if name in pods and name not in down]
        findings = [*self._readiness.findings([pod for pod in members if not is_ready(pod)])]
        findings += memory_findings(self.spec, [pods[name] for name in self._pod_names if name in pods])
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
    def _readiness(self) -> Readiness:
        return Readiness(self.api, self.clock, self.spec.name, self.progress)

    @property
    def _ping(self) -> Ping:
        if pods_of(self.spec).access is not Access.DIRECT:
            return partial(ping_from_pod, PodStreams(self.api).output)
        return partial(ping_from_here, self.places, self.certificates)

    def _withdraw(self, pods: Iterable[str]) -> None:
        self._readiness.withdraw(pods, PodStreams(self.api).output)

    def _failing(self) -> Iterable[Finding]:
        """The pods that do not run. A deploy has waited for all of them."""
        names = self._living(self._pod_names)
        return () if self.creates_pods else failing_pods(self.api, self.wait, self.spec.name, names)

    def _living(self, names: Iterable[str]) -> list[str]:
        skipped = self.skipped()
        return [name for name in names if name not in skipped]

    @property
    def _pod_names(self) -> list[str]:
        return [seat.name for seat in declared_seats(self.spec)]

    def changes(self) -> Iterable[tuple[str, str]]:
        """See `Platform.changes`."""
        return ((self.api.namespace, str(change)) for change in self._written)

    def note_change(self, text: str) -> None:
        """Add a change to `changes`."""
        self._written.append(text)

    def warnings(self, report: Report | None) -> Iterable[str]:  # noqa: ARG002 - as the seam has it
        """See `Platform.warnings`."""
        return [f"{self._newer_guard.warning} [{NEWER}]"] if self._newer_guard else []

    def drift(self) -> HostDrift | None:
        """See `Platform.drift`. Compares the existing objects with `cluster.yml`."""
        wanted = self._wanted()
        changes = compare(self.api, wanted, (HazardKind.TAKES_OVER_FIELDS,))
        rows = [row for change in changes for row in rows_of(change)]
        rows += surplus_drift(self.api, self.spec)
        rows += added_fields(self.api, wanted)
        rows += self._policies.drift()
        rows += pod_drift(self.api, self.spec, self._failing())
        nodes = self.unready()
        seen = nodes and not any(node.unseen for node in nodes)
        return HostDrift((*rows, *node_drift(nodes)), unseen=(Truth.FIREWALL, *(() if seen else (Truth.KERNEL,))))

    def fault(self, target: DrillTarget, seconds: float) -> Fault:  # noqa: ARG002 - as the seam has it
        """See `Platform.fault`. Deletes the target's pods by force."""
        return PodFault(self.api, self.wait, self.spec.name, target, self._written.append)

    @property
    def wait(self) -> PodWait:
        """Waits for the pods, and reports the progress."""
        return PodWait(
            self.api, self.clock, self.spec.name, self.progress, self.stranded, partial(last_saves, self.api)
        )

    def use_addresses(self, spec: ClusterSpec, certificates: Certificates | None) -> None:
        """Continue with a spec that has other outer addresses, and with the certificates for them."""
        self.spec, self.certificates = spec, certificates
        vars(self).pop("_policies", None)  # they have a copy of the spec

    def inspect(self, refusals: list[ShardwrightError]) -> Rollout | None:
        """Decide what a deploy writes, and add all reasons against it to `refusals`. Changes nothing.

        With refusals, the result only serves to find more of them. It is None if one of them prevents the decision.

        Raises:
            ShardwrightError: the cluster is stopped, or the API server rejects a request.
        """
        refuse_stopped(self.api, self.spec.name)
        pods = read_pods(self.api, self.spec.name)
        claims = read_claims(self.api, self.spec)
        with collected(refusals):
            refuse_image_change(pods.values(), pods_of(self.spec).image, self.allowed)
        with collected(refusals):
            refuse_old_engine(self.spec, self.needs, pods.values())
        # A refusal that is raised in this block ends it: the later checks would only report its consequences.
        with collected(refusals):
            in_memory = [f"data-{name}" for name, pod in pods.items() if pod.empty_dir and not pod.leaving]
            refuse_other_mode(self.spec, claims or in_memory)
            refuse_other_storage(self.spec, pods, claims)
            refuse_shrinking(self.needs, pods, claims)
            require_rights(self.api, {*pods, *self._pod_names}, forwards=pods_of(self.spec).access is not Access.DIRECT)
            refuse_half_restored(self.api, self.spec)
            self._check_volumes(claims, refusals)
            files = (self.api.get("ConfigMap", self.spec.name) or {}).get("data") or {}
            wanted = public_configuration(self.spec, self.processes)
            self._check_configuration(files, wanted, pods.values(), refusals)
            self._remember_lines(files.get("server.conf", ""), wanted)
            has_directories = pods_of(self.spec).export is not None or bool(pods_of(self.spec).local)
            self._deployed = self._deployed or file_before_removal(claims, wanted, has_directories=has_directories)
            rollout = self._plan_rollout(pods, claims, refusals)
            if self._newer_guard and self._newer_guard.outdated:
                command = way_back(self.spec.name, self.api.namespace)
                refusals.append(self._newer_guard.refusal(f"ConfigMap {self.spec.name}", command))
            return rollout
        return None

    def _check_volumes(self, claims: Mapping[str, Object], refusals: list[ShardwrightError]) -> None:
        self._volumes = () if self.unattended else tuple(reconciler_findings(self.api, self.spec.name))
        if not claims and not pods_of(self.spec).empty_dir:
            of_chart = has_release(self.api, self.spec.name)
            with collected(refusals):
                self._volumes += refuse_second_cluster(self.api, self.spec, self.allowed, of_chart=of_chart)
        with collected(refusals):
            self._volumes += check_class(self.api, self.spec, self.allowed, claims)

    def _check_configuration(
        self, files: Mapping[str, str], wanted: str, pods: Collection[PodState], refusals: list[ShardwrightError]
    ) -> None:
        """Judge the change from the `files` that the ConfigMap has now to the `wanted` configuration."""
        before = files.get("server.conf", "")
        refusals += rejected_by_image(self.api, self.spec, before, pods)
        # Turning TLS on or off always changes the ports. That is one reason, not two.
        with collected(refusals):
            refuse_other_encryption(before, wanted)
            refuse_port_change(before, wanted)
        with collected(refusals):
            refuse_redirection(self.spec, self.needs, files.get(KEY, ""), pods, self.allowed)
        if self.certificates is not None:
            with collected(refusals):
                refuse_other_ca(self.api, self.spec.name, self.certificates)
        for pod in pods_without_sentinel(self.needs, pods):
            with collected(refusals):
                require_restart_consent(pod, values_of(before), self.allowed)

    def _plan_rollout(
        self, pods: Mapping[str, PodState], claims: Mapping[str, Object], refusals: list[ShardwrightError]
    ) -> Rollout:
        members = self._pod_counts = self._members(claims)
        if members != wanted_members(self.spec):
            # `delete_emptied_pods` writes these at the end. Check whether that is allowed before anything is written.
            wanted = self._manifests(wanted_members(self.spec))
            compare(self.api, (m for m in wanted if m.kind == "StatefulSet"), self.allowed)
        made = self._manifests(members, self._appendonly)
        every = [f"{set_name(self.spec.name, shard)}-{n}" for shard in members for n in range(members[shard])]
        removed = all(pod.leaving for pod in pods.values())  # then nothing else has the data of surplus pods
        names = every if removed else self._pod_names
        surplus = [name for name in pods_with_data(self.spec.name, claims) if name in {*every} - {*self._pod_names}]
        adopting = adopting_pods(names, pods, self.allowed)
        objects = (*changed_claims(self.spec, claims), *with_volume_consent(made, adopting))
        changes = compare(self.api, objects, self.allowed)
        restarts = coming_restarts(self.api, self.spec, self.needs, changes, pods.values())
        with collected(refusals):
            self._refuse_low_memory(pods, made, restarts)
        lost = lost_members(self.api, self.spec, pods, claims, self.allowed)
        unfenced = [member for member in lost if member.may_run and not member.overdue]
        if refusal := missing_fence([member for member in unfenced if member.name not in self.skipped()]):
            raise refusal
        fenced = [member.pod for member in lost if member.pod is not None]
        placed = [pod for pod in pods.values() if pod.node and not pod.leaving]
        failing = [pod for pod in placed if pod.reason or pod.name in adopting]
        replaced = (*fenced, *failing, *pods_without_sentinel(self.needs, pods.values()))
        if refusal := missing_consent([*replacement_hazards(replaced, pods, claims)], self.allowed, "the deploy"):
            raise refusal
        return Rollout(pods, claims, made, changes, names, surplus, adopting, lost, self._resized(pods, restarts))

    def _resized(self, pods: Mapping[str, PodState], restarts: Mapping[str, str]) -> Sequence[PodState]:
        members = [pods[name] for name in self._living(self._pod_names) if name in pods]
        return resized_pods(self.api, self.spec, members, restarts)

    def _refuse_low_memory(
        self, pods: Mapping[str, PodState], made: Sequence[Manifest], restarts: Mapping[str, str]
    ) -> None:
        """Judge the limit that new pods would get, and the limits of the pods that stay as they are."""
        refuse_low_default(self.api, self.spec, next(m for m in made if m.kind == "StatefulSet"))
        staying = [pods[name] for name in self._pod_names if name in pods and not restarts.get(name)]
        refuse_low_limits(self.spec, staying, partial(read_revisions, self.api, self.spec.name))

    def pod_template(self, stateful_set: str) -> Mapping[str, Any]:
        """The template of the pods of a StatefulSet; if that does not exist, the one that a deploy would give it."""
        found: Any = self.api.get("StatefulSet", stateful_set)
        if found is None:
            wanted = next(one for one in self._manifests(wanted_members(self.spec)) if one.kind == "StatefulSet")
            found = read_yaml(wanted.text, spec=False).data
        return dict(found["spec"]["template"])

    def prepare(
        self, rollout: Rollout, prepare_nodes: Callable[[], Iterable[str]], before_start: Callable[[], object] = tuple
    ) -> None:
        """Update the nodes and the objects, and wait for the pods. `prepare_nodes` returns its changes as text.

        `before_start` is called when the nodes can mount volumes, and before the objects are written.

        Raises:
            ShardwrightError: the API server rejects a request, or pods do not run.
        """
        self._brought = rollout.manifests
        if rollout.claims:
            end_disk_pods(self.api, self.clock, self.spec.name)
        self._written += fence(self.api, rollout.lost)
        self._written += prepare_nodes()
        self._untried = try_images(self.api, self.clock, self.spec, rollout.manifests, rollout.pods, self.progress)
        self._untried += try_modules(self.api, self.clock, self.spec, rollout.changes, self.progress)
        rollout = self._hold_back_settings(rollout)
        self._unwritten = rollout.changes
        try:
            before_start()
        finally:
            changes, self._unwritten = self._unwritten, ()
        self._written += label_unused(self.api, rollout.claims, self._pod_names, add=False)
        self.apply(changes)
        drop_eviction_notes(self.api, rollout.claims)
        self._written += self._policies.delete_surplus(self.api)
        try:
            self._await_pods(rollout)
        finally:
            mark_claims(self.api, self.spec)
            if rollout.adopting:
                self._write(m for m in rollout.manifests if m.kind == "ConfigMap")
        if rollout.pods:  # an earlier run may have ended right after it wrote the configuration
            self._written += [f"refresh the files of Pod {name}" for name in self._refresh_files()]

    @property
    def switches_persistence(self) -> bool:
        """Whether `inspect` has found that the append-only file is to be turned on or off."""
        return bool(self._appendonly)

    def _hold_back_settings(self, rollout: Rollout) -> Rollout:
        """The rollout with a ConfigMap that has no pending settings."""
        self._pending = None
        # A rebuild has checked its backup against the new settings.
        if is_restoring(self.spec.security):
            return rollout
        running = {name for name, pod in rollout.pods.items() if pod.answers}
        running -= {pod.name for pod in pods_without_sentinel(self.needs, rollout.pods.values())}
        pending = PendingFiles(self._deployed, frozenset({*rollout.names, *rollout.surplus} - running))
        used = {*rollout.pods, *pods_with_data(self.spec.name, rollout.claims)}
        pending = fitted_to_limits(pending, self.spec, rollout.resized, rollout.maxmemories, used)
        if self._server_files(pending) == self._server_files(None):
            return rollout
        self._pending = pending
        config_map = self._config_map()
        changes: list[ObjectChange] = []
        for change in rollout.changes:
            if change.manifest.kind == "ConfigMap":
                changes += compare(self.api, with_volume_consent((config_map,), rollout.adopting), self.allowed)
            else:
                changes.append(change)
        objects = tuple(config_map if one.kind == "ConfigMap" else one for one in rollout.manifests)
        return replace(rollout, manifests=objects, changes=changes)

    def save_settings(self, names: Collection[str] | None) -> None:
        """Write the pending settings with these names, or all, into the ConfigMap."""
        pending = self._pending
        if pending is None:
            return
        if pending.taken is not None:
            pending = replace(pending, taken=None if names is None else pending.taken.union(names))
        if pending.held and not self._resized(read_pods(self.api, self.spec.name), {}):
            pending = replace(pending, held=frozenset())
        self._advance(pending)

    def _before_restart(self, pods: Collection[str]) -> None:
        mark_restarting(self.api, pods)
        if self._pending is not None:
            self._advance(replace(self._pending, restarting=self._pending.restarting.union(pods)))

    def _advance(self, pending: PendingFiles) -> None:
        before, self._pending = self._pending, pending
        if self._server_files(pending) != self._server_files(before):
            self._write([self._config_map()])

    def _server_files(self, pending: PendingFiles | None) -> dict[str, str]:
        return server_files(self.spec, self.processes, self._appendonly, pending)

    def _config_map(self) -> Manifest:
        objects = self._manifests(self._pod_counts, self._appendonly, self._pending)
        return next(one for one in objects if one.kind == "ConfigMap")

    def write_templates(self) -> None:
        """Call this in `before_start`, before pods are deleted. The old template may be the reason why they are down.

        That starts no server: StatefulSets that are new, or get more pods, wait for the other objects.
        """
        templates = [change for change in self._unwritten if change.renews_template]
        if templates:
            self.apply(templates)
            self._unwritten = [change for change in self._unwritten if not change.renews_template]
            self.wait.until_observed()

    def _await_pods(self, rollout: Rollout) -> None:
        self.wait.until_observed()
        if rollout.pods:
            self._written += relabel_pods(self.api, self.spec.name)
        for name in rollout.pods.keys() & rollout.adopting:  # only a new pod reads the consent at once
            self.api.delete("Pod", name, rollout.pods[name].uid)
        self._replace_outgrown(rollout.pods.values())
        if growing := {pod.name: pod.uid for pod in pods_without_sentinel(self.needs, rollout.pods.values())}:
            for name, uid in growing.items():
                self.api.delete("Pod", name, uid)
                self._written.append(f"restart Pod {name}: {NEEDS_SENTINEL}")
            self.wait.until_running([*growing], but=growing)
        has_members = bool(rollout.claims) or any(pod.empty_dir for pod in rollout.pods.values())
        self._await_living(rollout.names, checked=has_members)
        if new := [name for name in self._living(rollout.names) if name not in rollout.pods]:
            self._first_starts = FirstStarts(self.api, self.clock, self.spec.name, new)
        if not rollout.claims and not all(map(has_new_volume, read_claims(self.api, self.spec).values())):
            self.wait.until_running(self._living(rollout.names), checked=True)
        try:
            if rollout.surplus:
                self.wait.until_running(self._living(rollout.surplus), checked=True, check_limit=watch_pods.LIMIT)
        except ApplyError as error:  # other members may have their data; if not, see `unreached_data`
            if error.code != "pods-not-running":
                raise

    def _await_living(self, names: Sequence[str], *, checked: bool) -> None:
        has_tried = self._try_skipped(names)
        awaited = self._living(names)
        try:
            self.wait.until_running(awaited, checked=checked, meanwhile=self.while_waiting)
        except ApplyError as error:
            self.skip_or_raise(error, awaited)
            if not has_tried:
                self._try_skipped(names)
            self.wait.until_running(self._living(names), checked=checked, meanwhile=self.while_waiting)
        if skipped := self.skipped():
            mark_skipped(self.api, [pod for pod in read_pods(self.api, self.spec.name).values() if pod.name in skipped])

    def skip_or_raise(self, error: ApplyError, awaited: Sequence[str]) -> None:
        """Raise the error of a wait, unless pods are skipped now. One in a crash loop may have run at the first look."""
        self.skip_again()
        if self.not_skipped:
            raise error.amended(hint=f"{error.hint}. {min(self.not_skipped.values())}") from None
        if {*self.skipped()}.isdisjoint(awaited):
            raise error

    def _try_skipped(self, names: Sequence[str]) -> bool:
        """Give each new pod a try: the consent must not keep a deploy from a repair. Returns whether there was one."""
        if renewed := self._renew_skipped():
            with suppress(ApplyError):  # the next wait reports those that are not skipped again
                self.wait.until_running([*self._living(names), *renewed], checked=True, limit=RETRY_LIMIT)
            self.skip_again()
        return bool(renewed)

    def _renew_skipped(self) -> list[str]:
        """The skipped members that get a new pod in this run. The wait replaces those of an old template."""
        if not (skipped := self.skipped()):
            return []
        pods, revisions = read_pods(self.api, self.spec.name), read_revisions(self.api, self.spec.name)
        stale = stale_containers(self.api, self.spec, self.needs, (), pods.values())
        renewed = []
        for name, first_id in self.down_ids.items():
            if name not in skipped:
                continue
            pod = pods.get(name)
            if first_id != (pod.uid if pod is not None else ""):
                renewed.append(name)
            elif pod is None or pod.leaving or pod.answers:
                continue
            elif revisions.get(pod.shard, pod.revision) != pod.revision:
                renewed.append(name)
            elif pod.address and name in stale:  # its Sentinel runs, and has to read a new certificate
                self.api.delete("Pod", name, pod.uid)
                self._written.append(f"restart Pod {name}: {stale[name]}")
                renewed.append(name)
        return renewed

    def _replace_outgrown(self, earlier: Iterable[PodState]) -> None:
        """Delete the outdated pods that were down for lack of memory. One may run just now, until it has loaded its data."""
        killed = {pod.uid for pod in earlier if pod.reason == "OOMKilled"}
        if not killed:
            return
        revisions = read_revisions(self.api, self.spec.name)
        for pod in read_pods(self.api, self.spec.name).values():
            is_outdated = revisions.get(pod.shard, pod.revision) != pod.revision
            if pod.uid in killed and is_outdated and pod.running and not pod.ready:
                self.api.delete("Pod", pod.name, pod.uid)

    def _manifests(
        self, members: Mapping[str, int], appendonly: str = "", pending: PendingFiles | None = None
    ) -> tuple[Manifest, ...]:
        own = self._own_certificates
        objects = manifests(
            self._policies.spec,
            self.processes,
            members,
            appendonly=appendonly,
            certificates=own,
            leaves_volume=self._leaves_volume,
            pending=pending,
        )
        # The reconciler has the version of the release, also after `helm rollback`.
        if not self.unattended:
            objects, self._newer_guard = with_newer_guard(objects, self._deployed_guard)
        return objects

    @cached_property
    def _deployed_guard(self) -> str:
        files = (self.api.get("ConfigMap", self.spec.name) or {}).get("data") or {}
        return str(files.get(GUARD, ""))

    @cached_property
    def _leaves_volume(self) -> bool:
        """False for StatefulSets of 0.4.0 and earlier, until a patch sets that: an upgrade alone restarts no server."""
        sets = read_objects(self.api, "StatefulSet", self.spec.name)
        directories = [server_container(found["spec"]["template"]).get("workingDir") for found in sets]
        return not directories or "/" in directories

    @cached_property
    def _policies(self) -> NamespacePolicies:
        return read_policies(self.api, self.spec)

    @property
    def _own_certificates(self) -> Certificates | None:
        """The certificate of the pods if shardwright made it, and so has to write the Secret."""
        return self.certificates if self.spec.tls is not None and not self.spec.tls.secret else None

    def _members(self, claims: Mapping[str, Object]) -> dict[str, int]:
        """The number of pods for each shard. Includes surplus pods that were not emptied, because they may have data."""
        members, sets = wanted_members(self.spec), set()
        for found in read_objects(self.api, "StatefulSet", self.spec.name):
            shard = found["metadata"]["labels"]["shardwright/shard"]
            if found["metadata"]["name"] == set_name(self.spec.name, shard):
                members[shard] = max(found["spec"]["replicas"], members.get(shard, 0))
                sets.add(shard)
        for shard, ordinal in used_claims(claims):
            if shard not in sets:  # the cluster was removed, or a run ended while it replaced the StatefulSet
                members[shard] = max(ordinal + 1, members.get(shard, 0))
        return members

    def _wanted(self) -> tuple[Manifest, ...]:
        """All objects that `cluster.yml` asks for."""
        made = self._manifests(wanted_members(self.spec))
        return (*changed_claims(self.spec, read_claims(self.api, self.spec)), *made)

    def _remember_lines(self, before: str, wanted: str) -> None:
        """Remember the current configuration before it is overwritten.

        Settings that the new one no longer has must return to their defaults. `appendonly` keeps its value until the
        servers are switched live.
        """
        self._deployed, self._named = before, (*start_lines(before), *added_settings(before))
        wished = appendonly_of(wanted)
        self._appendonly = "" if appendonly_of(before) == wished else appendonly_of(before)

    def _write(self, wanted: Iterable[Manifest]) -> None:
        self.apply(compare(self.api, wanted, self.allowed))

    def apply(self, changes: Sequence[ObjectChange]) -> None:
        """Write these objects, and record it."""
        if not changes:
            return
        with reporting(self.progress, "objects", f"{len(changes)} to write"):
            write(self.api, self.clock, changes, self.allowed)
            self._written += changes
            if any(change.fields and change.manifest.configures_servers for change in changes):
                self._refresh_files()

    def _refresh_files(self) -> Collection[str]:
        found = refresh_files(
            self.api, self.clock, self.spec.name, PodStreams(self.api).output, self.progress, self.skipped()
        )
        self._refreshed |= found
        return found
