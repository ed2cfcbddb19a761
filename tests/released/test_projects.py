"""Today's code takes over the project of each release, with its scripts, data directories, marks, CA and ledger."""

import json
import shutil

import pytest
import redis
from tests.kit.ports import block, fixed_ports
from tests.released.project import KEYS, VERSIONS, unpack

from shardwright.platforms.hosts.bundle.lookup import default_bundle

pytestmark = pytest.mark.engine

NEEDS_AGE = pytest.mark.skipif(not shutil.which("age"), reason="age is not installed")
NEWEST = pytest.mark.parametrize("running", VERSIONS[-1:], indirect=True)


def with_engine(version, directory):
    project = unpack(version, directory)
    project.follow_the_changelog()
    shutil.copy(default_bundle(), project.directory / "engine.tar.gz")
    return project


def node_ids(project):
    lines = [line for path in project.base.glob("data/*/*/nodes.conf") for line in path.read_text().splitlines()]
    return sorted(line.split()[0] for line in lines if "myself" in line)


def stored(project):
    with project.client() as cluster:
        return {key: cluster.get(key) for key in cluster.scan_iter("key:*")}


@pytest.fixture(scope="module")
def running(request, tmp_path_factory):
    """The project, deployed by its own script without any consent. Its data directories are tied to their ports."""
    project = with_engine(request.param, tmp_path_factory.mktemp("running"))
    (project.environment / "tls/local.pem").unlink(missing_ok=True)  # the CA's key must issue a new one
    with fixed_ports(project.ports):
        try:
            project.pyinfra("cluster")
            yield project
        finally:
            project.stop()


@pytest.mark.parametrize("running", VERSIONS, indirect=True)
@pytest.mark.sampled(0, always=[VERSIONS[0], VERSIONS[-1]])
class TestEachRelease:
    def test_the_servers_keep_their_keys_and_identities(self, running, tmp_path):
        assert stored(running) == KEYS
        before = node_ids(unpack(running.version, tmp_path))
        assert len(before) == 6
        assert node_ids(running) == before

    @pytest.mark.covers("`ledger`")
    def test_the_ledger_is_continued_and_reports_stay(self, running, tmp_path):
        old, reports = unpack(running.version, tmp_path).directory / "reports", running.directory / "reports"
        before, ledger = (old / "ledger.jsonl").read_text(), (reports / "ledger.jsonl").read_text()
        assert ledger.startswith(before)
        assert json.loads(ledger.removeprefix(before).splitlines()[0])["run"]["verdict"] == "proved"
        assert f"{len(ledger.splitlines())} runs" in running.shardwright("ledger", "verify").stdout
        newest = max(old.glob(f"{running.name}-*.json"))
        assert (reports / newest.name).read_bytes() == newest.read_bytes()

    @pytest.mark.long
    def test_its_other_scripts_work(self, running):
        for script in ("verify", "drift", "prune"):
            running.pyinfra(script)


@NEWEST
def test_clients_that_trust_the_old_ca_connect(running, tmp_path):
    with unpack(running.version, tmp_path).client(redis.Redis) as server:
        assert server.ping()
    assert (running.environment / "tls/local.pem").exists()


def test_the_restore_script_of_0_2_0_deploys_no_empty_cluster(tmp_path):
    project = with_engine("0.2.0", tmp_path)
    shutil.rmtree(project.base)
    assert "from_backup" in project.pyinfra("restore", exits=(2,)).stderr
    assert not project.base.exists()


@pytest.mark.long
@NEEDS_AGE
@pytest.mark.parametrize("version", VERSIONS[1:])
def test_an_encrypted_backup_is_restored_by_the_old_script(version, tmp_path):
    project = with_engine(version, tmp_path)
    shutil.rmtree(project.base)
    with block() as ports:
        project.spec.write_text(project.spec.read_text().replace(str(project.ports), str(list(ports[:6]))))
        project.ports = ports[:6]
        try:
            project.pyinfra("restore", "from_backup=encrypted", "identity=age.key")
            assert stored(project) == KEYS
            with project.client() as cluster:
                assert cluster.expiretime("key:0") == 4_102_444_800
        finally:
            project.stop()
