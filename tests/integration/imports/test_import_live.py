"""`shardwright import --from redis://...` on real servers, while clients write. redis-py judges the result."""

from __future__ import annotations

import os
import random
import shlex
import signal
import socket
import time
from contextlib import ExitStack, closing, suppress

import pytest
import redis
from redis.crc import key_slot
from tests.kit.backups.commands import PASSWORD, run
from tests.kit.engines.releases import release_or_skip, releases
from tests.kit.hints.advice import advised
from tests.kit.imports.importing import LIBRARY, contents, fill, old_server, raw
from tests.kit.imports.live_imports import CUT_OVER, Writer, deployment, lasting, port_of, sentinel_of, url_of
from tests.kit.loopback.clusters import client, fail_over, lab
from tests.kit.loopback.configured import at, configured
from tests.kit.loopback.servers import Servers, bundled_binary
from tests.kit.ports import block
from tests.kit.projects.certificates import Authority
from tests.kit.waiting import wait_for

from shardwright.adapters.logged_in_socket import packed
from shardwright.imports.control.replication_link import ReplicationLink
from shardwright.imports.control.target import Target

pytestmark = [pytest.mark.engine, pytest.mark.independent]
long = pytest.mark.long
AT_ONCE = {"repl-diskless-sync-delay": "0"}
RIGHTS = "+info +cluster|nodes +psync +replconf +config|get +config|set +config|rewrite"
SCAN_RIGHTS = "+info +cluster|nodes +@read +@connection +eval_ro +time +function|list +module|list ~*"
SHARES = {"b": 10, "c": 12_000, "a": 6_000}
"""Keys by hash tag. Each tag is on another of three shards."""
FOLLOWS = "following: to cut over"


@pytest.fixture
def source(tmp_path):
    with old_server(tmp_path / "old", bundled_binary(), **AT_ONCE) as server:
        server.execute_command("MSET", *(word for n in range(100) for word in (f"key:{n}", n)))
        yield server


@pytest.fixture
def into(tmp_path):
    with deployment(tmp_path / "new") as made:
        yield made


def settings(server) -> dict:
    words = server.execute_command("CONFIG", "GET", "*")
    return dict(zip(words[::2], words[1::2], strict=True))


def takes_writes(server) -> bool:
    try:
        return server.execute_command("DEL", "no such key") == 0
    except redis.ResponseError as error:
        if "NOREPLICAS" not in str(error):
            raise
        return False


def arrives(into, key: str, value: bytes | None, database: int = 0) -> None:
    wait_for(lambda: into.primaries(database)[0].execute_command("GET", key) == value, f"{key} in the target")


def assert_moved(writer, sources, into, *, entries_read: bool = True) -> None:
    assert writer.was_fenced(), writer.refusal
    found, wanted = lasting(into.primaries()), lasting(sources)
    writer.assert_kept(found)
    for kind, _, value in () if entries_read else (*found.values(), *wanted.values()):
        if kind == b"stream":
            value[2][:] = [(*group[:2], *group[3:]) for group in value[2]]
    assert found == wanted
    assert not into.is_marked()


@pytest.mark.parametrize(("shards", "large"), [(3, 2 << 20), pytest.param(4, 50_000_000, marks=long)])
@pytest.mark.covers("`import` from servers")
def test_redis_8_moves_into_a_valkey_cluster_while_clients_write(tmp_path, shards, large) -> None:
    program = release_or_skip("redis", "8.8")
    with (
        old_server(tmp_path / "old", program, **AT_ONCE) as source,
        deployment(tmp_path / "new", shards, replicas=shards - 3) as into,
    ):
        source.execute_command("SET", "large", random.Random(1).randbytes(large))
        if shards > 3:
            fill(source, "filled:")
        before, url = settings(source), url_of(source)
        with Writer([source]) as writer:
            follower = into.imports(url, "--server", program)
            follower.says(FOLLOWS)
            source.execute_command("SETRANGE", "large", 1_000_000, "changed")
            source.execute_command("FUNCTION", "LOAD", "REPLACE", LIBRARY.replace("hello", "changed"))
            pipeline = source.pipeline(transaction=False).execute_command("INCR", "unconfirmed")
            assert pipeline.execute_command("WAIT", 1, 50).execute() == [1, 0]
            assert "[import-unfinished]" in into.run("verify", ".").ends(1)
            follower.says("following: lag ")
            writer.goes_on()
            printed = into.imports(url, *CUT_OVER).ends()
            follower.ends()
            assert_moved(writer, [source], into)
        print(printed)
        assert "use a cluster client" in printed
        assert f"a restart of 127.0.0.1:{port_of(source)} lifts the fence: there is no configuration file" in printed
        assert "others have written" not in printed
        assert "not compared, because the source may not replicate them: the delivery counts" in printed
        assert [server.execute_command("FCALL", "greet", 0) for server in into.primaries()] == [b"changed"] * shards
        into.run(*shlex.split(printed.partition("To undo that: shardwright ")[2].partition("\n")[0])).ends()
        assert settings(source) == before


@long
def test_three_shards_of_redis_8_move_into_four_of_valkey(tmp_path) -> None:
    program = release_or_skip("redis", "8.8")
    with lab(tmp_path / "old", 6, binary=program, settings=AT_ONCE) as old, deployment(tmp_path / "new", 4, 1) as into:
        old.deploy()
        nodes = [raw("127.0.0.1", port) for port in old.ports]
        sources = [node for node in nodes if node.execute_command("ROLE")[0] == b"master"]
        with redis.RedisCluster("127.0.0.1", old.ports[0]) as cluster:
            cluster.set("large", random.Random(1).randbytes(50_000_000))
            cluster.mset_nonatomic({f"key:{n}": n for n in range(20_000)})
        with Writer(sources, pause=0.001) as writer:
            writer.goes_on()
            print(into.imports(url_of(nodes[-1]), "--server", program, *CUT_OVER).ends())
            assert_moved(writer, sources, into)
        assert {settings(node)[b"min-replicas-to-write"] for node in nodes} == {b"1000000"}
        into.imports(url_of(nodes[0]), "--lift-fence").ends()
        assert {settings(node)[b"min-replicas-to-write"] for node in nodes} == {b"0"}


@long
def test_the_shards_of_a_source_are_compared_side_by_side_and_each_in_full(tmp_path, into) -> None:
    with lab(tmp_path / "old", 3, replicas=0, settings=AT_ONCE) as old:
        old.deploy()
        with redis.RedisCluster("127.0.0.1", old.ports[0]) as cluster:
            cluster.mset_nonatomic({f"{{{tag}}}{n}": n for tag, keys in SHARES.items() for n in range(keys)})
        url = url_of(raw("127.0.0.1", old.ports[0]))
        for tag in SHARES:
            follower = into.imports(url, "--allow", "overwrites-keys")
            follower.says(FOLLOWS)
            into.primaries()[0].execute_command("SET", f"{{{tag}}}5", "other")
            assert f"differs from the source: '{{{tag}}}5'" in into.imports(url, *CUT_OVER).ends(5)
            follower.ends(5)


@long
@releases("redis-7.0", "redis-8.0", "valkey-8.1", "valkey-9.1")
def test_each_release_moves_into_a_single_server(tmp_path, into, binary) -> None:
    with old_server(tmp_path / "old", binary, **AT_ONCE) as source, Writer([source]) as writer:
        program = ("--server", binary) if "redis-8" in str(binary) else ()
        writer.goes_on()
        into.imports(url_of(source), *program, *CUT_OVER).ends()
        is_7_0 = b"redis_version:7.0" in source.execute_command("INFO")  # it does not replicate that counter
        assert_moved(writer, [source], into, entries_read=not is_7_0)


@long
def test_redis_6_that_runs_scripts_needs_another_consent(tmp_path, into) -> None:
    with old_server(tmp_path / "old", release_or_skip("redis", "6.2")) as source:
        source.execute_command("EVAL", "redis.call('SET', 'a', 1)", 0)
        consent = advised("hazard-not-allowed", into.imports(url_of(source), *CUT_OVER).ends(4), "--allow")
        assert consent == "--allow discards-writes"
        assert takes_writes(source)
        into.imports(url_of(source), *CUT_OVER, *consent.split()).ends()
        assert into.primaries()[0].execute_command("GET", "a") == b"1"
        assert not takes_writes(source)
        into.imports(url_of(source), "--lift-fence").ends()
        assert takes_writes(source)


@long
def test_the_target_fails_over_during_the_import(tmp_path, source) -> None:
    with deployment(tmp_path / "new", 3, 1) as into, Writer([source]) as writer:
        follower = into.imports(url_of(source))
        follower.says(FOLLOWS)
        primaries = [*map(port_of, into.primaries())]
        fail_over(client(next(port for port in into.ports if port not in primaries), PASSWORD))
        follower.says(FOLLOWS, 2)
        writer.goes_on()
        into.imports(url_of(source), *CUT_OVER).ends()
        assert_moved(writer, [source], into)


@long
def test_a_large_key_and_many_small_ones_that_keep_changing_arrive(source, into) -> None:
    source.execute_command("SET", "large", random.Random(1).randbytes(20_000_000))
    keys = "for n = 1, 50 do redis.call('INCR', 'counter:' .. (ARGV[1] * 50 + n) % 40000) end"
    script = f"{keys} return redis.call('APPEND', 'large', ARGV[1])"
    command, rounds = into.imports(url_of(source), *CUT_OVER), 0
    with pytest.raises(redis.ResponseError, match="NOREPLICAS"):  # noqa: PT012
        while command.process.poll() is None:
            source.execute_command("EVAL", script, 0, rounds)
            rounds += 1
            time.sleep(0.02)
        source.execute_command("EVAL", script, 0, rounds)
    print(command.ends())
    found = contents(into.primaries())
    assert sum(int(value[2]) for key, value in found.items() if key.startswith(b"counter:")) == 50 * rounds
    assert found == contents([source])


@long
def test_a_killed_import_continues_and_a_flush_stops_it(source, into) -> None:
    url, other = url_of(source), raw("127.0.0.1", port_of(source), database=5)
    follower = into.imports(url)
    follower.says(FOLLOWS)
    follower.kill()
    wait_for(lambda: source.execute_command("ROLE")[2] == [], "the relay ends with the import")
    source.execute_command("RENAME", "key:1", "renamed")
    follower = into.imports(url)
    follower.says(FOLLOWS)
    source.execute_command("MOVE", "key:2", 5)
    source.execute_command("COPY", "key:3", "copied", "DB", 5)
    arrives(into, "copied", b"3", 5)
    arrives(into, "key:2", None)
    kept = contents([source]), contents([other])
    source.pipeline().execute_command("DEL", "no such key").execute_command("FLUSHALL").execute()
    assert "[source-flushed] a client ran FLUSHALL" in follower.ends(5)
    assert "deletes-keys" in into.imports(url, *CUT_OVER).ends(4)
    assert (contents(into.primaries()), contents(into.primaries(5))) == kept
    assert into.is_marked()
    assert takes_writes(source)


@long
@pytest.mark.parametrize("command", ["SWAPDB 0 1", "FLUSHDB ASYNC"])
def test_a_command_on_a_whole_database_stops_the_import_and_a_consent_goes_on(source, into, command) -> None:
    follower = into.imports(url_of(source))
    follower.says(FOLLOWS)
    source.execute_command(*command.split())
    consent = advised("source-flushed", follower.ends(5), "--allow").split()
    assert len(contents(into.primaries())) == 100
    into.imports(url_of(source), *CUT_OVER, *consent).ends()
    assert contents(into.primaries()) == {}
    assert contents(into.primaries(1)) == contents([raw("127.0.0.1", port_of(source), database=1)])


@long
def test_sentinels_fail_over_during_the_import(tmp_path, into) -> None:
    with block(3) as ports, ExitStack() as running:
        plain = {"cluster-enabled": "no", **AT_ONCE}
        servers = running.enter_context(Servers(tmp_path / "old", ports[:2], settings=plain, password="old"))
        first, second = (raw("127.0.0.1", port, "old") for port in ports[:2])
        second.execute_command("REPLICAOF", "127.0.0.1", ports[0])
        first.execute_command("MSET", "a", 1, "b", 2, "c", 3)
        wait_for(lambda: second.execute_command("ROLE")[3] == b"connected", "the replica")
        sentinel = running.enter_context(sentinel_of(tmp_path, ports[2], ports[0], "old", "watch"))
        into.environ["SHARDWRIGHT_SOURCE_PASSWORD"] = "old"
        (file := into.directory / "FILE").write_text("watch\n")
        file.chmod(0o600)
        url = f"{url_of(sentinel)}/cache"
        option = advised("source-unreachable", into.imports(url).ends(3), "--sentinel-password-file").split()
        follower = into.imports(url, *option)
        follower.says(FOLLOWS)
        servers[0].kill()
        wait_for(lambda: second.execute_command("ROLE")[0] == b"master", "the failover")
        second.execute_command("RENAME", "a", "after")
        follower.says(FOLLOWS, 2)
        printed = into.imports(url, *option, *CUT_OVER).ends()
        assert f"is not fenced, and would take writes after a failover: the source 127.0.0.1:{ports[0]}" in printed
        assert contents(into.primaries()) == contents([second])
        assert not takes_writes(second)
        replicas = sentinel.execute_command("SENTINEL", "REPLICAS", "cache")
        assert [row[1] for row in replicas] == [b"127.0.0.1:%d" % ports[0]]


@long
def test_a_cluster_fails_over_and_moves_a_slot_during_the_import(tmp_path, into) -> None:
    with lab(tmp_path / "old", 6, binary=release_or_skip("redis", "7.0"), settings=AT_ONCE) as old:
        old.deploy()
        nodes = [raw("127.0.0.1", port) for port in old.ports]

        def primaries() -> list[redis.Redis]:
            return [node for node in nodes if node.execute_command("ROLE")[0] == b"master"]

        with redis.RedisCluster("127.0.0.1", old.ports[0]) as cluster:
            cluster.mset_nonatomic({f"key:{n}": n for n in range(2000)})
        follower = into.imports(url_of(nodes[0]))
        follower.says(FOLLOWS)
        fail_over(old[next(n for n, node in enumerate(nodes) if node not in primaries())])
        follower.says(FOLLOWS, 2)
        slot = nodes[0].execute_command("CLUSTER", "KEYSLOT", "key:1")
        giver, *others = sorted(primaries(), key=lambda n: -n.execute_command("CLUSTER", "COUNTKEYSINSLOT", slot))
        ids = [node.execute_command("CLUSTER", "MYID") for node in (giver, others[0])]
        others[0].execute_command("CLUSTER", "SETSLOT", slot, "IMPORTING", ids[0])
        giver.execute_command("CLUSTER", "SETSLOT", slot, "MIGRATING", ids[1])
        keys = giver.execute_command("CLUSTER", "GETKEYSINSLOT", slot, 100)
        giver.execute_command("MIGRATE", "127.0.0.1", port_of(others[0]), "", 0, 10_000, "KEYS", *keys)
        for node in (*others, giver):
            node.execute_command("CLUSTER", "SETSLOT", slot, "NODE", ids[1])
        into.imports(url_of(nodes[0]), *CUT_OVER).ends()
        assert len(found := contents(into.primaries())) == 2000
        assert found == contents(primaries())


@long
def test_a_broken_link_continues_and_a_source_that_comes_back_empty_deletes_nothing(tmp_path, into) -> None:
    with block(1) as ports, Servers(tmp_path / "old", ports, settings={"cluster-enabled": "no", **AT_ONCE}) as old:
        source = raw("127.0.0.1", ports[0])
        source.execute_command("MSET", "a", 1, "b", 2)
        follower = into.imports(url_of(source))
        follower.says(FOLLOWS)
        assert source.execute_command("CLIENT", "KILL", "TYPE", "replica") == 1
        source.execute_command("SET", "c", 3)
        arrives(into, "c", b"3")
        assert b"sync_full:1\r" in source.execute_command("INFO", "stats")
        old[0].kill()
        old[0].start()
        assert "has lost most of its keys" in follower.ends(4)
        assert contents(into.primaries()).keys() == {b"a", b"b", b"c"}


@pytest.mark.parametrize(
    "write",
    [
        "SET new key",
        *(pytest.param(write, marks=long) for write in ("SET key:7 other", "SET new key EX 9999", "DEL key:7")),
    ],
)
def test_a_write_to_the_target_fails_the_proof_and_the_source_takes_writes(source, into, write) -> None:
    follower = into.imports(url_of(source))
    follower.says(FOLLOWS)
    into.primaries()[0].execute_command(*write.split())
    printed = into.imports(url_of(source), *CUT_OVER).ends(5)
    assert f"[import-differs] the target differs from the source: '{write.split()[1]}'" in printed
    follower.ends(5)
    was_fenced = "there was no cut-over, so the fence of" in printed
    assert was_fenced == (write == "SET new key")  # only the count under the fence finds a new key without a TTL
    assert takes_writes(source)
    assert into.is_marked()


def test_a_user_with_tls_who_may_not_replicate_copies_by_scan(tmp_path, into) -> None:
    """The user has the rights that docs/migrate/import.md lists for each way."""
    ca = Authority(tmp_path)
    (cert, key), (client_cert, client_key) = ca.leaf("server", "127.0.0.1"), ca.leaf("client", "127.0.0.1")
    tls = {"tls-cert-file": str(cert), "tls-key-file": str(key), "tls-ca-cert-file": str(ca.cert)}
    with block(1) as (port,), old_server(tmp_path / "old", bundled_binary(), **tls, **AT_ONCE) as source:
        source.execute_command("CONFIG", "SET", "tls-port", port)
        source.execute_command("MSET", "a", 1, "b", 2)
        source.execute_command("XADD", "events", "*", "a", "b")
        rights = SCAN_RIGHTS.split()
        source.execute_command("ACL", "SETUSER", "mover", "on", ">s3cret word", *rights)
        into.environ["SHARDWRIGHT_SOURCE_PASSWORD"] = "s3cret word"
        url = f"rediss://mover@127.0.0.1:{port}"
        files = ("--source-ca", ca.cert, "--source-cert", client_cert, "--source-key", client_key)
        option = advised("source-refuses-replication", into.imports(url, *files).ends(4), "--writers-stopped")
        assert "by SCAN, without replication; source and target are equal" in into.imports(url, *files, option).ends()
        assert contents(into.primaries()) == contents([source])
        assert takes_writes(source)

        rights = RIGHTS.split()
        source.execute_command("ACL", "SETUSER", "mover", "-@all", "resetkeys", *rights)
        source.execute_command("SET", "c", 3)
        client_key.chmod(0o644)
        assert f"chmod 600 {client_key}" in into.imports(url, *files, *CUT_OVER).ends()
        assert contents(into.primaries()) == contents([source])
        assert not takes_writes(source)
    assert [file for file in into.directory.rglob("*") if file.is_file() and b"s3cret" in file.read_bytes()] == []


@long
@releases("redis-7.0", "valkey-9.1")
def test_a_cluster_that_takes_only_tls_and_users_is_copied_by_scan_and_cut_over(tmp_path, binary) -> None:
    ca = Authority(tmp_path)
    cert, key = ca.leaf("server", "127.0.0.1")
    lines = (
        *("port 0", "tls-cluster yes", "tls-replication yes", "tls-auth-clients no", "cluster-enabled yes"),
        *(f"tls-cert-file {cert}", f"tls-key-file {key}", f"tls-ca-cert-file {ca.cert}"),
        *("user default off", "user admin on >admin ~* &* +@all", f"user mover on >s3cret {SCAN_RIGHTS}"),
    )
    login = {"username": "admin", "password": "admin", "ssl": True, "ssl_ca_certs": str(ca.cert)}
    (tmp_path / "old").mkdir()
    with configured(tmp_path / "old", binary) as old, deployment(tmp_path / "new", 3) as into:
        ports, buses = old.ports[:2], old.ports[2:4]
        for port, bus in zip(ports, buses, strict=True):
            old.start(port, *lines, f"tls-port {port}", f"cluster-port {bus}")
        nodes = [at(port, **login) for port in ports]
        nodes[0].execute_command("CLUSTER", "ADDSLOTSRANGE", 0, 7999)
        nodes[1].execute_command("CLUSTER", "ADDSLOTSRANGE", 8000, 16383)
        nodes[0].execute_command("CLUSTER", "MEET", "127.0.0.1", ports[1], buses[1])
        wait_for(lambda: all(node.cluster("info")["cluster_state"] == "ok" for node in nodes), "the cluster")

        def write(wanted: dict[bytes, bytes]) -> None:
            for name, value in wanted.items():
                nodes[key_slot(name) >= 8000].set(name, value)

        def imported() -> dict[bytes, object]:
            return {name: value[2] for name, value in contents(into.primaries()).items()}

        into.environ["SHARDWRIGHT_SOURCE_PASSWORD"] = "s3cret"
        url, trust = f"rediss://mover@127.0.0.1:{ports[1]}", ("--source-ca", ca.cert)
        write(wanted := {b"key:%d" % n: b"%d" % n for n in range(300)})
        assert "[source-refuses-replication]" in into.imports(url, *trust).ends(4)
        assert "by SCAN" in into.imports(url, *trust, "--writers-stopped").ends()
        assert imported() == wanted

        for node in nodes:
            node.execute_command("ACL", "SETUSER", "mover", "-@all", "resetkeys", *RIGHTS.split())
        write(more := {b"more:%d" % n: b"%d" % n for n in range(300)})
        into.imports(url, *trust, *CUT_OVER).ends()
        assert imported() == wanted | more
        assert {node.config_get("min-replicas-to-write")["min-replicas-to-write"] for node in nodes} == {"1000000"}


@long
def test_a_copy_by_scan_notices_a_writer(source, into) -> None:
    with Writer([source]) as writer:
        writer.goes_on()
        assert "[source-written]" in into.imports(url_of(source), "--writers-stopped").ends(5)
    into.imports(url_of(source), "--writers-stopped").ends()
    assert lasting(into.primaries()) == lasting([source])


@long
def test_refusals_and_previews_change_nothing(source, into) -> None:
    url, target = url_of(source), into.primaries()[0]
    target.execute_command("MSET", "key:1", "mine", "own", "key")
    before = contents([source]), contents([target]), settings(source)
    assert "--allow fences-source" in into.imports(url, "--cut-over").ends(4)
    printed = into.imports(url, *CUT_OVER, "--dry").ends(4)
    assert "--allow deletes-keys --allow overwrites-keys" in printed
    printed = into.imports(url, *CUT_OVER, "--dry", "--allow", "deletes-keys,overwrites-keys").ends()
    assert [line for line in printed.splitlines() if line.startswith("would ")] == [
        "would note on 1 primary that an import has begun",
        "would delete 1 key that the source does not have",
        f"would copy 100 keys of {url}",
        f"would compare {url} with the servers",
        f"would catch up with {url}",
        f"would fence {url}",
        f"would save the fence in the configuration files of {url}",
        "would remove the note of the import, once the data is safe",
    ]
    assert "is not fenced" in into.imports(url, "--lift-fence").ends()
    into.environ["SHARDWRIGHT_SOURCE_PASSWORD"] = PASSWORD
    assert "the source is the target" in into.imports(url_of(target), *CUT_OVER).ends(4)
    assert (contents([source]), contents([target]), settings(source)) == before
    assert not into.is_marked()


@long
def test_previews_leave_a_running_import_alone(source, into) -> None:
    url = url_of(source)
    follower = into.imports(url)
    follower.says(FOLLOWS)
    assert f"would fence {url}" in into.imports(url, *CUT_OVER, "--dry").ends()
    assert "would fence" not in into.imports(url, "--dry").ends()
    assert "with the servers" not in follower.output
    assert takes_writes(source)
    into.imports(url, *CUT_OVER).ends()
    follower.ends()
    assert contents(into.primaries()) == contents([source])


@long
def test_an_import_starts_again_four_times_in_a_row_and_no_more(source, into) -> None:
    follower = into.imports(url_of(source))
    for start in range(1, 6):
        follower.says(FOLLOWS, start)
        source.execute_command("REPLICAOF", "127.0.0.1", into.ports[0])  # it lacks the password, so it keeps its keys
        source.execute_command("REPLICAOF", "NO", "ONE")
    printed = follower.ends(3)
    assert (printed.count("The import starts again"), "[source-changed]" in printed) == (4, True), printed
    into.imports(url_of(source), *CUT_OVER).ends()
    assert len(contents(into.primaries())) == 100


@long
def test_a_password_in_the_url_is_refused_and_goes_into_a_file(source, into) -> None:
    source.execute_command("CONFIG", "SET", "requirepass", "s3cret")
    printed = into.imports(url_of(source).replace("//", "//:s3cret@"), *CUT_OVER).ends(2)
    assert "s3cret" not in printed
    (file := into.directory / "FILE").write_text("s3cret\n")
    option = advised("source-url-refused", printed, "--source-password-file").split()
    file.chmod(0o644)
    assert "chmod 600" in into.imports(url_of(source), *CUT_OVER, *option).ends(2)
    file.chmod(0o600)
    into.imports(url_of(source), *CUT_OVER, *option).ends()
    assert contents(into.primaries()) == contents([source])


@long
def test_a_source_that_outruns_the_import_is_not_fenced(source, into) -> None:
    values = {f"hot:{n}": random.Random(n).randbytes(10_000) for n in range(350)}
    source.mset(values)
    command = into.imports(url_of(source), *CUT_OVER, "--bandwidth", "100kb")
    while command.process.poll() is None:
        source.mset(values)  # a fence would fail this
        time.sleep(0.1)
    assert "[import-behind]" in command.ends(5)
    assert (takes_writes(source), into.is_marked()) == (True, True)


@long
def test_following_has_a_limit_and_the_hint_cuts_over(source, into) -> None:
    printed = into.imports(url_of(source), "--follow", 1).ends(5)
    assert into.is_marked()
    into.imports(url_of(source), *advised("import-unfinished", printed, "--cut-over").split()).ends()
    assert contents(into.primaries()) == contents([source])


@long
def test_a_source_without_config_is_not_cut_over(tmp_path, into) -> None:
    with old_server(tmp_path / "old", bundled_binary(), **AT_ONCE, **{"rename-command CONFIG": ""}) as source:
        source.execute_command("SET", "a", 1)
        assert "the cut-over will fail" in into.imports(url_of(source), "--dry").ends()
        follower = into.imports(url_of(source))
        follower.says("the cut-over will fail")
        follower.says(FOLLOWS)
        option = advised("source-not-fenced", into.imports(url_of(source), *CUT_OVER).ends(5), "--writers-stopped")
        assert follower.process.poll() is None
        follower.kill()
        into.imports(url_of(source), *CUT_OVER, option).ends()
        assert contents(into.primaries()) == contents([source])


@long
@pytest.mark.parametrize(
    ("comparison", "options"),
    [
        ("imports.control.live_copy.LiveCopy.compare_all", CUT_OVER),
        ("imports.control.fence.Fence.require_set", CUT_OVER),
        ("app.imports.scan._ScanImport._differing_keys", ("--writers-stopped",)),
    ],
    ids=["before the fence", "under the fence", "by scan"],
)
def test_a_write_to_a_key_that_was_already_compared_is_reported(source, into, comparison, options) -> None:
    command = into.signalled("SIGSTOP", comparison, url_of(source), *options)
    os.waitid(os.P_PID, command.process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)
    into.primaries()[0].execute_command("SET", "key:7", "other")
    command.process.send_signal(signal.SIGCONT)
    printed = command.ends()
    assert contents(into.primaries()) != contents([source])
    assert "others have written to the target during the import" in printed
    assert "equal when it was compared" in printed


@long
def test_a_run_that_is_killed_after_its_proof_never_copies_over_new_writes(tmp_path, source) -> None:
    with deployment(tmp_path / "new", 3) as into:
        for server in into.primaries():
            server.execute_command("CONFIG", "SET", "rdb-key-save-delay", 100_000)
        first = into.imports(url_of(source), *CUT_OVER)
        first.says("clients can switch now")
        first.kill()
        with redis.RedisCluster("127.0.0.1", into.ports[0], password=PASSWORD) as cluster:
            cluster.set("key:1", "new")
            again = into.imports(url_of(source), *CUT_OVER)
            again.process.wait(240)
            assert cluster.get("key:1") == b"new"
        assert "no key is copied again" in again.output or "overwrites-keys" in again.output  # the mark may be gone


@long
def test_a_target_with_snapshots_only_has_saved_the_keys_when_clients_may_switch(tmp_path, source) -> None:
    with deployment(tmp_path / "new", 3) as into:
        proof = "app.imports.cut_over.CutOver.fence_and_prove"
        into.signalled("SIGKILL", proof, url_of(source), *CUT_OVER).ends(-signal.SIGKILL)
        snapshots = b"".join(file.read_bytes() for file in into.directory.glob("servers/**/dump.rdb"))
    assert snapshots.count(b"key:") == 100


@long
@pytest.mark.parametrize("way", ["--cut-over", "--lift-fence"])
def test_status_has_both_ways_out_of_a_killed_cut_over(source, into, way) -> None:
    into.signalled("SIGKILL", "imports.control.fence.Fence.require_set", url_of(source), *CUT_OVER).ends(
        -signal.SIGKILL
    )
    assert not takes_writes(source)
    status = into.run("status", ".").ends(1)
    line = advised("import-unfinished", status, f"shardwright import . --from {url_of(source)} {way}")
    into.run(*shlex.split(line)[1:]).ends()
    assert contents(into.primaries()) == contents([source])
    assert takes_writes(source) == (way == "--lift-fence")


@long
def test_after_its_proof_status_only_offers_to_end_a_killed_cut_over(source, into) -> None:
    proof = "app.imports.cut_over.CutOver.fence_and_prove"
    into.signalled("SIGKILL", proof, url_of(source), *CUT_OVER).ends(-signal.SIGKILL)
    into.primaries()[0].execute_command("SET", "key:1", "newer")
    status = into.run("status", ".").ends(1)
    assert "--lift-fence" not in status
    into.run(*shlex.split(advised("import-unfinished", status, "shardwright"))[1:]).ends()
    assert not into.is_marked()
    assert into.primaries()[0].execute_command("GET", "key:1") == b"newer"


@long
def test_a_cut_over_that_lifts_its_fence_takes_its_proof_back(source, into, monkeypatch) -> None:
    set_mark = Target.mark

    def interrupted(target: Target, mark) -> None:
        set_mark(target, mark)
        if mark.state == "cut over":
            raise KeyboardInterrupt

    monkeypatch.setattr(Target, "mark", interrupted)
    words = ("import", str(into.directory), "--from", url_of(source), *CUT_OVER, "--reports", str(into.directory))
    assert "was lifted" in run(*words).output
    source.execute_command("SET", "key:1", "newer")
    assert "keys may be missing or stale" in run("status", str(into.directory)).output
    monkeypatch.setattr(Target, "mark", set_mark)
    again = run(*words)
    assert again.exit_code == 0, again.output
    assert into.primaries()[0].execute_command("GET", "key:1") == b"newer"


@long
def test_the_fence_is_lifted_without_the_target_and_restores_odd_settings(tmp_path, source) -> None:
    source.execute_command("CONFIG", "SET", "min-replicas-to-write", 2, "min-replicas-max-lag", 0)
    before = settings(source)
    with deployment(tmp_path / "new") as into:
        into.imports(url_of(source), *CUT_OVER).ends()
    assert not takes_writes(source)
    assert "would lift" in into.imports(url_of(source), "--lift-fence", "--dry").ends()
    assert not takes_writes(source)
    into.imports(url_of(source), "--lift-fence").ends()
    assert settings(source) == before


@long
def test_a_cut_over_that_is_given_up_sets_no_fence_and_a_fence_that_a_kill_left_is_taken_over(source, into) -> None:
    url, target = url_of(source), into.primaries()[0]
    follower = into.imports(url)
    follower.says(FOLLOWS)
    target.execute_command("CLIENT", "PAUSE", 50_000, "WRITE")  # the import waits to note its next state
    asking = into.imports(url, *CUT_OVER)
    asking.says("catch up")
    asking.kill()
    target.execute_command("CLIENT", "UNPAUSE")
    follower.says("following goes on")
    source.execute_command("SET", "later", 1)
    arrives(into, "later", b"1")
    follower.kill()
    source.execute_command("CONFIG", "SET", "min-replicas-to-write", 1_000_000)
    assert "the source is fenced" in into.imports(url, *CUT_OVER).ends()
    assert contents(into.primaries()) == contents([source])
    into.imports(url, "--lift-fence").ends()
    assert settings(source)[b"min-replicas-to-write"] == b"0"


def test_the_link_logs_in_only_for_its_relay(source) -> None:
    def connect() -> socket.socket:
        return socket.create_connection(("127.0.0.1", port_of(source)), 60)

    def answers(password: str) -> bytes:
        with socket.create_connection(("127.0.0.1", link.port), 60) as stream, stream.makefile("rb") as lines:
            stream.sendall(b"".join(map(packed, (("PING",), ("AUTH", password), ("EXISTS", "key:1")))))
            with suppress(ConnectionResetError):
                return b"".join(lines.readline() for _ in range(3))
        return b""

    with closing(ReplicationLink(connect, None)) as link:
        assert b":1" not in answers("guessed")
        assert answers(link.token.reveal()) == b"+PONG\r\n+OK\r\n:1\r\n"
