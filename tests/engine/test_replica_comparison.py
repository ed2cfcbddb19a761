"""``verify --deep`` on real servers: it finds each kind of difference, and none that is not there."""

import json
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager

import pytest
import redis
from tests.kit.environments import CANARY, client
from tests.kit.hints import advised
from tests.kit.local_cluster import claimed
from tests.kit.ports import block
from tests.kit.releases import each_release, release_or_skip
from tests.kit.servers import LocalAddresses, Servers
from tests.kit.waiting import wait_for

from shardwright.adapters.clock import RealClock
from shardwright.adapters.resp import RespTransport
from shardwright.model.progress import no_progress
from shardwright.model.shard_state import ShardState
from shardwright.model.slots import ALL_SLOTS
from shardwright.modes.replication.control import compare_keys
from shardwright.modes.replication.control.compare_replicas import compare_replicas

pytestmark = pytest.mark.engine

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
        offset = self.primary.info("replication")["master_repl_offset"]
        wait_for(lambda: self.replica.info("replication")["slave_repl_offset"] >= offset, "the replica has all")

    def compare(self):
        primary, replica = (server.seat for server in self.servers)
        with closing(RespTransport(LocalAddresses(), None)) as transport:
            shard = ShardState("shard-1", ALL_SLOTS, 1, primary, (replica,))
            (finding,) = compare_replicas([shard], transport, RealClock(), no_progress)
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


@each_release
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
            assert pair.compare().message.endswith(f"in 1 key: '{key}' in database 3 {how}"), damage
            pair.refill()


def test_ttls_of_fields_are_compared_and_keys_are_not_touched(tmp_path):
    with pair_of(tmp_path, None, None) as pair:
        wait_for(lambda: pair.primary.object("idletime", "plain") >= 2, "the key is idle")
        for size in ("small", "large"):
            pair.replica.hexpire(f"{size}:hash", 1000, "1")
        assert "in 2 keys" in pair.compare().message
        assert pair.primary.object("idletime", "plain") >= 2


def test_a_newer_replica_is_equal_although_it_stores_and_prints_values_differently(tmp_path):
    with pair_of(tmp_path, release_or_skip("redis", "7.0"), None) as pair:
        assert pair.primary.dump("hashed:hash") != pair.replica.dump("hashed:hash")
        assert pair.compare().code == "replica-equal"


@each_release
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
            findings = [pair.compare() for _ in range(10)]
            pair.replica.set("plain", "other")
            damaged = pair.compare()
        finally:
            stop.set()
        writer.result()
    assert {finding.code for finding in findings} == {"replica-equal"}, findings
    assert "in 1 key: 'plain'" in damaged.message


def test_a_replica_that_has_left_is_not_called_equal(tmp_path):
    with pair_of(tmp_path, None, None) as pair:
        pair.replica.replicaof("NO", "ONE")
        assert pair.compare().code == "replica-uncompared"


def verify_deep(local):
    """The exit code, and the code of each compared replica by its port."""
    done = local.shardwright("verify", ".", "--deep", "--json")
    rows = [row for row in json.loads(done.out)["findings"] if row["code"].startswith("replica-")]
    return done.code, {int(row["subject"].rpartition(":")[2]): row["code"] for row in rows}


def compare_after_a_slot_has_moved(local, primaries):
    source, target = primaries[:2]
    slot = next(int(node["slots"][0][0]) for node in source.cluster("nodes").values() if "myself" in node["flags"])
    source.execute_command("CLUSTER", "SETSLOT", slot, "MIGRATING", target.execute_command("CLUSTER", "MYID"))
    advice = advised("replica-uncompared", local.shardwright("verify", ".", "--deep").out, "shardwright")
    source.execute_command("CLUSTER", "SETSLOT", slot, "STABLE")
    assert local.shardwright(*advice.split()[1:]).code == 0


@pytest.mark.parametrize(
    ("mode", "repair"),
    [
        ("cluster", ""),
        pytest.param("cluster", "CLUSTER RESET HARD", marks=pytest.mark.long),
        pytest.param("sentinel", "REPLICAOF NO ONE", marks=pytest.mark.long),
    ],
)
def test_the_command_finds_a_replica_without_keys_and_its_advice_repairs_it(tmp_path, mode, repair):
    with claimed(tmp_path) as local:
        if mode == "sentinel":
            spec = local.spec("mode: sentinel\n").replace("shards: 3\nreplicas: 1\n", "")
            local.write(spec.replace("bus_offset: 10\n", "").replace(str(local.ports), str(local.ports[:3])))
            local.ports = local.ports[:3]
        assert local.shardwright("deploy", ".").code == 0
        connect = redis.RedisCluster if mode == "cluster" else redis.Redis
        with connect("127.0.0.1", local.ports[0], password=CANARY) as application:
            for n in range(60):
                application.hset(f"user:{n}", "name", n)
        servers = {port: client("127.0.0.1", port) for port in local.ports}
        replicas = [port for port, server in servers.items() if server.info("replication")["role"] == "slave"]
        equal = dict.fromkeys(replicas, "replica-equal")
        assert verify_deep(local) == (0, equal)

        if not repair:
            compare_after_a_slot_has_moved(local, [servers[port] for port in servers if port not in replicas])

        damaged = servers[replicas[0]]
        keys = damaged.dbsize()
        damaged.config_set("replica-read-only", "no")
        damaged.flushall()
        damaged.config_set("replica-read-only", "yes")
        assert verify_deep(local) == (1, equal | {replicas[0]: "replica-differs"})

        if repair:
            assert repair in " ".join(local.shardwright("explain", "replica-differs").out.split())
            damaged.execute_command(*repair.split())
            done = local.shardwright("deploy", ".")
            assert done.code == 0, done
            assert damaged.dbsize() == keys > 0
            assert verify_deep(local) == (0, equal)
