"""Turns the processes of a seat into the containers of a pod: their paths, ports, images and files. Pure.

With Sentinels, servers are known by the names of their Services, and not by their addresses. Sentinels keep what they
know on the volumes, and only names are still right after the Services were made again. Certificates have names, too.
"""

from __future__ import annotations

from collections.abc import Sequence

from shardwright.model.process import SERVER, Home, Process
from shardwright.platforms.kubernetes.pod_names import SENTINEL, declared_seats, is_serverless
from shardwright.spec.checks.kubernetes import service_domain
from shardwright.spec.model import ClusterSpec, KubernetesSpec

VOLUME = "/data"
CONFIG = "/run/shardwright"
CERTIFICATES = "/etc/shardwright-tls"
"""Directory with the Secret that has the certificate. The kubelet updates it while the server runs."""
SIDECAR_PASSWORD = "password"  # noqa: S105 - a key's name
"""The key of `sidecar_secret` that has the password of `Security.sidecar`. Only runs read it."""
_PORT_NAMES = {"server-exporter": "metrics", "sentinel-exporter": "sentinel-metric"}
"""Ports that are not named after their process. Kubernetes allows 15 characters."""


def home_of(spec: ClusterSpec, kube: KubernetesSpec, process: Process) -> Home:
    """The paths and ports of a process. They are the same in all pods."""
    ports = {name: kube.port + distance for name, distance in process.ports.items()}
    port = ports[process.ready]
    ca, certificate, key = (f"{CERTIFICATES}/{name}" if spec.tls else "" for name in ("ca.crt", "tls.crt", "tls.key"))
    return Home(
        "all pods",
        "0.0.0.0",  # noqa: S104 - a pod's own
        ports,
        CONFIG if process.sidecar else f"{VOLUME}/{port}",
        f"{VOLUME}/run/{port}/server.pid",
        "",
        notify=False,
        ca=ca,
        certificate=certificate,
        key=key,
        peers={seat.name: (service_name(kube, seat.name), kube.port) for seat in declared_seats(spec)},
    )


def service_name(kube: KubernetesSpec, pod: str) -> str:
    """The DNS name of a pod's own Service: ``cache-server-0.redis.svc``."""
    return f"{pod}.{service_domain(kube.namespace)}"


def servers_secret(cluster: str, *, name_taken: bool) -> str:
    """The name of the Secret with the users and passwords. The dot keeps it apart from the names of clusters."""
    return f"{cluster}.servers" if name_taken else cluster


def sidecar_secret(cluster: str) -> str:
    """The name of the Secret with the start scripts of exporters and proxies. They can't read the servers' Secret."""
    return f"{cluster}-sidecars"


def other_files(
    spec: ClusterSpec, kube: KubernetesSpec, processes: Sequence[Process], *, sidecars: bool
) -> dict[str, str]:
    """The files of the sidecars, or else that of the Sentinel, by name. They may contain passwords."""
    return {
        f"{process.name}.{file.name}": file.render(home_of(spec, kube, process))
        for process in processes
        if process.name != SERVER and process.sidecar == sidecars
        for file in process.files
    }


def of_sentinel(processes: Sequence[Process]) -> list[Process]:
    """Those that also run in a pod without a server: the Sentinel and its exporter."""
    return [process for process in processes if process.name.startswith(SENTINEL)]


def container_values(spec: ClusterSpec, kube: KubernetesSpec, processes: Sequence[Process]) -> dict[str, object]:
    """The values for templates about the containers beside the server."""
    ports = {p.name: (_PORT_NAMES.get(p.name, p.name), kube.port + p.ports[p.ready]) for p in processes[1:]}
    images = {name: one.image for name, one in (("exporter", spec.exporter), ("haproxy", spec.haproxy)) if one}
    needs = processes[0].needs
    pods = [seat.name for seat in declared_seats(spec)] if needs.watchers else []
    servers = [pod for pod in pods if not is_serverless(pod)]
    return {
        "other_ports": dict(ports.values()),
        "sidecars": [(p.name, images[p.program], *ports[p.name]) for p in processes if p.sidecar],
        "servers_secret": servers_secret(spec.name, name_taken=kube.name_taken),
        "sidecar_secret": sidecar_secret(spec.name),
        "sidecar_resources": kube.sidecar_resources,
        "peers": " ".join(pods),
        "sentinels": " ".join(f"{service_name(kube, pod)}:{ports['sentinel'][1]}" for pod in pods),
        "servers": " ".join(f"{service_name(kube, pod)}:{kube.port}" for pod in servers),
        "has_serverless_pod": servers != pods,
        "primary_name": needs.watchers.primary_name if needs.watchers else "",
        "standalone": needs.alone,
        "keeps": " ".join(processes[0].keeps),
    }
