"""The operator deploys with TLS. Then each verb runs in a fresh clone that has only the secrets, in CI and outside of it."""

import json
import os
import shlex
import shutil
import subprocess
from datetime import timedelta
from pathlib import Path

import pytest
import redis
from tests.kit.ports import block
from tests.kit.processes import kill_working_in
from tests.kit.projects.certificates import served_certificate
from tests.kit.projects.ci_jobs import LOCAL_INVENTORY, LOCAL_SPEC, Repository
from tests.kit.projects.environments import CANARY, NEXT, PYINFRA, Result

from shardwright.model.secret import Secret
from shardwright.server.certificates import current_time, new_leaf, open_ca

pytestmark = [pytest.mark.engine, pytest.mark.long, pytest.mark.timeout(900)]
KEYS = {f"key-{number}": str(number) for number in range(300)}
PROTECTED_CA = "tls: {ca_password: {env: CA_PASSWORD}}\n"


class Project:
    """The operator's checkout, and the servers that it has deployed."""

    def __init__(self, root, ports):
        self.root, self.ports = root, ports
        self.repository = Repository(root / "laptop")
        self.repository.add_project(
            "staging", LOCAL_INVENTORY, LOCAL_SPEC.format(ports=ports, root=root) + PROTECTED_CA
        )
        self.laptop = self.repository.path / "staging"
        self.ca = self.laptop / "tls-cache/ca.crt"
        self.options = {"password": CANARY, "ssl": True, "ssl_ca_certs": str(self.ca), "decode_responses": True}

    def on_laptop(self, line):
        return self._run(line, self.laptop, {})

    def in_clone(self, line, ci="true"):
        clone = self.root / "clone"
        shutil.rmtree(clone, ignore_errors=True)
        self.repository.git("clone", "-q", ".", str(clone))
        shutil.copy(self.ca.with_suffix(".key"), clone / "staging/tls-cache")
        return self._run(line, clone / "staging", {"CI": ci})

    def _run(self, line, folder, variables):
        env = {"PATH": f"{PYINFRA.parent}:{os.defpath}", "HOME": str(Path.home()), "LANG": "C.UTF-8"}
        env |= {"CACHE_PASSWORD": CANARY, "CA_PASSWORD": NEXT, **variables}
        words = shlex.split(line.format(root=self.root))
        done = subprocess.run(
            words, cwd=folder, env=env, input="", capture_output=True, text=True, timeout=240, check=False
        )
        return Result(done.returncode, done.stdout, done.stderr)

    def server(self, port):
        return redis.Redis("127.0.0.1", port, **self.options)

    def cluster(self):
        return redis.RedisCluster("127.0.0.1", self.ports[0], **self.options)

    def values(self):
        return self.cluster().mget_nonatomic([*KEYS])

    def certificates(self):
        return {served_certificate(port, self.ca) for port in self.ports}


@pytest.fixture(scope="module")
def project(tmp_path_factory):
    root = tmp_path_factory.mktemp("clones")
    with block(20) as ports:
        try:
            project = Project(root, [*ports[:6]])
            assert (first := project.on_laptop("pyinfra -y inventory.py deploy.py")).proved, first
            project.cluster().mset_nonatomic(KEYS)
            assert (counted := project.on_laptop("pyinfra -y inventory.py deploy.py")).proved, counted
            project.repository.git("add", "-f", str(project.ca))
            project.repository.commit()
            yield project
        finally:
            kill_working_in(root)


def test_a_clone_makes_the_operators_plan_and_another_clone_carries_it_out(project):
    spec = project.laptop / "cache.yml"
    spec.write_text(f"{spec.read_text()}settings: {{slowlog-max-len: 77}}\n")
    project.repository.commit()

    of_operator = json.loads(project.on_laptop("shardwright plan cache.yml --json").out)
    of_clone = json.loads(project.in_clone("shardwright plan cache.yml --json --out {root}/plan.json").out)
    deploy = project.in_clone("shardwright deploy cache.yml --plan {root}/plan.json", ci="")

    assert of_clone["fingerprint"] == of_operator["fingerprint"]
    assert of_clone["hosts"] == of_operator["hosts"]
    assert deploy.proved, deploy
    assert project.server(project.ports[0]).config_get("slowlog-max-len") == {"slowlog-max-len": "77"}


@pytest.mark.parametrize(
    "lines",
    [
        ["status cache.yml", "verify cache.yml", "logs cache.yml"],
        ["connect cache.yml", "render cache.yml", "storage check cache.yml"],
        ["apply cache.yml", "prune cache.yml"],
        ["stop cache.yml --allow stops-servers", "start cache.yml"],
        ["drill cache.yml --confirm-drill cache"],
        ["backup cache.yml", "backup drill cache.yml", "backup metrics cache.yml"],
        ["remove cache.yml --allow stops-servers", "deploy cache.yml"],
    ],
    ids=lambda lines: lines[0].split()[0],
)
def test_each_verb_works_in_a_clone_and_leaves_no_drift_for_the_operator(project, lines):
    for line in lines:
        result = project.in_clone(f"shardwright {line}")
        assert result.code == 0, result
        assert "tls-not-loaded" not in result.out + result.err

    assert project.values() == [*KEYS.values()]
    assert (drift := project.on_laptop("shardwright drift cache.yml --hosts")).code == 0, drift


def test_pyinfras_backup_follows_the_spec_in_a_clone(project):
    before = {*project.root.glob("backups/cache-*Z-????")}

    result = project.in_clone("pyinfra -y inventory.py shardwright.deploys.backup spec=cache.yml")

    assert result.code == 0, result
    (made,) = {*project.root.glob("backups/cache-*Z-????")} - before
    assert len([*made.glob("*.rdb")]) == 3


def test_a_clone_knows_the_counted_keys_and_the_operators_backup_and_restores_them(project):
    assert project.on_laptop("shardwright backup cache.yml").code == 0
    newest = max(project.root.glob("backups/cache-*Z-????"))
    project.cluster().flushall()

    verify = project.in_clone("shardwright verify cache.yml")
    restore = project.in_clone("shardwright restore cache.yml --from {root}/backups --keys *")

    assert "keys-missing" in verify.out, verify
    assert newest.name in verify.out
    assert restore.code == 0, restore
    assert project.values() == [*KEYS.values()]


def test_a_clone_imports_files(project):
    newest = max(project.root.glob("backups/cache-*Z-????"))
    sources = " ".join(f"--from {file}" for file in newest.glob("*.rdb"))
    project.cluster().flushall()

    result = project.in_clone(f"shardwright import cache.yml {sources}")

    assert result.code == 0, result
    assert project.values() == [*KEYS.values()]


def test_a_certificate_that_is_due_is_no_drift_and_the_deploy_of_a_clone_renews_it(project):
    ca = open_ca(project.ca.read_text(), Secret(project.ca.with_suffix(".key").read_text()), Secret(NEXT))
    due = new_leaf(ca, ("127.0.0.1", "local", "localhost"), current_time() - timedelta(days=320))
    file = project.root / "base/config/cache/server.pem"
    file.write_text(due.pem)
    for port in project.ports:
        project.server(port).config_set("tls-cert-file", str(file))

    drift = project.in_clone("shardwright drift cache.yml --hosts")
    assert drift.code == 0, drift
    assert project.certificates() == {due.certificate}

    deploy = project.in_clone("pyinfra -y inventory.py deploy.py")
    assert deploy.proved, deploy
    assert due.certificate not in project.certificates()
    assert (later := project.on_laptop("shardwright drift cache.yml --hosts")).code == 0, later
