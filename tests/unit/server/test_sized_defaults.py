"""Defaults that follow `maxmemory`, and the check of a restart against the buffers."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from shardwright.members.replication.control.copy_buffers import buffer_hazards
from shardwright.members.settings.due_defaults import due_defaults
from shardwright.model.seat import Seat
from shardwright.model.start_state import StartState
from shardwright.server.load import ServerLoad
from shardwright.server.sized_defaults import sized_defaults
from shardwright.spec.model import ClusterSpec, EngineChoice, Product

LIMITS, BACKLOG, LAZY = "client-output-buffer-limit", "repl-backlog-size", "replica-lazy-flush"
USUAL = {LIMITS: "normal 0 0 0 slave 268435456 67108864 60 pubsub 33554432 8388608 60", BACKLOG: "1048576", LAZY: "no"}
GB = 2**30
PRIMARY, REPLICA = Seat("a:1", "a"), Seat("b:1", "b")


def spec_of(settings, product=Product.REDIS):
    return ClusterSpec("cache", EngineChoice(product), 3, 1, (), settings=tuple(settings.items()))


def view_of(**load):
    facts = {"keys": 1, "aof_enabled": True, "primary_link_up": True, "syncing": False}
    return SimpleNamespace(product="redis", version="7.0.15", settings=USUAL, load=ServerLoad(**load), **facts)


LARGE = spec_of({"maxmemory": "25gb"})


def test_the_defaults_follow_maxmemory_and_are_never_below_the_engines():
    assert dict(sized_defaults(LARGE)) == {
        LIMITS: "normal 0 0 0 replica 2560mb 2560mb 60 pubsub 32mb 8mb 60",
        BACKLOG: "256mb",
        LAZY: "yes",
    }
    ((_, limits),) = sized_defaults(spec_of({"maxmemory": "1gb"}, Product.BUNDLED))
    assert "replica 256mb 102mb 60" in limits
    assert sized_defaults(spec_of({"maxmemory": "500mb"}, Product.VALKEY)) == ()
    assert sized_defaults(replace(LARGE, replicas=0)) == ()


def test_the_buffer_stays_within_the_limit_of_a_pod():
    pods = replace(LARGE, kubernetes=SimpleNamespace(memory=31 * GB))
    assert "replica 2048mb 2048mb 60" in dict(sized_defaults(pods))[LIMITS]


def test_the_settings_of_the_user_win_class_by_class():
    own = {"maxmemory": "25gb", LIMITS: "slave 1mb 0 0", BACKLOG: "1mb", "slave-lazy-flush": "no"}
    assert sized_defaults(spec_of(own)) == ()
    defaults = sized_defaults(spec_of(own | {LIMITS: "pubsub 0 0 0"}))
    assert defaults == ((LIMITS, "normal 0 0 0 replica 2560mb 2560mb 60 pubsub 0 0 0"),)


@pytest.mark.parametrize(
    ("used", "available", "due"), [(20, 8, {LIMITS, BACKLOG, LAZY}), (25, 8, {LIMITS, LAZY}), (20, 1, {BACKLOG, LAZY})]
)
def test_running_servers_get_what_they_have_the_memory_for(used, available, due):
    servers = SimpleNamespace(settings=LARGE.settings, defaults=sized_defaults(LARGE), live=(), by_host=())
    views = {PRIMARY: view_of(memory=used * GB, backlog=2**20)}
    start = StartState(1, lines=dict(servers.defaults), memory=available * GB)
    assert due_defaults(servers, views, {PRIMARY: start}).keys() == due
    assert due_defaults(servers, views, {PRIMARY: StartState(1, old_runner="redis.service")}) == {}


class Writes:
    """A clock, and a transport to primaries whose offsets grow with it."""

    def __init__(self, rate):
        self.rate, self.time = rate, 0
        self.clock = self.transport = self

    def now(self):
        return self.time

    def sleep(self, seconds):
        self.time += seconds

    def ask(self, requests, **_):
        return {seat: [b"master_repl_offset:%d\r\n" % (self.rate * self.time)] for seat in requests}


@pytest.mark.parametrize(
    ("rate", "settings", "is_cut_off"),
    [
        (75_000, (), False),
        (85_000, (), True),
        (85_000, ((LIMITS, "pubsub 0 0 0"),), True),
        (2_900_000, sized_defaults(LARGE), False),
        (3_100_000, sized_defaults(LARGE), True),
        (10**9, ((LIMITS, "replica 0 0 0"),), False),
    ],
)
def test_the_writes_of_a_copy_of_15_minutes_must_fit(rate, settings, is_cut_off):
    shard = {PRIMARY: view_of(dataset=GB, replicas=1), REPLICA: view_of(dataset=GB, save_seconds=900)}
    hazards = buffer_hazards([REPLICA], [shard], settings, Writes(rate))
    assert [hazard.code for hazard in hazards] == ["drops-last-replica"] * is_cut_off
