"""No run makes a server whose clock is ten minutes ahead the primary of keys with a TTL, unless that was allowed."""

from __future__ import annotations

import os
import shutil

import pytest
import redis
from tests.kit.projects.environments import CANARY
from tests.kit.projects.own_servers import CLUSTER, SENTINELS, SINGLE, own_servers
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.engine, pytest.mark.timeout(900)]
long = pytest.mark.long

KEYS = [f"session:{number}" for number in range(600)]
TTL = 540
"""Seconds; less than the clock is ahead."""


@pytest.fixture
def site(tmp_path):
    with own_servers(tmp_path / "site") as deployment:
        deployment.allow_fast_clocks()
        yield deployment


def succeeds(result):
    assert result.code == 0, result
    return result


def asks(result, port):
    printed = " ".join((result.out + result.err).split())
    assert result.code == 4, result
    assert f"evicts-keys: here:{port} would be the primary of keys with a TTL" in printed, result


def application(site):
    (first, *others) = site.primary_ports()
    return redis.RedisCluster("127.0.0.1", first, password=CANARY) if others else site.at(first)


def write_keys(site, ttl=TTL):
    with application(site) as client:
        for key in KEYS:
            client.set(key, "value", ex=ttl)


def live_keys(site):
    with application(site) as client:
        return sum(client.exists(key) for key in KEYS)


def cluster_with_fast_replica(site):
    site.describe(6, CLUSTER)
    fast = site.ports[-1]
    site.fast_clock(fast).touch()
    succeeds(site.verb("deploy"))
    assert fast not in site.primary_ports()
    return fast


def shift_date(site, monkeypatch, seconds):
    """The scripts on the host read its clock with `date`."""
    script = site.directory / "shifted/date"
    script.parent.mkdir(exist_ok=True)
    date = shutil.which("date")
    script.write_text(
        f'#!/bin/sh\ncase $1 in +epoch*) exec {date} -d "{seconds} seconds" "$@" ;; esac\nexec {date} "$@"\n'
    )
    script.chmod(0o755)
    monkeypatch.setenv("PATH", f"{script.parent}:{os.environ['PATH']}")


@long
def test_a_deploy_asks_before_it_hands_a_shard_to_a_fast_clock(site):
    fast = cluster_with_fast_replica(site)
    write_keys(site)
    pids, file = site.pids(), site.config(fast)

    site.describe(6, CLUSTER, "tcp-backlog: 300")
    asks(site.verb("deploy", "--dry"), fast)
    asks(site.verb("deploy"), fast)

    assert site.pids() == pids
    assert site.config(fast) == file
    assert live_keys(site) == len(KEYS)


@long
def test_a_rebuild_of_a_single_server_asks_before_its_clock_drops_the_keys(site, monkeypatch):
    site.describe(1, SINGLE)
    (port,) = site.ports
    succeeds(site.verb("deploy"))
    write_keys(site)
    succeeds(site.verb("backup create", "--to", "backups"))
    succeeds(site.verb("remove", "--delete-data", site.name))
    rebuild = ("restore", "--from", "backups", "--into", "new")

    site.fast_clock(port).touch()
    with monkeypatch.context() as patch:
        shift_date(site, patch, 600)
        asks(site.verb(*rebuild, "--dry"), port)
        asks(site.verb(*rebuild), port)
        assert not site.servers()
    # As with pods, only the server itself tells its time.
    asks(site.verb(*rebuild), port)

    site.fast_clock(port).unlink()
    succeeds(site.verb(*rebuild))
    assert live_keys(site) == len(KEYS)


@long
def test_a_restart_goes_on_without_ttls_or_with_the_consent(site):
    fast = cluster_with_fast_replica(site)
    write_keys(site, ttl=None)
    succeeds(site.verb("restart", "--dry"))

    write_keys(site)
    asks(site.verb("restart"), fast)
    succeeds(site.verb("restart", "--allow", "evicts-keys"))
    assert fast in site.primary_ports()
    assert live_keys(site) < len(KEYS)


@long
def test_another_replica_takes_over(site):
    site.describe(3, SENTINELS)
    first, fast, right = site.ports
    site.fast_clock(fast).touch()
    succeeds(site.verb("deploy"))
    assert site.primary_ports() == [first]
    write_keys(site)

    asks(site.verb("deploy", "--primary", f"here:{fast}"), fast)
    drill = site.verb("drill", "--confirm-drill", site.name)
    assert "[drill-not-whole]" in drill.out + drill.err, drill
    succeeds(site.verb("restart"))

    assert site.primary_ports() == [right]
    assert live_keys(site) == len(KEYS)


@long
def test_a_growth_asks_before_slots_move_to_a_fast_clock(site):
    fields = CLUSTER.replace("replicas: 1", "replicas: 0")
    site.describe(3, fields)
    succeeds(site.verb("deploy"))
    write_keys(site)
    site.describe(4, fields.replace("shards: 3", "shards: 4"))
    fast = site.ports[-1]
    site.fast_clock(fast).touch()

    asks(site.verb("deploy"), fast)
    assert site.at(fast).dbsize() == 0

    site.at(fast).shutdown()  # a server whose clock is set back joins no cluster until it has caught up
    site.fast_clock(fast).unlink()
    succeeds(site.verb("deploy"))
    assert site.at(fast).dbsize() > 0
    assert live_keys(site) == len(KEYS)


@long
def test_a_shard_without_a_primary_is_not_held_up(site):
    fast = cluster_with_fast_replica(site)
    write_keys(site, ttl=3600)
    primary = site.at(fast).info()["master_port"]
    site.at(fast).config_set("cluster-replica-no-failover", "yes")
    offset = site.at(primary).info()["master_repl_offset"]
    wait_for(lambda: site.at(fast).info()["slave_repl_offset"] >= offset)
    os.kill(site.at(primary).info()["process_id"], 9)
    shutil.rmtree(site.base / f"data/{site.name}/{primary}")

    site.describe(6, CLUSTER, "tcp-backlog: 300")
    result = site.verb("deploy", "--allow", "starts-empty")

    succeeds(result)
    assert "Failover election won" in site.log(fast) or "Taking over" in site.log(fast)
    assert live_keys(site) == len(KEYS)


@long
def test_restores_and_imports_into_running_servers_ask(site, tmp_path):
    with own_servers(tmp_path / "source") as source:
        source.allow_fast_clocks()
        source.describe(1, SINGLE)
        succeeds(source.verb("deploy"))
        write_keys(source)
        source.at(source.ports[0]).save()
        (file,) = source.base.glob("data/**/dump.rdb")
        shutil.copy(file, site.directory)
        (secret := site.directory / "source.secret").touch(0o600)
        secret.write_text(CANARY)
        live = ("--from", f"redis://127.0.0.1:{source.ports[0]}", "--source-password-file", str(secret))
        site.describe(1, SINGLE)
        (port,) = site.ports
        succeeds(site.verb("deploy"))
        write_keys(site)
        succeeds(site.verb("backup create", "--to", "backups"))
        site.at(port).flushall()
        site.fast_clock(port).touch()

        restore = ("restore", "--from", "backups", "--allow", "serves-partial-data")
        asks(site.verb(*restore, "--into", "running"), port)
        asks(site.verb(*restore, "--keys", "session:*"), port)
        asks(site.verb("import", "--from", "dump.rdb", "--dry"), port)
        asks(site.verb("import", "--from", "dump.rdb"), port)
        asks(site.verb("import", *live), port)

        # Now this machine's clock is the only one that differs.
        source.fast_clock(source.ports[0]).touch()
        write_keys(source)
        succeeds(site.verb("import", *live, "--dry"))


@long
def test_a_wrong_clock_of_this_machine_alone_blocks_no_rebuild(site, monkeypatch):
    """The host and its server are ten minutes ahead of us, as they were when the backup was made."""
    site.describe(1, SINGLE)
    site.fast_clock(site.ports[0]).touch()
    shift_date(site, monkeypatch, 600)
    succeeds(site.verb("deploy"))
    write_keys(site)
    succeeds(site.verb("backup create", "--to", "backups"))
    succeeds(site.verb("remove", "--delete-data", site.name))

    succeeds(site.verb("restore", "--from", "backups", "--into", "new"))

    assert live_keys(site) == len(KEYS)
