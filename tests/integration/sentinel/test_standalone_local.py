"""One server on this machine, and its way to a replica and Sentinels. Judged by redis-py."""

from __future__ import annotations

import json
import os
import shutil
import signal
import subprocess
from functools import partial

import pytest
import redis
from tests.kit.failures.signalled_run import signalled
from tests.kit.hints.advice import advised
from tests.kit.monitoring.metrics import EXPORTER, scrape
from tests.kit.projects.environments import CANARY, NEXT
from tests.kit.projects.local_cluster import Local
from tests.kit.projects.local_standalone import SENTINELS, at, local, says, write
from tests.kit.traffic.writer import SINGLE, writing
from tests.kit.waiting import wait_for

from shardwright.app.health.members import members_script, parse_members

__all__ = ["local"]
pytestmark = [pytest.mark.engine, pytest.mark.timeout(600)]

ALONE = "proved: 1 server, no failover"
LIMIT = 120.0


def findings(local: Local) -> dict[str, dict[str, str]]:
    report = json.loads((local.directory / "reports/latest.json").read_text())
    return {finding["code"]: finding for finding in report["findings"]}


@pytest.mark.covers("a single server")
def test_one_server_is_restarted_only_with_consent_and_comes_back_from_a_backup(local: Local) -> None:
    port = local.ports[0]
    write(local, "mode: standalone")
    assert says(done := local.shardwright("deploy", "."), 0, ALONE), done
    assert "there is no failover" in findings(local)["no-failover"]["message"]
    keys = {f"key-{n}": str(n) for n in range(100)}
    at(port).mset(keys)
    process = at(port).info()["run_id"]

    write(local, "mode: standalone", "settings: {databases: 4}")
    assert says(done := local.shardwright("deploy", "."), 4, "restarts-without-replica"), done
    assert at(port).info()["run_id"] == process
    assert says(done := local.shardwright("deploy", ".", "--allow", "restarts-without-replica"), 0, ALONE), done
    assert at(port).config_get("databases") == {"databases": "4"}
    assert at(port).mget([*keys]) == [*keys.values()]

    assert says(done := local.shardwright("backup", ".", "--to", "sets"), 0, "100 keys"), done
    local.end()
    shutil.rmtree(local.base)
    assert says(done := local.shardwright("restore", ".", "--from", "sets", "--server", "/bin/false"), 0, ALONE), done
    assert (at(port).mget([*keys]), at(port).dbsize()) == ([*keys.values()], 100)


@pytest.mark.long
def test_it_grows_under_a_writer_and_the_replica_takes_over(local: Local) -> None:
    first, second = local.ports[:2]
    write(local, "mode: standalone")
    assert says(done := local.shardwright("deploy", "."), 0, ALONE), done
    process = at(first).info()

    write(local, SENTINELS, servers=2)
    with writing(first, CANARY, name=SINGLE) as told:
        done = local.shardwright("deploy", ".")
    assert says(done, 0, "proved: 1 primary, 1 replica, 3 Sentinels"), done
    assert "writes-without-replica" in findings(local)
    assert (told.failed, told.misread, at(first).info()["run_id"]) == ([], [], process["run_id"])
    wait_for(lambda: at(second).dbsize() == len(told.acknowledged), limit=LIMIT)

    write(local, "mode: standalone")  # the server still runs as it was started
    assert says(done := local.shardwright("deploy", "."), 4, "[not-alone]"), done
    assert says(done := local.shardwright("apply", "."), 4, "is watched by"), done

    for sentinel in local.ports[:3]:  # only now, so that a busy machine causes no failover before
        at(sentinel + 20_000).sentinel_set("cache", "down-after-milliseconds", 2000)
    os.kill(process["process_id"], signal.SIGKILL)
    wait_for(lambda: at(second + 20_000).sentinel_get_master_addr_by_name("cache", True)[1] == second, limit=LIMIT)
    assert at(second).set("after", "the failover")
    assert at(second).mget([*told.acknowledged]) == [*told.acknowledged.values()] != []


@pytest.mark.long
def test_a_crash_after_a_killed_growth_leaves_a_primary(local: Local) -> None:
    first, second = local.ports[:2]
    write(local, "mode: standalone")
    assert says(done := local.shardwright("deploy", "."), 0, ALONE), done
    at(first).set("key", "value")

    write(local, SENTINELS, servers=2)
    killed = signalled(local, signal.SIGKILL, "REPLICAOF", *local.words("cluster"))
    assert killed.code == -signal.SIGKILL, killed
    wait_for(lambda: at(second).info()["slave_priority"] == 100, "the guard has released the replica", limit=LIMIT)
    for port in local.ports[:3]:
        wait_for(partial(at(port + 20_000).sentinel_slaves, "cache"), limit=LIMIT)
    os.kill(at(first).info()["process_id"], signal.SIGKILL)
    wait_for(lambda: at(second).info()["role"] == "master", limit=2 * LIMIT)

    assert says(done := local.shardwright("deploy", "."), 0, "proved: 1 primary, 1 replica, 3 Sentinels"), done
    assert at(first).get("key") == "value"


@pytest.mark.long
def test_two_servers_restart_in_turn_go_back_to_one_and_grow_again_with_its_data(local: Local) -> None:
    first, second = local.ports[:2]
    write(local, SENTINELS, servers=2)
    assert (done := local.shardwright("deploy", ".")).code == 0, done
    write(local, SENTINELS, "settings: {databases: 4}", servers=2)
    with writing([first + 20_000, second + 20_000], CANARY, name="cache") as told:
        assert (done := local.shardwright("deploy", ".")).code == 0, done
    assert at(second).mget([*told.acknowledged]) == [*told.acknowledged.values()] != []
    at(second).set("greeting", "hello")
    assert (done := local.shardwright("verify", ".")).code == 0, done
    write(local, "mode: standalone")
    assert says(done := local.shardwright("verify", "."), 1, "[not-alone]"), done
    assert "REPLICAOF NO ONE" not in done.out + done.err
    write(local, SENTINELS, servers=2)
    assert (done := local.shardwright("remove", ".", "--data", "allow=stops-servers")).code == 0, done

    write(local, "mode: standalone")
    assert says(done := local.shardwright("deploy", "."), 4, "discards-writes"), done
    assert says(done := local.shardwright("deploy", ".", "--allow", "discards-writes"), 0, ALONE), done
    assert (at(first).get("greeting"), at(first).set("again", 1)) == ("hello", True)

    write(local, SENTINELS, servers=2)
    for verb in ("plan", "deploy"):
        refused = local.shardwright(verb, ".")
        assert says(refused, 4, "[sentinels-stale]"), refused
    assert len(local.servers()) == 1
    subprocess.run(advised("sentinels-stale", refused.err, "rm").split(), check=True)
    assert says(unclear := local.shardwright("deploy", "."), 4, "--primary"), unclear
    keep = ("--primary", f"here:{first}", "--allow", "discards-writes")
    assert says(kept := local.shardwright("apply", ".", *keep), 0, "proved: 1 primary, 1 replica"), kept
    assert at(first).get("again") == at(second).get("again") == "1"


@pytest.mark.long
@pytest.mark.skipif(not EXPORTER.exists(), reason="prometheus-redis-exporter is not installed")
def test_users_tls_the_exporter_drift_and_the_fact_work_and_grow_with_it(local: Local) -> None:
    port, ca = local.ports[0], local.directory / "tls/ca.crt"
    users = "users:\n  metrics: {role: exporter, password: {env: NEXT_PASSWORD}}"
    closed = ("tls: true", "exporter: {port_offset: 10}", users)
    write(local, "mode: standalone", *closed)
    assert says(done := local.run(), 0, ALONE), done
    assert local.run().changed_nothing
    server = at(port, ssl=True, ssl_ca_certs=ca)
    with pytest.raises(redis.ConnectionError):
        at(port).ping()
    with pytest.raises(redis.exceptions.NoPermissionError):
        at(port, ssl=True, ssl_ca_certs=ca, username="metrics", password=NEXT).set("key", 1)
    assert scrape(port + 10)["redis_up"] == 1
    assert local.shardwright("connect", ".").out == f"rediss://127.0.0.1:{port}\n"

    script = members_script(local.name, str(local.base / "prefix"), 60)
    fact = parse_members(subprocess.check_output(["sh"], input=script, text=True).splitlines())
    assert (fact["state"], fact["mode"], [one["port"] for one in fact["members"]]) == ("healthy", "standalone", [port])

    assert says(done := local.shardwright("drift", "."), 0, "no drift"), done
    assert says(done := local.run("drill", "--data", f"confirm_drill={local.name}"), 4, "no failover to try"), done
    server.config_set("appendfsync", "no")
    assert says(done := local.shardwright("drift", "."), 1, "appendfsync"), done
    assert says(done := local.shardwright("backup", ".", "--to", "sets"), 0, "backed up"), done
    assert (done := local.shardwright("backup", "drill", ".", "--from", "sets")).code == 0, done

    write(local, "mode: sentinel", *closed, servers=3)
    assert (done := local.shardwright("deploy", ".", "--dry")).code == 0, done
    with writing(port, CANARY, ca=ca, name=SINGLE) as told:
        done = local.shardwright("deploy", ".")
    assert says(done, 0, "proved: 1 primary, 2 replicas, 3 Sentinels"), done
    assert (told.failed, told.misread) == ([], [])
    assert server.config_get("min-replicas-to-write") == {"min-replicas-to-write": "1"}
    assert server.mget([*told.acknowledged]) == [*told.acknowledged.values()] != []


@pytest.mark.long
def test_a_server_that_would_not_save_when_it_stops_needs_a_consent(local: Local) -> None:
    port, restart = local.ports[0], ("--allow", "restarts-without-replica")
    snapshots = ("mode: standalone", "persistence: {aof: false, save: ['3600 1']}")
    write(local, *snapshots)
    assert says(done := local.shardwright("deploy", "."), 0, ALONE), done
    at(port).set("only", "in memory")
    process = at(port).info()["run_id"]

    write(local, *snapshots, "settings: {databases: 4, shutdown-on-sigterm: nosave}")
    assert says(done := local.shardwright("deploy", ".", *restart), 4, "restart-loses-keys"), done
    write(local, *snapshots, "settings: {shutdown-on-sigterm: nosave}")
    assert says(done := local.shardwright("deploy", "."), 0, ALONE), done
    assert says(done := local.shardwright("remove", ".", "--allow", "stops-servers"), 4, "restart-loses-keys"), done
    assert says(done := local.shardwright("restart", ".", *restart), 4, "restart-loses-keys"), done
    assert at(port).info()["run_id"] == process

    write(local, *snapshots, "settings: {databases: 4, shutdown-on-sigterm: default}")  # as the message says
    assert local.shardwright("deploy", ".", "--data", "restart=no").code in (0, 1)
    assert says(done := local.shardwright("deploy", ".", *restart), 0, ALONE), done
    assert (at(port).info()["run_id"] != process, at(port).get("only")) == (True, "in memory")
