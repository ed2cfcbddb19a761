"""Loopback, `bind` and Unix sockets: what a spec makes of them, and what hosts and clients get."""

from dataclasses import replace
from types import SimpleNamespace

import pytest
from cryptography import x509

from shardwright.app.clients.connect import declared_connection
from shardwright.app.environment import read
from shardwright.app.hosts.hosts_over_ssh import through_hosts
from shardwright.errors import SpecError
from shardwright.model.endpoint import Endpoint
from shardwright.model.seat import Seat
from shardwright.platforms.hosts.firewall.wanted import needed_ports
from shardwright.platforms.hosts.state.listeners import listener_refusals, missing_listeners, taken_address_warnings
from shardwright.platforms.hosts.state.model import HostState, UnitState
from shardwright.spec.model import ServiceManager

BASE = {"name": "cache", "engine": "valkey", "mode": "standalone", "security": {"open": True}}
HOST = {"name": "h1", "address": "192.0.2.1"}
ON_LOOPBACK = {"name": "h1", "address": "127.0.0.1", "connect": "app.test"}
LOOPBACK = {"hosts": [ON_LOOPBACK], "transport": "ssh"}
SOCKET = "/run/cache/6379.sock"


@pytest.fixture(autouse=True)
def own_directory(monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)


def environment(settings=None, **fields):
    return read({**BASE, "hosts": [HOST], "settings": settings or {}, **fields}, env={"PASSWORD": "p@" * 16})


def blueprint(deployment, manager=ServiceManager.SYSTEMD):
    return deployment.blueprints.of(deployment.spec.hosts[0])[manager]


def lines(deployment):
    return next(file for file in blueprint(deployment).files if file.path.endswith("/6379.conf")).content.splitlines()


def problem(settings=None, **fields):
    with pytest.raises(SpecError) as raised:
        environment(settings, **fields)
    [only] = raised.value.problems
    return only


@pytest.mark.parametrize(
    ("bind", "line"),
    [
        ("", "bind 192.0.2.1"),
        ("-192.0.2.1", "bind 192.0.2.1"),
        ("-::1 localhost 192.0.2.1 127.0.0.1", "bind 192.0.2.1 127.0.0.1 -::1"),
        (["127.0.0.1", "0::1"], "bind 192.0.2.1 127.0.0.1 ::1"),
        ("* -::*", "bind 0.0.0.0 -::"),
        ("127.0.0.1 -0.0.0.0", "bind 0.0.0.0"),
        ("::1 -::*", "bind 192.0.2.1 ::"),
    ],
)
def test_the_address_of_the_host_comes_first_and_none_overlaps_another(bind, line):
    configuration = lines(environment({"bind": bind}))
    assert [one for one in configuration if one.startswith("bind")] == [line]
    assert "replica-announce-ip 192.0.2.1" in configuration


@pytest.mark.parametrize(
    "settings",
    [
        *({"bind": text} for text in ("a.test", "127.0.0.1,::1", "10.0.0.0/8", "--1.2.3.4", "$(id)", "224.0.0.1")),
        *({"bind": text} for text in ("::1%$(id)", "fe80::1", "::ffff:10.0.0.1")),
        {"bind": [f"10.0.0.{n}" for n in range(1, 17)]},
        {"unixsocket": "/run/cache/" + "s" * 93 + "{port}"},
        {"unixsocket": SOCKET, "unixsocketperm": "888"},
        {"unixsocket": SOCKET, "unixsocketgroup": "web root"},
        {"unixsocket": SOCKET, "unixsocketgroup": 33},
    ],
)
def test_values_with_which_no_server_starts_are_refused(settings):
    assert problem(settings).code == "setting-value"


def test_loopback_needs_no_password_and_no_open_port():
    deployment = environment({"bind": "127.0.0.1 -::1"}, **LOOPBACK, security={})
    assert "protected-mode yes" in lines(deployment)
    assert needed_ports(deployment.spec, blueprint(deployment)) == ()


@pytest.mark.parametrize("bind", ["*", "-::*", "172.17.0.1"])
def test_an_address_beyond_loopback_opens_the_server(bind):
    assert problem({"bind": bind}, **LOOPBACK, security={}).code == "password-missing"
    deployment = environment({"bind": bind}, **LOOPBACK)
    assert "protected-mode no" in lines(deployment)
    assert needed_ports(deployment.spec, blueprint(deployment)) != ()


def test_loopback_that_would_lead_to_this_machine_is_refused():
    assert "transport: ssh" in problem(hosts=[ON_LOOPBACK]).hint
    assert "connect: ITS-NAME" in problem(hosts=[HOST | {"address": "127.0.0.1"}], transport="ssh").hint


def test_an_undeclared_server_on_loopback_is_reached_through_the_host():
    connections = SimpleNamespace(forward=lambda host, *_: host.connect)
    connect = through_hosts(environment(**LOOPBACK).spec, connections)
    assert connect(Seat("stranger", ""), Endpoint("127.0.0.1", 0, 0), 1) == "app.test"


def test_a_bind_that_looks_closed_gets_a_warning():
    assert "address-loopback" in [warning.code for warning in environment({"bind": "127.0.0.1"}).warnings]


def test_pods_get_none_of_it():
    pods = {"platform": "kubernetes", "kubernetes": {"namespace": "apps", "image": "valkey.test/valkey:9.1"}}
    deployment = read({**BASE, **pods, "settings": {"Bind": "127.0.0.1", "unixsocket": SOCKET}}, env={})
    assert deployment.spec.settings == ()
    assert [warning.code for warning in deployment.warnings].count("setting-ignored") == 2


def test_our_certificates_have_the_further_addresses():
    leaf = environment({"bind": "* 172.17.0.1 -::*"}, tls=True).certificates.hosts["h1"]
    extensions = x509.load_pem_x509_certificate(leaf.certificate.encode()).extensions
    addresses = extensions.get_extension_for_class(x509.SubjectAlternativeName).value.get_values_for_type(
        x509.IPAddress
    )
    assert {*map(str, addresses)} == {"192.0.2.1", "127.0.0.1", "172.17.0.1", "::1"}


def test_connect_lists_addresses_and_sockets():
    settings = {"bind": "* -::1", "unixsocket": "/run/cache/{port}.sock"}
    deployment = environment(settings, security={"password": {"env": "PASSWORD"}})
    connection = declared_connection(deployment, deployment.spec.security.default, reveal=False)
    assert connection["further_addresses"] == ["0.0.0.0", "::1"]
    assert connection["sockets"] == [{"server": "h1:6379", "path": SOCKET, "url": f"unix://{SOCKET}"}]


@pytest.mark.parametrize(
    ("facts", "manager", "codes"),
    [
        ({}, "systemd", []),
        ({"own": ("192.0.2.1", "127.0.0.1")}, "systemd", ["address-not-there"]),
        ({"socket_group": ""}, "systemd", ["socket-group-unusable"]),
        ({}, "openrc", ["socket-group-unusable"]),
        ({"socket_group": "member"}, "openrc", []),
        ({"socket_files": ((SOCKET, ()),)}, "systemd", []),
        ({"socket_files": ((SOCKET, (7,)),)}, "systemd", ["path-in-the-way"]),
        ({"socket_files": ((SOCKET, (7,)),), "listeners": ((6379, 7),)}, "systemd", []),
    ],
)
def test_a_host_is_refused_if_its_server_could_not_listen(facts, manager, codes):
    deployment = environment({"bind": "::1 127.0.0.2 -10.0.0.1", "unixsocket": SOCKET, "unixsocketgroup": "web"})
    state = replace(HostState(own=("192.0.2.1", "127.0.0.1", "::1"), socket_group="exists"), **facts)
    errors = listener_refusals("h1", blueprint(deployment, ServiceManager(manager)), state)
    assert [error.code for error in errors] == codes


@pytest.mark.parametrize(
    ("bind", "families"),
    [
        ("127.0.0.1 -::1", []),
        ("* -::*", []),
        ("* -192.0.2.9", []),
        ("192.0.2.9 -192.0.2.1", []),
        ("-192.0.2.8 -192.0.2.9", ["ipv4"]),
        ("* -2001:db8::9", ["ipv6"]),
    ],
)
def test_the_kernel_is_changed_only_for_an_address_that_may_come_late(bind, families):
    (file,) = (file for file in blueprint(environment({"bind": bind})).files if "/sysctl.d/" in file.path)
    found = [line for line in file.content.splitlines() if "nonlocal" in line]
    assert found == [f"net.{family}.ip_nonlocal_bind = 1" for family in families]


@pytest.mark.parametrize(
    ("own", "tentative", "served", "missing"),
    [
        (["192.0.2.9"], [], ["192.0.2.1"], ["192.0.2.9"]),
        (["192.0.2.9"], [], ["192.0.2.1", "192.0.2.9"], []),
        (["192.0.2.9"], [], ["0.0.0.0"], []),
        (["192.0.2.9"], [], [], []),
        ([], [], ["192.0.2.1"], []),
        ([], [], ["192.0.2.1", "192.0.2.9"], []),
        (["2001:db8::9"], [], ["192.0.2.1"], ["2001:db8::9"]),
        (["2001:db8::9"], ["2001:db8::9"], ["192.0.2.1"], []),
    ],
)
def test_an_optional_address_is_missed_only_if_a_restart_would_serve_it(own, tentative, served, missing):
    host = blueprint(environment({"bind": "-::1 -192.0.2.9 -2001:db8::9"}))
    (server,) = host.servers
    state = HostState(
        own=("192.0.2.1", *own),
        tentative=tuple(tentative),
        units=((server.service, UnitState("loaded", "active", "enabled", 7)),),
        addresses=tuple(((6379, 7), address) for address in served),
    )
    reasons = [f"it does not listen on {address}, which its host has now" for address in missing]
    assert [*missing_listeners(server, host, state)] == reasons


def test_a_server_is_not_restarted_for_an_address_on_which_another_program_listens():
    host = blueprint(environment({"bind": "-192.0.2.9"}))
    (server,) = host.servers
    state = HostState(
        own=("192.0.2.1", "192.0.2.9"),
        units=((server.service, UnitState("loaded", "active", "enabled", 7)),),
        addresses=(((6379, 7), "192.0.2.1"), ((6379, 8), "192.0.2.9")),
    )
    assert [*missing_listeners(server, host, state)] == []
    assert [code for code, _ in taken_address_warnings(host, state)] == ["port-taken"]
