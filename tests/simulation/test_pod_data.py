"""Pods whose volumes are gone, emptied or stale. No run is green over keys that it has given up without a consent."""

import pytest
from tests.kit.fake_kubernetes.controllers import CLAIM, is_ready
from tests.kit.fake_kubernetes.judge import end_faults
from tests.kit.fake_kubernetes.runs import KEYS, MODES, deployed

from shardwright.app.backup.last_with_data import BackupWithData
from shardwright.app.data_safety.restore_hints import RestoreHints
from shardwright.errors import PlanError
from shardwright.model.run import Command

STOPS, STARTS_EMPTY = ("stops-servers",), ("starts-empty",)
REPLICATED = ("cluster", "sentinel", "two-copies")


def with_counted_keys(mode, edit=None):
    deployment = deployed(mode, edit)
    deployment.api.remove("ConfigMap", "cache.key-counts")  # so few keys would not renew it
    deployment.deploy()
    return deployment


def delete_claims(deployment):
    for name in deployment.kubernetes.with_servers:
        deployment.api.delete(CLAIM, f"data-{name}")
        deployment.api.delete("Pod", name)
    deployment.clock.sleep(40)


def delete_claims_after(deployment, command):
    deployment.run(command, allow=STOPS)
    deployment.clock.sleep(5)
    for name in [*deployment.api.objects[CLAIM]]:
        deployment.api.delete(CLAIM, name)
    deployment.clock.sleep(5)


def remove_and_delete_claims(deployment):
    delete_claims_after(deployment, Command.REMOVE)


def delete_files(deployment):
    kubernetes = deployment.kubernetes
    for name in kubernetes.with_servers:
        server = kubernetes.server(name)
        kubernetes.servers.stop(server)
        server.aof = server.snapshot = None
        server.note_base()
    deployment.clock.sleep(40)


def serving_pods(deployment):
    return [name for name, pod in deployment.kubernetes.with_servers.items() if is_ready(pod)]


@pytest.mark.parametrize(
    ("mode", "loss"),
    [
        *((mode, delete_claims) for mode in REPLICATED),
        *((mode, remove_and_delete_claims) for mode in MODES),
        ("sentinel", delete_files),
    ],
)
def test_a_deploy_asks_before_it_opens_pods_without_their_keys(mode, loss):
    deployment = with_counted_keys(mode)
    loss(deployment)
    with pytest.raises(PlanError, match=r"starts-empty: .* the last deploy found 12 keys") as refusal:
        deployment.deploy()
    assert deployment.deploy(dry=True).error.message == refusal.value.message
    with pytest.raises(PlanError, match="starts-empty"):
        deployment.reconcile()  # a new one, which knows no volumes
    deployment.clock.sleep(30)
    assert serving_pods(deployment) == []

    assert deployment.deploy(allow=STARTS_EMPTY).report.healthy
    assert deployment.deploy().report.healthy


def test_a_single_server_that_serves_again_holds_up_no_deploy():
    deployment = with_counted_keys("standalone")
    delete_claims(deployment)
    assert serving_pods(deployment) == ["cache-server-0"]
    assert "keys-missing" in [finding.code for finding in deployment.deploy().report.findings]


def test_a_cache_without_persistence_starts_empty_without_a_question():
    deployment = with_counted_keys("sentinel", {"persistence": {"aof": False, "save": []}})
    for name in deployment.kubernetes.members:
        deployment.api.delete("Pod", name)
    deployment.clock.sleep(40)
    assert deployment.deploy().report.healthy


def test_stopped_pods_start_without_their_claims():
    """No deploy could give the consent, because it refuses stopped pods."""
    deployment = with_counted_keys("standalone")
    delete_claims_after(deployment, Command.STOP)
    deployment.run(Command.START)
    assert serving_pods(deployment) == ["cache-server-0"]


def test_a_backup_is_a_reason_to_ask_unless_the_data_was_deleted_on_purpose(tmp_path, monkeypatch):
    deployment = with_counted_keys("sentinel")
    backup = BackupWithData("cache-1", "2020-01-01T00:00:00Z", 500, "/backups/cache-1")
    monkeypatch.setattr(RestoreHints, "backup", lambda *_, **__: backup)
    deployment.run(Command.REMOVE, delete_data="cache", reports=tmp_path / "own")
    deployment.clock.sleep(5)
    with pytest.raises(PlanError, match="has 500 keys") as refusal:
        deployment.deploy(reports=tmp_path / "fresh-clone")
    assert "from_backup=/backups/cache-1" in refusal.value.hint
    assert deployment.api.objects["StatefulSet"] == {}
    assert deployment.deploy(reports=tmp_path / "own").report.healthy


@pytest.mark.parametrize("mode", REPLICATED)
def test_a_stale_replica_with_the_latest_rewrite_does_not_lead_after_all_pods_were_killed(mode):
    deployment = deployed(mode)
    kubernetes, stale = deployment.kubernetes, deployment.kubernetes.replica()
    servers = {name: kubernetes.server(name) for name in kubernetes.with_servers}
    kubernetes.crash(stale)
    later_keys = {f"later-{n}": "value" for n in range(12)}
    deployment.write_keys(later_keys)
    # The fakes can't cut one link. So the replica is down instead, and only its file gets the time of a rewrite.
    for name in sorted(servers, key=lambda name: name == stale):
        deployment.clock.sleep(10)
        if name == stale:
            servers[name].aof = servers[name].aof._replace(written=deployment.clock.now())
            servers[name].note_base()
        else:
            servers[name].rewrite()
    kubernetes.crashing.update(kubernetes.members)
    deployment.clock.sleep(5)
    deployment.run(Command.REMOVE, allow=STOPS)
    deployment.clock.sleep(5)
    kubernetes.crashing.clear()

    assert deployment.deploy().report.healthy
    assert [*end_faults(deployment, KEYS | later_keys)] == []
