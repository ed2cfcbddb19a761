"""Replicas are compared on real servers: each kind of difference is found, and none that is not there."""

import json
import re
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager

import pytest
import redis
from redis.crc import key_slot
from tests.kit.conditions.huge_keys import KINDS, MB, add_elements, growing_at_most
from tests.kit.engines.releases import NAMES, both_engines, each_release, newest_valkey, release_or_skip, releases
from tests.kit.hints.advice import advised
from tests.kit.loopback.clusters import client as made_client
from tests.kit.loopback.clusters import lab, port_of
from tests.kit.loopback.servers import LocalAddresses, Servers, bundled_binary
from tests.kit.ports import block
from tests.kit.projects.environments import CANARY, client
from tests.kit.projects.local_cluster import claimed
from tests.kit.waiting import wait_for

from shardwright.adapters.clock import RealClock
from shardwright.adapters.resp import RespTransport
from shardwright.members.replication.control import compare_keys, compare_replicas
from shardwright.members.replication.failed_commands import REPLICATED
from shardwright.members.run_context import RunContext

pytestmark = [pytest.mark.engine, pytest.mark.independent]

SETTINGS = {"cluster-enabled": "no", "repl-diskless-sync-delay": "0", "replica-read-only": "no"}
SIZES = {"small": 5, "hashed": 200, "large": 900}
"""Elements of each collection. The second size has no compact encoding, so its order differs between servers."""
DAMAGES = [
    ("DEL plain", "is missing"),
    ("SET extra 1", "is only on the replica"),
    ("SET plain other", "has another value"),
    ("PEXPIREAT expiring 4102444800001", "has another TTL"),
    ("SUNIONSTORE plain small:set", "is a set, not a string"),
    ("SETRANGE large:string 700000 y", "has another value"),
    ("XGROUP SETID small:stream readers 0", "has another value"),
    *(
        (damage.format(size, last - 1), "has another value")
        for size, last in SIZES.items()
        for damage in ("HSET {}:hash {} x", "LSET {}:list {} x", "ZINCRBY {}:zset 0.01 {}")
    ),
    *((f"SREM {size}:set m1; SADD {size}:set x", "has another value") for size in SIZES),
    *(
        (f"XDEL {size}:stream {n}-1; XADD {size}:stream {n}-2 n {n - 1}", "has another value")
        for size, n in SIZES.items()
    ),
]


def fill(server):
    with server.pipeline(transaction=False) as writes:
        writes.mset({"plain": "value", b"\xff\x00\n binary": b"\x00\xfe", "large:string": "x" * 800_000, "empty": ""})
        writes.mset({f"many:{n}": n for n in range(700)})
        writes.set("expiring", 1, pxat=4102444800000)
        writes.pfadd("visitors", *range(50))
        for size, last in SIZES.items():
            writes.hset(f"{size}:hash", mapping=dict.fromkeys(range(last), "v" * 70))
            writes.rpush(f"{size}:list", *range(last))
            writes.sadd(f"{size}:set", *(f"m{n}" for n in range(last)))
            writes.zadd(f"{size}:zset", {n: n + 0.1 for n in range(last)} | {"top": "+inf"})
            for n in range(last):
                writes.xadd(f"{size}:stream", {"n": n}, id=f"{n + 1}-1")
        writes.xgroup_create("small:stream", "readers", 0)
        writes.xreadgroup("readers", "one", {"small:stream": ">"}, count=2)
        writes.execute()


class Pair:
    """A primary and a replica that accepts writes. The keys are in database 3."""

    def __init__(self, *servers):
        self.servers = servers
        self.primary, self.replica = (redis.Redis(port=server.port, db=3, protocol=2) for server in servers)
        self.replica.replicaof("127.0.0.1", servers[0].port)
        wait_for(lambda: self.replica.info("replication")["master_link_status"] == "up", "the link is up")
        self.refill()

    def refill(self):
        self.primary.flushall()
        fill(self.primary)
        self.catch_up()

    def catch_up(self):
        offset = self.primary.info("replication")["master_repl_offset"]
        wait_for(lambda: self.replica.info("replication")["slave_repl_offset"] >= offset, "the replica has all")

    def compare(self, deep=True):
        primary, replica = (server.seat for server in self.servers)
        with closing(RespTransport(LocalAddresses(), None)) as transport:
            context = RunContext(transport, RealClock())
            (finding,) = compare_replicas.replica_findings("pair", {replica: primary}, context, deep=deep)
            assert b" db=0 " in transport.ask({primary: [("CLIENT", "INFO")]}, timeout=30)[primary][0]
        return finding


@contextmanager
def pair_of(directory, primary, replica):
    with (
        block(10) as ports,
        Servers(directory, ports[:1], binary=primary, settings=SETTINGS) as first,
        Servers(directory, ports[1:2], binary=replica, settings=SETTINGS) as second,
    ):
        yield Pair(first[0], second[0])


@pytest.fixture(autouse=True)
def short_second_look(monkeypatch):
    monkeypatch.setattr(compare_keys, "SECOND_LOOK", 0.0)
    monkeypatch.setattr(compare_replicas, "SECOND_LOOK", 0.0)


@releases(NAMES[0], long=NAMES[1:])  # each has its own encodings
def test_each_kind_of_difference_is_named(tmp_path, binary):
    with pair_of(tmp_path, binary, binary) as pair:
        pair.replica.pfcount("visitors")
        finding = pair.compare()
        assert finding.code == "replica-equal"
        assert f"{pair.primary.dbsize()} keys read" in finding.message
        for damage, how in DAMAGES:
            for command in damage.split("; "):
                pair.replica.execute_command(*command.split())
            key = next(word for word in damage.split() if word.islower())
            assert pair.compare().message.endswith(f" '{key}' in database 3 {how}"), damage
            pair.refill()


def test_the_pattern_of_replicated_commands_fits_the_engine(tmp_path):
    with block(10) as ports, Servers(tmp_path, ports[:1], binary=bundled_binary(), settings=SETTINGS):
        server = redis.Redis(port=ports[0], protocol=2, decode_responses=True)
        names, writes = set(server.command_list()), set(server.acl_cat("write"))
    matching = {name for name in names if re.fullmatch(REPLICATED, name)}
    assert writes - matching == {"cluster|flushslot", "migrate", "pfdebug", "xreadgroup"}
    assert matching - writes == {"reset", "select", "xgroup", "xgroup|help"}


def compare_huge(pair, kind, sizes):
    """The findings of a sample and of a deep comparison, for one key with elements of these sizes."""
    pair.primary.flushall()
    add_elements(pair.primary, "huge", kind, sizes)
    pair.catch_up()
    with growing_at_most(64 * MB, pair.primary, pair.replica):
        return pair.compare(deep=False), pair.compare()


def test_huge_elements_are_compared_in_pieces_or_reported_as_not_compared(tmp_path):
    with pair_of(tmp_path, None, None) as pair:
        sample, deep = compare_huge(pair, "list", [500_000] * 200)
        assert sample.message.endswith("the values of 1 large key were not compared")
        assert (deep.code, deep.severity) == ("replica-uncompared", "warning")
        pair.replica.rpop("huge")
        assert pair.compare().code == "replica-differs"

        assert compare_huge(pair, "list", [500_000] * 10)[1].code == "replica-equal"
        pair.replica.lset("huge", 9, "9".ljust(500_000, "y"))
        assert pair.compare().code == "replica-differs"


@pytest.mark.long
@both_engines
def test_no_shape_of_a_key_makes_a_comparison_take_much_memory(tmp_path, binary):
    with pair_of(tmp_path, binary, binary) as pair:
        for kind in KINDS:
            assert compare_huge(pair, kind, [9] * 300 + [40 * MB] + [9] * 300)[1].code == "replica-uncompared", kind
            most = 1_500_000 if kind == "stream" else 14 * MB
            assert compare_huge(pair, kind, [most])[1].code == "replica-equal", kind
            assert compare_huge(pair, kind, [most // 240] * 200)[1].code == "replica-equal", kind
        for server in (pair.primary, pair.replica):
            server.config_set("list-compress-depth", 1)
        assert compare_huge(pair, "list", [9, 9000, 60 * MB, 9000, 9])[1].code == "replica-uncompared"


@pytest.mark.long
@both_engines
def test_huge_names_and_wide_stream_entries_take_little_memory(tmp_path, binary):
    with pair_of(tmp_path, binary, binary) as pair:
        pair.primary.flushall()
        for number in range(100):
            pair.primary.mset({f"{number:<500000}": 1, f"{number:<60000}": 1})
        for key, fields in (("wide", 400_000), ("wider", 1_500_000)):
            # A client library would take seconds to encode it.
            head = b"*%d\r\n$4\r\nXADD\r\n$%d\r\n%b\r\n$1\r\n*\r\n" % (3 + 2 * fields, len(key), key.encode())
            connection = redis.Connection(port=pair.servers[0].port, db=3, protocol=2, socket_timeout=120)
            connection.send_packed_command([head, b"$1\r\n1\r\n" * 2 * fields])
            connection.read_response()
            connection.disconnect()
        pair.catch_up()
        with growing_at_most(64 * MB, pair.primary, pair.replica):
            sample, deep = pair.compare(deep=False), pair.compare()
        assert (sample.code, deep.code, deep.severity) == ("replicas-match", "replica-uncompared", "warning")
        assert "102 keys read; 1 key may hold over" in deep.message
        assert "not compared: 100 keys with a name of over 64" in deep.message
        pair.replica.set(f"{7:<60000}", 2)
        assert pair.compare().code == "replica-differs"


def test_a_key_that_is_large_on_only_one_server_is_still_compared(tmp_path):
    with pair_of(tmp_path, None, None) as pair:
        pair.replica.config_set("list-compress-depth", 1)
        findings = compare_huge(pair, "list", [2_000] * 200)
        assert pair.primary.memory_usage("huge", 0) > 10 * pair.replica.memory_usage("huge", 0)
        assert [finding.code for finding in findings] == ["replicas-match", "replica-equal"]
        pair.replica.lset("huge", 100, "other")
        assert pair.compare().code == "replica-differs"


def test_a_missing_key_does_not_hide_an_extra_one(tmp_path):
    with pair_of(tmp_path, None, None) as pair:
        pair.replica.rename("plain", "moved")
        assert pair.compare().message.endswith(
            "'plain' in database 3 is missing; 'moved' in database 3 is only on the replica"
        )


def test_ttls_of_fields_are_compared_and_keys_are_not_touched(tmp_path):
    with pair_of(tmp_path, None, None) as pair:
        wait_for(lambda: pair.primary.object("idletime", "plain") >= 2, "the key is idle")
        for size in ("small", "large"):
            pair.replica.hexpire(f"{size}:hash", 1000, "1")
        assert pair.compare().message.count(":hash' in database 3 has another value") == 2
        assert pair.primary.object("idletime", "plain") >= 2


def test_a_newer_replica_is_equal_although_it_stores_and_prints_values_differently(tmp_path):
    with pair_of(tmp_path, release_or_skip("redis", "7.0"), None) as pair:
        assert pair.primary.dump("hashed:hash") != pair.replica.dump("hashed:hash")
        assert pair.compare().code == "replica-equal"


@newest_valkey
def test_writes_expiry_and_eviction_are_no_differences(tmp_path, binary):
    with pair_of(tmp_path, binary, binary) as pair, ThreadPoolExecutor(1) as pool:
        pair.primary.config_set("maxmemory-policy", "volatile-random")
        pair.primary.config_set("maxmemory", pair.primary.info("memory")["used_memory"] + 1_000_000)
        stop = threading.Event()

        def write():
            while not stop.is_set():
                for n in range(0, 900, 50):
                    with pair.primary.pipeline(transaction=False) as writes:
                        writes.set("lock", 1) if n % 100 else writes.delete("lock")
                        writes.incr(f"many:{n % 700}").set(f"brief:{n}", 1, px=5).hset("large:hash", n, time.time())
                        writes.rpoplpush("large:list", "large:list").xadd("large:stream", {"n": n}, maxlen=900)
                        writes.set(f"cached:{time.time()}", "x" * 20_000, ex=1000).execute(raise_on_error=False)

        writer = pool.submit(write)
        try:
            wait_for(lambda: pair.primary.info("stats")["evicted_keys"], "keys are evicted")
            findings = [pair.compare(deep) for deep in [True] * 6 + [False] * 60]
            pair.replica.set("plain", "other")
            damaged = pair.compare()
        finally:
            stop.set()
        writer.result()
    assert {finding.code for finding in findings} == {"replica-equal", "replicas-match"}, findings
    assert damaged.message.endswith(": 'plain' in database 3 has another value")


def test_a_replica_that_has_left_is_not_called_equal(tmp_path):
    with pair_of(tmp_path, None, None) as pair:
        pair.replica.replicaof("NO", "ONE")
        assert pair.compare().code == "replica-uncompared"


@each_release
def test_a_sample_finds_other_counts_other_values_and_failed_commands(tmp_path, binary):
    with pair_of(tmp_path, binary, binary) as pair:
        keys = pair.primary.dbsize()
        assert pair.compare(deep=False).code == "replicas-match"
        pair.replica.set("its own", 1)
        assert pair.compare(deep=False).code == "replicas-match"
        pair.replica.config_set("replica-read-only", "yes")
        assert f"it has {keys + 1} keys in database 3, not {keys}" in pair.compare(deep=False).message
        pair.replica.config_set("replica-read-only", "no")

        pair.refill()
        pair.replica.mset({f"many:{n}": "other" for n in range(700)})
        assert pair.compare(deep=False).message.endswith("in database 3 has another value; there may be more")

        pair.refill()
        pair.replica.set("many:1", "no number")
        pair.primary.incr("many:1")
        pair.primary.set("many:1", 1)
        wait_for(lambda: pair.replica.get("many:1") == b"1", "the replica has the same data again")
        assert pair.compare(deep=False).message.endswith(": it could not run 1 replicated command (see its log)")


def test_a_replica_that_lags_does_not_differ(tmp_path, monkeypatch):
    """As after a full copy, when the primary holds its writes back for up to a second."""
    with pair_of(tmp_path, None, None) as pair:
        pair.replica.client_pause(60_000, all=False)
        pair.primary.mset({f"new:{n}": n for n in range(3000)})
        assert 2 * pair.replica.dbsize() < pair.primary.dbsize()
        monkeypatch.setattr(compare_replicas.sampling, "TIMEOUT", 2.0)
        finding = pair.compare(deep=False)
        assert (finding.code, finding.severity) == ("replica-uncompared", "warning")
        pair.replica.client_unpause()
        monkeypatch.undo()
        assert pair.compare(deep=False).code == "replicas-match"


@each_release
def test_a_comparison_while_a_slot_is_open_leaves_the_servers_running(tmp_path, binary):
    """Some releases crash if a client with NO-TOUCH names a key of an open slot."""
    with lab(tmp_path, binary=binary) as made:
        assert made.deploy().healthy
        slot = key_slot(b"large")
        owner = next(port for port, slots in made.primary_ports().items() if slot in slots)
        shard = next(shard for shard in made.topology.shards if port_of(shard.primary) == owner)
        other = next(port for port in made.primary_ports() if port != owner)
        primary, replica = (redis.Redis(port=port_of(seat), protocol=2) for seat in shard.members)
        primary.hset("large", mapping=dict.fromkeys(range(900), "v"))
        primary.execute_command(
            "CLUSTER", "SETSLOT", slot, "MIGRATING", made_client(other).execute_command("CLUSTER MYID")
        )
        wait_for(replica.dbsize, "the replica has the key")
        links, context = {shard.members[1]: shard.primary}, made.context()
        (finding,) = compare_replicas.replica_findings("open", links, context, deep=True)
        assert finding.code == "replica-equal"
        comparison = compare_keys.KeyComparison(shard.primary, shard.members[1], context.transport, context.clock, 30)
        assert [*comparison.confirm([(0, b"large")])] == []
        assert context.transport.ask({shard.primary: [("HLEN", "large")]}, timeout=30)[shard.primary][0] == 900


@newest_valkey
def test_all_shards_are_compared_by_batches_and_one_key_in_each_is_found(tmp_path, binary):
    """Each hash has no compact encoding, so its order differs between servers."""
    fill_shard = """#!lua flags=allow-cross-slot-keys
        for n = 1, 6000 do
            redis.call('SET', ARGV[1] .. n, n)
            if n % 5 == 0 then redis.call('HSET', ARGV[1] .. 'h' .. n, 'a', n, 'b', n, 'c', ('v'):rep(70)) end
        end"""
    unreplicated = "redis.set_repl(redis.REPL_NONE) redis.call(ARGV[1], KEYS[1], unpack(ARGV, 2))"
    damages = [
        ("h4000", ("HSET", "b", "x"), "has another value"),
        ("new", ("SET", "x"), "is missing"),
        ("77", ("DEL",), "is only on the replica"),
    ]
    with lab(tmp_path, binary=binary) as made:
        assert made.deploy().healthy
        shards = []
        for shard in made.topology.shards:
            primary, replica = (made_client(port_of(seat)) for seat in shard.members)
            slots = made.primary_ports()[port_of(shard.primary)]
            tag = next(f"{{{n}}}" for n in range(99) if key_slot(b"%d" % n) in slots)
            primary.eval(fill_shard, 0, tag)
            wait_for(lambda replica=replica: replica.dbsize() == 7200, "the replica has all keys")
            shards.append((primary, tag))
        links = {shard.members[1]: shard.primary for shard in made.topology.shards}

        findings = compare_replicas.replica_findings("all", links, made.context(), deep=True)
        assert [finding.message.rpartition(": ")[2] for finding in findings] == ["7,200 keys read"] * 3
        for primary, _ in shards:  # only the sample and the closer look send these
            calls = primary.info("commandstats")
            assert calls["cmdstat_strlen"]["calls"] < 200
            assert calls["cmdstat_hkeys"]["calls"] < 500

        for (primary, tag), (key, words, _) in zip(shards, damages, strict=True):
            primary.eval(unreplicated, 1, tag + key, *words)
        findings = compare_replicas.replica_findings("all", links, made.context(), deep=True)
        for finding, (_, tag), (key, _, how) in zip(findings, shards, damages, strict=True):
            assert finding.message.endswith(f" '{tag}{key}' in database 0 {how}")


def verify(local, *options):
    """The exit code, and the code of each replica that the report names, by its port."""
    done = local.shardwright("verify", ".", *options, "--json")
    rows = [row for row in json.loads(done.out)["findings"] if row["code"] in ("replica-equal", "replica-differs")]
    return done.code, {int(row["subject"].rpartition(":")[2]): row["code"] for row in rows}


def compare_without_the_right_to_run_scripts(local, replica):
    replica.execute_command("ACL", "SETUSER", "default", "-eval_ro")
    advice = advised("replica-uncompared", local.shardwright("verify", ".", "--deep").out, "shardwright")
    replica.execute_command("ACL", "SETUSER", "default", "+@all")
    assert local.shardwright(*advice.split()[1:]).code == 0


def contents(server):
    """All hashes of a server, read without any code of the package."""
    keys = server.keys("user:*")
    reads = server.pipeline(transaction=False).execute_command("READONLY")
    for key in keys:
        reads.hgetall(key)
    return dict(zip(keys, reads.execute(raise_on_error=False)[1:], strict=True))


@pytest.mark.long
@pytest.mark.parametrize("mode", ["cluster", "sentinel"])
def test_a_replica_that_differs_is_not_proved_backed_up_or_promoted_and_a_deploy_copies_it_again(tmp_path, mode):
    with claimed(tmp_path) as local:
        spec = local.spec()
        if mode == "sentinel":
            spec = local.spec("mode: sentinel\n").replace("shards: 3\nreplicas: 1\n", "")
            spec = spec.replace("bus_offset: 10\n", "").replace(str(local.ports), str(local.ports[:3]))
            local.ports = local.ports[:3]
        local.write(spec)
        assert local.shardwright("deploy", ".").code == 0
        connect = redis.RedisCluster if mode == "cluster" else redis.Redis
        with connect("127.0.0.1", local.ports[0], password=CANARY) as application:
            writes = application.pipeline(transaction=False)
            for n in range(3600):
                writes.hset(f"user:{n}", "name", n)
            writes.execute()
        servers = {port: client("127.0.0.1", port) for port in local.ports}
        replicas = [port for port, server in servers.items() if server.info("replication")["role"] == "slave"]
        damaged = servers[replicas[0]]
        primary = servers[damaged.info("replication")["master_port"]]
        wanted = contents(primary)
        wait_for(lambda: contents(damaged) == wanted != {}, "the replica has all keys")
        if mode == "cluster":
            compare_without_the_right_to_run_scripts(local, damaged)

        damaged.config_set("replica-read-only", "no")
        damaged.flushall()
        damaged.config_set("replica-read-only", "yes")
        primary.rename(key := next(iter(wanted)), f"{{{key}}}") and primary.rename(f"{{{key}}}", key)
        wait_for(lambda: damaged.info("stats")["unexpected_error_replies"] == 2, "the replica has failed to rename")
        assert verify(local) == (1, {replicas[0]: "replica-differs"})

        if mode == "sentinel":
            (guard,) = local.base.rglob("shardwright-guard")
            port = str(damaged.info("replication")["master_port"])
            stop = subprocess.run([guard, "handover", port], capture_output=True, text=True, timeout=120, check=False)
            assert f":{replicas[0]} has other data than this server" in stop.stdout + stop.stderr
            assert primary.role()[0] == "master"

        backup = local.shardwright("backup", "create", ".", "--to", "backups")
        assert backup.code == 0, backup
        assert "3,600 keys" in backup.out
        assert f"from here:{replicas[0]}" not in backup.err
        assert mode == "cluster" or f"here:{replicas[0]} differs from its primary" in backup.out + backup.err

        refused = local.shardwright("deploy", ".")
        assert (refused.code, "recopies-replica: " in refused.err) == (4, True), refused
        assert local.shardwright("deploy", ".", "--dry").code == 4
        assert contents(damaged) == {}

        report = local.shardwright("verify", ".").out
        advice = advised("replica-differs", report, "shardwright")
        assert mode == "sentinel" or advised("replica-lacks-keys", report, "shardwright") == advice
        done = local.shardwright(*advice.split()[1:])
        assert done.code == 0, done
        assert contents(damaged) == contents(primary) == wanted
        assert verify(local, "--deep") == (0, dict.fromkeys(replicas, "replica-equal"))
        unchanged = local.shardwright("deploy", ".", "--deep")
        assert (unchanged.code, unchanged.err.count("compare replicas: done")) == (0, 1), unchanged
