"""Real copies, loads and last saves outlast the limits of their waits, which are made short here."""

import time
from dataclasses import replace

import pytest
from tests.kit.conditions.slow_shards import ANSWERS_WHILE_LOADING, add_ballast, begin_full_copy, slow_down
from tests.kit.engines.releases import releases
from tests.kit.loopback.clusters import lab
from tests.kit.waiting import wait_for

from shardwright.members.replication.control import last_writes
from shardwright.model.plan import Phase, Until
from shardwright.modes.cluster.control.observation.observe import read_state
from shardwright.modes.cluster.control.phases.wait import PhaseWait

pytestmark = [pytest.mark.engine, pytest.mark.independent]


class CopyClock:
    """A clock by which a pause takes 20 s if the copy has advanced. Nothing else takes time, even on a busy machine."""

    def __init__(self, replica):
        self._replica, self._steps = replica, set()

    def sleep(self, seconds):
        time.sleep(seconds)
        info = self._replica.info()
        self._steps.add(
            (info.get("master_sync_read_bytes", 0) // 200_000, info.get("loading_loaded_bytes", 0) // 200_000)
        )

    def now(self):
        return 20.0 * len(self._steps)


@releases("valkey-9.1", "redis-7.0", "redis-8.8")
@pytest.mark.long
def test_a_wait_follows_a_copy_and_its_load(tmp_path, binary):
    with lab(tmp_path, binary=binary, settings=ANSWERS_WHILE_LOADING) as made:
        assert made.deploy().healthy
        primary, replica, events = made[0], made[3], []
        add_ballast(primary)
        wait_for(lambda: replica.dbsize() == primary.dbsize())
        before = read_state(made.topology, made.transport)
        slow_down(primary, save=5)
        slow_down(replica, load=5)
        begin_full_copy(primary, "{a0}filler")
        context = replace(made.context(), clock=CopyClock(replica), progress=events.append)
        result = PhaseWait(made.topology, context).wait(Phase("copy", (), Until.WHOLE, 90.0), before, lambda: False)
        assert (result.unmet, replica.info("replication")["master_link_status"]) == ({}, "up")
        assert any("serves a full sync (" in event.detail for event in events)
        assert any("loads its copy (" in event.detail for event in events)


@releases("valkey-9.1")
def test_the_pause_of_a_stop_is_renewed_until_its_end(tmp_path, binary, monkeypatch):
    monkeypatch.setattr(last_writes, "PAUSE", 1.0)
    with lab(tmp_path, binary=binary) as made, last_writes.writes_paused([made.servers[0].seat], made.context()):
        wait_for(lambda: made[0].info("commandstats")["cmdstat_client|pause"]["calls"] > 2, "two renewals")
