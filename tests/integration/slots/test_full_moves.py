"""Clusters that live at their memory limit grow and shrink."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

import pytest
import redis
from tests.kit.conditions.full_shards import CACHE, evicted, fill_cache, fill_store, share_in_use, value_of
from tests.kit.engines.releases import release_cases, releases
from tests.kit.loopback.clusters import Lab, client, lab
from tests.kit.loopback.slot_moves import deploy_and_check, slots_by_port, wanted
from tests.kit.simulation.refusals import refused

pytestmark = [pytest.mark.engine, pytest.mark.independent]


@contextmanager
def four_shards(directory: Path, binary: Path, settings: Mapping[str, str], replicas: int) -> Iterator[Lab]:
    """With the servers for a fifth."""
    servers = 5 * (1 + replicas)
    with lab(directory, servers, binary=binary, settings=settings, topology=lambda s: wanted(s, 4, replicas)) as made:
        made.converge()
        yield made


def primaries(made: Lab) -> list[redis.Redis]:
    member = next(n for n in range(len(made.servers)) if slots_by_port(made, n))
    return [client(port) for port in slots_by_port(made, member)]


def evictions(made: Lab) -> Counter[int]:
    return Counter({port: evicted(client(port)) for port in made.ports})


def keys_of(made: Lab) -> set[str]:
    return {key for primary in primaries(made) for key in primary.keys("*")}


@release_cases("replicas", ("valkey-9.1", 0), long=[("valkey-9.1", 1), ("redis-7.0", 1), ("redis-8.8", 1)])
@pytest.mark.usefixtures("short_ban")
@pytest.mark.covers("a full cache grows and shrinks")
def test_a_full_cache_grows_and_shrinks_only_with_consent(tmp_path: Path, binary: Path, replicas: int) -> None:
    with four_shards(tmp_path, binary, CACHE, replicas) as made:
        old = primaries(made)
        for primary in old:
            fill_cache(primary)
        before = keys_of(made)

        made.topology = wanted(made.servers, 5, replicas)
        deploy_and_check(made)
        assert sorted(bool(evicted(primary)) for primary in primaries(made)) == [False, True, True, True, True]
        grown, earlier = keys_of(made), evictions(made)
        assert len(grown) > 0.95 * len(before)  # a full source evicts for the buffers of any client

        made.topology = wanted(made.servers, 3, replicas)
        error = refused(made, "hazard-not-allowed", "evicts-keys")
        assert keys_of(made) == grown
        deploy_and_check(made, made.context(allowed=["evicts-keys"]))
        assert len(primaries(made)) == 3
        announced = sum(
            int(each.message.split("evicts about ")[1].split()[0].replace(",", "")) for each in error.hazards
        )
        gone = len(grown - keys_of(made))
        assert gone <= (evictions(made) - earlier).total()
        assert announced / 2 < gone < announced * 2
        for primary in primaries(made):
            assert share_in_use(primary) > 0.7
            assert all(primary.get(key) in (None, value_of(key)) for key in primary.scan(count=200)[1])


@pytest.mark.long
@releases("valkey-9.1", "redis-8.8")
@pytest.mark.usefixtures("short_ban")
def test_a_cache_takes_more_than_its_whole_limit(tmp_path: Path, binary: Path) -> None:
    """A target does not evict the keys of a window that it still imports."""
    with lab(tmp_path, 9, binary=binary, settings=CACHE, topology=lambda servers: wanted(servers, 9, 0)) as made:
        made.converge()
        for primary in primaries(made):
            fill_cache(primary)
        made.topology = wanted(made.servers, 3, 0)
        deploy_and_check(made, made.context(allowed=["evicts-keys", "moves-most-slots"]))
        assert [0.7 < share_in_use(primary) < 1.05 for primary in primaries(made)] == [True] * 3
        assert [client(port).info("errorstats").get("errorstat_OOM") for port in made.ports] == [None] * 9


@pytest.mark.long
@release_cases("policy", ("valkey-9.1", "noeviction"), ("redis-7.0", "volatile-lru"))
@pytest.mark.usefixtures("short_ban")
def test_a_full_store_grows_and_shrinks_with_a_higher_limit(tmp_path: Path, binary: Path, policy: str) -> None:
    with four_shards(tmp_path, binary, {"maxmemory": "32mb", "maxmemory-policy": policy}, 0) as made:
        for primary in primaries(made):
            fill_store(primary, 0.97)
        before = keys_of(made)
        made.topology = wanted(made.servers, 5, 0)
        made.converge()

        made.topology = wanted(made.servers, 3, 0)
        error = refused(made, "target-lacks-memory")
        enough = error.hint.split("at least ")[1].split()[0]
        made.topology = replace(made.topology, settings=(*made.topology.settings, ("maxmemory", enough)))
        deploy_and_check(made)
        assert (len(primaries(made)), keys_of(made)) == (3, before)
