"""`shardwright adopt LABEL=VALUE`: writes an environment for a cluster in pods that somebody else made.

The existing pods can't become pods of shardwright, because most fields of a StatefulSet can't be changed. So the first
deploy creates new pods, and moves the data to them.
"""

from __future__ import annotations

import socket
from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path

from shardwright.adapters.clock import RealClock
from shardwright.adapters.undeclared_seats import AnnouncedAddresses
from shardwright.app.adopt.adopted_spec import AdoptedSpec
from shardwright.app.adopt.cluster import PasswordSource
from shardwright.app.adopt.environment_files import loaded, write_environment
from shardwright.app.adopt.import_instead import offering_import
from shardwright.app.adopt.look import Found, look_at_cluster
from shardwright.app.adopt.whole_spec import in_pods
from shardwright.errors import Problem, SpecError
from shardwright.model.endpoint import Endpoint
from shardwright.model.login import Login
from shardwright.model.seat import Seat
from shardwright.model.wording import count
from shardwright.modes.cluster.placement import OWN_DEFAULTS
from shardwright.platforms.kubernetes.control.client.api import Api, Object
from shardwright.platforms.kubernetes.control.client.kubeconfig import login
from shardwright.platforms.kubernetes.control.client.port_forward import PodStreams
from shardwright.platforms.kubernetes.control.pods.look_pods import none_to_adopt, read_adopted
from shardwright.platforms.kubernetes.pods import server_container
from shardwright.spec.writing.adopted_text import adopted_pods_text
from shardwright.spec.writing.scaffold import refuse_existing

_ABOUT_HOSTS = (
    "adopt-nothing-persisted",
    "adopt-hosts-not-managed",
    "adopt-members-together",
    "adopt-slots-uneven",
    "unknown-member",
)
"""Findings that do not apply to a cluster whose data moves to new pods."""


@offering_import()
def adopt_pods(
    labels: str,
    *,
    directory: Path,
    name: str,
    source: PasswordSource,
    env: Mapping[str, str],
    force: bool = False,
    namespace: str = "",
    context: str = "",
    drop: Collection[str] = (),
) -> list[str]:
    """Write `directory`/`name` for the cluster in the pods with these labels. Change nothing else.

    Args:
        labels: ``LABEL=VALUE``, several with commas.
        directory: the directory of all environments: ``inventories``.
        name: name of the environment, and of the new cluster.
        source: where the cluster's password is.
        env: environment variables, which may have the password.
        force: overwrite existing files.
        namespace: where the pods are; empty for the context's namespace.
        context: context of the kubeconfig; empty for the current one.
        drop: names of the losses that the user accepts.

    Returns:
        What was written and found, for people.

    Raises:
        SpecError: ``adopt-address``, ``environment-exists``, or the password can't be read.
        ObservationError: the API server or a server gave no answer.
        PlanError: there are no such pods, or a spec can't describe their cluster.
    """
    wanted = _parsed(labels)
    refuse_existing(directory, name, force=force)
    access = source.access(env, directory / name)
    api = Api(partial(login, "", context), namespace, RealClock())
    try:
        pods = read_adopted(api, wanted.items())
        if not pods:
            raise none_to_adopt(api, wanted.items())
        found = _discovered(api, pods, name, access.login)
        section = {"context": context, "namespace": api.namespace, "adopt": wanted, **_section(api, pods[0])}
    finally:
        api.close()
    whole = in_pods(found, access, drop)
    spec, users = whole.adoption.spec, whole.users
    settings = tuple(pair for pair in spec.settings if pair[0] not in OWN_DEFAULTS)
    text = adopted_pods_text(replace(spec, settings=settings), users.password, labels, section, users.entries)
    loaded(text, whole.files, env)
    return _told(whole.adoption, write_environment(directory / name, text, whole.files))


def _parsed(labels: str) -> dict[str, str]:
    pairs = [label.partition("=") for label in labels.split(",")]
    if not all(name and value for name, _, value in pairs):
        problem = Problem("adopt-address", "", ascii(labels)[:80], "LABEL=VALUE", "for example  app=redis")
        raise SpecError([problem], file="command line")
    return {name: value for name, _, value in pairs}


def _discovered(api: Api, pods: Sequence[Object], name: str, known: Login | None) -> Found:
    """Read every server through the API server. Servers announce the addresses of their pods."""
    names = {pod["status"].get("podIP"): pod["metadata"]["name"] for pod in pods}
    streams, places = PodStreams(api), AnnouncedAddresses()

    def connect(_: Seat, endpoint: Endpoint, timeout: float) -> socket.socket:
        if endpoint.host not in names:
            raise OSError(f"no pod with these labels has the address {endpoint.host}")
        return streams.connect(Seat(names[endpoint.host], ""), endpoint, timeout)

    ports = server_container(pods[0]).get("ports") or [{"containerPort": 6379}]
    first = places.seat_at(pods[0]["status"].get("podIP") or "", ports[0]["containerPort"], 0)
    return look_at_cluster(first, places, name, known, connect)


def _section(api: Api, pod: Object) -> dict[str, object]:
    """Image, resources and storage of this pod, as the fields of `kubernetes`."""
    server = server_container(pod)
    volumes = (volume.get("persistentVolumeClaim") or {} for volume in pod["spec"].get("volumes") or ())
    claimed = {volume.get("claimName") for volume in volumes}
    claims = (c["spec"] for c in api.objects("PersistentVolumeClaim") if c["metadata"]["name"] in claimed)
    claim: Object = next(claims, {"resources": {"requests": {}}})
    return {
        "image": server["image"],
        "imagePullPolicy": server.get("imagePullPolicy", ""),
        "resources": server.get("resources") or {},
        "storage": {
            "size": claim["resources"]["requests"].get("storage", ""),
            "storageClassName": claim.get("storageClassName", ""),
        },
    }


def _told(adopted: AdoptedSpec, files: Sequence[Path]) -> list[str]:
    spec = adopted.spec
    notes = (finding for finding in adopted.findings if finding.code not in _ABOUT_HOSTS)
    return [
        *(f"{note.severity}: {note.message} [{note.code}]\n  hint: {note.hint}" for note in notes),
        *(f"wrote {file}" for file in files),
        f"{spec.name}: {count(spec.shards, 'shard')} with {count(spec.replicas, 'replica')} each, "
        f"{spec.engine.product.value} {spec.engine.version}",
        "the first deploy makes new pods, and moves all data to them while clients keep working",
        f"next: shardwright deploy {files[0].parent} --data allow=moves-most-slots",
    ]
