"""A single server is adopted, and `verify` warns of it until the command of the hints has taken it over."""

from __future__ import annotations

import re
from pathlib import Path

import pytest
from tests.kit.hints.advice import advised
from tests.kit.hints.typed_lines import prints, succeeds
from tests.kit.loopback.configured import at, configured
from tests.kit.projects.environments import Environment

pytestmark = [pytest.mark.engine, pytest.mark.long, pytest.mark.timeout(600)]


def test_the_warning_ends_with_the_takeover(tmp_path: Path) -> None:
    project = Environment(tmp_path, "")
    with configured(tmp_path) as made:
        port = made.ports[0]
        made.start(port)
        at(port).set("kept", "yes")
        name = f"old-{port}"
        adopted = succeeds(f"shardwright adopt 127.0.0.1:{port} --name {name}", project)
        file = tmp_path / "inventories" / name / "cluster.yml"
        file.write_text(re.sub(r"(?m)^engine:.*", "engine: bundled", file.read_text()))
        deploy = advised("server-unguarded", succeeds(f"shardwright verify {name}", project), "shardwright")
        assert deploy == advised("adopt-hosts-not-managed", adopted, "shardwright")
        try:
            succeeds(f"{deploy} --allow restarts-without-replica", project)
            assert "server-unguarded" not in succeeds(f"shardwright verify {name}", project)
            assert at(port).get("kept") == "yes"
        finally:
            prints(f"shardwright remove {name} --data delete_data={name}", project)
