"""Bus ports tried from hosts: the real script on this machine, what it says understood, and hosts that can't try."""

from __future__ import annotations

import socket
import subprocess
from contextlib import ExitStack
from functools import partial
from pathlib import Path

import pytest
from tests.kit.fake_cluster.shell import FakeShell
from tests.kit.ports import block
from tests.kit.projects.certificates import ONLY_TLS_1_3, Authority
from tests.kit.waiting import wait_for

from shardwright.app.environment import Environment
from shardwright.errors import ObservationError
from shardwright.model.endpoint import Endpoint
from shardwright.model.script_output import Output
from shardwright.model.seat import Seat
from shardwright.platforms.hosts.control import bus_prober
from shardwright.platforms.hosts.control.bus_prober import ShellProber
from shardwright.spec.model import ClusterSpec, Domain, EngineChoice, HostSpec, Product


def here(script: str, seconds: float) -> Output:
    done = subprocess.run(["sh"], input=script, capture_output=True, text=True, timeout=seconds, check=False)
    return Output(done.returncode == 0, tuple(done.stdout.splitlines()), tuple(done.stderr.splitlines()))


def test_the_script_tells_an_open_port_from_a_closed_one() -> None:
    with socket.create_server(("127.0.0.1", 0)) as listening, socket.socket() as bound:
        bound.bind(("127.0.0.1", 0))
        opened, shut = Seat("open", "h1"), Seat("shut", "h1")
        ports = {seat: s.getsockname()[1] for seat, s in ((opened, listening), (shut, bound))}
        places = {seat: Endpoint("127.0.0.1", 1, port) for seat, port in ports.items()}
        output = here(bus_prober.probe_script(places.values()), bus_prober.probe_timeout(places.values()))
        found = bus_prober.closed_ports(output.lines, places)
    assert found is not None
    assert [target for target, _ in found] == [shut]
    assert "refused" in found[0][1].lower()


LIMITS = {
    "any version": ((), ""),
    "servers with TLS 1.2": (("-tls1_2",), ""),
    "servers with TLS 1.3": (("-tls1_3",), ""),
    "no cipher for TLS 1.2": (("-cipher", "PSK"), ""),
    "a host with TLS 1.3": ((), ONLY_TLS_1_3),
}


@pytest.mark.parametrize(("options", "policy"), LIMITS.values(), ids=LIMITS)
def test_with_tls_both_sides_must_accept_each_other(tmp_path: Path, options: tuple[str, ...], policy: str) -> None:
    """The first peer is a good one, the second shows a foreign certificate, the third refuses ours."""
    (tmp_path / "openssl.cnf").write_text(policy)
    ours, foreign = Authority(tmp_path), Authority(tmp_path, "foreign")
    between = Authority(tmp_path, "between", ours)
    cert, key = between.leaf("ours", "127.0.0.1")
    (tmp_path / "server.pem").write_text(cert.read_text() + between.cert.read_text() + key.read_text())
    peers = ((ours, ours), (foreign, ours), (ours, foreign))
    with block() as ports, ExitStack() as running:
        for port, (issuer, trusted) in zip(ports, peers, strict=False):
            leaf = issuer.leaf(f"peer-{port}", "127.0.0.1")
            words = ["-accept", str(port), "-cert", leaf[0], "-key", leaf[1], "-CAfile", trusted.cert, "-Verify", "1"]
            command = ["openssl", "s_server", "-quiet", "-verify_return_error", *words, *options]
            server = running.enter_context(
                subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
            )
            running.callback(server.terminate)
            wait_for(partial(listens, port), f"openssl listens on {port}")
        places = {Seat(str(port), "h1"): Endpoint("127.0.0.1", 1, port) for port in ports[:3]}
        script = bus_prober.probe_script(places.values(), str(tmp_path))
        output = here(f"export OPENSSL_CONF='{tmp_path}/openssl.cnf'\n{script}", 60)
    found = {target.name: reason for target, reason in bus_prober.closed_ports(output.lines, places) or ()}
    assert found.keys() == {str(port) for port in ports[1:3]}
    assert "verify error" in found[str(ports[1])]
    assert "alert" in found[str(ports[2])]


def listens(port: int) -> bool:
    with socket.socket() as one:
        return one.connect_ex(("127.0.0.1", port)) == 0


def test_what_nobody_asked_for_is_passed_over_and_no_end_is_no_answer() -> None:
    places = {Seat("h1:6379", "h1"): Endpoint("10.0.0.1", 6379, 16379)}
    assert bus_prober.closed_ports(["no-means"], places) is None
    assert bus_prober.closed_ports(["closed\t10.0.0.9\t16379\tx", "closed\t10.0.0.1", "end"], places) == []


@pytest.fixture
def environment() -> Environment:
    hosts = tuple(HostSpec(f"h{n}", f"10.0.0.{n}", (6379, 6380)) for n in (1, 2, 3, 4))
    return Environment(Path(), ClusterSpec("test", EngineChoice(Product.VALKEY), 3, 1, hosts, spread=Domain.HOST))


def test_every_server_of_a_host_that_reaches_somebody_not_is_named(environment: Environment) -> None:
    """h2 can't open h1's first port; h3 has nothing to try with; h1 is away; h4 takes no part in the run."""
    said: list[str] = []
    hosts = FakeShell(
        {
            "h1": ObservationError("host-too-slow", "no end within 15 s"),
            "h2": Output(True, ("closed\t10.0.0.1\t16379\tNo route to host", "end"), ()),
            "h3": Output(True, ("no-means",), ()),
        }
    )

    def warn(host: HostSpec, text: str) -> None:
        said.append(f"{host.name}: {text}")

    nodes = [*environment.servers.nodes, *environment.servers.spares]
    found = ShellProber(environment.spec.hosts, environment.addresses, hosts, warn).probe(nodes, nodes)
    assert all("10.0.0.1 16379" in script and "10.0.0.3 16380" in script for script in hosts.read_on.values())
    assert hosts.changed_on == {}
    assert {(u.source.name, u.target.name, u.address, u.port, u.reason) for u in found} == {
        ("h2:6379", "h1:6379", "10.0.0.1", 16379, "No route to host"),
        ("h2:6380", "h1:6379", "10.0.0.1", 16379, "No route to host"),
    }
    assert sorted(said) == [
        "h1: the bus ports could not be tried from there: no end within 15 s",
        "h3: the bus ports could not be tried from there: no bash, python3 or nc",
    ]
