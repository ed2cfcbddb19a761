"""Servers of release 0.5.0 stay healthy with its defaults, and get today's without a restart or a consent."""

from __future__ import annotations

import subprocess

import pytest
from tests.kit.hints.typed_lines import succeeds
from tests.kit.projects.environments import SHARDWRIGHT
from tests.kit.projects.local_cluster import claimed
from tests.kit.projects.local_standalone import SENTINELS, at, write
from tests.released.record import check_out

pytestmark = [pytest.mark.engine, pytest.mark.long, pytest.mark.timeout(900)]
NAMES = ("save", "latency-monitor-threshold")


@pytest.mark.parametrize("verb", ["deploy", "restart"])
def test_servers_of_0_5_0_get_the_defaults(tmp_path, verb):
    release = check_out("0.5.0", tmp_path / "release").parent
    with claimed(tmp_path / "cache") as local:
        write(local, SENTINELS.replace("replicas: 1", "replicas: 2"), servers=3)
        variables = local.environ() | {"PYTHONPATH": str(release)}
        subprocess.run([SHARDWRIGHT, "deploy", "."], cwd=local.directory, env=variables, check=True, timeout=600)
        ports = local.ports[:3]
        at(ports[0]).set("kept", 1)

        def settings():
            return {tuple(at(port).config_get(name)[name] for name in NAMES) for port in ports}

        assert "more snapshots than wanted" in succeeds("shardwright status .", local)
        succeeds("shardwright restart . --dry", local)
        assert settings() == {("3600 1 300 100 60 10000", "0")}

        processes = [at(port).info()["run_id"] for port in ports]
        succeeds(f"shardwright {verb} .", local)
        assert settings() == {("3600 1", "100")}
        assert ([at(port).info()["run_id"] for port in ports] == processes) == (verb == "deploy")
        assert at(ports[0]).get("kept") == "1"
        succeeds("shardwright drift .", local)
