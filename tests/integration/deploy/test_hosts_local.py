"""Deploys to this machine as a user runs them: pyinfra and servers on loopback, killed, twice at once, removed."""

from __future__ import annotations

import hashlib
import json
import os
import re
import shutil
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path

import pytest
import redis
from tests.kit.failures.oom_killer import kill_for_memory
from tests.kit.loopback.blueprint_site import connect
from tests.kit.projects.deploy_lock import break_lock
from tests.kit.projects.environments import CANARY, NEXT, Result, client, logs_in, watched_arguments
from tests.kit.projects.fixtures import local
from tests.kit.projects.local_cluster import Local, read_until
from tests.kit.traffic.login_writer import knocking
from tests.kit.traffic.writer import Told, writing
from tests.kit.waiting import await_files, await_replication, wait_for

from shardwright.platforms.hosts.control.lock import HEARTBEAT_SECONDS

__all__ = ["local"]
pytestmark = pytest.mark.engine

SHARDWRIGHT = Path(sys.executable).with_name("shardwright")


@pytest.mark.long
def test_deploy_repeat_remove_and_deploy_with_the_old_data(local: Local) -> None:
    first = local.run()
    assert first.proved, first
    for port in local.ports:
        assert client("127.0.0.1", port).execute_command("CLUSTER INFO")["cluster_state"] == "ok"
    before = local.pids()
    assert sum(sets(client("127.0.0.1", port), "kept", "yes") for port in local.ports) == 1

    second = local.run()
    assert second.proved, second
    assert second.changed_nothing, second
    assert local.pids() == before

    foretold = local.run("remove", "--dry")
    assert "--data allow=stops-servers" in f"{foretold.out}{foretold.err}"
    refused = local.run("remove")
    assert refused.code == 4, refused
    assert "[hazard-not-allowed]" in refused.err
    assert "--data allow=stops-servers" in refused.err
    assert local.pids() == before
    assert all(client("127.0.0.1", port).ping() for port in local.ports)

    kept = local.run("remove", "--data", "allow=stops-servers")
    assert kept.code == 0, kept
    assert f"delete_data={local.name}" in kept.out
    left = [p for p in local.base.rglob("*") if p.is_file()]
    assert {p.relative_to(local.base).parts[0] for p in left} == {"data", "log"}
    assert all((local.base / f"log/{local.name}/{port}.log").stat().st_size for port in local.ports)

    wrong = local.run("remove", "--data", "delete_data=other")
    assert wrong.code == 4
    assert "confirmation-differs" in wrong.err
    assert [p for p in local.base.rglob("*") if p.is_file()] == left

    assert local.run().proved
    assert "yes" in [reads(client("127.0.0.1", port), "kept") for port in local.ports]
    gone = local.run("remove", "--data", f"delete_data={local.name}")
    assert gone.code == 0, gone
    assert list(local.base.rglob("*")) == []
    misspelt = local.run("remove", "--data", "delete-data=yes")
    assert misspelt.code == 2, misspelt
    assert "delete_data" in misspelt.err
    runs = [json.loads(line)["run"] for line in (local.directory / "reports" / "ledger.jsonl").read_text().splitlines()]
    verdicts = ["proved", "proved", "refused", "done", "refused", "proved", "done", "refused"]
    assert [run["verdict"] for run in runs] == verdicts
    assert any("delete the data" in str(change) for change in runs[6]["host_changes"]), runs[6]["host_changes"]
    assert not any("delete the data" in str(change) for change in runs[3]["host_changes"])
    again = local.run("remove", "--data", f"delete_data={local.name}")
    assert f"nothing of the cluster {local.name} is on this host" in again.out, again


@pytest.mark.long
def test_a_cluster_is_moved_to_other_paths_as_the_refusal_says(local: Local) -> None:
    assert local.run().proved
    assert sum(sets(client("127.0.0.1", port), "kept", "yes") for port in local.ports) == 1
    before, moved = local.spec(), local.spec().replace("./base", "./moved")
    local.write(moved)
    refused = local.run()
    assert refused.code == 4, refused
    assert refused.err.count(f"runs with its data in {local.base}") == 6, refused
    _, stop, _, move, _ = refused.err.split("hint: ")[1].split("  ", 4)
    local.write(before)
    assert local.shardwright(*stop.split()[1:]).code == 0
    subprocess.run(move, shell=True, check=True)
    local.write(moved)
    local.base = local.directory / "moved"
    assert local.run().proved
    assert "yes" in [reads(client("127.0.0.1", port), "kept") for port in local.ports]


def test_data_from_elsewhere_is_refused_before_a_server_opens_it(local: Local) -> None:
    """A snapshot of Redis, which a Valkey server would write again in its own format."""
    data = local.base / f"data/{local.name}/{local.ports[2]}"
    data.mkdir(parents=True)
    words = ["--port", "0", "--unixsocket", str(local.directory / "s"), "--dir", str(data), "--save", "1 1"]
    with subprocess.Popen(["redis-server", *words], stdout=subprocess.DEVNULL) as writer:
        wait_for((local.directory / "s").exists)
        with redis.Redis(unix_socket_path=str(local.directory / "s")) as other:
            other.set("theirs", "yes")
            other.shutdown(save=True)
        writer.wait(10)
    before = (data / "dump.rdb").read_bytes()
    refused = local.run()
    assert refused.code == 4, refused
    for words in (
        "opens-foreign-data",
        str(data),
        "written by redis 7.0",
        f"here:{local.ports[2]}",
        "nothing was changed",
    ):
        assert words in refused.err, refused
    assert not local.servers()
    assert [(p.name, p.read_bytes()) for p in data.iterdir()] == [("dump.rdb", before)]
    (data / "dump.rdb").rename(local.directory / "theirs.rdb")
    assert local.run().proved


@pytest.mark.long
def test_a_second_server_in_a_data_directory_and_a_renamed_cluster_are_found(local: Local) -> None:
    assert local.run().proved
    before = local.pids()
    local.write(local.spec().replace(f"name: {local.name}\n", "name: renamed\n"))
    refused = local.run()
    assert refused.code == 4, refused
    assert refused.err.count(f"held by a server of the cluster {local.name} (pid") == 6, refused
    assert f"write name: {local.name} again" in refused.err
    planned = local.shardwright("plan", ".")
    assert planned.code == 4, planned
    assert "[port-of-another-cluster]" in planned.err
    assert not (local.base / "data/renamed").exists()
    local.write(local.spec())

    data, spare = local.base / f"data/{local.name}/{local.ports[1]}", local.ports[0] + 7
    words = ["--port", str(spare), "--bind", "127.0.0.1", "--dir", str(data), "--dbfilename", "dump.rdb", "--save", ""]
    with subprocess.Popen(["redis-server", *words], stdout=subprocess.DEVNULL) as other:
        try:
            wait_for(lambda: len(local.servers()) == 7)
            runs = {"shardwright verify": (local.shardwright("verify", ".", "--json"), 1)}
            for script, code in (("verify", 4), ("drift", 1)):
                runs[script] = (local.run(script), code)
            for script, (done, code) in runs.items():
                assert done.code == code, (script, done)
                for word in ("data-dir-shared", f"pid {other.pid}", str(data), "SHUTDOWN NOSAVE"):
                    assert word in done.out + done.err, (script, word, done)
        finally:
            other.kill()
    assert local.run().changed_nothing
    assert local.pids() == before


def sets(server: redis.Redis, key: str, value: str) -> bool:
    """Whether this server has the key's slot, and took the value."""
    try:
        return bool(server.set(key, value))
    except redis.ResponseError:
        return False


def redirect(server: redis.Redis) -> str:
    """Where this server sends clients for a key; empty if it has the key's slot."""
    try:
        server.get("greeting")
    except redis.ResponseError as error:
        return str(error)
    return ""


def reads(server: redis.Redis, key: str) -> object:
    """The value, from the server that has the key's slot; else nothing."""
    try:
        return server.get(key)
    except redis.ResponseError:
        return None


@pytest.mark.long
@pytest.mark.parametrize("moment", ["install the bundle ", "here: write ", "start here:", " s] prepare "])
def test_killed_at_any_stage_and_run_again(local: Local, moment: str) -> None:
    """The lock of the killed run is free at once."""
    process = local.start()
    assert process.stderr is not None
    for line in process.stderr:
        if moment in line:
            break
    process.kill()
    process.wait(10)
    again = local.run()
    assert again.proved, again
    third = local.run()
    assert third.changed_nothing, third
    assert list(local.base.rglob(".shardwright.*")) == []


@pytest.mark.long
def test_deploys_and_applies_exclude_one_another(local: Local) -> None:
    deploy = local.start()
    read_until(deploy, "install the bundle ")
    os.kill(deploy.pid, signal.SIGSTOP)
    try:
        refused = (local.run(), local.shardwright("apply", "."))
    finally:
        os.kill(deploy.pid, signal.SIGCONT)
    for other in refused:
        assert other.code == 4, other
        assert "[locked]" in other.err
        assert f"pid {deploy.pid}" in other.err
    deploy.communicate(timeout=120)
    assert deploy.returncode == 0

    os.kill(int(local.pids()[1]), signal.SIGKILL)
    apply = local.start_shardwright("apply", ".")  # waits for the server that does not run
    try:
        read_until(apply, "nothing listens")
        for other in (local.run(), local.shardwright("apply", ".")):
            assert other.code == 4, other
            assert "[locked]" in other.err
            assert f"pid {apply.pid}" in other.err
    finally:
        apply.kill()
        apply.communicate(timeout=30)
    assert local.run().proved


@pytest.mark.long
def test_a_deploy_that_has_lost_its_lock_starts_no_server(local: Local) -> None:
    deploy = local.start()
    read_until(deploy, "install the bundle ")
    os.kill(deploy.pid, signal.SIGSTOP)
    try:
        break_lock(local.name)
        time.sleep(HEARTBEAT_SECONDS)  # the next heartbeat is due
    finally:
        os.kill(deploy.pid, signal.SIGCONT)
    _, said = deploy.communicate(timeout=120)
    assert (deploy.returncode, "[lock-lost]" in said, local.servers()) == (4, True, []), said
    assert local.run().proved


@pytest.mark.long
def test_a_port_in_use_names_who_has_it(local: Local) -> None:
    with socket.create_server(("127.0.0.1", local.ports[1])):
        result = local.run()
    assert result.code == 4, result
    assert "[port-taken]" in result.err
    assert f"port {local.ports[1]} is wanted by here:{local.ports[1]} and held by pid {os.getpid()}, " in result.err
    assert not local.base.exists()
    assert "Traceback" not in result.err
    record = json.loads((local.directory / "reports" / "ledger.jsonl").read_text().splitlines()[-1])["run"]
    assert (record["verdict"], record["error_code"], record["exit_code"]) == ("refused", "port-taken", 4)


@pytest.mark.long
def test_an_outgoing_connection_that_has_a_port_is_named_before_anything_is_changed(local: Local) -> None:
    bus_port = local.ports[1] + 10
    with socket.create_server(("127.0.0.1", 0)) as server, socket.socket() as client_side:
        client_side.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)  # tests before this one used the port
        client_side.bind(("127.0.0.1", bus_port))
        client_side.connect(server.getsockname())
        result = local.run()
    assert result.code == 4, result
    assert "[port-taken]" in result.err
    assert f"port {bus_port} is wanted by here:{local.ports[1]} and held by pid {os.getpid()}, " in result.err
    assert not local.base.exists()


@pytest.mark.long
def test_mistakes_in_the_spec_end_the_run_before_anything(local: Local) -> None:
    local.write(local.spec().replace("shards: 3", "shards: 2"))
    result = local.run()
    assert result.code == 2
    assert "cluster.yml:3" in result.err
    assert "Traceback" not in result.err
    assert "Connecting" not in result.err


@pytest.mark.long
def test_the_password_is_nowhere_but_in_its_files(local: Local) -> None:
    with watched_arguments("can4ry-") as seen:
        result = local.run("cluster", "-vvv", "--diff")
    assert result.proved, result
    assert seen == []
    for text in (result.out, result.err, *(p.read_text() for p in (local.directory / "reports").iterdir())):
        assert CANARY not in text
        assert "can4ry-" not in text
    holders = [p for p in local.directory.rglob("*") if p.is_file() and b"can4ry-" in p.read_bytes()]
    assert sorted(holders) == sorted(local.base / f"config/{local.name}/{port}.conf" for port in local.ports)
    assert {p.stat().st_mode & 0o777 for p in holders} == {0o600}
    with pytest.raises(redis.AuthenticationError):
        redis.Redis("127.0.0.1", local.ports[0]).ping()


@pytest.mark.covers("`prune`")
def test_old_versions_are_pruned_and_none_that_is_used(local: Local) -> None:
    """Made of copies of the real one; a server that runs from an old version keeps it, and so does another's link."""
    assert local.run().proved
    prefix = local.base / "prefix"
    (now,) = [p for p in prefix.glob("valkey-*") if p.is_dir()]
    ages = {"pinned": 6, "linked": 5, "run": 4, "older": 3, "old": 2, "before": 1}
    versions = {name: prefix / f"valkey-9.0.{age}-0000000{age}" for name, age in ages.items()}
    for name, path in versions.items():
        shutil.copytree(now, path)
        os.utime(path / "installed.sha256", (1_700_000_000 - 1000 * ages[name],) * 2)
    cut = prefix / "valkey-9.0.7-00000007.damaged.4711"
    shutil.copytree(now, cut, ignore=shutil.ignore_patterns("bin"))
    (prefix / "foreign-1.0-12345678").mkdir()
    (prefix / "other").mkdir()
    (prefix / "other" / "current").symlink_to(versions["linked"])
    (prefix / "by-hand").symlink_to(versions["pinned"].name)
    (server,) = versions["run"].rglob("valkey-server")
    words = [server, "--port", "0", "--unixsocket", "old.sock", "--save", ""]
    with subprocess.Popen(words, stdout=subprocess.DEVNULL, cwd=local.directory) as old:
        try:
            wait_for((local.directory / "old.sock").exists)
            shown = local.run("prune", "--dry")
            assert shown.code == 0, shown
            assert all(path.is_dir() for path in versions.values())
            result = local.run("prune")
            assert result.code == 0, result
            assert {name for name, path in versions.items() if path.exists()} == {"pinned", "linked", "run", "before"}
            assert str(versions["older"]) in result.err
            assert not cut.exists(), "what a killed pruning left is not the version that stays"
            assert local.run("prune", "--data", "keep=many").code == 2
            assert local.run("prune", "--data", "keep=0").code == 0
            assert {name for name, path in versions.items() if path.exists()} == {"pinned", "linked", "run"}
        finally:
            old.kill()
    assert now.is_dir()
    assert (prefix / "foreign-1.0-12345678").is_dir()
    assert not list(prefix.glob("*.damaged.*"))
    assert local.run().changed_nothing


@pytest.mark.long
def test_a_plan_that_was_read_is_deployed_once(local: Local) -> None:
    assert local.run().proved
    local.write(local.spec("settings: {maxmemory: 64mb}"))
    assert local.shardwright("plan", ".", "--out", "plan.json").code == 0
    assert CANARY not in (local.directory / "plan.json").read_text()
    shown = local.run("cluster", "--dry")
    assert re.search(r"~ settings\.maxmemory +\S+ -> 64mb +at once", shown.out), shown
    result = local.run("cluster", "--data", "plan=plan.json")
    assert result.proved, result
    assert [client("127.0.0.1", p).config_get("maxmemory")["maxmemory"] for p in local.ports] == ["67108864"] * 6

    os.kill(int(local.pids()[1]), signal.SIGKILL)
    wait_for(lambda: subprocess.run(["kill", "-0", local.pids()[1]], check=False).returncode != 0)
    stale = local.run("cluster", "--data", "plan=plan.json")
    assert stale.code in (3, 4), stale
    assert "start here" not in stale.err
    repaired = local.run()
    assert repaired.proved, repaired
    assert [f"start here:{port}" in repaired.err for port in local.ports] == [n == 1 for n in range(6)]
    stale = local.run("cluster", "--data", "plan=plan.json")
    assert stale.code == 4, stale
    assert "[stale-plan]" in stale.err
    assert f"here:{local.ports[0]} runs with other settings: maxmemory" in stale.err
    missing = local.run("cluster", "--data", "plan=no.json")
    assert missing.code == 2, missing
    assert "[plan-unreadable]" in missing.err


@pytest.mark.long
def test_a_rolling_restart_loses_no_write(local: Local) -> None:
    """With restart=no it is only said; killed on the way, the next run goes on; a second run changes nothing."""
    assert local.run().proved
    before = local.pids()
    local.write(local.spec("settings: {tcp-backlog: 600}"))
    kept = local.run("cluster", "--data", "restart=no")
    assert kept.code == 0, kept
    assert (local.pids(), "restart-needed" in kept.out) == (before, True)
    assert re.search(r"^tcp-backlog 600$", local.config(local.ports[0]), re.MULTILINE)
    with writing(local.ports[0], CANARY) as told:
        deploy = local.start()
        wait_for(lambda: bool(set(local.servers()) - set(map(int, before))), limit=60)
        deploy.kill()
        deploy.communicate(timeout=30)
        result = local.run()
    assert result.proved, result
    assert "restart-needed" not in result.out
    assert not set(before) & set(local.pids())
    assert {client("127.0.0.1", port).config_get("tcp-backlog")["tcp-backlog"] for port in local.ports} == {"600"}
    assert len(told.acknowledged) > 100
    assert told.misread == []
    assert lost(local, told) == []
    assert local.run().changed_nothing
    restarted = local.pids()
    local.write(local.spec("settings: {tcp-backlog: 700}"))
    assert "restart-needed" in local.run("cluster", "--data", "restart=no").out
    words = [str(SHARDWRIGHT), "apply", "--restart", str(local.directory)]
    applied = subprocess.run(
        words, cwd=local.directory, env=local.environ(), capture_output=True, text=True, timeout=200
    )
    assert applied.returncode == 0, applied
    assert not set(restarted) & set(local.pids())
    assert {client("127.0.0.1", port).config_get("tcp-backlog")["tcp-backlog"] for port in local.ports} == {"700"}
    local.write(local.spec())
    assert local.run().proved
    assert {client("127.0.0.1", port).config_get("tcp-backlog")["tcp-backlog"] for port in local.ports} == {"511"}
    assert local.run().changed_nothing


def lost(local: Local, told: Told) -> list[str]:
    with redis.RedisCluster("127.0.0.1", local.ports[0], password=CANARY, decode_responses=True) as whole:
        return [key for key, value in told.acknowledged.items() if whole.get(key) != value]


@pytest.mark.long
def test_live_settings_change_and_return_to_defaults_without_a_restart(local: Local) -> None:
    assert local.run().proved
    before = local.pids()
    for value, wanted in (("300", "300"), ("400", "400"), ("300", "300"), ("", "0")):
        local.write(local.spec(f"settings: {{timeout: {value}}}" if value else ""))
        result = local.run()
        assert result.proved, result
        assert {client("127.0.0.1", port).config_get("timeout")["timeout"] for port in local.ports} == {wanted}
        assert "restart-needed" not in result.out
    named = local.spec("settings: {cluster-preferred-endpoint-type: hostname}").replace(
        "connect:", "hostname: localhost, connect:"
    )
    local.write(named)
    assert local.run().proved
    told = [moved for port in local.ports if (moved := redirect(client("127.0.0.1", port)))]
    assert len(told) >= 2
    assert all(" localhost:" in moved for moved in told)
    assert local.pids() == before
    assert local.run().changed_nothing


@pytest.mark.long
def test_persistence_switched_on_and_off_loses_nothing(local: Local) -> None:
    local.write(local.spec("persistence: {aof: false}"))
    assert local.run().proved
    stored = [sum(sets(client("127.0.0.1", port), f"key-{n}", str(n)) for port in local.ports) for n in range(300)]
    assert stored == [1] * 300
    for port in local.ports:
        client("127.0.0.1", port).execute_command("SAVE")
    local.write(local.spec("persistence: {aof: true}"))
    result = local.run()
    assert result.proved, result
    for port in local.ports:
        assert client("127.0.0.1", port).config_get("appendonly") == {"appendonly": "yes"}
        assert re.search(r"^appendonly yes$", local.config(port), re.MULTILINE)
    for pid in local.pids():
        os.kill(int(pid), signal.SIGKILL)
    again = local.run()
    assert again.proved, again
    assert_stored(local)
    local.write(local.spec("persistence: {aof: false}"))
    refused = local.run()
    assert (refused.code, "shortens-durability" in str(refused)) == (4, True)
    assert "appendonly yes" in local.config(local.ports[0])
    assert local.run("cluster", "--data", "allow=shortens-durability").proved
    for pid in local.pids():
        os.kill(int(pid), signal.SIGKILL)
    again = local.run("cluster", "--data", "allow=shortens-durability")
    assert again.proved, again
    assert_stored(local)


def assert_stored(local: Local) -> None:
    found = [[reads(client("127.0.0.1", port), f"key-{n}") for port in local.ports] for n in range(300)]
    assert [str(n) in values for n, values in enumerate(found)] == [True] * 300


@pytest.mark.long
@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_an_interrupted_run_says_so_and_goes_on_next_time(local: Local, number: signal.Signals) -> None:
    process = local.start()
    assert process.stderr is not None
    for line in process.stderr:
        if re.search(r"set up \d+ directories", line):
            break
    process.send_signal(number)
    said = process.stderr.read()
    assert process.wait(30) == 128 + number
    assert "[interrupted]" in said
    assert "run the same command again" in said
    record = json.loads((local.directory / "reports" / "ledger.jsonl").read_text().splitlines()[-1])["run"]
    assert record["error_code"] == "interrupted"
    assert local.run().proved


@pytest.mark.long
def test_an_interrupted_run_moves_no_more_slots(local: Local) -> None:
    local.write(local.spec().replace("shards: 3", "shards: 6").replace("replicas: 1", "replicas: 0"))
    assert local.run().proved
    with redis.RedisCluster("127.0.0.1", local.ports[0], password=CANARY) as whole:
        for n in range(3_000):
            whole.set(f"key-{n}", "x" * 1_000)
    local.write(local.spec().replace("shards: 3", "shards: 5").replace("replicas: 1", "replicas: 0"))
    process = local.start("cluster", "--data", "bandwidth=20kb")
    assert process.stderr is not None
    for line in process.stderr:
        if re.search(r"move slots: .*\([1-9][0-9,]* of", line):
            break
    process.send_signal(signal.SIGINT)
    assert "[interrupted]" in process.stderr.read()
    assert process.wait(30) == 128 + signal.SIGINT
    left = [client("127.0.0.1", port).dbsize() for port in local.ports]
    assert min(left) > 0
    time.sleep(2)
    assert [client("127.0.0.1", port).dbsize() for port in local.ports] == left


@pytest.mark.long
@pytest.mark.parametrize("options", [("--no-wait",), ("--serial",), ("--retry", "2")])
def test_options_that_let_a_run_continue_after_a_failed_host_are_refused(
    local: Local, options: tuple[str, ...]
) -> None:
    result = local.run("cluster", *options)
    assert result.code == 2, result
    assert "[option-refused]" in result.err
    assert options[0] in result.err
    assert not local.base.exists()


@pytest.mark.long
def test_a_new_password_with_both_valid_in_between(local: Local) -> None:
    assert local.run().proved
    before = local.pids()
    said = []

    def run(fields: str, *options: str) -> Result:
        local.write(local.spec().replace("password: {env: SHARDWRIGHT_PASSWORD}", fields))
        result = local.run("cluster", *options)
        assert result.proved, result
        assert "restart-needed" not in result.out
        said.append(result.out + result.err)
        return result

    both = "password: {env: NEXT_PASSWORD}, previous: {env: SHARDWRIGHT_PASSWORD}"
    with watched_arguments("can4ry-") as seen, knocking(local.ports, [CANARY]) as told:
        run(both, "-vvv", "--diff")
        assert local.pids() == before
    assert told.refused == []
    os.kill(int(before[5]), signal.SIGKILL)
    wait_for(lambda: subprocess.run(["kill", "-0", before[5]], check=False).returncode != 0)
    with watched_arguments("can4ry-") as seen_later, knocking(local.ports[:5], [NEXT]) as told_later:
        run(both)
        assert all(logs_in("127.0.0.1", port, word) for port in local.ports for word in (CANARY, NEXT))
        run("password: {env: NEXT_PASSWORD}, retired: {env: SHARDWRIGHT_PASSWORD}", "-vvv", "--diff")
    assert told_later.refused == seen == seen_later == []
    assert [logs_in("127.0.0.1", port, CANARY) for port in local.ports] == [False] * 6
    assert run("password: {env: NEXT_PASSWORD}").changed_nothing
    for pid in local.pids():
        os.kill(int(pid), signal.SIGKILL)
    run("password: {env: NEXT_PASSWORD}")
    assert [(logs_in("127.0.0.1", port, CANARY), logs_in("127.0.0.1", port, NEXT)) for port in local.ports] == [
        (False, True)
    ] * 6
    texts = [*said, *(p.read_text() for p in (local.directory / "reports").iterdir())]
    assert not [text for text in texts if "can4ry-" in text or NEXT in text]
    old = "and-long-enough-for-all"  # of which no character is escaped in a file
    assert old in CANARY
    assert all("can4ry-" in local.config(port) and old not in local.config(port) for port in local.ports)
    hashes = [hashlib.sha256(word.encode()).hexdigest() for word in (CANARY, NEXT)]
    assert not [word for text in [*texts, *map(local.config, local.ports)] for word in hashes if word in text]


def fills(local: Local, count: int = 60) -> dict[str, str]:
    """Keys in all shards, each at the server that has its slot."""
    pairs = {f"key-{n}": f"value-{n}" for n in range(count)}
    for key, value in pairs.items():
        assert sum(sets(client("127.0.0.1", port), key, value) for port in local.ports) == 1
    return pairs


def lacks(local: Local, pairs: dict[str, str]) -> list[str]:
    servers = [client("127.0.0.1", port) for port in local.ports]
    return [key for key, value in pairs.items() if value.encode() not in [_bytes(reads(s, key)) for s in servers]]


def _bytes(value: object) -> object:
    return value.encode() if isinstance(value, str) else value


def ids(local: Local) -> list[str]:
    return [str(client("127.0.0.1", port).execute_command("CLUSTER MYID")) for port in local.ports]


@pytest.mark.long
def test_lost_and_damaged_lists_of_nodes_come_back_from_their_copies(local: Local) -> None:
    assert local.run().proved
    pairs, before = fills(local), ids(local)
    copies = [local.base / f"config/{local.name}/{port}.nodes.conf" for port in local.ports]
    assert [path.stat().st_mode & 0o777 for path in copies] == [0o600] * 6
    assert all(f"{node} " in path.read_text() for node, path in zip(before, copies, strict=True))
    lists = [local.base / f"data/{local.name}/{port}/nodes.conf" for port in local.ports]
    await_files(*(client("127.0.0.1", port) for port in local.ports))
    for pid in local.pids():
        os.kill(int(pid), signal.SIGKILL)
    wait_for(lambda: not local.servers())
    lists[0].unlink()
    lists[4].write_bytes(lists[4].read_bytes()[:200])
    lists[2].write_text(
        lists[2].read_text().replace("shard-id=", "shrd-id=")
    )  # which only the server knows to be wrong

    control = local.base / f"prefix/{local.name}/shardwright-service"
    lost = {0: "nodes-conf-lost", 4: "nodes-conf-damaged", 2: "nodes-conf-damaged"}
    for port, code in ((local.ports[n], code) for n, code in lost.items()):
        done = subprocess.run([control, "start", str(port)], capture_output=True, text=True, check=False)
        assert done.returncode == 78
        assert f"[{code}]" in done.stderr
        assert f"data/{local.name}/{port}" in done.stderr
        assert "deploy again" in done.stderr
    assert "corrupted cluster config file" in done.stderr, "the server's own words"
    assert not local.servers()

    result = local.run()
    assert result.proved, result
    assert f"restore nodes.conf of here:{local.ports[0]}" in result.err
    assert ids(local) == before
    assert lacks(local, pairs) == []
    kept = list(lists[4].parent.glob("nodes.conf.2*"))
    assert [path.stat().st_size for path in kept] == [200]
    again = local.run()
    assert again.changed_nothing, again


@pytest.mark.long
def test_an_identity_that_answers_elsewhere_is_not_restored(local: Local) -> None:
    assert local.run().proved
    pairs, before = fills(local), ids(local)
    lists = [local.base / f"data/{local.name}/{port}/nodes.conf" for port in local.ports]
    await_files(*(client("127.0.0.1", port) for port in local.ports))
    for n in (0, 3):
        os.kill(int(local.pids()[n]), signal.SIGKILL)
    wait_for(lambda: len(local.servers()) == 4)
    start = [local.base / f"prefix/{local.name}/shardwright-service", "start", str(local.ports[3])]
    copied = lists[0].read_text()
    lists[3].write_text(copied)
    assert subprocess.run(start, check=False).returncode != 0, "the guard sees a mere copy by its place"
    places = [f":{port}@{port + 10}," for port in (local.ports[0], local.ports[3])]
    assert places[0] in copied
    lists[3].write_text(copied.replace(*places))
    lists[0].unlink()
    subprocess.run(start, check=True)
    for consent in ((), ("--data", "allow=restores-identity")):
        result = local.run("cluster", *consent)
        assert result.code == 4, result
        assert "[nodes-conf-lost]" in result.err
        assert f"here:{local.ports[0]} has data" in result.err
        assert f"here:{local.ports[3]} has that ID now" in result.err
        assert "stop the other" in result.err
    os.kill(int(local.pids()[3]), signal.SIGKILL)
    wait_for(lambda: len(local.servers()) == 4)
    lists[3].unlink()
    doubtful = local.run()
    assert doubtful.code == 4, doubtful
    assert f"knows that identity at 127.0.0.1:{local.ports[3]}" in doubtful.err, "the clone has told them so"
    assert "--data allow=restores-identity" in doubtful.err
    repaired = local.run("cluster", "--data", "allow=restores-identity")
    assert repaired.proved, repaired
    assert ids(local) == before
    assert lacks(local, pairs) == []


@pytest.mark.long
def test_a_server_that_the_kernel_killed_for_lack_of_memory_is_named_and_started_again(local: Local) -> None:
    local.write(local.spec("settings: {cluster-node-timeout: 2000}"))
    assert local.run().proved
    pairs = fills(local)
    victim = next(p for p in local.ports if client("127.0.0.1", p).info("replication")["role"] == "master")
    server = client("127.0.0.1", victim)
    await_replication(server, 1)
    name = next(name for name in (f"large-{n}" for n in range(1000)) if sets(server, name, ""))
    others = [client("127.0.0.1", p) for p in local.ports if p != victim]
    kill_for_memory(server.info("server")["process_id"], connect("127.0.0.1", victim, CANARY), name)
    wait_for(lambda: sum(o.info("replication")["role"] == "master" for o in others) == 3)
    result = local.run()
    assert result.proved, result
    said = " ".join(result.out.split())
    assert "[oom-killed]" in said
    assert f"here:{victim} was not running, and had not stopped normally. The host has killed" in said
    assert "lower maxmemory" in said
    assert f"start here:{victim}" in result.err
    assert lacks(local, pairs) == []
    before, again = local.pids(), local.run()
    assert again.proved, again
    assert local.pids() == before
    assert "oom-killed" not in again.out
    replica = next(p for p in local.ports if client("127.0.0.1", p).info("replication")["role"] == "slave")
    pid = client("127.0.0.1", replica).info("server")["process_id"]
    os.kill(pid, signal.SIGKILL)
    wait_for(lambda: pid not in local.servers())
    other_cause = local.run()
    assert other_cause.proved, other_cause
    assert "oom-killed" not in other_cause.out


@pytest.mark.long
def test_a_deploy_starts_a_crashed_primary_as_replica_of_its_replica(local: Local) -> None:
    """Its disk has none of the keys, and the cluster would not replace it before the test gives up."""
    local.write(local.spec('persistence: {aof: false, save: ["3600 1"]}\nsettings: {cluster-node-timeout: 300000}'))
    assert local.run().proved
    server = next(s for s in (connect("127.0.0.1", port, CANARY) for port in local.ports) if sets(s, "{b}", ""))
    keys, pid = {f"{{b}}{n}": "kept" for n in range(500)}, server.info("server")["process_id"]
    server.mset(keys)
    await_replication(server, 1)
    os.kill(pid, signal.SIGKILL)
    wait_for(lambda: pid not in local.servers())
    result = local.run()
    assert result.proved, result
    with redis.RedisCluster("127.0.0.1", local.ports[0], password=CANARY, decode_responses=True) as whole:
        assert whole.mget(keys) == ["kept"] * 500


DAMAGED = "settings: {cluster-node-timeout: 2000}\npersistence: "
"""A primary's replica is to take over while the test waits."""


def spoil_aof(data: Path) -> Path:
    """One byte of a command's length in the middle of the append-only file is another."""
    (file,) = (data / "appendonlydir").glob("*.incr.aof")
    content = bytearray(file.read_bytes())
    at = content.index(b"\r\n*3\r\n", len(content) // 2)
    content[at + 2] = ord("X")
    file.write_bytes(content)
    return file


def cut_snapshot(data: Path) -> Path:
    """Half of the snapshot is gone."""
    file = data / "dump.rdb"
    os.truncate(file, file.stat().st_size // 2)
    return file


@pytest.mark.long
@pytest.mark.parametrize(
    ("kept", "damage", "role"),
    [
        ("{aof: true, save: []}", spoil_aof, "master"),
        ("{aof: false}", cut_snapshot, "slave"),
    ],
    ids=["aof-of-a-primary", "snapshot-of-a-replica"],
)
def test_damaged_data_is_kept_aside_and_given_back_by_another_member(
    local: Local, kept: str, damage: Callable[[Path], Path], role: str
) -> None:
    local.write(local.spec(DAMAGED + kept))
    assert local.run().proved
    pairs = fills(local, 300)
    victim = next(p for p in local.ports if client("127.0.0.1", p).info("replication")["role"] == role)
    server, data = client("127.0.0.1", victim), local.base / f"data/{local.name}/{victim}"
    if role == "master":
        await_replication(server, 1)
    else:
        server.save()
    others = [client("127.0.0.1", p) for p in local.ports if p != victim]
    os.kill(int(local.pids()[local.ports.index(victim)]), signal.SIGKILL)
    wait_for(lambda: sum(o.info("replication")["role"] == "master" for o in others) == 3)
    file = damage(data)
    before = file.read_bytes()

    repaired = local.run()
    assert repaired.proved, repaired
    assert client("127.0.0.1", victim).info("replication")["role"] == "slave"
    assert [kept.read_bytes() for kept in (data / "aside").rglob(file.name)] == [before]
    assert lacks(local, pairs) == []
    again = local.run()
    assert again.changed_nothing, again


@pytest.mark.long
def test_a_run_that_could_leave_no_record_ends_before_any_host_is_touched(local: Local) -> None:
    (local.directory / "reports").write_text("")
    result = local.run()
    assert result.code == 5, result
    assert "[reports-not-writable]" in result.err
    assert str(local.directory / "reports") in result.err
    assert "--data reports=" in result.err
    assert "Traceback" not in result.err
    assert not local.base.exists()
