"""Logins on a real Kubernetes, and what the real kubectl makes of the kubeconfig files that shardwright is tested with."""

import json
import os
import secrets
import subprocess

import pytest
from tests.kit.kubernetes.kubeconfigs import CASES, login_site
from tests.kit.pods.deployment import import_engine, pods_of
from tests.kit.projects.environments import CANARY
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.kubernetes, pytest.mark.timeout(600)]
SMALL = ("name: cache", "name: cache\nreplicas: 0")
RESTRICTED = {
    "runAsNonRoot": True,
    "runAsUser": 999,
    "readOnlyRootFilesystem": True,
    "allowPrivilegeEscalation": False,
    "capabilities": {"drop": ["ALL"]},
    "seccompProfile": {"type": "RuntimeDefault"},
}


@pytest.fixture(scope="module")
def lab(kubernetes):
    if kubernetes.lab is None:
        pytest.skip("these tests need the lab's kubectl, and give an image to its nodes")
    return kubernetes.lab


@pytest.fixture(scope="module")
def pods(lab, tmp_path_factory):
    directory = tmp_path_factory.mktemp("logins")
    with pods_of(lab, directory, import_engine(lab, directory), f"logins-{secrets.token_hex(3)}") as made:
        yield made


@pytest.mark.long
def test_kubectl_has_the_identity_that_each_case_says(lab, tmp_path):
    found = {}
    with login_site(tmp_path) as site:
        for number, (name, case) in enumerate(CASES.items()):
            home = tmp_path / str(number)
            directory = site.write(home, case.files)
            paths = ":".join(str(directory / path) for path in case.paths)
            variables = {"KUBECONFIG": paths, "HOME": str(home), "PATH": f"{home / 'bin'}:{os.environ['PATH']}"}
            words = [lab.kubectl_command()[0], "get", "--raw=/api"]
            done = subprocess.run(
                words, env=variables, cwd=home / "work", stdin=subprocess.DEVNULL, capture_output=True, timeout=60
            )
            found[name] = site.identity() if done.returncode == 0 else done.stderr
    assert found == {name: case.identity for name, case in CASES.items()}


@pytest.mark.long
def test_an_administrator_has_only_the_rights_of_the_user_in_as(pods):
    def deploy_as(user, source):
        file = pods.directory / "as.kubeconfig"
        file.write_text(source.read_text())
        own = pods.lab.kubectl(f"--kubeconfig={file}", "config", "view", "--minify", "-ojsonpath={.users[0].name}")
        pods.lab.kubectl(f"--kubeconfig={file}", "config", "set", f"users.{own}.act-as", user)
        return pods.run("deploy", "--dry")

    pods.write(SMALL, ("deployer.kubeconfig", "as.kubeconfig"))
    code, said = deploy_as("nobody", pods.lab.kubeconfig)
    assert (code, "[kubernetes-forbidden]" in said) == (3, True), said
    code, said = deploy_as("nobody", pods.directory / "deployer.kubeconfig")
    assert (code, "[kubernetes-login]" in said, "correct as" in said) == (3, True, True), said
    code, said = deploy_as(f"system:serviceaccount:{pods.space}:deployer", pods.lab.kubeconfig)
    assert (code, "StatefulSet" in said) == (0, True), said


@pytest.mark.long
def test_a_pod_deploys_with_its_service_account(pods, tool_image):
    """It has no kubeconfig and names no namespace. Only /tmp is writable."""
    pods.write(SMALL, ("  kubeconfig: deployer.kubeconfig\n", ""), (f"  namespace: {pods.space}\n", ""))
    pods.kubectl("create", "configmap", "spec", f"--from-file={pods.directory / 'cluster.yml'}")
    container = {
        "name": "tool",
        "image": tool_image,
        "imagePullPolicy": "Never",
        "command": ["shardwright", "deploy", "/spec"],
        "workingDir": "/tmp",
        "env": [{"name": "SHARDWRIGHT_PASSWORD", "value": CANARY}],
        "securityContext": RESTRICTED,
        "volumeMounts": [{"name": "spec", "mountPath": "/spec"}, {"name": "tmp", "mountPath": "/tmp"}],
    }
    volumes = [{"name": "spec", "configMap": {"name": "spec"}}, {"name": "tmp", "emptyDir": {}}]
    spec = {"serviceAccountName": "deployer", "restartPolicy": "Never", "containers": [container], "volumes": volumes}
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "tool"}, "spec": spec}
    pods.lab.kubectl(f"--namespace={pods.space}", "create", "--filename=-", stdin=json.dumps(pod))
    phase = ("get", "pod", "tool", "--output=jsonpath={.status.phase}")
    wait_for(lambda: pods.kubectl(*phase) in ("Succeeded", "Failed"), limit=400)
    assert pods.kubectl(*phase) == "Succeeded", pods.kubectl("logs", "tool")
    assert pods.whole()
