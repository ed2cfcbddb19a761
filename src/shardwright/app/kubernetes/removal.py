"""`PodRemoval`: the job of `remove` on Kubernetes."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field

from shardwright.adapters import run_metadata
from shardwright.app.backup_places import note_deletion
from shardwright.app.job import Job, PlatformStep
from shardwright.app.last_copies import hazards_of_stopping, refuse_hidden_keys, unsaved_keys
from shardwright.app.session import Session
from shardwright.errors import PlanError
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.plan import Hazard, Phase, Plan
from shardwright.model.progress import PhaseProgress
from shardwright.model.seat import Seat
from shardwright.platforms.kubernetes.control.own_objects import KINDS, orphaned_pods, protect_objects, read_objects
from shardwright.platforms.kubernetes.control.platform import KubernetesPlatform
from shardwright.platforms.kubernetes.control.pods.trial_sets import end_trials
from shardwright.platforms.kubernetes.control.pods.watch_pods import read_pods
from shardwright.platforms.kubernetes.control.records.key_record import read_key_record, record_name
from shardwright.platforms.kubernetes.control.records.reconciler_status import before_removal
from shardwright.platforms.kubernetes.control.storage.disk_pods import end_disk_pods
from shardwright.platforms.kubernetes.control.storage.restores import is_closed
from shardwright.platforms.kubernetes.control.storage.volumes import note_eviction_limit, read_claims
from shardwright.platforms.kubernetes.pod_names import pods_of
from shardwright.platforms.kubernetes.terminating_claims import claim_losses
from shardwright.waiting import Wait

CLAIMS_LIMIT = 60.0
"""Seconds to wait until deleted claims are gone."""


@dataclass(frozen=True, slots=True)
class DeleteObject(PlatformStep):
    """Delete the object with this kind and name."""

    name: str

    def __str__(self) -> str:
        return f"delete {self.name}"


@dataclass
class PodRemoval(Job[DeleteObject]):
    """Deletes the objects of the deployment. `_reconciler_notes` say what has become of its reconciler."""

    session: Session
    platform: KubernetesPlatform
    _reconciler_notes: list[str] = field(default_factory=list)
    subject = "the removal"

    def plan(self) -> Plan[DeleteObject]:
        """See `Job.plan`. Even without objects, the phase deletes the helper pods that a killed run has left."""
        hazards = () if self._with_data else (*self._stop_hazards(), *self._last_copy_hazards())
        steps = tuple(DeleteObject(f"{kind} {name}") for kind, name in self._objects())
        return Plan((Phase("delete objects", steps),), hazards)

    def carry_out(self, phase: Phase[DeleteObject], progress: PhaseProgress) -> None:  # noqa: ARG002 - as in `Job`
        """See `Job.carry_out`. The reconciler is paused first; what it has made until then is deleted, too."""
        self._reconciler_notes += before_removal(self.platform.api, self.platform.spec.name, with_data=self._with_data)
        platform, api, cluster = self.platform, self.platform.api, self.platform.spec.name
        end_trials(api, cluster)
        end_disk_pods(api, platform.clock, cluster)
        if not self._with_data:  # without their StatefulSet, Argo CD spares only claims that are protected
            protect_objects(api, cluster, "PersistentVolumeClaim")
            note_eviction_limit(api, platform.spec)
        for kind, name in self._objects():
            platform.writer.delete(kind, name)
        # A claim stays until its pod has ended. Until then, a deploy would take it for data.
        if self._with_data:
            wait = Wait(platform.clock, CLAIMS_LIMIT, pause=0.5, progress=progress.progress, phase=progress.name)
            left = wait.still_missing(lambda: ", ".join(read_claims(platform.api, platform.spec)), "deleting {}".format)
            if left:
                self.session.notes.append(f"Kubernetes has not deleted {left} yet. Before you deploy: kubectl get pvc")

    def remarks(self, plan: Plan[DeleteObject]) -> Iterable[str]:
        """See `Job.remarks`."""
        return () if plan.steps else ("There is nothing to remove.",)

    def finish(self) -> None:
        """Say what was deleted, and what stays."""
        notes = self.session.notes
        notes += [text for _, text in self.platform.changes()] or ["There was nothing to remove."]
        notes += self._reconciler_notes
        if self._with_data:
            note_deletion(
                self.session.environment, self.session.request.reports, run_metadata.started(run_metadata.now())
            )
        if pods_of(self.platform.spec).empty_dir:
            notes.append("The pods had no volume claims, so no data stays.")
        elif self._with_data:
            notes.append("Volumes with the reclaimPolicy Retain still have their data. To find them: kubectl get pv")
        else:
            notes.append(f"Volumes and their data stay; to delete them: --data delete_data={self.platform.spec.name}")

    @property
    def _with_data(self) -> bool:
        return self.session.request.deletes_data

    def _objects(self) -> list[tuple[str, str]]:
        api, cluster = self.platform.api, self.platform.spec.name
        kinds = [*KINDS, "PersistentVolumeClaim"] if self._with_data else [*KINDS]
        if not self._with_data and is_closed(api, cluster):  # only the Secret says that the data is incomplete
            kinds.remove("Secret")
        objects = []
        for kind in kinds:
            objects += [(kind, one["metadata"]["name"]) for one in read_objects(api, kind, cluster)]
            if kind == "StatefulSet":  # Kubernetes deletes only the pods that these own
                objects += [("Pod", name) for name in orphaned_pods(api, cluster)]
        if self._with_data and read_key_record(api, cluster) is not None:
            objects.append(("ConfigMap", record_name(cluster)))
        return objects

    def _stop_hazards(self) -> Iterator[Hazard]:
        spec, running = self.session.environment.spec, self.platform.running()
        if not running:
            return
        names = ", ".join(seat.name for seat in running)
        text = f"the removal would stop servers of {spec.name} that may serve clients: {names}"
        if not spec.persistence.uses_disk:
            hint = f"to delete them anyway: --data delete_data={spec.name}"
            raise PlanError("confirmation-differs", f"{text}; their keys are only in memory", hint=hint)
        refuse_hidden_keys(self.session, running)
        yield Hazard(HazardKind.STOPS_SERVERS, names, text)
        yield from unsaved_keys(self.session, running)

    def _last_copy_hazards(self) -> Iterable[Hazard]:
        api, spec = self.platform.api, self.platform.spec
        losses = claim_losses(read_claims(api, spec))
        if not losses:
            return ()
        pods = read_pods(api, spec.name).values()
        seats = [Seat(pod.name, pod.node, shard=pod.shard) for pod in pods if not pod.leaving and not pod.serverless]
        return hazards_of_stopping(
            self.session, seats, {seat: losses[seat.name] for seat in seats if seat.name in losses}
        )
