"""`PodFault`: deletes pods by force for a drill. Kubernetes replaces them by itself, even if the run dies."""

from __future__ import annotations

from dataclasses import dataclass, field

from shardwright.errors import ApplyError, ShardwrightError
from shardwright.model.drill import DrillTarget
from shardwright.model.option_words import ENVIRONMENT
from shardwright.platforms.kubernetes.control.pods.watch_pods import PodWait, read_pods


@dataclass(frozen=True, slots=True)
class PodFault:
    """The `ports.Fault` that deletes all pods of one target at once. `changes` gets them in words."""

    wait: PodWait
    target: DrillTarget
    changes: list[str]
    _struck: dict[str, str] = field(default_factory=dict)

    def strike(self) -> None:
        """See `ports.Fault.strike`. The servers get no time to fail over."""
        names = {seat.name for seat in self.target.nodes}
        found = {pod.name: pod.uid for pod in read_pods(self.wait.api, self.wait.cluster).values() if pod.name in names}
        try:
            self.wait.api.run_parallel(lambda pod: self._delete(*pod), found.items())
        except ShardwrightError as error:
            hint = "kubectl delete pod --force  must be allowed to this user"
            raise ApplyError("drill-not-broken", f"{self.target}: {error.message}", hint=hint) from error
        self.changes.append(f"drill: delete {', '.join(found)} by force")

    def _delete(self, name: str, uid: str) -> None:
        self.wait.api.delete("Pod", name, uid, gracePeriodSeconds=0)
        self._struck[name] = uid  # not before: nothing replaces a pod that may not be deleted

    def lift(self) -> None:
        """See `ports.Fault.lift`. Waits for the new pods that Kubernetes starts."""
        if not (struck := dict(self._struck)):
            return
        try:
            self.wait.until_running(struck, but=struck)
        except ShardwrightError as error:
            hint = f"fix the reported problem, then  shardwright deploy {ENVIRONMENT}"
            raise ApplyError("drill-not-mended", f"{self.target}: {error.message}", hint=hint) from error
