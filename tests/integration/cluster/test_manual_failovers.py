"""Manual failovers by a deploy at a bad moment: while links are opened anew, and to a replica that led a moment ago."""

from __future__ import annotations

import threading
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

import pytest
import redis
from tests.kit.engines.releases import each_release, releases
from tests.kit.failures.transports import Watching
from tests.kit.loopback.clusters import Lab, client, fail_over, lab, nodes_of, port_of, topology_of
from tests.kit.loopback.servers import Server
from tests.kit.loopback.slot_moves import assert_proved_once_calm
from tests.kit.waiting import wait_for

from shardwright.model.seat import Seat
from shardwright.modes.cluster.control.observation.observe import read_state
from shardwright.modes.cluster.topology import Topology

pytestmark = [pytest.mark.engine, pytest.mark.independent]
NODE_TIMEOUT = 2.0
TAG = "{b}"
"""Of slot 3300, which is shard-1's."""


def layout(servers: Sequence[Server]) -> Topology:
    """Shard-1 has a member in each zone, the others none in the first: only its preferred primary makes all even."""
    made = topology_of(servers[:6])
    first, second, third = made.shards
    first = replace(first, members=(*first.members, Seat(f"h6:{servers[6].port}", "h6")))
    zoned = [
        replace(shard, members=tuple(replace(n, zone=z) for n, z in zip(shard.members, zones, strict=True)))
        for shard, zones in ((first, "abc"), (second, "bc"), (third, "cb"))
    ]
    live = tuple((k, str(int(NODE_TIMEOUT * 1000)) if k == "cluster-node-timeout" else v) for k, v in made.live)
    return replace(made, shards=tuple(zoned), live=live)


@contextmanager
def asking_directly(port: int) -> Iterator[list[str]]:
    """Keys that one server took, from a client that asks it alone and goes nowhere else."""
    taken: list[str] = []
    over = threading.Event()

    def ask() -> None:
        one, number = client(port), 0
        while not over.is_set():
            number += 1
            try:
                if one.set(f"{TAG}{number}", "x"):
                    taken.append(f"{TAG}{number}")
            except redis.RedisError:
                continue

    thread = threading.Thread(target=ask)
    thread.start()
    try:
        yield taken
    finally:
        over.set()
        thread.join(30)


def with_primary(made: Lab, member: int) -> float:
    """Somebody else makes a member of shard-1 lead, and all have heard of it and follow; gives when it did."""
    members = [client(port_of(node)) for node in made.topology.shards[0].members]
    fail_over(members[member])
    led = time.monotonic()
    wait_for(lambda: read_state(made.topology, made.transport).agreed, "all have heard of it")
    wait_for(
        lambda: sum(one.info("replication").get("master_link_status") == "up" for one in members) == 2, "both follow"
    )
    return led


def evened(made: Lab) -> int:
    """How many failovers a deploy asks for that spreads primaries evenly."""
    asked: list[tuple[str, ...]] = []
    made.topology = replace(made.topology, even_primaries=True)
    watching = Watching(made, before=lambda commands: asked.extend(c for c in commands if c[1:] == ("FAILOVER",)))
    made.converge(transport=watching)
    return len(asked)


@pytest.mark.long
@releases("redis-7.0", "redis-8.8", "valkey-8.1")  # Valkey forgets votes since 8.1
def test_a_former_primary_becomes_primary_again_only_with_new_votes(tmp_path: Path, binary: Path) -> None:
    """Redis counts the votes of its last election: for some milliseconds it takes writes that are lost."""
    with lab(tmp_path, 7, binary=binary, topology=layout) as made:
        made.converge()
        first = with_primary(made, 1)
        with_primary(made, 0)
        time.sleep(max(0.0, first + 2 * NODE_TIMEOUT + 0.2 - time.monotonic()))
        with_primary(made, 2)
        port = port_of(made.topology.shards[0].primary)
        with asking_directly(port) as taken:
            assert evened(made) == 1
            wait_for(lambda: len(taken) > 100, "it takes writes once it leads")
        assert_proved_once_calm(made, unrest="the test has made three failovers within seconds")
        one = client(port)
        assert [key for key in taken if not one.exists(key)] == []


@each_release
def test_no_vote_is_lost_to_meetings_that_close_links(tmp_path: Path, binary: Path) -> None:
    """The second meeting of two that know each other: whoever is met closes the link that a vote would come over."""
    with lab(tmp_path, 7, binary=binary, topology=layout) as made:
        made.converge()
        heir = made.topology.shards[0].primary
        with_primary(made, 1)
        for port in {*made.ports} - {port_of(heir)}:
            client(port).execute_command("CLUSTER", "MEET", "127.0.0.1", port_of(heir))
        began = time.monotonic()
        assert evened(made) == 1
        assert time.monotonic() - began < 4 * NODE_TIMEOUT
        assert_proved_once_calm(made, unrest="the test has closed links with CLUSTER MEET")


@releases(long=("redis-8.0",))
def test_a_replica_that_hears_of_a_failover_from_the_former_primary_follows_the_new_one(tmp_path, binary) -> None:
    """Left alone, it stays the replica of a replica."""
    with lab(tmp_path, 7, binary=binary, topology=layout, settings={"enable-debug-command": "yes"}) as made:
        made.converge()
        with_primary(made, 1)
        heir, former, third = (client(port_of(node)) for node in made.topology.shards[0].members)
        heir_id, former_id = (one.execute_command("CLUSTER MYID") for one in (heir, former))

        def debug(servers, *words) -> None:
            for server in servers:
                server.execute_command("DEBUG", *words)

        def before(commands) -> None:
            if ("CLUSTER", "FAILOVER") in commands:  # nobody pings, and the third misses the heir's PONG to all
                debug(map(client, made.ports), "PAUSE-CRON", 1)
                debug([third], "DROP-CLUSTER-PACKET-FILTER", 1)

        followed = []

        def after(commands) -> None:
            if ("CLUSTER", "FAILOVER") in commands:
                wait_for(lambda: former.role()[0] == "slave")
                debug([former], "PAUSE-CRON", 0)
                wait_for(lambda: nodes_of(third)[heir_id]["slots"], "the third has heard of it")
                debug([third], "DROP-CLUSTER-PACKET-FILTER", -1)
                debug(map(client, made.ports), "PAUSE-CRON", 0)
                followed.append(third.role()[2])

        made.topology = replace(made.topology, even_primaries=True)
        made.converge(transport=Watching(made, before, after))
        ports = [nodes_of(heir)[node]["port"] for node in (former_id, heir_id)]
        assert [*followed, third.role()[2]] == ports
        assert_proved_once_calm(made, unrest="the test has kept news from a replica")
