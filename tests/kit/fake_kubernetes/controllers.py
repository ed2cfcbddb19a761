"""`FakeKubernetes`: the StatefulSet controller, a provisioner of local volumes, the scheduler and the kubelets."""

from __future__ import annotations

import hashlib
import json
import re
from base64 import b64decode
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import datetime
from functools import cache

from tests.kit.fake_cluster.server import FakeServer
from tests.kit.fake_kubernetes.api import EPOCH, NAMESPACE, FakeApi
from tests.kit.fake_kubernetes.servers import SENTINEL_POD, ClusterServers, SentinelServers
from tests.kit.pods.network_policies import Pod, connects

from shardwright.engines import Version

TICK, NOTICE = 0.5, 30.0
HOST, SHARD = "kubernetes.io/hostname", "shardwright/shard"
REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
POLICY_TRIAL = "shardwright/policy-trial"
CLAIM = "PersistentVolumeClaim"
CONFIG, SECRET, TLS = "/etc/shardwright", "/etc/shardwright-secret", "/etc/shardwright-tls"
ENGINES = {
    "valkey/valkey:8.1": ("valkey", "8.1.40"),
    "valkey/valkey:9.1": ("valkey", "9.1.20"),
    "valkey/valkey:latest": ("valkey", "9.1.20"),
    "redis:7.2": ("redis", "7.2.70"),
}
"""The images that the nodes can pull, with product and version. No security release is later, so no deploy brings one."""
WITHOUT_SHELL = "oliver006/redis_exporter:v1.97.0"
"""Each other image of a sidecar has a shell and `_PROGRAMS`."""
_PROGRAMS = ("/redis_exporter", "/usr/local/sbin/haproxy")
_NO_SHELL = 'unable to start container process: exec: "sh": executable file not found in $PATH'
_SELECT_DATABASE, _END_OF_SNAPSHOT = 254, 255
"""The opcodes that follow the header of a snapshot with keys, and of one without."""
_KEPT_CLASS = {"annotations": {"storageclass.kubernetes.io/is-default-class": "true"}, "name": "kept"}
_SIDECARS = "/sidecars/etc/shardwright"
"""Where `Sandbox.files` has the files that only the containers of sidecars see."""


@dataclass
class Sandbox:
    """What a kubelet has of one member. `files` are the mounted ones by path; they stay if their object is deleted.

    `token` is the first line of the guard's mark `running`, if a test has set one.
    """

    uid: str
    files: dict[str, str] = field(default_factory=dict)
    started: str = ""
    token: bytes = b""


class FakeKubernetes:
    """Five nodes. Kubelets update the files of their pods at once, and know no hooks or limits.

    Attributes:
        crashing: the pods whose servers end at each start.
        crashing_sidecars: the pods whose sidecars do that.
        sidecar_starts: how often the sidecars of each pod have started again.
        only_limit: the only limit on memory that a new pod may have, as under a LimitRange; empty for any.
        policy_delay: the seconds after which the network enforces a new NetworkPolicy; infinite for never.
        are_pods_cut_off: whether something else than a NetworkPolicy drops all packets between pods.
        without_image: pairs of a node and an image that it can't pull.
        sandboxes: by the name of the pod.
    """

    def __init__(self, *, sharded: bool) -> None:
        self.servers = ClusterServers() if sharded else SentinelServers()
        self.clock = self.servers.clock
        self.api = FakeApi(self.clock)
        self.crashing: set[str] = set()
        self.crashing_sidecars: set[str] = set()
        self.sidecar_starts: Counter[str] = Counter()
        self.only_limit = ""
        self.policy_delay = 0.0
        self.are_pods_cut_off = False
        self.without_image: set[tuple[str, str]] = set()
        self.sandboxes: dict[str, Sandbox] = {}
        self._volumes: dict[str, str] = {}
        for name in ("n1", "n2", "n3", "n4", "n5"):
            self.add_node(name)
        self.api.put("StorageClass", {"metadata": _KEPT_CLASS, "reclaimPolicy": "Retain"})
        self.clock.every(TICK, self.tick)

    @property
    def members(self) -> dict[str, dict]:
        return {
            name: pod for name, pod in sorted(self.api.objects["Pod"].items()) if SHARD in pod["metadata"]["labels"]
        }

    @property
    def with_servers(self) -> dict[str, dict]:
        return {name: pod for name, pod in self.members.items() if name != SENTINEL_POD}

    def server(self, pod: str):
        return self.servers.processes_of(pod)["server"]

    def add_node(self, name: str) -> None:
        self.api.put("Node", {"metadata": {"name": name, "labels": {HOST: name}}, "status": self._condition("True")})

    def lose_node(self, node: str, *, fenced: bool) -> None:
        """Turn a node off. With `fenced`, somebody says so."""
        taints = [{"key": "node.kubernetes.io/out-of-service"}] if fenced else []
        self.api.change("Node", node, {"status": self._condition("Unknown"), "spec": {"taints": taints}})
        for name, pod in self.members.items():
            if pod["spec"].get("nodeName") == node:
                for process in self.servers.processes_of(name).values():
                    self.servers.kill(process, host_lost=True)
                self.api.change("Pod", name, {"status": {"conditions": [{"type": "Ready", "status": "False"}]}})
        self.clock.sleep(NOTICE)

    def crash(self, pod: str) -> None:
        """From now on, the server of this pod ends at each start. The others get time to notice."""
        self.crashing.add(pod)
        self.clock.sleep(NOTICE)

    def evict(self, pod: str) -> None:
        """Delete a pod, as a drain does, and give the next one time to start."""
        self.api.delete("Pod", pod)
        self.clock.sleep(5)

    def replica(self) -> str:
        """The last pod that has one; else the only pod."""
        servers = {name: self.server(name) for name in self.with_servers}
        return max(servers, key=lambda name: (_is_replica(servers[name]), name))

    def tick(self) -> None:
        self._end_pods()
        for stateful_set in [*self.api.objects["StatefulSet"].values()]:
            self._control(stateful_set)
        for name, pod in sorted(self.api.objects["Pod"].items()):
            if not pod["spec"].get("nodeName"):
                self._schedule(name, pod)
            elif pod["spec"]["nodeName"] in self._working_nodes:
                self.api.change("Pod", name, {"status": self._with_sidecars(name, pod, self._run(name, pod))})
        ready = [{"targetRef": {"name": name}} for name, pod in self.members.items() if is_ready(pod)]
        labels = {"kubernetes.io/service-name": "cache"}
        self.api.objects["EndpointSlice"]["cache"] = {"metadata": {"labels": labels}, "endpoints": ready}

    def mount(self, name: str) -> dict[str, str] | None:
        """Update the files of a member, and return them; None if it has never had them."""
        pod = self.api.objects["Pod"][name]
        sandbox = self.sandboxes.get(name)
        files, is_whole = dict(sandbox.files) if sandbox else {}, True
        volumes = {volume["name"]: volume for volume in pod["spec"]["volumes"]}
        mounts = [(mount["name"], mount["mountPath"]) for mount in server_of(pod)["volumeMounts"]]
        for volume_name, directory in mounts + [("sidecars", _SIDECARS)] * ("sidecars" in volumes):
            volume = volumes[volume_name]
            if "configMap" in volume:
                found = self.api.objects["ConfigMap"].get(volume["configMap"]["name"])
            elif "secret" in volume:
                found = self.api.objects["Secret"].get(volume["secret"]["secretName"])
            else:
                continue
            if found is None:
                is_whole = is_whole and directory == _SIDECARS
                continue
            files = {path: text for path, text in files.items() if not path.startswith(f"{directory}/")}
            for key, text in found["data"].items():
                files[f"{directory}/{key}"] = b64decode(text).decode() if "secret" in volume else text
        if sandbox is None and not is_whole:
            return None
        self.sandboxes.setdefault(name, Sandbox(pod["metadata"]["uid"])).files = files
        return files

    def output(self, pod: str, command: Sequence[str]) -> bytes:
        """The first line that a command prints in a pod."""
        if "sha256sum" in command[2]:
            files = self.mount(pod)
            return hashlib.sha256("".join(files.get(path, "") for path in command[4:]).encode()).hexdigest().encode()
        if command[-1].endswith(".shardwright-running"):
            return self.sandboxes[pod].token
        return {"reach": b"+PONG", "link-age": b"1"}.get(command[2], b"")

    def script(self, pod: str, text: str) -> list[str]:
        """The lines that a script prints in a pod."""
        if text.endswith("--version"):
            return [_version_line(server_of(self.api.objects["Pod"][pod])["image"])]
        if text.startswith("cat /etc/shardwright/password"):
            return [self.sandboxes[pod].files.get(f"{_SIDECARS}/password", "cat: No such file or directory")]
        if directory := re.match(r"cd (\S+) && for f in", text):
            lines = []
            for path, content in self.mount(pod).items():
                if path.rpartition("/")[0] == directory[1]:
                    lines += [path.rpartition("/")[2], *(f" {line}" for line in content.splitlines())]
            return [*lines, "."]
        if " sh retire " in text:
            self.server(pod).aof = self.server(pod).snapshot = None
            return ["retired"]
        if owner := re.search(rf" {NAMESPACE}/(cache-\S+)", text):
            server = self.server(owner[1])
            if "' sh aside " in text:
                server.aof = server.snapshot = None
            return [*self._survey(server), "marked", "done"]
        return []

    def _survey(self, server) -> list[str]:
        now, disk = EPOCH + self.clock.now(), self.servers.disk(server)
        if server.aof is None and server.snapshot is None:
            return ["empty"]
        lines = [f"clock {now:.3f}", f"clock {now:.3f}", "now format 1"]
        file = server.aof or server.snapshot
        changed, size = EPOCH + server.last_write + 0.001, 9 + len(file.keys)
        first_opcode = _SELECT_DATABASE if file.keys else _END_OF_SNAPSHOT
        if server.aof is None:
            lines += [f"now rdb {EPOCH + file.written:.3f} {first_opcode} {int(EPOCH + file.written)} 0"]
        elif server.is_base_only:
            lines += [f"now aof {changed:.3f} {size} tail {first_opcode} appendonly.aof.1.base.rdb"]
            lines += [f"now base {size} {int(changed)} {changed:.3f}"]
        else:
            lines += [f"now aof {changed:.3f} {size} tail {_SELECT_DATABASE} appendonly.aof.1.incr.aof"]
        lines += ["now crashed"] * disk.crashed + ["now replica"] * disk.replica
        lines += [f"now follows {disk.follows[0]} {disk.follows[1]}"] if disk.follows else []
        return lines + [f"node {line}" for line in disk.nodes.splitlines()]

    def _condition(self, ready: str) -> dict:
        return {"conditions": [{"type": "Ready", "status": ready, "lastTransitionTime": self.api.now}]}

    @property
    def _working_nodes(self) -> list[str]:
        return [name for name, node in self.api.objects["Node"].items() if is_ready(node)]

    def _end_pods(self) -> None:
        pods = self.api.objects["Pod"]
        for name, pod in [*pods.items()]:
            node = pod["spec"].get("nodeName")
            if "deletionTimestamp" in pod["metadata"] and (not node or node in self._working_nodes):
                self.api.remove("Pod", name)
        for name, sandbox in [*self.sandboxes.items()]:
            if name not in pods or pods[name]["metadata"]["uid"] != sandbox.uid:
                del self.sandboxes[name]
                for process in self.servers.processes_of(name).values():
                    self.servers.stop(process)
        for name, claim in [*self.api.objects[CLAIM].items()]:
            is_in_use = pods.get(name.removeprefix("data-"), {}).get("spec", {}).get("nodeName")
            if "deletionTimestamp" in claim["metadata"] and not is_in_use:
                self.api.remove(CLAIM, name)

    def _control(self, stateful_set: dict) -> None:
        api, metadata, spec = self.api, stateful_set["metadata"], stateful_set["spec"]
        template, owners = spec["template"], {"ownerReferences": [{"uid": metadata["uid"]}]}
        revision = f"{metadata['name']}-{hashlib.sha256(json.dumps(template, sort_keys=True).encode()).hexdigest()[:8]}"
        if revision not in api.objects["ControllerRevision"]:
            own = {"name": revision, "labels": template["metadata"]["labels"], **owners}
            api.put("ControllerRevision", {"metadata": own, "data": {"spec": {"template": template}}})
        status = {"observedGeneration": metadata["generation"], "updateRevision": revision}
        api.change("StatefulSet", metadata["name"], {"status": status})
        first = spec.get("ordinals", {}).get("start", 0)
        names = [f"{metadata['name']}-{first + n}" for n in range(spec.get("replicas", 1))]
        for name, pod in [*api.objects["Pod"].items()]:
            if name.rpartition("-")[0] == metadata["name"] and "deletionTimestamp" not in pod["metadata"]:
                api.change("Pod", name, {"metadata": owners})
                if name not in names:
                    api.delete("Pod", name)
        is_refused = self.only_limit and server_of(template)["resources"]["limits"]["memory"] != self.only_limit
        for name in names:
            if name in api.objects["Pod"] or is_refused:
                continue
            volumes = [*template["spec"]["volumes"]]
            for claim in spec.get("volumeClaimTemplates", ()):
                volumes.append({"name": "data", "persistentVolumeClaim": {"claimName": f"data-{name}"}})
                if f"data-{name}" not in api.objects[CLAIM]:
                    own = {"name": f"data-{name}", "labels": spec["selector"]["matchLabels"]}
                    api.put(CLAIM, {"metadata": own, "spec": {"storageClassName": "kept", **claim["spec"]}})
            labels = {**template["metadata"]["labels"], "controller-revision-hash": revision}
            own = {**template["metadata"], "name": name, "labels": labels, **owners}
            api.put("Pod", {"metadata": own, "spec": {**template["spec"], "volumes": volumes}})

    def _schedule(self, name: str, pod: dict) -> None:
        """Pods that repel each other get different nodes. A volume stays on the node of its first pod."""
        api, shard = self.api, pod["metadata"]["labels"].get(SHARD)
        claims = [one["persistentVolumeClaim"] for one in pod["spec"]["volumes"] if "persistentVolumeClaim" in one]
        claim = api.objects[CLAIM].get(claims[0]["claimName"]) if claims else None
        volume = claim["spec"].get("volumeName") if claim else None
        if shard and claims and not claim:
            return
        placed = [one["spec"].get("nodeName") for one in self.members.values()]
        others = [one for one in api.objects["Pod"].values() if _repels(one, pod) or _repels(pod, one)]
        free = [node for node in self._working_nodes if node not in {one["spec"].get("nodeName") for one in others}]
        required = pod["spec"].get("affinity", {}).get("nodeAffinity", {}).get(REQUIRED, {})
        for term in required.get("nodeSelectorTerms", ()):
            for rule in term.get("matchFields", ()):
                free = [node for node in free if node in rule["values"]]
        if volume:
            term = api.objects["PersistentVolume"][volume]["spec"]["nodeAffinity"]["required"]["nodeSelectorTerms"][0]
            free = [node for node in free if node in term["matchExpressions"][0]["values"]]
        if not free:
            api.change(
                "Pod", name, {"status": {"conditions": [{"reason": "Unschedulable", "message": "no node fits"}]}}
            )
            return
        node = min(free, key=placed.count)
        api.change("Pod", name, {"spec": {"nodeName": node}, "status": {"conditions": []}})
        if shard and claim and not volume:
            volume = f"pvc-{claim['metadata']['uid']}"
            terms = [{"matchExpressions": [{"key": HOST, "operator": "In", "values": [node]}]}]
            affinity = {"nodeAffinity": {"required": {"nodeSelectorTerms": terms}}}
            api.put("PersistentVolume", {"metadata": {"name": volume}, "spec": affinity})
            api.change(CLAIM, f"data-{name}", {"spec": {"volumeName": volume}})

    def _with_sidecars(self, name: str, pod: dict, status: dict) -> dict:
        """Add the other containers to the status of a pod. If one of them does not run, the pod is not Ready."""
        for container in pod["spec"]["containers"]:
            if container is server_of(pod):
                continue
            if container["image"] == WITHOUT_SHELL:
                end = {"reason": "StartError", "message": _NO_SHELL}
            elif name in self.crashing_sidecars:
                end = {"reason": "Error", "message": "it ends at each start"}
            elif "shardwright/module-trial" in pod["metadata"]["labels"]:
                missing = [word for word in container["command"] if word.startswith("/") and word not in _PROGRAMS]
                end = {"message": f"sh: {missing[0]}: not found" if missing else "started:"}
            else:
                end = {}
            own = {"name": container["name"], "imageID": "pulled", "state": {"running": {}}}
            own["containerID"] = f"{pod['metadata']['uid']}-{container['name']}-{self.sidecar_starts[name]}"
            if end:
                own |= {"state": {"waiting": {"reason": "CrashLoopBackOff"}}, "lastState": {"terminated": end}}
                status["conditions"] = [{"type": "Ready", "status": "False"}]
            status["containerStatuses"].append(own)
        return status

    def _run(self, name: str, pod: dict) -> dict:
        """Start what does not run, and return the status of the pod."""
        container = server_of(pod)
        if container["image"] not in ENGINES:
            return _status({"waiting": {"reason": "InvalidImageName", "message": "there is no such image"}})
        if POLICY_TRIAL in pod["metadata"]["labels"]:
            return _status(self._try_policy(pod))
        if (pod["spec"]["nodeName"], container["image"]) in self.without_image:
            return _status({"waiting": {"reason": "ErrImagePull", "message": "the mirror has no such tag"}})
        if "shardwright/module-trial" in pod["metadata"]["labels"]:
            return _status({"terminated": {"message": f"started: {_version_line(container['image'])}"}})
        if SHARD not in pod["metadata"]["labels"]:
            return _status({"running": {}})
        files = self.mount(name)
        if files is None:
            return _status({"waiting": {"reason": "ContainerCreating"}})
        self.servers.other_files |= {(name, path): text for path, text in files.items() if path.startswith(TLS)}
        processes = self.servers.processes_of(name)
        volume = self.api.objects[CLAIM].get(f"data-{name}", pod)["metadata"]["uid"]
        if self._volumes.setdefault(name, volume) != volume:
            self._volumes[name] = volume
            for process in processes.values():
                self.servers.wipe(process)
            if "server" in processes:
                processes["server"].note_base()  # its first file has no write
        self.servers.programs[name] = ENGINES[container["image"]]
        if container["name"] == "sentinel":
            return self._run_sentinel(name, files)
        server, sandbox = processes["server"], self.sandboxes[name]
        has_sentinel = any(one["name"] == "sentinel" for one in pod["spec"].get("initContainers", ()))
        if has_sentinel:
            self.servers.files[processes["sentinel"].seat] = files[f"{SECRET}/sentinel.conf"]
            self.servers.start(processes["sentinel"])
        self.servers.files[server.seat] = server_file(name, files, container["image"]) + self.servers.own_line(name)
        if name in self.crashing or not (server.running or self.servers.can_start(server.seat)):
            self.servers.kill(server)
            return _status({"waiting": {"reason": "CrashLoopBackOff", "message": "it ends at each start"}})
        if not server.running:
            sandbox.started = self.api.now
            self.servers.start(server)
        is_member = _serves(server) and (not has_sentinel or processes["sentinel"].watch is not None)
        return _status({"running": {"startedAt": sandbox.started}}, started=server.running, ready=is_member)

    def _try_policy(self, pod: dict) -> dict:
        """The state of a container that runs `templates/kubernetes/try-policy.sh.j2`."""
        role, control, bus, *arguments = server_of(pod)["command"][4:]
        if role == "listen":
            return {"running": {}}
        if "terminated" in (state := pod["status"].get("containerStatuses", [{}])[0].get("state", {})):
            return state
        labels = [one["metadata"]["labels"] for one in self.api.objects["Pod"].values()]
        listeners = [Pod(NAMESPACE, one) for one in labels if one.get(POLICY_TRIAL) == "listen"]
        policies = [one for one in self.api.objects["NetworkPolicy"].values() if self._age(one) >= self.policy_delay]
        prober = Pod(NAMESPACE, pod["metadata"]["labels"])
        if self.are_pods_cut_off or not listeners or not connects(policies, prober, listeners[0], int(control)):
            result = "unreached"
        else:
            result = "open" if connects(policies, prober, listeners[0], int(bus)) else "closed"
        has_ended = result == "closed" or self._age(pod) >= int(arguments[1])
        return {"terminated": {"message": result}} if has_ended else {"running": {}}

    def _age(self, found: dict) -> float:
        return EPOCH + self.clock.now() - datetime.fromisoformat(found["metadata"]["creationTimestamp"]).timestamp()

    def _run_sentinel(self, name: str, files: dict[str, str]) -> dict:
        sentinel, sandbox = self.servers.processes_of(name)["sentinel"], self.sandboxes[name]
        self.servers.files[sentinel.seat] = files[f"{SECRET}/sentinel.conf"]
        if name in self.crashing:
            self.servers.kill(sentinel)
            return _status({"waiting": {"reason": "CrashLoopBackOff", "message": "it ends"}}, name="sentinel")
        if not sentinel.running:
            sandbox.started = self.api.now
            self.servers.start(sentinel)
        state = {"running": {"startedAt": sandbox.started}}
        return _status(state, started=True, ready=sentinel.watch is not None, name="sentinel")


def server_of(pod: dict) -> dict:
    """The container of the server; else that of the Sentinel."""
    return next(container for container in pod["spec"]["containers"] if container["name"] in ("server", "sentinel"))


def server_file(pod: str, files: dict[str, str], image: str) -> str:
    """The configuration with which the server of a pod would start now."""
    names = (f"{pod}.{ENGINES[image][1].rpartition('.')[0]}", pod, "server")
    public = next(files[path] for name in names if (path := f"{CONFIG}/{name}.conf") in files)
    outer = re.findall(rf"^{pod} (\S+)", files.get(f"{CONFIG}/outside", ""), re.MULTILINE)
    if "cluster-announce-hostname $HOSTNAME" in files[f"{CONFIG}/pod.sh"]:
        public = f"cluster-announce-hostname {pod}.{NAMESPACE}.svc\n{public}"
    text = public + files.get(f"{SECRET}/server.conf", "")
    return _fit_rules(text, *ENGINES[image]) + "".join(f"cluster-announce-hostname {at}\n" for at in outer)


@cache
def _fit_rules(text: str, product: str, version: str) -> str:
    """A file as `sh/fit_rules.sh` leaves it. The fakes load no modules, and have all commands of their version."""
    major, minor = Version.parse(version).series
    lacked: set[str] = set()
    for kind, needed, rules in re.findall(r"^# only-(\S+) (\S+) (.*)", text, re.MULTILINE):
        name, _, series = needed.partition("-")
        is_too_new = kind == "since" and name == product and major * 100 + minor < int(series)
        if is_too_new or kind == "with" or (kind == "without" and needed == product):
            lacked.update(rules.split())

    def without_lacked(line: re.Match) -> str:
        return re.sub(r"[^ ()]+", lambda word: "" if word[0] in lacked else word[0], line[0])

    return re.sub(r"^user .*", without_lacked, text, flags=re.MULTILINE)


def is_ready(found: dict) -> bool:
    return any(one.get("status") == "True" for one in found.get("status", {}).get("conditions", ()))


def _repels(pod: dict, other: dict) -> bool:
    """Members repel shards, and disk pods repel pods by name."""
    for term in pod["spec"].get("affinity", {}).get("podAntiAffinity", {}).get(REQUIRED, ()):
        selector, metadata = term["labelSelector"], other["metadata"]
        if any(metadata["name"] in rule["values"] for rule in selector.get("matchExpressions", ())):
            return True
        if selector.get("matchLabels", {}).get(SHARD, "") == metadata["labels"].get(SHARD):
            return True
    return False


def _is_replica(server) -> bool:
    return server.myself.replica if isinstance(server, FakeServer) else bool(server.replication.primary)


def _serves(server) -> bool:
    if not server.running:
        return False
    if isinstance(server, FakeServer):
        return _is_replica(server) or bool(server.owned)
    return not _is_replica(server) or server.replication.has_copied


def _status(state: dict, *, started: bool = False, ready: bool = False, name: str = "server") -> dict:
    container = {"name": name, "state": state, "started": started, "imageID": "pulled", "containerID": "server"}
    conditions = [{"type": "Ready", "status": str(ready)}]
    return {"podIP": "10.244.0.1", "containerStatuses": [container], "conditions": conditions}


def _version_line(image: str) -> str:
    product, version = ENGINES[image]
    return f"{product.title()} server v={version} sha=00000000:0 malloc=libc bits=64 build=0"
