"""Finds out which deployment an environment is, as its backups name it. Contacts no host and no server."""

from __future__ import annotations

import hashlib
import os
import socket
from contextlib import closing, suppress
from functools import partial
from ipaddress import ip_address
from pathlib import Path
from typing import TYPE_CHECKING

from shardwright.adapters.clock import RealClock
from shardwright.app.environment import Environment
from shardwright.errors import ShardwrightError
from shardwright.model.backup_owner import Owner
from shardwright.model.endpoint import host_port
from shardwright.platforms.platform import Platform
from shardwright.spec.model import HostSpec

if TYPE_CHECKING:
    from shardwright.platforms.kubernetes.control.client.api import Api

CA_VARIABLE = "SHARDWRIGHT_KUBERNETES_CA"
"""Gives the content of `ROOT_CA` to the pod of a drill, which has no login for the API server."""
ROOT_CA = "kube-root-ca.crt"
"""Kubernetes puts this ConfigMap into each namespace. Unlike the CA of a kubeconfig, it is the same for all users."""


def owner_of(environment: Environment, platform: Platform) -> Owner:
    """Return the deployment that a run works on.

    Raises:
        ShardwrightError: the API server can't be reached, or refuses.
    """
    if environment.spec.kubernetes is None:
        return _on_hosts(environment)
    from shardwright.platforms.kubernetes.control.platform import KubernetesPlatform  # hosts don't need its imports

    if not isinstance(platform, KubernetesPlatform):  # the run has not logged in
        return Owner(environment.spec.name, namespace=environment.spec.kubernetes.namespace)
    return _in_pods(environment.spec.name, platform.api)


def owner_without_session(environment: Environment) -> Owner:
    """Like `owner_of`, for commands that also work without Kubernetes. Then the result `is_vague`."""
    name, pods = environment.spec.name, environment.spec.kubernetes
    if pods is None:
        return _on_hosts(environment)
    if authority := os.environ.get(CA_VARIABLE):
        return Owner(name, namespace=pods.namespace, kubernetes=_digest(authority))
    from shardwright.platforms.kubernetes.control.client.api import Api  # hosts don't need its imports
    from shardwright.platforms.kubernetes.control.client.kubeconfig import login

    log_in = partial(login, pods.kubeconfig, pods.context)
    with suppress(ShardwrightError), closing(Api(log_in, pods.namespace, RealClock())) as api:
        return _in_pods(name, api)
    return Owner(name, namespace=pods.namespace)


def _in_pods(name: str, api: Api) -> Owner:
    from shardwright.platforms.kubernetes.control.client.api import if_allowed  # hosts don't need its imports

    config_map = if_allowed(partial(api.get, "ConfigMap", ROOT_CA)) or {}
    fields = config_map.get("data") or {}
    return Owner(name, namespace=api.namespace, kubernetes=_digest(fields.get("ca.crt", "")))


def _digest(authority: str) -> str:
    return hashlib.sha256(authority.strip().encode()).hexdigest()[:12] if authority else ""


def _on_hosts(environment: Environment) -> Owner:
    servers = {}
    for host in environment.spec.hosts:
        for port in host.ports:
            servers[f"{host.name}:{port}"] = host_port(_machine(host), port)
    return Owner(environment.spec.name, servers, _file_of_hosts(environment))


def _machine(host: HostSpec) -> str:
    if ip_address(host.announced).is_loopback:  # every machine has that address
        return socket.gethostname() if host.connect == "@local" else host.connect
    # A host that is known by a DNS name may get another address when it is reinstalled.
    names = {address: name for name, address in host.dns_names}
    return names.get(host.announced, host.announced)


def _file_of_hosts(environment: Environment) -> str:
    """Empty for a file outside the project: it may be a temporary one, with another name in each run."""
    file = Path(environment.origin.inventory) if environment.origin else environment.path
    path = file.resolve()
    top = _project_of(path)
    if not os.path.exists(path) or top not in path.parents:
        return ""
    return str(path.relative_to(top))


def _project_of(path: Path) -> Path:
    """The top directory of the file's checkout or project; else the working directory."""
    for folder in path.parents:
        if os.path.exists(folder / ".git"):
            return folder
    return next((folder.parent for folder in path.parents if folder.name == "inventories"), Path.cwd())
