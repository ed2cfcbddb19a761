"""`PodState`: the state of a pod according to the API server, including why it does not run. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Any

from shardwright.engines.listpack_fault import loading_hint
from shardwright.model.option_words import DEPLOY_LINE
from shardwright.model.process import SERVER
from shardwright.platforms.kubernetes.pod_names import SENTINEL, is_serverless
from shardwright.spec.values.quantity import bytes_of_quantity

Object = Mapping[str, Any]
POD_SCRIPT = ("sh", "/etc/shardwright/pod.sh")
"""The command for the script in each pod: `templates/kubernetes/pod.sh.j2`."""
REVISION = "controller-revision-hash"
HOPELESS = {
    "VolumeOfAnother": "give the pod its own volume (kubectl get pv); or, if the pod that wrote the data is gone for "
    "good, take the data over: --data allow=adopts-volume",
    "VolumeOnLostNode": "bring that node back, or add a node if none has room. For a shard without another copy, see "
    '"A node dies" in: shardwright explain kubernetes',
    "VolumeOnDrainedNode": "uncordon that node; or, to replace it, set kubernetes.retireAfter, and add a node if none has "
    'room. See "Drain or replace nodes" in: shardwright explain kubernetes',
    "ServiceMissing": f"the pod was created before its own Service. To create both again:  {DEPLOY_LINE}",
    "ErrImageNeverPull": "load the image onto that node",
    "InvalidImageName": "correct kubernetes.image",
    "CreateContainerConfigError": "kubectl describe pod {pod}",
    "CreateContainerError": "kubectl describe pod {pod}",
    "CrashLoopBackOff": "fix the error that the server reports. To read more:  kubectl logs {pod} -c server",
    "RunContainerError": "kubectl describe pod {pod}",
    "OOMKilled": "raise kubernetes.resources.limits.memory: a server loads all keys in its files, whatever its maxmemory",
    "FailedCreate": "the namespace's rules refuse the pod: change them, or cluster.yml (for user IDs: "
    "kubernetes.securityContext)",
}
"""Reasons that don't go away by waiting, and what to do. ``{pod}`` stands for namespace and name."""
SLOW = {
    "ErrImagePull": "check that the node reaches the registry, and check kubernetes.imagePullSecrets",
    "ImagePullBackOff": "check that the node reaches the registry, and check kubernetes.imagePullSecrets",
    "FailedScheduling": "add nodes, or lower kubernetes.resources, spread or kubernetes.nodeSelector",
    "FailedMount": "fix the reported problem: the server, its export or the pod's directory there",
    "FailedAttachVolume": "check the volume in the message: kubectl get pv",
    "Terminating": "check that its node is Ready: kubectl get nodes; if the node is gone for good, delete its Node object",
    "ProvisioningFailed": "see the StorageClass: kubernetes.storage.storageClassName; a claim keeps its class, so after a "
    "change, delete the claim that is still Pending, and its pod",
    "FailedBinding": "see the volume and its claim: kubectl get pv,pvc",
}
"""Reasons that may go away by themselves, and what to check if they don't."""
_WITHOUT_SERVER = {
    "CrashLoopBackOff": "fix the error that the Sentinel reports;  kubectl logs {pod} -c sentinel  has more",
    "OOMKilled": "raise kubernetes.sidecarResources.limits.memory",
    "FailedScheduling": "the third Sentinel needs a node of its own, and with spread: zone a zone: add one",
    "ProvisioningFailed": "if the StorageClass makes no volume that small, raise kubernetes.storage.sentinelSize; then "
    "delete the claim that is still Pending, and its pod",
}
_KEPT_APART = (
    "running pods keep it off their nodes until they restart. If you have lowered spread, deploy that with the old "
    "number of replicas first, and raise the number afterwards; else add nodes"
)
_VOLUME_ELSEWHERE = (
    "its volume is tied to a node that can't take it:  kubectl get nodes. If that node is cordoned, uncordon it. To replace "
    "it, set kubernetes.retireAfter; if it is dead, give it the taint node.kubernetes.io/out-of-service. A deploy with the "
    "ClusterRole (clusterRole: true in Helm) then replaces the volume"
)
_CLAIM_ENDS = re.compile(r"pvc \S+ is being deleted")
_COMPUTE_RULE = re.compile(
    r"failed quota: .* must specify|exceeded quota: .*\b(cpu|memory|ephemeral-storage)="
    r"|(usage|ratio) per (Container|Pod)|must be less than or equal to \S+ limit"
)
_STORAGE_RULE = re.compile(r"exceeded quota: .*requests\.storage=|usage per PersistentVolumeClaim")
_VOLUME_AFFINITY = re.compile("volume node affinity|PersistentVolume's node affinity")
_OWN_DEMANDS = re.compile("Insufficient|Too many pods|Pod's node affinity|anti-affinity")
"""Why a working node turns down the pod whose volume it has. All other nodes then name the volume."""
_REFUSALS = {"volume-of-another": "VolumeOfAnother", "service-missing": "ServiceMissing"}
"""The reasons for the codes with which a pod refuses to start its server."""
_ENGINE_IMAGE = re.compile(r"(^|/)(redis|valkey)(-cluster|-stack-server|-bundle)?([:@][^/]*)?$")
NO_SHELL = re.compile(r'"sh": executable file not found|executable file `sh` not found')
"""What runc and crun say of an image without a shell."""
_MOUNT = re.compile(r"Mounting arguments:.* (?P<source>\S+) \S+\nOutput: (?P<output>.+)", re.DOTALL)


@dataclass(frozen=True, slots=True)
class StoppedContainer:
    """A container beside the server that does not run. `reason` and `words` are as in `PodState`."""

    name: str
    reason: str
    words: str

    def __str__(self) -> str:
        return ": ".join(filter(None, (f"its {self.name} does not run", self.reason, " ".join(self.words.split()))))


@dataclass(frozen=True, slots=True)
class PodState:
    """The state of one pod.

    Attributes:
        name: the name of the pod and of its seat.
        uid: the ID of this pod. A new pod with the same name has another one.
        shard: the shard that it belongs to.
        node: the node that it runs on; empty if it has none yet.
        address: its own IP address; empty if it has none yet.
        running: whether its server process runs.
        leaving: whether it is being deleted.
        revision: the revision of the template that it was made from.
        image: the image of the server.
        node_address: the IP address of its node; empty if it has none yet.
        reason: why it does not run, as the API calls it; empty if unknown.
        words: the message of the API or the server about that.
        stopped: the other containers that should run, and do not.
        created: when it was created, as in RFC 3339.
        starting: the ID of the server's container, if that runs and has not answered a probe yet.
        ready: whether Services send clients to it.
        unready: what Kubernetes says about that if they don't.
        memory: the server's limit on memory in bytes; 0 for none.
        oom_kills: the containers that run again after they were killed for lack of memory, and when that was.
        containers: the names of all its containers.
        started: when the container of its server started, as in RFC 3339; empty if that does not run.
        empty_dir: whether its data directory ends with it.
        unrequested: which of ``cpu`` and ``memory`` its server has no request for.
    """

    name: str
    uid: str
    shard: str
    node: str
    running: bool
    leaving: bool
    revision: str
    image: str
    address: str = ""
    node_address: str = ""
    reason: str = ""
    words: str = ""
    stopped: tuple[StoppedContainer, ...] = ()
    created: str = ""
    starting: str = ""
    ready: bool = False
    unready: str = ""
    memory: int = 0
    oom_kills: tuple[tuple[str, str], ...] = ()
    containers: tuple[str, ...] = ()
    started: str = ""
    empty_dir: bool = False
    unrequested: tuple[str, ...] = ()

    @property
    def serverless(self) -> bool:
        """Whether it has only a Sentinel. The fields about its server then tell of that, except those about resources."""
        return self.shard == SENTINEL

    @property
    def answers(self) -> bool:
        """Whether its server runs, has answered a probe, and is not about to end."""
        return self.running and not self.starting and not self.leaving

    def is_outdated(self, revisions: Mapping[str, str]) -> bool:
        """Whether it has another template than the newest of its shard, by the `revisions` of the shards."""
        return revisions.get(self.shard, self.revision) != self.revision

    def has_image(self, wanted: str) -> bool:
        """Whether the pod was made with this image. Admission webhooks may have added a mirror or a digest."""
        path = re.sub(r"^[^/]*[.:][^/]*/", "", wanted)  # without the registry
        return any(f"/{found}".endswith(f"/{path}") for found in (self.image, self.image.partition("@")[0]))


def pod_state(pod: Object) -> PodState:
    """Read a pod from its API object."""
    meta, spec, status = pod["metadata"], pod["spec"], pod.get("status") or {}
    labels = meta.get("labels") or {}
    every = container_statuses(pod)
    others: dict[Any, Object] = {one.get("name"): one for one in every}
    container = server_container(pod)
    server: Object = others.pop(container.get("name"), {})
    readiness: Object = next((one for one in status.get("conditions") or () if one.get("type") == "Ready"), {})
    stopped = tuple(StoppedContainer(name, *_why(one, status)) for name, one in others.items() if not _works(one))
    state: Object = server.get("state") or {}
    reason, words = _why(server, status)
    if not reason and "running" not in state:  # it waits for the containers that start before it
        reason, words = next(((one.reason, f"{one.name}: {one.words}") for one in stopped if one.reason), ("", ""))
    state_of_pod = PodState(
        name=meta["name"],
        uid=meta["uid"],
        shard=labels.get("shardwright/shard", ""),
        node=spec.get("nodeName") or "",
        running="running" in state,
        leaving="deletionTimestamp" in meta,
        revision=labels.get(REVISION, ""),
        image=container["image"],
        address=status.get("podIP") or "",
        node_address=status.get("hostIP") or "",
        reason=reason,
        words=words,
        stopped=stopped,
        containers=tuple(one.get("name", "") for one in (*(spec.get("initContainers") or ()), *spec["containers"])),
        created=meta.get("creationTimestamp") or "",
        empty_dir=any(one.get("name") == "data" and "emptyDir" in one for one in spec.get("volumes") or ()),
        started=(state.get("running") or {}).get("startedAt") or "",
        starting=server.get("containerID", "") if "running" in state and not server.get("started") else "",
        ready=readiness.get("status") == "True",
        unready=readiness.get("message") or "",
        memory=memory_limit(server) or memory_limit(container) or memory_limit(spec),  # the first has a resize in place
        oom_kills=tuple(_oom_kills(every)),
        unrequested=tuple(name for name in ("cpu", "memory") if name not in _requests(container) | _requests(spec)),
    )
    return replace(state_of_pod, memory=0, unrequested=()) if state_of_pod.serverless else state_of_pod


def container_statuses(pod: Object) -> list[Object]:
    """The statuses of all containers of a pod, also of its init containers."""
    status = pod.get("status") or {}
    return [*(status.get("initContainerStatuses") or ()), *(status.get("containerStatuses") or ())]


def server_status(pod: Object, name: str = SERVER) -> Object:
    """The status of the server's container, or of that with this name; empty if it has none yet."""
    return next((one for one in container_statuses(pod) if one["name"] == name), {})


def last_end(status: Object) -> Object:
    """How the container with this status has last ended; empty if it never has."""
    return (status.get("state") or {}).get("terminated") or (status.get("lastState") or {}).get("terminated") or {}


def memory_limit(part: Object) -> int:
    """The limit on memory of a container, its status, or the spec of a pod, in bytes; 0 for none."""
    return bytes_of_quantity(str(((part.get("resources") or {}).get("limits") or {}).get("memory", "")))


def _requests(part: Object) -> set[str]:
    amounts = (part.get("resources") or {}).get("requests") or {}
    return {name for name, amount in amounts.items() if amount != "0"}


def _oom_kills(containers: Iterable[Object]) -> Iterator[tuple[str, str]]:
    for one in containers:
        ended = (one.get("lastState") or {}).get("terminated") or {}
        if ended.get("reason") == "OOMKilled" and "running" in (one.get("state") or {}):
            yield one["name"], ended.get("finishedAt") or "an unknown time"


def server_container(pod: Object) -> Object:
    """The container of the server, or of the Sentinel in a pod without one. Webhooks may put others before it.

    In a pod that somebody else made, it is the one that `kubectl exec` would enter, unless only one looks like a server.
    """
    containers: list[Object] = pod["spec"]["containers"]
    by_name = {one.get("name"): one for one in containers}
    if SENTINEL in by_name and (pod.get("metadata", {}).get("labels") or {}).get("shardwright/shard") == SENTINEL:
        return by_name[SENTINEL]
    engines = [one for one in containers if _ENGINE_IMAGE.search(one.get("image", ""))]
    if SERVER in by_name or len(engines) == 1:
        return by_name.get(SERVER) or engines[0]
    default = (pod["metadata"].get("annotations") or {}).get("kubectl.kubernetes.io/default-container")
    return by_name.get(default) or (engines or containers)[0]


def _works(container: Object) -> bool:
    """Whether a container runs, or is an init container that has done its work."""
    return "running" in (container.get("state") or {}) or bool(container.get("ready"))


def _why(server: Object, status: Object) -> tuple[str, str]:
    """Why the server does not run. If it exited, its own message is better than that of the waiting kubelet."""
    state, ended = server.get("state") or {}, last_end(server)
    if "running" in state:
        return "", ""
    if ended.get("reason") == "OOMKilled":
        return "OOMKilled", "it used more memory than its limit"
    waiting = state.get("waiting") or {}
    said = (ended.get("message") or "").strip()
    for code, reason in _REFUSALS.items():
        if f"[{code}]" in said:
            return reason, said.removeprefix("shardwright: ").partition("; hint: ")[0]
    if "terminated" in state and server.get("restartCount"):
        return "CrashLoopBackOff", said
    if waiting.get("reason") and waiting["reason"] not in ("ContainerCreating", "PodInitializing"):
        return waiting["reason"], said or waiting.get("message") or ""
    unscheduled: Object = next((c for c in status.get("conditions") or () if c.get("reason") == "Unschedulable"), {})
    return ("FailedScheduling", unscheduled.get("message") or "") if unscheduled else ("", "")


def remedy(reason: str, words: str, namespace: str, pod: str) -> str:
    """What to do about a pod that does not run for this reason. `words` is the message of Kubernetes."""
    if NO_SHELL.search(words):
        return "name an image that has a shell, such as the -alpine tag of the exporter"
    if reason == "FailedScheduling" and "existing pods anti-affinity" in words:
        return _KEPT_APART
    if reason == "FailedScheduling" and _VOLUME_AFFINITY.search(words) and not _OWN_DEMANDS.search(words):
        return _VOLUME_ELSEWHERE
    resources = "kubernetes.resources (for other containers than the server: kubernetes.sidecarResources)"
    if reason == "FailedCreate" and (hint := quota_remedy(words, namespace, resources)):
        return hint
    hints = HOPELESS | SLOW | (_WITHOUT_SERVER if is_serverless(pod) else {})
    hint = hints.get(reason, "kubectl describe pod {pod}").replace("{pod}", f"-n {namespace} {pod}")
    return loading_hint(words, hint)


def quota_remedy(words: str, namespace: str, resources: str) -> str:
    """What to do if `words` are those of a ResourceQuota or a LimitRange; else empty. `resources` names the field."""
    rules = f"kubectl describe -n {namespace} quota,limits"
    if _COMPUTE_RULE.search(words):
        return f"set requests and limits in {resources} that the namespace allows:  {rules}"
    if _STORAGE_RULE.search(words):
        return f"set a kubernetes.storage.size that the namespace allows:  {rules}"
    if "exceeded quota" in words:
        return f"make room in the namespace, or ask for a higher quota:  {rules}"
    return ""


def last_warnings(events: Iterable[Object]) -> dict[str, tuple[str, str]]:
    """The last warning about each object, as reason and message.

    The keys are uids and names, because an object that is made again keeps its name but not its uid.
    """
    found: dict[str, tuple[str, str]] = {}
    for event in sorted(events, key=_when):
        # A StatefulSet reports a claim that ends with its pod like a refusal, but then makes both again.
        awaits_claim = event.get("reason") == "FailedCreate" and _CLAIM_ENDS.search(event.get("message") or "")
        if event.get("type") == "Warning" and not awaits_claim:
            about, said = event["involvedObject"], (event.get("reason") or "", _in_short(event.get("message") or ""))
            found |= dict.fromkeys((about.get("uid", ""), about["name"]), said)
    return found


def _in_short(message: str) -> str:
    """Shorten the message of a failed mount to the source and the error. The kubelet adds its whole command."""
    failed = _MOUNT.search(message)
    return f"{failed['source']}: {' '.join(failed['output'].split())}" if failed else message


def _when(event: Object) -> str:
    return str(event.get("lastTimestamp") or event.get("eventTime") or event["metadata"].get("creationTimestamp") or "")
