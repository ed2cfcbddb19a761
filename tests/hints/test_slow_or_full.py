"""Servers are made slow or full. `status` names the cause, and its hint ends it while the incident lasts.

A busy machine may add notes. So no test here asserts that a note about time is absent: the unit tests do.
"""

from __future__ import annotations

import json
import os
import re
import shutil
import signal
import subprocess
import time
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

import pytest
import redis
from tests.kit.backups.commands import PASSWORD, Site, run
from tests.kit.engines.releases import release_or_skip
from tests.kit.failures.bad_clients import connection_storm, deaf_client, idle_clients, run_slow_script
from tests.kit.hints.advice import advised
from tests.kit.hints.incidents import on_page
from tests.kit.hints.typed_lines import prints, succeeds
from tests.kit.loopback.clusters import lab
from tests.kit.loopback.servers import Server, bundled_binary
from tests.kit.monitoring.metrics import EXPORTER
from tests.kit.monitoring.prometheus import prometheus
from tests.kit.ports import block
from tests.kit.projects.environments import CANARY
from tests.kit.projects.local_cluster import claimed
from tests.kit.projects.local_sentinels import Deployment
from tests.kit.projects.local_standalone import at, write
from tests.kit.repeating import repeating
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.engine, pytest.mark.timeout(900)]
long = pytest.mark.long
STATUS, DEPLOY, CLI = "shardwright status .", "shardwright deploy .", "shardwright cli"
MIB = 1 << 20
one_engine = pytest.mark.parametrize("single", ["bundled"], indirect=True)
"""For costly incidents whose signs another test reads from both engines."""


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


def restart_on_slow_host(*servers):
    if shutil.which("cc") is None:
        pytest.skip("cc is not installed")
    source, library = Path(__file__).parents[1] / "kit/failures/slow_host.c", servers[0].directory.parent / "slow.so"
    subprocess.run(["cc", "-std=gnu23", "-shared", "-fPIC", "-o", library, source], check=True, timeout=120)
    for server in servers:
        server.kill()
        server.launcher = ("env", f"LD_PRELOAD={library}")
        server.start()


@pytest.fixture(params=["bundled", pytest.param("redis", marks=long)])
def single(request, tmp_path):
    binary = bundled_binary() if request.param == "bundled" else release_or_skip("redis", "7.0")
    with claimed(tmp_path) as local, ExitStack() as stack:
        made = Single(local, binary, request.param)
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


@long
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
@one_engine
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

    def write_large_value():
        with at(single.port) as client, suppress(redis.OutOfMemoryError):
            client.set("large", "x" * 4 * MIB)

    with repeating(write_large_value, pause=2, limit=120):
        wait_for(lambda: re.search("error: .* has just refused", prints(STATUS, single.local)), limit=200)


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


@contextmanager
def alerts_of(directory, *ports):
    """Yields a function that returns the pending and firing alerts of a real Prometheus with real exporters."""
    if not all(map(shutil.which, ("prometheus", "prometheus-redis-exporter"))):
        pytest.skip("Prometheus or the exporter is not installed")
    files = directory / "monitoring"
    (files / "targets").mkdir(parents=True)
    rules = (Path(__file__).parents[2] / "docs/prometheus/alerts.yml").read_text()
    (files / "alerts.yml").write_text(rules.replace("    rules:", "    interval: 2s\n    rules:"))
    with block(len(ports)) as pages, ExitStack() as stack:
        addresses = [f"127.0.0.1:{page}" for page in pages]
        (files / "targets/cache.json").write_text(json.dumps([{"targets": addresses, "labels": {"cluster": "cache"}}]))
        for port, address in zip(ports, addresses, strict=True):
            words = [
                EXPORTER,
                "-config-command=INFO",
                f"-redis.addr=127.0.0.1:{port}",
                f"-web.listen-address={address}",
            ]
            exporter = stack.enter_context(subprocess.Popen(words, env=os.environ | {"REDIS_PASSWORD": CANARY}))
            stack.callback(exporter.kill)
        source = stack.enter_context(prometheus(directory / "prometheus", files))
        source.scrape_after("", source.scrape_after("", 0) + 15)  # some rules need to know how it was before
        yield lambda: {row["metric"]["alertname"] for row in source.ask("query", {"query": "ALERTS"})["result"]}


@long
def test_a_real_prometheus_sees_the_causes(single, tmp_path):
    restart_on_slow_host(single.server)
    single.client.execute_command("DEBUG", "POPULATE", 300_000, "k", 600)
    with alerts_of(tmp_path, single.port) as alerts:
        assert alerts() <= {"RedisStalls"}  # that of POPULATE
        single.client.config_set("maxmemory", 48 * MIB, "maxmemory-policy", "allkeys-random")
        wait_for(lambda: alerts() >= {"RedisMassEviction", "RedisMemoryOverhead"}, limit=200)
        with connection_storm(single.port):
            wait_for(lambda: "RedisConnectionStorm" in alerts(), limit=300)

        single.client.set("k", "v" * 1000)
        single.limit("noeviction")
        shutil.rmtree(single.server.directory / "appendonlydir")
        (single.server.directory / "appendonlydir").touch()
        with pytest.raises(redis.ResponseError):
            single.client.bgrewriteaof()

        def alerts_after_stalls():
            single.refuses_writes()
            for _ in range(20):  # RedisBusy needs over half of the time, and wait_for rests between its checks
                single.client.execute_command("DEBUG", "SLEEP", 0.6)
                time.sleep(0.1)  # leaves the exporter time for its commands
            return alerts()

        wanted = {"RedisRefusesWrites", "RedisMemoryHeld", "RedisRewriteFails", "RedisStalls", "RedisBusy"}
        with deaf_client(single.port, "GET k\r\n" * 90_000):
            wait_for(lambda: alerts_after_stalls() >= wanted, limit=400)
        assert "RedisClockStepped" not in alerts()
        (single.server.directory / "old-clock").touch()
        wait_for(lambda: "RedisClockStepped" in alerts(), limit=200)


@long
@one_engine
def test_one_client_among_10_000_is_named(single):
    single.client.config_set("maxclients", 12_000, "maxmemory", 1000 * MIB)
    single.client.set("k", "v" * 10_000)
    with idle_clients(single.port, 10_000):
        wait_for(lambda: single.client.info()["connected_clients"] > 10_000)
        assert "[memory-held]" not in succeeds(STATUS, single.local)
        assert "cmdstat_client|list" not in single.client.info("commandstats")
        with deaf_client(single.port, "GET k\r\n" * 30_000) as address:
            wait_for(lambda: single.client.info()["mem_clients_normal"] > 280 * MIB)
            assert address in lines_with("memory-held", succeeds(STATUS, single.local))
        assert single.client.info("commandstats")["cmdstat_client|list"]["calls"] == 1


@long
@one_engine
def test_a_hash_of_40_mb_is_read_whole(single):
    for part in range(100):
        fields = "for n = 1, 1e4 do redis.call('HSET', 'private', ARGV[1] .. ':' .. n, ARGV[2]) end"
        single.client.eval(fields, 0, part, "v" * 32)
    single.client.slowlog_reset()
    with deaf_client(single.port, "HGETALL private\r\n" * 2) as address:
        wait_for(lambda: "cmdstat_hgetall" in single.client.info("commandstats"))
    printed = succeeds(STATUS, single.local)
    assert re.search(rf"HGETALL has blocked here:{single.port} .* {address}", printed)
    assert "use HSCAN" in printed
    assert "private" not in printed


@long
def test_rare_failures_are_counted(single):
    single.limit("noeviction")
    with at(single.port) as client, pytest.raises(redis.OutOfMemoryError):
        client.set("large", "x" * 20 * MIB)
    single.client.config_set("maxmemory-clients", "25%")
    with at(single.port) as client, pytest.raises(redis.ConnectionError):
        client.set("large", "x" * 20 * MIB)
    printed = lines_with("memory-exceeded", succeeds(STATUS, single.local))
    assert "has refused 1 write with OOM" in printed
    assert "has disconnected 1 client" in printed


@long
def test_clients_that_cached_keys_are_gone(single):
    """As in redis/redis#13867."""
    before = single.client.info()["used_memory"]
    for _ in range(200):
        with at(single.port, protocol=2) as client:
            client.client_tracking_on()
            client.exists(*range(4000))
    held = (single.client.info()["used_memory"] - before) / MIB
    single.limit("noeviction")
    printed = lines_with("memory-full", prints(STATUS, single.local))
    assert held / 2 < float(re.search(r"CLIENT TRACKING holds roughly ([\d.]+) MiB", printed)[1]) < held * 1.5
    single.client.config_set(*advised("memory-full", printed, "tracking-table").split(": "))
    single.client.client_tracking_on()
    wait_for(lambda: not single.refuses_writes())


@long
def test_lua_holds_memory_beyond_the_limit(single):
    """As in redis/redis#1621."""
    for number in range(2000):
        single.client.script_load(f"local a = {{{'function() end,' * 400}}} return {number}")
    printed = lines_with("memory-overhead", succeeds(STATUS, single.local))
    assert "Lua holds" in printed
    succeeds(advised("memory-overhead", printed, CLI), single.local)
    wait_for(lambda: single.client.info()["used_memory_vm_eval"] < MIB)


@long
def test_each_message_is_compared_with_many_patterns(single):
    """As in redis/redis#332."""
    subscriptions = "".join(f"PSUBSCRIBE *:{number}\r\n" for number in range(20_000))
    with deaf_client(single.port, subscriptions):
        # Redis 7.0 compares each new pattern with all earlier ones, and hardly answers meanwhile.
        wait_for(lambda: single.client.pubsub_numpat() == 20_000, limit=200)
        with benchmark(single.port, "-P", "5", "PUBLISH", "news:today", "x"):
            wait_for(lambda: "with 20,000 patterns" in succeeds(STATUS, single.local), limit=200)


@long
def test_clients_without_a_pool(single):
    """As in redis/redis#12178."""
    with connection_storm(single.port):
        wait_for(lambda: "keep their connections in a pool" in succeeds(STATUS, single.local), limit=200)


@pytest.fixture
def site(tmp_path):
    """A cluster whose disks and clocks a test can change."""
    with lab(tmp_path, 6, password=PASSWORD) as made:
        restart_on_slow_host(*made.servers)
        yield Site(made, tmp_path, "slow")


def first_shard(site, node_timeout):
    """The primary of the key `b` as a process, a client of it, and one of its replica."""
    for port in site.made.ports:
        at(port, password=PASSWORD).config_set("cluster-node-timeout", node_timeout)
    with site.clients() as clients:
        port = clients.get_node_from_key("b").port
    primary = at(port, password=PASSWORD, socket_timeout=120)
    primary.set("b", 1)
    wait_for(lambda: primary.wait(1, 1000))
    replica = at(primary.info()["slave0"]["port"], password=PASSWORD)
    return site.made.servers[site.made.ports.index(port)], primary, replica


@long
def test_messages_wait_for_a_frozen_node(site):
    """As in redis/redis#9688."""
    server, primary, _ = first_shard(site, 600_000)
    other = next(one for one in site.made.servers if one is not server and one.port in site.made.primary_ports())
    primary.config_set("maxmemory", 32 * MIB)
    other.process.send_signal(signal.SIGSTOP)
    for _ in range(500):
        primary.publish("news", "x" * 100_000)
    printed = lines_with("memory-full", run("status", str(site.directory)).output)
    other.process.send_signal(signal.SIGCONT)
    assert "messages for other nodes hold" in printed
    assert "CLUSTER LINKS" in advised("memory-full", printed, CLI)
    wait_for(lambda: primary.info()["used_memory"] < 32 * MIB, limit=200)


@long
def test_the_disk_is_named_after_it_has_caused_a_failover(site):
    server, primary, replica = first_shard(site, 3000)
    primary.config_set("appendonly", "yes", "appendfsync", "always", "latency-monitor-threshold", 100)
    wait_for(lambda: primary.info()["aof_last_rewrite_time_sec"] >= 0)
    (mark := server.directory / "stuck-disk").touch()
    primary.connection_pool.get_connection().send_command("INCR", "b")
    wait_for(lambda: replica.role()[0] == "master", limit=200)
    mark.unlink()
    wait_for(lambda: primary.info().get("master_link_status") == "up", limit=200)
    assert f"the disk of here:{server.port} has been slow" in run("status", str(site.directory)).output


@long
def test_the_clock_is_named_while_it_holds_up_a_failover(site):
    server, _, replica = first_shard(site, 3000)
    marks = [one.directory / "old-clock" for one in site.made.servers]
    for mark in marks:
        mark.touch()
    wait_for(lambda: replica.info()["uptime_in_seconds"] < 0)
    server.kill()
    printed = run("status", str(site.directory)).output
    assert ": not ok;" in printed
    assert re.search(r"the clock of here is (59|60) min .* behind", printed)
    for mark in marks:
        mark.unlink()
    assert "then deploy" in lines_with("clock-skew", printed)
    wait_for(lambda: int(replica.cluster("info")["cluster_slots_fail"]) or replica.role()[0] == "master", limit=200)
    options = ("--allow", "discards-writes", "--reports", str(site.directory / "reports"))
    done = run("apply", str(site.directory), *options)  # a deploy without hosts
    assert replica.role()[0] == "master", done.output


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
@one_engine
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
@one_engine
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
    restart_on_slow_host(single.server)
    single.client.config_set("appendfsync", fsync)
    (mark := single.server.directory / "slow-disk").touch()
    wait_for(lambda: single.client.incr("n") and (fsync == "always" or single.client.info()["aof_delayed_fsync"]))
    mark.unlink()
    single.client.config_set("appendfsync", "everysec")
    assert sign in lines_with("disk-stalled", succeeds(STATUS, single.local))


@long
def test_a_hot_key_and_a_full_shard_in_a_cluster(tmp_path):
    with claimed(tmp_path) as local:
        local.write(local.spec("settings: {maxmemory: 64mb, maxmemory-policy: volatile-lru}"))
        succeeds(DEPLOY, local)
        cluster = redis.RedisCluster("127.0.0.1", local.ports[0], password=CANARY)
        port = cluster.get_node_from_key("hot").port
        primaries = [node.port for node in cluster.get_primaries()]
        with alerts_of(tmp_path, *primaries) as alerts, benchmark(port, "-P", "50", "GET", "hot"):
            wait_for(lambda: "RedisHotShard" in alerts(), limit=300)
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
def test_a_sentinel_near_its_limit(watched, tmp_path):
    port = watched.ports[0] + 20_000
    sentinel = at(port)
    crowd = int(sentinel.info("clients")["maxclients"] * 0.97)
    with alerts_of(tmp_path, port) as alerts, idle_clients(port, crowd):
        wait_for(lambda: "RedisClientsNearLimit" in alerts(), limit=200)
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
