"""Servers are made slow or full. `status` names the cause, and its hint ends it while the incident lasts.

A busy machine may add notes. So no test here asserts that a note about time is absent: the unit tests do.
"""

from __future__ import annotations

import json
import os
import re
import resource
import shutil
import signal
import socket
import subprocess
import threading
import time
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

import pytest
import redis
from tests.kit.failures.bad_clients import deaf_client, run_slow_script
from tests.kit.hints.advice import advised
from tests.kit.hints.incidents import on_page
from tests.kit.hints.typed_lines import prints, succeeds
from tests.kit.loopback.servers import Server, bundled_binary
from tests.kit.monitoring.prometheus import prometheus
from tests.kit.ports import block
from tests.kit.projects.environments import CANARY
from tests.kit.projects.local_cluster import claimed
from tests.kit.projects.local_sentinels import Deployment
from tests.kit.projects.local_standalone import at, write
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.engine, pytest.mark.timeout(900)]
long = pytest.mark.long
STATUS, DEPLOY, CLI = "shardwright status .", "shardwright deploy .", "shardwright cli"
MIB = 1 << 20


class Single:
    """One server that the test has started, and a spec that describes it."""

    def __init__(self, local, binary, product):
        self.local, self.port = local, local.ports[0]
        write(local, "mode: standalone", "persistence: {aof: true, save: []}")
        local.write((local.directory / "cluster.yml").read_text().replace("bundled", product))
        settings = {"cluster-enabled": "no", "appendonly": "yes", "latency-monitor-threshold": "100"}
        settings |= {"enable-debug-command": "yes", "auto-aof-rewrite-percentage": "0"}
        settings |= {"min-replicas-max-lag": "5", "repl-diskless-sync-delay": "0"}
        self.server = Server(self.port, local.directory / "server", binary, settings, CANARY)
        self.client = at(self.port, protocol=2, socket_timeout=120)
        self.own = {"cache-1:6379": f"here:{self.port}"}

    def limit(self, policy):
        self.client.config_set("maxmemory", 16 * MIB, "maxmemory-policy", policy)

    def refuses_writes(self):
        try:
            return not self.client.set("probe", 1)
        except redis.OutOfMemoryError:
            return True

    def start_on_slow_host(self):
        if shutil.which("cc") is None:
            pytest.skip("cc is not installed")
        source, library = Path(__file__).parents[1] / "kit/failures/slow_host.c", self.local.directory / "slow.so"
        subprocess.run(["cc", "-shared", "-fPIC", "-o", library, source], check=True, timeout=120)
        self.server.kill()
        self.server.launcher = ("env", f"LD_PRELOAD={library}")
        self.server.start()


@pytest.fixture(params=["bundled", pytest.param("redis", marks=long)])
def single(request, tmp_path):
    binary = bundled_binary() if request.param == "bundled" else shutil.which("redis-server")
    if binary is None:
        pytest.skip("redis-server is not installed")
    with claimed(tmp_path) as local, ExitStack() as stack:
        made = Single(local, Path(binary), request.param)
        stack.callback(made.server.kill)
        made.server.start()
        yield made


@contextmanager
def benchmark(port, *command):
    program = bundled_binary().with_name("valkey-benchmark")
    words = [program, "-h", "127.0.0.1", "-p", str(port), "-a", CANARY, "-c", "4", "-n", "1000000000", *command]
    with subprocess.Popen(words, stdout=subprocess.DEVNULL) as process:
        try:
            yield
        finally:
            process.kill()


def lines_with(code, printed):
    return "\n".join(line for line in printed.splitlines() if line.endswith(f"[{code}]"))


def test_a_monitor_that_stops_reading_empties_a_cache(single):
    single.limit("allkeys-lru")
    single.client.set("cached", 1)
    with deaf_client(single.port, "MONITOR") as address:
        wait_for(lambda: single.client.exists("k" * MIB) or single.client.info()["used_memory"] > 24 * MIB)
        assert single.refuses_writes()
        printed = prints(STATUS, single.local)
        assert ": not ok;" in printed
        assert re.search(rf"{address} \(named 'deaf'\) holds .* runs MONITOR", lines_with("memory-full", printed))
        assert "[keys-evicted]" in printed
        kill = advised("memory-full", printed, CLI)
        assert kill == on_page("Out of memory", "CLIENT KILL", {"42": kill.split()[-1], **single.own})
        succeeds(kill, single.local)
        assert not single.refuses_writes()


def test_a_slow_command_is_a_note_without_its_arguments(single):
    run_slow_script(single.client)
    printed = succeeds(STATUS, single.local)
    assert f"note: EVAL has blocked here:{single.port}" in printed
    assert "private" not in printed
    listing = advised("command-slow", lines_with("command-slow", printed), CLI)
    assert listing == on_page("It is slow", "SLOWLOG", single.own)
    assert "private-key" in succeeds(listing, single.local)


@long
def test_unread_replies_are_named_by_verify_too(single):
    single.limit("noeviction")
    single.client.set("k", "v" * 1000)
    with deaf_client(single.port, "GET k\r\n" * 90_000) as address:
        wait_for(single.refuses_writes)
        report = json.loads(single.local.shardwright("verify", ".", "--json").out)
        (full,) = [finding for finding in report["findings"] if finding["code"] == "memory-full"]
        assert address in full["message"]
        assert "shards" not in full["hint"]


@long
@pytest.mark.parametrize("kind", ["is a subscriber", "has an open MULTI"])
def test_a_client_is_named_before_the_memory_is_full(single, kind):
    single.client.config_set("maxmemory", 48 * MIB, "client-output-buffer-limit", "pubsub 0 0 0")
    commands = "MULTI\r\n" + f"SET k {'v' * 10_000}\r\n" * 2000 if "MULTI" in kind else "SUBSCRIBE news"
    with deaf_client(single.port, commands):

        def holds_much():
            for _ in range(50):
                single.client.publish("news", "x" * 10_000)
            return single.client.info("memory")["mem_clients_normal"] > 16 * MIB

        wait_for(holds_much)
        printed = lines_with("memory-held", succeeds(STATUS, single.local))
        assert kind in printed
        succeeds(advised("memory-held", printed, CLI), single.local)
        assert "deaf" not in [client["name"] for client in single.client.client_list()]


@long
def test_writes_that_fail_below_the_limit_are_never_ok(single):
    single.client.execute_command("DEBUG", "POPULATE", 50_000, "k", 1000)
    single.client.config_set("maxmemory", single.client.info()["used_memory"] + 2 * MIB)
    ended = threading.Event()

    def write_large_values():
        while not ended.wait(0.05):
            with at(single.port) as client, suppress(redis.OutOfMemoryError):
                client.set("large", "x" * 4 * MIB)

    writer = threading.Thread(target=write_large_values)
    writer.start()
    try:
        wait_for(lambda: re.search("error: .* has just refused", prints(STATUS, single.local)))
    finally:
        ended.set()
        writer.join()


@long
def test_scripts_fill_the_memory(single):
    for number in range(2000):
        single.client.script_load(f"return {number} -- {'x' * 10_000}")
    single.limit("noeviction")
    printed = prints(STATUS, single.local)
    assert "2,000 cached scripts hold" in lines_with("memory-full", printed)
    flush = advised("memory-full", printed, CLI)
    assert flush == on_page("Out of memory", "SCRIPT FLUSH", single.own)
    succeeds(flush, single.local)
    wait_for(lambda: not single.refuses_writes())


@long
def test_a_real_prometheus_sees_the_causes(single, tmp_path):
    if not all(map(shutil.which, ("prometheus", "prometheus-redis-exporter"))):
        pytest.skip("Prometheus or the exporter is not installed")
    address, files = f"127.0.0.1:{single.local.ports[1]}", tmp_path / "monitoring"
    (files / "targets").mkdir(parents=True)
    (files / "targets/cache.json").write_text(json.dumps([{"targets": [address], "labels": {"cluster": "cache"}}]))
    shutil.copy(Path(__file__).parents[2] / "docs/prometheus/alerts.yml", files)
    single.limit("noeviction")
    single.client.set("k", "v" * 1000)
    shutil.rmtree(single.server.directory / "appendonlydir")
    (single.server.directory / "appendonlydir").touch()
    with pytest.raises(redis.ResponseError):
        single.client.bgrewriteaof()
    with ExitStack() as stack:
        words = ["prometheus-redis-exporter", f"-redis.addr=127.0.0.1:{single.port}", f"-web.listen-address={address}"]
        exporter = stack.enter_context(subprocess.Popen(words, env=os.environ | {"REDIS_PASSWORD": CANARY}))
        stack.callback(exporter.kill)
        source = stack.enter_context(prometheus(tmp_path / "prometheus", files))
        stack.enter_context(deaf_client(single.port, "GET k\r\n" * 90_000))

        def pending():
            single.refuses_writes()
            single.client.execute_command("DEBUG", "SLEEP", 0.6)
            time.sleep(0.1)  # leaves the exporter time for its commands
            return {row["metric"]["alertname"] for row in source.ask("query", {"query": "ALERTS"})["result"]}

        wanted = {"RedisRefusesWrites", "RedisMemoryHeld", "RedisRewriteFails", "RedisStalls", "RedisBusy"}
        wait_for(lambda: pending() >= wanted, limit=400)


@long
def test_a_pause_is_never_ok(single):
    single.client.client_pause(600_000, all=False)
    printed = prints(STATUS, single.local)
    assert ": not ok;" in printed
    succeeds(advised("writes-refused", printed, CLI), single.local)
    assert not single.refuses_writes()


@long
def test_a_missing_right_is_not_checked(single):
    single.client.execute_command("ACL", "SETUSER", "default", "-slowlog")
    assert "SLOWLOG GET (NOPERM" in lines_with("cause-unchecked", prints(STATUS, single.local))


@long
def test_keys_in_a_loop(single):
    single.client.execute_command("DEBUG", "POPULATE", 200_000)
    with benchmark(single.port, "KEYS", "*"):
        wait_for(lambda: single.client.slowlog_len() > 60, limit=300)
        assert "make that client use SCAN" in succeeds(STATUS, single.local)


@long
def test_fragmentation(single):
    single.client.execute_command("DEBUG", "POPULATE", 300_000, "k", 600)
    single.client.eval("for n = 0, 299999 do if n % 10 > 0 then redis.call('DEL', 'k:' .. n) end end", 0)
    wait_for(lambda: "(fragmentation)" in succeeds(STATUS, single.local))
    printed = lines_with("memory-overhead", succeeds(STATUS, single.local))
    succeeds(advised("memory-overhead", printed, CLI), single.local)


@long
def test_a_huge_key_expires(single):
    single.client.config_set("lazyfree-lazy-expire", "no", "appendonly", "no")
    for part in range(80):
        single.client.eval("for n = 1, 1e5 do redis.call('SADD', 'huge', ARGV[1] .. ':' .. n) end", 0, part)
    single.client.pexpire("huge", 50)
    wait_for(lambda: single.client.dbsize() == 0)
    assert "to delete expired keys" in lines_with("server-stalled", prints(STATUS, single.local))


@long
@pytest.mark.parametrize(("fsync", "sign"), [("everysec", "waited over 2 s"), ("always", "stood still for up to")])
def test_a_slow_disk_is_named_afterwards(single, fsync, sign):
    single.start_on_slow_host()
    single.client.config_set("appendfsync", fsync)
    (mark := single.server.directory / "slow-disk").touch()
    wait_for(lambda: single.client.incr("n") and (fsync == "always" or single.client.info()["aof_delayed_fsync"]))
    mark.unlink()
    single.client.config_set("appendfsync", "everysec")
    assert sign in lines_with("disk-stalled", succeeds(STATUS, single.local))


@long
def test_a_clock_that_steps_back(single):
    single.start_on_slow_host()
    (single.server.directory / "old-clock").touch()
    wait_for(lambda: single.client.info()["uptime_in_seconds"] < 0)
    assert re.search(r"the clock of here is (59|60) min .* behind", succeeds(STATUS, single.local))


@long
def test_a_hot_key_and_a_full_shard_in_a_cluster(tmp_path):
    with claimed(tmp_path) as local:
        local.write(local.spec("settings: {maxmemory: 64mb, maxmemory-policy: volatile-lru}"))
        succeeds(DEPLOY, local)
        cluster = redis.RedisCluster("127.0.0.1", local.ports[0], password=CANARY)
        port = cluster.get_node_from_key("hot").port
        with benchmark(port, "-P", "50", "GET", "hot"):
            wait_for(lambda: at(port).info()["instantaneous_ops_per_sec"] > 5000)
            printed = lines_with("server-busy", succeeds(STATUS, local))
            assert re.search(rf"here:{port} .* GET costs most.* hot key", printed)
            assert "cmd=get" in succeeds(advised("server-busy", printed, CLI), local)

        cluster.setrange("hot", 70 * MIB, "x")
        assert "1 key holds" in lines_with("memory-full", prints(STATUS, local))
        local.write(local.spec("settings: {maxmemory: 256mb, maxmemory-policy: volatile-lru}"))
        succeeds(on_page("Out of memory", "deploy"), local)
        assert cluster.set("{hot}more", 1)


@pytest.fixture(scope="module")
def watched(tmp_path_factory):
    with block(3) as ports, ExitStack() as stack:
        made = Deployment(tmp_path_factory.mktemp("watched"), ports)
        stack.callback(made.end)
        made.write(made.spec(down_after=60))
        succeeds(DEPLOY, made)
        yield made


@long
def test_the_cure_for_a_stuck_client_is_deployed_while_it_lasts(watched):
    watched.write(watched.spec("settings: {maxmemory: 32mb}", down_after=60))
    succeeds(DEPLOY, watched)
    primary = at(watched.primary())
    primary.set("k", "v" * 1000)
    with deaf_client(watched.primary(), "GET k\r\n" * 90_000) as address:
        wait_for(lambda: primary.info()["used_memory"] > 64 * MIB)
        assert address in prints(DEPLOY, watched)
        watched.write(watched.spec("settings: {maxmemory: 32mb, maxmemory-clients: 25%}", down_after=60))
        succeeds(f"{DEPLOY} --allow disconnects-clients", watched)
        assert primary.set("more", 1)


@long
def test_a_deploy_turns_the_latency_monitor_on_without_a_restart(watched):
    primary = at(watched.primary())
    process = primary.info()["run_id"]
    primary.config_set("latency-monitor-threshold", 0)
    succeeds(STATUS, watched)
    succeeds(DEPLOY, watched)
    assert primary.config_get("latency-monitor-threshold") == {"latency-monitor-threshold": "100"}
    assert primary.info()["run_id"] == process


@long
def test_a_sentinel_near_its_limit(watched):
    _, most_files = limits = resource.getrlimit(resource.RLIMIT_NOFILE)
    port = watched.ports[0] + 20_000
    sentinel = at(port)
    crowd = int(sentinel.info("clients")["maxclients"] * 0.97)
    with ExitStack() as stack:
        resource.setrlimit(resource.RLIMIT_NOFILE, (most_files, most_files))
        stack.callback(resource.setrlimit, resource.RLIMIT_NOFILE, limits)
        for _ in range(crowd):
            stack.enter_context(socket.create_connection(("127.0.0.1", port), source_address=("127.0.0.7", 0)))
        wait_for(lambda: sentinel.info("clients")["connected_clients"] > crowd)
        printed = lines_with("clients-full", prints(STATUS, watched))
        assert re.match(rf"warning: .*/sentinel has .*; {crowd:,} come from 127.0.0.7", printed)
        assert "raise maxclients" not in printed
        assert subprocess.getoutput(advised("clients-full", printed, "ss")).count("127.0.0.7") == crowd


@long
def test_no_replica_restarts_while_the_child_of_its_primary_hangs(watched):
    primary = at(watched.primary())
    primary.mset({f"k{number}": number for number in range(100)})
    processes = [at(port).info()["run_id"] for port in watched.ports]
    primary.config_set("rdb-key-save-delay", 900_000)
    primary.bgsave()
    primary.config_set("rdb-key-save-delay", 0)
    listing = f"pgrep -a -P {primary.info()['process_id']}"
    wait_for(lambda: primary.info()["current_save_keys_processed"])
    (child,) = re.findall(r"(\d+) .*rdb-bgsave", subprocess.getoutput(listing))
    os.kill(int(child), signal.SIGSTOP)

    refusal = watched.shardwright("restart", ".")
    assert refusal.code == 4, refusal
    assert "has reported no progress" in " ".join(f"{refusal.out} {refusal.err}".split())
    assert [at(port).info()["run_id"] for port in watched.ports] == processes
    printed = lines_with("save-stuck", succeeds(STATUS, watched))
    assert listing in printed
    kill = advised("save-stuck", printed, "kill")
    assert kill == on_page("It is slow", "kill")

    subprocess.run(["sh", "-c", kill.replace("CHILD", child)], check=True)
    wait_for(lambda: not primary.info()["rdb_bgsave_in_progress"])
    assert primary.set("more", 1)
    succeeds("shardwright restart .", watched)
    assert at(watched.primary()).get("k99") == "99"
