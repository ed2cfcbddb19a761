"""A cut-over under pyinfra, whose threads are greenlets, and under Ansible."""

from __future__ import annotations

from pathlib import Path

import pytest
from tests.kit.imports.importing import old_server, raw
from tests.kit.imports.live_imports import Writer, lasting, url_of
from tests.kit.loopback.servers import bundled_binary
from tests.kit.projects.ansible_runs import Played
from tests.kit.projects.environments import CANARY
from tests.kit.projects.local_cluster import claimed

pytestmark = [pytest.mark.engine, pytest.mark.long, pytest.mark.timeout(600)]


def test_pyinfra_cuts_over_and_ansible_lifts_the_fence(tmp_path: Path) -> None:
    with claimed(tmp_path) as cluster, old_server(tmp_path / "old", bundled_binary()) as source:
        deployed = cluster.run()
        assert deployed.code == 0, deployed
        options = (f"sources={url_of(source)}", "cut_over=yes", "allow=fences-source")
        with Writer([source]) as writer:
            imported = cluster.run("import_data", *(word for option in options for word in ("--data", option)))
            assert imported.code == 0, imported
            assert writer.was_fenced()
        servers = [raw("127.0.0.1", port, CANARY) for port in cluster.ports]
        found = lasting([server for server in servers if server.execute_command("ROLE")[0] == b"master"])
        writer.assert_kept(found)
        assert found == lasting([source])

        role = f"{{role: shardwright.deploy.import, shardwright_sources: '{url_of(source)}', shardwright_lift_fence: true}}"
        (playbook := tmp_path / "play.yml").write_text(
            f"- {{hosts: shardwright, gather_facts: false, roles: [{role}]}}"
        )
        lifted = Played(cluster.directory, cluster.spec()).play(playbook=playbook)
        assert lifted.code == 0, lifted
        assert source.execute_command("INCR", "after") == 1
