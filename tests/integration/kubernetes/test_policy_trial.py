"""The trial of the NetworkPolicy before a new cluster. The lab enforces no policy, unless a test does that with iptables."""

from __future__ import annotations

import json
import secrets
import signal
import time

import pytest
from tests.kit.kubernetes.node_ssh import ssh_to_nodes
from tests.kit.pods.deployment import Pods, import_engine, pods_of
from tests.kit.pods.helm import needs_helm, release_of
from tests.kit.pods.network_policies import default_deny
from tests.kit.pods.policy_enforcer import enforcing
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.kubernetes, pytest.mark.timeout(600)]

SMALL = ("engine: valkey", "engine: valkey\nreplicas: 0")
LIMITED = ("  storage:", "  resources: {requests: {cpu: 10m, memory: 32Mi}, limits: {memory: 256Mi}}\n  storage:")
DEPLOY = ("deploy", "--allow", "deletes-volumes")


@pytest.fixture
def pods(kubernetes, tmp_path):
    if kubernetes.lab is None:
        pytest.skip("the nodes of a cluster that somebody else runs are not ours to change")
    image = import_engine(kubernetes.lab, tmp_path)
    with pods_of(kubernetes.lab, tmp_path, image, f"trial-{secrets.token_hex(3)}") as pods:
        yield pods


def names(pods: Pods, kinds: str = "pods,statefulsets,networkpolicies,persistentvolumeclaims,services") -> list[str]:
    return pods.kubectl("get", kinds, "--output=name").split()


@pytest.mark.long
def test_a_new_cluster_starts_only_once_the_network_enforces_policies(pods):
    """The namespace is restricted, denies all connections, and has room for only the three servers."""
    pods.lab.kubectl("apply", "--filename=-", stdin=json.dumps(default_deny(pods.space)))
    pods.kubectl("create", "quota", "small", "--hard=pods=3,limits.memory=768Mi")
    pods.write(SMALL, LIMITED, trusted=False)
    before = names(pods)

    code, output = pods.run(*DEPLOY)
    assert code == 4, output
    assert "bus-unprotected" in output
    assert names(pods) == before

    with enforcing(pods):
        code, output = pods.run(*DEPLOY)
        print(output)
        assert code == 0, output
    assert pods.whole()
    assert [name for name in names(pods) if "-bus-" in name or "trial" in name] == []


@pytest.mark.long
def test_the_run_after_a_killed_trial_deletes_its_objects(pods):
    pods.write(SMALL, trusted=False)
    code, output = pods.run(*DEPLOY, "--dry")
    assert "try with two temporary pods" in output
    assert names(pods) == []

    with pods.start(*DEPLOY) as process:
        wait_for(lambda: len(names(pods, "pods")) == 2, limit=120)
        process.send_signal(signal.SIGKILL)
    pods.kubectl("delete", "lease", "cache-deploy")
    pods.write(SMALL)
    code, output = pods.run(*DEPLOY)
    assert code == 0, output
    assert [name for name in names(pods) if "-bus-" in name or "trial" in name] == []


@pytest.mark.long
def test_a_quota_without_room_is_quoted(pods):
    pods.kubectl("create", "quota", "small", "--hard=pods=1")
    pods.write(SMALL, trusted=False)
    code, output = pods.run(*DEPLOY)
    assert code == 5, output
    assert "policy-untried" in output
    assert "exceeded quota" in " ".join(output.split())
    assert names(pods) == []


@pytest.mark.long
def test_directories_with_data_on_the_nfs_server_are_not_new(pods, tmp_path):
    """A node stands for the NFS server. It exports nothing, so the test ends when the claims exist."""
    lab, directory = pods.lab, f"/run/node/{pods.space}"
    lab.node("n1").exec("mkdir", directory)
    with ssh_to_nodes(lab, tmp_path) as ssh:
        login = f"{{user: root, port: {ssh.ports['n1']}, key: {ssh.key}, known_hosts: {ssh.known_hosts}}}"
        export = f"{{size: 1Gi, nfs: {{server: 127.0.0.1, path: {directory}, ssh: {login}}}}}"
        pods.write(SMALL, ("{size: 1Gi}", export), ("deployer.kubeconfig", str(lab.kubeconfig)), trusted=False)
        deploy = ("deploy", "--allow", "starts-second-cluster")  # other tests leave claims
        for _ in range(2):  # the first run creates the directories, but they are empty
            code, output = pods.run(*deploy)
            assert code == 4, output
            assert "bus-unprotected" in output

        lab.node("n1").exec("mkdir", f"{directory}/cache-shard-2-0/6379")
        with pods.start(*deploy) as process:
            try:
                wait_for(lambda: names(pods, "persistentvolumeclaims"), limit=120)
            finally:
                process.kill()


@pytest.mark.long
@needs_helm
def test_the_reconciler_says_why_it_is_blocked_and_does_not_try_again_soon(kubernetes, tool_image, tmp_path):
    with release_of(kubernetes.lab, tool_image, tmp_path) as release:
        pods = release.pods

        def trials() -> set[str]:
            return {name.partition(".")[0] for name in names(pods, "events") if "-bus-listen-" in name}

        pods.write(SMALL, trusted=False)
        release.finish(release.start_with_values("install"))
        wait_for(lambda: release.status().get("phase") == "Blocked", limit=200)
        assert release.status()["code"] == "bus-unprotected"
        assert "trusted_network: true" in release.status()["hint"]
        first = trials()
        assert first
        time.sleep(20)  # any other refusal is tried again after 5 s
        assert trials() == first
        assert names(pods, "statefulsets,persistentvolumeclaims") == []

        pods.write(SMALL)
        release.run("upgrade")
        assert pods.whole()
