"""The units and OpenRC scripts of processes that have left `cluster.yml` go, and no others. The scripts run for real."""

from __future__ import annotations

import subprocess
from dataclasses import replace

import pytest
from tests.kit.loopback.host_changes import carried_out, sh
from tests.kit.projects.sentinel_blueprint import with_sentinels
from tests.kit.projects.specs import blueprint_of, staging

from shardwright.platforms.hosts.blueprint.sidecars import remove_sidecars
from shardwright.platforms.hosts.changes.plan import Change, Stage, changes
from shardwright.platforms.hosts.changes.removal import removals
from shardwright.platforms.hosts.state.host_questions import look_script
from shardwright.platforms.hosts.state.model import HostState
from shardwright.platforms.hosts.state.parse import parse
from shardwright.spec.model import ServiceManager

__all__ = ["sh"]

MANAGERS = (ServiceManager.SYSTEMD, ServiceManager.OPENRC)
PLACES = ("/etc/systemd/system/shardwright-", "/etc/init.d/shardwright-")
UNITS, SCRIPTS = (f"{place}staging-" for place in PLACES)
OF_SIDECARS = (
    *(f"{UNITS}{kind}@.service" for kind in ("server-exporter", "sentinel-exporter", "haproxy", "haproxy-reads")),
    f"{SCRIPTS}haproxy-reads-6380",
)
OF_SENTINELS = (f"{UNITS}sentinel@.service", f"{UNITS}sentinel-mount@.service", f"{SCRIPTS}sentinel-26379")


def without_exporter(manager=ServiceManager.SYSTEMD):
    return blueprint_of(replace(staging(), exporter=None, service_manager=manager))


def dropped(found):
    words = (getattr(change.action, "words", ("",)) for change in found)
    return {path for function, *paths in words if function == "drop_units" for path in paths if path.startswith(PLACES)}


def service_files_seen(root, blueprint, files):
    """What a look finds on a host that has these files."""
    for file in files:
        if file.path.startswith(PLACES):
            path = root / file.path[1:]
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(file.content)
    script = look_script([blueprint])
    for place in PLACES:
        script = script.replace(f'"{place}$SW_CLUSTER"', f'"{root}{place}$SW_CLUSTER"')
    done = subprocess.run(["sh"], input=script, capture_output=True, text=True, check=True, timeout=120)
    return tuple(path.removeprefix(str(root)) for path in parse(done.stdout.splitlines()).service_files)


@pytest.mark.parametrize("manager", MANAGERS)
def test_the_services_of_former_exporters_go_but_not_those_of_a_cluster_with_a_longer_name(manager, tmp_path, bare):
    before = blueprint_of(replace(staging(), service_manager=manager))
    neighbour = blueprint_of(replace(staging(), name="staging-haproxy", service_manager=manager))
    after = without_exporter(manager)
    state = replace(bare, service_files=service_files_seen(tmp_path, after, (*before.files, *neighbour.files)))
    of_exporters = {file.path for file in before.files if "-exporter" in file.path}
    assert of_exporters
    assert dropped(changes(after, state).changes) == of_exporters
    assert dropped(removals(after, state, with_data=False)) == of_exporters
    assert not dropped(changes(before, state).changes)


def test_a_unit_goes_after_its_sidecars_have_stopped(bare):
    service = "shardwright-staging-server-exporter@9121.service"
    state = replace(bare, sidecars=((9121, service),), service_files=OF_SIDECARS[:1])
    texts = [change.text for change in changes(without_exporter(), state).of(Stage.SERVICES)]
    assert texts.index(f"stop {service}") < texts.index(f"remove {OF_SIDECARS[0]}")


def test_a_former_sentinel_keeps_its_service_as_long_as_its_other_files(bare):
    of_servers = (f"{UNITS}mount@.service", f"{SCRIPTS}7000")
    state = replace(bare, service_files=(*OF_SIDECARS, *OF_SENTINELS, *of_servers, f"{SCRIPTS}haproxy-6379.old"))
    assert dropped(changes(without_exporter(), state).changes) == {*OF_SIDECARS, *OF_SENTINELS}
    state = replace(state, adopted=(26379,), sentinel_ports=(26379,))
    assert dropped(changes(without_exporter(), state).changes) == {*OF_SIDECARS}


def test_sentinels_keep_their_units(bare):
    blueprint = with_sentinels(replace(staging(), service_manager=ServiceManager.SYSTEMD))
    state = replace(bare, service_files=tuple(file.path for file in blueprint.files if file.path.startswith(PLACES)))
    assert OF_SENTINELS[0] in state.service_files
    assert not dropped(changes(blueprint, state).changes)


def test_the_direct_manager_leaves_all_services_alone(bare):
    state = replace(bare, service_files=OF_SIDECARS)
    assert not dropped(changes(without_exporter(ServiceManager.DIRECT), state).changes)


def test_the_note_of_a_sidecar_is_written_before_its_script():
    names = [file.path.rpartition("/")[2] for file in blueprint_of(staging()).files]
    assert names.index("9121.sidecar") < names.index("9121.conf")


@pytest.mark.parametrize(
    ("manager", "active_state", "goes"),
    [(MANAGERS[0], "inactive", True), (MANAGERS[0], "active", False), (MANAGERS[1], "", True)],
)
def test_a_sidecar_whose_service_was_never_written_can_go(sh, tmp_path, blueprint, manager, active_state, goes):
    for program, text in (("systemctl", f'[ "$1" = show ] || exit 5; echo {active_state}'), ("rc-service", "exit 1")):
        (sh / program).write_text(f"#!/bin/sh\n{text}\n")
        (sh / program).chmod(0o755)
    server = replace(blueprint.instances[0], config=f"{tmp_path}/1.conf", pidfile=f"{tmp_path}/run/1/pid", log="")
    blueprint = replace(blueprint, manager=manager, instances=(server,))
    files = [tmp_path / "9121.sidecar", tmp_path / "9121.conf"]
    for file in files:
        file.touch()
    state = HostState(sidecars=((9121, "shardwright-absent-server-exporter-9121"),))
    result = carried_out(sh, [Change(Stage.SERVICES, *one) for one in remove_sidecars(blueprint, state)], blueprint)
    assert (result.failure is None) == goes
    assert [file.exists() for file in files] == [not goes] * 2
