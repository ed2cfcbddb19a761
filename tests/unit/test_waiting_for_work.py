"""A wait with `work` lasts while that advances, ends when it stalls, and tells how far it is."""

import io
from itertools import pairwise

import pytest
from tests.kit.fake_cluster.clock import VirtualClock
from tests.kit.waiting import wait_for

from shardwright.model.progress import Moment, ProgressEvent
from shardwright.model.work import Work
from shardwright.report.terminal import PlainProgress, progress_to
from shardwright.waiting import STALL_LIMIT, Wait

MIB = 2**20


def wait_with(work, *, limit=30, end=10**5):
    """`work` gets the seconds waited. Returns these at the end of the wait, and the lines of its log."""
    clock, log = VirtualClock(), io.StringIO()
    wait = Wait(clock, limit, 1.0, progress=PlainProgress(log, clock.now), phase="copy")
    wait.work = lambda: work(round(wait.waited))
    wait.still_missing(lambda: "no link" if wait.waited < end else "")
    return wait.waited, log.getvalue().splitlines()


def loading(mebibytes):
    return [Work("h1 loads its data", mebibytes * MIB, 900 * MIB)]


def test_work_that_advances_outlasts_the_limit_and_shows_its_time_left():
    waited, lines = wait_with(loading, end=900)
    assert waited == pytest.approx(900, abs=1)
    assert any(
        line.endswith("no link; h1 loads its data (300.0 MiB of 900.0 MiB, about 10 min left)") for line in lines
    )


@pytest.mark.parametrize("limit", [30, 5000])
def test_a_stall_ends_the_wait_whatever_its_limit_is_and_the_log_is_never_silent(limit):
    waited, lines = wait_with(lambda now: loading(min(now, 100)), limit=limit)
    assert waited == pytest.approx(100 + STALL_LIMIT, abs=11)
    assert "(100.0 MiB of 900.0 MiB, no progress for 5 min)" in lines[-1]
    times = [float(line[1:].partition(" s]")[0]) for line in lines]
    assert max(later - earlier for earlier, later in pairwise(times)) < 30


def test_a_count_of_keys_never_shortens_a_wait():
    waited, _ = wait_with(lambda _: [Work("h1 saves a snapshot", 1, 20, in_keys=True)], limit=5000)
    assert waited >= 5000


def test_the_limit_counts_from_the_end_of_the_work():
    waited, _ = wait_with(lambda now: loading(now) if now <= 200 else [])
    assert waited == pytest.approx(230, abs=11)


def test_work_that_begins_again_and_again_does_not_advance():
    waited, _ = wait_with(lambda now: loading(now % 100))
    assert 300 <= waited < 400


def test_a_phase_without_events_is_still_shown_in_a_log(monkeypatch):
    monkeypatch.setattr(PlainProgress, "SILENCE", 0.05)
    log = io.StringIO()
    progress = progress_to(log)
    progress(ProgressEvent(Moment.STARTED, "install"))
    wait_for(lambda: log.getvalue().count("still at work: install") > 1)
    progress.close()
