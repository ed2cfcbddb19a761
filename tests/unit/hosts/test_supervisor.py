"""Restarts on hosts: how a server was started is read off the look; the script that restarts is run for real."""

from __future__ import annotations

import re
from dataclasses import replace
from pathlib import Path

import pytest
from tests.kit.loopback.host_changes import carried_out, change, sh

import shardwright
from shardwright.platforms.hosts.blueprint.model import Blueprint, File
from shardwright.platforms.hosts.changes.actions import ReloadManager, RestartInstances, TryModules
from shardwright.platforms.hosts.changes.plan import awaits_program
from shardwright.platforms.hosts.changes.restarts import instances_at, restart_changes, start_states
from shardwright.platforms.hosts.changes.service_commands import restart_calls
from shardwright.platforms.hosts.state.model import HostState
from shardwright.platforms.hosts.state.parse import parse
from shardwright.spec.model import Module, ServiceManager
from shardwright.spec.model.listeners import Listener

__all__ = ["sh"]

CONTROL = """#!/bin/sh
echo "$*" >>{log}
[ "$1" != stop ] || [ ! -e {stuck} ] || {{ echo "6379 has not ended" >&2; exit 1; }}
"""
GUARD = """#!/bin/sh
[ ! -e {bad} ] || {{ echo "shardwright-guard: [data-dir-unmarked] it has lost its mark; hint: mount it" >&2; exit 78; }}
"""


def test_how_a_server_was_started_is_in_the_look(blueprint: Blueprint, running: HostState) -> None:
    instance = blueprint.instances[0]
    process = running.processes[0]
    same = replace(running, server=process.binary)
    (found,) = start_states(blueprint, same).values()
    assert (found.pid, found.replaced, found.rewritten) == (process.pid, False, False)
    other = replace(running, server="/usr/bin/valkey-check-rdb", started=((instance.name, "0" * 64),))
    (seen,) = start_states(blueprint, replace(other, named=((instance.name, ("port", "maxclients")),))).values()
    assert (seen.replaced, seen.rewritten, seen.named) == (True, True, {"port", "maxclients"})
    assert seen.lines["port"] == "6379"
    assert not {"requirepass", "masterauth"} & seen.lines.keys()


@pytest.mark.parametrize(
    ("token", "is_needed", "lacks"),
    [
        ("41-beat-900-links", True, False),
        ("41-beat-900", True, True),
        ("41", True, True),
        ("41-beat-900", False, False),
        ("", True, False),
    ],
)
def test_the_token_of_a_start_tells_whether_it_lacks_the_watcher(blueprint, running, token, is_needed, lacks) -> None:
    state = replace(running, tokens=((blueprint.instances[0].name, token),))
    (start,) = start_states(replace(blueprint, needs_watcher=is_needed), state).values()
    assert start.lacks_watcher is lacks


@pytest.mark.parametrize(
    ("facts", "reason"),
    [
        ({"replaced_modules": (("h1:6379", "/opt/a.so"),)}, "its module /opt/a.so was replaced"),
        ({"replaced_modules": (("h1:6380", "/opt/a.so"),)}, ""),
        ({"directives": (("h1:6379", ("port", "maxclients", "a.limit")),)}, "a.limit returns to its default"),
        ({"directives": (("h1:6380", ("a.limit",)),)}, ""),
    ],
)
def test_only_the_server_whose_module_changed_restarts(
    blueprint: Blueprint, running: HostState, facts: dict, reason: str
) -> None:
    (start,) = start_states(blueprint, replace(running, **facts)).values()
    assert start.reason == reason


@pytest.mark.parametrize(
    ("aof_lost", "suffix", "loss"),
    [
        ((), "", ""),
        (("h1:6380",), "", ""),
        (("h1:6379",), "", "its append-only file is gone"),
        ((), " (deleted)", "was deleted"),
    ],
)
def test_a_server_that_would_come_back_without_its_files_is_known(
    blueprint: Blueprint, running: HostState, aof_lost: tuple[str, ...], suffix: str, loss: str
) -> None:
    server = running.processes[0]
    neighbour = replace(server, pid=server.pid + 1, directory="/srv/other (deleted)")
    processes = (replace(server, directory=server.directory + suffix), neighbour)
    (start,) = start_states(blueprint, replace(running, aof_lost=aof_lost, processes=processes)).values()
    assert loss in start.storage_loss
    assert bool(start.storage_loss) is bool(loss)


@pytest.mark.parametrize(
    ("bind", "old_guard", "refusal"),
    [
        ("-192.0.2.9", True, None),
        ("192.0.2.9", False, "address-not-there"),
        ("*", False, None),
        ("*", True, "changes-pending"),
    ],
)
def test_a_server_that_would_not_come_back_is_not_restarted(
    blueprint: Blueprint, running: HostState, bind: str, old_guard: bool, refusal: str | None
) -> None:
    wanted = replace(blueprint, listeners=(Listener.parse("10.213.0.11"), Listener.parse(bind)))
    paths = tuple(row for row in running.paths if not (old_guard and row[0] == blueprint.guard))
    (start,) = start_states(wanted, replace(running, own=("10.213.0.11",), paths=paths)).values()
    assert (start.refusal and start.refusal.code) == refusal


def test_a_plan_names_the_servers_that_restart_for_another_program(blueprint: Blueprint, running: HostState) -> None:
    same = replace(running, server=running.processes[0].binary)
    assert awaits_program(blueprint, same) == ()
    assert awaits_program(blueprint, replace(same, server="/usr/bin/valkey-check-rdb")) == ("h1:6379",)
    to_come = replace(blueprint, engine=replace(blueprint.engine, versions=">=99"))
    assert awaits_program(to_come, same) == ("h1:6379",)


def test_a_restart_writes_only_the_servers_own_file_first(blueprint: Blueprint, running: HostState) -> None:
    (server,) = blueprint.instances
    assert instances_at(blueprint, []) == ()
    assert instances_at(blueprint, [server.spoken_to]) == (server,)
    edited = replace(blueprint, files=tuple(replace(f, content=f"{f.content}# new\n") for f in blueprint.files))
    written, restart = restart_changes(edited, running, [server])
    assert written.action.path == server.config
    assert written.action.content.endswith("# new\n")
    assert restart.action == RestartInstances((server,))


def test_modules_are_tried_and_allowed_before_a_restart(blueprint: Blueprint, running: HostState) -> None:
    files = tuple(replace(file, content=f"{file.content}# new\n") for file in blueprint.files)
    edited = replace(blueprint, files=files, modules=(Module("/opt/a.so", "/opt/a.so"),))
    trial, unit, reload, config, _ = restart_changes(edited, running, blueprint.instances)
    assert isinstance(trial.action, TryModules)
    assert unit.action.path == "/etc/systemd/system/shardwright-captured@.service"
    assert reload.action == ReloadManager()
    assert config.action.path == blueprint.instances[0].config


def test_a_look_tells_binaries_versions_memory_and_names() -> None:
    rows = [
        "engine\tValkey server v=8.0.1 sha=0\t/usr/bin/valkey-check-rdb",
        "available\t2048",
        "named\th1:6379\tport maxclients ",
        "process\t7\tredis-server\t/data\t/usr/bin/redis-check-rdb (deleted)\tRedis server v=7.0.15 sha=0",
    ]
    state = parse(rows)
    assert (state.server, state.available_kib) == ("/usr/bin/valkey-check-rdb", 2048)
    assert state.named == (("h1:6379", ("port", "maxclients")),)
    assert state.processes[0].version == "Redis server v=7.0.15 sha=0"


@pytest.fixture
def site(tmp_path: Path, blueprint: Blueprint) -> Blueprint:
    """One server under a direct manager that only writes down what it is told."""
    log, stuck, bad = (tmp_path / name for name in ("log", "stuck", "bad"))
    for name, text in (("control", CONTROL), ("guard", GUARD)):
        (tmp_path / name).write_text(text.format(log=log, stuck=stuck, bad=bad))
        (tmp_path / name).chmod(0o755)
    config = tmp_path / "6379.conf"
    config.write_text("appendonly yes\nport 6379\n")
    instance = replace(blueprint.instances[0], config=str(config), log=str(tmp_path / "6379.log"))
    file = File(str(config), "appendonly yes\nport 6379\n", "", "", "0600")
    return replace(
        blueprint,
        manager=ServiceManager.DIRECT,
        instances=(instance,),
        files=(file,),
        guard=str(tmp_path / "guard"),
        control=str(tmp_path / "control"),
    )


def told(tmp_path: Path) -> list[str]:
    log = tmp_path / "log"
    return log.read_text().splitlines() if log.exists() else []


def test_a_restart_stops_then_starts(sh: Path, tmp_path: Path, site: Blueprint) -> None:
    result = carried_out(sh, [change(RestartInstances(site.instances))], site)
    assert result.failure is None
    assert told(tmp_path) == ["stop 6379", "start 6379"]


def test_what_the_guard_would_refuse_is_not_stopped(sh: Path, tmp_path: Path, site: Blueprint) -> None:
    (tmp_path / "bad").touch()
    result = carried_out(sh, [change(RestartInstances(site.instances))], site)
    assert result.failure is not None
    assert (result.failure.code, result.failure.hint) == ("data-dir-unmarked", "mount it")
    assert told(tmp_path) == []


def test_a_file_that_says_another_appendonly_stops_it(sh: Path, tmp_path: Path, site: Blueprint) -> None:
    Path(site.instances[0].config).write_text('appendonly "no"\n')
    result = carried_out(sh, [change(RestartInstances(site.instances))], site)
    assert result.failure is not None
    assert result.failure.code == "restart-unsafe"
    assert told(tmp_path) == []


def test_a_server_that_does_not_end_is_not_started_again(sh: Path, tmp_path: Path, site: Blueprint) -> None:
    (tmp_path / "stuck").touch()
    result = carried_out(sh, [change(RestartInstances(site.instances))], site)
    assert result.failure is not None
    assert "has not ended" in result.failure.seen
    assert told(tmp_path) == ["stop 6379"]


def test_names_of_earlier_files_are_kept_beside_the_next(sh: Path, tmp_path: Path, site: Blueprint) -> None:
    config = Path(site.instances[0].config)
    for text in ("port 6379\nmaxclients 50\nrequirepass x\n", "port 6379\n"):
        config.write_text(text)
        result = carried_out(sh, [change(File(str(config), "port 6379\n", "", "", "0600"))], site)
        assert result.failure is None
    assert (tmp_path / "6379.named").read_text().split() == ["maxclients", "port", "requirepass"]


def test_each_manager_has_its_call(blueprint: Blueprint) -> None:
    names = {
        manager: restart_calls(replace(blueprint, manager=manager, control="c"), blueprint.instances)[-1][0]
        for manager in ServiceManager
        if manager is not ServiceManager.AUTO
    }
    assert set(names.values()) == {"restart_systemd", "restart_openrc", "restart_direct"}


SCRIPTS = sorted((Path(shardwright.__file__).parent / "platforms/hosts/scripts").glob("*.sh"))


@pytest.mark.parametrize("script", SCRIPTS, ids=lambda path: path.name)
def test_no_function_of_a_host_script_is_written_twice(script: Path) -> None:
    """The shell takes the last one and says nothing. Those in branches of one `if` stand on one line each."""
    names = re.findall(r"^([a-z_]+)\(\)", script.read_text(encoding="utf-8"), re.MULTILINE)
    assert sorted(names) == sorted(set(names))


@pytest.mark.parametrize("manager", [ServiceManager.SYSTEMD, ServiceManager.OPENRC, ServiceManager.DIRECT])
def test_what_is_called_to_restart_is_there(blueprint: Blueprint, manager: ServiceManager) -> None:
    services = next(path for path in SCRIPTS if path.name == "services.sh").read_text(encoding="utf-8")
    calls = restart_calls(replace(blueprint, manager=manager), blueprint.instances)
    assert [call[0] for call in calls if f"\n{call[0]}() {{" not in services] == []
