"""Deployments as users make them, whose primary is replaced while it runs. A plain server loads the files aside."""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import pytest
import redis
from tests.kit.failures.aside import await_links, await_verdict, names_in, sets_of
from tests.kit.failures.bad_disks import data_of
from tests.kit.failures.lost_writes import await_demotion
from tests.kit.ports import block
from tests.kit.projects.environments import CANARY, NEXT
from tests.kit.projects.local_cluster import claimed
from tests.kit.projects.local_sentinels import LIMIT, Deployment
from tests.kit.traffic.writer import writing
from tests.kit.waiting import await_replication, wait_for

pytestmark = [pytest.mark.engine, pytest.mark.long, pytest.mark.independent]

SENTINEL_OFFSET = 20_000


@pytest.fixture
def pair(tmp_path: Path) -> Iterator[Deployment]:
    """A primary, one replica and three Sentinels."""
    with block(3) as ports:
        made = Deployment(tmp_path, ports[:2])
        made.write(made.spec("replicas: 1", down_after=20))
        try:
            assert (done := made.shardwright("deploy", ".")).code == 0, done
            yield made
        finally:
            made.end()


def force_failover(pair: Deployment) -> None:
    """The Sentinel neither pauses the primary nor tells it. It goes on for about ten seconds, as if it were cut off."""

    def has_begun() -> bool:
        with suppress(redis.ResponseError):  # the Sentinel has not seen the replica in its role yet
            return bool(pair.at(pair.ports[0] + SENTINEL_OFFSET).execute_command("SENTINEL", "FAILOVER", "cache"))
        return False

    wait_for(has_begun, "the failover begins", limit=LIMIT)


def await_resync(made, server: redis.Redis, port: int) -> None:
    await_demotion(server)
    await_verdict(data_of(made, port))


def test_with_sentinels_and_one_replica_the_writes_are_kept_and_reported(pair: Deployment) -> None:
    old, acknowledged = pair.primary(), set()
    server = pair.at(old)
    await_links(data_of(pair, old))
    force_failover(pair)
    with pytest.raises((redis.ReadOnlyError, redis.ConnectionError)):  # noqa: PT012
        for number in range(round(LIMIT * 100)):
            server.set(f"key:{number}", 1)
            acknowledged.add(f"key:{number}")
            time.sleep(0.01)
    await_resync(pair, server, old)

    assert server.dbsize() < len(acknowledged)
    (files,) = sets_of(data_of(pair, old))
    assert names_in(files) >= acknowledged
    done = pair.shardwright("deploy", ".")
    assert "newer-files-aside" in done.out + done.err, done


def test_with_sentinels_routine_work_keeps_nothing(pair: Deployment) -> None:
    sentinels = [port + SENTINEL_OFFSET for port in pair.ports]
    with writing(sentinels, CANARY, name="cache") as told:
        assert (done := pair.shardwright("restart", ".")).code == 0, done
        (replica,) = {*pair.ports} - {pair.primary()}
        assert (done := pair.shardwright("apply", ".", "--primary", f"here:{replica}")).code == 0, done
    assert told.acknowledged

    # The Sentinels' own messages go on, so this old primary takes a full copy, although it has no other writes.
    time.sleep(5)  # the watcher notes the end of the writes once they have paused
    force_failover(pair)
    await_resync(pair, pair.at(replica), replica)
    (heir,) = {*pair.ports} - {replica}
    assert pair.at(heir).info("stats")["sync_full"] >= 1
    assert not [*pair.base.glob("data/*/*/aside")]
    done = pair.shardwright("deploy", ".")
    assert (done.code, "/aside/" in done.out + done.err) == (0, False), done


def test_the_watcher_follows_a_new_password_and_a_switch_to_tls(tmp_path: Path) -> None:
    """Only a watcher that can ask its server sees that the first failover loses nothing."""
    with claimed(tmp_path) as local:
        old = "password: {env: SHARDWRIGHT_PASSWORD}"
        new = "password: {env: NEXT_PASSWORD}"

        def deploy(tls: str, passwords: str) -> None:
            local.write(local.spec(tls).replace("bus_offset: 10", "bus_offset: 12").replace(old, passwords))
            assert (done := local.shardwright("deploy", ".", "--allow", "disconnects-clients")).code == 0, done

        deploy("", old)
        pids = local.pids()
        deploy("tls: {port_offset: 6, plain: true}", old)
        deploy("tls: {port_offset: 6}", f"{new}, previous: {{env: SHARDWRIGHT_PASSWORD}}")
        deploy("tls: {port_offset: 6}", new)
        assert local.pids() == pids

        trust = {"ssl": True, "ssl_ca_certs": str(tmp_path / "tls/ca.crt"), "decode_responses": True}
        servers = {port: redis.Redis("127.0.0.1", port + 6, password=NEXT, **trust) for port in local.ports}
        with redis.RedisCluster("127.0.0.1", local.ports[0] + 6, password=NEXT, **trust) as whole:
            first, second = (node.port - 6 for node in whole.nodes_manager.slots_cache[whole.keyslot("lost")])
        servers[first].execute_command("ACL LOG RESET")
        servers[first].set("lost", "0")
        await_replication(servers[first], 1)
        servers[second].execute_command("CLUSTER FAILOVER")
        await_resync(local, servers[first], first)
        assert sets_of(data_of(local, first)) == []
        assert servers[first].acl_log() == []

        await_links(data_of(local, second))
        servers[first].config_set("masterauth", "wrong")
        servers[first].client_kill_filter(_type="master")
        servers[second].set("{lost}:2", "1")
        servers[first].execute_command("CLUSTER FAILOVER", "TAKEOVER")
        await_resync(local, servers[second], second)
        assert [names_in(files) for files in sets_of(data_of(local, second))] == [{"lost", "{lost}:2"}]
