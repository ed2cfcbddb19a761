"""The proxy for reads: when it exists, its ports and scripts, and what `verify` says of the server behind it."""

import subprocess
from pathlib import Path
from types import SimpleNamespace

import pytest
from tests.kit.projects.specs import BUNDLE

from shardwright.app.environment import Environment
from shardwright.model.report import Severity
from shardwright.modes.sentinel.control.check_proxies import check_proxies
from shardwright.modes.sentinel.state import SentinelView, ServerView, State, Watch
from shardwright.modes.sentinel.topology import Topology
from shardwright.platforms.hosts.blueprint.build import blueprint
from shardwright.platforms.hosts.blueprint.host_blueprints import engine_install
from shardwright.platforms.hosts.firewall.wanted import needed_ports, with_rules
from shardwright.spec.load import loads
from shardwright.spec.model.sidecars import HAPROXY

SPEC = """\
name: cache
mode: sentinel
engine: valkey
service_manager: systemd
security: {open: true}
hosts: [{name: a, address: 192.0.2.1}, {name: b, address: 192.0.2.2}, {name: c, address: 192.0.2.3}]
"""
PRIMARY = ("192.0.2.1", 6379)
IN_SYNC = "master_host:192.0.2.1 master_port:6379 master_link_status:up slave_priority:100"


def deployment(more):
    environment = Environment(Path("cluster.yml"), loads(SPEC + more, env={})[0])
    spec = environment.spec
    return environment, blueprint(spec, environment.mode.processes, "a", engine_install(spec, BUNDLE))


def script_of(host, port):
    (path,) = (one.config for one in host.sidecars if one.endpoint.port == port)
    return next(file.content for file in host.files if file.path == path)


@pytest.mark.parametrize(
    ("section", "ports"),
    [
        ("true", [16379]),
        ("{reads: true}", [16379, 17379]),
        ("{read_port_offset: 1}", [6380, 16379]),
        ("{reads: false, read_port_offset: 1}", [16379]),
    ],
)
def test_it_takes_a_port_only_if_the_spec_asks_for_it_and_the_firewall_opens_that(section, ports):
    environment, host = deployment(f"haproxy: {section}\nfirewall: {{clients: [198.51.100.0/24]}}")
    assert sorted(one.endpoint.port for one in host.sidecars) == ports
    assert with_rules(environment.spec, host).firewall.client_ports == (6379, *ports, 26379)


def test_users_with_a_firewall_of_their_own_are_told_the_port():
    environment, host = deployment("haproxy: {reads: true}")
    assert "17379" in str(needed_ports(environment.spec, host))


def test_it_leaves_the_proxy_for_writes_as_it_is():
    without, beside = (deployment(f"haproxy: {section}")[1] for section in ("true", "{reads: true}"))
    assert script_of(without, 16379) == script_of(beside, 16379)


@pytest.mark.skipif(not Path(HAPROXY).exists(), reason="no haproxy here")
def test_haproxy_accepts_its_configuration(tmp_path):
    host = deployment("haproxy: {reads: true}")[1]
    script = script_of(host, 17379).replace(host.sidecars[1].data, str(tmp_path))
    done = subprocess.run(["sh", "-s", "check"], input=script, capture_output=True, text=True, timeout=60)
    assert (done.returncode, done.stderr) == (0, "")
    assert "backend dropped" in (tmp_path / "haproxy.cfg").read_text()


@pytest.mark.parametrize(
    ("has_replicas", "info", "fault"),
    [
        (True, IN_SYNC, ""),
        (True, "run_id:a", "the primary answers"),
        (False, "run_id:a", ""),
        (False, IN_SYNC, ""),
        (True, "run_id:deposed", "does not follow the primary"),
        (True, IN_SYNC.replace("2.1", "2.3"), "does not follow the primary"),
        (True, IN_SYNC.replace(":up", ":down"), "has no link"),
        (True, IN_SYNC.replace(":100", ":0"), "excluded from failover"),
    ],
)
def test_verify_judges_the_server_that_answers(has_replicas, info, fault):
    environment = deployment("haproxy: {reads: true}")[0]
    first, second, _ = environment.servers.nodes
    topology = Topology("cache", "cache", (first, second), (), (), (), "valkey", "", read_proxies=(second,))
    servers = {
        first: ServerView(PRIMARY, None, False, True, 0, 0, 0, "valkey", "9.1", {}, run_id="a"),
        second: ServerView(("192.0.2.2", 6379), PRIMARY, False, has_replicas, 0, 0, 0, "valkey", "9.1", {}),
    }
    state = State(servers, {first: SentinelView(False, frozenset(), Watch(PRIMARY, (), 0, {}, {}, {}, ""))}, {})
    reply = ["\r\n".join(info.split()).encode()]
    transport = SimpleNamespace(ask=lambda requests, timeout: dict.fromkeys(requests, reply))
    (finding,) = check_proxies(topology, state, transport)
    assert finding.severity is (Severity.WARNING if fault else Severity.OK)
    assert fault in finding.message
