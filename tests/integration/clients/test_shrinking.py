"""Applications outlive a shrink, because the emptied servers keep redirecting them. Real client libraries judge that."""

import json
import shutil
import ssl
from pathlib import Path

import pytest
import redis
from tests.integration.clients.shrinking import KEYS, ask, assert_keys, deploy, kill, run, write_keys
from tests.kit.clients import IN_EVERY_RUN
from tests.kit.clients.judge import judging
from tests.kit.engines.releases import release_cases, release_or_skip
from tests.kit.failures.bad_disks import damage, kill_all
from tests.kit.hints.advice import advised
from tests.kit.projects.environments import CANARY, NEXT, logs_in
from tests.kit.projects.local_cluster import claimed
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.engine, pytest.mark.timeout(900)]


@pytest.fixture
def local(tmp_path):
    with claimed(tmp_path) as local:
        local.ports = list(range(local.ports[0], local.ports[0] + 8))
        yield local


@pytest.fixture
def binary(request):
    return release_or_skip(*request.param)


def ports_in_shards(local):
    nodes = ask(local.ports[0], "CLUSTER NODES")
    return {int(address.split(":")[1]) for address, node in nodes.items() if node["slots"] or "slave" in node["flags"]}


def assert_spares_redirect(local, count):
    """Returns their ports."""
    spares = sorted(set(local.ports) - ports_in_shards(local))
    assert len(spares) == count
    for port in spares:
        with pytest.raises(redis.exceptions.MovedError):
            ask(port, "GET", KEYS[0])
        assert sum(last - first + 1 for first, last, *_ in ask(port, "CLUSTER SLOTS")) == 16_384
        assert ask(port, "ROLE")[0] == "master"
        assert ask(port, "DBSIZE") == 0
    return spares


@pytest.mark.long
def test_busy_idle_and_new_clients_find_the_new_owners(local):
    def shrink():
        result = deploy(local, 3)
        return f"{result.out}\n{result.err}"

    def emptied():
        return [("127.0.0.1", port) for port in set(local.ports) - ports_in_shards(local)]

    deploy(local, 4)
    write_keys(local)
    with judging(run(local, "connect", "--json", "--password").out, IN_EVERY_RUN) as judge:
        verdict = judge.run(shrink, first_addresses=emptied)
    assert not verdict.unannounced, verdict
    spares = assert_spares_redirect(local, 2)
    assert_keys(local)

    assert "nothing was changed" in run(local, "deploy").out
    report = json.loads(run(local, "status", "--json").out)
    assert sorted(row["node"] for row in report["spares"]) == [f"here:{port}" for port in spares]
    assert {row["role"] for row in report["spares"]} == {"spare"}


@release_cases(
    "persistence",
    long=[
        ("valkey-9.1", "{aof: true}"),
        ("valkey-8.1", "{aof: false}"),
    ],
)
def test_spares_crash_without_their_old_keys_and_join_shards_again(local, binary, persistence):
    fields = {"more": f"persistence: {persistence}", "binary": binary}
    deploy(local, 4, **fields)
    write_keys(local)
    for port in local.ports:
        wait_for(lambda port=port: ask(port, "DBSIZE"))
        ask(port, "SAVE")
    deploy(local, 3, 0, **fields)
    kill(assert_spares_redirect(local, 5))
    run(local, "start")
    assert_spares_redirect(local, 5)
    assert "nothing was changed" in run(local, "deploy").out

    deploy(local, 3, **fields)
    assert_spares_redirect(local, 2)
    deploy(local, 4, **fields)
    assert_spares_redirect(local, 0)
    assert_keys(local)


@pytest.mark.long
def test_spares_follow_the_cluster_through_its_verbs(local):
    old, new = release_or_skip("valkey", "8.1"), release_or_skip("valkey", "9.1")
    deploy(local, 4, binary=old)
    write_keys(local)
    deploy(local, 3, binary=old)

    deploy(local, 3, more="settings: {hz: 20, min-replicas-to-write: 1}", binary=old)
    assert {ask(port, "CONFIG GET", "hz")["hz"] for port in assert_spares_redirect(local, 2)} == {"20"}
    deploy(local, 3, more="settings: {min-replicas-to-write: 0}", binary=new)
    assert {ask(port, "INFO")["valkey_version"][:3] for port in assert_spares_redirect(local, 2)} == {"9.1"}

    pids = local.pids()
    run(local, "restart")
    assert not set(pids) & set(local.pids())
    run(local, "stop", "--allow", "stops-servers")
    for verb in ("start", "verify", "drift", "status"):
        run(local, verb)
    run(local, "backup", "--to", "backups")
    spares = assert_spares_redirect(local, 2)
    assert_keys(local)

    spec = (local.directory / "cluster.yml").read_text()
    login = "password: {env: SHARDWRIGHT_PASSWORD}"
    local.write(spec.replace(login, "password: {env: NEXT_PASSWORD}, previous: {env: SHARDWRIGHT_PASSWORD}"))
    assert run(local, "deploy").proved
    assert all(logs_in("127.0.0.1", port, NEXT) for port in spares)


@pytest.mark.long
def test_the_ports_of_spares_leave_the_spec(local):
    more = "settings: {cluster-node-timeout: 5000}"
    deploy(local, 4, more=more)
    write_keys(local)
    deploy(local, 3, more=more)
    spares = assert_spares_redirect(local, 2)

    local.ports = [port for port in local.ports if port not in spares]
    assert "stop that server" in deploy(local, 3, more=more).out
    run(local, "verify")

    kill(spares)
    wait_for(lambda: sum("fail" in node["flags"] for node in ask(local.ports[0], "CLUSTER NODES").values()) == 2)
    deploy(local, 3, more=more)
    assert {len(ask(port, "CLUSTER NODES")) for port in local.ports} == {6}
    assert_keys(local)


@pytest.mark.long
def test_a_spare_without_its_files_redirects_again_after_a_client_has_asked_it(local):
    deploy(local, 4)
    write_keys(local)
    deploy(local, 3)
    spare, _ = assert_spares_redirect(local, 2)
    data = Path(ask(spare, "CONFIG GET", "dir")["dir"])
    kill([spare])
    shutil.rmtree(data / "appendonlydir")
    for file in (*data.glob("*nodes*"), *data.glob("*.rdb"), *local.base.glob(f"config/*/{spare}.nodes.conf")):
        file.unlink()
    deploy(local, 3)
    with pytest.raises(redis.exceptions.ClusterDownError):
        ask(spare, "GET", KEYS[0])

    assert advised("spare-refuses-clients", run(local, "verify").out, "shardwright") == "shardwright deploy ."
    assert "spare-refuses-clients" not in deploy(local, 3).out
    assert_spares_redirect(local, 2)
    assert_keys(local)


@pytest.mark.long
def test_a_cluster_with_spares_is_adopted(local):
    deploy(local, 4)
    write_keys(local)
    deploy(local, 3)
    spares = assert_spares_redirect(local, 2)

    # An old address of the application may be all that the operator has.
    adoption = local.shardwright("adopt", f"127.0.0.1:{spares[0]}", "--password-env", "SHARDWRIGHT_PASSWORD")
    assert adoption.code == 0, adoption
    assert adoption.out.count("[unknown-member]") == 2
    assert local.shardwright("apply", "adopted").proved
    assert assert_spares_redirect(local, 2) == spares
    assert_keys(local)


@pytest.mark.long
def test_a_cluster_with_spares_is_rebuilt_over_damaged_files(local):
    more = "persistence: {aof: false}"
    deploy(local, 4, more=more)
    write_keys(local)
    deploy(local, 3, more=more)
    run(local, "backup", "--to", "backups")
    members = ports_in_shards(local)
    kill_all(local)
    for port in members:
        damage(local, port)
    assert run(local, "restore", "--from", "backups", "--into", "new", "--allow", "loses-shard").proved
    assert_keys(local)


@pytest.mark.long
def test_spares_get_a_renewed_certificate(local):
    def certificates():
        return {ssl.get_server_certificate(("127.0.0.1", port), timeout=10) for port in local.ports}

    deploy(local, 4, more="tls: true")
    deploy(local, 3, more="tls: true")
    old = certificates()
    (local.directory / "tls/here.pem").unlink()
    deploy(local, 3, more="tls: true")
    assert not certificates() & old
    for port in local.ports:
        with redis.Redis(
            "127.0.0.1", port, password=CANARY, ssl=True, ssl_ca_certs=local.directory / "tls/ca.crt"
        ) as one:
            assert one.cluster("INFO")["cluster_state"] == "ok"
