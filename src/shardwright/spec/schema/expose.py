"""The fields of `kubernetes.expose`: types, defaults and allowed values."""

from __future__ import annotations

import re
from ipaddress import ip_network
from typing import Annotated

from pydantic import AfterValidator, Field

from shardwright.spec.model.expose import POD, ServiceType, TrafficPolicy
from shardwright.spec.schema.section import Section
from shardwright.spec.values.names import quoted, refuse
from shardwright.spec.values.value_limits import Between, word

_LABEL = r"[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?"
_HOSTNAME = re.compile(rf"{_LABEL}(?:\.{_LABEL})*")
_LONGEST_PATTERN = 200
"""Servers announce at most 255 characters. The rest is for the name of the pod."""


def _network(text: str) -> str:
    try:
        return str(ip_network(text))
    except ValueError as error:
        hint = "write the first address of the network" if "host bits" in str(error) else ""
        raise refuse("source-range-malformed", quoted(text), "a network such as 192.0.2.0/24", hint) from None


def _hostname(text: str) -> str:
    if len(text) > _LONGEST_PATTERN or not _HOSTNAME.fullmatch(text.replace(POD, "pod")):
        wanted = "a DNS name in lower case, or an IPv4 address, without a port"
        raise refuse("expose-hostname-malformed", quoted(text), wanted, f'write  "{POD}.cache.example.com"')
    return text


class ExposeSection(Section):
    """The Services for clients outside Kubernetes. Fields with the names of a Service's fields mean the same."""

    type: Annotated[str, AfterValidator(word(ServiceType))] = Field(
        default="LoadBalancer", description="LoadBalancer or NodePort"
    )
    sourceRanges: list[Annotated[str, AfterValidator(_network)]] = Field(
        default=[], description="the networks that may connect"
    )
    hostname: Annotated[str, AfterValidator(_hostname)] = Field(default="", description="the DNS name for clients")
    annotations: dict[str, str] = Field(default={}, description="annotations of the Services")
    externalTrafficPolicy: Annotated[str, AfterValidator(word(TrafficPolicy))] = Field(
        default="", description="Cluster or Local"
    )
    loadBalancerClass: str = Field(default="", description="a class of load balancers")
    allocateLoadBalancerNodePorts: bool = Field(default=True, description="true or false")
    nodePort: Annotated[int, AfterValidator(Between(0, 65_535, "expose-out-of-range", "a port"))] = Field(
        default=0, description="node port of the first pod; 0: any"
    )
    timeout: Annotated[int, AfterValidator(Between(1, 3_600, "expose-out-of-range", "seconds"))] = Field(
        default=300, description="seconds to wait for new addresses"
    )
