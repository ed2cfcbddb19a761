"""`mode: standalone` on a real Kubernetes, and its way to `mode: sentinel`. Judged by redis-py and kubectl."""

from __future__ import annotations

import os
import re
import time
from collections.abc import Iterator
from pathlib import Path

import pytest
import redis
from tests.kit.kubernetes import KubernetesCluster
from tests.kit.monitoring.metrics import EXPORTER, scrape
from tests.kit.pods.deployment import import_engine, pods_of
from tests.kit.pods.sentinel_pods import MODE, SIDECARS, SentinelPods, import_programs, no_write_lost
from tests.kit.projects.environments import CANARY

pytestmark = [pytest.mark.kubernetes, pytest.mark.timeout(900)]
STANDALONE = (MODE[0], "mode: standalone")
ALONE = "proved: 1 server, no failover"
CONSENT = ("--allow", "restarts-without-replica")


@pytest.fixture
def made(kubernetes: KubernetesCluster, tmp_path: Path) -> Iterator[SentinelPods]:
    if kubernetes.lab is None:
        pytest.skip("images can't be given to the nodes of a cluster that somebody else runs")
    image, space = import_engine(kubernetes.lab, tmp_path), f"standalone-{os.urandom(2).hex()}"
    with pods_of(kubernetes.lab, tmp_path, image, space) as pods, SentinelPods(pods).resolving() as made:
        yield made


@pytest.mark.long
def test_one_pod_gets_sentinels_with_consent_and_loses_no_write(made: SentinelPods) -> None:
    pods = made.pods
    pods.write(STANDALONE)
    assert ALONE in made.deploy()
    assert made.at("cache").set("greeting", "hello")
    before = pods.written()

    pods.write(MODE)
    code, said = pods.run("deploy")
    assert (code, "restarts-without-replica" in said, pods.written() == before) == (4, True, True), said
    with no_write_lost(lambda: made.at("cache-server-0")):
        assert "proved: 1 primary, 2 replicas, 3 Sentinels" in made.deploy(*CONSENT)
    assert (made.primary(), made.client().get("greeting")) == ("cache-server-0", "hello")

    pods.write(STANDALONE)
    code, said = pods.run("deploy", *CONSENT)
    assert (code, "[not-alone]" in said, len(pods.uids())) == (4, True, 3), said


@pytest.mark.long
def test_a_deploy_names_what_was_changed_by_hand_but_no_edit_of_the_spec(made: SentinelPods) -> None:
    def write(hz: int, rules: str) -> None:
        users = f"users: {{shop: {{role: app, password: {{env: NEXT_PASSWORD}}, rules: [{rules}]}}}}"
        made.pods.write((MODE[0], f"mode: standalone\nsettings: {{hz: {hz}, timeout: 300}}\n{users}"))

    def named(*words: str) -> set[str]:
        code, said = made.pods.run(*words)
        assert code == 0, said
        return set(re.findall(r"warning: (?:on \S+ the user )?(\S+) (?:is \"|has other rights)", said))

    write(20, "")
    made.deploy()
    write(30, "+keys")
    assert named("deploy") == set()

    server = made.at("cache-server-0")
    server.execute_command("CONFIG", "SET", "timeout", "60", "notify-keyspace-events", "Egx")
    server.execute_command("ACL", "SETUSER", "shop", "-del")
    write(40, "+keys")
    assert named("plan") == {"timeout", "shop"}
    assert named("deploy") == {"timeout", "shop"}
    assert named("restart", *CONSENT) == {"notify-keyspace-events"}


@pytest.mark.long
@pytest.mark.skipif(not EXPORTER.exists(), reason="prometheus-redis-exporter is not installed")
def test_one_pod_with_tls_an_exporter_a_node_port_and_a_backup(made: SentinelPods) -> None:
    pods = made.pods
    import_programs(pods.lab, pods.directory, SIDECARS, {"/redis_exporter": str(EXPORTER)})
    users = "users: {metrics: {role: exporter, password: {env: NEXT_PASSWORD}}}"
    more = f'mode: standalone\ntls: true\n{users}\nexporter: {{image: "{SIDECARS}"}}'
    pods.write((MODE[0], more))
    assert ALONE in made.deploy()
    assert "nothing was changed" in made.deploy()
    made.login |= {"ssl": True, "ssl_ca_certs": str(pods.directory / "tls/ca.crt")}
    assert made.at("cache").set("greeting", "hello")
    assert scrape(9121, made.addresses["cache-server-0"])["redis_up"] == 1
    for words in (("drift",), ("backup", "--to", "sets"), ("remove", "--data", "delete_data=cache")):
        code, said = pods.run(*words)
        assert code == 0, said
    pods.kubectl("wait", "--for=delete", "pods,pvc", "--all", "--timeout=120s")

    outside = "  expose: {type: NodePort, sourceRanges: [10.0.0.0/8]}\n  storage:"
    pods.write(STANDALONE, ("  storage:", outside))
    code, said = pods.run("restore", "--from", "sets")
    assert (code, ALONE in said) == (0, True), said
    port = pods.kubectl("get", "service", "cache-outside", "--output=jsonpath={.spec.ports[0].nodePort}")
    node = pods.kubectl("get", "pod", "cache-server-0", "--output=jsonpath={.status.hostIP}")
    assert redis.Redis(node, int(port), password=CANARY, socket_timeout=10).get("greeting") == b"hello"


@pytest.mark.long
def test_a_pod_without_room_for_a_fork_gets_a_warning(made: SentinelPods) -> None:
    pods = made.pods
    limit = ("  storage:", "  resources: {limits: {memory: 200Mi}}\n  storage:")
    pods.write((MODE[0], "mode: standalone\nsettings: {maxmemory: 100mb}"), limit)
    assert ALONE in made.deploy()
    server = made.at("cache")
    server.config_set("maxmemory", 0)
    for resident, warned in ((150, False), (168, True)):
        while server.info("memory")["used_memory_rss"] < resident << 20:
            server.rpush("list", os.urandom(65_000))
            time.sleep(0.002)  # the server reads its size ten times a second
        _, said = pods.run("status")
        assert ("[fork-lacks-memory]" in said, "of 200.0 MiB are free in its container" in said) == (warned, warned), (
            said
        )


@pytest.mark.long
def test_a_pod_without_a_password_has_flushall_disabled(made: SentinelPods) -> None:
    pods = made.pods
    no_password = ("password: {env: SHARDWRIGHT_PASSWORD}", "open: true")

    def flush() -> str:
        return pods.kubectl("exec", "cache-server-0", "--", "valkey-cli", "FLUSHALL")

    pods.write((MODE[0], 'mode: standalone\nsettings: {rename-command: FLUSHALL ""}'), no_password)
    assert "limit the users" not in made.deploy()  # the server has read the rule from its file
    assert "NOPERM" in flush()
    pods.write(STANDALONE, no_password)
    made.deploy(*CONSENT)  # the pod no longer mounts a Secret
    assert flush().strip() == "OK"


@pytest.mark.long
def test_pods_stay_open_to_an_application_beside_other_users(made: SentinelPods) -> None:
    pods = made.pods
    made.login["password"] = None
    password = "security: {password: {env: SHARDWRIGHT_PASSWORD}}"
    users = """\
security: {open: true}
users:
  default: {role: app}
  admin: {role: operator, password: {env: SHARDWRIGHT_PASSWORD}}
"""
    pods.write(STANDALONE, (password, users))
    made.deploy()
    assert made.at("cache").set("greeting", "hello")
    with pytest.raises(redis.exceptions.NoPermissionError):
        made.at("cache").flushall()

    pods.write(MODE, (password, users + "  copy: {role: replication, password: {env: NEXT_PASSWORD}}"))
    made.deploy(*CONSENT)
    with no_write_lost(made.client):
        pods.kubectl("delete", "pod", "cache-server-0")
    assert made.client().get("greeting") == "hello"


@pytest.mark.long
@pytest.mark.parametrize("is_noted", [True, False], ids=["noted", "unknown"])
def test_a_lower_maxmemory_after_a_removal_needs_its_consent(made: SentinelPods, is_noted: bool) -> None:
    def write(limit: str) -> None:
        pods.write((MODE[0], f"mode: standalone\nsettings: {{maxmemory: {limit}, maxmemory-policy: allkeys-lru}}"))

    pods = made.pods
    write("100mb")
    made.deploy()
    made.at("cache").mset({f"key:{number}": "x" * 100_000 for number in range(200)})
    code, output = pods.run("remove", "--allow", "stops-servers")
    assert code == 0, output
    if not is_noted:
        pods.kubectl("annotate", "persistentvolumeclaims", "--all", "shardwright/evicts-from-")
    write("8mb")
    assert "evicts-keys" in pods.run("deploy")[1]
    write("100mb")
    made.deploy(*CONSENT)
    assert made.at("cache").dbsize() == 200
    assert made.at("cache").config_get("maxmemory-policy") == {"maxmemory-policy": "allkeys-lru"}
    assert "evicts-from" not in pods.kubectl("get", "persistentvolumeclaims", "--output=json")


@pytest.mark.long
def test_after_a_removal_the_server_starts_from_the_files_that_it_wrote_last(made: SentinelPods) -> None:
    pods, nothing = made.pods, "{aof: false, save: []}"

    def write(persistence: str) -> None:
        pods.write(STANDALONE, ('{aof: false, save: ["3600 1"]}', persistence))

    def run(verb: str) -> None:
        code, output = pods.run(verb, "--allow", "stops-servers,restart-loses-keys")
        assert code == 0, output

    write("{aof: true, save: []}")
    made.deploy()
    made.at("cache").set("greeting", "hello")
    run("remove")
    write(nothing)
    code, output = pods.run("deploy")
    assert (code, "shortens-durability" in output) == (4, True), output
    made.deploy("--allow", "shortens-durability")
    assert made.at("cache").delete("greeting") == 1

    run("stop")  # a cache that runs is removed only with its volumes
    run("remove")
    write("{aof: true}")
    made.deploy()
    assert made.at("cache").dbsize() == 0
    assert made.at("cache").config_get("appendonly") == {"appendonly": "yes"}
    assert "shardwright/appendonly" not in pods.kubectl("get", "persistentvolumeclaims", "--output=json")
