"""The files of a host suit the engine that is installed there, whatever `cluster.yml` allows or wants."""

from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest

from shardwright.app.environment import Environment
from shardwright.app.hosts.configure_host import apply_changes
from shardwright.errors import PlanError
from shardwright.platforms.hosts.changes.plan import Stage
from shardwright.platforms.hosts.control.host_access import HostInspection
from shardwright.platforms.hosts.state.preflight import unsupported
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
