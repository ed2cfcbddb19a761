"""Which servers may fork for a backup at the same time."""

from __future__ import annotations

from contextlib import ExitStack

import pytest

from shardwright.adapters.stoppable_clock import Stopped
from shardwright.backups.control.fork_turns import TURN_SECONDS, ForkTurns
from shardwright.members.run_context import RunContext
from shardwright.model.seat import Seat
from shardwright.model.wire import Silence
from shardwright.server.fork_memory import Fork, Limit, MemoryRoom

A, B, C, ELSEWHERE = Seat("a", "one"), Seat("b", "one"), Seat("c", "one"), Seat("d", "two")
FORKS = {seat: Fork(100, f"the host {seat.host}", 250) for seat in (A, B, C, ELSEWHERE)}


class StillWaiting(Exception):
    """A wait has outlasted its limit by far."""


class Servers:
    """A transport and a clock. `info` has what servers say about their forks; None if they are silent."""

    def __init__(self) -> None:
        self.info: dict[Seat, bytes | None] = {}
        self.time = 0.0

    def ask(self, requests, *, timeout):
        replies = {seat: self.info.get(seat, b"") for seat in requests}
        return {seat: Silence(seat, "timed-out", f"{timeout} s") if r is None else [r] for seat, r in replies.items()}

    def now(self) -> float:
        return self.time

    def sleep(self, _: float) -> None:
        self.time += TURN_SECONDS / 10
        if self.time > 3 * TURN_SECONDS:
            raise StillWaiting


def begin(held: ExitStack, turns: ForkTurns, *seats: Seat) -> None:
    for seat in seats:
        held.enter_context(turns.turn(seat, "copy", TimeoutError))


@pytest.fixture
def servers() -> Servers:
    return Servers()


@pytest.fixture
def turns(servers: Servers) -> ForkTurns:
    return ForkTurns(FORKS, RunContext(servers, servers), most=4)


def test_a_host_has_as_many_forks_as_fit_and_the_next_waits_as_long_as_they_last(turns: ForkTurns) -> None:
    with ExitStack() as held:
        begin(held, turns, A, B, ELSEWHERE)
        with pytest.raises(StillWaiting):
            begin(held, turns, C)
    with ExitStack() as held:
        begin(held, turns, C)


def test_no_more_copies_run_than_allowed_and_none_after_the_end(turns: ForkTurns) -> None:
    turns.most = 1
    with ExitStack() as held:
        begin(held, turns, A)
        with pytest.raises(StillWaiting):
            begin(held, turns, ELSEWHERE)
    turns.close()
    with pytest.raises(Stopped):
        begin(held, turns, ELSEWHERE)


def test_saves_for_others_count_and_silent_neighbours_do_not(servers: Servers, turns: ForkTurns) -> None:
    servers.info = {C: b"aof_rewrite_in_progress:1", ELSEWHERE: b"rdb_bgsave_in_progress:1"}
    with ExitStack() as held:
        begin(held, turns, A)
        with pytest.raises(TimeoutError, match="the host one has no memory to spare"):
            begin(held, turns, B)
        with pytest.raises(TimeoutError, match="after 900 s, d is saving"):
            begin(held, turns, ELSEWHERE)
        servers.info[C] = None
        begin(held, turns, B)


def test_forks_that_outgrow_their_host_end_unless_they_are_alone(servers: Servers, turns: ForkTurns) -> None:
    servers.info = {A: b"current_cow_size:150", B: b"current_cow_size:60"}
    with ExitStack() as held:
        begin(held, turns, A, B)
        assert turns.overgrowth(A) == ""
        assert "210 B more in the host one" in turns.overgrowth(B)
    servers.info[A] = b"current_cow_size:999"
    with ExitStack() as held:
        begin(held, turns, A)
        assert turns.overgrowth(A) == ""


def test_without_overcommit_a_fork_needs_room_for_all_of_its_server() -> None:
    assert [MemoryRoom(limit, 2_000, 1_000).for_forks for limit in (Limit.CGROUP, Limit.COMMIT)] == [1_000, 250]
