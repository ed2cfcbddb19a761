"""`plan_repairs`: what the reconciler may do while an edit is refused, waits for a consent, or fails. Pure.

A repair brings no part of that edit. So an object that somebody has deleted comes back as the pods know it.
"""

from __future__ import annotations

import json
from base64 import b64encode
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace

from shardwright.errors import ShardwrightError
from shardwright.model.consent import asks_for
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.refusals import leave_servers_in_reach
from shardwright.platforms.kubernetes.blueprint import Blueprint
from shardwright.platforms.kubernetes.expose import KEY, expose_of, outer_service, saved_addresses
from shardwright.platforms.kubernetes.manifests import Manifest
from shardwright.platforms.kubernetes.ownership import SHARD
from shardwright.platforms.kubernetes.pod_names import SENTINEL, pod_names, set_of
from shardwright.platforms.kubernetes.pods import Object, server_container
from shardwright.platforms.kubernetes.snapshot import Snapshot
from shardwright.platforms.kubernetes.template_changes import containers_of
from shardwright.platforms.kubernetes.volumes import used_pods
from shardwright.spec.text.yaml_lines import load_own

_OF_ANOTHER_DEPLOYMENT = {"pods-of-other-mode", "not-alone", "restore-unfinished"}
"""After these refusals, `cluster.yml` does not tell which objects the pods need."""
_OUT_OF_REACH = {"tls-changed", "tls-other-ca", "pod-port-changed", "volumes-changed"}
"""After these, the run would look for the servers or their data in the wrong place."""


@dataclass(frozen=True, slots=True)
class Repairs:
    """Those that need no consent.

    Attributes:
        objects: the deleted objects, in the order of their creation. ConfigMaps and Secrets still have the new files.
        directories: where the server's container has the old files of these, by kind and name.
        reaches_servers: whether servers and volumes can be asked, as for a promotion or a join.
        replaces_members: whether the members of lost nodes may be made again.
    """

    objects: Sequence[Manifest] = ()
    directories: Mapping[str, str] = field(default_factory=dict)
    reaches_servers: bool = False
    replaces_members: bool = False


def plan_repairs(blueprint: Blueprint, snapshot: Snapshot, refusals: Sequence[ShardwrightError]) -> Repairs:
    """The repairs beside these refusals."""
    codes = {part.code for refusal in refusals for part in refusal.parts}
    used = used_pods(blueprint.spec.name, snapshot)
    if not used or codes & _OF_ANOTHER_DEPLOYMENT:
        return Repairs()
    reaches_servers, objects = not codes & _OUT_OF_REACH, []
    template = _any_template(snapshot)
    directories = _directories(template) if template is not None else {}
    for manifest in missing_objects(blueprint, snapshot):
        if manifest.kind == "StatefulSet":
            objects += _old_set(manifest, snapshot, used, refusals)
        elif manifest.exposes and manifest.exposes not in _exposed_before(blueprint, snapshot):
            continue  # it would open a new way in
        elif manifest.kind == "NetworkPolicy" and snapshot.surplus_services:
            continue  # it would close the way of clients outside
        elif manifest.configures_servers and template is not None and str(manifest) not in directories:
            continue  # only the edit needs it
        elif manifest.kind == "Service" and template is not None:
            objects.append(_with_old_ports(manifest, template))
        elif manifest.kind not in ("StorageClass", "PersistentVolume") or "volumes-changed" not in codes:
            objects.append(manifest)
    # An outer Service must not be open before its NetworkPolicy is there.
    objects.sort(key=lambda one: one.kind != "NetworkPolicy")
    loses_keys = any(asks_for(refusal, HazardKind.RESTART_LOSES_KEYS) for refusal in refusals)
    return Repairs(objects, directories, reaches_servers, replaces_members=reaches_servers and not loses_keys)


def hides_servers(error: ShardwrightError) -> bool:
    """Whether this refuses an edit that has other ways to the servers or their data, for a run or for clients."""
    hidden = _OF_ANOTHER_DEPLOYMENT | _OUT_OF_REACH
    return any(part.code in hidden or asks_for(part, HazardKind.REDIRECTS_CLIENTS) for part in error.parts)


def missing_objects(blueprint: Blueprint, snapshot: Snapshot) -> list[Manifest]:
    """The objects that a deploy creates, except those of pods that have never run. Somebody may have deleted them."""
    members = pod_names(blueprint.spec.name, blueprint.members)
    used = used_pods(blueprint.spec.name, snapshot)
    for_new_pods = {*map(set_of, members)} - {*map(set_of, used)}
    for name in {*members} - used:
        for_new_pods |= {name, outer_service(name), f"{snapshot.namespace}-{name}"}
    created = [change.manifest for change in snapshot.changes(blueprint.first) if not change.fields]
    return [manifest for manifest in created if manifest.name not in for_new_pods]


def with_files(manifest: Manifest, files: Mapping[str, str]) -> Manifest:
    """A ConfigMap or Secret with other content."""
    whole = load_own(manifest.text)
    whole["data"] = {
        name: b64encode(text.encode()).decode() if manifest.secret else text for name, text in files.items()
    }
    return replace(manifest, text=json.dumps(whole))


def _exposed_before(blueprint: Blueprint, snapshot: Snapshot) -> set[str]:
    expose = expose_of(blueprint.spec)
    assert expose is not None
    return {address.name for address in saved_addresses(expose, snapshot.files.get(KEY, ""))}


def _old_set(
    manifest: Manifest, snapshot: Snapshot, used: Collection[str], refusals: Sequence[ShardwrightError]
) -> list[Manifest]:
    """The StatefulSet like that of another shard, with the template of its own pods; none if too little is known."""
    stateful_set = load_own(manifest.text)
    spec, template = stateful_set["spec"], _running_template(snapshot, manifest.name)
    has_other_volumes = any(refusal.code == "volumes-changed" for refusal in refusals)
    # The pod without a server is no model for those with one, nor the other way round.
    if SENTINEL not in map(_shard, (stateful_set, *snapshot.sets.values())) and snapshot.sets:
        other = next(iter(snapshot.sets.values()))
        its_shard, shard = (json.dumps(_shard(one)) for one in (other, stateful_set))
        other_spec = json.loads(json.dumps(other["spec"]).replace(its_shard, shard))
        spec.pop("volumeClaimTemplates", None)
        spec |= {name: other_spec[name] for name in ("template", "volumeClaimTemplates") if name in other_spec}
    elif has_other_volumes or (template is None and not leave_servers_in_reach(refusals)):
        return []
    if template is not None:
        spec["template"] = {part: template[part] for part in ("metadata", "spec")}
    spec["replicas"] = 1 + max(int(name.rpartition("-")[2]) for name in used if set_of(name) == manifest.name)
    return [replace(manifest, text=json.dumps(stateful_set))]


def _shard(found: Object) -> str:
    return str(found["metadata"]["labels"][SHARD])


def _running_template(snapshot: Snapshot, stateful_set: str) -> Object | None:
    """In an unfinished upgrade, the newest pod may have data that the older image can't read."""
    pods = [pod for name, pod in snapshot.pods.items() if set_of(name) == stateful_set and pod.answers]
    return snapshot.templates.get(max(pods, key=lambda pod: pod.created).revision) if pods else None


def _any_template(snapshot: Snapshot) -> Object | None:
    of_pods = [snapshot.templates[pod.revision] for pod in snapshot.servers if pod.revision in snapshot.templates]
    of_sets = [one["spec"]["template"] for one in snapshot.sets.values() if _shard(one) != SENTINEL]
    return next(iter((*of_pods, *of_sets)), None)


def _directories(template: Object) -> dict[str, str]:
    """It is empty for an object that only other containers mount."""
    paths = {mount["name"]: mount["mountPath"] for mount in server_container(template).get("volumeMounts", ())}
    directories = {}
    for volume in template["spec"].get("volumes", ()):
        if "configMap" in volume:
            directories[f"ConfigMap {volume['configMap']['name']}"] = paths.get(volume["name"], "")
        elif "secret" in volume:
            directories[f"Secret {volume['secret']['secretName']}"] = paths.get(volume["name"], "")
    return directories


def _with_old_ports(manifest: Manifest, template: Object) -> Manifest:
    numbers: dict[str, int] = {}
    for container in containers_of(template):
        numbers |= {port.get("name"): port["containerPort"] for port in container.get("ports", ())}
    service = load_own(manifest.text)
    ports = [port for port in service["spec"]["ports"] if port["name"] != "sentinel" or "sentinel" in numbers]
    ports = [port for port in ports if port["targetPort"] != "haproxy-reads" or "haproxy-reads" in numbers]
    # Clients of Sentinels have no port in common with those of a server that is still alone.
    ports = ports or [{"name": "client", "port": 0, "targetPort": "client", "protocol": "TCP"}]
    service["spec"]["ports"] = [port | {"port": numbers.get(port["name"], port["port"])} for port in ports]
    return replace(manifest, text=json.dumps(service))
