"""`shardwright deploy` on a real Kubernetes, with the rights of docs/kubernetes-role.yaml and no more.

All tests share one cluster, because a new one for each would take most of the time. If a test leaves it broken, the
fixture `pods` deploys it again. So each test can also run alone. Other clients check the results.
"""

from __future__ import annotations

import hashlib
import json
import os
import shlex
import signal
import subprocess
import time
from base64 import b64encode
from collections.abc import Iterator
from pathlib import Path

import pytest
import redis
from tests.kit.hints.advice import advised
from tests.kit.kubernetes import KubernetesCluster
from tests.kit.lab.common import LabError
from tests.kit.pods.deployment import Pods, import_engine, lost_writes, pods_of, read_until, start_by_hand
from tests.kit.pods.reconciling import is_healed, lose_two_primaries, members
from tests.kit.projects.certificates import Authority, openssl, served_certificate
from tests.kit.projects.environments import CANARY, SHARDWRIGHT
from tests.kit.traffic.writer import writing
from tests.kit.waiting import wait_for

USERS = """\
users:
  admin: {role: operator, password: {file: admin.secret}}
  replica: {role: replication, password: {file: replica.secret}}
  shop: {role: app, password: {secret: users/shop}, keys: ["k:*"]}
"""
WORDS = {name: f"can4ry-of-{name}-and-long-enough" for name in ("admin", "replica", "shop")}
AS_USERS = ["OK", "NOPERM", "NOPERM", "cluster_state:ok"]
"""What `answers` gives of the named users."""
DATA = {f"data:{n}": str(n) for n in range(1000)}
pytestmark = [pytest.mark.kubernetes, pytest.mark.timeout(900)]


@pytest.fixture(scope="module")
def environment(kubernetes: KubernetesCluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Pods]:
    if kubernetes.lab is None:
        pytest.skip("the image can't be given to the nodes of a cluster that somebody else runs")
    directory = tmp_path_factory.mktemp("pods")
    with pods_of(kubernetes.lab, directory, import_engine(kubernetes.lab, directory)) as made:
        yield made


@pytest.fixture
def pods(environment: Pods) -> Pods:
    """The environment, with a cluster that serves all slots."""
    if not environment.whole():
        code, said = environment.run("deploy", "--data", "allow=takes-over-fields")
        if code:
            reason = next((line for line in said.splitlines() if line.startswith(("ERROR", "error"))), said)
            pytest.fail(f"there is no cluster to test; the first failure says why: {reason}", pytrace=False)
    return environment


@pytest.mark.long
def test_an_image_that_no_node_has_and_a_quota_are_named_and_once_corrected_forgotten(environment: Pods) -> None:
    """The volumes are on the disks of the nodes: the next test sees whether those of a shard are apart."""
    environment.kubectl("create", "quota", "small", "--hard=pods=3")
    environment.write((environment.image, "local/valkey:0"))
    code, said = environment.run("deploy")
    assert (code, "[pods-not-running]" in said, "ErrImageNeverPull" in said) == (5, True, True), said
    assert "exceeded quota: small" in said
    environment.kubectl("delete", "quota", "small")
    environment.write()


@pytest.mark.covers("`deploy`, killed and run again")
def test_a_deploy_that_is_killed_is_finished_by_the_next(environment: Pods) -> None:
    process = environment.start("deploy")
    read_until(process, "introduce")
    process.send_signal(signal.SIGKILL)
    process.communicate()
    code, said = environment.run("deploy")
    assert code == 0, said
    assert (environment.whole(), len(environment.endpoints()), "service-unproved" in said) == (True, 6, False), said
    placed = json.loads(environment.kubectl("get", "pods", "--output=json"))["items"]
    nodes = {(p["metadata"]["labels"]["shardwright/shard"], p["spec"]["nodeName"]) for p in placed}
    assert (len(placed), len(nodes)) == (6, 6), "members of a shard share a node"


def test_a_second_deploy_writes_nothing(pods: Pods) -> None:
    before = pods.written()
    code, said = pods.run("deploy")
    assert (code, "nothing was changed" in said) == (0, True), said
    assert pods.written() == before


def test_probes_leave_no_zombies(pods: Pods) -> None:
    count = "sleep 2; grep -ls '^PPid:.1$' /proc/[0-9]*/status | wc -l\n"
    probes = "sh /etc/shardwright/pod.sh ready </dev/null || exit\n" * 3
    before, after = map(int, pods.shell("cache-shard-1-0", count + probes + count).split())
    assert after <= before


@pytest.mark.long
def test_clients_do_not_reach_a_pod_that_lost_its_volume_until_it_has_joined(pods: Pods) -> None:
    replica = next(n for n, client in enumerate(pods.clients()) if client.role()[0] == b"slave")
    name = f"cache-shard-1-{replica}"
    pods.lose_volume(name)
    assert name not in pods.endpoints()
    for _ in range(30):
        with redis.Redis(pods.service(), password=CANARY) as client:
            assert client.execute_command("CLUSTER INFO")["cluster_slots_assigned"] == "16384"
    code, said = pods.run("status", "--json")
    message = " ".join(one["message"] for one in json.loads(said)["findings"] if one["code"] == "pod-not-ready")
    assert (code, name in message, "no slots and no primary" in message) == (1, True, True), said
    code, said = pods.types(advised("pod-not-ready", pods.run("verify")[1], "shardwright"))
    assert (code, len(pods.endpoints())) == (0, 6), said


def fill(pods: Pods) -> None:
    """Write `DATA`, and wait until each replica has its part."""
    with redis.RedisCluster(host=pods.address(), password=CANARY) as client:
        client.mset_nonatomic(DATA)
        for primary in client.get_primaries():
            wait_for(lambda primary=primary: client.execute_command("WAIT", 1, 1000, target_nodes=primary) == 1)


@pytest.mark.long
def test_a_deploy_promotes_the_replicas_of_two_primaries_that_lost_their_volumes_at_once(pods: Pods) -> None:
    fill(pods)
    lose_two_primaries(pods)
    code, said = pods.run("deploy")
    assert (code, "promote a replica" in said) == (0, True), said
    assert (lost_writes(pods.address(), DATA), is_healed(members(pods))) == (0, True), said


@pytest.mark.long
def test_a_primary_without_data_files_lets_its_replica_take_over_when_all_servers_start_again(pods: Pods) -> None:
    """It still has nodes.conf, by which it owns its slots."""
    fill(pods)
    for client in pods.clients():
        client.save()
    found = members(pods)
    emptied = min(name for name, one in found.items() if one["role"] == "master")
    pods.shell(emptied, "rm /data/6379/dump.rdb")
    for pid in [pods.pid(name) for name in found]:
        os.kill(pid, signal.SIGKILL)

    def in_step() -> bool:
        now = members(pods)
        return sum(one.get("master_link_status") == "up" for one in now.values()) == 3 and pods.whole()

    wait_for(in_step, "three replicas in step", limit=200)
    assert (lost_writes(pods.address(), DATA), members(pods)[emptied]["role"]) == (0, "slave")
    client = pods.clients()[[*found].index(emptied)]
    wait_for(lambda: pods.is_released(emptied, client), "its release")
    code, said = pods.run("deploy")  # spreads the primaries again
    assert code == 0, said


@pytest.mark.long
def test_a_service_that_leads_nowhere_is_not_proved(pods: Pods) -> None:
    def patch(path: str, value: str) -> None:
        change = json.dumps([{"op": "replace", "path": f"/spec/{path}", "value": value}])
        pods.kubectl("patch", "service", "cache", "--type=json", f"--patch={change}")

    def found(words: str) -> bool:
        code, said = pods.run("status")
        return code == 1 and words in " ".join(said.split())

    patch("ports/0/targetPort", "bus")
    try:
        wait_for(lambda: found("Service cache leads to no server on port 6379"))
        code, said = pods.types(advised("service-unreachable", pods.run("status")[1], "shardwright"))
        assert (code, "Service cache" in said) == (1, True), said
        pods.write(("  storage:", "  access: direct\n  storage:"))
        assert found("Service cache leads to no server on port 6379")
    finally:
        patch("ports/0/targetPort", "client")
        code, said = pods.run("verify")
        pods.write()
    assert (code, "service-un" in said) == (0, False), said


@pytest.mark.covers("`render`")
def test_rendered_manifests_are_accepted_by_the_api_server(pods: Pods) -> None:
    code, said = pods.run("render", "--out", str(pods.directory / "manifests"))
    assert code == 0, said
    told = pods.kubectl("apply", "--dry-run=server", "--validate=strict", "-f", str(pods.directory / "manifests"))
    assert told.count("(server dry run)") == len(told.splitlines()) > 10, told


@pytest.mark.long
def test_what_kubectl_changed_is_found_and_taken_back_only_with_consent(pods: Pods) -> None:
    pods.kubectl("scale", "statefulset", "cache-shard-1", "--replicas=3")
    code, said = pods.run("drift")
    assert (code, "StatefulSet cache-shard-1" in said and "spec.replicas" in said) == (1, True), said
    code, said = pods.run("deploy")
    assert (code, "[takes-over-fields]" in said, "kubectl" in said) == (4, True, True), said
    code, said = pods.run("deploy", "--data", "allow=takes-over-fields")
    assert code == 0, said
    assert pods.kubectl("get", "statefulset", "cache-shard-1", "--output=jsonpath={.spec.replicas}") == "2"


@pytest.mark.long
def test_the_guard_of_a_later_version_stays_until_the_user_goes_back(pods: Pods) -> None:
    def guard():
        return json.loads(pods.kubectl("get", "configmap", "cache", "--output=json"))["data"]["guard.sh"]

    def deploy_over(text):
        patch = pods.directory / "patch.json"
        patch.write_text(json.dumps({"data": {"guard.sh": text}}))
        pods.kubectl("patch", "configmap", "cache", f"--patch-file={patch}")
        return pods.run("deploy", "--data", "allow=takes-over-fields")

    ours = guard()
    newer = ours.replace("# version: ", "# version: 1") + "# new code\n"
    for text, exit_code in ((newer, 0), (newer.replace("\nbus_offset=", "\nbus_offset=+"), 4)):
        code, said = deploy_over(text)
        assert code == exit_code, said
        assert "guard-newer" in said
        assert guard() == text
    code, said = deploy_over(newer.replace("# version: ", "# was: "))
    assert code == 0, said
    assert guard() == ours


def test_pods_that_are_all_deleted_serve_again_without_us(pods: Pods) -> None:
    with redis.RedisCluster(host=pods.address(), password=CANARY) as client:
        for n in range(100):
            client.set(f"key{n}", n)
        addresses = set(pods.kubectl("get", "pods", "--output=jsonpath={.items[*].status.podIP}").split())
        pods.kubectl("delete", "pods", "--selector=shardwright/shard")
        wait_for(pods.whole)
        assert not addresses & set(pods.kubectl("get", "pods", "--output=jsonpath={.items[*].status.podIP}").split())
    with redis.RedisCluster(host=pods.address(), password=CANARY) as client:
        assert [client.get(f"key{n}") for n in range(100)] == [str(n).encode() for n in range(100)]


def test_a_killed_primary_loses_no_confirmed_write(pods: Pods) -> None:
    """Its disk has a snapshot from before; the container is started again at once, and must not lead."""
    with redis.RedisCluster(host=pods.address(), password=CANARY) as client:
        key = next(f"kept{n}" for n in range(100_000) if client.keyslot(f"kept{n}") == 0)
        client.set(key, "1")
        primary = client.nodes_manager.get_node_from_slot(0)
        # The last test replaced all pods. A replica that dialled an old one tries again only after `repl-timeout`.
        wait_for(lambda: client.execute_command("WAIT", 1, 1000, target_nodes=primary) == 1, limit=120)
        services = json.loads(pods.kubectl("get", "services", "--output=json"))["items"]
        (name,) = (s["metadata"]["name"] for s in services if s["spec"]["clusterIP"] == primary.host)
    os.kill(pods.pid(name), signal.SIGKILL)
    restarts = "--output=jsonpath={.status.containerStatuses[0].restartCount}"
    wait_for(lambda: "1" in pods.kubectl("get", "pod", name, restarts))
    wait_for(pods.whole)
    with redis.RedisCluster(host=pods.address(), password=CANARY) as client:
        assert client.get(key) == b"1"

    before, after = (pods.kubectl("logs", name, f"--previous={old}").splitlines() for old in ("true", "false"))
    ended = pods.kubectl("get", "pod", name, "--output=jsonpath={..lastState.terminated.exitCode}")
    code, output = pods.run("logs", name, "--json", "-n", "all")
    assert code == 0, output
    messages = [json.loads(line)["message"] for line in output.splitlines()]
    assert f"exit code {ended} " in messages.pop(len(before))
    assert [message[-5:] for message in messages[: len(before + after)]] == [line[-5:] for line in before + after]


def test_a_setting_that_is_read_at_the_start_is_rolled_out_under_a_writer(pods: Pods) -> None:
    old = {p["metadata"]["uid"] for p in json.loads(pods.kubectl("get", "pods", "--output=json"))["items"]}
    pods.write(("settings: {", 'settings: {databases: "8", '))
    with writing(6379, CANARY, pods.address()) as told:
        code, said = pods.run("deploy")
    assert code == 0, said
    assert (told.failed, told.misread) == ([], [])
    assert len(told.acknowledged) > 100
    assert not old & {p["metadata"]["uid"] for p in json.loads(pods.kubectl("get", "pods", "--output=json"))["items"]}
    assert {client.config_get("databases")["databases"] for client in pods.clients()} == {"8"}


def test_a_setting_that_would_harm_data_or_clients_is_refused_before_it_is_written(pods: Pods) -> None:
    before = pods.written()
    pods.write(("settings: {", "settings: {maxmemory: 1mb, maxmemory-policy: allkeys-lru, "))
    code, said = pods.run("deploy")
    pods.write()
    assert (code, "[hazard-not-allowed]" in said, "maxmemory 1mb" in said) == (4, True, True), said
    assert pods.written() == before


@pytest.mark.long
def test_a_drill_deletes_a_primary_by_force_and_proves_the_cluster_again(pods: Pods) -> None:
    old = pods.uids()
    code, said = pods.run("drill", "--data", "confirm_drill=cache")
    assert (code, "drill-served-again" in said) == (0, True), said
    assert (len(old - pods.uids()), pods.whole()) == (1, True)


@pytest.mark.long
def test_a_service_that_was_deleted_is_made_again_and_its_pod_is_reached(pods: Pods) -> None:
    """It has another address then, which the server has to announce. All servers restart in the same deploy: they still have
    the setting of an earlier test."""
    pods.kubectl("delete", "service", "cache-shard-2-1")
    code, said = pods.run("deploy")
    assert code == 0, said
    assert pods.whole()
    assert {client.config_get("databases")["databases"] for client in pods.clients()} == {"16"}
    address = pods.kubectl("get", "service", "cache-shard-2-1", "--output=jsonpath={.spec.clusterIP}")
    assert all(f"{address}:6379" in client.execute_command("CLUSTER NODES") for client in pods.clients())


@pytest.mark.long
def test_volumes_grow_while_their_pods_run(pods: Pods) -> None:
    before, running = pods.written(), pods.uids()
    pods.write(("size: 1Gi", "size: 2Gi"))
    code, said = pods.run("deploy")
    assert (code, "[volume-not-resized]" in said, "only dynamically" in said) == (4, True, True), said
    assert pods.written() == before
    pods.lab.kubectl("patch", "storageclass", "local", '--patch={"allowVolumeExpansion": true}')
    code, said = pods.run("deploy")
    pods.lab.kubectl("patch", "storageclass", "local", '--patch={"allowVolumeExpansion": false}')
    # Nothing in the lab enlarges volumes.
    assert (code, "volume-growing" in said, "has 1Gi, and 2Gi is wanted" in said) == (0, True, True), said
    path = "--output=jsonpath={.items[*].spec.resources.requests.storage}"
    assert set(pods.kubectl("get", "persistentvolumeclaims", path).split()) == {"2Gi"}
    assert pods.uids() == running


@pytest.mark.long
def test_pods_are_neither_stopped_nor_removed_while_keys_are_hidden(pods: Pods) -> None:
    with redis.RedisCluster(host=pods.address(), password=CANARY) as client:
        slot, owner = client.keyslot("hidden"), client.get_node_from_key("hidden")
        other = next(node for node in client.get_primaries() if node.name != owner.name)
        holder = redis.Redis(other.host, other.port, password=CANARY, single_connection_client=True)
        holder.execute_command("CLUSTER SETSLOT", slot, "IMPORTING", client.cluster_myid(owner))
        holder.execute_command("ASKING")
        holder.set("hidden", "v")
        holder.execute_command("CLUSTER SETSLOT", slot, "STABLE")
    for verb in ("stop", "remove"):
        code, said = pods.run(verb, "--allow=stops-servers")
        assert (code, "has 1 key that no client can reach" in said, pods.whole()) == (4, True, True), said
    holder.execute_command(*advised("restart-deletes-keys", said, "CLUSTER").split())
    code, said = pods.run("deploy")
    assert code == 0, said
    assert lost_writes(pods.address(), {"hidden": "v"}) == 0


@pytest.mark.covers("`remove`")
def test_a_removal_keeps_the_volumes_and_a_later_deploy_finds_the_data(pods: Pods) -> None:
    """All Services are new then, so no server knows the address of another. The API server restarts meanwhile."""
    with redis.RedisCluster(host=pods.address(), password=CANARY) as client:
        for n in range(100):
            client.set(f"left{n}", n)
    code, said = pods.run("remove")
    assert (code, "stops-servers" in said, pods.whole()) == (4, True, True), said
    code, said = pods.run("remove", "--data", "allow=stops-servers")
    assert code == 0, said
    assert not [name for name in pods.written() if "cache" in name and not name.startswith("Pod ")]
    assert len(pods.kubectl("get", "persistentvolumeclaims", "--output=name").split()) >= 6

    process = pods.start("deploy", "--verbose")
    read_until(process, "pods: ")
    pods.lab.restart_api()
    said = process.communicate(timeout=200)[0]
    assert process.returncode == 0, said
    with redis.RedisCluster(host=pods.address(), password=CANARY) as client:
        assert [client.get(f"left{n}") for n in range(100)] == [str(n).encode() for n in range(100)]


@pytest.mark.long
@pytest.mark.parametrize("delay", [1, 2])
def test_a_deploy_that_meets_the_ending_pods_of_a_removal_needs_no_consent(pods: Pods, delay: float) -> None:
    """Containers may end just while the deploy reads their volumes. The test before this one has no delay."""
    keys = {f"ending{n}": str(delay) for n in range(100)}
    with redis.RedisCluster(host=pods.address(), password=CANARY) as client:
        client.mset_nonatomic(keys)
    code, said = pods.run("remove", "--data", "allow=stops-servers")
    assert code == 0, said
    time.sleep(delay)
    code, said = pods.run("deploy")
    assert code == 0, said
    assert lost_writes(pods.address(), keys) == 0


@pytest.mark.long
def test_users_replace_the_one_password_and_outlive_a_restart(pods: Pods) -> None:
    """All servers end right after the deploy, before the kubelet would look at the changed Secret by itself."""
    for name, word in WORDS.items():
        (pods.directory / f"{name}.secret").touch(0o600)
        (pods.directory / f"{name}.secret").write_text(word)
    old = pods.uids()
    path = "--output=jsonpath={.items[0].spec.resources.requests.storage}"
    grown = ("size: 1Gi", f"size: {pods.kubectl('get', 'persistentvolumeclaims', path)}")
    pods.write(grown, ("security:", f"{USERS}security:"))
    code, said = pods.run("deploy")
    assert (code, "[password-secret]" in said) == (2, True), said
    pods.kubectl("create", "secret", "generic", "users", f"--from-file=shop={pods.directory}/shop.secret")
    with writing(6379, CANARY, pods.address()) as told:
        code, said = pods.run("deploy")
    assert (code, told.failed, told.misread, "can4ry-" in said) == (0, [], [], False), said
    names = pods.kubectl("get", "pods", "--output=jsonpath={.items[*].metadata.name}").split()
    assert [answers(pods, name) for name in names] == [[*AS_USERS, "PONG"]] * 6

    pods.write(grown, ("security:", f"{USERS}  default: {{role: none}}\nsecurity:"))
    code, said = pods.run("deploy", "--allow", "disconnects-clients")  # earlier tests may have left connections
    assert (code, pods.uids() == old, "can4ry-" in said) == (0, True, False), said
    for name in names:
        os.kill(pods.pid(name), signal.SIGTERM)
    restarts = "--output=jsonpath={.items[*].status.containerStatuses[0].restartCount}"
    wait_for(lambda: "0" not in pods.kubectl("get", "pods", restarts).split())
    wait_for(lambda: all(answers(pods, name) == [*AS_USERS, "NOAUTH"] for name in names))
    pods.await_ready()
    before = pods.written()
    code, said = pods.run("deploy")  # if a replica took over meanwhile, this may spread the primaries again
    assert (code, "the users" in said) == (0, False), said
    code, said = pods.run("deploy")
    assert (code, "nothing was changed" in said) == (0, True), said
    assert pods.written() == before
    public = json.dumps([one for name, one in before.items() if not name.startswith("Secret ")])
    assert not [word for word in (*WORDS.values(), CANARY) if hashlib.sha256(word.encode()).hexdigest() in public]


def answers(pods: Pods, pod: str) -> list[str]:
    """What the engine's own client is told in a pod: the first word of each answer; nothing while the server is away."""
    asked = (
        ("shop", "SET k:1 v"),
        ("shop", "SET other v"),
        ("shop", "CONFIG GET save"),
        ("admin", "CLUSTER INFO"),
        ("default", "PING"),
    )
    lines = [
        f"VALKEYCLI_AUTH={shlex.quote({'default': CANARY, **WORDS}[user])} valkey-cli -c --user {user} {command} | head -n 1"
        for user, command in asked
    ]
    try:
        return [line.split()[0] for line in pods.shell(pod, "\n".join(lines)).splitlines() if line]
    except LabError:
        return []


@pytest.mark.long
def test_pods_take_tls_from_a_secret_and_load_a_renewed_one(pods: Pods) -> None:
    """The Secret has the fields that cert-manager writes. Servers keep running when it changes."""
    path = "--output=jsonpath={.items[0].spec.resources.requests.storage}"
    grown = ("size: 1Gi", f"size: {pods.kubectl('get', 'persistentvolumeclaims', path)}")
    tls = ("security:", "tls: {secret: mine}\nsecurity:")
    ca = Authority(pods.directory)
    old = renew(pods, ca)
    pods.write(grown, tls)
    code, said = pods.run("deploy")
    assert (code, "[tls-changed]" in said) == (4, True), said
    pods.write(grown)
    assert pods.run("remove", "--data", "allow=stops-servers")[0] == 0
    pods.write(grown, tls)
    code, said = pods.run("deploy")
    assert (code, "16,384 of 16,384 slots served" in said) == (0, True), said
    assert served(pods, ca) == {old}
    assert "rediss://cache-shard-1-0.pods.svc:6379\n" in pods.run("connect")[1]
    client = "valkey-cli -c -h cache.pods.svc --tls --cacert /etc/shardwright-tls/ca.crt"
    script = f"export VALKEYCLI_AUTH={shlex.quote(CANARY)}\nfor n in 1 2 3 4 5 6; do {client} SET k$n v; done"
    assert pods.shell("cache-shard-1-0", script).split() == ["OK"] * 6

    running, new = pods.uids(), renew(pods, ca)
    pods.kubectl("annotate", "pods", "--all", "renewed=yes")  # the kubelet looks at the Secret at once
    code, said = pods.run("deploy")
    assert (code, "load the certificates: done" in said) == (0, True), said
    assert served(pods, ca) == {new}
    assert pods.uids() == running
    assert pods.run("drift")[0] == 0


def renew(pods: Pods, ca: Authority) -> str:
    """Put a new certificate into the Secret. Returns it."""
    cert, key = ca.leaf("pods", f"*.{pods.space}.svc")
    files = {"tls.crt": cert, "tls.key": key, "ca.crt": ca.cert}
    data = {name: b64encode(file.read_bytes()).decode() for name, file in files.items()}
    secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "mine"}, "data": data}
    (pods.directory / "secret.json").write_text(json.dumps(secret))
    pods.kubectl("apply", "--filename", str(pods.directory / "secret.json"))
    return openssl("x509", text=cert.read_text())


def served(pods: Pods, ca: Authority) -> set[str]:
    """The certificates that the servers present, each for the name of its Service."""
    found = json.loads(pods.kubectl("get", "services", "--selector=shardwright/shard", "--output=json"))["items"]
    names = {s["metadata"]["name"]: s["spec"]["clusterIP"] for s in found}
    return {served_certificate(6379, ca.cert, at, f"{name}.{pods.space}.svc") for name, at in names.items()}


@pytest.mark.long
def test_each_pod_gets_its_own_directory_of_an_nfs_server(environment: Pods, kubernetes: KubernetesCluster) -> None:
    """No server is there, so the kubelet's words must reach the user."""
    environment.write(
        ("name: cache", "name: static"),
        ("deployer.kubeconfig", str(kubernetes.kubeconfig)),
        ("{size: 1Gi}", "{size: 1Gi, nfs: {server: 127.0.0.1, path: /export}}"),
    )
    process = environment.start("deploy", "--verbose")
    assert process.stdout is not None
    try:
        assert any("FailedMount" in line and "127.0.0.1:/export/static-shard-" in line for line in process.stdout)
    finally:
        process.kill()
        process.communicate()
    volumes = json.loads(environment.lab.kubectl("get", "persistentvolumes", "--output=json"))["items"]
    found = {v["spec"]["nfs"]["path"]: v["spec"]["claimRef"]["name"] for v in volumes if "nfs" in v["spec"]}
    names = [f"static-shard-{shard}-{pod}" for shard in (1, 2, 3) for pod in (0, 1)]
    assert found == {f"/export/{name}": f"data-{name}" for name in names}
    path = "--output=jsonpath={.items[?(@.spec.storageClassName=='')].status.phase}"
    assert environment.kubectl("get", "persistentvolumeclaims", path).split() == ["Bound"] * 6


@pytest.mark.long
def test_a_cluster_made_by_hand_moves_to_new_pods_while_clients_write(environment: Pods, tmp_path: Path) -> None:
    """Its own pods redirect clients that know only them."""
    home = tmp_path / "taken"
    home.mkdir()
    with pods_of(environment.lab, home, environment.image, "hand") as hand:
        made, _ = start_by_hand(hand).communicate(timeout=120)
        assert "All 16384 slots covered" in made, made
        path = "--output=jsonpath={.items[*].status.podIP}"
        old = hand.kubectl("get", "pods", "--selector=app=redis", path).split()
        # `--cluster create` ends before all servers take writes.
        wait_for(lambda: all(redis.Redis(host=at).cluster("INFO")["cluster_state"] == "ok" for at in old))
        env = {**os.environ, "KUBECONFIG": str(home / "deployer.kubeconfig")}
        adopt = ["adopt", "app=redis", "--namespace=hand", "--name=taken", f"--directory={tmp_path}", "--force"]
        deploy = ["deploy", str(home), "--data", "allow=moves-most-slots"]
        with writing(6379, None, old[0]) as told:
            for words in (adopt, deploy):
                done = subprocess.run(
                    [SHARDWRIGHT, *words], cwd=home, env=env, capture_output=True, text=True, timeout=200
                )
                assert done.returncode == 0, done.stdout + done.stderr
        assert (told.failed, told.misread, len(told.acknowledged) > 100) == ([], [], True)
        assert [redis.Redis(host=address).dbsize() for address in old] == [0] * 6
        with redis.RedisCluster(host=old[0], decode_responses=True) as client:
            some = dict([*told.acknowledged.items()][::20])
            assert {key: client.get(key) for key in some} == some
