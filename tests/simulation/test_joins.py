"""Which runs may add an address to a cluster whose members they can't give a new list."""

from __future__ import annotations

from contextlib import nullcontext
from dataclasses import replace

import pytest
from tests.kit.fake_cluster.reports import nodes
from tests.kit.fake_cluster.shell import FakeShell
from tests.kit.fake_runs.edits import environment_of, hosts
from tests.kit.fake_runs.effects import Effects
from tests.kit.fake_runs.hosts import FakeHosts
from tests.kit.fake_runs.site import FakeSession

from shardwright.app.deploy.stages import Deploy
from shardwright.app.request import Request
from shardwright.errors import PlanError
from shardwright.model.run import Command
from shardwright.model.script_output import Output

THREE = {"hosts": hosts(3), "shards": 3}
WITH_SPARES = {"hosts": hosts(4), "shards": 3}
GROWN = {"hosts": hosts(4), "shards": 4}
*MEMBERS, NEW = environment_of(GROWN).spec.hosts


def session_of(fake: FakeHosts, fields: dict, command: Command) -> FakeSession:
    return FakeSession(fake, environment_of(fields), Request(command), Effects())


@pytest.fixture
def fake() -> FakeHosts:
    """A cluster on three hosts. The servers of a fourth run outside it."""
    fake = FakeHosts(environment_of(GROWN), seed=0)
    Deploy(session_of(fake, THREE, Command.DEPLOY)).run()
    Deploy(session_of(fake, GROWN, Command.DEPLOY)).install()
    for server in fake.cluster.servers:
        server.settings["pidfile"] = f"/run/shardwright/{server.seat.name.partition(':')[2]}/server.pid"
    return fake


def apply(fake: FakeHosts, fields: dict, blocked: list | None) -> set[int]:
    """`blocked` are the hosts that drop the new one; None without a login there. Returns the sizes that members see."""
    places = [(host.address, port + 10000) for host in blocked or () for port in host.ports]
    lines = [f"closed\t{address}\t{port}\tno answer within 8 s" for address, port in places]
    shell = FakeShell({} if blocked is None else {NEW.name: Output(True, (*lines, "end"), ())})
    session = session_of(fake, fields, Command.APPLY)
    session.platform = replace(session.platform, open_shell=lambda: nullcontext(shell))
    Deploy(session).apply()
    return sizes(fake)


def sizes(fake: FakeHosts) -> set[int]:
    return {len(nodes(server).splitlines()) for server in fake.cluster.servers if server.seat.host != NEW.name}


@pytest.mark.parametrize(
    ("blocked", "text"), [([MEMBERS[2]], f"cluster bus of {MEMBERS[2].name};"), (None, "without a login on")]
)
def test_apply_adds_no_address_that_a_member_may_drop(fake, blocked, text) -> None:
    with pytest.raises(PlanError, match=text) as caught:
        apply(fake, GROWN, blocked)
    assert caught.value.code == "member-not-admitted"
    assert sizes(fake) == {6}


def test_apply_adds_an_address_that_gets_through(fake) -> None:
    assert apply(fake, GROWN, []) == {8}


def test_apply_needs_no_login_for_servers_that_somebody_else_runs(fake) -> None:
    for server in fake.cluster.servers:
        server.settings["pidfile"] = "/run/redis/redis-server.pid"
    assert apply(fake, GROWN, None) == {8}


def test_a_spare_that_stays_outside_is_no_obstacle(fake) -> None:
    assert apply(fake, WITH_SPARES, MEMBERS) == {6}
