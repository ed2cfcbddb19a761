"""Checks the section `kubernetes.expose`, and converts it.

It accepts only protection that works: source ranges that nothing would enforce are rejected, not ignored.
"""

from __future__ import annotations

from ipaddress import IPv4Network, IPv6Network, collapse_addresses

from shardwright.spec.checks.draft import Draft
from shardwright.spec.checks.security import is_given
from shardwright.spec.model import Product
from shardwright.spec.model.expose import POD, PORTS_PER_SHARD, Expose, ServiceType, TrafficPolicy
from shardwright.spec.model.tls import AuthClients
from shardwright.spec.schema.document import EngineSection, KubernetesSection
from shardwright.spec.schema.expose import ExposeSection
from shardwright.spec.schema.security import SecuritySection, TlsSection

AT = ("kubernetes", "expose")
ENDPOINT_TYPE = "cluster-preferred-endpoint-type"
_ENFORCED = "ranges that can be enforced"
_ONLY_WITH = {
    "loadBalancerClass": ServiceType.LOAD_BALANCER,
    "allocateLoadBalancerNodePorts": ServiceType.LOAD_BALANCER,
    "nodePort": ServiceType.NODE_PORT,
}


def value_of(section: ExposeSection) -> Expose:
    """The section as a value."""
    kind = ServiceType(section.type)
    local = kind is ServiceType.NODE_PORT and not section.hostname
    return Expose(
        type=kind,
        policy=TrafficPolicy(section.externalTrafficPolicy or ("Local" if local else "Cluster")),
        source_ranges=tuple(dict.fromkeys(section.sourceRanges)),
        hostname=section.hostname,
        annotations=tuple(sorted(section.annotations.items())),
        balancer_class=section.loadBalancerClass,
        allocates_node_ports=section.allocateLoadBalancerNodePorts,
        node_port=section.nodePort,
        timeout=section.timeout,
    )


def check(draft: Draft, kubernetes: KubernetesSection) -> None:
    """Adds every problem with `kubernetes.expose` to `draft`."""
    if kubernetes.expose is None:
        return
    expose = value_of(kubernetes.expose)
    for name, kind in _ONLY_WITH.items():
        if name in kubernetes.expose.model_fields_set and expose.type is not kind:
            draft.refuse("expose-conflict", (*AT, name), f"type: {expose.type}", f"type: {kind}", "remove it", key=True)
    if kubernetes.adopt:
        hint = "finish the adoption first: the old pods have no address for clients outside"
        draft.refuse("expose-conflict", AT, "expose and adopt", "one of them", hint, key=True)
    _protection(draft, expose)
    if not draft.sharded:
        _one_service(draft, expose)
    else:
        _redirections(draft, expose)
    if expose.type is ServiceType.NODE_PORT:
        _node_ports(draft, expose)
        if expose.source_ranges and kubernetes.networkPolicy is None:
            found, hint = (
                "sourceRanges without a NetworkPolicy",
                "remove  networkPolicy: false;  a NodePort has no filter",
            )
            draft.refuse("expose-unprotected", (*AT, "sourceRanges"), found, _ENFORCED, hint, key=True)


def _protection(draft: Draft, expose: Expose) -> None:
    """Either only some networks may connect, or clients need TLS and a login."""
    if _is_limited(expose.source_ranges):
        return
    found = "sourceRanges that allow all addresses" if expose.source_ranges else "no sourceRanges"
    ranges = "write  sourceRanges: [192.0.2.0/24]  with the networks of your clients"
    if draft.sections.get("tls", draft.given("tls")) in (None, False):
        other = "" if draft.with_sentinels else "; or turn on tls"
        draft.refuse("expose-unprotected", AT, f"{found}, and no tls", "one of them", ranges + other, key=True)
        return
    tls, security = draft.get("tls", TlsSection), draft.get("security", SecuritySection)
    if tls is None or security is None:  # they have mistakes of their own
        return
    if tls.auth_clients != AuthClients.YES and not is_given(security.password) and not draft.sections.get("users"):
        hint = f'add security.password, or  auth_clients: "yes"  under tls; or {ranges}'
        draft.refuse("expose-unprotected", AT, f"{found}, and no login", "one of them", hint, key=True)


def _is_limited(ranges: tuple[str, ...]) -> bool:
    """Whether there are ranges, and they do not add up to all addresses of a family."""
    fours = collapse_addresses(IPv4Network(text) for text in ranges if ":" not in text)
    sixes = collapse_addresses(IPv6Network(text) for text in ranges if ":" in text)
    return bool(ranges) and all(n.prefixlen for n in fours) and all(n.prefixlen for n in sixes)


def _one_service(draft: Draft, expose: Expose) -> None:
    """Without shards, one Service leads to haproxy, or to the only server."""
    if draft.with_sentinels and not draft.given("haproxy"):
        found = "mode: sentinel without haproxy"
        hint = "add haproxy: Sentinels give all clients the same address, which exists only inside Kubernetes"
        draft.refuse("expose-unsupported", AT, found, "haproxy, to which clients outside connect", hint, key=True)
    if POD in expose.hostname:
        hint = f"with mode: {draft.mode}, there is one Service for all pods"
        draft.refuse("expose-conflict", (*AT, "hostname"), expose.hostname, f"a name without {POD}", hint)


def _redirections(draft: Draft, expose: Expose) -> None:
    """Each server must be able to announce an address that leads to it alone."""
    settings = draft.sections.get("settings")
    for name in settings if isinstance(settings, dict) else ():
        if name.lower() == ENDPOINT_TYPE:
            hint = "remove it: expose sets it to hostname"
            draft.refuse("expose-conflict", ("settings", name), f"{name} and expose", "one of them", hint, key=True)
    if expose.type is ServiceType.LOAD_BALANCER and expose.hostname and POD not in expose.hostname:
        hint = f'each pod has its own load balancer: write  "{POD}.{expose.hostname}"'
        draft.refuse("expose-conflict", (*AT, "hostname"), expose.hostname, f"a name with {POD}", hint)
    engine = draft.get("engine", EngineSection)
    if expose.type is ServiceType.NODE_PORT and engine is not None and engine.product == Product.REDIS:
        hint = "write  type: LoadBalancer;  Redis can't give clients another port than it gives its replicas"
        draft.refuse("expose-unsupported", (*AT, "type"), "NodePort with Redis", "Valkey 9.0 or newer", hint)


def _node_ports(draft: Draft, expose: Expose) -> None:
    if expose.source_ranges and not expose.filtered_ranges:
        hint = (
            "write  externalTrafficPolicy: Local;  a NodePort has no filter, and a NetworkPolicy sees the client's "
            "address only then"
        )
        found = "sourceRanges with externalTrafficPolicy Cluster"
        draft.refuse("expose-unprotected", (*AT, "sourceRanges"), found, _ENFORCED, hint, key=True)
    if expose.on_node_address and draft.get("tls", TlsSection) is not None:
        hint = "add a hostname that leads to the nodes: a pod can move to a node that its certificate does not name"
        draft.refuse("expose-conflict", (*AT, "type"), "NodePort and tls without hostname", "a hostname", hint)
    shards, replicas = draft.number("shards") or 1, draft.number("replicas") or 0
    last = expose.node_port + PORTS_PER_SHARD * (shards - 1) + replicas
    if expose.node_port and draft.sharded and (replicas >= PORTS_PER_SHARD or last > 65_535):
        found = f"ports {expose.node_port} to {last} for shards of {1 + replicas} pods"
        wanted = f"at most {PORTS_PER_SHARD} pods a shard, and ports up to 65535"
        draft.refuse("expose-conflict", (*AT, "nodePort"), found, wanted, "remove it: Kubernetes then chooses them")
