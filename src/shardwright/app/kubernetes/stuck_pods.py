"""`StuckPods`: keeps a deploy from changing the living members while a pod is down that it does not repair.

Such a pod may only be slow, or its cause may be gone. So the deploy waits for it as usual, but before its first write.
"""

from __future__ import annotations

import re
from dataclasses import dataclass

from shardwright.app.session import Session
from shardwright.errors import ApplyError
from shardwright.platforms.kubernetes.control.failures.lost_nodes import lost_nodes
from shardwright.platforms.kubernetes.control.nodes.label_nodes import unlabelled_nodes
from shardwright.platforms.kubernetes.control.nodes.make_directories import missing_directories
from shardwright.platforms.kubernetes.control.platform import KubernetesPlatform
from shardwright.platforms.kubernetes.control.pods import readiness
from shardwright.platforms.kubernetes.control.pods.watch_pods import not_running
from shardwright.platforms.kubernetes.control.storage.disk_pods import end_disk_pods
from shardwright.platforms.kubernetes.object_changes import CLAIM, ObjectChange
from shardwright.platforms.kubernetes.plan import Rollout
from shardwright.platforms.kubernetes.pod_names import is_serverless
from shardwright.platforms.kubernetes.pods import HOPELESS, SLOW
from shardwright.platforms.kubernetes.repairs import missing_objects

_SILENT = ("NotReady", "its server does not answer")
_OF_NODES = ("ErrImageNeverPull", "FailedScheduling", "FailedMount", "CrashLoopBackOff")
"""What a node causes that lacks the bundled image, its label, or a directory."""
_OF_THE_SERVER = ("CrashLoopBackOff", "OOMKilled")
_OF_THE_PLACE = re.compile("FailedScheduling|Volume|FailedMount|Provisioning|Binding")
_ABOUT_SECRETS = re.compile(r"config file|\bacl\b|tls|certificate|password", re.IGNORECASE)


@dataclass(frozen=True, slots=True)
class StuckPods:
    """`rollout` is the last inspection."""

    session: Session
    platform: KubernetesPlatform
    rollout: Rollout

    def refuse(self) -> None:
        """See `Healing.refuse_unrepaired`. The replacement of lost members has a preview of its own."""
        lost = {member.name for member in self.rollout.snapshot.lost}
        # A preview mounts no volume, so it can't tell whether the run would repair the files of a server that crashes.
        undecided = ("", "Terminating", "CrashLoopBackOff")
        failed = {name: why for name, why in self._find().items() if why[0] not in undecided}
        if failed.keys() - lost:
            raise self._error(failed, 0)

    def wait(self) -> bool:
        """See `Healing.await_unrepaired`."""
        platform, stuck = self.platform, self._find()
        if not stuck:
            return False
        api, clock, cluster = platform.api, platform.clock, platform.spec.name
        end_disk_pods(api, clock, cluster)  # they may hold the volumes
        living = platform.skips.living(self.rollout.blueprint.awaited)
        awaited = [name for name in living if name in stuck or self._is_ready(name)]
        try:
            platform.wait.until_running(awaited, checked=True, meanwhile=platform.while_waiting)
            if silent := [name for name, why in stuck.items() if why == _SILENT]:
                readiness.await_ready(platform.wait, silent, readiness.LIMIT, prompt=False)
                if silent := sorted(self._down().intersection(silent)):
                    raise self._error(dict.fromkeys(silent, _SILENT), readiness.LIMIT)
        except ApplyError as error:
            platform.skips.skip_or_raise(error, awaited)
        return True

    def _find(self) -> dict[str, tuple[str, str]]:
        """Reason and message for each such pod. Empty if the deploy writes nothing, or no member serves clients."""
        platform, rollout = self.platform, self.rollout
        servers = [name for name in rollout.blueprint.awaited if not is_serverless(name)]
        if not rollout.changes or not any(map(self._is_ready, servers)):
            return {}
        fenced = [member.name for member in rollout.snapshot.lost if member.fenced and member.pod is not None]
        others = {*rollout.new, *fenced, *rollout.blueprint.adopting, *platform.skips.names()}
        unready = [name for name in rollout.blueprint.awaited if name not in others and not self._is_ready(name)]
        if not unready or missing_objects(rollout.blueprint, rollout.snapshot):
            return {}

        reasons = platform.wait.why_not_running(unready, rollout.snapshot.pods)
        down, stuck = self._down(), {}
        for name in unready:
            if name not in reasons and name not in down and rollout.snapshot.pods[name].answers:
                continue  # it copies its primary, or has to join
            why = reasons.get(name, _SILENT if name in down else ("", ""))
            if name not in rollout.snapshot.pods and not why[0]:
                continue  # somebody may have scaled its StatefulSet down
            if not any(may_repair(change, name, *why) for change in rollout.changes):
                stuck[name] = why
        if any(reason in _OF_NODES for reason, _ in stuck.values()) and self._prepares_nodes():
            return {}
        return stuck

    def _prepares_nodes(self) -> bool:
        api, spec = self.platform.api, self.platform.spec
        if (unlabelled := unlabelled_nodes(api, spec)) and unlabelled - lost_nodes(api).keys():
            return True
        return any(node.changes for node in self.platform.unready()) or bool(missing_directories(api, spec))

    def _is_ready(self, name: str) -> bool:
        return readiness.is_ready(self.rollout.snapshot.pods.get(name))

    def _down(self) -> set[str]:
        return {seat.name for seat in self.session.site.down_members()}

    def _error(self, reasons: dict[str, tuple[str, str]], waited: float) -> ApplyError:
        return not_running(reasons, len(self.rollout.blueprint.awaited), waited, self.platform.api.namespace, "deploy")


def may_repair(change: ObjectChange, pod: str, reason: str, words: str) -> bool:
    """Whether this change of an object could bring up a pod that is down. `reason` and `words` say why, if that is known.

    In doubt it could: a deploy that fails late does less harm than one that withholds the repair.
    """
    kind, name = change.manifest.kind, change.manifest.name
    # Without a reason of the kubelet, the server is between two crashes, or can't be reached.
    has_started = reason in _OF_THE_SERVER or reason not in HOPELESS | SLOW
    if kind == "StatefulSet":
        paths = [field.path for field in change.fields if field.path.startswith("spec.template.")]
        if _OF_THE_PLACE.search(reason):
            paths = [path for path in paths if path.startswith("spec.template.spec.") and not path.endswith(".image")]
        return name == pod.rpartition("-")[0] and bool(paths or change.remade)
    if not change.changes_content or kind == "PodDisruptionBudget":
        return False
    if kind == "Secret":
        return has_started and (name.endswith("-tls") or _ABOUT_SECRETS.search(words) is not None)
    if kind in ("ConfigMap", "Service", "NetworkPolicy"):
        return has_started
    return kind != CLAIM or name == f"data-{pod}"
