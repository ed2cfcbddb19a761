"""`shardwright reconcile` on a real Kubernetes, with the rights of docs/kubernetes-role.yaml. Nobody runs a deploy."""

import re
import time
from base64 import b64decode
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta

import pytest
import redis
from tests.kit.pods.deployment import import_engine, lost_writes, pods_of
from tests.kit.pods.reconciling import (
    has_true_labels,
    is_healed,
    lose_two_primaries,
    lose_volume,
    members,
    new_clients,
    reconciler_of,
)
from tests.kit.pods.sentinel_pods import MODE
from tests.kit.projects.certificates import served_certificate
from tests.kit.projects.environments import CANARY, NEXT
from tests.kit.traffic.writer import writing

from shardwright.server.certificates import PERIOD, new_ca

pytestmark = [pytest.mark.kubernetes, pytest.mark.timeout(600)]
DATA = {f"key:{n}": str(n) for n in range(1000)}
OLD = "an older word that is long enough"
SMALL = ("engine: valkey", "engine: valkey\nreplicas: 0")
TLS = ("engine: valkey", "engine: valkey\ntls: true")


@contextmanager
def environment(kubernetes, directory, space):
    if kubernetes.lab is None:
        pytest.skip("the image can't be given to the nodes of a cluster that somebody else runs")
    image = import_engine(kubernetes.lab, directory)
    with pods_of(kubernetes.lab, directory, image, space) as pods, reconciler_of(pods) as made:
        yield made


@pytest.fixture
def fresh(kubernetes, tmp_path):
    with environment(kubernetes, tmp_path, f"reconcile-{time.time_ns() % 10**8}") as made:
        yield made


def fill(pods):
    with redis.RedisCluster(host=pods.address(), password=CANARY) as client:
        client.mset_nonatomic(DATA)


def with_role(pods, role):
    return min(name for name, one in members(pods).items() if one.get("role") == role)


def until_healed(reconciler, shards=3):
    def healed():
        found = members(reconciler.pods)
        return is_healed(found, shards) and has_true_labels(found)

    reconciler.until(healed, "replicas in step, primaries spread, and their labels")


class TestOneCluster:
    @pytest.fixture(scope="class")
    @classmethod
    def reconciler(cls, kubernetes, tmp_path_factory):
        with environment(kubernetes, tmp_path_factory.mktemp("reconcile"), "reconcile") as made:
            made.start()
            made.until_ready()
            assert made.pods.whole()
            fill(made.pods)
            yield made

    def test_it_reports_its_proof(self, reconciler):
        status = reconciler.until_phase("Proved")
        assert status["message"] == "3 shards, 6 nodes, all 16,384 slots served"
        reconciler.until(lambda: re.search(r"Normal +Proved", reconciler.events()), "its Event")
        assert reconciler.get("/healthz")[0] == 200
        assert "shardwright_reconcile_proved 1\n" in reconciler.get("/metrics")[1]
        until_healed(reconciler)

    @pytest.mark.long
    def test_a_hazard_needs_a_consent_that_ends_with_its_deploy(self, reconciler):
        pods = reconciler.pods

        def edit_by_hand():
            pods.kubectl("patch", "pdb", "cache", "--type=merge", '--patch={"spec":{"maxUnavailable":3}}')

        def budget():
            return pods.kubectl("get", "pdb", "cache", "--output=jsonpath={.spec.maxUnavailable}")

        old = reconciler.status()["spec"]
        edit_by_hand()
        pods.write(("engine: valkey", "engine: valkey # another version"))
        (consent,) = re.findall(r"takes-over-fields@\w+", reconciler.until_phase("Blocked", but_spec=old)["hint"])
        assert (budget(), reconciler.get("/readyz")[0]) == ("3", 503)
        reconciler.until(lambda: re.search(rf"Warning +Blocked.*{consent}", reconciler.events()), "its Event")

        reconciler.start("--allow", consent, "--interval", "1")
        reconciler.until_ready()
        assert budget() == "1"

        edit_by_hand()
        hint = reconciler.until_phase("Blocked")["hint"]
        assert (budget(), f"remove them: {consent}" in hint) == ("3", True)
        reconciler.start("--allow", re.findall(r"takes-over-fields@\w+", hint)[0])
        reconciler.until_ready()

    @pytest.mark.covers("`reconcile`")
    def test_the_replicas_of_two_primaries_that_lost_their_volumes_at_once_take_over(self, reconciler):
        """The third primary is no majority, so the servers elect nobody."""
        pods = reconciler.pods
        until_healed(reconciler)
        reconciler.stop()
        try:
            lose_two_primaries(pods)
        finally:
            reconciler.start()
        reconciler.until_ready()
        until_healed(reconciler)
        assert lost_writes(pods.address(), DATA) == 0
        for name, client in zip(members(pods), pods.clients(), strict=True):
            assert pods.is_released(name, client), name

    @pytest.mark.long
    def test_a_second_lost_volume_is_replaced_while_the_first_identity_is_banned(self, reconciler):
        pods = reconciler.pods
        for _ in range(2):
            with new_clients(pods) as errors:
                victim = with_role(pods, "master")
                lose_volume(pods, victim)
                until_healed(reconciler)
            assert set(errors) == {None}
            assert members(pods)[victim]["db0"]["keys"] > 300
        assert "stay forgotten" not in reconciler.log.read_text()
        assert lost_writes(pods.address(), DATA) == 0

    @pytest.mark.long
    def test_a_paused_one_waits_and_a_killed_one_continues_to_grow_the_cluster(self, reconciler):
        pods = reconciler.pods
        pods.kubectl("annotate", "configmap", "cache-status", "shardwright/paused=true")
        resume = reconciler.until_phase("Paused")["hint"].partition("  ")[2]
        uids = pods.uids()
        pods.write(("engine: valkey", "engine: valkey\nshards: 4"))
        reconciler.until(lambda: reconciler.get("/readyz")[0] == 503, "that it has seen the new spec")
        time.sleep(5)
        assert pods.uids() == uids

        logged = len(reconciler.log.read_text())
        with writing(6379, CANARY, pods.address()) as told:
            assert pods.types(resume)[0] == 0
            reconciler.until(lambda: re.search(r"s\] (move|migrate)", reconciler.log.read_text()[logged:]), "a move")
            reconciler.process.kill()
            reconciler.start()
            reconciler.until_ready()
        until_healed(reconciler, shards=4)
        assert reconciler.until_phase("Proved")["message"].startswith("4 shards")
        assert lost_writes(pods.address(), DATA | told.acknowledged) == 0


@pytest.mark.long
def test_drains_lose_no_write_beside_it_and_the_primaries_end_up_spread(fresh):
    pods = fresh.pods
    fresh.start()
    fresh.until_ready()
    with writing(6379, CANARY, pods.address()) as told:
        pods.drain_each_node()
        until_healed(fresh)
    assert (told.failed, lost_writes(pods.address(), told.acknowledged)) == ([], 0)


@pytest.mark.long
def test_it_gives_up_no_data_and_does_not_undo_a_removal(fresh):
    pods = fresh.pods
    pods.write(SMALL)
    fresh.start()
    fresh.until_ready()
    fill(pods)
    code, said = pods.run("deploy")
    assert (code, "a reconciler manages cache" in said) == (0, True), said

    lose_volume(pods, "cache-shard-2-0")
    assert "loses-shard@" in fresh.until_phase("Blocked")["hint"]

    lose_volume(pods, "cache-shard-1-0")
    lose_volume(pods, "cache-shard-3-0")
    fresh.until(lambda: "starts-empty@" in fresh.status()["hint"], "a question about the empty start")
    assert not pods.whole()
    consents = []
    while fresh.get("/readyz")[0] != 200:  # the first empty server may have met the others, which needs a second one
        (consent,) = re.findall(r"add ([\w-]+@\w+)", fresh.status()["hint"])
        assert consent.partition("@")[0] not in "".join(consents)
        consents.append(f"--allow={consent}")
        fresh.start(*consents, "--interval", "1")
        fresh.until(lambda: fresh.deploys("proved") + fresh.deploys("blocked"), "the end of a deploy")
    assert pods.whole()

    code, said = pods.run("remove", "--delete-data", "cache")
    assert (code, "The reconciler is paused" in said) == (0, True), said
    fresh.until_phase("Paused")
    assert pods.kubectl("get", "statefulsets", "--output=name") == ""
    assert (fresh.stop(), fresh.status()["phase"]) == (0, "Stopped")


@pytest.mark.long
def test_with_sentinels_it_follows_a_secret_and_replaces_a_lost_volume(fresh):
    pods = fresh.pods

    def in_step(password):
        found = members(pods, password)
        links = sorted(one.get("master_link_status", one.get("role", "")) for one in found.values())
        return links == ["master", "up", "up"] and has_true_labels(found)

    sources = "{secret: words/new}, previous: {secret: words/old}, retired: {secret: words/oldest}"
    pods.write(MODE, ("{env: SHARDWRIGHT_PASSWORD}", sources))
    fresh.start()
    assert "no such Secret" in fresh.until_phase("Blocked")["message"]
    pods.put_secret("words", new=CANARY, old=OLD, oldest="the oldest word, long enough")
    fresh.until_ready()
    pods.put_secret("words", new=NEXT, old=CANARY, oldest=OLD)
    fresh.until(lambda: in_step(NEXT) and fresh.status()["phase"] == "Proved", "the new password")
    assert not any("role" in one for one in members(pods, OLD).values())

    with fresh.next_proof():
        lose_volume(pods, with_role(pods, "master"))
    fresh.until(lambda: in_step(NEXT), "a primary and two replicas")
    for client in pods.clients():
        with redis.Redis(client.connection_pool.connection_kwargs["host"], 26379, password=NEXT) as sentinel:
            assert [one["num-other-sentinels"] for one in sentinel.sentinel_masters().values()] == [2]


@pytest.mark.long
def test_its_ca_is_in_a_secret_that_other_commands_find(fresh):
    pods = fresh.pods
    pods.write(SMALL, TLS)
    fresh.start()
    fresh.until_ready()
    assert not (pods.directory / "tls").exists()
    ca = pods.directory / "ca.crt"
    ca.write_bytes(b64decode(pods.kubectl("get", "secret", "cache-ca", r"--output=jsonpath={.data.ca\.crt}")))
    served = served_certificate(6379, ca, pods.address(), f"cache.{pods.space}.svc")
    fresh.until(lambda: pods.kubectl("get", "pods", "-l", "shardwright/role=primary").count("cache") == 3, "labels")

    fresh.process.kill()
    fresh.start()
    fresh.until_ready()
    code, said = pods.types("CI=true shardwright deploy . && shardwright verify .")
    assert (code, (pods.directory / "tls/ca.key").exists()) == (0, False), said
    assert served_certificate(6379, ca, pods.address(), f"cache.{pods.space}.svc") == served


@pytest.mark.long
def test_it_takes_over_the_ca_of_a_deploy_and_renews_the_certificate(fresh):
    pods, name = fresh.pods, f"cache.{fresh.pods.space}.svc"
    renewal = datetime.now(UTC) + timedelta(seconds=150)
    old = new_ca("cache", renewal - PERIOD)
    directory, ca = pods.directory / "tls", pods.directory / "ca.crt"
    directory.mkdir()
    for file, text in ((ca, old.certificate), (directory / "ca.crt", old.certificate)):
        file.write_text(text)
    (directory / "ca.key").write_text(old.key.reveal())
    pods.write(SMALL, TLS)
    code, said = pods.run("deploy")
    assert code == 0, said
    uids = pods.uids()

    directory.rename(pods.directory / "kept")
    fresh.start("--interval", "10")
    command = fresh.until_phase("Blocked")["hint"].partition("  ")[2]
    assert pods.types(command.replace("=tls/", "=kept/"))[0] == 0
    fresh.until_ready()
    first = served_certificate(6379, ca, pods.address(), name)
    assert datetime.now(UTC) < renewal, "the machine is too slow for this test"
    fresh.until(lambda: served_certificate(6379, ca, pods.address(), name) != first, "a new certificate", 300)
    assert (datetime.now(UTC) >= renewal - timedelta(seconds=1), pods.uids()) == (True, uids)
