"""Pods whose CA is in a directory: other checkouts of it, and other deployments beside it."""

import shutil
from base64 import b64decode
from pathlib import Path

import pytest
from tests.kit.fake_kubernetes.runs import Deployment

from shardwright.adapters.certificate_files import certificates_of
from shardwright.errors import PlanError
from shardwright.model.run import Command


@pytest.fixture
def deployment(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    deployment = Deployment("sentinel")
    deployment.fields["tls"] = True  # after the constructor, which would put a CA into a Secret
    return deployment


def in_secret(deployment):
    return b64decode(deployment.api.objects["Secret"]["cache-tls"]["data"]["tls.crt"]).decode()


def uids(deployment):
    return {pod["metadata"]["uid"] for pod in deployment.kubernetes.members.values()}


def test_a_ci_job_keeps_the_certificate_and_a_deleted_file_replaces_it(deployment, tmp_path, monkeypatch):
    assert deployment.deploy().report.healthy
    first, pods = in_secret(deployment), uids(deployment)
    (tmp_path / "job/tls").mkdir(parents=True)
    for name in ("ca.crt", "ca.key"):
        shutil.copy(tmp_path / "tls" / name, tmp_path / "job/tls")
    with monkeypatch.context() as job:
        job.chdir(tmp_path / "job")
        job.setenv("CI", "true")
        assert not deployment.deploy(dry=True).changed
        assert deployment.deploy().report.healthy
    assert in_secret(deployment) == first
    assert uids(deployment) == pods

    Path("tls/pods.pem").unlink()
    assert deployment.deploy().report.healthy
    assert in_secret(deployment) != first
    assert in_secret(deployment) in Path("tls/pods.pem").read_text()


def test_a_first_deploy_asks_before_it_takes_the_ca_of_another_namespace(deployment):
    certificates_of(deployment.environment({"kubernetes": {"namespace": "staging"}}).spec)
    assert "starts-second-cluster" in str(deployment.deploy(dry=True).error)
    with pytest.raises(PlanError, match="starts-second-cluster"):
        deployment.deploy()
    assert "cache-tls" not in deployment.api.objects.get("Secret", {})
    assert deployment.deploy(allow=("starts-second-cluster",)).report.healthy
    assert not deployment.deploy(dry=True).changed


def test_a_checkout_without_the_ca_replaces_it_only_after_a_removal(deployment):
    assert deployment.deploy().report.healthy
    first = in_secret(deployment)
    with deployment.connection() as api:
        for kind in ("StatefulSet", "Pod"):
            for name in [*deployment.api.objects[kind]]:
                api.delete(kind, name)
    deployment.clock.sleep(120)
    assert not deployment.api.objects["Pod"]
    shutil.rmtree("tls")
    assert deployment.deploy(dry=True).error.code == "tls-other-ca"
    with pytest.raises(PlanError, match="trust a CA other than"):
        deployment.deploy()
    assert in_secret(deployment) == first

    deployment.run(Command.REMOVE)
    assert deployment.deploy().report.healthy
    assert in_secret(deployment) in Path("tls/pods.pem").read_text()
