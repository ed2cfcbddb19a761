"""Deploys and the reconciler after an edit of `storageClassName`. The pods have volumes of the default class, ``kept``."""

import pytest
from tests.kit.fake_cluster.transport import Killed
from tests.kit.fake_kubernetes.runs import MODES, deployed

from shardwright.errors import PlanError
from shardwright.model.run import Command

CLAIM = "PersistentVolumeClaim"
FAST = {"kubernetes": {"storage": {"storageClassName": "fast"}}}


def pass_trial(deployment, policy="Retain"):
    deployment.api.put("StorageClass", {"metadata": {"name": "fast"}, "reclaimPolicy": policy})
    for name in [*deployment.api.objects[CLAIM]]:
        deployment.api.change(CLAIM, name, {"metadata": {"annotations": {"shardwright/tried-class": "fast"}}})


def classes_of_sets(deployment):
    sets = deployment.api.objects["StatefulSet"].values()
    return {one["spec"]["volumeClaimTemplates"][0]["spec"].get("storageClassName") for one in sets}


def ids(deployment, kind):
    return {one["metadata"]["uid"] for one in deployment.api.objects[kind].values()}


def codes(findings):
    return [finding.code for finding in findings]


@pytest.mark.parametrize("mode", MODES)
def test_repairs_and_other_edits_go_on_beside_a_class_that_does_not_exist(mode):
    deployment = deployed(mode)
    deployment.api.delete("Service", "cache")
    report = deployment.reconcile(FAST | {"settings": {"maxmemory-samples": 7}}).report
    assert report.healthy
    assert codes(report.findings).count("volumes-changed") == 1
    assert "cache" in deployment.api.objects["Service"]
    assert "maxmemory-samples 7" in deployment.api.objects["ConfigMap"]["cache"]["data"]["server.conf"]
    assert classes_of_sets(deployment) == {None}


def test_a_tried_class_reaches_new_claims_only_with_its_consent_and_replaces_nothing():
    deployment = deployed("sentinel")
    pods, claims = ids(deployment, "Pod"), ids(deployment, CLAIM)
    pass_trial(deployment, "Delete")
    with pytest.raises(PlanError, match="StorageClass fast deletes a volume"):
        deployment.deploy(FAST)
    assert classes_of_sets(deployment) == {None}

    report = deployment.deploy(FAST, allow=("deletes-volumes",)).report
    assert "volumes-changed" in codes(report.findings)
    assert classes_of_sets(deployment) == {"fast"}
    assert ids(deployment, "Pod") == pods
    assert ids(deployment, CLAIM) == claims


def test_a_deploy_that_is_killed_without_stateful_sets_is_finished_by_the_next():
    deployment = deployed("cluster")
    pods = ids(deployment, "Pod")
    pass_trial(deployment)
    deployment.is_killed = lambda: not deployment.api.objects["StatefulSet"]
    with pytest.raises(Killed):
        deployment.deploy(FAST)
    deployment.is_killed = bool
    deployment.clock.sleep(600)  # its lock expires
    assert deployment.deploy(FAST).report.healthy
    assert classes_of_sets(deployment) == {"fast"}
    assert ids(deployment, "Pod") == pods


def test_previews_and_checks_say_that_the_volumes_differ():
    deployment = deployed("standalone")
    assert "volumes-changed" in codes(deployment.deploy(FAST, dry=True).preview.warnings)
    assert "volumes-changed" in codes(deployment.run(Command.VERIFY, FAST).report.findings)
    rows = deployment.run(Command.DRIFT, FAST).report.drift
    assert "PersistentVolumeClaim data-cache-server-0" in [row.subject for row in rows]
