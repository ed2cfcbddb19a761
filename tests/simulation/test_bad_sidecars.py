"""A sidecar that can't run costs no server: its edit is refused, and its pod is replaced only once."""

from contextlib import suppress

import pytest
from tests.kit.fake_kubernetes.controllers import WITHOUT_SHELL, is_ready
from tests.kit.fake_kubernetes.judge import end_faults
from tests.kit.fake_kubernetes.operations import EXPORTER, MORE_MEMORY, RESTARTS
from tests.kit.fake_kubernetes.runs import MODES, deployed

from shardwright.errors import ApplyError


def uids(deployment):
    return {name: pod["metadata"]["uid"] for name, pod in deployment.kubernetes.members.items()}


def deleted_pods(deployment):
    return [write[2] for write in deployment.api.writes if write[:2] == ("delete", "Pod")]


def primaries(deployment):
    replicas = {"cluster": lambda server: server.myself.replica}.get(
        deployment.mode, lambda server: server.replication.primary
    )
    return [name for name in deployment.kubernetes.with_servers if not replicas(deployment.kubernetes.server(name))]


def keep_reconciling(deployment, edit=None, times=3):
    for _ in range(times):
        with suppress(ApplyError):
            deployment.reconcile(edit, RESTARTS)
        deployment.clock.sleep(20)


def stop_sidecars(deployment):
    pod = deployment.kubernetes.replica()
    deployment.kubernetes.crashing_sidecars.add(pod)
    deployment.clock.sleep(5)
    return pod


@pytest.mark.parametrize("mode", MODES)
def test_an_image_without_a_shell_is_refused_with_its_alpine_tag(mode):
    deployment = deployed(mode)
    before = uids(deployment)
    with pytest.raises(ApplyError) as refusal:
        deployment.deploy({"exporter": {"image": WITHOUT_SHELL}}, allow=RESTARTS)
    assert refusal.value.code == "image-unusable"
    assert "oliver006/redis_exporter:v1.97.0-alpine" in refusal.value.hint
    assert uids(deployment) == before
    assert WITHOUT_SHELL not in str(deployment.api.objects["StatefulSet"])
    assert [*end_faults(deployment)] == []


@pytest.mark.parametrize(
    ("mode", "edit", "field"),
    [
        ("standalone", {"exporter": {"program": "/missing"}}, "exporter.program"),
        ("sentinel", {"haproxy": {"image": "haproxy:3", "program": "/missing"}}, "haproxy.program"),
    ],
)
def test_a_program_that_the_image_lacks_is_refused(mode, edit, field):
    deployment = deployed(mode, EXPORTER)
    before, scripts = uids(deployment), dict(deployment.api.objects["Secret"]["cache-sidecars"]["data"])
    with pytest.raises(ApplyError, match="/missing: not found") as refusal:
        deployment.deploy(edit, allow=RESTARTS)
    assert field in refusal.value.hint
    assert uids(deployment) == before
    assert deployment.api.objects["Secret"]["cache-sidecars"]["data"] == scripts


def test_sidecars_that_stay_as_they_are_get_no_trial():
    deployment = deployed("standalone", EXPORTER)
    assert deployment.deploy(MORE_MEMORY, allow=RESTARTS).report.healthy
    assert [write for write in deployment.api.writes if "-trial-" in write[2]] == []


@pytest.mark.parametrize("mode", MODES)
def test_a_stopped_sidecar_gets_one_new_pod(mode):
    deployment = deployed(mode, EXPORTER)
    pod = stop_sidecars(deployment)
    keep_reconciling(deployment)
    assert deleted_pods(deployment) == [pod]

    # The consent is not needed, because nothing restarts. But the run is not green.
    report = deployment.reconcile().report
    (finding,) = [one for one in report.findings if one.code == "pod-not-ready"]
    assert not report.healthy
    assert "it ends at each start" in finding.message
    assert f"{pod} -c server-exporter" in finding.hint

    deployment.kubernetes.crashing_sidecars.clear()
    assert deployment.reconcile().report.healthy
    assert deleted_pods(deployment) == [pod]


def test_the_stored_mark_of_a_pod_that_was_made_again():
    deployment = deployed("standalone", EXPORTER)
    pod = stop_sidecars(deployment)
    revision = deployment.kubernetes.members[pod]["metadata"]["labels"]["controller-revision-hash"]
    deployment.api.change(
        "StatefulSet", "cache-server", {"metadata": {"annotations": {"shardwright/renewed-0": revision}}}
    )
    keep_reconciling(deployment, times=1)
    assert deleted_pods(deployment) == []


def test_a_sidecar_that_ends_again_after_each_proof_gets_one_new_pod():
    deployment = deployed("sentinel", EXPORTER)
    kubernetes = deployment.kubernetes
    for _ in range(3):
        pod = stop_sidecars(deployment)
        keep_reconciling(deployment, times=1)
        kubernetes.crashing_sidecars.clear()
        deployment.clock.sleep(5)
        assert deployment.reconcile().report.healthy
    assert deleted_pods(deployment) == [pod]


@pytest.mark.parametrize("mode", ["cluster", "sentinel", "two-copies"])
def test_a_template_whose_sidecar_crashes_reaches_no_further_pod(mode):
    deployment = deployed(mode)
    kubernetes, before = deployment.kubernetes, primaries(deployment)
    kubernetes.crashing_sidecars.update(kubernetes.members)  # so far, they have none
    keep_reconciling(deployment, EXPORTER, times=1)
    first_wave = deleted_pods(deployment)
    assert first_wave
    keep_reconciling(deployment, EXPORTER)
    assert deleted_pods(deployment) == first_wave
    assert primaries(deployment) == before
    assert all(is_ready(kubernetes.members[name]) for name in before)

    assert deployment.reconcile().report.healthy  # the commit is reverted
    assert deleted_pods(deployment) == 2 * first_wave
    assert [*end_faults(deployment)] == []


def test_a_corrected_image_reaches_the_pod_that_was_left_to_the_kubelet():
    deployment = deployed("sentinel", EXPORTER)
    pod = stop_sidecars(deployment)
    keep_reconciling(deployment, times=2)
    broken = uids(deployment)[pod]

    def repair_with_new_pod():
        if uids(deployment).get(pod) != broken:
            deployment.kubernetes.crashing_sidecars.clear()

    deployment.clock.every(0.25, repair_with_new_pod)
    assert deployment.reconcile({"exporter": {"image": "exporter:2"}}).report.healthy
    assert "exporter:1" not in str(deployment.kubernetes.members)


@pytest.mark.parametrize("code", [None, 403], ids=["no event", "events are forbidden"])
def test_a_trial_without_a_pod_needs_no_event(code):
    deployment = deployed("standalone")
    deployment.fault = lambda _, target: code if "/events" in target and "-trial-" in target else None
    # The namespace refuses the small pod. The second try has the resources of a server.
    deployment.kubernetes.only_limit = "1Gi"
    assert deployment.deploy(EXPORTER, allow=RESTARTS).report.healthy
