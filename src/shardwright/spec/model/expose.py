"""The section `kubernetes.expose` as a value."""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum
from typing import NamedTuple

from shardwright.model.endpoint import host_port

POD = "{pod}"
"""Stands for the name of a pod in `hostname` and in annotations."""
PORTS_PER_SHARD = 10
"""Distance between the fixed node ports of two shards. So a pod keeps its port if `replicas` changes."""


class ServiceType(StrEnum):
    """The types of Services that clients outside can reach."""

    LOAD_BALANCER = "LoadBalancer"
    NODE_PORT = "NodePort"


class TrafficPolicy(StrEnum):
    """The values of a Service's ``externalTrafficPolicy``. Only with `LOCAL` does a pod see the client's address."""

    CLUSTER = "Cluster"
    LOCAL = "Local"


class OuterAddress(NamedTuple):
    """Where clients outside reach a pod; with Sentinels, `name` is that of the cluster. Empty `host`: the pod's node.

    `read_port` leads to the proxies for reads; it is 0 without them.
    """

    name: str
    host: str
    port: int
    read_port: int = 0

    def __str__(self) -> str:
        return host_port(self.host, self.port)


@dataclass(frozen=True, slots=True)
class Expose:
    """The Services for clients outside Kubernetes.

    Attributes:
        type: their type.
        policy: their ``externalTrafficPolicy``.
        source_ranges: the networks that may connect; empty for all.
        hostname: the DNS name that clients use; empty for the address that Kubernetes gives.
        annotations: their annotations, as (name, value).
        balancer_class: their ``loadBalancerClass``; empty for the default.
        allocates_node_ports: their ``allocateLoadBalancerNodePorts``.
        node_port: the node port of the first pod; 0 if Kubernetes chooses.
        timeout: seconds that new addresses may take until they work.
        addresses: the addresses that they have. Empty until a run has asked Kubernetes.
    """

    type: ServiceType
    policy: TrafficPolicy
    source_ranges: tuple[str, ...] = ()
    hostname: str = ""
    annotations: tuple[tuple[str, str], ...] = ()
    balancer_class: str = ""
    allocates_node_ports: bool = True
    node_port: int = 0
    timeout: int = 300
    addresses: tuple[OuterAddress, ...] = ()

    @property
    def on_node_address(self) -> bool:
        """Whether a pod is reached at the address of its node, which changes when the pod moves."""
        return self.type is ServiceType.NODE_PORT and not self.hostname

    @property
    def filtered_ranges(self) -> tuple[str, ...]:
        """The source ranges, if a NetworkPolicy can tell clients by them; else empty."""
        return self.source_ranges if self.policy is TrafficPolicy.LOCAL else ()

    @property
    def hosts(self) -> tuple[str, ...]:
        """The hosts in `addresses`. Certificates must have them."""
        return tuple(dict.fromkeys(address.host for address in self.addresses if address.host))

    def hostname_of(self, pod: str) -> str:
        """The DNS name for this pod; empty if `cluster.yml` gives none."""
        return self.hostname.replace(POD, pod)
