"""One CA in several checkouts, and one checkout for several deployments. Real servers, judged by openssl and redis-py."""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest
import redis
from tests.kit.projects.ansible_runs import Played
from tests.kit.projects.certificates import openssl, served_certificate
from tests.kit.projects.environments import CANARY, Environment
from tests.kit.projects.local_cluster import STANDALONE, Local, claimed
from tests.kit.projects.local_sentinels import Deployment

pytestmark = pytest.mark.engine


@pytest.fixture
def local(tmp_path: Path) -> Iterator[Local]:
    with claimed(tmp_path / "laptop") as made:
        yield made


class Clone(Environment):
    """A fresh clone, with only the files of the CA that a CI job gets."""

    def __init__(self, local: Local, *, ci: bool = True) -> None:
        directory, self.ci = local.directory.with_name("clone"), ci
        shutil.rmtree(directory, ignore_errors=True)
        super().__init__(directory, (local.directory / "cluster.yml").read_text().replace("./base", str(local.base)))
        (directory / "tls").mkdir()
        for name in ("ca.crt", "ca.key", "previous.crt"):
            if (local.directory / "tls" / name).exists():
                shutil.copy(local.directory / "tls" / name, directory / "tls")

    def environ(self) -> dict[str, str]:
        return super().environ() | ({"CI": "true"} if self.ci else {})


def standalone(local: Local, address: str = "127.0.0.1", port: int = 0) -> str:
    spec = STANDALONE.format(name=local.name, port=port or local.ports[0])
    return spec.replace("127.0.0.1", address) + "tls: true\n"


def succeeds(project: Environment, *words: str) -> str:
    result = project.shardwright(*words, ".")
    assert result.code == 0, result
    return result.out


def begin_change_of_ca(local: Local) -> None:
    tls = local.directory / "tls"
    (tls / "ca.crt").rename(tls / "previous.crt")
    (tls / "ca.key").unlink()
    succeeds(local, "deploy")


def answers(port: int, ca: Path) -> bool:
    with redis.Redis("127.0.0.1", port, password=CANARY, ssl=True, ssl_ca_certs=str(ca)) as client:
        return client.ping()


@pytest.mark.long
def test_a_ci_job_leaves_the_certificates_alone_and_the_operator_changes_the_ca(local: Local) -> None:
    tls, port = local.directory / "tls", local.ports[0]
    local.write(standalone(local))
    succeeds(local, "deploy")
    succeeds(Clone(local), "drift", "--hosts")

    begin_change_of_ca(local)
    key_file = local.base / f"config/{local.name}/server.pem"
    before = key_file.read_text()
    key_file.chmod(0o644)
    succeeds(Clone(local), "deploy")
    assert answers(port, tls / "previous.crt")
    assert key_file.read_text() == before
    assert key_file.stat().st_mode & 0o777 == 0o600

    for path in tls.glob("*.pem"):
        path.unlink()
    succeeds(local, "deploy")
    assert answers(port, tls / "ca.crt")


@pytest.mark.long
@pytest.mark.parametrize("mode", ["cluster", "sentinel"])
def test_fresh_clones_change_nothing_at_any_step_of_a_new_ca(local: Local, mode: str) -> None:
    tls = local.directory / "tls"
    spec = local.spec("tls: true")
    if mode == "sentinel":
        spec = Deployment(local.directory, range(local.ports[0], local.ports[3])).spec("tls: true")
    local.write(spec)
    succeeds(local, "deploy")
    first = served_certificate(local.ports[0], tls / "ca.crt")
    succeeds(Clone(local), "restart")
    assert served_certificate(local.ports[0], tls / "ca.crt") == first

    def clones_change_nothing() -> None:
        for ci in (True, False):
            clone = Clone(local, ci=ci)
            assert "tls-not-loaded" not in succeeds(clone, "verify")
            succeeds(clone, "drift")
            succeeds(clone, "drift", "--hosts")
            assert "nothing was changed" in succeeds(clone, "deploy")

    begin_change_of_ca(local)
    clones_change_nothing()
    assert served_certificate(local.ports[0], tls / "previous.crt") == first
    for path in tls.glob("*.pem"):
        path.unlink()
    succeeds(local, "deploy")
    (tls / "previous.crt").unlink()
    succeeds(Clone(local), "deploy")
    clones_change_nothing()
    succeeds(local, "drift")
    assert answers(local.ports[0], tls / "ca.crt")


@pytest.mark.long
def test_a_job_replaces_a_certificate_without_its_key_and_the_operator_accepts_the_new_one(local: Local) -> None:
    local.write(standalone(local))
    succeeds(local, "deploy")
    key_file = local.base / f"config/{local.name}/server.pem"
    key_file.write_text(key_file.read_text()[:-100])
    succeeds(Clone(local), "deploy")
    assert openssl("pkey", "-in", key_file, "-pubout") == openssl("x509", "-in", key_file, "-noout", "-pubkey")
    succeeds(local, "drift")


def second_deployment(local: Local) -> str:
    """The same name, on another address. It has its own files on the host, as another machine would."""
    return standalone(local, "127.0.0.2", local.ports[1]).replace("./base", "./base/production")


@pytest.mark.long
def test_a_second_deployment_asks_before_it_shares_the_ca(local: Local) -> None:
    tls = local.directory / "tls"
    local.write(standalone(local))
    succeeds(local, "deploy")
    before = {name: (tls / name).read_text() for name in ("ca.crt", "ca.key", "here.pem")}

    local.write(second_deployment(local))
    for verb in ("plan", "deploy"):  # the preview has issued a certificate, too
        refused = local.shardwright(verb, ".")
        assert refused.code == 4, refused
        assert "starts-second-cluster" in refused.out + refused.err
    assert not (local.base / "production/config").exists()
    assert {name: (tls / name).read_text() for name in before} == before

    succeeds(local, "deploy", "--allow", "starts-second-cluster")
    assert (tls / "ca.crt").read_text() == before["ca.crt"]
    local.write(standalone(local))
    assert "nothing was changed" in succeeds(local, "deploy")


@pytest.mark.long
def test_ansible_asks_before_it_shares_the_ca(local: Local) -> None:
    local.write(standalone(local))
    succeeds(local, "deploy")
    played = Played(local.directory, second_deployment(local))
    for options in (("--check",), ()):
        refused = played.play(*options)
        assert refused.code != 0, refused
        assert "shardwright_allow=starts-second-cluster" in refused.out + refused.err
    assert not (local.base / "production/config").exists()
    allowed = played.play("-e", "shardwright_allow=starts-second-cluster")
    assert allowed.code == 0, allowed
    assert "127.0.0.2" in openssl("x509", "-noout", "-subject", "-in", local.directory / "tls/here.pem")
    assert played.play().changed_nothing


@pytest.mark.long
def test_a_checkout_without_the_ca_does_not_give_stopped_servers_a_new_one(local: Local) -> None:
    local.write(standalone(local))
    succeeds(local, "deploy")
    succeeds(local, "stop", "--allow", "stops-servers")
    clone = Clone(local, ci=False)
    shutil.rmtree(clone.directory / "tls")
    for verb in ("plan", "deploy"):
        refused = clone.shardwright(verb, ".")
        assert refused.code == 4, refused
        assert "[tls-other-ca]" in refused.out + refused.err
    played = Played(clone.directory, (clone.directory / "cluster.yml").read_text()).play()
    assert played.code != 0, played
    assert "tls-other-ca" in played.out + played.err
    shutil.copytree(local.directory / "tls", clone.directory / "tls", dirs_exist_ok=True)
    assert "tls-new-ca" not in succeeds(clone, "deploy")
    assert answers(local.ports[0], local.directory / "tls/ca.crt")


@pytest.mark.long
@pytest.mark.parametrize("way", ["change", "remove", "reinstall"])
def test_stopped_servers_get_a_new_ca_on_purpose(local: Local, way: str) -> None:
    tls = local.directory / "tls"
    local.write(standalone(local))
    succeeds(local, "deploy")
    old_copy = shutil.copytree(tls, local.directory / "old")
    succeeds(local, "stop", "--allow", "stops-servers")
    if way == "change":
        begin_change_of_ca(local)
        for path in tls.glob("*.pem"):
            path.unlink()
    elif way == "remove":
        shutil.rmtree(tls)
        succeeds(local, "remove")
    else:
        shutil.rmtree(tls)
        shutil.rmtree(local.base)
    succeeds(local, "deploy")
    assert answers(local.ports[0], tls / "ca.crt")

    succeeds(local, "stop", "--allow", "stops-servers")
    shutil.rmtree(tls)
    old_copy.rename(tls)
    refused = local.shardwright("deploy", ".")
    assert refused.code == 4, refused
    assert "[tls-other-ca]" in refused.out + refused.err
