"""How much a pipeline of MIGRATEs carries, on servers whose speed the test sets: fixed work, and time for each byte."""

from __future__ import annotations

from dataclasses import dataclass

import pytest

from shardwright.model.wire import Reply
from shardwright.modes.cluster.control.migration.batch_size import AIM, BatchSize


@dataclass
class Source:
    """Blocks for so long, by its own clock. `distance`: seconds to its target and back."""

    bytes_per_second: float
    distance: float = 0.0001
    now: float = 1_700_000_000.9

    def send(self, batch: BatchSize, carried: float | None = None) -> float:
        """One pipeline, full unless it is said what it carried; gives how long it took."""
        size = batch.bytes if carried is None else carried
        took = self.distance + size / self.bytes_per_second
        began = self._time()
        self.now += took
        batch.learn(size, began, self._time())
        return took

    def _time(self) -> Reply:
        return [str(int(self.now)).encode(), str(int(self.now % 1 * 1e6)).encode()]


@pytest.mark.parametrize("speed", [10e6, 50e6, 150e6])
def test_pipelines_come_to_take_about_as_long_as_they_should(speed: float) -> None:
    source, batch = Source(speed), BatchSize()
    took = [source.send(batch) for _ in range(40)][20:]
    assert max(took) < 1.2 * AIM
    assert min(took) > 0.5 * AIM


def test_a_far_target_gets_more_than_a_key_at_a_time() -> None:
    source, batch = Source(50e6, distance=0.002), BatchSize()
    carried = 0.0
    for _ in range(500):
        carried += batch.bytes
        source.send(batch)
    assert carried > 1e6


def test_a_server_that_becomes_slow_gets_less_at_once_and_more_again_later() -> None:
    source, batch = Source(50e6), BatchSize()
    for _ in range(20):
        source.send(batch)
    before = batch.bytes
    source.bytes_per_second = 5e6
    source.send(batch)
    assert source.send(batch) < 1.2 * AIM
    source.bytes_per_second = 50e6
    for _ in range(20):
        source.send(batch)
    assert batch.bytes == pytest.approx(before, rel=0.1)


def test_neither_a_huge_key_nor_the_few_last_keys_of_a_slot_change_what_fits() -> None:
    source, batch = Source(50e6), BatchSize()
    for _ in range(20):
        source.send(batch)
    before = batch.bytes
    source.send(batch, carried=5e6)
    source.send(batch, carried=100)
    assert batch.bytes == before


def test_no_pipeline_carries_more_than_the_limit_of_the_bandwidth_allows() -> None:
    source, batch = Source(1e9), BatchSize(3_000)
    carried = []
    for _ in range(20):
        carried.append(batch.bytes)
        source.send(batch)
    assert max(carried) == 3_000


def test_nothing_is_learnt_from_a_clock_that_was_set_back() -> None:
    batch = BatchSize()
    before = batch.bytes
    batch.learn(before, [b"1700000001", b"5"], [b"1700000000", b"7"])
    assert batch.bytes == before


def send_series(batch, source, pause, hiccup=0.0):
    """A full series, whose last batch takes `hiccup` seconds more. Returns how long it took."""
    start, began, ended = source.now, [], []
    for left in reversed(range(batch.count)):
        source.now += pause
        began.append(source._time())
        source.now += batch.bytes / source.bytes_per_second + (0 if left else hiccup)
        ended.append(source._time())
    batch.learn_series([batch.bytes] * batch.count, began, ended)
    return source.now - start


@pytest.mark.parametrize("pause", [0.0015, 0.05])
def test_a_series_takes_about_a_second_and_one_slow_batch_does_not_shrink_the_next(pause):
    source, batch = Source(50e6), BatchSize()
    took = [send_series(batch, source, pause, hiccup=0.02) for _ in range(10)]
    assert 0.8 < took[-1] <= max(took) < 1.5
    assert batch.bytes / source.bytes_per_second == pytest.approx(AIM, rel=0.1)


def test_a_series_is_one_burst_under_a_limit_of_the_bandwidth():
    assert BatchSize(20_000).series_bytes == 20_000
