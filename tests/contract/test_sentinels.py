"""Fake Sentinels and their servers answer and act like real ones, in what the judge of ended runs relies on."""

from __future__ import annotations

from contextlib import closing, contextmanager
from pathlib import Path

import pytest
from tests.kit.engines.releases import release_or_skip
from tests.kit.fake_runs.effects import Effects
from tests.kit.fake_sentinels.process import HELLO, Network
from tests.kit.fake_sentinels.sentinel import Sentinel
from tests.kit.fake_sentinels.server import Server
from tests.kit.fake_sentinels.transport import Transport
from tests.kit.loopback.sentinels import PASSWORD, Machine, machine_in

from shardwright.engines.acl_roles import grants
from shardwright.members.run_context import RunContext
from shardwright.model.process import SERVER
from shardwright.model.wire import Silence
from shardwright.modes.sentinel.parsing import parse_users
from shardwright.server.greeting_ban import ban_greetings, lift_ban
from shardwright.server.replies import parse_settings

pytestmark = pytest.mark.timeout(600)
DOWN_AFTER, LIMIT = 6, 150
OPTIONS = f"sentinel: {{primary_name: cache, down_after: {DOWN_AFTER}, failover_timeout: 10}}"
ALL = "~* &* +@all"
PAUSE = ("CLIENT", "PAUSE", 600_000, "WRITE")
REAL = [pytest.mark.engine, pytest.mark.long]


class FakeMachine(Machine):
    def __init__(self, directory):
        super().__init__(directory, Path("valkey-server"), (7001, 7002, 7003))
        self.network = Network()

    def _start(self, seat, process):
        kind = Server if process.name == SERVER else Sentinel
        kind(self.network, seat, (self.address, self._port(seat))).start(self._text(seat, process), "valkey", "9.1.2")

    def kill(self, port):
        self.network.processes[self.address, port].kill()

    @contextmanager
    def context(self, allowed=()):
        security = self.environment.spec.security
        with closing(Transport(self.network, self.environment.addresses, security.login, Effects())) as transport:
            yield RunContext(transport, self.network.clock, security=security)


class Deployment:
    def __init__(self, machine, context):
        self.machine, self.transport, self.clock = machine, context.transport, context.clock
        self.primary, self.first, self.second = machine.environment.servers.nodes
        self.sentinel = machine.environment.mode.topology.sentinels[0]

    def call(self, seat, *words):
        answer = self.transport.ask({seat: [words]}, timeout=LIMIT)[seat]
        return answer.reason if isinstance(answer, Silence) else answer[0]

    def port(self, seat):
        return self.transport.endpoint(seat).port

    def watch(self):
        return parse_settings(self.call(self.sentinel, "SENTINEL", "MASTER", "cache"))

    def priorities(self):
        rows = map(parse_settings, self.call(self.sentinel, "SENTINEL", "REPLICAS", "cache"))
        return {int(row["port"]): int(row["slave-priority"]) for row in rows}

    def wait(self, condition):
        deadline = self.clock.now() + LIMIT
        while not condition():
            assert self.clock.now() < deadline
            self.clock.sleep(0.3)


@pytest.fixture(params=["fake", pytest.param("valkey-9.1", marks=REAL), pytest.param("redis-7.0", marks=REAL)])
def machine(request, tmp_path):
    if request.param == "fake":
        yield FakeMachine(tmp_path)
    else:
        with machine_in(tmp_path, release_or_skip(*request.param.split("-"))) as real:
            yield real


@pytest.fixture
def ha(machine):
    machine.more = OPTIONS
    machine.start()
    machine.deploy()
    with machine.context() as context:
        yield Deployment(machine, context)


def test_a_paused_primary_is_replaced_but_not_demoted(ha):
    ha.call(ha.primary, *PAUSE)
    ha.wait(lambda: int(ha.watch()["port"]) != ha.port(ha.primary))
    ha.clock.sleep(25)
    assert ha.call(ha.primary, "ROLE")[0] == b"master"
    assert ha.call(ha.primary, "SET", "key", 1).message.startswith("NOREPLICAS")
    ha.call(ha.primary, "CLIENT", "UNPAUSE")
    ha.wait(lambda: ha.call(ha.primary, "ROLE")[0] == b"slave")


def test_one_that_refuses_greetings_is_demoted_late_and_confirms_no_waiting_write(ha):
    ha.call(ha.primary, *ban_greetings("default", ALL))
    assert ha.call(ha.primary, "PUBLISH", HELLO, "").message.startswith("NOPERM")
    assert ha.call(ha.primary, "ACL", "DRYRUN", "default", "PUBLISH", "news", "") == b"OK"
    ha.call(ha.primary, *PAUSE)
    ha.call(ha.primary, "CONFIG", "SET", "min-replicas-to-write", 0)
    ha.call(ha.second, "CONFIG", "SET", "replica-priority", 1)
    ha.clock.sleep(DOWN_AFTER + 4)
    assert ha.watch()["flags"] == "master"
    ha.wait(lambda: ha.priorities()[ha.port(ha.second)] == 1)

    began = ha.clock.now()
    requests = {ha.sentinel: [("SENTINEL", "FAILOVER", "cache")] * 2}
    accepted, refused = ha.transport.ask(requests, timeout=LIMIT)[ha.sentinel]
    assert accepted == b"OK"
    assert refused.message.startswith("INPROG")
    assert ha.call(ha.primary, "SET", "key", 1) == "closed"
    assert ha.clock.now() - began > 8
    ha.wait(lambda: ha.call(ha.primary, "ROLE")[0] == b"slave")
    ha.wait(lambda: int(ha.watch()["port"]) == ha.port(ha.second))

    ha.wait(lambda: ha.call(ha.primary, *lift_ban("default", ALL)) == b"OK")
    ha.wait(lambda: ha.call(ha.primary, "ACL", "DRYRUN", "default", "PUBLISH", HELLO, "") == b"OK")


def test_after_a_crash_they_elect_no_held_replica_and_forget_nobody_unasked(ha):
    ha.call(ha.primary, "SET", "key", 1)
    ha.wait(lambda: ha.call(ha.second, "GET", "key") == b"1")
    ha.call(ha.first, "CONFIG", "SET", "replica-priority", 0)
    ha.machine.kill(ha.port(ha.primary))
    ha.wait(lambda: int(ha.watch()["port"]) == ha.port(ha.second))
    ha.wait(lambda: ha.call(ha.second, "DEL", "key") == 1)
    ha.wait(lambda: ha.priorities() == {ha.port(ha.primary): 100, ha.port(ha.first): 0})
    assert ha.call(ha.sentinel, "SENTINEL", "FAILOVER", "cache").message.startswith("NOGOODSLAVE")
    ha.call(ha.sentinel, "SENTINEL", "RESET", "cache")
    ha.wait(lambda: ha.priorities() == {ha.port(ha.first): 0})


def hide(ha, seat):
    """Hold a replica as its guard does. No guard runs here, so nothing but a run releases it."""
    held = ("replica-announced", "no", "replica-priority", 0, "repl-diskless-sync-delay", 2147483647)
    assert ha.call(seat, "CONFIG", "SET", *held) == b"OK"
    for sentinel in ha.machine.environment.mode.topology.sentinels:
        ha.wait(lambda at=sentinel: len(ha.call(at, "SENTINEL", "REPLICAS", "cache")) == 1)
    assert ha.watch()["num-slaves"] == "2"


def test_a_hidden_replica_is_counted_but_not_listed_until_a_deploy_releases_it(ha):
    hide(ha, ha.first)
    assert ha.priorities() == {ha.port(ha.second): 100}
    ha.machine.deploy()
    assert ha.priorities() == {ha.port(ha.first): 100, ha.port(ha.second): 100}


def test_a_recovery_promotes_a_replica_that_got_its_copy_and_is_still_hidden(ha):
    ha.call(ha.primary, "SET", "key", 1)
    ha.wait(lambda: ha.call(ha.first, "GET", "key") == b"1")
    hide(ha, ha.first)
    for lost in (ha.primary, ha.second):  # with their Sentinels, so that there is no election
        ha.machine.kill(ha.port(lost))
        ha.machine.kill(ha.port(lost) + 20_000)
    with ha.machine.context() as context:
        ha.machine.environment.mode.promote(context, ha.first, deposes=False)
    ha.wait(lambda: ha.call(ha.first, "ROLE")[0] == b"master")
    assert ha.call(ha.first, "GET", "key") == b"1"


def test_a_removed_password_ends_no_link_but_a_sentinel_logs_in_again_when_it_gets_one(ha):
    ha.call(ha.primary, "ACL", "SETUSER", "default", "resetpass", ">other")
    default = parse_users(ha.call(ha.primary, "ACL", "LIST"))["default"]
    assert len(default.hashes) == 1
    assert grants(default.rules) == grants(ALL)
    ha.clock.sleep(DOWN_AFTER + 4)
    assert ha.watch()["flags"] == "master"
    assert ha.call(ha.primary, "SET", "key", 1) == b"OK"
    ha.call(ha.sentinel, "SENTINEL", "SET", "cache", "auth-pass", PASSWORD)
    ha.wait(lambda: "s_down" in ha.watch()["flags"])
    ha.call(ha.sentinel, "SENTINEL", "SET", "cache", "auth-pass", "other")
    ha.wait(lambda: ha.watch()["flags"] == "master")
