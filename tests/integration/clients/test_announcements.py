"""Previews and runs say what the connected clients will notice. What redis-py then sees is the judge."""

import json
from contextlib import ExitStack, closing

import pytest
import redis
from tests.kit.projects.environments import CANARY, client
from tests.kit.projects.local_cluster import claimed

pytestmark = [pytest.mark.engine, pytest.mark.timeout(600)]
CODE = "clients-affected"
CHANNELS = [f"channel-{number}" for number in range(12)]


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
        result = run(local, "deploy")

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
