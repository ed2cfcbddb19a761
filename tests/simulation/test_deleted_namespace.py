"""A first deploy beside what a deleted namespace has left."""

import pytest
from tests.kit.fake_kubernetes.runs import MODES, Deployment

from shardwright.errors import PlanError

FIRST_PODS = {"cluster": "cache-shard-1-0"}


def leave_volume(deployment, name="old", phase="Released", policy="Retain", **claim):
    pod = FIRST_PODS.get(deployment.mode, "cache-server-0")
    spec = {
        "claimRef": {"namespace": "pods", "name": f"data-{pod}", "uid": "1", **claim},
        "persistentVolumeReclaimPolicy": policy,
    }
    volume = {"metadata": {"name": name}, "spec": spec, "status": {"phase": phase}}
    deployment.api.objects["PersistentVolume"][name] = volume


@pytest.mark.parametrize("mode", MODES)
def test_a_deploy_names_released_volumes_and_writes_nothing(mode):
    deployment = Deployment(mode)
    leave_volume(deployment)
    with pytest.raises(PlanError, match=r"starts-empty: .* old \(data-cache-"):
        deployment.deploy()
    assert deployment.api.writes == []


def test_the_preview_and_the_reconciler_ask_too():
    deployment = Deployment("standalone")
    leave_volume(deployment)
    assert "starts-empty" in str(deployment.deploy(dry=True).error)
    with pytest.raises(PlanError, match="starts-empty"):
        deployment.reconcile()


def test_the_consent_is_needed_once():
    deployment = Deployment("standalone")
    leave_volume(deployment)
    assert deployment.deploy(allow=("starts-empty",)).report.healthy
    assert deployment.deploy().report.healthy


@pytest.mark.parametrize("other", [{"namespace": "staging"}, {"policy": "Delete"}, {"phase": "Available"}])
def test_other_volumes_are_no_reason_to_ask(other):
    deployment = Deployment("standalone")
    leave_volume(deployment, **other)
    assert deployment.deploy(dry=True).error is None


def test_an_older_volume_is_no_reason_to_ask_once_another_is_reserved_for_its_claim():
    deployment = Deployment("standalone")
    leave_volume(deployment)
    leave_volume(deployment, "newer", "Available")
    assert deployment.deploy(dry=True).error is None


def test_a_user_who_may_not_list_volumes_can_deploy():
    deployment = Deployment("standalone")
    deployment.fault = lambda _, target: 403 if target.partition("?")[0] == "/api/v1/persistentvolumes" else None
    assert deployment.deploy(dry=True).error is None
