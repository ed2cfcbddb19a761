"""Judges pods by their own specs, files and servers. It knows nothing of plans."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from functools import cache

from tests.kit.fake_cluster.settings import lines_of, shown
from tests.kit.fake_cluster.tls import loaded, shake_hands
from tests.kit.fake_cluster.users import login_error, users_in
from tests.kit.fake_kubernetes.controllers import (
    CONFIG,
    ENGINES,
    FakeKubernetes,
    is_ready,
    server_file,
    server_of,
)
from tests.kit.fake_kubernetes.runs import KEYS, Deployment
from tests.kit.fake_kubernetes.servers import SENTINEL_POD

from shardwright.engines import Version, tables_in

_UNITS = {"Mi": 2**20, "Gi": 2**30}


def judging_each_moment(deployment: Deployment, *, has_leak: bool = False) -> None:
    """From now on, fail at the first effect after which a pod could not run or restart.

    Servers lose a leaked password before their files do: see the windows in docs/recover/guard-limits.md.
    """

    def judge() -> None:
        faults = pod_faults(deployment.kubernetes)
        assert [fault for fault in faults if not (has_leak and " refuses the login of " in fault)] == []

    deployment.judge = judge


def pod_faults(kubernetes: FakeKubernetes) -> Iterator[str]:
    """Why pods could not run, or restart and be Ready, with the files and live settings that they have now."""
    pods = {name: pod for name, pod in kubernetes.with_servers.items() if name in kubernetes.sandboxes}
    pods = {name: pod for name, pod in pods.items() if "deletionTimestamp" not in pod["metadata"]}
    for name, pod in pods.items():
        files, container = kubernetes.mount(name), server_of(pod)
        text, (product, version) = server_file(name, files, container["image"]), ENGINES[container["image"]]
        lines = lines_of(text)
        faults = [
            *_of_programs(files[f"{CONFIG}/guard.sh"], product),
            *_of_programs(files[f"{CONFIG}/pod.sh"], product),
        ]
        # A deploy replaces a pod that crashes at once: the new image or limit may be what it needs.
        if name not in kubernetes.crashing:
            faults += _of_directives(text, product, version)
            faults += _of_memory(container, "its file", shown("maxmemory", lines.get("maxmemory", "0")))
            # A replica stores whatever its primary has, and any member may become that.
            for other in _running_members(kubernetes, name):
                faults += _of_memory(container, other, kubernetes.server(other).settings["maxmemory"])
        if lines.get("tls-port", lines["port"]) != str(container["ports"][0]["containerPort"]):
            faults.append("its file has another port than its container")
        faults += [
            f"it lacks {path}"
            for key, path in lines.items()
            if key.startswith("tls-") and path[0] == "/" and path not in files
        ]
        for other in _running_members(kubernetes, name):
            faults += _of_logins(text, other, kubernetes.server(other)) if other != name else ()
            faults += _of_certificates(kubernetes, name, lines, other) if other != name else ()
        faults += _of_sidecars(kubernetes, pod)
        faults += _of_outer_addresses(kubernetes, name, lines)
        yield from (f"{name}: {fault}" for fault in faults)


def end_faults(deployment: Deployment, written: Mapping[str, str] = KEYS) -> Iterator[str]:
    """What is amiss in a deployment that should be whole."""
    kubernetes, keys = deployment.kubernetes, {}
    for stateful_set in deployment.api.objects["StatefulSet"].values():
        for ordinal in range(stateful_set["spec"]["replicas"]):
            name = f"{stateful_set['metadata']['name']}-{ordinal}"
            if not is_ready(kubernetes.members.get(name, {})):
                yield f"{name} is not Ready"
            if name != SENTINEL_POD:
                keys |= {_text(key): _text(value) for key, value in kubernetes.server(name).keys.items()}
    yield from (f"{key} is lost" for key, value in written.items() if keys.get(key) != value)


def _running_members(kubernetes: FakeKubernetes, pod: str) -> list[str]:
    return [name for name in kubernetes.members if _shard(name) == _shard(pod) and kubernetes.server(name).running]


@cache
def _of_programs(script: str, product: str) -> list[str]:
    code = "\n".join(line.partition("# ")[0] for line in script.splitlines())
    kinds = set(re.findall(r"\b(?:redis|valkey)-(server|cli)\b", code))
    return [
        f"its scripts don't call the {product}-{kind} of its image" for kind in kinds if f"{product}-{kind}" not in code
    ]


@cache
def _of_directives(text: str, product: str, version: str) -> list[str]:
    table = tables_in(product, Version.parse(version))[-1]
    names = {name for name in lines_of(text) if " " not in name} - {"rename-command"}
    return [f"{product} {version} rejects {name}" for name in sorted(names) if table.get(name) is None]


def _of_memory(container: dict, where: str, maxmemory: str) -> list[str]:
    limit = container["resources"]["limits"]["memory"]
    fits = 0 < int(maxmemory) < (int(limit) if limit.isdecimal() else int(limit[:-2]) * _UNITS[limit[-2:]])
    return [] if fits else [f"{where} has maxmemory {maxmemory}, under a limit of {limit}"]


def _of_certificates(kubernetes: FakeKubernetes, pod: str, lines: Mapping[str, str], other: str) -> list[str]:
    files = {(pod, path): text for path, text in kubernetes.mount(pod).items()}
    is_trusted = shake_hands(loaded(files, pod, lines), kubernetes.server(other).identity)
    return [] if is_trusted else [f"after a restart, it and {other} would not trust each other"]


def _of_sidecars(kubernetes: FakeKubernetes, pod: dict) -> list[str]:
    """Each starts with a script in their Secret. If that is deleted, the kubelet keeps the files."""
    secret = kubernetes.api.objects["Secret"].get("cache-sidecars")
    scripts = re.findall(r"sh /etc/shardwright/([\w-]+\.conf)", str(pod["spec"]["containers"]))
    is_lost = secret is None and any(
        write[:3] == ("delete", "Secret", "cache-sidecars") for write in kubernetes.api.writes
    )
    return [f"a sidecar lacks {name}" for name in scripts if is_lost or (secret and name not in secret["data"])]


def _of_outer_addresses(kubernetes: FakeKubernetes, pod: str, lines: Mapping[str, str]) -> list[str]:
    """No run may delete a load balancer to which the server sends clients, now or after a restart."""
    server, service = kubernetes.server(pod), f"{pod}-outside"
    if service in kubernetes.api.objects["Service"]:
        return []
    deleted = [write.before for write in kubernetes.api.writes if write[:3] == ("delete", "Service", service)]
    gone = {one["status"]["loadBalancer"]["ingress"][0]["ip"] for one in deleted}
    announced = {one.get("cluster-announce-hostname") for one in (lines, server.settings if server.running else {})}
    return [f"it sends clients to {address}, which is gone" for address in gone & announced]


def _of_logins(text: str, name: str, server) -> Iterator[str]:
    """After a restart, it may be the replica of this server, or its primary."""
    lines = lines_of(text)
    if login_error(server.users, lines.get("masteruser", ""), lines["masterauth"]):
        yield f"{name} refuses the login of its file"
    if login_error(_users_in(text), server.settings["masteruser"], server.settings["masterauth"]):
        yield f"its file refuses the login of {name}"


_users_in = cache(users_in)


def _shard(pod: str) -> str:
    return pod.rpartition("-")[0]


def _text(value: str | bytes) -> str:
    return value.decode() if isinstance(value, bytes) else value
