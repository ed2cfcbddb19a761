"""The files of a host suit the engine that is installed there, whatever `cluster.yml` allows or wants."""

from contextlib import nullcontext
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest

from shardwright.app.environment import Environment
from shardwright.app.hosts.configure_host import apply_changes
from shardwright.app.reboot.host_machine import HostMachine
from shardwright.errors import PlanError
from shardwright.platforms.hosts.changes.pending_files import of_server_files, without_untried
from shardwright.platforms.hosts.changes.plan import Stage
from shardwright.platforms.hosts.control.host_access import HostInspection
from shardwright.platforms.hosts.state.model import DataState, PathState, ProcessState, UnitState
from shardwright.platforms.hosts.state.preflight import unsupported
from shardwright.platforms.hosts.state.running_instances import sha256_of
from shardwright.spec.load import loads
from shardwright.spec.model import EngineChoice, Product

OLD, NEW = "Server v=7.2.7 sha=0", "Valkey server v=8.0.1 sha=0"
SINCE_8 = (("dual-channel-replication-enabled", "yes"),)


def inspected(spec, state):
    host = spec.hosts[0]
    return HostInspection(host, state, Environment(Path("cluster.yml"), spec).blueprints.fitting(host, state))


@pytest.mark.parametrize(
    ("wanted", "installed", "has_zone"),
    [("any", "", False), ("any", OLD, False), ("any", NEW, True), (">=8", "", True), (">=8", OLD, False)],
)
def test_the_zone_is_written_only_for_a_server_that_has_it(environment, bare, wanted, installed, has_zone):
    spec = replace(environment.spec, engine=EngineChoice(Product.VALKEY, wanted))
    files = inspected(spec, replace(bare, engine=installed)).blueprint.files
    assert any("\navailability-zone a\n" in file.content for file in files) == has_zone


def test_a_setting_that_the_coming_package_lacks_is_refused_before_the_installation(environment, bare):
    spec = replace(environment.spec, engine=EngineChoice(Product.VALKEY), settings=SINCE_8)
    host = inspected(spec, replace(bare, coming="7.2.5+dfsg1-2ubuntu4"))
    assert [error.code for error in unsupported("h1", spec, *host.seen)] == ["engine-lacks-setting"]


@pytest.mark.parametrize(("wanted", "hint"), [("any", 'ask for version ">=8.0"'), (">=8", "install the engine before")])
def test_no_file_is_written_that_the_installed_engine_would_reject(environment, bare, wanted, hint):
    spec = replace(environment.spec, engine=EngineChoice(Product.VALKEY, wanted), settings=SINCE_8)
    host = inspected(spec, replace(bare, engine=OLD))
    with pytest.raises(PlanError, match=r"valkey 7\.2\.7 does not accept the setting dual-channel") as refused:
        apply_changes(None, SimpleNamespace(spec=spec), host, host.wanted().of(Stage.FILES))
    assert hint in refused.value.hint


READER = """\
name: cache
mode: standalone
service_manager: systemd
engine: {{product: redis, version: "{version}"}}
hosts: [{{name: h1, address: 127.0.0.1, connect: "@local"}}]
security: {{password: {{env: PASSWORD}}}}
users: {{reports: {{role: readonly, password: {{env: REPORTS}}}}}}
"""
REDIS_7, REDIS_8 = "Redis server v=7.4.2 sha=0", "Redis server v=8.0.2 sha=0"


def with_reader(version):
    return loads(
        READER.format(version=version), env={"PASSWORD": "main-4f1c9a7be2d05386", "REPORTS": "read-4f1c9a7be2d05386"}
    )[0]


@pytest.mark.parametrize(
    ("wanted", "installed", "has_rule"),
    [("any", "", False), ("any", REDIS_8, True), ("8", REDIS_7, False), ("8", REDIS_8, True), ("7.4", REDIS_8, False)],
)
def test_a_rule_of_a_role_is_written_only_for_a_server_that_has_it(bare, wanted, installed, has_rule):
    files = inspected(with_reader(wanted), replace(bare, engine=installed)).blueprint.files
    assert any(" +vsim" in file.content for file in files) == has_rule


def test_a_build_without_vector_sets_gets_no_rule_for_them(bare):
    state = replace(bare, engine=REDIS_8, absent_signs=frozenset({"VISMEMBER:"}))
    assert not any(" +vsim" in file.content for file in inspected(with_reader("8"), state).blueprint.files)


def running(spec, bare, engine):
    """A host that has the package of Redis 8, and whose server runs this engine."""
    (server,) = inspected(spec, bare).blueprint.servers
    binary = "/usr/bin/redis-server" if engine == REDIS_8 else "/usr/bin/redis-server (deleted)"
    return replace(
        bare,
        engine=REDIS_8,
        server="/usr/bin/redis-server",
        packages=(("redis-server", "5:8.0.2-3"), ("redis-tools", "5:8.0.2-3")),
        data=((server.name, DataState(aof_manifest=True)),),
        units=((server.service, UnitState(load="loaded", active="active", pid=7)),),
        processes=(ProcessState(7, "redis-server", server.data, binary, engine),),
    )


@pytest.mark.parametrize(("engine", "has_rule"), [(REDIS_7, False), (REDIS_8, True)])
def test_a_rule_waits_until_the_server_runs_the_new_package(bare, engine, has_rule):
    spec = with_reader("8")
    host = inspected(spec, running(spec, bare, engine))
    assert any(" +vsim" in file.content for file in host.blueprint.files) == has_rule
    assert ("h1:6379" in host.wanted().deferred) != has_rule


def test_the_last_files_of_a_deploy_without_restarts_lack_an_untried_setting(bare):
    spec = replace(with_reader("8"), settings=(("of-a-later-patch", "1"),))
    state = replace(running(spec, bare, REDIS_7), config_lines=(("h1:6379", "appendonly yes"),))
    host = inspected(spec, state)
    files = without_untried(host.wanted(settled=True).of(Stage.FILES), *host.seen)
    (change,) = of_server_files(files, host.blueprint)
    assert "\nof-a-later-patch 1" not in change.action.content


@pytest.mark.parametrize(("written", "has_rule"), [("+@read", False), ("+@read +vsim", True)])
def test_a_stopped_server_gets_no_newer_rule_than_its_file_has(bare, written, has_rule):
    state = replace(bare, engine=REDIS_8, config_lines=(("h1:6379", f"user reports on {written}"),))
    host = inspected(with_reader("any"), state)
    assert any(" +vsim" in file.content for file in host.blueprint.files) == has_rule


@pytest.mark.parametrize(("settings", "is_refused"), [((), False), ((("hz", "20"),), True)])
def test_a_reboot_goes_on_with_the_files_from_before_its_upgrade(bare, settings, is_refused):
    spec = with_reader("any")
    before = inspected(spec, replace(running(spec, bare, REDIS_7), engine=REDIS_7)).blueprint
    (server,) = before.servers
    file = next(file for file in before.files if file.path == server.config)
    state = replace(
        running(spec, bare, REDIS_8),
        units=((server.service, UnitState(load="loaded", active="active", enabled="enabled", pid=7)),),
        paths=((file.path, PathState("file", file.mode, file.owner, file.group, sha256_of(file.content))),),
        config_lines=tuple((server.name, line) for line in file.content.splitlines()),
    )
    spec = replace(spec, settings=settings)
    machine = object.__new__(HostMachine)
    machine._who, machine._host = "h1", inspected(spec, state)
    machine._site = SimpleNamespace(access=Environment(Path("cluster.yml"), spec))
    with pytest.raises(PlanError, match="would not come back") if is_refused else nullcontext():
        machine._require_deployed()
