"""`manifests`: the Kubernetes objects of a cluster, as YAML for the API server or `kubectl apply`. Pure.

Each text has exactly one object, so nobody has to parse it again. Users and passwords are only in the Secret. All other
lines of the configuration are in the ConfigMap.
"""

from __future__ import annotations

import json
from base64 import b64encode
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, replace
from typing import Any

from shardwright.engines import engine_of
from shardwright.engines.coordinator import coordinator_port, has_coordinator
from shardwright.model.certificates import PODS, Certificates
from shardwright.model.process import Process
from shardwright.platforms.kubernetes.containers import (
    CERTIFICATES,
    CONFIG,
    SIDECAR_PASSWORD,
    VOLUME,
    container_values,
    home_of,
    of_sentinel,
    other_files,
    servers_secret,
    sidecar_secret,
)
from shardwright.platforms.kubernetes.expose import address_lines, service_values
from shardwright.platforms.kubernetes.module_pods import variable_of, without_modules
from shardwright.platforms.kubernetes.network_policy import egress_policy, policy_values
from shardwright.platforms.kubernetes.node_fit import HOST_LABEL, ZONE_LABEL
from shardwright.platforms.kubernetes.patches import patched, patched_labels
from shardwright.platforms.kubernetes.pending_files import SHARED, PendingFiles
from shardwright.platforms.kubernetes.pod_names import (
    SENTINEL,
    deployed_replicas,
    pod_names,
    pods_of,
    set_name,
    wanted_members,
)
from shardwright.platforms.kubernetes.static_volumes import StaticVolume, static_volumes
from shardwright.rendering import render
from shardwright.server.appendonly import with_appendonly
from shardwright.server.known_rules import NEED
from shardwright.server.running_settings import SECRETS
from shardwright.server.users import UserLines, with_users
from shardwright.spec.checks.kubernetes import service_domain
from shardwright.spec.model import ClusterSpec, Domain, KubernetesSpec

_APART = {Domain.HOST: HOST_LABEL, Domain.ZONE: ZONE_LABEL}
LINGER = 3
"""Seconds that a pod still serves after it has left its Service. Each kube-proxy sends it clients for a second or two."""


@dataclass(frozen=True, slots=True)
class Manifest:
    """One Kubernetes object.

    Attributes:
        kind: its kind, as in `text`.
        name: its name, as in `text`.
        text: the YAML.
        secret: whether the text must never be shown.
        volumes: size of the volumes that a StatefulSet claims. Kubernetes can't change it in an existing one.
        storage_class: their class; empty for the default. None if they are directories, which shardwright creates.
        cluster: the cluster that it belongs to.
        exposes: the pod, or the cluster, to which this Service leads clients outside Kubernetes.
        has_default_mount: whether it is a volume or a class, and `cluster.yml` names no mount options.
    """

    kind: str
    name: str
    text: str
    secret: bool = False
    volumes: str = ""
    storage_class: str | None = None
    cluster: str = ""
    exposes: str = ""
    has_default_mount: bool = False

    @property
    def configures_servers(self) -> bool:
        """Whether servers read it at their start."""
        return self.kind in ("ConfigMap", "Secret")

    def __str__(self) -> str:
        return f"{self.kind} {self.name}"


def manifests(
    spec: ClusterSpec,
    processes: Sequence[Process],
    members: Mapping[str, int],
    *,
    appendonly: str = "",
    certificates: Certificates | None = None,
    leaves_volume: bool = True,
    pending: PendingFiles | None = None,
    claim_class: str | None = None,
    kept_users: UserLines | None = None,
) -> tuple[Manifest, ...]:
    """The objects of a cluster, in the order in which they must be created.

    Args:
        spec: the `cluster.yml`, which has `kubernetes`.
        processes: the processes of one pod, the server first. All pods have the same.
        members: number of pods by shard name. It may include shards that `spec` no longer has, while they are being
            emptied.
        appendonly: value for the configuration until running servers have been switched live; empty to use that of
            `spec`.
        certificates: the certificate for the Secret that shardwright makes; None without TLS, or if the user makes it.
        leaves_volume: whether the containers work in ``/``, and not in the directory of their image.
        pending: keeps settings out of the ConfigMap.
        claim_class: the StorageClass of new claims, empty for the default; None to use that of `spec`.
        kept_users: `user` lines that stay in the files of the Secret for now, by the name of the file.

    Raises:
        SpecError: a patch is refused.
    """
    kube, server, kept_users = pods_of(spec), processes[0], kept_users or {}
    claim_class = kube.storage_class if claim_class is None else claim_class
    _, secret = _configuration(spec, server)
    public = [(name, text.splitlines()) for name, text in server_files(spec, processes, appendonly, pending).items()]
    common = {**_common(spec, kube, server), **container_values(spec, kube, processes)}
    made: list[Manifest] = []
    if kube.made_class is not None:
        values = {**common, **asdict(kube.made_class), "storage_class": kube.storage_class}
        made.append(_made("StorageClass", kube.storage_class, "storage-class", values))
    made += (_volume(kube, volume, common) for volume in static_volumes(spec, members))
    made = [replace(storage, has_default_mount=not kube.names_mount_options) for storage in made]
    made.append(_made("Service", f"{spec.name}-nodes", "service-nodes", common))
    made.append(_made("Service", spec.name, "service-clients", common))
    for shard, count in members.items():
        for pod in pod_names(spec.name, {shard: count}):
            made.append(_made("Service", pod, "service-pod", {**common, "pod": pod, "shard": shard}))
    for name, outer in service_values(spec, server.needs, members):
        made.append(replace(_made("Service", name, "service-outside", common | outer), exposes=str(outer["target"])))
    common["outer_addresses"] = address_lines(spec, server.needs, members)
    made.append(
        _made("ConfigMap", spec.name, "config-map", {**common, **script_values(spec), "configurations": public})
    )
    if (files := other_files(spec, kube, processes, sidecars=False)) or secret:
        fields = {"server.conf": "\n".join(secret) + "\n", **files}
        for name in fields.keys() & kept_users.keys():
            fields[name] = with_users(fields[name], kept_users[name])
        made.append(_secret(servers_secret(spec.name, name_taken=kube.name_taken), common, fields))
    if scripts := other_files(spec, kube, processes, sidecars=True):
        if (sidecar := spec.security.sidecar) is not None and sidecar.password is not None:
            scripts[SIDECAR_PASSWORD] = sidecar.password.reveal()
        made.append(_secret(sidecar_secret(spec.name), common, scripts))
    if certificates is not None:
        leaf = certificates.hosts[PODS]
        fields = {"tls.crt": leaf.certificate, "tls.key": leaf.key.reveal(), "ca.crt": certificates.ca}
        made.append(_secret(tls_secret(spec), common, fields))
    made += _policies(spec.name, kube, common)
    # While a change of the layout is refused, a deleted budget comes back for the pods that exist.
    two_copies = SENTINEL in members and deployed_replicas(spec, members) in (None, 1)
    made.append(_made("PodDisruptionBudget", spec.name, "disruption-budget", {**common, "two_copies": two_copies}))
    pod_values = {**common, **_pod(spec, kube, server), "has_secret": bool(secret or files)}
    pod_values["leaves_volume"] = leaves_volume
    pod_values |= {"storage_class": claim_class, "default_class": not claim_class and kube.export is None}
    storage_class = None if kube.export is not None or kube.local else claim_class
    for shard, count in members.items():
        values = {**pod_values, "set": set_name(spec.name, shard), "shard": shard, "members": count}
        if shard == SENTINEL:
            values |= _serverless_pod(spec, kube, processes)
        one = _made("StatefulSet", set_name(spec.name, shard), "stateful-set", values)
        made.append(
            replace(one, volumes="" if kube.empty_dir else str(values["storage_size"]), storage_class=storage_class)
        )
    texts = patched({(one.kind, one.name): one.text for one in made}, pods_of(spec).patches)
    return tuple(replace(one, text=texts.get((one.kind, one.name), one.text)) for one in made)


def pod_labels(spec: ClusterSpec) -> list[dict[str, str]]:
    """The labels of the pods of each shard."""
    kube = pods_of(spec)
    values = {"cluster": spec.name, "engine": engine_of(spec.engine.product.value).product, "labels": kube.labels}
    labels = patched_labels(render("kubernetes/pod-labels.j2", values), kube.patches)
    return [labels | {"shardwright/shard": shard} for shard in wanted_members(spec)]


def public_configuration(spec: ClusterSpec, processes: Sequence[Process]) -> str:
    """The configuration of the servers, without users, passwords, and the address that each server announces."""
    return "\n".join(_configuration(spec, processes[0])[0])


def server_files(
    spec: ClusterSpec, processes: Sequence[Process], appendonly: str, pending: PendingFiles | None
) -> dict[str, str]:
    """The servers' configuration files in the ConfigMap, by name. For the arguments, see `manifests`."""
    public, _ = _configuration(spec, processes[0])
    text = "\n".join(without_modules(spec, public)) + "\n"
    if appendonly:
        text = with_appendonly(text, appendonly)
    return {SHARED: text} if pending is None else pending.texts(spec, text)


def _policies(cluster: str, kube: KubernetesSpec, common: Mapping[str, Any]) -> Iterator[Manifest]:
    if kube.network is None:
        return
    values = {**common, **policy_values(kube.network, common["other_ports"], kube.expose), "adopt": kube.adopt}
    yield _made("NetworkPolicy", cluster, "network-policy", values)
    if kube.network.egress:
        name = egress_policy(cluster)
        yield _made("NetworkPolicy", name, "egress-policy", {**values, "name": name})


def tls_secret(spec: ClusterSpec) -> str:
    """The name of the Secret with the pods' certificate; empty without TLS."""
    return (spec.tls.secret or f"{spec.name}-tls") if spec.tls is not None else ""


def _secret(name: str, common: Mapping[str, object], fields: Mapping[str, str]) -> Manifest:
    encoded = {field: b64encode(text.encode()).decode() for field, text in fields.items()}
    return _made("Secret", name, "secret", {**common, "name": name, "fields": encoded}, secret=True)


def _volume(kube: KubernetesSpec, volume: StaticVolume, common: Mapping[str, object]) -> Manifest:
    values = {**common, "name": volume.name, "storage_size": kube.storage_size, "pod": volume.pod}
    if (export := kube.export) is not None:
        values |= {"server": export.server, "path": export.path, "mount_options": export.mount_options}
        return _made("PersistentVolume", volume.name, "persistent-volume", values)
    assert volume.host is not None
    values |= {"node": volume.host.name, "path": volume.directory}
    return _made("PersistentVolume", volume.name, "local-volume", {**values, "storage_class": kube.storage_class})


def existing_claim(cluster: str, name: str, size: str) -> Manifest:
    """The manifest that gives an existing volume claim its size and the mark of its cluster."""
    values = {"cluster": cluster, "claim": name, "storage_size": size}
    return _made("PersistentVolumeClaim", name, "volume-claim", values)


def _made(kind: str, name: str, template: str, values: Mapping[str, object], *, secret: bool = False) -> Manifest:
    return Manifest(
        kind, name, render(f"kubernetes/{template}.yaml.j2", values), secret, cluster=str(values["cluster"])
    )


def _configuration(spec: ClusterSpec, server: Process) -> tuple[list[str], list[str]]:
    """The lines of the server's configuration: public ones, and those with users and passwords."""
    lines = server.files[0].render(home_of(spec, pods_of(spec), server)).splitlines()
    # The login of an open cluster's replicas is public, and its pods would have to restart to mount a Secret.
    if server.needs.watchers is None and not spec.identified("").security.restricts:
        return lines, []
    secret = [line for line in lines if line.partition(" ")[0] in SECRETS or line.startswith(NEED)]
    return [line for line in lines if line not in secret], secret


def _common(spec: ClusterSpec, kube: KubernetesSpec, server: Process) -> dict[str, object]:
    ports = home_of(spec, kube, server).ports
    return {
        "cluster": spec.name,
        "namespace": kube.namespace,
        "engine": engine_of(spec.engine.product.value).product,
        "labels": kube.labels,
        "port": kube.port,
        "expose": kube.expose,
        "max_unavailable": kube.disruption_budget,
        "linger": LINGER,
        "module_lines": variable_of(spec),
        "bus_port": ports.get("bus", 0),
        "coordinator_port": coordinator_port(ports.get("tls", kube.port)) if has_coordinator(spec.modules) else 0,
    }


def script_values(spec: ClusterSpec) -> dict[str, object]:
    """The values for the scripts that run in a pod. While the product changes, some pods have the `other_product`."""
    product = engine_of(spec.engine.product.value).product
    return {
        "host": "pod",
        "config_root": CONFIG,
        "data_root": VOLUME,
        "run_root": f"{VOLUME}/run",
        "server": f"{product}-server",
        "other_product": "redis" if product == "valkey" else "valkey",
        "user": "",
        "tls": spec.tls is not None,
        "has_user_secret": spec.tls is not None and bool(spec.tls.secret),
        "tls_offset": 0,
        "tls_client": f"{product}-cli",
        "certificates": CERTIFICATES,
        "domain": service_domain(pods_of(spec).namespace),
        "bus_offset": spec.bus_offset,
    }


def _scraping(spec: ClusterSpec, port: int) -> dict[str, str]:
    """The annotations by which Prometheus finds the exporter of the process with this port. They can name only one."""
    if spec.exporter is None:
        return {}
    return {"prometheus.io/scrape": "true", "prometheus.io/port": str(port + spec.exporter.port_offset)}


def _pod(spec: ClusterSpec, kube: KubernetesSpec, server: Process) -> dict[str, object]:
    return {
        "serverless": False,
        "stop": round(server.stop),
        "spread": spec.spread.value,
        "apart": _APART.get(spec.spread, ""),
        "image": kube.image,
        "patch_of": kube.patch_of,
        "pull_policy": kube.pull_policy,
        "annotations": [*(_scraping(spec, kube.port) | dict(kube.annotations)).items()],
        "pod": kube.pod,
        "affinity": json.loads(kube.affinity),
        "resources": kube.resources,
        "empty_dir": kube.empty_dir,
        "storage_size": kube.storage_size,
        "security": kube.security_context,
        "volume": VOLUME,
        "tls_secret": tls_secret(spec),
        "certificates": CERTIFICATES,
        "config_root": CONFIG,
    }


def _serverless_pod(spec: ClusterSpec, kube: KubernetesSpec, processes: Sequence[Process]) -> dict[str, object]:
    """The values in which the pod that has only a Sentinel differs from the others."""
    return {
        "serverless": True,
        "sidecars": container_values(spec, kube, [processes[0], *of_sentinel(processes)])["sidecars"],
        "annotations": [*(_scraping(spec, kube.port + spec.sentinel_offset) | dict(kube.annotations)).items()],
        "resources": kube.sidecar_resources,
        "storage_size": kube.sentinel_storage_size,
    }
