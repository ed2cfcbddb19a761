"""Servers that are no cluster are adopted in the shape that they have."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest
from tests.kit.loopback.configured import Configured, at, configured, linked
from tests.kit.waiting import wait_for

from shardwright.spec.load import load

pytestmark = [pytest.mark.engine, pytest.mark.independent]


@pytest.fixture
def made(tmp_path: Path) -> Iterator[Configured]:
    with configured(tmp_path) as servers:
        yield servers


def test_a_single_server_on_loopback_is_standalone(made: Configured) -> None:
    made.start(made.ports[0], "maxmemory 77mb", "cluster-node-timeout 5000")
    done = made.adopt(made.ports[0])
    assert (done.exit_code, "the first plan is empty" in done.output) == (0, True), done.output
    spec = load(made.home / "cluster.yml", {})
    assert (spec.mode, spec.setting("maxmemory", "")) == ("standalone", str(77 << 20))
    assert [(host.address, host.ports) for host in spec.hosts] == [("127.0.0.1", (made.ports[0],))]
    verified = made.run("verify")
    assert verified.exit_code == 0, verified.output


@pytest.mark.parametrize(("protected", "bind"), [("no", "127.0.0.1 -192.0.2.1"), ("yes", "")])
def test_it_is_open_to_the_network_only_if_it_was(made: Configured, protected: str, bind: str) -> None:
    made.start(made.ports[0], "bind 127.0.0.1 -192.0.2.1", f"protected-mode {protected}")
    done = made.adopt(made.ports[0])
    assert done.exit_code == 0, done.output
    spec = load(made.home / "cluster.yml", {})
    assert spec.setting("bind", "") == bind
    assert spec.security.open == bool(bind)
    assert ("[adopt-open]" in done.output) == bool(bind)
    assert "through a tunnel" not in done.output


def test_names_for_syslog_that_differ_are_only_a_warning(made: Configured) -> None:
    primary, replica = made.ports[:2]
    made.start(primary, "syslog-ident one")
    made.start(replica, "syslog-ident two", f"replicaof 127.0.0.1 {primary}")
    linked(at(replica))
    done = made.adopt(primary)
    assert done.exit_code == 0, done.output
    assert "syslog-ident is one on" in done.output


def test_replicas_without_sentinels_are_found_from_any_member(made: Configured) -> None:
    replica, primary, chained = made.ports[:3]
    made.start(primary)
    made.start(replica, f"replicaof 127.0.0.1 {primary}")
    linked(at(replica))
    for door in (primary, replica):
        done = made.adopt(door)
        assert (done.exit_code, "[adopt-adds-sentinels]" in done.output) == (0, True), done.output
        spec = load(made.home / "cluster.yml", {})
        assert (spec.mode, spec.replicas, spec.hosts[0].ports) == ("sentinel", 1, (primary, replica))
    assert "[adopt-layout]" in made.adopt(primary, "--standalone").output

    made.start(chained, f"replicaof 127.0.0.1 {replica}")
    linked(at(chained))
    for door in (primary, chained):
        done = made.adopt(door)
        assert (done.exit_code, f":{replica} is a replica with replicas" in done.output) == (4, True), done.output


@pytest.mark.long
def test_two_servers_with_three_sentinels(made: Configured) -> None:
    primary, replica, third = made.ports[:3]
    made.start(primary)
    made.start(replica, f"replicaof 127.0.0.1 {primary}")
    linked(at(replica))
    sentinels = [port + 20_000 for port in (primary, replica, third)]
    for port in sentinels:
        made.start(port, f"sentinel monitor old 127.0.0.1 {primary} 2", sentinel=True)
    whole = {"slaves": 1, "sentinels": 3}.items()
    wait_for(lambda: all(at(port).info()["master0"].items() >= whole for port in sentinels), "all have met", 60)
    assert "name one of its Sentinels" in made.adopt(primary).output
    done = made.adopt(primary + 20_000)
    assert (done.exit_code, "the first plan is empty" in done.output) == (0, True), done.output

    done = made.run("apply", "--primary", f"{load(made.home / 'cluster.yml', {}).hosts[0].name}:{replica}")
    assert at(replica).role()[0] == "master", done.output
    assert "replica-priority 1" not in (made.directory / f"{replica}/conf").read_text().splitlines()

    at(third + 20_000).sentinel_monitor("other", "127.0.0.1", replica, 2)
    done = made.adopt(primary + 20_000)
    assert (done.exit_code, "watches 2 primaries (old, other)" in done.output) == (4, True), done.output
