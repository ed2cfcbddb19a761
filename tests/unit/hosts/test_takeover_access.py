"""Who loses a socket or a log in a takeover, from the lines that a host prints."""

import pytest

from shardwright.app.environment import read
from shardwright.platforms.hosts.state.confined_clients import socket_warnings
from shardwright.platforms.hosts.state.named_paths import rotation_files
from shardwright.platforms.hosts.state.parse import parse
from shardwright.platforms.hosts.takeover.file_access import access_warnings, socket_hazards
from shardwright.spec.model import ServiceManager

SOCKET, LOG = "/run/redis/r.sock", "/var/log/redis/r.log"
SPEC = {"name": "c", "engine": "valkey", "mode": "standalone", "security": {"open": True}, "user": "redis"}
GROUP = {"unixsocketperm": "770"}


@pytest.fixture(autouse=True)
def own_directory(monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)


def takeover(settings, *lines):
    deployment = read(SPEC | {"hosts": [{"name": "h1", "address": "192.0.2.1"}], "settings": settings}, env={})
    blueprint = deployment.blueprints.of(deployment.spec.hosts[0])[ServiceManager.SYSTEMD]
    return deployment.spec, blueprint.servers[0], blueprint, parse([line.replace(" ", "\t") for line in lines])


@pytest.mark.parametrize(
    ("socket", "directory", "user", "settings", "locked_out", "warnings"),
    [
        ("770 redis redis redis", "2755 redis redis", "app redis", {}, ["app"], 1),
        ("770 redis redis redis", "2755 redis redis", "app redis", GROUP, [], 0),
        ("770 redis redis redis", "2755 redis redis", "container", GROUP, [], 0),
        ("770 redis redis redis", "2755 redis redis", "root root", {}, [], 1),
        ("755 redis redis redis", "2755 redis redis", "app redis", {}, [], 1),
        ("777 redis redis redis", "2755 redis redis", "redis redis", GROUP, ["all other users"], 1),
        ("777 redis redis redis", "750 redis redis", "app redis", {"unixsocketperm": "777"}, [], 1),
        ("700 app app app", "755 app app", "app app", {}, ["app"], 1),
        ("770 redis web web", "2755 redis web", "app web", GROUP, ["app"], 1),
        ("770 redis web web", "2755 redis web", "app redis", GROUP, [], 1),
        ("770 redis web web", "2755 redis web", "app web", GROUP | {"unixsocketgroup": "web"}, [], 0),
        ("770 redis web redis", "2755 redis web", "app web", GROUP, [], 0),
    ],
)
def test_only_a_lost_socket_needs_consent(socket, directory, user, settings, locked_out, warnings):
    facts = takeover(
        {"unixsocket": SOCKET} | settings,
        f"old-socket {SOCKET} {socket}",
        f"named-path {SOCKET} nothing  {directory}",
        f"socket-user {SOCKET} {user}",
    )
    assert [one.message.split("locks out ")[1].split(";")[0] for one in socket_hazards(*facts)] == locked_out
    assert len([*access_warnings(*facts)]) == warnings


@pytest.mark.parametrize(("log", "warnings"), [("server 660", 1), ("server 600", 0), ("logrotate 660", 0)])
def test_a_log_that_our_umask_would_close_gets_a_warning(log, warnings):
    lines = f"named-path {LOG} nothing /etc/logrotate.d/r 2750 redis adm", f"named-log {LOG} {log} redis adm"
    assert len([*access_warnings(*takeover({"logfile": LOG}, *lines))]) == warnings


@pytest.mark.parametrize(("mode", "next_mode"), [("644", "0644"), ("600", "0640")])
def test_our_rotation_keeps_a_public_log_readable(mode, next_mode):
    lines = f"named-path {LOG} nothing  755 redis redis", f"named-log {LOG}  {mode} redis redis"
    *_, blueprint, state = takeover({"logfile": LOG}, *lines)
    (rule,) = rotation_files(blueprint, state)
    assert f"create {next_mode} redis redis" in rule.content


@pytest.mark.parametrize(("has_access", "hazards", "warnings"), [("yes", 1, 0), ("", 0, 1)])
def test_a_confined_program_needs_consent_only_if_it_can_connect_now(has_access, hazards, warnings):
    denial = f"socket-denial {SOCKET} httpd_t unconfined_service_t unix_stream_socket connectto {has_access}"
    *_, state = facts = takeover({"unixsocket": SOCKET}, denial)
    asked, warned = [one.message for one in socket_hazards(*facts)], [text for _, text in socket_warnings(state)]
    assert (len(asked), len(warned)) == (hazards, warnings)
    assert "'(allow httpd_t unconfined_service_t (unix_stream_socket (connectto)))'" in (*asked, *warned)[0]
