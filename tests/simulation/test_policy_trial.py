"""A new cluster in pods starts only if its network enforces NetworkPolicies, or something else protects its bus."""

from __future__ import annotations

import math
from itertools import count

import pytest
from tests.kit.fake_cluster.transport import Killed
from tests.kit.fake_kubernetes.api import NAMESPACE
from tests.kit.fake_kubernetes.old_pods import ADOPT, OldPods
from tests.kit.fake_kubernetes.runs import Deployment, deployed
from tests.kit.pods.network_policies import default_deny

from shardwright.errors import ApplyError, ObservationError, PlanError
from shardwright.model.option_words import for_helm
from shardwright.model.run import Command
from shardwright.spec.schema.json_schema import section_fields

TRUSTED = {"security": {"trusted_network": True}}
ON_NFS = {"kubernetes": {"storage": {"nfs": {"server": "nfs.example", "path": "/export"}}}}
EXPOSED = {"kubernetes": {"expose": {"type": "LoadBalancer", "sourceRanges": ["192.0.2.0/24"]}}}
CACHE = {"persistence": {"aof": False, "save": []}}
KINDS = ("Pod", "StatefulSet", "NetworkPolicy", "PersistentVolumeClaim", "PersistentVolume", "Service", "Secret")


def without_policies(deployment: Deployment) -> Deployment:
    deployment.kubernetes.policy_delay = math.inf
    return deployment


def names(deployment: Deployment) -> list[str]:
    return [name for kind in KINDS for name in deployment.api.objects[kind]]


def of_trials(deployment: Deployment) -> list[str]:
    return [name for name in names(deployment) if "-bus-" in name or name == "cache.trial"]


def has_tried(deployment: Deployment) -> bool:
    return any(write.name == "cache.trial" for write in deployment.api.writes)


def delete(deployment: Deployment, *kinds: str) -> None:
    for kind in kinds:
        for name in [*deployment.api.objects[kind]]:
            deployment.api.delete(kind, name)
    deployment.clock.sleep(2)


@pytest.mark.parametrize("delay", [0, 20])
def test_a_network_that_enforces_the_policy_gets_its_cluster(delay):
    deployment = Deployment("cluster")
    deployment.kubernetes.policy_delay = delay
    beside_claims = []
    deployment.judge = lambda: beside_claims.extend(of_trials(deployment) * ("cache" in names(deployment)))
    assert deployment.deploy().report.healthy
    assert has_tried(deployment)
    assert beside_claims == []
    assert of_trials(deployment) == []


@pytest.mark.parametrize("edit", [{}, CACHE, ON_NFS, EXPOSED], ids=str)
@pytest.mark.parametrize("verb", [Deployment.deploy, Deployment.reconcile])
def test_any_other_network_gets_a_refusal_and_no_object(verb, edit):
    deployment = without_policies(Deployment("cluster", edit))
    for _ in range(2):  # the first leaves nothing that makes the cluster look old
        with pytest.raises(PlanError) as caught:
            verb(deployment)
        assert caught.value.code == "bus-unprotected"
        assert names(deployment) == []
    under_helm = for_helm("", "cache", NAMESPACE, section_fields())(caught.value.hint)
    assert "cluster.tls: true" in under_helm
    assert "cluster.security.trusted_network: true" in under_helm


@pytest.mark.parametrize(
    ("mode", "edit"),
    [
        ("cluster", TRUSTED),
        ("cluster", {"tls": True}),
        ("cluster", {"kubernetes": {"networkPolicy": False}}),
        ("sentinel", {}),
        ("standalone", {}),
    ],
    ids=str,
)
def test_nothing_is_tried_if_no_policy_has_to_protect_a_bus(mode, edit):
    deployment = without_policies(Deployment(mode, edit))
    deployment.deploy()
    assert deployment.kubernetes.members
    assert not has_tried(deployment)


@pytest.mark.parametrize(
    ("edit", "lost"),
    [
        (None, ()),
        (None, ("StatefulSet", "ConfigMap", "Secret", "NetworkPolicy")),
        (CACHE, ("StatefulSet",)),
    ],
    ids=["running", "only claims", "cache without pods"],
)
def test_a_cluster_that_exists_is_never_tried(edit, lost):
    deployment = without_policies(deployed("cluster", edit))
    delete(deployment, *lost)
    assert deployment.deploy().report.healthy
    assert not has_tried(deployment)


def preview(deployment: Deployment, edit=None, **options) -> str:
    outcome = deployment.deploy(edit, dry=True, **options)
    assert deployment.api.writes == []
    return "\n".join(line for place in outcome.preview.places for line in place.changes)


def test_a_preview_announces_the_trial():
    deployment = without_policies(Deployment("cluster"))
    assert preview(deployment).startswith("try with two temporary pods")
    assert "temporary" not in preview(deployment, TRUSTED)


def test_data_that_has_outlived_its_claims_is_not_new():
    deployment = Deployment("cluster", ON_NFS)
    assert "temporary" in preview(deployment)
    assert "temporary" not in preview(deployment, allow=("adopts-volume",))
    volume = {"name": f"{NAMESPACE}-cache-shard-2-0", "labels": {"shardwright/cluster": "cache"}}
    deployment.api.put("PersistentVolume", {"metadata": volume, "spec": {}})
    assert "temporary" not in preview(deployment)


def test_an_adoption_is_not_new():
    deployment = Deployment("cluster", ADOPT)
    OldPods(deployment)
    assert "temporary" not in preview(deployment, allow=("moves-most-slots",))


def test_a_role_without_the_trials_policy_fails_the_preview_too():
    deployment = Deployment("cluster")
    deployment.fault = lambda _, target: 403 if "cache.trial" in target else None
    with pytest.raises(ObservationError) as caught:
        deployment.deploy(dry=True)
    assert caught.value.code == "kubernetes-forbidden"


def test_default_deny_does_not_stop_the_trial():
    deployment = Deployment("cluster")
    deployment.api.put("NetworkPolicy", default_deny(NAMESPACE))
    assert deployment.deploy().report.healthy


def test_a_policy_that_opens_the_bus_to_the_namespace_is_named():
    deployment = Deployment("cluster")
    rules = {"podSelector": {}, "policyTypes": ["Ingress"], "ingress": [{"from": [{"podSelector": {}}]}]}
    deployment.api.put("NetworkPolicy", {"metadata": {"name": "same-namespace"}, "spec": rules})
    deployment.api.put("NetworkPolicy", default_deny(NAMESPACE))
    with pytest.raises(PlanError, match="NetworkPolicy same-namespace admits that pod"):
        deployment.deploy()


def test_pods_that_reach_nothing_prove_nothing():
    deployment = Deployment("cluster")
    deployment.kubernetes.are_pods_cut_off = True
    with pytest.raises(ApplyError, match="has not reached the other on port 6379") as caught:
        deployment.deploy()
    assert caught.value.code == "policy-untried"
    assert names(deployment) == []


def test_a_pod_that_does_not_start_proves_nothing():
    deployment = Deployment("cluster", {"kubernetes": {"image": "valkey/valkey:9.9"}})
    with pytest.raises(ApplyError, match="there is no such image") as caught:
        deployment.deploy()
    assert "correct kubernetes.image" in caught.value.hint
    assert names(deployment) == []


@pytest.mark.sampled(5)
@pytest.mark.parametrize("then", ["deploy", "trust", "remove"])
@pytest.mark.parametrize("effects", range(1, 6))
def test_the_next_run_deletes_what_a_killed_trial_has_left(effects, then):
    deployment, counter = Deployment("cluster"), count(1)
    deployment.is_killed = lambda: next(counter) == effects
    with pytest.raises(Killed):
        deployment.deploy()
    assert of_trials(deployment)
    deployment.clock.sleep(600)  # its lock ends
    if then == "remove":
        deployment.run(Command.REMOVE)
        deployment.clock.sleep(2)
    else:
        assert deployment.deploy(TRUSTED if then == "trust" else None).report.healthy
    assert of_trials(deployment) == []
