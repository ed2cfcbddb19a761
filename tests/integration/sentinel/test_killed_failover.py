"""A planned failover ends at one of its effects, and no run follows. redis-py judges what the Sentinels make of it."""

from __future__ import annotations

import signal
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from itertools import count

import pytest
import redis
from redis.backoff import NoBackoff
from redis.retry import Retry
from tests.kit.engines.releases import release_cases, releases
from tests.kit.fake_cluster.transport import Killed
from tests.kit.loopback.sentinels import machine_in
from tests.kit.loopback.servers import bundled_binary
from tests.kit.waiting import wait_for

from shardwright.errors import ShardwrightError
from shardwright.model.wire import Silence

pytestmark = [pytest.mark.engine, pytest.mark.independent, pytest.mark.timeout(900)]

LIMIT = 120
CHANGING = {"SETUSER", "PAUSE", "UNPAUSE", "FAILOVER", "REPLICAOF", "PUBLISH"}
OWN_USER = "users: {watch: {role: sentinel, password: {env: watch}}}"


class Fault:
    """Comes once `is_due` holds for the effects so far. The renewals of a pause count as one effect."""

    def __init__(self, is_due, kind="kill", silent_port=None):
        self.is_due, self.kind, self.silent_port = is_due, kind, silent_port
        self.effects, self.has_come = [], False


class FaultyTransport:
    def __init__(self, inner, fault):
        self.inner, self.fault = inner, fault

    def __getattr__(self, name):
        return getattr(self.inner, name)

    def ask(self, requests, *, timeout):
        return {seat: self.ask_one(seat, tuple(batch), timeout) for seat, batch in requests.items()}

    def ask_one(self, seat, batch, timeout):
        fault = self.fault
        if fault.has_come and fault.kind == "kill":
            raise Killed
        if fault.has_come and fault.silent_port == self.inner.endpoint(seat).port:
            time.sleep(timeout)
            return Silence(seat, "timed-out", "no answer")
        answer = self.inner.ask({seat: batch}, timeout=timeout)[seat]
        if any(CHANGING & {*command[:2]} for command in batch) and (seat, batch) not in fault.effects:
            fault.effects.append((seat, batch))
            if not fault.has_come and fault.is_due(fault.effects):
                fault.has_come = True
                if fault.kind == "interrupt":
                    signal.raise_signal(signal.SIGINT)
        return answer


def after(word):
    return lambda effects: any(word in command for command in effects[-1][1])


class Writer(threading.Thread):
    """Has no time limit, and keeps its connection for as long as it can. Only then does it ask the Sentinels again."""

    def __init__(self, machine):
        super().__init__(daemon=True)
        self.machine, self.end = machine, threading.Event()
        self.acknowledged, self.errors, self.gap = [], [], 0.0

    def run(self):
        numbers, last = count(), time.monotonic()
        options = {"password": self.machine.password, "socket_timeout": None, "retry": Retry(NoBackoff(), 0)}
        while not self.end.wait(0.05):
            try:
                with redis.Redis(self.machine.address, self.machine.primary(), **options) as client:
                    while not self.end.wait(0.02):
                        key = f"key:{next(numbers)}"
                        client.set(key, "yes")
                        self.acknowledged.append(key)
                        self.gap, last = max(self.gap, time.monotonic() - last), time.monotonic()
            except redis.ConnectionError:
                continue
            except redis.ResponseError as error:
                self.errors.append(str(error))

    def await_writes(self):
        before = len(self.acknowledged)
        wait_for(lambda: len(self.acknowledged) > before + 5, "the writer is served", limit=LIMIT)


@contextmanager
def serving(directory, binary, more=""):
    directory.mkdir(exist_ok=True)
    with machine_in(directory, binary) as machine:
        machine.more = f"sentinel: {{primary_name: cache}}\n{more}"
        machine.start()
        machine.deploy()
        writer = Writer(machine)
        writer.start()
        try:
            writer.await_writes()
            yield machine, writer
        finally:
            writer.end.set()


def move_primary(machine, fault):
    machine.wrap = lambda transport: FaultyTransport(transport, fault)
    try:
        machine.deploy(f"here:{machine.ports[2]}")
    finally:
        machine.wrap = lambda transport: transport


def primaries(machine):
    return [port for port in machine.ports if machine.at(port).role()[0] == "master"]


def configuration(machine):
    names = ("min-replicas-to-write", "repl-ping-replica-period", "replica-priority")
    servers = map(machine.at, machine.ports)
    # The rule for PUBLISH may come back in another place.
    return [([sorted(user.split()) for user in server.acl_list()], server.config_get(*names)) for server in servers]


def assert_serves_without_loss(machine, writer, errors=()):
    writer.await_writes()
    wait_for(lambda: primaries(machine) == [machine.primary()], "one primary", limit=LIMIT)
    writer.await_writes()
    keys = [*writer.acknowledged]
    assert machine.at(machine.primary()).exists(*keys) == len(keys)
    assert [error for error in writer.errors if not error.startswith(errors)] == []


def kill_and_judge(directory, binary, fault, more=""):
    with serving(directory, binary, more) as (machine, writer):
        before = configuration(machine)
        with suppress(Killed):
            move_primary(machine, fault)
        assert_serves_without_loss(machine, writer)
        machine.deploy()
        assert_serves_without_loss(machine, writer)
        print(f"after {fault.effects[-1][1][0][:2]}, writes waited for {writer.gap:.1f} s")
        assert configuration(machine) == before
    return fault.has_come


@pytest.mark.long
@releases("valkey-9.1", long=("redis-7.0", "valkey-8.1", "redis-8.8"))
def test_the_sentinels_finish_the_failover_of_a_killed_run(tmp_path, binary):
    assert kill_and_judge(tmp_path, binary, Fault(after("FAILOVER")))


@pytest.mark.long
@release_cases("more", ("valkey-9.1", ""), ("redis-7.0", OWN_USER))
def test_a_kill_after_any_effect_loses_no_write(tmp_path, binary, more):
    def kill_after(number):
        return kill_and_judge(tmp_path / str(number), binary, Fault(lambda effects: len(effects) > number), more)

    killed = []
    with ThreadPoolExecutor(5) as pool:
        while all(killed):
            killed += pool.map(kill_after, range(len(killed), len(killed) + 5))
    assert sum(killed) >= 8


@pytest.mark.long
@releases("valkey-9.1")
@pytest.mark.parametrize("word", ["PAUSE", "FAILOVER"])
def test_the_next_run_may_come_during_the_pause(tmp_path, binary, word):
    with serving(tmp_path, binary) as (machine, writer):
        before = configuration(machine)
        with pytest.raises(Killed):
            move_primary(machine, Fault(after(word)))
        machine.deploy(f"here:{machine.ports[2]}")
        assert_serves_without_loss(machine, writer)
        assert configuration(machine) == before


@pytest.mark.long
@releases("valkey-9.1")
def test_the_new_primary_may_crash_before_the_old_one_is_demoted(tmp_path, binary):
    with serving(tmp_path, binary) as (machine, writer):
        heir = machine.ports[2]
        with pytest.raises(Killed):
            move_primary(machine, Fault(after("FAILOVER")))
        wait_for(lambda: machine.primary() == heir, limit=LIMIT)
        machine.kill(heir)
        machine.ports.remove(heir)
        assert_serves_without_loss(machine, writer, errors=("NOREPLICAS",))  # as after any crash


@pytest.mark.long
@releases("valkey-9.1")
def test_an_interrupt_waits_for_the_end_of_the_failover(tmp_path, binary):
    handler = signal.signal(signal.SIGINT, signal.default_int_handler)  # a job in the background ignores it
    try:
        with serving(tmp_path, binary) as (machine, writer):
            before = configuration(machine)[0]
            with pytest.raises(KeyboardInterrupt):
                move_primary(machine, Fault(after("PAUSE"), "interrupt"))
            assert primaries(machine) == [machine.ports[2]]
            assert configuration(machine)[0] == before
            assert_serves_without_loss(machine, writer)
    finally:
        signal.signal(signal.SIGINT, handler)


@pytest.mark.long
@releases("valkey-9.1")
def test_no_write_is_lost_if_the_run_loses_its_way_to_one_member(tmp_path, binary):
    def silence(word, offset):
        with serving(tmp_path / f"{word}{offset}", binary) as (machine, writer):
            with pytest.raises(ShardwrightError):
                move_primary(machine, Fault(after(word), "silence", machine.ports[0] + offset))
            assert_serves_without_loss(machine, writer)
            print(f"member {offset} is silent after {word}: writes waited for {writer.gap:.1f} s")

    old, heir, leader = 0, 2, 20_002
    with ThreadPoolExecutor(6) as pool:
        cases = [pool.submit(silence, word, offset) for word in ("PAUSE", "FAILOVER") for offset in (old, heir, leader)]
    for case in cases:
        case.result()


@pytest.mark.long
@releases("valkey-9.1", "redis-7.0")
def test_clients_keep_their_channels_on_a_server_that_refuses_greetings(tmp_path, binary):
    with serving(tmp_path, binary) as (machine, _):
        primary = machine.at(machine.primary())
        with pytest.raises(Killed):
            move_primary(machine, Fault(after("SETUSER")))
        for channel in ("", "hello", "_", "__sentinel", "__keyspace@0__:foo", "__socket.io"):
            assert primary.publish(channel, "news") == 0
        with pytest.raises(redis.exceptions.NoPermissionError):
            primary.publish("__sentinel__:hello", "")
        assert {(one["reason"], one["object"]) for one in primary.acl_log()} == {("channel", "__sentinel__:hello")}
        assert f"end the interrupted failover on here:{machine.ports[0]}" in machine.planned()
        machine.kill(machine.primary())
        wait_for(lambda: machine.primary() in machine.ports[1:], "a failover", limit=LIMIT)


@pytest.mark.long
@release_cases("selector, pause", ("valkey-9.1", "(~own:* +get)", 25000), ("redis-7.0", "(&* +publish)", 600000))
def test_a_selector_stays_and_the_pause_is_long_if_it_allows_greetings(tmp_path, binary, selector, pause):
    with serving(tmp_path, binary) as (machine, writer):
        for port in machine.ports:
            machine.at(port).execute_command("ACL", "SETUSER", "default", selector)
        before = configuration(machine)
        fault = Fault(lambda _: False)
        move_primary(machine, fault)
        assert max(batch[0][2] for _, batch in fault.effects if "PAUSE" in batch[0]) == pause
        assert_serves_without_loss(machine, writer)
        assert configuration(machine) == before


class HurriedSentinel(FaultyTransport):
    """For the first request of a failover, the Sentinel's INFO period is so short that it trusts no replica."""

    def ask_one(self, seat, batch, timeout):
        if self.fault.has_come or "FAILOVER" not in batch[0]:
            return super().ask_one(seat, batch, timeout)
        self.fault.has_come = True
        time.sleep(0.01)  # so that its last INFO is older than three periods
        period = ("SENTINEL", "DEBUG", "INFO-PERIOD")
        return self.inner.ask({seat: ((*period, "1"), *batch, (*period, "10000"))}, timeout=timeout)[seat][1:-1]


@pytest.mark.long
def test_a_sentinel_that_finds_no_replica_for_a_moment_is_asked_again(tmp_path):
    with serving(tmp_path, bundled_binary()) as (machine, _):
        fault = Fault(lambda _: False, kind="hurry")
        machine.wrap = lambda transport: HurriedSentinel(transport, fault)
        machine.deploy(f"here:{machine.ports[2]}")
        assert fault.has_come
        assert primaries(machine) == [machine.ports[2]]
