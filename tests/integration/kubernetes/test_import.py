"""`shardwright import` into pods of a real Kubernetes. Judged by redis-py."""

from __future__ import annotations

import secrets
from pathlib import Path

import pytest
from tests.kit.engines.releases import release_or_skip
from tests.kit.imports.importing import contents, fill, old_server, raw, saved
from tests.kit.kubernetes import KubernetesCluster
from tests.kit.pods.deployment import import_engine, pods_of
from tests.kit.projects.environments import CANARY
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.kubernetes, pytest.mark.long, pytest.mark.timeout(1500)]


def test_pods_get_a_file_of_redis_8_after_an_interrupted_run(kubernetes: KubernetesCluster, tmp_path: Path) -> None:
    if kubernetes.lab is None:
        pytest.skip("images can't be given to the nodes of a cluster that somebody else runs")
    program, space = release_or_skip("redis", "8.8"), f"import-{secrets.token_hex(3)}"
    with old_server(tmp_path, program) as old:
        fill(old)
        wanted, file = contents([old]), saved(old, tmp_path / "dump.rdb")
    words = ("import", "--from", str(file), "--server", str(program))
    with pods_of(kubernetes.lab, tmp_path, import_engine(kubernetes.lab, tmp_path), space) as pods:
        pods.write(("name: cache", "name: cache\nreplicas: 0"))
        code, output = pods.run("deploy")
        assert code == 0, output
        servers = [raw(client.get_connection_kwargs()["host"], 6379, CANARY) for client in pods.clients()]

        with pods.start(*words, "--bandwidth", "10b") as process:
            try:
                wait_for(lambda: any(server.dbsize() for server in servers), "keys arrive", 240)
            finally:
                process.terminate()
            process.communicate()
        code, output = pods.run("status")
        assert (code, "import-unfinished" in output) == (1, True), output

        code, output = pods.run(*words)
        assert (code, "imported and compared" in output) == (0, True), output
        assert contents(servers) == wanted
        code, output = pods.run("verify")
        assert code == 0, output
