"""Rejects changes of TLS and ports that would cut running pods off from each other."""

from __future__ import annotations

from base64 import b64decode

from shardwright.errors import PlanError
from shardwright.model.certificates import Certificates
from shardwright.model.option_words import ENVIRONMENT
from shardwright.platforms.kubernetes.control.client.api import Api
from shardwright.platforms.kubernetes.control.own_objects import read_objects
from shardwright.server.config_lines import values_of
from shardwright.server.start_lines import start_lines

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
    fields = [(api.get("Secret", secret) or {}).get("data") or {} for secret in secrets]
    trusted = {b64decode(field["ca.crt"]).decode("utf-8", "replace") for field in fields if "ca.crt" in field}
    if trusted - {certificates.ca}:
        text = f"the pods trust a CA other than {certificates.ca_file}: they and their clients would refuse each other"
        hint = f"copy the directory tls from the machine that first deployed the cluster; or {STOP_FIRST}"
        raise PlanError("tls-other-ca", text, hint=hint)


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
