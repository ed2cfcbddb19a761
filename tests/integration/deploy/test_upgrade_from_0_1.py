"""This shardwright takes over a cluster that 0.1.0 deployed. 0.1.0 comes from the history of this repository."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest
from redis.cluster import RedisCluster
from tests.kit.projects.environments import CANARY, PYINFRA, ROOT, Environment, client
from tests.kit.projects.local_cluster import claimed

from shardwright.platforms.hosts.bundle.lookup import default_bundle

pytestmark = [pytest.mark.long, pytest.mark.engine]
RELEASE = "bb5b5082562b949aa9fc028f3f6926f01198d907"


@pytest.fixture
def old(tmp_path: Path) -> Path:
    """The files of 0.1.0."""
    archive = subprocess.run(["git", "archive", RELEASE], cwd=ROOT, capture_output=True, check=False)
    if archive.returncode:
        pytest.skip("this checkout lacks the history with 0.1.0")
    (directory := tmp_path / "0.1.0").mkdir()
    subprocess.run(["tar", "-x"], input=archive.stdout, cwd=directory, check=True)
    return directory


def deploy(project: Environment, old: Path, **variables: str) -> str:
    """Run the deploy script of 0.1.0, and return what it printed."""
    words = [PYINFRA, "-y", project.directory / "inventory.py", old / "deploy/cluster.py"]
    environment = project.environ() | variables
    done = subprocess.run(words, cwd=project.directory, env=environment, capture_output=True, text=True, timeout=240)
    assert done.returncode == 0, done.stderr
    return done.stdout + done.stderr


def test_servers_data_and_ledger_stay(tmp_path: Path, old: Path) -> None:
    with claimed(tmp_path / "project") as local:
        local.write(
            local.spec().replace("engine: bundled", f"engine: {{product: bundled, bundle: {default_bundle()}}}")
        )
        (local.directory / "inventory.py").write_text((old / "inventories/local/inventory.py").read_text())
        deploy(local, old, PYTHONPATH=str(old / "deploy"))
        guard = local.base / f"prefix/{local.name}/shardwright-guard"
        assert "handover" not in guard.read_text(), "0.1.0 had no handover, so another version has deployed"
        with RedisCluster("127.0.0.1", local.ports[0], password=CANARY) as cluster:
            for n in range(100):
                cluster.set(f"key:{n}", n)

        def servers() -> list[tuple[str, str, str]]:
            clients = [client("127.0.0.1", port) for port in local.ports]
            return [(c.info()["run_id"], c.info()["role"], c.execute_command("CLUSTER MYID")) for c in clients]

        before = servers()
        assert "proved: 3 shards" in deploy(local, old)
        assert "handover" in guard.read_text()
        assert servers() == before
        assert "proved: 3 shards" in deploy(local, old)  # with nothing else to do, it brings the watcher
        assert {run_id for run_id, *_ in servers()}.isdisjoint(run_id for run_id, *_ in before)
        with RedisCluster("127.0.0.1", local.ports[0], password=CANARY) as cluster:
            assert [int(cluster.get(f"key:{n}")) for n in range(100)] == [*range(100)]
        assert "nothing was changed" in deploy(local, old)
        ledger = local.shardwright("ledger", "verify")
        assert (ledger.code, "4 runs" in ledger.out) == (0, True), ledger
