"""A seat that a mode gives a second process gets a second unit, without a word of it in the platform."""

from __future__ import annotations

import re
import subprocess
from dataclasses import replace

import pytest
from tests.kit.projects.sentinel_blueprint import SENTINEL, with_sentinels
from tests.kit.projects.specs import BUNDLE, lab, local, staging

from shardwright.app.environment import topology_of
from shardwright.modes.cluster.processes import processes
from shardwright.platforms.hosts.blueprint.build import blueprint
from shardwright.platforms.hosts.blueprint.host_blueprints import engine_install
from shardwright.platforms.hosts.blueprint.model import Blueprint
from shardwright.spec.model import ServiceManager


def text_of(found: Blueprint, path: str) -> str:
    return next(f.content for f in found.files if f.path == path)


def test_two_processes_of_a_seat_are_two_units_with_two_configurations() -> None:
    found = with_sentinels(lab())
    assert [(i.name, i.seat.name, i.process, i.service) for i in found.instances] == [
        ("h1:6379", "h1:6379", "server", "shardwright-lab@6379.service"),
        ("h1:26379", "h1:6379", "sentinel", "shardwright-lab-sentinel@26379.service"),
    ]
    assert [i.config for i in found.instances] == [f"/etc/shardwright/lab/{port}.conf" for port in (6379, 26379)]
    assert text_of(found, "/etc/shardwright/lab/26379.conf") == (
        "port 26379\ndir /var/lib/shardwright/lab/26379\nbind 10.99.0.11\n"
    )
    assert "\nport 6379\n" in text_of(found, "/etc/shardwright/lab/6379.conf")
    units = [f.path for f in found.files if f.path.startswith("/etc/systemd/system/")]
    assert units == [
        "/etc/systemd/system/shardwright-lab@.service",
        "/etc/systemd/system/shardwright-lab-sentinel@.service",
        "/etc/systemd/system/shardwright-lab-mount@.service",
        "/etc/systemd/system/shardwright-lab-sentinel-mount@.service",
    ]
    unit = text_of(found, units[1])
    assert "\nExecStart=/usr/bin/valkey-server /etc/shardwright/lab/%i.conf --sentinel\n" in unit
    assert "\nTimeoutStopSec=1min\n" in unit
    assert "\nDescription=Valkey sentinel on port %i of cluster lab\n" in unit
    assert {"/var/lib/shardwright/lab/6379", "/var/lib/shardwright/lab/26379"} <= {d.path for d in found.directories}


def test_the_servers_own_files_stay_as_they_are_beside_a_sentinel_but_for_the_order_of_stops() -> None:
    order = re.compile(r"^# At a shutdown.*\nAfter=.*-sentinel@.*\n", re.MULTILINE)
    for spec in (lab(), staging()):
        alone = blueprint(spec, processes(spec, topology_of(spec)), spec.hosts[0].name, engine_install(spec, BUNDLE))
        both = {f.path: replace(f, content=order.sub("", f.content)) for f in with_sentinels(spec).files}
        assert [f for f in alone.files if f != both.get(f.path)] == []


def test_every_file_of_a_process_lies_beside_its_configuration_and_keeps_its_secret() -> None:
    found = with_sentinels(lab())
    (users,) = [f for f in found.files if f.path == "/etc/shardwright/lab/26379.users"]
    assert (users.content, users.mode, users.secret) == ("# of h1:6379\n", "0640", True)


def test_only_servers_are_restarted_by_their_seats() -> None:
    assert [i.name for i in with_sentinels(staging()).servers] == ["cache-1:6379", "cache-1:6380"]


@pytest.mark.parametrize("port", [7000, 27000])
def test_the_direct_manager_starts_each_with_its_own_words(port: int) -> None:
    found = with_sentinels(local())
    script = text_of(found, found.control)
    assert subprocess.run(["sh", "-n"], input=script, text=True, check=False).returncode == 0
    config = "/home/operator/.shardwright/config/local/27000.conf"
    launched = script.partition("launch() {")[2].partition("27000)")[2].partition(";;")[0]
    assert f'exec env -i PATH="$PATH" TZ="${{TZ-}}" "$server" {config} --sentinel\n' in launched
    (ports,) = [line for line in script.splitlines() if line.startswith("ports=")]
    assert str(port) in ports


def test_openrc_has_a_script_for_each() -> None:
    found = with_sentinels(replace(lab(), service_manager=ServiceManager.OPENRC))
    script = text_of(found, "/etc/init.d/shardwright-lab-sentinel-26379")
    assert "command_args='/etc/shardwright/lab/26379.conf --sentinel'\n" in script
    assert 'retry="TERM/60"\n' in script
    assert "/etc/init.d/shardwright-lab-6379" in [f.path for f in found.files]


def test_a_program_that_hosts_do_not_have_is_said() -> None:
    spec = lab()
    proxy = replace(SENTINEL, program="proxy")
    given = {seat: (*those, proxy) for seat, those in processes(spec, topology_of(spec)).items()}
    with pytest.raises(ValueError, match="no program 'proxy'; they have server, sentinel"):
        blueprint(spec, given, "h1", engine_install(spec))
