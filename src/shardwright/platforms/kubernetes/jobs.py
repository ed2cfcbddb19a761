"""`JobState`: a backup, drill or restore of the chart, according to the API server. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from datetime import datetime

from shardwright.platforms.kubernetes.pods import Object, container_statuses

JOB = "shardwright/job"
"""The label of these Jobs and their pods. Its value is also the name of the container that does the work."""
OUT_OF_MEMORY = "OOMKilled"
_STARTING = ("ContainerCreating", "PodInitializing")


@dataclass(frozen=True, slots=True)
class Exit:
    """How a container has ended. `words` is its termination message; `at` is in seconds since 1970."""

    status: int
    reason: str
    words: str
    at: float


@dataclass(frozen=True, slots=True)
class JobState:
    """One Job.

    Attributes:
        name: its name.
        uid: its ID.
        kind: ``backup``, ``drill`` or ``restore``.
        annotations: its annotations.
        created: when it was created, in seconds since 1970.
        complete: whether it has succeeded.
        failure: why Kubernetes has given it up; empty if it has not.
        running: whether a container of it runs.
        obstacle: why its newest pod does not start, if that is known.
        exits: the last end of each container, by name.
    """

    name: str
    uid: str
    kind: str
    annotations: Mapping[str, str]
    created: float
    complete: bool = False
    failure: str = ""
    running: bool = False
    obstacle: str = ""
    exits: Mapping[str, Exit] = field(default_factory=dict)

    @property
    def finished(self) -> bool:
        """Whether it starts no further pod."""
        return self.complete or bool(self.failure)

    @property
    def work(self) -> Exit | None:
        """The last end of the container that does the work."""
        return self.exits.get(self.kind)


def job_state(job: Object, pods: Iterable[Object], warnings: Mapping[str, tuple[str, str]]) -> JobState:
    """Read a Job. `pods` may have those of other Jobs; for `warnings`, see `pods.last_warnings`."""
    meta = job["metadata"]
    own = sorted((pod for pod in pods if _owner(pod) == meta["uid"]), key=created)
    conditions = {
        one["type"]: one for one in (job.get("status") or {}).get("conditions") or () if one["status"] == "True"
    }
    # It is only Failed when its pods have ended, which they never do on a dead node.
    failed = conditions.get("Failed") or conditions.get("FailureTarget")
    states = [(one["name"], one.get("state") or {}) for pod in own for one in container_statuses(pod)]
    running = any("running" in state for _, state in states)
    newest = own[-1] if own else job
    return JobState(
        name=meta["name"],
        uid=meta["uid"],
        kind=meta["labels"][JOB],
        annotations=meta.get("annotations") or {},
        created=created(job),
        complete="Complete" in conditions,
        failure=_evicted(own) or f"{failed.get('reason')}: {failed.get('message')}" if failed else "",
        running=running,
        obstacle="" if running else _obstacle(newest, warnings),
        exits={name: _exit(state["terminated"]) for name, state in states if "terminated" in state},
    )


def created(found: Object) -> float:
    """When an object was created, in seconds since 1970."""
    return _seconds(found["metadata"].get("creationTimestamp"))


def _seconds(stamp: str | None) -> float:
    return datetime.fromisoformat(stamp).timestamp() if stamp else 0.0


def _owner(pod: Object) -> str:
    return next((str(owner["uid"]) for owner in pod["metadata"].get("ownerReferences") or ()), "")


def _exit(ended: Object) -> Exit:
    message = (ended.get("message") or "").strip()
    return Exit(ended["exitCode"], ended.get("reason") or "", message, _seconds(ended.get("finishedAt")))


def _evicted(pods: list[Object]) -> str:
    status = (pods[-1].get("status") or {}) if pods else {}
    return f"{status['reason']}: {status.get('message', '')}" if status.get("reason") else ""


def _obstacle(found: Object, warnings: Mapping[str, tuple[str, str]]) -> str:
    """What Kubernetes says about a pod that does not run, or about a Job without one."""
    for container in container_statuses(found):
        waiting = (container.get("state") or {}).get("waiting") or {}
        if waiting.get("reason") and waiting["reason"] not in _STARTING:
            return f"{waiting['reason']}: {waiting.get('message', '')}"
    for condition in (found.get("status") or {}).get("conditions") or ():
        if condition.get("reason") == "Unschedulable":
            return f"FailedScheduling: {condition.get('message', '')}"
    return ": ".join(warnings.get(found["metadata"]["uid"], ()))
