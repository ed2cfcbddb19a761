"""Places where programs can't run are refused before any change."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest
from tests.unit.hosts import host_look

from shardwright.app.environment import Environment
from shardwright.platforms.hosts.blueprint.model import Blueprint, Mount
from shardwright.platforms.hosts.state import preflight
from shardwright.platforms.hosts.state.model import DiskState, HostState
from shardwright.spec.model.sidecars import Listen, Sidecar


def refusals(environment: Environment, blueprint: Blueprint, state: HostState) -> list[str]:
    errors = preflight.refusals(environment.spec, environment.spec.hosts[0], blueprint, state)
    return [error.message.partition(" can't run: ")[2] for error in errors]


@pytest.mark.parametrize(
    ("noexec", "target", "options", "reasons"),
    [
        (True, "/srv", "defaults", ["/opt is mounted noexec"]),
        (True, "/opt/shardwright", "defaults", []),
        (False, "/opt/shardwright", "nodev,noexec", ["cluster.yml mounts /opt/shardwright with noexec"]),
        (False, "/opt", "users", ["cluster.yml mounts /opt with noexec"]),
        (False, "/opt", "users,exec", []),
        (False, "/opt/shard", "noexec", []),
    ],
)
def test_the_mounts_of_the_deploy_count(environment, blueprint, bare, noexec, target, options, reasons):
    disk = DiskState(10**7, 10**7, "/opt", noexec=noexec)
    state = replace(bare, disks=(("/opt/shardwright/captured", disk),))
    mounting = replace(blueprint, mounts=(Mount("/dev/vdb", target, "ext4", options),))
    assert refusals(environment, mounting, state) == reasons


def test_the_program_of_a_sidecar_must_be_executable(environment, blueprint, bare, tmp_path: Path):
    good, bad = tmp_path / "good", tmp_path / "bad"
    good.touch(0o755)
    bad.touch(0o644)
    asked = replace(host_look.blueprint(tmp_path, 23090), programs=(str(good), str(bad), f"{tmp_path}/absent"))
    state = replace(bare, not_executable=host_look.look(asked, "/usr/bin:/bin").not_executable)
    assert state.not_executable == (str(bad),)

    spec = replace(environment.spec, exporter=Sidecar(Listen.HOST, 2742, str(bad)))
    (error,) = preflight.refusals(spec, spec.hosts[0], blueprint, state)
    assert (error.code, f"exporter.program ({bad})" in error.message) == ("noexec", True)
