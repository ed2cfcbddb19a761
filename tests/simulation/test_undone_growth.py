"""More pods are asked for than the nodes can take, and the edit is undone. No member may lose its node to a surplus pod."""

import pytest
from tests.kit.fake_kubernetes.controllers import CLAIM, HOST
from tests.kit.fake_kubernetes.judge import end_faults
from tests.kit.fake_kubernetes.operations import HAPROXY, with_all_parts
from tests.kit.fake_kubernetes.runs import deployed

from shardwright.errors import ShardwrightError
from shardwright.model.plan import Restart

FIVE = {"replicas": 4}
CONSENTS = ("redirects-clients",)


@pytest.fixture(autouse=True)
def _directory_for_certificates(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def stuck(mode, parts, *edits):
    """Only nodes with a member are left, and these edits have failed."""
    deployment = deployed(mode, parts)
    used = {pod["spec"]["nodeName"] for pod in deployment.kubernetes.members.values()}
    for node in deployment.api.objects["Node"].keys() - used:
        deployment.api.remove("Node", node)
    for edit in edits:
        with pytest.raises(ShardwrightError, match="FailedScheduling"):
            deployment.reconcile(edit, CONSENTS)
    deployment.api.writes.clear()
    return deployment


def tied_to(*nodes):
    terms = [{"matchExpressions": [{"key": HOST, "operator": "In", "values": [*nodes]}]}]
    return {"nodeAffinity": {"required": {"nodeSelectorTerms": terms}}}


def restarts(deployment):
    return sorted(write.name for write in deployment.api.writes if write[:2] == ("delete", "Pod"))


def previewed_restarts(deployment):
    preview = deployment.deploy(dry=True, allow=CONSENTS).preview
    assert preview.error is None
    return sorted(step.node.name for step in preview.servers.made.steps if isinstance(step, Restart))


def assert_settled(deployment, edit=None):
    deployment.clock.sleep(5)
    assert [*deployment.kubernetes.members] == ["cache-server-0", "cache-server-1", "cache-server-2"]
    assert "cache-server-3" not in deployment.api.objects["Service"]
    assert [*end_faults(deployment)] == []
    assert not deployment.deploy(edit, dry=True).changed


@pytest.mark.parametrize(
    ("parts", "edits"), [(HAPROXY, [FIVE]), (with_all_parts("sentinel"), [FIVE]), (HAPROXY, [FIVE, {"replicas": 6}])]
)
def test_the_undone_edit_restarts_nothing(parts, edits):
    deployment = stuck("sentinel", parts, *edits)
    assert previewed_restarts(deployment) == []
    assert deployment.reconcile(allow=CONSENTS).report.healthy
    assert restarts(deployment) == []
    assert_settled(deployment)


def test_the_preview_names_what_goes():
    preview = stuck("sentinel", HAPROXY, FIVE).deploy(dry=True).preview
    lines = [line for place in preview.places for line in place.changes]
    assert "change StatefulSet cache-server: spec.replicas 5 -> 3" in lines
    assert "delete Service cache-server-4" in lines


def test_a_proxy_that_has_started_with_the_edit_restarts():
    deployment = stuck("sentinel", HAPROXY, FIVE)
    deployment.kubernetes.sidecar_starts["cache-server-1"] += 1
    deployment.clock.sleep(5)
    assert previewed_restarts(deployment) == ["cache-server-1"]
    deployment.reconcile()
    assert restarts(deployment) == ["cache-server-1"]
    assert_settled(deployment)


def test_the_edit_restarts_the_members_once_it_has_its_nodes():
    deployment = stuck("sentinel", HAPROXY, FIVE)
    deployment.reconcile()
    assert restarts(deployment) == []
    for name in ("n4", "n5"):
        deployment.kubernetes.add_node(name)
    deployment.clock.sleep(5)
    assert deployment.reconcile(FIVE).report.healthy
    assert restarts(deployment) == ["cache-server-0", "cache-server-1", "cache-server-2"]


@pytest.mark.parametrize("binds_at_once", [False, True])
def test_surplus_pods_that_never_ran_go_before_any_restart(binds_at_once):
    deployment, edit = stuck("sentinel", None, FIVE), {"settings": {"tcp-backlog": 1024}}
    for name, claim in deployment.api.objects[CLAIM].items():
        if binds_at_once and not claim["spec"].get("volumeName"):
            volume = f"pvc-{claim['metadata']['uid']}"
            deployment.api.put("PersistentVolume", {"metadata": {"name": volume}, "spec": tied_to("n1", "n2", "n3")})
            deployment.api.change(CLAIM, name, {"spec": {"volumeName": volume}})

    def judge():
        assert (
            not restarts(deployment) or deployment.api.objects["StatefulSet"]["cache-server"]["spec"]["replicas"] == 3
        )

    deployment.judge = judge
    assert deployment.reconcile(edit).report.healthy
    assert len(restarts(deployment)) == 3
    assert_settled(deployment, edit)


def test_a_surplus_pod_that_has_run_stays_for_its_data_although_it_has_no_node():
    deployment = deployed("cluster", {"shards": 4})
    for name in ("cache-shard-4-0", "cache-shard-4-1"):
        volume = deployment.api.objects[CLAIM][f"data-{name}"]["spec"]["volumeName"]
        deployment.api.change("PersistentVolume", volume, {"spec": tied_to("elsewhere")})
        deployment.kubernetes.evict(name)
    with pytest.raises(ShardwrightError):
        deployment.reconcile({"shards": 3})
    assert deployment.api.objects["StatefulSet"]["cache-shard-4"]["spec"]["replicas"] == 2


def test_a_shard_that_never_ran_goes():
    deployment = deployed("cluster")
    deployment.kubernetes.only_limit = "1Mi"
    with pytest.raises(ShardwrightError, match="pods-not-running"):
        deployment.reconcile({"shards": 5})
    assert deployment.reconcile().report.healthy
    assert len(deployment.api.objects["StatefulSet"]) == 3
    assert not deployment.deploy(dry=True).changed
