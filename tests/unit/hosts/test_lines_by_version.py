"""The files of a host suit the engine that is installed there, whatever `cluster.yml` allows or wants."""

import subprocess
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest

from shardwright.app.environment import Environment
from shardwright.app.hosts.configure_host import apply_changes
from shardwright.errors import PlanError
from shardwright.platforms.hosts.changes.change_script import batch_script
from shardwright.platforms.hosts.changes.plan import Stage
from shardwright.platforms.hosts.control.host_access import HostInspection
from shardwright.platforms.hosts.state.preflight import unsupported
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


@pytest.mark.parametrize("is_hidden", [False, True])
def test_a_rollback_takes_newer_rules_from_the_files_before_it_installs(bare, tmp_path, is_hidden):
    line = "user reports on ~* +@read +vcard +vsim -hpttl (~a -xdelex +get)"
    lines = (("h1:6379", "user" if is_hidden else line),)  # a host hides a line with quotes
    host = inspected(with_reader("7.4"), replace(bare, engine=REDIS_8, config_lines=lines))
    first, *others = host.wanted().of(Stage.ENGINE)
    assert any(change.text.startswith("install") for change in others)

    path = tmp_path / "6379.conf"
    path.write_text(f"hz 20\n{line}\n")
    file = replace(first.action.file, path=str(path), owner="", group="")
    change = replace(first, action=replace(first.action, file=file))
    script = batch_script([change], host.blueprint, "debian", "", lock_wait=0)
    subprocess.run(["sh", "-s", tmp_path], input=script, text=True, capture_output=True, check=True, timeout=60)
    assert path.read_text().split() == ["hz", "20", "user", "reports", "on", "~*", "+@read", "-hpttl", "(~a", "+get)"]
