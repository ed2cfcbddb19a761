"""`FirstRestore`: fills a deployment without data from ``restore.from``, before the reconciler deploys it.

A Job runs `shardwright restore`, because the reconciler has neither the memory nor the volume. A deployment that has
volumes gets no Job, unless its restore has not ended. So the value can stay, even if its backups are gone.
"""

from __future__ import annotations

import hashlib
import json
import math
from collections.abc import Collection
from copy import deepcopy
from dataclasses import dataclass

from shardwright.app.backup.backup_search import ORDER_VARIABLE
from shardwright.app.backup_places import declared_places
from shardwright.app.environment import Environment
from shardwright.app.reconcile.backups.chart_jobs import ChartJobs
from shardwright.app.reconcile.backups.claim import require_claim
from shardwright.app.reconcile.backups.job_failure import START_LIMIT, failure_of
from shardwright.backups.job_result import JobResult, read_result
from shardwright.backups.restore_record import newest_record
from shardwright.errors import ApplyError, PlanError, ShardwrightError, choices
from shardwright.model.backup_place import Remote, cluster_of, read_place
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.progress import Progress
from shardwright.model.wording import listed
from shardwright.platforms.kubernetes.control.client.api import Api, Object
from shardwright.platforms.kubernetes.control.jobs import delete_job, read_jobs, start_job
from shardwright.platforms.kubernetes.control.own_objects import read_objects
from shardwright.platforms.kubernetes.control.records.reconciler_status import read_fields, write_status
from shardwright.platforms.kubernetes.control.storage.restores import claims_of_pods, is_closed, read_records
from shardwright.platforms.kubernetes.control.storage.volumes import read_released
from shardwright.platforms.kubernetes.jobs import JobState
from shardwright.platforms.kubernetes.pod_names import pods_of
from shardwright.platforms.kubernetes.volumes import BIND_RELEASED
from shardwright.ports import Clock
from shardwright.waiting import Wait

GONE_LIMIT = 1_200.0
"""Seconds for the claims of a removed cluster to go. Its servers have 15 minutes to save their data."""
BEGUN = "restore-begun"
"""The key of the status that is set until a Job has succeeded. In its last steps, nothing else shows a restore."""
_INPUTS = "shardwright/inputs"
_NO_BACKUP = ("backup-incomplete", "backups-unreadable")


@dataclass(frozen=True, slots=True)
class FirstRestore:
    """The restore before one deploy. `allowed` are the consents of that deploy."""

    api: Api
    clock: Clock
    environment: Environment
    jobs: ChartJobs
    allowed: Collection[str]
    progress: Progress

    def run(self) -> bool:
        """Restore the backup, if the deployment needs it. Return whether it has new volumes now.

        Raises:
            ShardwrightError: the error of the restore; or the API server can't be reached, or refuses.
        """
        if not self._is_due():
            self._forget()
            return False
        self._refuse_released_volumes()
        require_claim(self.api, self._cluster, self.jobs)
        text = "a restore has begun, and not ended; clients can't log in before all data is there"
        write_status(self.api, self._cluster, {BEGUN: "true", "restore": text, "proved": ""})
        result = self._restore(self.jobs.restore_from)
        # There is a newer backup by now. The record has the name of the begun one, but not its place.
        for folder in self._begun_folders() if _code(result) == "restore-unfinished" else ():
            result = self._restore(folder)
            if _code(result) not in _NO_BACKUP:
                break
        if result.error is not None and _code(result) != "restore-not-empty":
            if not self._claims():
                self._forget()
            raise self._error(result)
        if result.error is not None:  # somebody else has deployed it
            self._forget()
            return False
        text = "\n".join(finding.message for finding in result.findings)
        write_status(self.api, self._cluster, {BEGUN: "", "restore": text, "volumes": ""})
        return True

    @property
    def _cluster(self) -> str:
        return self.environment.spec.name

    def _is_due(self) -> bool:
        if not self.jobs.restore_from or pods_of(self.environment.spec).adopt:  # the pods to adopt have data
            return False
        if self._exists():
            return is_closed(self.api, self._cluster) or bool(read_fields(self.api, self._cluster).get(BEGUN))
        return HazardKind.STARTS_EMPTY not in self.allowed

    def _refuse_released_volumes(self) -> None:
        """They have the writes since the backup. Only somebody who names a backup has chosen to go without these."""
        if self._names_backup or self._claims():
            return
        if released := read_released(self.api, self.environment.spec):
            text = f"nothing is restored, because released volumes may have newer data: {listed(released)}"
            restore = "go without their data: delete these volumes, or name the folder of one backup in restore.from"
            raise PlanError("restore-not-empty", text, hint=choices(BIND_RELEASED, destroys=restore))

    def _exists(self) -> bool:
        """Whether there are StatefulSets or claims. Claims that a removal has deleted stay until their pods end."""
        if read_objects(self.api, "StatefulSet", self._cluster):
            return True

        def ending() -> str:
            claims = self._claims()
            deleted = all("deletionTimestamp" in claim["metadata"] for claim in claims.values())
            return ", ".join(claims) if deleted else ""

        def error(names: str) -> ApplyError:
            text = f"the restore has not begun: after {GONE_LIMIT:.0f} s, these deleted claims still exist: {names}"
            return ApplyError(
                "wait-timed-out", text, hint=f"see which pods use them: kubectl describe -n {self.api.namespace} pvc"
            )

        wait = Wait(self.clock, GONE_LIMIT, 2.0, progress=self.progress, phase="deleted claims")
        wait.until(ending, error)
        return bool(self._claims())

    def _claims(self) -> dict[str, Object]:
        return claims_of_pods(self.api, self.environment.spec)

    @property
    def _names_backup(self) -> bool:
        return bool(cluster_of(read_place(self.jobs.restore_from).name))

    def _begun_folders(self) -> list[str]:
        spec = self.environment.spec
        record = newest_record(read_records(self.api, spec))
        if record is None or self._names_backup:
            return []
        folders = [place / record.backup for place in (read_place(self.jobs.restore_from), *declared_places(spec))]
        # The text of a remote hides its password.
        texts = (f"{one.program}:{one.address}" if isinstance(one, Remote) else str(one) for one in folders)
        return [*dict.fromkeys(texts)]

    def _restore(self, place: str) -> JobResult:
        """Run a Job, or join the one that an earlier reconciler has started with the same inputs."""
        pod: Object = deepcopy(self.jobs.restore_pod)
        container = pod["spec"]["containers"][0]
        container["command"] += [f"--from={place}", *(f"--allow={name}" for name in self.allowed)]
        if place == self.jobs.restore_from and not self._names_backup:
            container.setdefault("env", []).append({"name": ORDER_VARIABLE, "value": "true"})
        inputs = hashlib.sha256(json.dumps([pod, self.environment.sha256]).encode()).hexdigest()[:12]
        job = self._job()
        if job is not None and (job.finished or job.annotations.get(_INPUTS) != inputs):
            delete_job(self.api, job)
            job = None
        if job is None:
            owner = self.api.get("ConfigMap", f"{self._cluster}-backups")
            start_job(self.api, f"{self._cluster}-restore", pod, {_INPUTS: inputs}, owner)
        return self._result()

    def _job(self) -> JobState | None:
        return next((job for job in read_jobs(self.api, self._cluster) if job.kind == "restore"), None)

    def _result(self) -> JobResult:
        # Once its pod runs, the wait needs no limit: each wait of the restore has its own.
        wait = Wait(self.clock, math.inf, 1.0, 2.0, self.progress, "restore")
        for waited in wait:
            if (job := self._job()) is None:
                break
            # Kubernetes calls the Job complete only seconds later, when it has taken down the pod.
            if job.complete or (job.work is not None and job.work.status == 0):
                return (read_result(job.work.words) if job.work is not None else None) or JobResult()
            failure = failure_of(job, self.api.namespace, late=waited > START_LIMIT)
            if failure is not None and (job.finished or job.work is None):
                return failure
            wait.tell(job.obstacle or f"see its steps: kubectl logs -n {self.api.namespace} -f job/{job.name}")
        text = f"somebody has deleted Job {self._cluster}-restore before its end"
        raise ApplyError("backup-job-failed", text, hint="wait: the next try continues the restore")

    def _error(self, result: JobResult) -> ShardwrightError:
        finding = result.error
        assert finding is not None
        hint = f"{finding.hint}  In the values, restore.from names the backup, and restore.options has other options"
        if finding.code in _NO_BACKUP:
            hint = "correct restore.from, or the volume or the logins for it under backups"
            if not self._claims():
                hint += f". To start without data: --data allow={HazardKind.STARTS_EMPTY}"
        elif not result.refused:
            hint = finding.hint
        kind = PlanError if result.refused else ApplyError
        return kind(finding.code, f"the restore stopped: {finding.message}", hint=hint)

    def _forget(self) -> None:
        """Leave in the status only a restore whose data the deployment still has."""
        stored = read_fields(self.api, self._cluster)
        if stored.get(BEGUN) or (stored.get("restore") and not read_records(self.api, self.environment.spec)):
            write_status(self.api, self._cluster, {BEGUN: "", "restore": ""})


def _code(result: JobResult) -> str:
    return result.error.code if result.error is not None else ""
