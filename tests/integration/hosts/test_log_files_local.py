"""Servers on this machine with a `logfile`."""

from __future__ import annotations

from pathlib import Path

import pytest
from tests.kit.projects.environments import client
from tests.kit.projects.local_cluster import STANDALONE, claimed

pytestmark = pytest.mark.engine


@pytest.mark.long
def test_logs_and_errors_find_the_lines_of_a_logfile(tmp_path: Path) -> None:
    with claimed(tmp_path) as site:
        port = site.ports[0]
        settings = f'settings: {{logfile: "{tmp_path}/agent/{{port}}.log"}}\npersistence: {{aof: true}}\n'
        site.write(STANDALONE.format(name=site.name, port=port) + settings)
        deploy = site.shardwright("deploy", ".")
        assert deploy.code == 0, deploy
        assert "Ready to accept" in (tmp_path / f"agent/{port}.log").read_text()
        assert site.shardwright("logs", ".").out.count("Ready to accept") == 1

        client("127.0.0.1", port).set("key", "value")
        site.end()
        (snapshot,) = site.base.rglob("*.base.rdb")
        snapshot.write_bytes(snapshot.read_bytes()[:-8] + b"mismatch")
        failure = site.shardwright("deploy", ".")
        assert "Wrong RDB checksum" in failure.out + failure.err, failure


@pytest.mark.long
def test_a_running_cluster_gets_log_files_and_loses_them_again(tmp_path: Path) -> None:
    with claimed(tmp_path) as site:

        def logfiles() -> list[str]:
            return [client("127.0.0.1", port).config_get("logfile")["logfile"] for port in site.ports]

        assert site.run().proved
        usual = logfiles()
        site.write(site.spec(f'settings: {{logfile: "{tmp_path}/agent/{{port}}/{{port}}.log"}}'))
        assert site.run().proved
        assert logfiles() == [f"{tmp_path}/agent/{port}/{port}.log" for port in site.ports]
        assert site.shardwright("logs", ".", "-n", "all").out.count("Ready to accept") == 12
        pids = site.pids()
        assert site.run().proved
        assert site.pids() == pids
        site.write(site.spec())
        assert site.run().proved
        assert logfiles() == usual
