"""A primary is cut off, takes more writes, and is replaced. A deploy reaches both sides, and discards neither unasked.

For the cut, the server moves to another loopback address. Only the deploy and the test follow it there.
"""

from __future__ import annotations

import signal
import socket
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path

import pytest
import redis
from tests.integration.sentinel.forming import assert_whole, form
from tests.kit.engines.releases import releases
from tests.kit.loopback import sentinels
from tests.kit.loopback.clusters import client
from tests.kit.loopback.sentinels import FAILOVER_LIMIT, PASSWORD, Machine, machine_in
from tests.kit.waiting import wait_for

from shardwright.adapters.resp import RespTransport
from shardwright.errors import PlanError

pytestmark = [pytest.mark.engine, pytest.mark.independent, pytest.mark.timeout(400)]

ASIDE = "127.0.0.2"
LATE = {f"late{n}": str(n) for n in range(100)}


@pytest.fixture
def machine(tmp_path: Path, binary: Path) -> Iterator[Machine]:
    with machine_in(tmp_path, binary) as made:
        made.start()
        form(made)
        yield made


def await_successor(machine: Machine, old: int) -> None:
    def named() -> set[int]:
        return {machine.at(port).sentinel_master("cache")["port"] for port in machine.sentinel_ports}

    wait_for(lambda: old not in named(), "all Sentinels name another primary", limit=FAILOVER_LIMIT)


@contextmanager
def cut_off(machine: Machine, monkeypatch: pytest.MonkeyPatch) -> Iterator[redis.Redis]:
    """A client of the primary, which accepts writes for 5 more seconds. The cut ends with the block."""
    port = machine.primary()

    def connect(_seat, at, timeout):
        try:
            return socket.create_connection((at.host, at.port), timeout)
        except ConnectionRefusedError:
            return socket.create_connection((ASIDE, at.port), timeout)

    monkeypatch.setattr(sentinels, "RespTransport", partial(RespTransport, connect=connect))
    machine.at(port).config_set("bind", ASIDE)
    server = client(port, PASSWORD, ASIDE)
    yield server
    server.config_set("bind", machine.address)


def lose_contact(machine: Machine, server: redis.Redis, *write: object) -> None:
    """Close all links, and write in the same transaction, so that no replica gets it. Wait for the failover."""
    port = server.info()["tcp_port"]
    with server.pipeline(transaction=True) as at_once:
        for kind in ("replica", "pubsub", "normal"):
            at_once.client_kill_filter(_type=kind, skipme=True)
        at_once.execute_command(*write)
        at_once.execute()
    await_successor(machine, port)
    with pytest.raises(redis.ResponseError, match="NOREPLICAS"):
        server.set("refused", 1)


def refusal(machine: Machine, primary: str = "") -> PlanError:
    with pytest.raises(PlanError) as caught:
        machine.deploy(primary)
    assert caught.value.code == "hazard-not-allowed"
    return caught.value


@releases("valkey-9.1", long=("redis-7.0",))
def test_the_deploy_asks_and_its_hints_keep_the_late_writes(machine, monkeypatch) -> None:
    old = machine.primary()
    with cut_off(machine, monkeypatch) as server:
        lose_contact(machine, server, "MSET", *(word for pair in LATE.items() for word in pair))
        message = refusal(machine).message
        assert f"discards-writes: writes that here:{old} has" in message
        assert server.role()[0] == "master"
        chosen = message.partition("--primary ")[2].partition(";")[0]
        consents = refusal(machine, chosen).hint.partition("allow=")[2].split(",")
    machine.deploy(chosen, consents)
    assert [machine.at(port).mget([*LATE]) for port in machine.ports] == [[*LATE.values()]] * 3
    assert_whole(machine)


@releases(long=("valkey-9.1", "redis-7.0"))
def test_deletes_are_writes_too_and_the_consent_discards_them(machine, monkeypatch) -> None:
    old = machine.primary()
    with cut_off(machine, monkeypatch) as server:
        lose_contact(machine, server, "FLUSHALL")
        assert f"discards-writes: writes that here:{old} has" in refusal(machine).message
    machine.deploy(allowed=["discards-writes"])
    assert_whole(machine)


@releases(long=("valkey-9.1", "redis-7.0"))
def test_a_primary_that_was_frozen_is_left_to_the_sentinels_without_consent(machine) -> None:
    old = machine.primary()
    process = machine.running[old].process
    process.send_signal(signal.SIGSTOP)
    await_successor(machine, old)
    process.send_signal(signal.SIGCONT)
    wait_for(lambda: not machine.at(old).info().get("min_slaves_good_slaves"), limit=FAILOVER_LIMIT)
    machine.deploy()
    assert machine.primary() != old
    assert_whole(machine)
