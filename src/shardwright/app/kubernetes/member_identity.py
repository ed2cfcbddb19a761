"""Decides the `Security.identity` of a run on pods, and the password of their sidecars. Their files have both."""

from __future__ import annotations

import os
import re
from collections.abc import Iterator
from itertools import islice

from shardwright.app.environment import random_password
from shardwright.app.sidecar_password import takes_new_password
from shardwright.app.verbs import Verb
from shardwright.errors import ObservationError
from shardwright.model.auth_state import SIDECAR, identity_in
from shardwright.model.secret import Secret
from shardwright.platforms.kubernetes.containers import SIDECAR_PASSWORD, sidecar_secret
from shardwright.platforms.kubernetes.control.client.api import Api, if_allowed
from shardwright.platforms.kubernetes.control.client.port_forward import PodStreams
from shardwright.platforms.kubernetes.control.own_objects import read_objects, read_server_file
from shardwright.platforms.kubernetes.control.records.secrets import deployed_users, secret_fields
from shardwright.platforms.kubernetes.pods import pod_state
from shardwright.server.sidecar_user import commonest_password, is_well_formed, unsealed, with_sidecar_password
from shardwright.spec.load import in_namespace
from shardwright.spec.model import ClusterSpec

OLD_REVISION = "SHARDWRIGHT_OLD_REVISION"
"""The chart sets this variable while Helm can roll back to a release that does not know the members' users."""
MOST_TRIES = 3
"""How many pods are asked for the sidecars' password, each for `SECONDS`."""
SECONDS = 10.0
_READ_PASSWORD = f"cat /etc/shardwright/{SIDECAR_PASSWORD}; echo"


def with_member_identity(api: Api, spec: ClusterSpec, *, installs: bool) -> ClusterSpec:
    """The spec with its identity. Only a run that writes files may change it: servers lose other users at a start."""
    wanted = in_namespace(spec, api.namespace)
    if not wanted.security.identity:
        return spec
    # An open cluster has its users in the ConfigMap.
    lines = if_allowed(lambda: deployed_users(api, spec.name) or read_server_file(api, spec.name))
    if not lines:
        return wanted
    names = re.findall(r"^user (\S+)", lines, re.MULTILINE)
    deployed = next(filter(None, map(identity_in, names)), "")
    must_wait = not deployed and bool(os.environ.get(OLD_REVISION))
    return wanted if installs and not must_wait else spec.identified(deployed)


def with_sidecar_login(api: Api, spec: ClusterSpec, verb: Verb) -> ClusterSpec:
    """The spec with the password for its `Security.sidecar`. Without the right to read it, that user is not checked.

    Two Secrets have it, so that the deletion of one restarts no pod. Running pods keep the files of a deleted Secret.

    Raises:
        ObservationError: ``password-untold``.
    """
    fields = if_allowed(lambda: secret_fields(api, sidecar_secret(spec.name))) or {}
    stored = fields.get(SIDECAR_PASSWORD, b"").decode("utf-8", "replace")
    if is_well_formed(stored):
        return with_sidecar_password(spec, Secret(stored))
    lines = if_allowed(lambda: deployed_users(api, spec.name))
    if lines is None:
        return spec
    password = commonest_password(unsealed(lines.splitlines(), spec.security))
    if password is None and not fields and verb.installs:
        password = _password_in_pods(api, spec.name, is_sealed=f"\nuser {SIDECAR} " in f"\n{lines}")
    if password is None and not takes_new_password(verb):
        return spec
    return with_sidecar_password(spec, password or random_password())


def _password_in_pods(api: Api, cluster: str, *, is_sealed: bool) -> Secret | None:
    """The password in the files of running sidecars; None if they use none of ours, or if nothing can tell any more."""
    failure = ""
    for pod, container in islice(_running_sidecars(api, cluster), MOST_TRIES):
        try:
            lines = PodStreams(api).script(pod, _READ_PASSWORD, SECONDS, SECONDS, container=container)
        except OSError as error:
            failure = f"{pod}: {error}"
            continue
        return next((Secret(line) for line in lines if is_well_formed(line)), None)
    if failure and is_sealed:
        text = (
            f"the Secret {sidecar_secret(cluster)} is gone, and the password of the exporters and proxies could not be "
            f"read in their pods ({failure}). A new one would lock them out"
        )
        hint = "write the password of the last deploy as security.previous: that opens the servers' encrypted copy"
        raise ObservationError("password-untold", text, hint=hint)
    return None


def _running_sidecars(api: Api, cluster: str) -> Iterator[tuple[str, str]]:
    """One container of each pod that has the files of `sidecar_secret`. Ready pods come first."""
    pods = [(pod_state(pod), pod["spec"]["containers"]) for pod in read_objects(api, "Pod", cluster)]
    for pod, containers in sorted(pods, key=lambda pair: not pair[0].ready):
        stopped = {one.name for one in pod.stopped}
        for container in containers if pod.running else ():
            mounts = {mount["name"] for mount in container.get("volumeMounts", ())}
            if "sidecars" in mounts and container["name"] not in stopped:
                yield pod.name, container["name"]
                break
