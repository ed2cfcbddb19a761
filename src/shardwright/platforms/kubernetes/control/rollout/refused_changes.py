"""Rejects changes of TLS and ports that would cut running pods off from each other."""

from __future__ import annotations

from contextlib import suppress

from shardwright.errors import ObservationError, PlanError
from shardwright.model.certificates import Certificates
from shardwright.model.option_words import ENVIRONMENT
from shardwright.platforms.kubernetes.containers import CERTIFICATES
from shardwright.platforms.kubernetes.control.client.api import Api
from shardwright.platforms.kubernetes.control.client.port_forward import PodStreams
from shardwright.platforms.kubernetes.control.own_objects import read_objects
from shardwright.platforms.kubernetes.control.pods.watch_pods import read_pods
from shardwright.platforms.kubernetes.control.records.secrets import secret_fields
from shardwright.server.config_lines import values_of
from shardwright.server.start_lines import start_lines

_SECONDS = 30.0
STOP_FIRST = (
    f"put tls back; or stop the cluster, which keeps its saved data:  shardwright remove {ENVIRONMENT} "
    "--data allow=stops-servers  and deploy again"
)


def refuse_other_encryption(before: str, wanted: str) -> None:
    """Reject TLS for pods that run without it, and the other way round.

    `before` and `wanted` are the configurations of the servers; `before` is empty if there are none.

    Raises:
        PlanError: ``tls-changed``.
    """
    had, wants = ("tls-port" in start_lines(text) for text in (before, wanted))
    if before and had != wants:
        words = ("without TLS", "with TLS")
        text = (
            f"the pods run {words[had]}, and cluster.yml wants them {words[wants]}. They restart one after the other, and "
            "could not reach each other meanwhile"
        )
        raise PlanError("tls-changed", text, hint=STOP_FIRST)


def refuse_other_ca(api: Api, cluster: str, certificates: Certificates) -> None:
    """Reject a change of CA for running pods. Their current CA is in the Secret that their StatefulSets name.

    Raises:
        PlanError: ``tls-other-ca``.
    """
    sets = read_objects(api, "StatefulSet", cluster)
    volumes = [volume for one in sets for volume in one["spec"]["template"]["spec"].get("volumes") or ()]
    secrets = {volume["secret"]["secretName"] for volume in volumes if volume["name"] == "tls"}
    trusted = [_trusted_ca(api, cluster, secret) for secret in secrets]
    if any(lines and lines != certificates.ca.splitlines() for lines in trusted):
        text = f"the pods trust a CA other than {certificates.ca_file}: they and their clients would refuse each other"
        hint = f"copy the directory tls from the machine that first deployed the cluster; or {STOP_FIRST}"
        raise PlanError("tls-other-ca", text, hint=hint)


def _trusted_ca(api: Api, cluster: str, secret: str) -> list[str]:
    """The lines of ca.crt in a Secret that the pods mount; none if it has no such key, or is forbidden while no pod runs."""
    try:
        return secret_fields(api, secret).get("ca.crt", b"").decode("utf-8", "replace").splitlines()
    except ObservationError as error:
        if error.code != "kubernetes-forbidden":
            raise
        # After a change of tls.secret, the chart's Role names only the new Secret.
        running = [pod.name for pod in read_pods(api, cluster).values() if pod.running]
        for pod in running:
            with suppress(OSError):
                return PodStreams(api).script(pod, f"cat {CERTIFICATES}/ca.crt", _SECONDS, _SECONDS)
        if running:
            raise
        return []


def refuse_port_change(before: str, wanted: str) -> None:
    """Compare two configurations of the servers. `before` is empty if there are no servers.

    Raises:
        PlanError: ``pod-port-changed``.
    """
    old, new = values_of(before), values_of(wanted)
    for name in ("port", "tls-port", "cluster-port"):
        if before and old.get(name) != new.get(name):
            text = f"the pods have {name} {old.get(name, 'unset')}, and cluster.yml wants {new.get(name, 'it unset')}"
            hint = "put port and bus_offset back; to offer clients another port, add a Service of your own"
            raise PlanError("pod-port-changed", f"{text}: all servers would become unreachable at once", hint=hint)
