"""One server, and two: where Sentinels run, what a plan asks for, and what `init` writes."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest
import yaml
from click.testing import CliRunner
from tests.unit.sentinel.deployments import AT, A, B, server

from shardwright.app.environment import Environment
from shardwright.errors import PlanError
from shardwright.frontends.cli import main
from shardwright.modes.sentinel.plan import plan
from shardwright.modes.sentinel.state import State
from shardwright.modes.sentinel.verify import verify
from shardwright.server.load import ServerLoad
from shardwright.spec.load import loads

HEAD = "name: ha\nengine: valkey\nsecurity: {password: {env: PASSWORD}}\n"
ONE = 'mode: standalone\nhosts: [{name: local, address: 127.0.0.1, connect: "@local", ports: [7000]}]\n'
TWO = """\
mode: sentinel
replicas: 1
hosts:
  - {name: a, address: 10.0.0.1, zone: x}
  - {name: b, address: 10.0.0.2, zone: y}
"""
SMALL = "  - {name: c, address: 10.0.0.3, zone: y, instances: 0}\n"


def environment(text: str) -> Environment:
    passwords = {"PASSWORD": "long enough for everybody", "METRICS": "another one, and long enough"}
    return Environment(Path("cluster.yml"), loads(HEAD + text, env=passwords)[0])


def alone(**changed: object) -> State:
    changed = {"settings": dict(environment(ONE).mode.topology.settings)} | changed
    return State({A: server(A, **changed)}, {}, {}, standalone=True)


@pytest.mark.parametrize(
    ("text", "sentinels", "survived"),
    [
        (TWO, ["10.0.0.1:26379", "10.0.0.2:26379", "10.0.0.2:26380"], {"host": False, "zone": False}),
        (TWO + SMALL, ["10.0.0.1:26379", "10.0.0.2:26379", "10.0.0.3:26379"], {"host": True, "zone": False}),
        (
            TWO + SMALL + "settings: {min-replicas-to-write: 1}",
            ["10.0.0.1:26379", "10.0.0.2:26379", "10.0.0.3:26379"],
            {"host": False, "zone": False},
        ),
    ],
)
def test_where_the_sentinels_of_two_servers_run_and_what_they_survive(text, sentinels, survived) -> None:
    made = environment(text)
    assert [str(made.addresses.endpoint(seat)) for seat in made.mode.client_seats] == sentinels
    assert {loss.level: loss.survived for loss in made.mode.placement.losses} == survived


def test_proxies_ask_the_sentinel_of_the_small_host_which_has_no_proxy() -> None:
    made = environment(TWO + SMALL + "haproxy: true\nusers: {metrics: {role: exporter, password: {env: METRICS}}}")
    first, _, small = (next(iter(made.blueprints.of(host).values())) for host in made.spec.hosts)
    (script,) = (file.content for file in first.files if file.path.endswith("/16379.conf"))
    assert ("10.0.0.3:26379" in script, "10.0.0.3:6379" in script) == (True, False)
    assert ([one.endpoint.port for one in small.instances], small.sidecars) == ([26379], ())


def test_a_restart_without_persistence_needs_a_second_consent() -> None:
    topology = environment(ONE + "persistence: {aof: false, save: []}").mode.topology
    state = replace(alone(settings=dict(topology.settings)), outdated={A: ("its binary was replaced",)})
    made = plan(topology, state)
    assert [phase.name for phase in made.phases] == ["restart"]
    assert [hazard.code for hazard in made.hazards] == ["restarts-without-replica", "restart-loses-keys"]


@pytest.mark.parametrize("libraries", [0, 1])
def test_a_restart_without_persistence_and_keys_asks_for_the_functions(libraries: int) -> None:
    topology = environment(ONE + "persistence: {aof: false, save: []}").mode.topology
    load = ServerLoad.of({"number_of_libraries": str(libraries)})
    running = alone(settings=dict(topology.settings), keys=0, load=load)
    made = plan(topology, replace(running, outdated={A: ("its binary was replaced",)}))
    assert [hazard.code for hazard in made.hazards] == ["restarts-without-replica", *["restart-loses-keys"] * libraries]


@pytest.mark.parametrize(
    ("aof", "on_exit", "loses"), [(False, "nosave now", True), (False, "default", False), (True, "nosave", False)]
)
def test_a_restart_without_a_last_snapshot_needs_a_second_consent(aof: bool, on_exit: str, loses: bool) -> None:
    topology = environment(ONE + f"persistence: {{aof: {aof}, save: ['3600 1']}}").mode.topology
    running = alone(settings=dict(topology.settings) | {"shutdown-on-sigterm": on_exit}, aof_enabled=aof)
    made = plan(topology, replace(running, outdated={A: ("its binary was replaced",)}))
    assert [hazard.code for hazard in made.hazards] == ["restarts-without-replica", *["restart-loses-keys"] * loses]


CACHE = "persistence: {aof: false, save: []}\n"
SNAPSHOTS = "persistence: {aof: false, save: ['3600 1']}\n"
AOF = "persistence: {aof: true}\n"
NOSAVE = "settings: {shutdown-on-sigterm: nosave}\n"


def restart_after_edit(old: str, new: str, **changed: object) -> dict[str, str]:
    """The harms, by consent, of a plan that changes settings and then restarts the only server."""
    settings = {"shutdown-on-sigterm": "default"} | dict(environment(ONE + old).mode.topology.settings)
    running = alone(settings=settings, aof_enabled=settings["appendonly"] == "yes")
    state = replace(running, outdated={A: ("its binary was replaced",)}, **changed)
    return {hazard.code: hazard.harm for hazard in plan(environment(ONE + new).mode.topology, state).hazards}


@pytest.mark.parametrize(
    ("old", "new"),
    [(AOF, CACHE), (SNAPSHOTS, CACHE), (SNAPSHOTS, SNAPSHOTS + NOSAVE), (AOF + NOSAVE, SNAPSHOTS + NOSAVE)],
)
def test_a_restart_needs_the_consent_for_what_new_settings_no_longer_save(old: str, new: str) -> None:
    assert restart_after_edit(old, new)["restart-loses-keys"].startswith("with the new settings, ")


@pytest.mark.parametrize(("old", "new"), [(CACHE, AOF), (CACHE, SNAPSHOTS), (SNAPSHOTS + NOSAVE, AOF + NOSAVE)])
def test_a_restart_needs_no_consent_for_what_new_settings_save(old: str, new: str) -> None:
    assert "restart-loses-keys" not in restart_after_edit(old, new)


def test_persistence_that_the_server_has_refused_saves_no_keys() -> None:
    harms = restart_after_edit(CACHE, SNAPSHOTS, refused=frozenset({(A, "save")}))
    assert "keeps nothing on disk" in harms["restart-loses-keys"]
    assert harms["restarts-without-replica"].endswith("until it has started")


@pytest.mark.parametrize("changed", [{"watchers": 3}, {"primary": AT[B]}])
def test_a_member_of_a_larger_deployment_is_not_standalone(changed) -> None:
    topology = environment(ONE).mode.topology
    assert plan(topology, alone()).empty
    assert verify(topology, alone(**changed)).findings[0].code == "not-alone"
    with pytest.raises(PlanError, match="mode: standalone"):
        plan(topology, alone(**changed))


@pytest.mark.parametrize(
    ("words", "instances"),
    [
        ("--mode standalone", [1]),
        ("--mode standalone --host 10.0.0.1", [1]),
        ("--mode standalone --platform kubernetes", []),
        ("--mode sentinel", [3]),
        ("--mode sentinel --replicas 1 --host 10.0.0.1@a --host 10.0.0.2@b --host 10.0.0.3", [1, 1, 0]),
    ],
)
def test_init_writes_the_mode(tmp_path: Path, words: str, instances: list[int]) -> None:
    done = CliRunner().invoke(main, ["init", "cache", "--directory", str(tmp_path), *words.split()])
    assert done.exit_code == 0, done.output
    written = yaml.safe_load((tmp_path / "cache/cluster.yml").read_text())
    assert (written["mode"], "shards" in written) == (words.split()[1], False)
    assert [len(host.get("ports", ())) or host.get("instances", 1) for host in written.get("hosts", ())] == instances


@pytest.mark.parametrize("words", ["--replicas 1", "--shards 3", "--host 10.0.0.1 --host 10.0.0.2"])
def test_init_refuses_more_than_one_standalone_server(tmp_path: Path, words: str) -> None:
    done = CliRunner().invoke(main, ["init", "--directory", str(tmp_path), "--mode", "standalone", *words.split()])
    assert (done.exit_code, [*tmp_path.iterdir()]) == (2, [])
