"""`PodFault`: deletes pods by force for a drill. Kubernetes replaces them by itself, even if the run dies."""

from __future__ import annotations

from collections.abc import Callable

from shardwright.errors import ApplyError, ShardwrightError
from shardwright.model.drill import DrillTarget
from shardwright.model.option_words import ENVIRONMENT
from shardwright.platforms.kubernetes.control.client.api import Api
from shardwright.platforms.kubernetes.control.pods.watch_pods import PodWait, read_pods


class PodFault:
    """The `ports.Fault` that deletes all pods of one target at once.

    Args:
        api: the API, with the namespace of the pods.
        wait: waits for pods.
        cluster: name of the cluster.
        target: what to break.
        changed: is told about each change.
    """

    def __init__(
        self, api: Api, wait: PodWait, cluster: str, target: DrillTarget, changed: Callable[[str], object]
    ) -> None:
        self._api, self._wait, self._cluster, self._target, self._changed = api, wait, cluster, target, changed
        self._struck: dict[str, str] = {}

    def strike(self) -> None:
        """See `ports.Fault.strike`. The servers get no time to fail over."""
        names = {seat.name for seat in self._target.nodes}
        found = {pod.name: pod.uid for pod in read_pods(self._api, self._cluster).values() if pod.name in names}
        try:
            self._api.run_parallel(lambda pod: self._delete(*pod), found.items())
        except ShardwrightError as error:
            hint = "kubectl delete pod --force  must be allowed to this user"
            raise ApplyError("drill-not-broken", f"{self._target}: {error.message}", hint=hint) from error
        self._changed(f"drill: delete {', '.join(found)} by force")

    def _delete(self, name: str, uid: str) -> None:
        self._api.delete("Pod", name, uid, gracePeriodSeconds=0)
        self._struck[name] = uid  # not before: nothing replaces a pod that may not be deleted

    def lift(self) -> None:
        """See `ports.Fault.lift`. Waits for the new pods that Kubernetes starts."""
        if not (struck := dict(self._struck)):
            return
        try:
            self._wait.until_running(struck, but=struck)
        except ShardwrightError as error:
            hint = f"fix the reported problem, then  shardwright deploy {ENVIRONMENT}"
            raise ApplyError("drill-not-mended", f"{self._target}: {error.message}", hint=hint) from error
