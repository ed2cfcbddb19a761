"""Specs with hosts in zones and racks, given or random."""

from __future__ import annotations

from hypothesis import assume
from hypothesis import strategies as st

from shardwright.spec.model import ClusterSpec, Domain, EngineChoice, HostSpec, Product

FIRST_PORT = 7000


def host(number: int, zone: str = "", rack: str = "", instances: int = 1) -> HostSpec:
    ports = tuple(range(FIRST_PORT, FIRST_PORT + instances))
    return HostSpec(f"h{number}", f"10.0.{number // 250}.{number % 250 + 1}", ports, zone=zone, rack=rack)


def spec(shards: int, replicas: int, hosts: list[HostSpec], spread: Domain = Domain.HOST) -> ClusterSpec:
    return ClusterSpec("c", EngineChoice(Product.BUNDLED), shards, replicas, tuple(hosts), spread=spread)


@st.composite
def specs(draw: st.DrawFn) -> ClusterSpec:
    """Any spec with enough servers, however uneven; the spread may be impossible."""
    rows = draw(
        st.lists(st.tuples(st.sampled_from("abcd"), st.sampled_from("rst"), st.integers(1, 3)), min_size=1, max_size=14)
    )
    hosts = [host(n, zone, rack, instances) for n, (zone, rack, instances) in enumerate(rows)]
    replicas = draw(st.integers(0, 3))
    most = sum(len(h.ports) for h in hosts) // (1 + replicas)
    assume(most >= 3)
    return spec(draw(st.integers(3, most)), replicas, hosts, draw(st.sampled_from(Domain)))
