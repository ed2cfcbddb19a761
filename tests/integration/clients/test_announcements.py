"""Previews and runs say what the connected clients will notice. What redis-py then sees is the judge."""

import json
import shutil
from contextlib import ExitStack, closing

import pytest
import redis
from tests.kit.engines.releases import both_engines, release_or_skip
from tests.kit.projects.environments import CANARY, client
from tests.kit.projects.local_cluster import STANDALONE, claimed
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.engine, pytest.mark.timeout(600)]
CODE = "clients-affected"
CHANNELS = [f"channel-{number}" for number in range(12)]
ONE_LOGIN = "password: {env: SHARDWRIGHT_PASSWORD}"
TWO_LOGINS = "password: {env: NEXT_PASSWORD}, previous: {env: SHARDWRIGHT_PASSWORD}"
SENTINELS = """\
haproxy: {port_offset: 5}
users: {metrics: {role: exporter, password: {file: metrics.secret}}}
sentinel: {down_after: 5, failover_timeout: 5}
"""


@pytest.fixture
def binary(request):
    return release_or_skip(*request.param)


def with_engine(spec, binary):
    product = "valkey" if "valkey" in binary.name else "redis"
    return spec.replace("engine: bundled", f"engine: {{product: {product}, program: {binary}}}")


def run(local, verb, *options):
    result = local.shardwright(verb, ".", *options)
    assert result.code == 0, result
    return result


def warnings_of(result):
    """The messages by kind of client, from the JSON of a preview or of a run."""
    document = json.loads(result.out)
    findings = document["findings"] if "findings" in document else document["warnings"]
    return {finding["subject"]: finding["message"] for finding in findings if finding["code"] == CODE}


def subscribed(servers):
    return sum(len(server.execute_command("PUBSUB SHARDCHANNELS")) for server in servers)


def run_scripts(cluster, sha):
    for key in CHANNELS:
        cluster.evalsha(sha, 1, key)


@pytest.mark.long
def test_a_growth_announces_what_its_clients_then_lose(tmp_path):
    with claimed(tmp_path) as local, ExitStack() as stack:
        local.ports = local.ports[:3]
        local.write(local.spec().replace("replicas: 1", "replicas: 0"))
        run(local, "deploy")
        servers = [stack.enter_context(closing(client("127.0.0.1", port))) for port in local.ports]
        cluster = stack.enter_context(closing(redis.RedisCluster("127.0.0.1", local.ports[0], password=CANARY)))
        sha = cluster.script_load("return 1")
        run_scripts(cluster, sha)
        subscriber = stack.enter_context(closing(cluster.pubsub()))
        for channel in CHANNELS:
            subscriber.ssubscribe(channel)
        assert subscribed(servers) == 12
        assert warnings_of(run(local, "plan", "--json")) == {}

        local.ports.append(local.ports[-1] + 1)  # its server does not run yet
        local.write(local.spec().replace("shards: 3\nreplicas: 1", "shards: 4\nreplicas: 0"))
        foreseen = warnings_of(run(local, "plan", "--json"))
        assert list(foreseen) == ["EVALSHA", "SSUBSCRIBE"]
        result = local.run()  # pyinfra
        assert result.proved, result

        lost = 12 - subscribed(servers)
        assert 1 < lost < 12
        assert f" {lost} sharded channels" in foreseen["SSUBSCRIBE"]
        assert "12 calls" in foreseen["EVALSHA"]
        with pytest.raises(redis.exceptions.NoScriptError):
            run_scripts(cluster, sha)
    output = result.err + result.out
    for message in foreseen.values():
        assert output.count(message) == 1
        assert output.index(message) < output.index("move slots")
    record = json.loads((local.directory / "reports/latest.json").read_text())
    assert [one["message"] for one in record["findings"] if one["code"] == CODE] == list(foreseen.values())


@pytest.mark.long
@both_engines
def test_a_cluster_with_keys_but_without_clients_gets_no_warning(tmp_path, binary):
    with claimed(tmp_path) as local:
        local.ports = list(range(local.ports[0], local.ports[0] + 8))
        local.write(with_engine(local.spec(), binary))
        run(local, "deploy")
        with closing(redis.RedisCluster("127.0.0.1", local.ports[0], password=CANARY)) as cluster:
            cluster.mset_nonatomic({f"key-{number}": "value" for number in range(2_000)})
        local.write(with_engine(local.spec("settings: {tcp-backlog: 100}"), binary).replace("shards: 3", "shards: 4"))
        preview, result = run(local, "plan"), run(local, "deploy")
        assert client("127.0.0.1", local.ports[0]).cluster("INFO")["cluster_size"] == "4"
    assert "4,096 slots move" in preview.out
    assert " failover" in preview.out
    assert CODE not in preview.out + result.out + result.err


@pytest.mark.long
@both_engines
def test_a_reader_that_connects_for_each_call_is_told_from_our_own_checks(tmp_path, binary):
    with claimed(tmp_path) as local:
        local.write(with_engine(local.spec(), binary))
        run(local, "deploy")
        with redis.RedisCluster("127.0.0.1", local.ports[0], password=CANARY) as cluster:
            for key in CHANNELS:
                cluster.set(key, "value")
            primary = cluster.get_node_from_key(CHANNELS[0]).port
        replica = client("127.0.0.1", primary).info()["slave0"]["port"]
        run(local, "verify", "--deep")
        run(local, "verify")
        assert CODE not in run(local, "restart", "--dry").out

        for _ in range(50):
            with closing(client("127.0.0.1", replica)) as reader:
                reader.readonly()
                assert reader.get(CHANNELS[0]) == "value"

        assert f"calls of READONLY on here:{replica}," in run(local, "restart", "--dry").out


@pytest.mark.long
@pytest.mark.skipif(not shutil.which("haproxy"), reason="no haproxy here")
@both_engines
def test_sentinels_and_haproxy_are_no_clients_but_a_reader_on_a_replica_is(tmp_path, binary):
    with claimed(tmp_path) as local, ExitStack() as stack:
        ports = local.ports[:3]
        (tmp_path / "metrics.secret").touch(0o600)
        (tmp_path / "metrics.secret").write_text("of-the-proxies-4f1c9a7e20b3")
        spec = STANDALONE.format(name=local.name, port=", ".join(map(str, ports))) + SENTINELS
        spec = with_engine(spec.replace("standalone", "sentinel\nspread: none"), binary)
        local.write(spec)
        run(local, "deploy")
        assert CODE not in run(local, "restart", "--dry").out

        servers = {port: stack.enter_context(closing(client("127.0.0.1", port))) for port in ports}
        replica = next(port for port, server in servers.items() if server.role()[0] == "slave")
        for server in servers.values():
            server.get("key")
        kinds = {"read from replicas"} if "valkey" in binary.name else {"read from replicas", "unknown libraries"}

        # The servers don't have the password of this spec yet.
        local.write(spec.replace(ONE_LOGIN, TWO_LOGINS) + "settings: {tcp-backlog: 100}\n")
        foreseen = warnings_of(run(local, "plan", "--json"))
        assert set(foreseen) == kinds
        assert "2 connections" in foreseen["read from replicas"]

        local.write(spec)
        result = run(local, "restart", f"here:{replica}")
    assert f"1 connection on here:{replica}." in result.err
    assert "unknown libraries" not in result.err


@pytest.mark.long
def test_a_crowded_server_is_not_asked_for_its_lists(tmp_path):
    with claimed(tmp_path) as local, ExitStack() as stack:
        port = local.ports[0]
        local.write(STANDALONE.format(name=local.name, port=port) + "settings: {maxmemory: 32mb}\n")
        run(local, "deploy")
        server = stack.enter_context(closing(client("127.0.0.1", port)))
        for number in range(700):
            connection = redis.Connection(host="127.0.0.1", port=port, password=CANARY)
            stack.callback(connection.disconnect)
            connection.send_command("SSUBSCRIBE", *(f"{number}:{other}" for other in range(15)))
        wait_for(lambda: server.info()["pubsubshard_channels"] == 10_500)
        server.config_set("maxmemory", 0)
        server.setrange("ballast", 33 << 20, "x")  # full even when the buffers of idle clients have shrunk
        server.config_set("maxmemory", "32mb")
        server.config_resetstat()

        output = run(local, "restart", "--dry", "--allow", "restarts-without-replica").out
        assert "10,500 sharded channels" in output
        assert "unknown libraries have up to 700 connections" in output
        assert not {"cmdstat_client|list", "cmdstat_pubsub|shardchannels"} & set(server.info("commandstats"))

        # A stop has no report, so its record has the warnings. Its result does not repeat them.
        assert "10,500 sharded channels" in run(local, "stop", "--dry", "--allow", "stops-servers").out
        result = run(local, "stop", "--allow", "stops-servers")
    assert (result.out + result.err).count("10,500 sharded channels") == 1
    record = json.loads((local.directory / "reports/latest.json").read_text())
    assert any("10,500 sharded channels" in warning for warning in record["run"]["warnings"])
