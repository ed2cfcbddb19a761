"""Reads the addresses of the Services for clients outside Kubernetes, and waits for new ones.

A pod whose load balancer has lost its address keeps the saved one. So a broken load balancer is a finding, and does not
keep a deploy from repairing the cluster.
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass

from shardwright.errors import ApplyError
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.progress import Progress
from shardwright.platforms.kubernetes.control.client.api import Api, Object, if_allowed
from shardwright.platforms.kubernetes.control.own_objects import read_objects
from shardwright.platforms.kubernetes.expose import (
    KEY,
    LABEL,
    address_of,
    balancer_hosts,
    expose_of,
    outer_service,
    saved_addresses,
)
from shardwright.platforms.kubernetes.pods import last_warnings
from shardwright.ports import Clock
from shardwright.spec.model import ClusterSpec
from shardwright.spec.model.expose import POD, Expose, OuterAddress
from shardwright.waiting import Wait

PAUSE = 0.5
"""Seconds between two looks."""


@dataclass(frozen=True, slots=True)
class OuterAddresses:
    """The outer addresses by name: those that the Services have now, and those that the last deploy saved."""

    current: dict[str, OuterAddress]
    saved: dict[str, OuterAddress]

    @property
    def known(self) -> dict[str, OuterAddress]:
        """The current address of each name, or else its saved one."""
        return self.saved | self.current


def read_outer_addresses(api: Api, cluster: str, expose: Expose) -> OuterAddresses:
    """Read the outer Services and the ConfigMap."""
    current = (address_of(expose, service) for service in _services(api, cluster))
    files = (api.get("ConfigMap", cluster) or {}).get("data") or {}
    saved = saved_addresses(expose, files.get(KEY, ""))
    return OuterAddresses({one.name: one for one in current if one}, {one.name: one for one in saved})


def await_outer_addresses(
    api: Api, clock: Clock, cluster: str, expose: Expose, names: Collection[str], progress: Progress
) -> OuterAddresses:
    """Wait until the Services of `names` have addresses, for at most `expose.timeout` seconds.

    Raises:
        ShardwrightError: ``outside-address-missing``: one has none, and none is saved for it.
    """
    wait = Wait(clock, expose.timeout, PAUSE, progress=progress, phase="outside")
    for _ in wait:
        found = read_outer_addresses(api, cluster, expose)
        pending = [name for name in names if name not in found.current]
        if not pending:
            break
        wait.tell(f"Service {outer_service(pending[0])} has no address yet", len(names) - len(pending), len(names))
    if missing := [name for name in pending if name not in found.saved]:
        raise _no_address(api, cluster, expose, missing)
    return found


def surplus_services(api: Api, spec: ClusterSpec) -> list[str]:
    """The names of the outer Services that are left although `cluster.yml` has no `expose`."""
    return [] if expose_of(spec) else [service["metadata"]["name"] for service in _services(api, spec.name)]


def _services(api: Api, cluster: str) -> list[Object]:
    return read_objects(api, "Service", cluster, LABEL)


def _no_address(api: Api, cluster: str, expose: Expose, names: list[str]) -> ApplyError:
    first = outer_service(names[0])
    service = next((one for one in _services(api, cluster) if one["metadata"]["name"] == first), {})
    text = f"{', '.join(map(outer_service, names))} got no address from a load balancer within {expose.timeout} s"
    if hosts := balancer_hosts(service):
        text = f"Service {first} has only the IPv6 address {hosts[0]}, and servers can announce only IPv4 or a name"
        hint = f'give the addresses DNS names, and write  hostname: "{POD}.cache.example.com"  under kubernetes.expose'
        return ApplyError("outside-address-missing", text, hint=hint)
    warnings = last_warnings(if_allowed(lambda: api.objects("Event")) or ())
    if warning := warnings.get(service.get("metadata", {}).get("uid", first)):
        text += f"; Kubernetes says: {': '.join(warning)}"
    hint = (
        f"kubectl describe service -n {api.namespace} {first};  without a controller for load balancers, such as "
        f"MetalLB, write  type: NodePort;  then: shardwright deploy {ENVIRONMENT}"
    )
    return ApplyError("outside-address-missing", text, hint=hint)
