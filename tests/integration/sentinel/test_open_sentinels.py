"""`sentinel.open`: servers have a password, and redis-py sends none to the Sentinels."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest
import redis
from redis.backoff import NoBackoff
from redis.retry import Retry
from redis.sentinel import Sentinel
from tests.kit.loopback.users import at
from tests.kit.ports import block
from tests.kit.projects.environments import CANARY, NEXT, logs_in
from tests.kit.projects.local_sentinels import LIMIT, Deployment, is_proved
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.engine, pytest.mark.timeout(900)]
STAND_IN = "shardwright:member:operator"
CONSENT = ("--allow", "disconnects-clients")
CHANGES = (
    "SENTINEL FAILOVER cache",
    "SENTINEL SET cache quorum 1",
    "SENTINEL REMOVE cache",
    "SENTINEL RESET cache",
    "SENTINEL CONFIG GET sentinel-pass",
    "SENTINEL IS-MASTER-DOWN-BY-ADDR 127.0.0.1 1 99 x",
    "SENTINEL IS-PRIMARY-DOWN-BY-ADDR 127.0.0.1 1 99 x",
    "PUBLISH __sentinel__:hello x",
    "ACL SETUSER default +@all",
    "CLIENT KILL TYPE normal",
    "CLIENT PAUSE 1",
    "SHUTDOWN",
)


@pytest.fixture
def made(tmp_path: Path) -> Iterator[Deployment]:
    with block(3) as ports:
        deployment = Deployment(tmp_path, ports)
        try:
            yield deployment
        finally:
            deployment.end()


def opened(spec: str) -> str:
    return spec.replace("sentinel: {", "sentinel: {open: true, ")


def proves(made: Deployment, verb: str, *words: str) -> None:
    result = made.shardwright(verb, ".", *words)
    assert is_proved(result), result


def anonymous(port: int) -> redis.Redis:
    return redis.Redis("127.0.0.1", port + 20_000, socket_timeout=30, retry=Retry(NoBackoff(), 0))


def application(made: Deployment, password: str = CANARY) -> redis.Redis:
    sentinels = Sentinel([("127.0.0.1", port + 20_000) for port in made.ports])
    return sentinels.master_for("cache", password=password, socket_timeout=30)


def require_only_lookups(made: Deployment) -> None:
    for port in made.ports:
        assert anonymous(port).sentinel_master("cache")["port"] in made.ports
        assert not logs_in("127.0.0.1", port, None)
        assert anonymous(port).execute_command("SENTINEL", "GET-PRIMARY-ADDR-BY-NAME", "cache")
        assert anonymous(port).execute_command("SENTINEL", "PRIMARY", "cache")
        assert anonymous(port).execute_command("SENTINEL", "PRIMARIES")
        for command in CHANGES:
            with pytest.raises(redis.exceptions.NoPermissionError):
                anonymous(port).execute_command(*command.split())


@pytest.mark.long
def test_clients_only_look_up_until_the_sentinels_are_closed(made: Deployment) -> None:
    made.write(opened(made.spec(down_after=30)))
    proves(made, "deploy")
    assert application(made).set("greeting", "hello")
    require_only_lookups(made)

    # To take this right away, the deploy sets all rules of the user again.
    operator = at(made.ports[0] + 20_000, STAND_IN, CANARY)
    operator.execute_command("ACL", "SETUSER", "default", "+sentinel|reset")
    proves(made, "deploy")
    require_only_lookups(made)

    connected = anonymous(made.ports[0])
    assert connected.ping()
    made.write(made.spec(down_after=30))
    proves(made, "deploy", *CONSENT)
    with pytest.raises(redis.ConnectionError):
        connected.execute_command("ACL", "LIST")
    for port in made.ports:
        assert not logs_in("127.0.0.1", port + 20_000, None)
        assert not logs_in("127.0.0.1", port + 20_000, CANARY, STAND_IN)
        assert not logs_in("127.0.0.1", port, CANARY, STAND_IN)
    assert made.client.master_for("cache").get("greeting") == b"hello"


@pytest.mark.long
@pytest.mark.parametrize(
    "users", ["", "users: {ops: {role: operator, password: {env: NEXT_PASSWORD}}}"], ids=["password", "operator"]
)
def test_running_sentinels_are_opened_and_closed_and_no_server_restarts(made: Deployment, users: str) -> None:
    closed = made.spec(users, down_after=30)
    made.write(closed)
    proves(made, "deploy")
    runs = [made.at(port).info()["run_id"] for port in made.ports]
    for spec in (opened(closed), closed):
        made.write(spec)
        refused = made.shardwright("deploy", ".")
        assert refused.code == 4, refused
        assert "disconnects-clients" in refused.err
        plan = made.shardwright("plan", ".", *CONSENT)
        assert ("it opens to clients" in plan.out) == (spec != closed), plan
        proves(made, "deploy", *CONSENT)
        assert {logs_in("127.0.0.1", port + 20_000, None) for port in made.ports} == {spec != closed}
        assert made.run().changed_nothing
        assert (drift := made.shardwright("drift", ".", "--hosts")).code == 0, drift
    assert [made.at(port).info()["run_id"] for port in made.ports] == runs


@pytest.mark.long
def test_open_sentinels_fail_over_change_the_password_and_are_rebuilt(made: Deployment) -> None:
    def primary() -> int:
        return anonymous(made.ports[0]).sentinel_master("cache")["port"]

    spec = opened(made.spec(down_after=5)).replace("failover_timeout: 5", "failover_timeout: 2, quorum: 1")
    made.write(spec)
    proves(made, "deploy")
    application(made).set("greeting", "hello")
    proves(made, "restart")
    assert "has taken over before this server stops" in made.script("service", "stop", primary())
    proves(made, "deploy")
    for field in ("previous", "retired"):
        made.write(spec.replace("{password: ", f"{{password: {{env: NEXT_PASSWORD}}, {field}: "))
        proves(made, "deploy")
    for port in made.ports:
        assert not logs_in("127.0.0.1", port + 20_000, CANARY, STAND_IN)
    made.kill(old := primary())
    wait_for(lambda: primary() != old, limit=LIMIT)
    made.write(spec.replace("SHARDWRIGHT_PASSWORD", "NEXT_PASSWORD"))
    proves(made, "deploy")

    assert made.shardwright("backup", ".", "--to", "backups").code == 0
    consents = ("--allow", "stops-servers", "--delete-data", made.name)
    assert (removed := made.shardwright("remove", ".", *consents)).code == 0, removed
    proves(made, "deploy", "--from-backup", "backups")
    assert application(made, NEXT).get("greeting") == b"hello"
    require_only_lookups(made)
