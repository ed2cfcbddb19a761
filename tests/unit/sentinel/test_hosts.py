"""What `cluster.yml` means for hosts: one with a standalone server, one that leaves, one that a drill cuts off."""

from __future__ import annotations

from pathlib import Path

import pytest
from tests.unit.sentinel.deployments import A, server

from shardwright.app.adopt.sentinels import sentinel_spec
from shardwright.app.environment import Environment
from shardwright.model.drill import DrillKind, DrillTarget
from shardwright.modes.sentinel.state import State
from shardwright.platforms.hosts.control.host_fault import STRIKE, drill_script
from shardwright.spec.load import loads
from shardwright.spec.model import ServiceManager
from shardwright.spec.writing.adopted_text import adopted_text

SETTINGS = {"port": "6379", "appendonly": "yes", "appendfsync": "everysec", "save": ""}


def standalone() -> str:
    state = State({A: server(A, at=("10.0.0.9", 6379), settings=SETTINGS)}, {}, {})
    text = adopted_text(sentinel_spec("cache", state, None).spec, {}, "10.0.0.9:6379")
    return text.replace("192.0.2.", "10.0.0.")


def environment(text: str) -> Environment:
    return Environment(Path(), loads(text, directory=Path("/nowhere"), env={})[0])


def test_the_new_hosts_of_a_standalone_server_get_the_sentinels() -> None:
    assert [seat.host for seat in environment(standalone()).mode.client_seats] == ["new1", "new2", "new3"]


def test_a_leaving_host_keeps_its_processes_and_is_no_replica() -> None:
    made = environment(
        standalone().replace("name: old", "name: old, leaving: true").replace("replicas: 3", "replicas: 2")
    )
    assert [seat.host for seat in made.servers.spares] == ["old"]
    blueprint = made.blueprints.of(made.spec.hosts[-1])[ServiceManager.SYSTEMD]
    assert [one.endpoint.port for one in blueprint.instances] == [6379, 26379]


def test_a_drill_of_a_host_kills_and_cuts_off_its_sentinel() -> None:
    made = environment(standalone())
    blueprint = made.blueprints.of(made.spec.hosts[0])[ServiceManager.SYSTEMD]
    target = DrillTarget(DrillKind.HOST, "new1", made.servers.nodes[:1], ("cache",))
    script = drill_script(STRIKE, blueprint, made.spec, target, 60)
    assert " 26379'\nSW_MATES" in script
    assert "\n26379|shardwright-cache-sentinel@26379" in script


@pytest.mark.parametrize(
    ("manager", "server", "line"),
    [
        (ServiceManager.SYSTEMD, "shardwright-cache@.service", "After=shardwright-cache-sentinel@26379.service\n"),
        (ServiceManager.OPENRC, "shardwright-cache-6379", "after shardwright-cache-sentinel-26379 "),
    ],
)
def test_a_server_stops_before_the_sentinel_of_its_host(manager: ServiceManager, server: str, line: str) -> None:
    made = environment(standalone())
    files = made.blueprints.of(made.spec.hosts[0])[manager].files
    assert [Path(file.path).name for file in files if line in file.content] == [server]
