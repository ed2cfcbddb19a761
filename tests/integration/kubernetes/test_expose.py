"""`kubernetes.expose` on a real Kubernetes. redis-py judges, from a network namespace without a route to any pod."""

from __future__ import annotations

import json
import os
import socket
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from urllib.parse import urlsplit

import pytest
import redis
from redis.backoff import NoBackoff
from redis.exceptions import RedisClusterException
from redis.retry import Retry
from tests.kit.hints.advice import advised
from tests.kit.kubernetes import KubernetesCluster
from tests.kit.kubernetes.outside import Outside, outside_of
from tests.kit.pods.deployment import import_engine, pods_of
from tests.kit.pods.reconciling import reconciler_of
from tests.kit.pods.sentinel_pods import MODE, SIDECARS, import_programs, import_redis_7
from tests.kit.projects.certificates import Authority
from tests.kit.projects.environments import CANARY, SHARDWRIGHT
from tests.kit.traffic.cluster_client import ClusterClient
from tests.kit.waiting import wait_for

from shardwright.spec.model.sidecars import EXPORTER, HAPROXY

pytestmark = [pytest.mark.kubernetes, pytest.mark.timeout(900)]
LOGIN = {"password": CANARY, "socket_timeout": 5, "socket_connect_timeout": 2, "decode_responses": True}
FAILURES = (redis.RedisError, RedisClusterException)
ALLOW = ("--data", "allow=redirects-clients")
FOUR_SHARDS = ("persistence:", "shards: 4\npersistence:")
NO_REPLICAS = ("persistence:", "replicas: 0\npersistence:")
TLS = ("security:", "tls: true\nsecurity:")


@pytest.fixture(scope="module")
def image(kubernetes: KubernetesCluster, tmp_path_factory: pytest.TempPathFactory) -> str:
    if kubernetes.lab is None:
        pytest.skip("a cluster that somebody else runs has no outside that tests control")
    return import_engine(kubernetes.lab, tmp_path_factory.mktemp("image"))


@pytest.fixture
def outside(kubernetes: KubernetesCluster, tmp_path: Path, image: str) -> Iterator[Outside]:
    with pods_of(kubernetes.lab, tmp_path, image, f"expose-{os.urandom(2).hex()}") as pods, outside_of(pods) as made:
        yield made


def expose(**fields) -> tuple[str, str]:
    return "  storage:", f"  expose: {json.dumps(fields)}\n  storage:"


def both_machines(outside: Outside) -> list[str]:
    return [outside.client_address, outside.own_address]


def run(outside: Outside, code: int, verb: str, *words: str) -> str:
    """Run a command that knows the names of the load balancers. Returns its output."""
    process = outside.pods.start_program([*outside.resolving, str(SHARDWRIGHT)], verb, *words)
    try:
        output = process.communicate(timeout=600)[0]
    finally:
        process.kill()
    assert (process.returncode, CANARY in output) == (code, False), output
    return output


def last_report(outside: Outside) -> dict:
    return json.loads(next(outside.pods.directory.rglob("latest.json")).read_text())


def findings(outside: Outside) -> dict[str, str]:
    """The message of each finding about the outside, from the last report."""
    found = last_report(outside)["findings"]
    return {one["code"]: one["message"] for one in found if one["code"].startswith("outside-")}


def seed(outside: Outside, field: str = "outside") -> tuple[str, int]:
    """The first address that `connect` prints for clients outside."""
    output = run(outside, 0, "connect", "--json")
    url = urlsplit(json.loads(output[output.index("{\n") :])[field][0]["url"])  # warnings come first
    return url.hostname, url.port


def accepts(host: str, port: int) -> bool:
    with suppress(OSError), socket.create_connection((host, port), 2):
        return True
    return False


def server(outside: Outside, pod: str, **options) -> redis.Redis:
    """A client inside Kubernetes."""
    address = outside.pods.kubectl("get", "service", pod, "--output=jsonpath={.spec.clusterIP}")
    return redis.Redis(address, retry=Retry(NoBackoff(), 0), **LOGIN, **options)


def role(outside: Outside, pod: str) -> str:
    with suppress(redis.RedisError):
        return server(outside, pod).role()[0]
    return ""


def hand_over(outside: Outside, shard: str = "shard-1") -> str:
    """Delete the pod of a primary, and wait until it is back as a replica. Returns its name."""
    old = next(pod for pod in (f"cache-{shard}-{n}" for n in (0, 1)) if role(outside, pod) == "master")
    outside.pods.kubectl("delete", "pod", old)
    wait_for(lambda: role(outside, old) == "slave", f"{old} to be a replica", 180)
    return old


@contextmanager
def no_write_lost(outside: Outside, connect) -> Iterator[None]:
    """Write from outside meanwhile. Afterwards writes succeed again, and a new client finds all that were confirmed."""
    confirmed, over, prefix = {}, threading.Event(), os.urandom(3).hex()

    def write() -> None:
        with connect() as client:
            while not over.wait(0.05):
                key = f"{prefix}-{len(confirmed)}"
                try:
                    client.set(key, key)
                except FAILURES as error:
                    print(f"SET {key}: {error!r}")  # pytest shows it if writes do not resume
                else:
                    confirmed[key] = key

    def read() -> dict[str, str]:
        with connect() as client:
            return {key: client.get(key) for key in confirmed}

    writer = outside.start(write)
    try:
        wait_for(lambda: len(confirmed) > 30 or (writer.done() and writer.result()), "writes from outside", 120)
        yield
        before = len(confirmed)
        wait_for(lambda: len(confirmed) > before + 30 or (writer.done() and writer.result()), "more writes", 120)
    finally:
        over.set()
    writer.result()
    assert outside.run(read) == confirmed


def cluster_client(outside: Outside, **options):
    host, port = seed(outside)
    return lambda: ClusterClient(host, port, **LOGIN, **options)


def listed(outside: Outside, connect) -> set[str]:
    """The hosts of all servers, as a new client outside learns them. Each must answer it."""

    def look() -> set[str]:
        with suppress(*FAILURES), connect() as client:
            return {node.host for node in client.get_nodes() if client.ping(target_nodes=node)}
        return set()

    return outside.run(look)


@pytest.mark.long
def test_a_client_outside_writes_through_a_failover_and_a_resharding(outside: Outside) -> None:
    pods, exposed = outside.pods, expose(sourceRanges=both_machines(outside))
    pods.write(exposed)
    run(outside, 0, "deploy")
    assert "reached 6 pods" in findings(outside)["outside-proved"]
    pod_address = pods.kubectl("get", "pod", "cache-shard-1-0", "--output=jsonpath={.status.podIP}")
    assert [outside.run(accepts, host, 6379) for host in (pod_address, pods.address())] == [False, False]
    assert not outside.run(accepts, outside.balanced("cache-shard-1-0-outside"), 16379)
    connect = cluster_client(outside)
    with no_write_lost(outside, connect):
        restarted = hand_over(outside)
        announced = server(outside, restarted).config_get("cluster-announce-hostname")
        assert [*announced.values()] == [outside.balanced(f"{restarted}-outside")]
        pods.write(exposed, FOUR_SHARDS)
        run(outside, 0, "deploy")
    assert "redirections to 4 shards" in findings(outside)["outside-proved"]
    assert listed(outside, connect) == set(map(outside.balanced, outside.services()))
    assert "nothing was changed" in run(outside, 0, "deploy")


@pytest.mark.long
def test_expose_is_turned_on_and_off_without_a_restart(outside: Outside) -> None:
    pods, ranges = outside.pods, both_machines(outside)
    pods.write(NO_REPLICAS)
    run(outside, 0, "deploy")
    uids, inner = pods.uids(), pods.address()
    pods.write(NO_REPLICAS, expose(sourceRanges=ranges, timeout=2))
    assert ("--allow redirects-clients" in run(outside, 4, "deploy"), outside.services()) == (True, {})
    assert "[outside-not-deployed]" in run(outside, 4, "apply")
    assert "[outside-not-deployed]" in run(outside, 4, "plan", "--out", "plan.json", "--allow", "redirects-clients")
    preview = run(outside, 0, "deploy", "--dry", "--full", *ALLOW)
    assert ("create Service cache-shard-3-0-outside" in preview, "announce addresses" in preview) == (True, True), (
        preview
    )
    outside.gives = ""
    failed = run(outside, 5, "deploy", *ALLOW)
    assert "got no address from a load balancer within 2 s" in failed
    assert pods.types(advised("outside-address-missing", failed, "kubectl"))[0] == 0
    assert inner in {node.host for node in redis.RedisCluster(inner, **LOGIN).get_nodes()}
    outside.gives = "ip"
    pods.write(NO_REPLICAS, expose(sourceRanges=ranges))
    deploy = advised("outside-not-deployed", run(outside, 4, "apply"), "shardwright deploy")
    assert pods.types(" ".join((deploy, *ALLOW)))[0] == 0
    run(outside, 0, "apply")
    assert listed(outside, cluster_client(outside)) == set(map(outside.balanced, outside.services()))
    run(outside, 0, "drift")
    assert {run(outside, 0, "cli", "SET", key, "1").split()[-1] for key in "abc"} == {"OK"}  # one in each shard
    assert "backed up 3 keys" in run(outside, 0, "backup", "--to", str(pods.directory / "sets"))
    pods.write(NO_REPLICAS)
    assert "--allow redirects-clients" in run(outside, 4, "deploy")
    run(outside, 0, "deploy", *ALLOW)
    assert (outside.services(), pods.uids()) == ({}, uids)
    with redis.RedisCluster(inner, **LOGIN) as client:
        assert (inner in {node.host for node in client.get_nodes()}, client.get("a")) == (True, "1")
    assert "nothing was changed" in run(outside, 0, "deploy")


@pytest.mark.long
def test_a_changed_address_is_found_and_repaired_and_services_go_with_their_pods(outside: Outside) -> None:
    pods, exposed = outside.pods, expose(sourceRanges=both_machines(outside))
    pods.write(NO_REPLICAS, FOUR_SHARDS, exposed)
    run(outside, 0, "deploy")
    connect = cluster_client(outside)
    outside.give_address(outside.services()["cache-shard-2-0-outside"])
    assert "data.outside" in run(outside, 1, "drift")
    assert pods.types(advised("outside-misrouted", run(outside, 1, "verify"), "shardwright deploy"))[0] == 0
    pods.kubectl("delete", "service", "cache-shard-3-0-outside")
    assert pods.types(advised("outside-address-missing", run(outside, 1, "verify"), "shardwright deploy"))[0] == 0
    assert listed(outside, connect) == set(map(outside.balanced, outside.services()))
    with no_write_lost(outside, connect):
        pods.write(NO_REPLICAS, exposed)
        run(outside, 0, "deploy")
    assert sorted(outside.services()) == [f"cache-shard-{n}-0-outside" for n in (1, 2, 3)]
    run(outside, 0, "drift")
    pods.write(NO_REPLICAS, expose(sourceRanges=[outside.client_address]))
    run(outside, 0, "deploy")
    wait_for(lambda: not any(accepts(outside.balanced(name), 6379) for name in outside.services()))
    unproved = run(outside, 0, "verify")
    assert f"{outside.own_address} is not in sourceRanges" in findings(outside)["outside-unproved"]
    assert outside.run(pods.types, advised("outside-unproved", unproved, "shardwright verify"))[0] == 0
    assert [*findings(outside)] == ["outside-proved"]
    run(outside, 0, "remove", "--data", "allow=stops-servers")
    assert outside.services() == {}


@pytest.mark.long
def test_node_ports_work_through_a_handover_a_resharding_and_a_move(outside: Outside) -> None:
    pods, exposed = outside.pods, expose(type="NodePort", sourceRanges=[outside.client_address])
    pods.write(exposed)
    run(outside, 0, "deploy")
    assert sorted(findings(outside)) == ["outside-proved", "outside-ranges-open"]  # the lab enforces no NetworkPolicy
    connect = cluster_client(outside)
    with no_write_lost(outside, connect):
        moved = hand_over(outside, "shard-2")
        pods.write(exposed, FOUR_SHARDS)
        run(outside, 0, "deploy")
    if role(outside, moved) == "master":
        moved = moved[:-1] + "10"[int(moved[-1])]
    node = pods.kubectl("get", "pod", moved, "--output=jsonpath={.spec.nodeName}")
    pods.lab.kubectl("cordon", node)
    try:  # a volume of the lab can't follow its pod
        pods.kubectl("delete", "pvc", f"data-{moved}", "--wait=false")
        pods.kubectl("delete", "pod", moved)
        wait_for(lambda: role(outside, moved), f"{moved} to run again", 180)
    finally:
        pods.lab.kubectl("uncordon", node)
    host = pods.kubectl("get", "pod", moved, "--output=jsonpath={.status.hostIP}")
    port = outside.services()[f"{moved}-outside"]["spec"]["ports"][0]["nodePort"]
    settings = outside.run(lambda: redis.Redis(host, port, **LOGIN).config_get("cluster-announce-*"))
    assert (settings["cluster-announce-hostname"], settings["cluster-announce-client-port"]) == (host, str(port))
    assert host != pods.lab.node(node).address


@pytest.mark.long
def test_a_live_cluster_gets_node_ports_and_loses_them_again(outside: Outside) -> None:
    pods = outside.pods
    run(outside, 0, "deploy")
    pods.write(expose(type="NodePort", nodePort=31400, sourceRanges=both_machines(outside)))
    run(outside, 0, "deploy", *ALLOW)
    assert outside.services()["cache-shard-3-1-outside"]["spec"]["ports"][0]["nodePort"] == 31421
    assert listed(outside, cluster_client(outside)) <= {node.address for node in pods.lab.nodes}
    assert [*findings(outside)] == ["outside-proved"]
    pods.write()
    assert "delete Service cache-shard-3-1-outside" in run(outside, 0, "deploy", "--dry", "--full", *ALLOW)
    assert "Service cache-shard-3-1-outside" in run(outside, 1, "drift")
    run(outside, 0, "deploy", *ALLOW)
    changes = [change["change"] for change in last_report(outside)["run"]["host_changes"]]
    assert changes[-1].startswith("change NetworkPolicy"), changes  # it filters until the node ports are gone
    with redis.RedisCluster(pods.address(), **LOGIN) as client:
        assert ({node.port for node in client.get_nodes()}, outside.services()) == ({6379}, {})


def trusting(ca: Path) -> dict[str, object]:
    return {"ssl": True, "ssl_ca_certs": str(ca), "ssl_check_hostname": True}


@pytest.mark.long
@pytest.mark.parametrize("gives", ["ip", "hostname"])
def test_our_certificate_covers_what_load_balancers_give(outside: Outside, gives: str) -> None:
    pods, outside.gives = outside.pods, gives
    pods.write(NO_REPLICAS, TLS, expose())
    run(outside, 0, "deploy")
    connect = cluster_client(outside, **trusting(pods.directory / "tls/ca.crt"))
    with no_write_lost(outside, connect):
        pods.write(NO_REPLICAS, FOUR_SHARDS, TLS, expose())
        run(outside, 0, "deploy")
    assert [*findings(outside)] == ["outside-proved"]
    assert listed(outside, connect) == set(map(outside.balanced, outside.services()))
    assert "nothing was changed" in run(outside, 0, "deploy")


@pytest.mark.long
def test_your_certificate_must_have_the_name_of_the_node_ports(outside: Outside) -> None:
    pods, ca = outside.pods, Authority(outside.pods.directory, "mine")
    outside.name("cache.test", pods.lab.nodes[1].address)
    pods.write(("security:", "tls: {secret: mine}\nsecurity:"), expose(type="NodePort", hostname="cache.test"))

    def issue(names: str) -> None:
        cert, key = ca.leaf("pods", f"*.{pods.space}.svc{names}")
        files = (
            f"--from-file={name}={path}" for name, path in (("tls.crt", cert), ("tls.key", key), ("ca.crt", ca.cert))
        )
        pods.kubectl("delete", "secret", "mine", "--ignore-not-found")
        pods.kubectl("create", "secret", "generic", "mine", *files)

    issue("")
    assert ("it lacks cache.test" in run(outside, 4, "deploy"), outside.services()) == (True, {})
    issue(",DNS:cache.test")
    run(outside, 0, "deploy")
    assert [*findings(outside)] == ["outside-proved"]
    with no_write_lost(outside, cluster_client(outside, **trusting(ca.cert))):
        run(outside, 0, "drill", "--data", "confirm_drill=cache")


@pytest.mark.long
def test_the_reconciler_follows_a_new_address_with_its_certificate(outside: Outside) -> None:
    pods = outside.pods
    pods.write(NO_REPLICAS, TLS, expose())
    with reconciler_of(pods) as reconciler:
        reconciler.start("--interval", "20")
        reconciler.until_ready()
        connect = cluster_client(outside, **trusting(pods.directory / "tls/secret.crt"))
        outside.give_address(outside.services()["cache-shard-2-0-outside"])
        wanted = set(map(outside.balanced, outside.services()))
        reconciler.until(lambda: listed(outside, connect) == wanted, "the new address")


@pytest.mark.long
def test_redis_sends_clients_to_the_names_of_its_load_balancers(outside: Outside) -> None:
    pods, name = outside.pods, "{pod}.cache.test"
    exposed = expose(sourceRanges=both_machines(outside), hostname=name, annotations={"dns": name})
    engine = (("engine: valkey", "engine: redis"), (pods.image, import_redis_7(pods)))
    pods.write(*engine, exposed)
    run(outside, 0, "deploy")
    connect = cluster_client(outside)
    with no_write_lost(outside, connect):
        hand_over(outside)
        pods.write(*engine, exposed, FOUR_SHARDS)
        run(outside, 0, "deploy")
    assert listed(outside, connect) == {f"cache-shard-{s}-{n}.cache.test" for s in (1, 2, 3, 4) for n in (0, 1)}


@pytest.mark.long
@pytest.mark.parametrize(
    ("kind", "replicas"),
    [("LoadBalancer", 2), ("NodePort", 2), ("LoadBalancer", 1)],
    ids=["LoadBalancer", "NodePort", "two-copies"],
)
def test_haproxy_leads_clients_outside_to_the_next_primary(outside: Outside, kind: str, replicas: int) -> None:
    if not Path(EXPORTER).exists() or not Path(HAPROXY).exists():
        pytest.skip("prometheus-redis-exporter or haproxy is not installed")
    pods = outside.pods
    import_programs(
        pods.lab, pods.directory, SIDECARS, {"/redis_exporter": EXPORTER, "/usr/local/sbin/haproxy": HAPROXY}
    )
    user = "users: {metrics: {role: exporter, password: {env: NEXT_PASSWORD}}}"
    proxy = (
        "persistence:",
        f'{user}\nhaproxy: {{image: "{SIDECARS}", reads: true}}\nreplicas: {replicas}\npersistence:',
    )
    pods.write(MODE, proxy, expose(type=kind, sourceRanges=both_machines(outside)))
    run(outside, 0, "deploy")
    assert ([*findings(outside)], [*outside.services()]) == (["outside-proved"], ["cache-outside"])
    host, port = seed(outside)
    reads = seed(outside, "outside_reads")
    assert findings(outside)["outside-proved"].endswith(f"a server for reads on port {reads[1]}")
    assert redis.Redis(*reads, **LOGIN).info()["role"] == "slave"
    names = [f"cache-server-{n}" for n in range(1 + replicas)]
    old = next(name for name in names if role(outside, name) == "master")
    with no_write_lost(outside, lambda: redis.Redis(host, port, **LOGIN)):
        pods.kubectl("delete", "pod", old)
        wait_for(lambda: role(outside, old) == "slave", f"{old} to be a replica", 180)
        assert "nothing was changed" in run(outside, 0, "deploy")
