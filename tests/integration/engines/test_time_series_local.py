"""RedisTimeSeries before 8.10 keeps its view of the cluster through a rolling restart. Our module plays its part.

The real one has no view after a start, and keeps its old one after a failover, until it gets its refresh command.
"""

from __future__ import annotations

import json
from datetime import datetime

import pytest
from tests.kit.engines.modules import build_module
from tests.kit.projects.own_servers import CLUSTER, own_servers

pytestmark = [pytest.mark.engine, pytest.mark.timeout(900)]
STOP, FAILOVER, REFRESH = "ready to exit", "Failover election won", "Got cluster refresh command"


def logged_events(site):
    """What the logs of all servers say, with the port of each, in the order of time."""
    events = []
    for port in site.ports:
        for line in site.log(port).splitlines():
            for event in (STOP, FAILOVER, REFRESH):
                if event in line:
                    time = datetime.strptime(" ".join(line.split()[1:5]) + "Z", "%d %b %Y %H:%M:%S.%f%z")
                    events.append((time, event, port))
    return [(event, port) for _, event, port in sorted(events)]


@pytest.mark.long
def test_each_server_knows_all_shards_before_the_next_restart_or_failover(tmp_path):
    with own_servers(tmp_path) as site:
        module = build_module(tmp_path / "series.so", "timeseries", version=80_800)
        site.describe(6, f"{CLUSTER}\nmodules: [{{name: timeseries, path: {module}}}]")
        deploy = site.verb("deploy")
        assert deploy.code == 0, deploy
        preview = site.verb("restart", "--dry")
        restart = site.verb("restart")
        assert restart.code == 0, restart
        events = logged_events(site)

    assert sum(event == STOP for event, _ in events) == 6
    assert sum(event == FAILOVER for event, _ in events) == 3
    without_view, with_old_view = set(), set()
    for event, port in events:
        if event == REFRESH:
            without_view.discard(port)
            with_old_view.discard(port)
        elif event == STOP:  # the servers of one host restart together
            assert not with_old_view, events
            without_view.add(port)
        else:
            assert not with_old_view, events
            assert not without_view, events
            with_old_view = set(site.ports)
    assert not without_view | with_old_view

    assert "refresh time series" in preview.out, preview
    steps = json.loads((tmp_path / "reports/latest.json").read_text())["run"]["steps"]
    # One for each restart, and six for each failover.
    assert sum(step.startswith("tell the time series module") for step in steps) == 6 + 3 * 6
