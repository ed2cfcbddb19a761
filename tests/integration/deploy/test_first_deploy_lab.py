"""A first deploy ends while elections are off. The guards turn them on, also in the sandbox of systemd."""

from __future__ import annotations

from pathlib import Path

import pytest
from click.testing import CliRunner
from tests.kit.hosts.one_host import PORTS, OneHost
from tests.kit.lab import Lab
from tests.kit.projects.environments import CANARY, client
from tests.kit.waiting import wait_for

from shardwright.errors import ApplyError
from shardwright.frontends.cli import main
from shardwright.modes.cluster.control.phases.carry_out import PhaseRunner

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.timeout(600)]
NO_ELECTIONS = "cluster-replica-no-failover"


def test_the_servers_return_to_their_files(lab: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def values(name: str) -> set[str]:
        return {client(host.address, port).config_get(name)[name] for port in PORTS}

    def end_after_the_join(runner, phase, state, **options):
        if phase.name != "join":
            return carry_out(runner, phase, state, **options)
        assert values(NO_ELECTIONS) == {"yes"}
        carry_out(runner, phase, state, **options)
        raise ApplyError("step-refused", "the test ends the run here")

    (host,) = lab.fresh(1)
    OneHost(tmp_path, host, "bundled")
    (tmp_path / "inventory.py").unlink()  # with it, pyinfra would replace this process
    carry_out = PhaseRunner.carry_out
    monkeypatch.setattr(PhaseRunner, "carry_out", end_after_the_join)
    monkeypatch.chdir(tmp_path)
    run = CliRunner().invoke(
        main, ["deploy", "cluster.yml"], env={"SHARDWRIGHT_PASSWORD": CANARY}, catch_exceptions=False
    )
    assert "the test ends the run here" in run.output
    wait_for(lambda: values(NO_ELECTIONS) == {"no"}, "elections are on", 120)
    assert values("cluster-node-timeout") == {"60000"}
