"""Fake and real clusters act alike when their TLS, users and persistence change, and when writes are paused."""

from __future__ import annotations

import pytest
from tests.kit.fake_cluster.settings import settings_in
from tests.kit.loopback.bench import FakeBench
from tests.kit.ports import block
from tests.kit.projects.certificates import Authority

pytestmark = pytest.mark.timeout(600)
LIMIT = 120
REAL = [pytest.mark.engine, pytest.mark.long]
PRIMARY, REPLICA = BOTH = (0, 1)


@pytest.fixture(params=[("valkey", "9.1"), ("redis", "7.0")], ids="-".join)
def release(request):
    return request.param


@pytest.fixture(params=["fake", pytest.param("real", marks=REAL)])
def shard(request, workshop, release):
    kind = request.param
    bench = workshop.make(kind, release, 2, {"cluster-node-timeout": "15000"})
    for server in bench.cluster.servers if kind == "fake" else ():
        usual = settings_in(f"port {server.endpoint.port}", server.product, server.version)
        server.settings = {**usual, **server.settings}
    bench.ok(PRIMARY, "CLUSTER ADDSLOTSRANGE 0 16383")
    bench.acquaint(*BOTH)
    bench.ok(REPLICA, f"CLUSTER REPLICATE {bench.ids[PRIMARY]}")
    bench.until(lambda: bench.whole(*BOTH), "the shard is whole", LIMIT)
    return bench


@pytest.fixture
def tls_ports(shard, tmp_path):
    """Both servers listen for TLS, too, with certificates of ``old.crt``. Their links are still plain."""
    Authority(tmp_path, "new")
    cert, key = Authority(tmp_path, "old").leaf("server", "127.0.0.1")
    if isinstance(shard, FakeBench):
        for seat in shard.seats:
            shard.cluster.files |= {(seat.host, str(path)): path.read_text() for path in tmp_path.glob("*.crt")}
    files = f"tls-ca-cert-file {tmp_path}/old.crt tls-cert-file {cert} tls-key-file {key}"
    with block(2) as ports:
        for i, at in enumerate(shard.endpoints):
            announced = f"cluster-announce-bus-port {at.bus_port} cluster-announce-tls-port {at.port}"
            shard.ok(i, f"CONFIG SET {files} {announced} tls-port {ports[i]}")
        yield ports
        for i in BOTH:
            shard.kill(i)


def encrypt(shard, i):
    shard.ok(i, "CONFIG SET tls-cluster yes tls-replication yes cluster-announce-tls-port 0")


def gets_pong(shard, seconds):
    def last_reply():
        lines = shard.text(PRIMARY, "CLUSTER NODES").splitlines()
        return next(line.split()[5] for line in lines if line.startswith(shard.ids[REPLICA]))

    before, deadline = last_reply(), shard.clock.now() + seconds
    while last_reply() == before and shard.clock.now() < deadline:
        shard.clock.sleep(0.2)
    return last_reply() != before


def close_links(shard):
    shard.ok(PRIMARY, "CONFIG SET cluster-link-sendbuf-limit 1")
    shard.clock.sleep(3)
    shard.ok(PRIMARY, "CONFIG SET cluster-link-sendbuf-limit 0")


def await_tls(shard, port):
    def is_linked():
        return shard.info(REPLICA).items() >= {("master_port", str(port)), ("master_link_status", "up")}

    shard.until(is_linked, "the replica uses the port for TLS", LIMIT)


def test_new_links_of_the_bus_need_tls_on_both_ends_and_move_the_replica(shard, tls_ports):
    encrypt(shard, REPLICA)
    close_links(shard)
    shard.until(lambda: not gets_pong(shard, 4), "the bus is cut", LIMIT)
    encrypt(shard, PRIMARY)
    assert gets_pong(shard, LIMIT)
    await_tls(shard, tls_ports[PRIMARY])
    assert shard.peer(REPLICA, PRIMARY).port == shard.endpoints[PRIMARY].port


def test_another_ca_ends_no_link_but_prevents_new_ones(shard, tls_ports, tmp_path):
    for i in BOTH:
        encrypt(shard, i)
    close_links(shard)
    await_tls(shard, tls_ports[PRIMARY])
    assert gets_pong(shard, LIMIT)
    assert "Unable to update TLS" in shard.error(REPLICA, f"CONFIG SET tls-ca-cert-file {tmp_path}/missing.crt")
    shard.ok(REPLICA, f"CONFIG SET tls-ca-cert-file {tmp_path}/new.crt")
    assert gets_pong(shard, LIMIT)
    close_links(shard)
    if shard.valkey:
        assert not gets_pong(shard, 4)
    else:  # in Redis 7.0, that limit closes no idle link
        assert gets_pong(shard, LIMIT)
    assert shard.info(REPLICA)["master_link_status"] == "up"
    shard.ok(REPLICA, f"CONFIG SET tls-ca-cert-file {tmp_path}/old.crt")
    assert gets_pong(shard, LIMIT)


def test_a_replica_links_only_as_a_user_that_may_copy(shard):
    shard.ok(REPLICA, "CONFIG SET masteruser copier masterauth pw")
    shard.kill(PRIMARY)
    shard.start(PRIMARY)
    shard.until(lambda: shard.ask(PRIMARY, "ACL SETUSER copier on >pw +ping +replconf") == b"OK", "it answers", LIMIT)
    shard.until(lambda: shard.info(REPLICA)["master_link_status"] == "down", "the old link has ended", LIMIT)
    shard.stays(lambda: shard.info(REPLICA)["master_link_status"] == "down", "the replica is refused", 3)
    shard.ok(PRIMARY, "ACL SETUSER copier +psync")
    shard.until(lambda: shard.whole(*BOTH), "the replica is linked", LIMIT)


def test_a_pause_holds_back_only_writes(shard):
    shard.ok(PRIMARY, "CLIENT PAUSE 600000 WRITE")
    assert shard.pipeline(PRIMARY, "SET key 1", timeout=1).reason == "timed-out"
    assert shard.ask(PRIMARY, "GET key") is None
    shard.ok(PRIMARY, "CLIENT UNPAUSE", "SET key 2")


def test_a_snapshot_and_a_first_append_only_file_show_in_info(shard):
    def shows(**fields):
        shard.until(lambda: shard.info(PRIMARY, "persistence").items() >= fields.items(), str(fields), LIMIT)

    shard.ok(PRIMARY, "SET key 1")
    shows(rdb_changes_since_last_save="1", rdb_bgsave_in_progress="0")
    assert shard.text(PRIMARY, "BGSAVE") == "Background saving started"
    shows(rdb_changes_since_last_save="0", rdb_bgsave_in_progress="0")
    shard.ok(PRIMARY, "CONFIG SET appendonly yes")
    shows(aof_enabled="1", aof_rewrites="1", aof_rewrite_in_progress="0")
