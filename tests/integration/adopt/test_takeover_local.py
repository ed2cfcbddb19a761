"""The takeover of a server that somebody has started on this machine, without root or a service manager."""

from __future__ import annotations

import re
import subprocess
from pathlib import Path

import pytest
from tests.kit.loopback.configured import at, configured
from tests.kit.projects.environments import Environment

pytestmark = [pytest.mark.engine, pytest.mark.timeout(600)]


@pytest.mark.long
def test_an_open_server_with_a_user_is_taken_over_and_its_data_goes_back(tmp_path: Path) -> None:
    with configured(tmp_path) as servers:
        port = servers.ports[0]
        servers.start(port, "user shop on >secret ~shop:* +@all")
        at(port).set("shop:before", "the takeover")
        assert (done := servers.adopt(port)).exit_code == 0, done.output
        text = re.sub(r"(?m)^engine:.*(\n +.*)*", "engine: bundled", servers.text)
        text = re.sub(r"(?m)^paths:.*(\n +.*)*", f"paths: {{base: {tmp_path / 'base'}}}", text)
        made = Environment(servers.home, text)
        try:
            at(port).save()
            servers.processes[port].terminate()
            servers.processes[port].wait(30)
            refused = made.shardwright("deploy", ".", "--allow", "take-over,restarts-without-replica")
            assert (refused.code, "adds-empty-server" in refused.err) == (4, True), refused
            servers.start(port)
            done = made.shardwright("deploy", ".", "--allow", "take-over,restarts-without-replica")
            assert done.code == 0, done
            assert servers.processes[port].wait(30) == 0
            shop = at(port, username="shop", password="secret")
            assert (shop.get("shop:before"), shop.set("shop:after", "it")) == ("the takeover", True)
            (script,) = (tmp_path / "base").rglob("*.give-back")
            subprocess.run(["sh", script], check=True, timeout=120)
        finally:
            made.run("remove", "--data", "delete_data=taken")
        servers.start(port)
        assert at(port).mget("shop:before", "shop:after") == ["the takeover", "it"]
