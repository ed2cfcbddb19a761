"""`mode: sentinel`, exporters and haproxy on a real Kubernetes, with the rights of docs/kubernetes-role.yaml.

The tests share one deployment. redis-py and kubectl check the results.
"""

from __future__ import annotations

import json
import os
import shutil
import signal
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
import redis
from redis.sentinel import Sentinel
from tests.kit.kubernetes import KubernetesCluster
from tests.kit.monitoring.logs import following
from tests.kit.monitoring.metrics import labels, scrape
from tests.kit.pods.deployment import Pods, import_engine, pods_of, read_until
from tests.kit.pods.sentinel_pods import MODE, SIDECARS, SentinelPods, import_programs, import_redis_7, no_write_lost
from tests.kit.projects.certificates import openssl, served_certificate
from tests.kit.projects.environments import CANARY, ROOT, logs_in
from tests.kit.traffic.replica_reads import read_during_first_sync
from tests.kit.waiting import await_replication, wait_for

from shardwright.spec.model.sidecars import EXPORTER, HAPROXY

pytestmark = [pytest.mark.kubernetes, pytest.mark.timeout(900)]
WORDS = {name: f"can4ry of '{name}' and $long enough" for name in ("metrics", "next")}
EXPORTERS = f'users: {{metrics: {{role: exporter, password: {{file: metrics}}}}}}\nexporter: {{image: "{SIDECARS}"}}'
PROXIES = f'haproxy: {{image: "{SIDECARS}"}}'


def lines(*added: str) -> tuple[str, str]:
    return "persistence:", "\n".join((*added, "persistence:"))


ALL = (MODE, lines(EXPORTERS, PROXIES))


@pytest.fixture(scope="module")
def image(kubernetes: KubernetesCluster, tmp_path_factory: pytest.TempPathFactory) -> str:
    if kubernetes.lab is None:
        pytest.skip("images can't be given to the nodes of a cluster that somebody else runs")
    if not Path(EXPORTER).exists() or not Path(HAPROXY).exists():
        pytest.skip("prometheus-redis-exporter or haproxy is not installed")
    directory = tmp_path_factory.mktemp("images")
    import_programs(
        kubernetes.lab, directory, SIDECARS, {"/redis_exporter": EXPORTER, "/usr/local/sbin/haproxy": HAPROXY}
    )
    return import_engine(kubernetes.lab, directory)


def environment(kubernetes: KubernetesCluster, directory: Path, image: str) -> Iterator[SentinelPods]:
    assert kubernetes.lab is not None
    for name, word in WORDS.items():
        (directory / name).touch(0o600)
        (directory / name).write_text(word)
    space = f"sentinels-{os.urandom(2).hex()}"
    with pods_of(kubernetes.lab, directory, image, space) as pods, SentinelPods(pods).resolving() as made:
        yield made


@pytest.fixture(scope="module")
def shared(
    kubernetes: KubernetesCluster, tmp_path_factory: pytest.TempPathFactory, image: str
) -> Iterator[SentinelPods]:
    yield from environment(kubernetes, tmp_path_factory.mktemp("sentinels"), image)


@pytest.fixture
def ha(shared: SentinelPods) -> SentinelPods:
    shared.pods.write(*ALL)
    if not shared.names:
        assert "proved: 1 primary, 2 replicas, 3 Sentinels" in shared.deploy()
        shared.await_release()
    return shared


@pytest.fixture
def empty(kubernetes: KubernetesCluster, tmp_path: Path, image: str) -> Iterator[SentinelPods]:
    yield from environment(kubernetes, tmp_path, image)


def confirmed(ha: SentinelPods, key: str) -> str:
    """Write a key that all replicas have. Returns the primary."""
    primary = ha.primary()
    with ha.at(primary) as client:
        client.set(key, "1")
        await_replication(client, 2)
    return primary


def everywhere(ha: SentinelPods, key: str) -> bool:
    ha.primary()
    return {ha.at(name).get(key) for name in ha.names} == {"1"}


def pages(pods: Pods) -> Iterator[tuple[str, dict[str, str], dict[str, float]]]:
    """Address, labels and metrics of each target."""
    code, said = pods.run("targets")
    assert code == 0, said
    for target in json.loads(said[said.index("[\n") :]):
        host, _, port = target["targets"][0].partition(":")
        yield host, target["labels"], scrape(int(port), host)


@pytest.mark.long
def test_a_second_deploy_writes_nothing_and_rendered_manifests_are_accepted(ha: SentinelPods) -> None:
    before = ha.pods.written()
    assert "nothing was changed" in ha.deploy()
    assert ha.pods.run("render", "--out", "manifests")[0] == 0
    ha.pods.kubectl("apply", "--dry-run=server", "--validate=strict", "-f", str(ha.pods.directory / "manifests"))
    assert f"redis://cache-server-0{ha.domain}:26379" in ha.pods.run("connect")[1]
    ha.pods.write()
    code, said = ha.pods.run("deploy")
    assert (code, "[pods-of-other-mode]" in said, ha.pods.written() == before) == (4, True, True), said


@pytest.mark.long
def test_exporters_report_what_servers_and_sentinels_say(ha: SentinelPods) -> None:
    primary, found = confirmed(ha, "scraped"), [*pages(ha.pods)]
    assert sorted("shard" in named for _, named, _ in found) == [False] * 3 + [True] * 3
    for host, named, page in found:
        server = ha.at(host.removesuffix(ha.domain))
        if "shard" in named:
            assert page['redis_db_keys{db="db0"}'] == server.dbsize()
            assert labels(page, "redis_instance_info")["run_id"] == server.info()["run_id"]
        else:
            assert labels(page, "redis_sentinel_master_status")["master_address"] == f"{primary}{ha.domain}:6379"


def hands_over(ha: SentinelPods) -> None:
    old = ha.primary()
    follow = ha.pods.lab.kubectl_command(f"--namespace={ha.pods.space}", "logs", "--follow", old, "--container=server")
    with subprocess.Popen(follow, stdout=subprocess.PIPE, text=True) as log:
        try:
            with no_write_lost(ha.client):
                ha.pods.kubectl("delete", "pod", old, "--wait=false")
                said = log.communicate(timeout=120)[0]
        finally:
            log.kill()
    assert f"{ha.primary()}{ha.domain} has taken over before this server stops" in said, said


@pytest.mark.long
def test_a_primary_hands_over_before_its_pod_goes_and_haproxy_follows(ha: SentinelPods) -> None:
    with no_write_lost(lambda: ha.at("cache")):
        hands_over(ha)


@pytest.mark.long
def test_new_clients_reach_a_sentinel_and_haproxy_while_a_pod_is_deleted(ha: SentinelPods) -> None:
    for _ in range(3):
        replica = min({*ha.names} - {ha.primary()})
        deletion = ha.pods.lab.kubectl_command(
            f"--namespace={ha.pods.space}", "delete", "pod", replica, "--timeout=99s"
        )
        with subprocess.Popen(deletion, stdout=subprocess.DEVNULL) as deleting:
            while deleting.poll() is None:
                with ha.at("cache", 26379) as sentinel, ha.at("cache") as proxied:
                    assert (sentinel.ping(), proxied.set("new", "1")) == (True, True)
        ha.pods.await_ready()


@pytest.mark.covers("`deploy` with Sentinels")
def test_pods_that_are_all_deleted_serve_again_without_us(ha: SentinelPods) -> None:
    confirmed(ha, "deleted")
    asked = ("get", "pods", "--output=jsonpath={.items[*].status.podIP}")
    addresses = set(ha.pods.kubectl(*asked).split())
    with following(ha.pods.start("logs", "--follow", "-n", "all")) as log:
        log.wait("Ready to accept connections", times=len(ha.names))
        ha.pods.kubectl("delete", "pods", "--all")
        with no_write_lost(ha.client):
            assert everywhere(ha, "deleted")
        for name in ha.names:
            log.wait(f"{name} ", "Ready to accept connections", times=2)
            log.wait(f"{name}/sentinel ", "Sentinel ID is", times=2)
    assert not addresses & set(ha.pods.kubectl(*asked).split())


@pytest.mark.long
def test_a_killed_primary_is_replaced_without_dns_and_loses_no_confirmed_write(ha: SentinelPods) -> None:
    old = confirmed(ha, "killed")

    def dns(verb: str) -> None:
        for name in ha.names:
            rule = ["iptables", verb, "OUTPUT", "-p", "udp", "-j", "DROP"]
            subprocess.run(["nsenter", "--net", f"--target={ha.pods.pid(name)}", *rule], check=True)

    dns("--append")
    os.kill(ha.pods.pid(old), signal.SIGKILL)
    assert (ha.primary() != old, everywhere(ha, "killed")) == (True, True)
    dns("--delete")


@pytest.mark.long
def test_a_primary_that_lost_its_volume_does_not_empty_the_replicas(ha: SentinelPods) -> None:
    """Its container is back long before the Sentinels would miss it."""
    old = confirmed(ha, "emptied")
    keys = ha.at(old).dbsize()
    ha.pods.shell(old, "rm -r /data/6379 /data/run/6379")
    os.kill(ha.pods.pid(old), signal.SIGKILL)
    assert (ha.primary() != old, everywhere(ha, "emptied")) == (True, True)
    assert "this replica has no data" in ha.pods.kubectl("logs", old, "--container=server")
    ha.await_release()
    assert [ha.at(name).dbsize() for name in ha.names] == [keys] * 3


@pytest.mark.long
def test_clients_do_not_reach_a_sentinel_that_lost_its_volume_until_it_has_joined(ha: SentinelPods) -> None:
    name = min({*ha.names} - {confirmed(ha, "lost")})
    ha.pods.lose_volume(name)
    assert ha.pods.endpoints() == {*ha.names} - {name}
    assert all(ha.at("cache", 26379).sentinel_masters() for _ in range(30))
    assert "service-un" not in ha.deploy()
    assert (ha.pods.endpoints(), everywhere(ha, "lost")) == ({*ha.names}, True)
    ha.await_release()


@pytest.mark.long
def test_previews_with_options_are_those_of_pyinfra_and_the_deploy_does_what_they_say(ha: SentinelPods) -> None:
    pods, old = ha.pods, ha.pods.uids()
    shutil.copy(ROOT / "inventories/ha/inventory.py", pods.directory)

    def preview(option: str) -> str:
        code, said = pods.types(f"shardwright deploy . --dry --full --data {option}")
        other = pods.types(f"pyinfra -y -v --dry inventory.py {ROOT}/deploy/cluster.py --data {option}")
        assert (code, other[0]) == (0, 0), said + other[1]
        assert [line for line in said.splitlines() if line.strip() not in other[1]] == [], other[1]
        return said

    heir = min({*ha.names} - {ha.primary()})
    assert heir in preview(f"primary={heir}")
    pods.write(*ALL, ("  storage:", "  annotations: {team: shop}\n  storage:"))
    assert "older template" in preview("restart=true")
    code, said = pods.run("plan", "--primary", heir, "--out", "plan.json")
    assert code == 0, said
    assert "older template" not in preview(f"primary={heir} --data plan=plan.json")  # a saved plan has no such restarts
    ha.deploy("--data", f"primary={heir}", "--data", "plan=plan.json")
    assert (ha.primary(), pods.uids()) == (heir, old)
    pods.write(*ALL)
    ha.deploy()
    assert pods.uids() == old


@pytest.mark.long
def test_a_drill_deletes_the_primary_by_force(ha: SentinelPods) -> None:
    primary, old = ha.primary(), ha.pods.uids()
    code, said = ha.pods.run("drill", "--data", "confirm_drill=cache")
    assert (code, "drill-served-again" in said) == (0, True), said
    assert (len(old - ha.pods.uids()), ha.primary()) == (1, primary)


@pytest.mark.long
def test_a_wrong_sidecar_restarts_no_pod_and_a_setting_is_rolled_out(ha: SentinelPods) -> None:
    ha.primary()
    old = ha.pods.uids()
    with no_write_lost(ha.client):
        ha.pods.write(*ALL, ("exporter: {", "exporter: {program: /missing, "))
        code, said = ha.pods.run("deploy")
        assert code == 5, said
        assert "/missing: not found" in said
        assert ha.pods.uids() == old
        ha.pods.write(*ALL, lines('settings: {databases: "8"}'))
        ha.deploy()
    assert not old & ha.pods.uids()
    assert {ha.at(name).config_get("databases")["databases"] for name in ha.names} == {"8"}


@pytest.mark.long
def test_an_undone_growth_that_found_no_nodes_restarts_nothing(ha: SentinelPods) -> None:
    pods = ha.pods
    members = pods.uids()
    pods.write(*ALL, lines("replicas: 4"))
    with pods.start("deploy", "--verbose") as run:
        try:
            read_until(run, "FailedScheduling")
        finally:
            run.kill()
    pods.kubectl("delete", "leases", "--all")  # instead of waiting until the lock is free

    pods.write(*ALL)
    code, preview = pods.run("plan", "--full")
    assert code == 0, preview
    assert "restart cache-server" not in preview
    ha.deploy()
    assert pods.uids() == members
    assert ha.names == ["cache-server-0", "cache-server-1", "cache-server-2"]
    assert "nothing was changed" in ha.deploy()
    with ha.at("cache") as through_haproxy:
        assert through_haproxy.set("after-the-undo", "1")


@pytest.mark.long
def test_a_removal_keeps_the_data_for_services_with_new_addresses(ha: SentinelPods) -> None:
    confirmed(ha, "removed")
    assert ha.pods.run("remove", "--data", "allow=stops-servers")[0] == 0
    assert not [name for name in ha.pods.written() if "cache" in name and not name.startswith("Pod ")]
    ha.deploy()
    assert everywhere(ha, "removed")


@pytest.mark.long
def test_the_deleted_service_of_the_primary_is_made_again(ha: SentinelPods) -> None:
    ha.pods.kubectl("delete", "service", confirmed(ha, "service"))
    ha.deploy()
    with no_write_lost(lambda: ha.at("cache")):
        assert everywhere(ha, "service")


@pytest.mark.long
def test_replicas_come_and_go_even_if_one_is_the_primary(empty: SentinelPods) -> None:
    empty.pods.write(MODE, lines("spread: none"))
    empty.deploy()
    kept = empty.pods.uids()
    for replicas, words in (
        (4, ("--data", "primary=cache-server-4")),
        (2, ()),
        (4, ("--data", "allow=discards-writes")),
    ):
        empty.pods.write(MODE, lines("spread: none", f"replicas: {replicas}"))
        with no_write_lost(empty.client):
            empty.deploy(*words)
        told = [empty.watch(name) for name in empty.names]
        found = [(one["num-slaves"], one["num-other-sentinels"], one["quorum"]) for one in told]
        assert found == [(replicas, replicas, replicas // 2 + 1)] * (replicas + 1)
        names = empty.pods.shell("cache-server-0", "sh /etc/shardwright/pod.sh look-up </dev/null; cat /etc/hosts")
        assert "cache-server-4." in names, "the Sentinel would wait for DNS until it has forgotten that pod"
    assert kept < empty.pods.uids()


@pytest.mark.long
def test_tls_with_a_new_password_and_a_new_certificate(empty: SentinelPods) -> None:
    ha, encrypted, tls = empty, (MODE, lines("tls: true", EXPORTERS)), empty.pods.directory / "tls"
    ha.pods.write(*encrypted)
    ha.deploy()
    ha.login |= {"ssl": True, "ssl_ca_certs": str(tls / "ca.crt"), "ssl_check_hostname": True}
    ha.await_release()
    assert [page["redis_up"] for _, _, page in pages(ha.pods)] == [1] * 6
    running = ha.pods.uids()
    for old in ("previous", "retired"):
        ha.pods.write(*encrypted, ("security: {password:", f"security: {{password: {{file: next}}, {old}:"))
        ha.deploy()
    assert (ha.pods.uids(), ha.login["password"]) == (running, CANARY)
    for port in (6379, 26379):
        with pytest.raises(redis.AuthenticationError):
            ha.at("cache-server-0", port).ping()
    ha.login["password"] = WORDS["next"]
    hands_over(ha)
    os.kill(ha.pods.pid(confirmed(ha, "killed")), signal.SIGKILL)
    assert everywhere(ha, "killed")
    emptied = confirmed(ha, "emptied")
    ha.pods.shell(emptied, "rm -r /data/6379 /data/run/6379")
    os.kill(ha.pods.pid(emptied), signal.SIGKILL)
    assert (ha.primary() != emptied, everywhere(ha, "emptied")) == (True, True)
    ha.await_release()
    (tls / "pods.pem").unlink()
    ha.deploy()
    places = [(port, name) for name in ha.names for port in (6379, 26379)]
    served = {served_certificate(port, tls / "ca.crt", ha.addresses[name], name + ha.domain) for port, name in places}
    assert served == {openssl("x509", text=(tls / "pods.pem").read_text())}


@pytest.mark.long
def test_sidecars_and_a_disabled_config_need_only_a_secret_with_the_name_of_the_cluster(empty: SentinelPods) -> None:
    ha = empty
    ha.pods.put_secret("cache", first=CANARY, second=WORDS["next"])
    fields = (MODE, lines(EXPORTERS.splitlines()[1], PROXIES, "settings: {rename-command: CONFIG ''}"))
    ha.pods.write(*fields, ("{env: SHARDWRIGHT_PASSWORD}", "{secret: cache/first}"))
    ha.deploy()
    ha.login["username"] = "shardwright:member:operator"  # the wait needs CONFIG
    ha.await_release()
    del ha.login["username"]
    running = ha.pods.uids()
    ha.pods.write(*fields, ("{env: SHARDWRIGHT_PASSWORD}", "{secret: cache/second}, retired: {secret: cache/first}"))
    ha.deploy()
    ha.login["password"] = WORDS["next"]
    assert ha.pods.uids() == running
    assert "nothing was changed" in ha.deploy()
    assert [page["redis_up"] for _, _, page in pages(ha.pods)] == [1] * 6
    with pytest.raises(redis.exceptions.NoPermissionError):
        ha.at("cache").config_get("hz")
    with no_write_lost(lambda: ha.at("cache")):
        hands_over(ha)
    assert {*json.loads(ha.pods.kubectl("get", "secret", "cache", "-ojsonpath={.data}"))} == {"first", "second"}


@pytest.mark.long
def test_haproxy_passes_tls_through_and_follows_a_handover(empty: SentinelPods) -> None:
    ha = empty
    ha.pods.write(MODE, lines("tls: true", EXPORTERS.splitlines()[0], PROXIES))
    ha.deploy()
    ha.login |= {"ssl": True, "ssl_ca_certs": str(ha.pods.directory / "tls/ca.crt"), "ssl_check_hostname": True}
    ha.await_release()
    assert f"haproxy: rediss://cache{ha.domain}:6379" in ha.pods.run("connect")[1]
    with no_write_lost(lambda: ha.at("cache")):
        hands_over(ha)


@pytest.mark.long
def test_one_deploy_brings_the_first_password_while_clients_write_through_haproxy(empty: SentinelPods) -> None:
    ha = empty
    ha.pods.write(MODE, lines(PROXIES), ("password: {env: SHARDWRIGHT_PASSWORD}", "open: true"))
    ha.deploy()
    ha.login |= {"username": "default"}
    ha.await_release()
    ha.pods.write(MODE, lines(PROXIES))
    with no_write_lost(lambda: ha.at("cache")):
        assert "restart-needed" not in ha.deploy()
    for name in ha.names:
        assert not logs_in(ha.addresses[name], 6379, None)
        assert not logs_in(ha.addresses[name], 26379, None)
    pods = ha.pods.uids()
    ha.deploy()
    assert ha.pods.uids() == pods


@pytest.mark.long
def test_sentinels_have_the_port_of_their_installation(empty: SentinelPods) -> None:
    ha, ha.sentinel_port = empty, 5000
    on_5000 = (*ALL, ("sentinel: {", "sentinel: {port: 5000, "))
    ha.pods.write(*on_5000)
    ha.deploy()
    ha.await_release()
    with no_write_lost(ha.client), no_write_lost(lambda: ha.at("cache")):
        hands_over(ha)

    before = ha.pods.written()
    ha.pods.write(*ALL)
    code, said = ha.pods.run("deploy")
    assert code == 4, said
    assert "[pod-port-changed] the Sentinels have port 5000" in said
    assert ha.pods.written() == before


@pytest.mark.long
def test_redis_7_hands_over_with_a_pause_and_becomes_valkey(empty: SentinelPods) -> None:
    name = import_redis_7(empty.pods)
    empty.pods.write(MODE, lines(EXPORTERS), (empty.pods.image, name), ("engine: valkey", "engine: redis"))
    empty.deploy()
    hands_over(empty)
    empty.pods.write(MODE, lines(EXPORTERS.splitlines()[0]))
    with no_write_lost(empty.client):
        empty.deploy("--data", "allow=switches-to-valkey")
    assert {empty.at(name, port).info()["server_name"] for name in empty.names for port in (6379, 26379)} == {"valkey"}
    assert "Secret cache-sidecars" not in empty.pods.written()


@pytest.mark.long
def test_a_backup_brings_the_data_back_to_new_volumes(empty: SentinelPods) -> None:
    empty.pods.write(MODE)
    empty.deploy()
    confirmed(empty, "saved")
    code, said = empty.pods.run("backup", "--to", "sets")
    assert code == 0, said
    assert empty.pods.run("remove", "--data", "delete_data=cache")[0] == 0
    wait_for(lambda: not empty.pods.kubectl("get", "pvc", "--output=name"), limit=150)
    empty.deploy("--data", "from_backup=sets")
    assert everywhere(empty, "saved")


@pytest.mark.long
def test_each_node_of_a_cluster_has_an_exporter(empty: SentinelPods) -> None:
    empty.pods.write(lines(EXPORTERS, "replicas: 0"))
    empty.deploy()
    found = {named["shard"]: page["redis_cluster_slots_ok"] for _, named, page in pages(empty.pods)}
    assert found == {f"shard-{n}": 16384 for n in (1, 2, 3)}


@pytest.mark.long
def test_sentinels_answer_as_redis_and_offer_a_new_replica_only_with_its_copy(empty: SentinelPods) -> None:
    empty.pods.write(MODE, lines("spread: none"))
    empty.deploy()
    empty.client().set("kept", "1")
    as_redis = "settings: {extended-redis-compatibility: yes}"
    empty.pods.write(MODE, lines("spread: none", as_redis))
    empty.deploy()
    assert ["redis_mode" in empty.at(name, 26379).info("server") for name in empty.names] == [True] * 3
    assert "nothing was changed" in empty.deploy()

    primary, sentinels = empty.at(empty.primary()), [empty.at(name, 26379) for name in empty.names]
    places = [(name + empty.domain, 26379) for name in empty.names]
    application = Sentinel(places, sentinel_kwargs=empty.login, **empty.login)
    primary.config_set("repl-diskless-sync-delay", 3600)
    empty.pods.write(MODE, lines("spread: none", as_redis, "replicas: 4"))
    with ThreadPoolExecutor(1) as pool:
        growing = pool.submit(empty.deploy)
        try:
            wait_for(lambda: growing.done() or primary.info("replication")["connected_slaves"] == 4, limit=300)
            empty.find_services()
            for new in ("cache-server-3", "cache-server-4"):
                assert read_during_first_sync(empty.at(new), sentinels, application, "kept") == {"1"}
        finally:
            primary.config_set("repl-diskless-sync-delay", 0)
        growing.result()
    assert len(application.discover_slaves("cache")) == 4


@pytest.mark.long
def test_open_sentinels_and_a_share_of_memory_come_and_go(empty: SentinelPods) -> None:
    def are_open() -> set[bool]:
        return {logs_in(name + empty.domain, 26379, None) for name in empty.names}

    plain = (MODE, ("  storage:", "  resources: {limits: {memory: 200Mi}}\n  storage:"))
    empty.pods.write(*plain)
    empty.deploy()
    empty.client().set("kept", "1")
    empty.pods.write(*plain, ("sentinel: {", "sentinel: {open: true, "), lines("settings: {maxmemory: 80%}"))
    empty.deploy("--allow", "disconnects-clients")
    assert are_open() == {True}
    assert {empty.at(name).info()["maxmemory"] for name in empty.names} == {160 << 20}
    assert "nothing was changed" in empty.deploy()

    empty.pods.write(*plain)
    empty.deploy("--allow", "disconnects-clients")
    assert are_open() == {False}
    assert {empty.at(name).info()["maxmemory"] for name in empty.names} == {0}
    assert everywhere(empty, "kept")
