"""`remove` and `stop` after `kubectl delete statefulset --cascade=orphan`. Kubernetes does not end such pods by itself."""

import pytest
from tests.kit.fake_kubernetes.api import merged
from tests.kit.fake_kubernetes.controllers import CLAIM
from tests.kit.fake_kubernetes.operations import ORPHAN
from tests.kit.fake_kubernetes.runs import MODES, deployed

from shardwright.errors import PlanError
from shardwright.model.run import Command

STOPS = ("stops-servers",)


def with_orphans(mode):
    deployment = deployed(mode)
    deployment.api.delete("StatefulSet", max(deployment.api.objects["StatefulSet"]), ORPHAN)
    return deployment


@pytest.mark.parametrize("mode", MODES)
def test_a_removal_ends_them_and_keeps_their_claims(mode):
    deployment = with_orphans(mode)
    claims = set(deployment.api.objects[CLAIM])
    deployment.run(Command.REMOVE, allow=STOPS)
    deployment.clock.sleep(5)
    assert list(deployment.kubernetes.members) == []
    assert set(deployment.api.objects[CLAIM]) == claims


@pytest.mark.parametrize("mode", MODES)
def test_a_removal_with_the_data_ends_them_and_their_claims(mode):
    deployment = with_orphans(mode)
    deployment.run(Command.REMOVE, delete_data="cache")
    assert list(deployment.kubernetes.members) == []
    assert list(deployment.api.objects[CLAIM]) == []


def test_a_removal_spares_a_pod_that_only_has_their_labels():
    deployment = with_orphans("standalone")
    pod = deployment.kubernetes.members["cache-server-0"]
    deployment.api.put("Pod", merged(pod, {"metadata": {"name": "debug"}, "status": None}))
    deployment.run(Command.REMOVE, allow=STOPS)
    deleted = [write.name for write in deployment.api.writes if (write.verb, write.kind) == ("delete", "Pod")]
    assert deleted == ["cache-server-0"]


@pytest.mark.parametrize("mode", MODES)
def test_a_stop_is_refused_until_a_deploy_has_adopted_them(mode):
    deployment = with_orphans(mode)
    with pytest.raises(PlanError, match="is missing") as caught:
        deployment.run(Command.STOP, allow=STOPS)
    assert caught.value.code == "changes-pending"
    assert deployment.api.writes == []
    deployment.deploy()
    deployment.run(Command.STOP, allow=STOPS)
    assert list(deployment.kubernetes.members) == []
