"""A release of 0.5.0 gets today's defaults while it runs, and its reconciler then says why it is slow or full."""

from __future__ import annotations

import pytest
import redis
from tests.kit.failures.bad_clients import deaf_client, run_slow_script
from tests.kit.pods.helm import needs_helm, release_of
from tests.kit.pods.sentinel_pods import MODE
from tests.kit.pods.tool_image import import_release
from tests.kit.projects.environments import CANARY
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.kubernetes, pytest.mark.long, pytest.mark.timeout(1500), needs_helm]
DEFAULT_PERSISTENCE = ('persistence: {aof: false, save: ["3600 1"]}', "settings: {maxmemory: 32mb}")


def test_an_upgrade_an_incident_and_a_rollback_restart_nothing(kubernetes, tool_image, tmp_path):
    old_chart, old_image = import_release(kubernetes.lab, tmp_path, "0.5.0")
    (home := tmp_path / "cache").mkdir()
    with release_of(kubernetes.lab, old_image, home) as release:
        pods, chart = release.pods, release.chart
        pods.write((MODE[0], "mode: standalone"), DEFAULT_PERSISTENCE)
        release.chart = str(old_chart)
        release.run("install")
        server = redis.Redis(pods.address(), password=CANARY, socket_timeout=120, decode_responses=True)
        server.set("k", "v" * 1000)
        process, old_points = server.info()["run_id"], server.config_get("save")
        run_slow_script(server)

        release.chart, release.tool_image = chart, tool_image
        release.run("upgrade")
        wait_for(lambda: "[command-slow] EVAL has blocked" in release.status().get("notes", ""), limit=200)
        assert server.config_get("save") == {"save": "3600 1"}
        assert server.config_get("latency-monitor-threshold") == {"latency-monitor-threshold": "100"}
        assert "private" not in str(release.status())

        with deaf_client(6379, "GET k\r\n" * 60_000, pods.address()):
            wait_for(lambda: server.info()["used_memory"] > 40 << 20)
            pods.kubectl("rollout", "restart", "deployment/cache-reconciler")  # or wait five minutes
            wait_for(lambda: "(named 'deaf') holds" in release.status()["message"], limit=300)
            assert "CLIENT KILL ID" in release.status()["hint"]

        release.finish(release.start("rollback", "cache", "1", "--wait", "--timeout=300s", cluster_admin=True))
        wait_for(lambda: server.config_get("save") == old_points, limit=200)
        wait_for(lambda: release.status()["phase"] == "Proved", limit=200)
        assert server.info()["run_id"] == process
