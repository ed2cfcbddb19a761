"""The fields of `kubernetes` that fit pods to a namespace's policies. Most have the form that Kubernetes gives them.

Selectors are checked here and not left to Kubernetes: it reads one that is misspelled or empty as "everything".
"""

from __future__ import annotations

import ipaddress
from enum import StrEnum
from typing import Annotated, Any

from pydantic import AfterValidator, BeforeValidator, Field, model_validator

from shardwright.spec.schema.section import Section
from shardwright.spec.values.names import quoted, refuse
from shardwright.spec.values.value_limits import Between, word

ALL = "all"
NONE = "none"
_Id = Annotated[int, AfterValidator(Between(0, 2**31 - 1, "id-out-of-range", "a user or group ID"))]


class SecurityContextSection(Section):
    """The securityContext of the pods. ``none`` and ``false`` are short for ``{}``, which sets no IDs."""

    runAsUser: _Id | None = Field(default=None, description="ID of the user")
    runAsGroup: _Id | None = Field(default=None, description="ID of the group; by default runAsUser")
    fsGroup: _Id | None = Field(default=None, description="ID of the group that gets the volumes; by default runAsUser")
    supplementalGroups: list[_Id] = Field(default=[], description="IDs of more groups")
    runAsNonRoot: bool | None = Field(default=True, description="whether root is refused")
    fsGroupChangePolicy: str | None = Field(default=None, description="as in Kubernetes")
    supplementalGroupsPolicy: str = Field(default="", description="as in Kubernetes")
    seLinuxChangePolicy: str = Field(default="", description="as in Kubernetes")
    seLinuxOptions: dict[str, str] = Field(default={}, description="as in Kubernetes")
    seccompProfile: dict[str, str] | None = Field(default=None, description="as in Kubernetes")
    appArmorProfile: dict[str, str] = Field(default={}, description="as in Kubernetes")
    sysctls: list[dict[str, str]] = Field(default=[], description="as in Kubernetes")

    @model_validator(mode="before")
    @classmethod
    def _short_form(cls, data: Any) -> Any:
        return {} if data is False or data == NONE else data


class ExpressionSection(Section):
    """A condition on one label."""

    key: str = Field(description="name of a label")
    operator: str = Field(description="In, NotIn, Exists or DoesNotExist")  # codespell:ignore
    values: list[str] = Field(default=[], description="values of the label")


class SelectorSection(Section):
    """A label selector. ``{}`` selects everything."""

    matchLabels: dict[str, str] = Field(default={}, description="labels and their values")
    matchExpressions: list[ExpressionSection] = Field(default=[], description="conditions on labels")


def _network(text: str) -> str:
    try:
        valid = "/" in text and ipaddress.ip_network(text).num_addresses > 0
    except ValueError:
        valid = False
    if not valid:
        raise refuse("peer-malformed", quoted(text), "a network, such as 10.0.0.0/8")
    return text


_Network = Annotated[str, AfterValidator(_network)]


class BlockSection(Section):
    """A range of addresses."""

    cidr: _Network = Field(description="a network, such as 10.0.0.0/8")
    except_: list[_Network] = Field(default=[], alias="except", description="networks inside it to leave out")


class PeerSection(Section):
    """The other end of a connection, as in a NetworkPolicy."""

    podSelector: SelectorSection = Field(default=SelectorSection(), description="pods; {} for all")
    namespaceSelector: SelectorSection = Field(default=SelectorSection(), description="their namespaces; {} for all")
    ipBlock: BlockSection | None = Field(default=None, description="addresses, instead of the selectors")

    @model_validator(mode="after")
    def _one_kind(self) -> PeerSection:
        selects = bool(self.model_fields_set - {"ipBlock"})
        if selects == (self.ipBlock is not None):
            found = "an ipBlock and a selector" if selects else "an empty item"
            hint = "write one item for each, such as  podSelector: {matchLabels: {app: shop}}"
            raise refuse("peer-malformed", found, "podSelector, namespaceSelector or both; or ipBlock", hint)
        return self


def _all_or_list(given: Any) -> Any:
    if given is None:
        raise refuse("peer-malformed", "nothing (null)", f"a list of peers, or {ALL}", "write [] to admit nobody")
    return None if given == ALL else given


class PortSection(Section):
    """A port or a range of ports, as in a NetworkPolicy."""

    port: int | str = Field(default="", description="a number or a name")
    endPort: int = Field(default=0, description="the last port of a range")
    protocol: str = Field(default="TCP", description="TCP, UDP or SCTP")


class EgressSection(Section):
    """A rule for outgoing connections, as in a NetworkPolicy. ``{}`` allows all."""

    to: list[PeerSection] = Field(default=[], description="destinations")
    ports: list[PortSection] = Field(default=[], description="their ports")


_Peers = Annotated[list[PeerSection] | None, BeforeValidator(_all_or_list)]


class NetworkPolicySection(Section):
    """The connections of the pods. ``true`` is short for ``{}``."""

    clients: _Peers = Field(default=None, description=f"peers that reach the ports for clients, or {ALL}")
    metrics: _Peers = Field(default=None, description=f"peers that reach the exporters, or {ALL}")
    egress: list[EgressSection] = Field(default=[], description="rules for outgoing connections, beside our own")

    @model_validator(mode="before")
    @classmethod
    def _short_form(cls, data: Any) -> Any:
        return {} if data is True else data


def policy_or_false(given: Any) -> Any:
    """None for ``false``. An empty field is a mistake: it must not open the bus."""
    return None if given is False else "" if given is None else given


class PodAffinitySection(Section):
    """Rules about the other pods on a node."""

    requiredDuringSchedulingIgnoredDuringExecution: list[dict[str, Any]] = Field(default=[], description="terms")
    preferredDuringSchedulingIgnoredDuringExecution: list[dict[str, Any]] = Field(default=[], description="terms")


class AffinitySection(Section):
    """The affinity of the pods, beside the rule that keeps the members of a shard apart."""

    nodeAffinity: dict[str, Any] = Field(default={}, description="as in Kubernetes")
    podAffinity: PodAffinitySection = Field(default=PodAffinitySection(), description="as in Kubernetes")
    podAntiAffinity: PodAffinitySection = Field(default=PodAffinitySection(), description="as in Kubernetes")


class BudgetSection(Section):
    """The PodDisruptionBudget of all pods. It has no minAvailable, which would allow more with each new shard."""

    maxUnavailable: Annotated[int, AfterValidator(Between(0, 10_000, "disruption-budget", "pods"))] = Field(
        default=1, description="pods that drains and rolling restarts may take at once"
    )


class PatchKind(StrEnum):
    """What a patch changes."""

    POD = "Pod"
    SERVICE = "Service"


class PatchMetadataSection(Section):
    """Which objects a patch is for, and their metadata. The value null removes a label or an annotation."""

    name: str = Field(default="*", description="name of the Services to patch; * stands for any text")
    labels: dict[str, str | None] = Field(default={}, description="labels to set")
    annotations: dict[str, str | None] = Field(default={}, description="annotations to set")


class PatchSection(Section):
    """A strategic merge patch, as for kubectl patch."""

    apiVersion: str = Field(default="v1", description="v1")
    kind: Annotated[str, AfterValidator(word(PatchKind))] = Field(description="Pod or Service")
    metadata: PatchMetadataSection = Field(default=PatchMetadataSection(), description="name, labels, annotations")
    spec: dict[str, Any] = Field(default={}, description="fields of its spec")
