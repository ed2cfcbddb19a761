"""Finds out which deployment an environment is, as its backups name it. Contacts no host and no server."""

from __future__ import annotations

import hashlib
import os
import re
import socket
from base64 import b64decode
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
_OPENSHIFT_UNIT = re.compile(rb"\x06\x03\x55\x04\x0b[\x0c\x13]\x09openshift")
"""OU=openshift in DER. A strict parser would warn of the CAs with serial number 0 that many clusters have."""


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
        return _in_namespace(name, pods.namespace, authority)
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
    return _in_namespace(name, api.namespace, fields.get("ca.crt", ""))


def _in_namespace(name: str, namespace: str, authority: str) -> Owner:
    return Owner(name, namespace=namespace, kubernetes=_digest(authority), signer=_digest(_openshift_signer(authority)))


def _openshift_signer(authority: str) -> str:
    """The first certificate, if OpenShift has made it for this cluster; else empty.

    OpenShift lists the CAs of the API server before the certificates of the ingress (`manageServiceAccountCABundle` in
    cluster-kube-controller-manager-operator). Elsewhere, the first may be a company's root, which many clusters share.
    """
    first = authority.partition("-----END CERTIFICATE-----")[0].partition("-----BEGIN CERTIFICATE-----")[2]
    try:
        return first if _OPENSHIFT_UNIT.search(b64decode(first)) else ""
    except ValueError:
        return ""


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
