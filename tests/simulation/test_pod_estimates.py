"""The preview of a deploy that adds or replaces pods, compared with what the run then does to the servers."""

import pytest
from tests.kit.fake_kubernetes.operations import LARGER, PASSWORD, RESTARTS
from tests.kit.fake_kubernetes.runs import Deployment, deployed

from shardwright.errors import ShardwrightError
from shardwright.model.plan import Replicate


def copying(estimate):
    return {step.node.name for step in estimate.made.steps if isinstance(step, Replicate)}


@pytest.mark.parametrize("edit", [{}, PASSWORD], ids=["alone", "with a new password"])
def test_a_new_shard_gets_the_slots_and_keys_of_its_estimate(edit):
    deployment, edit = deployed("cluster"), LARGER["cluster"] | edit
    old_pods = set(deployment.kubernetes.members)
    preview = deployment.deploy(edit, dry=True).preview
    assert preview.error is None
    assert preview.servers is None
    assert deployment.api.writes == []

    assert deployment.deploy(edit).report.healthy
    new = [deployment.kubernetes.server(pod) for pod in deployment.kubernetes.members.keys() - old_pods]
    (primary,) = [server for server in new if server.owned]
    assert preview.estimate.price.total.slots == primary.owned.bit_count()
    assert preview.estimate.price.total.keys == len(primary.store)


@pytest.mark.parametrize(
    ("mode", "edit"),
    [("cluster", {"replicas": 2}), ("sentinel", LARGER["sentinel"]), ("standalone", LARGER["standalone"])],
)
def test_new_replicas_take_the_copies_of_their_estimate(mode, edit):
    deployment = deployed(mode)
    old_pods = set(deployment.kubernetes.members)
    preview = deployment.deploy(edit, dry=True, allow=RESTARTS).preview
    assert preview.error is None

    assert deployment.deploy(edit, allow=RESTARTS).report.healthy
    new_pods = deployment.kubernetes.with_servers.keys() - old_pods
    assert copying(preview.estimate) == new_pods
    assert preview.estimate.price.total.copies == len(new_pods)
    assert preview.estimate.price.total.failovers == 0


@pytest.mark.parametrize("mode", ["cluster", "sentinel"])
def test_the_members_of_a_lost_node_take_the_copies_of_their_estimate(mode):
    deployment = deployed(mode)
    kubernetes = deployment.kubernetes
    node = kubernetes.members[kubernetes.replica()]["spec"]["nodeName"]
    lost = {name for name, pod in kubernetes.members.items() if pod["spec"]["nodeName"] == node}
    kubernetes.lose_node(node, fenced=True)
    deployment.clock.sleep(60)
    preview = deployment.deploy(dry=True).preview
    assert preview.error is None
    assert copying(preview.estimate) == lost
    assert deployment.deploy().report.healthy


def test_the_preview_and_the_run_ask_for_a_consent_before_the_first_write():
    deployment, edit = deployed("cluster"), {"shards": 7}
    preview = deployment.deploy(edit, dry=True).preview
    with pytest.raises(ShardwrightError) as refusal:
        deployment.deploy(edit)
    assert "moves-most-slots" in refusal.value.hint
    assert preview.error.message == refusal.value.message
    assert preview.estimate.price.total.slots > 8192
    assert [write for write in deployment.api.writes if write.kind != "Lease"] == []


def test_an_estimate_is_not_saved(tmp_path):
    outcome = deployed("cluster").deploy(LARGER["cluster"], dry=True, out=tmp_path / "plan.json")
    assert outcome.preview.estimate is not None
    assert outcome.error.code == "servers-not-running"
    assert not (tmp_path / "plan.json").exists()


def test_a_first_deploy_has_a_placement_and_no_estimate():
    preview = Deployment("cluster").deploy(dry=True).preview
    assert len(preview.placement.servers) == 6
    assert preview.estimate is None
