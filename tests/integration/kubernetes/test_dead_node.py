"""A node of a real Kubernetes dies for good. The tests of a class share one deployment, and each leaves it whole."""

import re
from contextlib import ExitStack

import pytest
from tests.kit.pods.dead_node import (
    VALUES,
    await_silence,
    confirming,
    dead,
    fullest_node,
    has_all_replicas,
    is_proved_without,
    is_spread,
    mark_out_of_service,
    move_reconciler_to_fullest_node,
    network_volumes,
    node_of_reconciler,
    on_node,
    only_primaries_on,
    take_over_on,
    until,
    volumes,
    with_new_volumes,
)
from tests.kit.pods.deployment import lost_writes
from tests.kit.pods.earlier_namespaces import alone
from tests.kit.pods.helm import Release, needs_helm
from tests.kit.pods.reconciling import is_healed, members
from tests.kit.pods.sentinel_pods import MODE, SentinelPods
from tests.kit.waiting import await_replication, wait_for

pytestmark = [pytest.mark.kubernetes, pytest.mark.long, pytest.mark.timeout(1200)]


@pytest.fixture(scope="class")
def release(kubernetes, tool_image, tmp_path_factory):
    with alone(kubernetes, tmp_path_factory.mktemp("dead")) as pods:
        made = Release(pods, tool_image)
        made.run("install", **VALUES)
        yield made


@needs_helm
class TestWithNobodyThere:
    def test_the_taint_heals_a_node_with_two_primaries_and_the_reconciler(self, release):
        pods = release.pods
        node, before = move_reconciler_to_fullest_node(release), volumes(pods)
        with confirming(pods) as writes:
            with ExitStack() as outage:
                with only_primaries_on(pods, node):
                    lost = on_node(pods, node)
                    assert [one["role"] for one in lost.values()].count("master") >= 2
                    outage.enter_context(dead(pods, node))
                mark_out_of_service(pods, node)
                until(release, lambda: is_proved_without(release, node), "a proof without the node")
                confirmed = len(writes.confirmed)
                until(release, lambda: len(writes.confirmed) > confirmed + 50, "more confirmed writes")
                assert with_new_volumes(pods, before) == {*lost}
                assert "host-loss-fatal" in release.status()["warnings"]
            until(release, lambda: is_spread(release), "two pods on each node")
        assert lost_writes(pods.address(), writes.confirmed) == 0

    def test_the_hint_for_a_silent_node_can_be_followed_while_the_old_reconciler_is_on_it(self, release):
        pods = release.pods
        node, before = node_of_reconciler(pods), volumes(pods)
        lost = on_node(pods, node)
        with confirming(pods) as writes, dead(pods, node):
            until(release, lambda: "fences-node@" in release.status()["hint"], "the question")
            assert with_new_volumes(pods, before) == set()
            consent = re.search(r"fences-node@\w+", release.status()["hint"])[0]
            release.run("upgrade", **VALUES | {"allow": ["deletes-volumes", consent]})
            assert is_proved_without(release, node)
            assert with_new_volumes(pods, before) == {*lost}
        assert lost_writes(pods.address(), writes.confirmed) == 0


def deploy(pods, *words, code=0):
    found, said = pods.run("deploy", *words)
    assert found == code, said + pods.kubectl("get", "pods", "--output=wide")
    return said


@pytest.fixture
def shared(kubernetes, tmp_path):
    with alone(kubernetes, tmp_path) as pods, network_volumes(pods):
        pods.write(("storage: {size: 1Gi}", f"storage: {{size: 1Gi, storageClassName: {pods.space}}}\n  healAfter: 1"))
        yield pods


def test_a_silent_node_is_left_only_after_a_vote_and_only_a_fenced_one_hands_over_its_volumes(shared):
    pods = shared
    deploy(pods)
    before, node = volumes(pods), fullest_node(pods)
    with confirming(pods) as writes:
        lost = on_node(pods, node)
        with dead(pods, node):
            await_silence(pods, node)
            wait_for(lambda: [one.get("role") for one in members(pods).values()].count("master") == 3, "the election")
            assert deploy(pods, "--dry").count("give up the volume of") == len(lost)
            assert with_new_volumes(pods, before) == set()
            deploy(pods)
            assert has_all_replicas(members(pods), without=node)
            assert with_new_volumes(pods, before) == {*lost}
        before = volumes(pods)
        assert "to an emptier one, with its volume" in deploy(pods, "--dry")
        deploy(pods)
        assert (is_healed(members(pods)), len(on_node(pods, node)), volumes(pods)) == (True, 2, before)

        take_over_on(pods, node)
        with dead(pods, node):
            await_silence(pods, node)
            said = deploy(pods, code=4)
            assert "no vote has replaced it" in said
            assert [one.get("role") for one in members(pods).values()].count("master") == 1
            pods.kubectl(*re.search(r"kubectl (taint \S+ \S+ \S+)", said)[1].split())
            deploy(pods)
            assert (has_all_replicas(members(pods), without=node), volumes(pods)) == (True, before)
    assert lost_writes(pods.address(), writes.confirmed) == 0


def test_the_primary_of_sentinels_is_made_again_when_its_node_is_deleted(kubernetes, tmp_path):
    keys = {f"key-{n}": str(n) for n in range(100)}
    with alone(kubernetes, tmp_path) as pods, SentinelPods(pods).resolving() as ha:
        pods.write(MODE, ("engine:", "replicas: 2\nspread: none\nengine:"))
        ha.deploy("--allow=deletes-volumes")
        before, primary = volumes(pods), ha.primary()
        node = members(pods)[primary]["node"]
        lost = on_node(pods, node)
        ha.at(primary).mset(keys)
        await_replication(ha.at(primary), 2)
        pods.kubectl("cordon", node)  # Sentinels need the lab's only DNS server
        pods.lab.kubectl("--namespace=kube-system", "delete", "pods", f"--field-selector=spec.nodeName={node}")
        pods.lab.kubectl("--namespace=kube-system", "rollout", "status", "deployment/coredns", "--timeout=55s")
        with dead(pods, node):
            pods.kubectl("delete", "node", node)
            wait_for(lambda: "master" in {one.get("role") for one in members(pods).values()}, "the failover")
            assert f"node {node} is deleted" in deploy(pods, code=4)
            assert with_new_volumes(pods, before) == set()
            deploy(pods, "--allow=fences-node")
            assert (with_new_volumes(pods, before), on_node(pods, node)) == ({*lost}, {})
        deploy(pods)
        assert len(on_node(pods, node)) == 1
        assert [ha.at(name).mget(keys) for name in ha.names] == [[*keys.values()]] * 3
