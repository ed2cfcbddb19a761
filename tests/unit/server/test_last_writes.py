"""Before a stop, the replicas must have the last write, but not the pings that follow it."""

from types import SimpleNamespace

import pytest
from tests.kit.fake_cluster.clock import VirtualClock

from shardwright.errors import ApplyError
from shardwright.members.replication.control.last_writes import writes_paused
from shardwright.model.seat import Seat

PRIMARY = Seat("cache-1:6379", "cache-1")
PING = 14


class PingingPrimary:
    """Before each look at it, it has sent one more ping, and its replica has confirmed `confirms` more bytes."""

    def __init__(self, confirms):
        self.confirms = confirms
        self.offset = self.confirmed = 1000

    def ask(self, questions, timeout):
        if questions[PRIMARY][0] != ("INFO",):
            return {PRIMARY: ("OK",)}
        self.offset += PING
        info = f"role:master\r\nslave0:state=online,offset={self.confirmed},lag=0\r\nmaster_repl_offset:{self.offset}"
        self.confirmed += self.confirms
        return {PRIMARY: (info.encode(), [])}


def pause(primary):
    context = SimpleNamespace(
        transport=primary, clock=VirtualClock(), progress=lambda _: None, require_lock=lambda: None
    )
    with writes_paused([PRIMARY], context):
        pass


def test_a_replica_that_always_lacks_the_latest_ping_does_not_hold_up_the_stop():
    primary = PingingPrimary(confirms=PING)
    pause(primary)
    assert primary.confirmed >= 1000 + PING


def test_a_replica_that_confirms_nothing_holds_it_up():
    with pytest.raises(ApplyError, match="bytes behind cache-1:6379"):
        pause(PingingPrimary(confirms=0))
