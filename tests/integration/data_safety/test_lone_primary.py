"""A primary that was replaced long ago starts while no member can tell it so."""

import os
import signal
import time

import pytest
from redis import ResponseError
from tests.kit.engines.releases import releases
from tests.kit.loopback.crash_cluster import EVERYSEC, alive, cluster
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.engine, pytest.mark.independent]

OTHERS = (1, 2, 3, 4, 5)


def replace_for_a_week(made, ending):
    """End primary 0 by this signal, without a handover, and let its replica take over."""
    made.write(0)
    pid = made.pid(0)
    os.kill(pid, ending)
    wait_for(lambda: not alive(pid), "it has ended")
    made.control("stop", 0)
    made.client(3).execute_command("CLUSTER FAILOVER", "TAKEOVER")
    wait_for(lambda: all(len(made.followed(n)) == 2 for n in OTHERS), "all know the successor", limit=60)
    week_ago = time.time() - 7 * 86400
    for path in (made.data(0), *made.data(0).rglob("*")):
        os.utime(path, (week_ago, week_ago))


def require_no_writes(client):
    """By itself, the engine accepts them from 2 seconds after its start."""
    end = time.monotonic() + 3
    while time.monotonic() < end:
        with pytest.raises(ResponseError, match="cluster is down"):
            client.set("{a0}:lost", "x")
        time.sleep(0.1)


def require_return_as_replica(made):
    wait_for(lambda: made.role(0) == "slave", "it follows its successor", limit=90)
    wait_for(lambda: all(made.state(n) == "ok" for n in range(6)), "the cluster is ok", limit=120)
    assert made.lost() == 0


@releases("valkey-9.1", "redis-7.0", "valkey-8.1")
@pytest.mark.long
def test_it_takes_no_write_while_the_others_are_stopped(tmp_path, binary):
    with cluster(tmp_path / "host", binary, EVERYSEC) as made:
        replace_for_a_week(made, signal.SIGKILL)
        made.wait_for_files(*OTHERS)
        made.kill(*OTHERS)
        made.start(0)
        require_no_writes(made.client(0))
        made.start(*OTHERS)
        require_return_as_replica(made)


@pytest.mark.long
@releases("valkey-9.1", "redis-7.0")
def test_after_a_clean_stop_it_takes_no_write_while_the_others_are_unreachable(tmp_path, binary):
    with cluster(tmp_path / "host", binary, EVERYSEC) as made:
        replace_for_a_week(made, signal.SIGTERM)
        pids = [made.pid(n) for n in OTHERS]
        try:
            for pid in pids:
                os.kill(pid, signal.SIGSTOP)
            made.start(0)
            require_no_writes(made.client(0))
        finally:
            for pid in pids:
                os.kill(pid, signal.SIGCONT)
        require_return_as_replica(made)
