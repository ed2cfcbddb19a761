"""Each deploy retires the data files of pods without persistence, whoever has left them."""

import itertools
from contextlib import suppress

import pytest
from tests.kit.fake_cluster.transport import Killed
from tests.kit.fake_kubernetes.controllers import FakeKubernetes
from tests.kit.fake_kubernetes.runs import deployed

from shardwright.errors import ApplyError, PlanError
from shardwright.model.run import Command
from shardwright.platforms.kubernetes.control.client.port_forward import StreamDenied

AOF, SNAPSHOTS, CACHE = None, {"persistence": {"aof": False}}, {"persistence": {"aof": False, "save": []}}
NO_CLAIMS = CACHE | {"kubernetes": {"storage": {"emptyDir": True}}}
WITH_CLAIMS = CACHE | {"kubernetes": {"storage": {"emptyDir": False}}}
CONSENT = ("shortens-durability",)
RESTART = ("restarts-without-replica", "restart-loses-keys")
POD = "cache-server-0"


@pytest.fixture
def retirements(monkeypatch):
    """The pods in which the script that retires files has run."""
    script, pods = FakeKubernetes.script, []

    def noting_script(kubernetes, pod, text):
        if " sh retire " in text:
            pods.append(pod)
        return script(kubernetes, pod, text)

    monkeypatch.setattr(FakeKubernetes, "script", noting_script)
    return pods


def with_files(edit):
    deployment = deployed("standalone", edit)
    deployment.kubernetes.server(POD).save()
    assert has_files(deployment)
    return deployment


def has_files(deployment):
    server = deployment.kubernetes.server(POD)
    return server.aof is not None or server.snapshot is not None


def is_killed_at(deployment, effect):
    effects = itertools.count(1)
    deployment.is_killed = lambda: next(effects) == effect
    with suppress(Killed):
        deployment.deploy(CACHE, allow=CONSENT)
        return False
    deployment.is_killed = bool
    deployment.clock.sleep(120)  # its lock expires
    return True


@pytest.mark.parametrize("before", [AOF, SNAPSHOTS], ids=["aof", "snapshots"])
def test_the_next_deploy_retires_the_files_that_a_killed_one_has_left(before):
    for effect in itertools.count(1):
        deployment = with_files(before)
        if not is_killed_at(deployment, effect):
            break
        deployment.reconcile(CACHE, CONSENT)
        assert not has_files(deployment), effect
    assert not has_files(deployment)


def test_the_next_deploy_retires_the_files_of_a_pod_that_did_not_answer(monkeypatch):
    deployment = with_files(SNAPSHOTS)
    with monkeypatch.context() as patches:
        patches.setattr(FakeKubernetes, "script", lambda *_: [])
        deployment.deploy(CACHE, allow=CONSENT)
    assert f"{POD} may keep old data files" in deployment.warnings[-1]
    deployment.deploy(CACHE)
    assert not has_files(deployment)


def test_no_file_is_retired_once_persistence_is_back(monkeypatch):
    deployment = with_files(SNAPSHOTS)
    with monkeypatch.context() as patches:
        patches.setattr(FakeKubernetes, "script", lambda *_: [])
        deployment.deploy(CACHE, allow=CONSENT)
    deployment.deploy()
    assert has_files(deployment)


def test_a_removed_server_that_comes_back_as_a_cache_loses_its_snapshot():
    deployment = with_files(SNAPSHOTS)
    deployment.run(Command.REMOVE, allow=("stops-servers",))
    deployment.clock.sleep(5)
    deployment.deploy(CACHE, allow=CONSENT)
    assert not has_files(deployment)


def keys_of(deployment):
    kubernetes = deployment.kubernetes
    return {key for pod in kubernetes.with_servers for key in kubernetes.server(pod).keys}


@pytest.mark.parametrize("verb", [Command.REMOVE, Command.STOP])
@pytest.mark.parametrize("mode", ["standalone", "cluster"])
def test_servers_that_are_down_load_their_snapshots_and_need_a_consent_to_end_them(mode, verb):
    deployment = deployed(mode, SNAPSHOTS)
    keys = keys_of(deployment)
    assert keys
    deployment.run(verb, allow=("stops-servers",))
    deployment.clock.sleep(30)
    if verb is Command.STOP:
        deployment.run(Command.START, WITH_CLAIMS)
    with pytest.raises(PlanError, match="shortens-durability"):
        deployment.deploy(WITH_CLAIMS)
    assert keys_of(deployment) == keys
    deployment.deploy(WITH_CLAIMS, allow=CONSENT)
    assert keys_of(deployment) == keys


def test_a_removed_cache_with_replicas_loads_no_snapshot():
    deployment = deployed("cluster", WITH_CLAIMS)
    for pod in deployment.kubernetes.with_servers:
        deployment.kubernetes.server(pod).save()
    deployment.run(Command.STOP, allow=("stops-servers", "restart-loses-keys"))
    deployment.clock.sleep(30)
    deployment.run(Command.REMOVE)
    deployment.clock.sleep(30)
    deployment.deploy()
    assert keys_of(deployment) == set()


def fail_retirements(monkeypatch, error):
    script = FakeKubernetes.script

    def failing_script(kubernetes, pod, text):
        if " sh retire " in text:
            raise error
        return script(kubernetes, pod, text)

    monkeypatch.setattr(FakeKubernetes, "script", failing_script)


def test_a_cache_keeps_running_if_its_files_cannot_be_moved(monkeypatch):
    deployment = with_files(CACHE)
    pid = deployment.kubernetes.server(POD).pid
    fail_retirements(monkeypatch, TimeoutError("timed out"))
    with pytest.raises(ApplyError, match="could not be moved") as failure:
        deployment.run(Command.RESTART, allow=RESTART)
    assert failure.value.code == "restart-failed"
    assert deployment.kubernetes.server(POD).pid == pid


@pytest.mark.parametrize(
    ("cache", "error"), [(CACHE, StreamDenied("forbidden")), (NO_CLAIMS, TimeoutError())], ids=["no-exec", "emptyDir"]
)
def test_a_cache_restarts_without_the_right_to_exec_or_without_a_claim(monkeypatch, cache, error):
    deployment = deployed("standalone", cache)
    pid = deployment.kubernetes.server(POD).pid
    fail_retirements(monkeypatch, error)
    deployment.run(Command.RESTART, allow=RESTART)
    assert deployment.kubernetes.server(POD).pid != pid


@pytest.mark.parametrize("cache", [CACHE, NO_CLAIMS], ids=["claim", "emptyDir"])
def test_a_routine_deploy_retires_a_snapshot_that_an_operator_has_saved(cache):
    deployment = with_files(cache)
    deployment.reconcile()
    assert not has_files(deployment)
    assert deployment.warnings == []


@pytest.mark.parametrize(
    ("mode", "edit"),
    [
        ("standalone", SNAPSHOTS),
        ("standalone", CACHE | {"settings": {"shutdown-on-sigterm": "save"}}),
        ("cluster", NO_CLAIMS),
    ],
    ids=["snapshots", "saves-on-exit", "replicas-without-claims"],
)
def test_a_deploy_leaves_the_files_of_other_pods(retirements, mode, edit):
    deployed(mode, edit).reconcile()
    assert retirements == []
