"""Each deploy retires the data files of pods without persistence, whoever has left them."""

import itertools
from contextlib import suppress

import pytest
from tests.kit.fake_cluster.transport import Killed
from tests.kit.fake_kubernetes.controllers import FakeKubernetes
from tests.kit.fake_kubernetes.runs import deployed

from shardwright.model.run import Command

AOF, SNAPSHOTS, CACHE = None, {"persistence": {"aof": False}}, {"persistence": {"aof": False, "save": []}}
NO_CLAIMS = CACHE | {"kubernetes": {"storage": {"emptyDir": True}}}
CONSENT = ("shortens-durability",)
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
