"""Valkey's atomic moves write keys as the user of replicas. Slots must also move if that user has few rights."""

import pytest
import redis
from tests.kit.engines.releases import release_or_skip
from tests.kit.loopback.clusters import client
from tests.kit.loopback.servers import Servers, bundled_binary
from tests.kit.ports import block
from tests.kit.projects.environments import CANARY
from tests.kit.projects.local_cluster import claimed

from shardwright.app import environment
from shardwright.engines.acl_roles import Role, acl_rules

pytestmark = [pytest.mark.engine, pytest.mark.independent]

LINK = "+psync +replconf +ping"
STREAM = ("CLUSTER SYNCSLOTS ACK", "SELECT 0", "SET k v", "INCR k", "HSETEX k FIELDS 1 f v", "XSETID k 1", "PFCOUNT k")
"""Some of the commands that a source sends to the target of a move."""
RIGHTS = {
    "the role": ({}, True),
    "everything": ({"acl": "~* +@all"}, True),
    "as adopt widens it": ({"acl": f"{LINK} ({' '.join(acl_rules(Role.REPLICATION, 'valkey'))})"}, True),
    "only a link": ({"acl": LINK}, False),
    "no keys": ({"acl": "+@all"}, False),
    "some keys": ({"keys": ["shop:*"]}, False),
    "keys to write": ({"acl": "%W~* +@all"}, False),
    "no strings": ({"rules": ["-@string"]}, False),
    "no later command": ({"rules": ["-hsetex"]}, False),
    "no later command in a selector": ({"acl": f"{LINK} (~* +@all -hsetex)"}, False),
    "no cardinalities": ({"rules": ["-pfcount"]}, False),
    "no cluster": ({"rules": ["-cluster"]}, False),
    "no administration": ({"acl": f"~* +@all -@admin +@write {LINK}"}, False),
    "nothing dangerous": ({"acl": f"~* +@all -@dangerous +@write {LINK}"}, False),
    "another database": ({"acl": "~* db=1 +@all"}, False),
}


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with block(1) as ports, Servers(tmp_path_factory.mktemp("server"), ports, binary=bundled_binary()):
        yield client(ports[0])


@pytest.mark.parametrize(("rights", "suffice"), RIGHTS.values(), ids=RIGHTS)
def test_moves_are_atomic_only_if_the_server_allows_their_commands(server, rights, suffice):
    hosts = [{"name": f"h{n}", "address": f"192.0.2.{n}", "instances": 2} for n in (1, 2, 3)]
    password = {"password": {"env": "PASSWORD"}}
    users = {"copy": {"role": "replication", **password, **rights}}
    fields = {"name": "cache", "engine": "bundled", "hosts": hosts, "security": password, "users": users}
    spec = environment.read(fields, passwords=False).spec
    server.execute_command("ACL SETUSER copy reset", *spec.security.first(Role.REPLICATION).rules)

    answers = {server.execute_command("ACL DRYRUN copy", *command.split()) for command in STREAM}
    assert (answers == {"OK"}) is suffice
    assert environment.topology_of(spec).may_stream_slots is suffice


@pytest.mark.long
@pytest.mark.parametrize(
    ("product", "series", "command"), [("valkey", "9.1", "migrate"), ("redis", "8.8", "cluster|syncslots")]
)
def test_a_cluster_grows_although_replicas_may_only_copy(tmp_path, product, series, command):
    """Redis imports slots over a connection of its own, which needs no rights."""
    engine = f"engine: {{product: {product}, program: {release_or_skip(product, series)}}}"
    users = f"users: {{copy: {{role: replication, acl: {LINK}, password: {{env: NEXT_PASSWORD}}}}}}"
    keys = {f"key:{n}": str(n) for n in range(500)}
    with claimed(tmp_path) as local:
        spec = local.spec(users).replace("engine: bundled", engine).replace("replicas: 1", "replicas: 0")
        local.write(spec)
        result = local.shardwright("deploy", ".")
        assert result.code == 0, result
        with redis.RedisCluster("127.0.0.1", local.ports[0], password=CANARY) as application:
            application.mset_nonatomic(keys)

        local.write(spec.replace("shards: 3", "shards: 4"))
        result = local.shardwright("deploy", ".")
        assert result.code == 0, result
        with redis.RedisCluster("127.0.0.1", local.ports[0], password=CANARY, decode_responses=True) as application:
            assert application.mget_nonatomic(list(keys)) == list(keys.values())
            primaries = [node.redis_connection for node in application.get_primaries()]
            assert len(primaries) == 4
            assert all(primary.dbsize() for primary in primaries)
            assert any(f"cmdstat_{command}" in primary.info("commandstats") for primary in primaries)
