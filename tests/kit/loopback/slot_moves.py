"""Helpers for tests of slot migrations: form clusters, make topologies that move slots, and check the result."""

from __future__ import annotations

import time
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

import pytest
import redis
from redis.exceptions import MovedError
from tests.kit.loopback.clusters import Lab, assert_proved, lab, nodes_of, port_of, product_of
from tests.kit.loopback.servers import Server
from tests.kit.traffic.writer import Told

from shardwright.app.environment import topology_of
from shardwright.members.run_context import RunContext
from shardwright.model.slots import slot_of
from shardwright.modes.cluster.control.run import form_and_verify
from shardwright.modes.cluster.topology import Topology
from shardwright.spec.model import ClusterSpec, Domain, EngineChoice, HostSpec, Persistence, Product

SHORT = "3000"
"""A node timeout, in ms, for tests that wait for it to pass."""
SHIFTED = 300
"""Slots that move from the second shard to the first. Only a few, because older servers move one slot after the
other."""


def wanted(
    servers: Sequence[Server],
    shards: int,
    replicas: int = 1,
    *,
    leaving: Collection[int] = (),
    aof: bool = False,
    timeout: str = "15000",
) -> Topology:
    """A topology with one host for each server. `leaving` has the positions of the servers to remove."""
    product = Product(product_of(servers[0]))
    hosts = tuple(
        HostSpec(f"h{s.port}", "127.0.0.1", (s.port,), zone="abc"[n % 3], leaving=n in leaving)
        for n, s in enumerate(servers)
    )
    kept = Persistence(aof, "everysec", ())
    spec = ClusterSpec("test", EngineChoice(product), shards, replicas, hosts, persistence=kept, spread=Domain.HOST)
    made = topology_of(spec)
    return replace(made, live=tuple((name, timeout if name == "cluster-node-timeout" else v) for name, v in made.live))


@contextmanager
def formed(
    directory: Path,
    servers: int,
    *,
    binary: Path | None = None,
    password: str | None = None,
    settings: Mapping[str, str] | None = None,
    timeout: str = "15000",
) -> Iterator[Lab]:
    """Start this number of servers, and form three shards of two on the first six."""
    aof = (settings or {}).get("appendonly") == "yes"
    with lab(
        directory,
        6,
        spare=servers - 6,
        binary=binary,
        password=password,
        settings=settings,
        topology=lambda them: wanted(them, 3, aof=aof, timeout=timeout),
    ) as made:
        made.converge()
        yield made


def shifted(made: Lab, slots: int = SHIFTED) -> Topology:
    """The same shards, but the first one gets some slots of the second."""
    one, two, three = made.topology.shards
    shards = (replace(one, quota=one.quota + slots), replace(two, quota=two.quota - slots), three)
    return replace(made.topology, shards=shards)


def ends(made: Lab) -> tuple[int, int]:
    """The ports of the two primaries between which the slots of `shifted` move: source, then target."""
    rows = slots_by_port(made)
    first, second = ({port_of(n) for n in shard.members} for shard in made.topology.shards[:2])
    return next(p for p in rows if p in second), next(p for p in rows if p in first)


def leaving_tag(made: Lab) -> int:
    """A hash tag whose slot will move. The highest slots of a source move first."""
    slots = sorted(slots_by_port(made)[ends(made)[0]])[-SHIFTED:]
    return next(n for n in range(9_999) if slot_of(f"{n}".encode()) in slots)


def slots_by_port(made: Lab, index: int = 0) -> dict[int, set[int]]:
    return {r["port"]: r["slots"] for r in nodes_of(made[index]).values() if r["slots"]}


def move_by_key(monkeypatch: pytest.MonkeyPatch) -> None:
    """Make plans move slots key by key on Redis 8.4 and newer, as they do with modules."""
    monkeypatch.setattr("shardwright.modes.cluster.plan.reshard.can_import_slots", lambda _views: False)


def moving(commands: list[tuple[str, ...]]) -> bool:
    """Whether one of these commands moves keys."""
    return any("MIGRATE" in c or "MIGRATESLOTS" in c or "IMPORT" in c for c in commands)


def deploy_and_check(made: Lab, context: RunContext | None = None) -> None:
    """Run a deploy to its end, and check at once that the cluster is whole. `converge` alone does not wait for that.

    It writes no canary keys, and does not wait for the end of the servers' ban on forgotten nodes.
    """
    context = replace(context or made.context(), look_again=lambda _seconds: None)
    result = form_and_verify(made.topology, context, canary=False)
    assert result.outcome is not None
    made.topology = result.outcome.topology
    assert_proved(made)


def assert_proved_once_calm(made: Lab, *, unrest: str) -> None:
    """Like `assert_proved`, but retries for a minute. `unrest` says what the test itself did that may outlast the run.

    Anywhere else, this would hide a deploy that returns too early: use `deploy_and_check`.
    """
    end = time.monotonic() + 60
    while True:
        try:
            return assert_proved(made)
        except AssertionError as error:
            if time.monotonic() > end:
                error.add_note(f"waited for a minute, because {unrest}")
                raise
            time.sleep(0.1)


def assert_no_slot_is_open(made: Lab) -> None:
    """Check in the view of each primary that no slot is open. CLUSTER NODES shows open slots in brackets."""
    for port in slots_by_port(made):
        one = made[made.ports.index(port)]
        one.response_callbacks.pop("CLUSTER NODES", None)
        assert not [word for word in one.execute_command("CLUSTER NODES").split() if word.startswith("[")]


def assert_nothing_lost(made: Lab, told: Told, index: int = 0, *, least: int = 100) -> None:
    """Check with redis-py that every acknowledged write is there, and that there were more than `least`."""
    assert len(told.acknowledged) > least
    port = made.ports[index]
    with redis.RedisCluster("127.0.0.1", port, password=made.password, decode_responses=True) as client:
        assert [k for k, v in told.acknowledged.items() if client.get(k) != v] == []
    assert told.misread == []


def assert_empty_spares(made: Lab, indices: Collection[int]) -> None:
    """Those of Valkey redirect clients. Those of Redis have left, and still run only because no deploy has started them."""
    if made.topology.product == "redis":
        assert_alone_and_empty(made, indices)
        assert not {made.ports[n] for n in indices} & {row["port"] for row in nodes_of(made[0]).values()}
        return
    for n in indices:
        assert made[n].dbsize() == 0
        assert made[n].info("replication")["role"] == "master"
        with pytest.raises(MovedError):
            made[n].get("any key")


def assert_alone_and_empty(made: Lab, indices: Collection[int]) -> None:
    for n in indices:
        assert len(nodes_of(made[n])) == 1
        assert made[n].dbsize() == 0
