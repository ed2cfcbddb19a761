"""Hypothesis strategies: topologies, networks, faults. Only this module of the kit needs `hypothesis`."""

from __future__ import annotations

from dataclasses import dataclass

from hypothesis import strategies as st
from tests.kit.fake_cluster.transport import FakeTransport

from shardwright.model.seat import Seat
from shardwright.model.slots import SLOT_COUNT
from shardwright.modes.cluster.topology import Shard, Topology


@dataclass(frozen=True)
class Network:
    """The quality of the cluster bus: random seed, delay of a message in seconds, and share of lost messages."""

    seed: int
    delay: tuple[float, float]
    loss: float


@dataclass(frozen=True)
class Fault:
    """A fault of the deploy at effect `number`.

    With ``before``, ``within`` and ``after``, the deploy is killed at that moment. With ``reply`` and ``request``, that
    message is lost.
    """

    number: int
    mode: str

    def arm(self, transport: FakeTransport) -> None:
        """Make the fault happen on this transport."""
        arms = {
            "before": transport.fail_before,
            "within": transport.fail_within,
            "after": transport.fail_after,
            "reply": transport.lose_reply,
            "request": transport.lose_request,
        }
        arms[self.mode](self.number)


MODES = ("before", "within", "after", "reply", "request")
BROKEN_CONNECTIONS = ("within", "reply", "request")
"""The faults that the judge of `fake_runs` does not play."""


def topology(shards: int, replicas: int, product: str = "valkey", zones: int = 3, *, pods: bool = False) -> Topology:
    """A topology with shards of equal size. Each member has its own host, and the zones alternate.

    With `pods`, the seats are like those of Kubernetes: each has the shard that its platform assigned, and no port in
    its name.
    """
    base, extra = divmod(SLOT_COUNT, shards)
    made = []
    for number in range(shards):
        members = []
        for member in range(1 + replicas):
            place = number * (1 + replicas) + member
            host = f"host-{place + 1}"
            zone = f"zone-{(number + member) % zones + 1}"
            pod = Seat(f"cache-shard-{number + 1}-{member}", host, zone, shard=f"shard-{number + 1}")
            members.append(pod if pods else Seat(f"{host}:6379", host, zone))
        made.append(Shard(f"shard-{number + 1}", tuple(members), base + (number < extra)))
    return Topology("simulated", tuple(made), product=product)


def topologies(
    shards: tuple[int, int] = (3, 12),
    replicas: tuple[int, int] = (0, 2),
    products: tuple[str, ...] = ("valkey", "redis"),
) -> st.SearchStrategy[Topology]:
    """Topologies of these products, with sizes between the bounds."""
    return st.builds(topology, st.integers(*shards), st.integers(*replicas), st.sampled_from(products))


def networks(loss: float = 0.0, slowest: float = 0.002) -> st.SearchStrategy[Network]:
    """Networks with at most this loss and this delay."""
    return st.builds(
        lambda seed, worst, lost: Network(seed, (0.0002, max(worst, 0.0002)), lost),
        st.integers(0, 2**32),
        st.floats(0.0002, slowest),
        st.floats(0.0, loss) if loss else st.just(0.0),
    )


def faults(effects: int) -> st.SearchStrategy[Fault]:
    """A fault at one of the first `effects` effects."""
    return st.builds(Fault, st.integers(1, effects), st.sampled_from(MODES))
