"""What users of each role must be able to do, and what they must not, judged by ACL DRYRUN of real servers."""

from __future__ import annotations

from pathlib import Path

import pytest
import redis
from tests.kit.engines.releases import NAMES, releases
from tests.kit.loopback.clusters import client
from tests.kit.loopback.servers import Servers
from tests.kit.ports import block

from shardwright.engines import Role
from shardwright.engines.acl_roles import acl_rules, grants

pytestmark = [pytest.mark.engine, pytest.mark.independent]

HARM = """
CONFIG SET dir /tmp|CONFIG REWRITE|REPLICAOF 10.0.0.1 6379|MODULE LIST|DEBUG SLEEP 0|SHUTDOWN|ACL LIST|ACL SETUSER x on
SAVE|FLUSHALL|CLUSTER RESET|CLUSTER FORGET x|CLUSTER SETSLOT 1 STABLE|CLUSTER ADDSLOTS 1|MONITOR|SWAPDB 0 1
"""
READS = "GET k|HGETALL k|MGET k|XRANGE k - +|SCAN 0|TTL k|EXISTS k"
WRITES = "SET k v|DEL k|HSET k f v|XADD k * f v|EXPIRE k 10"
CLIENT = "PING|HELLO 3|CLUSTER SLOTS|CLUSTER SHARDS|CLUSTER NODES|READONLY|CLIENT SETNAME x|CLIENT ID|SELECT 0|COMMAND"
LINK = "PSYNC ? -1|REPLCONF ACK 1|PING"
ROLES = {
    Role.APP: (
        f"{READS}|{WRITES}|{CLIENT}|INFO|ROLE|MULTI|EXEC|EVAL x 0|PUBLISH c m|SUBSCRIBE c|WAIT 1 0|FCALL f 0|UNLINK k",
        f"{HARM}|KEYS *|PSYNC ? -1|CONFIG GET *|CLUSTER FAILOVER|CLIENT KILL ID 1|CLIENT LIST",
    ),
    Role.READONLY: (
        f"{READS}|{CLIENT}|INFO|ROLE|MULTI|EXEC|EVAL_RO x 0|SUBSCRIBE c",
        f"{HARM}|{WRITES}|KEYS *|PUBLISH c m|EVAL x 0|PSYNC ? -1|CONFIG GET *|RESTORE k 0 x|CLUSTER FAILOVER",
    ),
    Role.OPERATOR: (f"{HARM}|{READS}|{WRITES}|{CLIENT}|{LINK}", ""),
    Role.EXPORTER: (
        "PING|INFO all|CLIENT SETNAME x|CLUSTER INFO|LATENCY LATEST|LATENCY HISTOGRAM",
        f"{HARM}|{READS}|{WRITES}|PSYNC ? -1|CONFIG GET *|CLIENT KILL ID 1|EVAL x 0|PUBLISH c m|SLOWLOG GET",
    ),
    Role.REPLICATION: (
        f"{LINK}|SYNC|INFO replication|CLUSTER NODES|CLUSTER FAILOVER FORCE",
        f"{HARM}|GET k|KEYS *|CONFIG GET *|EVAL x 0|PUBLISH c m|CLIENT KILL ID 1",
    ),
    Role.SENTINEL: (
        "PING|INFO|ROLE|PUBLISH __sentinel__:hello x|SUBSCRIBE __sentinel__:hello|MULTI|EXEC|REPLICAOF NO ONE|CONFIG REWRITE"
        "|CLIENT KILL TYPE normal|CLIENT SETNAME x|SCRIPT KILL",
        f"CONFIG SET dir /tmp|CONFIG GET *|FLUSHALL|SHUTDOWN|ACL LIST|DEBUG SLEEP 0|{READS}|{WRITES}|PSYNC ? -1|EVAL x 0",
    ),
    Role.BACKUP: (
        f"{LINK}|SYNC|INFO|BGSAVE|LASTSAVE|CONFIG GET dir|FUNCTION DUMP|CLUSTER NODES|CLUSTER SHARDS",
        f"{HARM}|{READS}|{WRITES}|EVAL x 0|PUBLISH c m|CLUSTER FAILOVER|FUNCTION FLUSH",
    ),
    Role.NONE: ("", f"{HARM}|{READS}|{WRITES}|PING|{LINK}"),
}


def refused(at: redis.Redis, user: str, commands: str) -> set[str]:
    """Those of the commands that the server would refuse to this user."""
    found = set()
    for command in every(commands):
        said = at.execute_command("ACL", "DRYRUN", user, *command.split(" "))
        assert said == "OK" or "permissions" in said or "has no" in said, said
        found |= {command} if said != "OK" else set()
    return found


def told(at: redis.Redis, user: str) -> str:
    """The rules as the server words them, which may be others than those that it was given."""
    return next(line for line in at.acl_list() if line.startswith(f"user {user} "))


def every(commands: str) -> set[str]:
    return {command for line in commands.split("\n") for command in line.split("|") if command}


@releases(*NAMES)
def test_roles_allow_their_purpose_and_no_dangerous_commands(tmp_path: Path, binary: Path) -> None:
    with block(1) as ports, Servers(tmp_path, ports, binary=binary) as made:
        at = client(made[0].port)
        product = "valkey" if "valkey" in binary.name else "redis"
        for role, (allowed, denied) in ROLES.items():
            rules = acl_rules(role, product)
            at.execute_command("ACL", "SETUSER", role.value, "on", *rules)
            assert refused(at, role.value, allowed) == set(), role
            assert every(denied) - refused(at, role.value, denied) == set(), role
            assert grants(told(at, role.value)) == grants(" ".join(rules)), role
            at.execute_command("ACL", "SETUSER", role.value, "-ping" if role is Role.OPERATOR else "+config|set")
            assert grants(told(at, role.value)) != grants(" ".join(rules)), role


@releases(*NAMES)
def test_a_user_of_some_keys_and_channels_may_use_no_others(tmp_path: Path, binary: Path) -> None:
    with block(1) as ports, Servers(tmp_path, ports, binary=binary) as made:
        at = client(made[0].port)
        product = "valkey" if "valkey" in binary.name else "redis"
        rules = acl_rules(Role.APP, product, ["shop:*", "%R~prices:*"], ["news"], ["+keys", "-del"])
        at.execute_command("ACL", "SETUSER", "shop", "on", *rules)
        assert refused(at, "shop", "SET shop:1 v|GET prices:1|SUBSCRIBE news|KEYS shop:*") == set()
        denied = every("SET prices:1 v|GET other|SUBSCRIBE rumours|DEL shop:1")
        assert refused(at, "shop", "|".join(denied)) == denied
        at.execute_command("ACL", "SETUSER", "django", "on", *acl_rules(Role.APP, product, ["*"], ["*"], ["+flushdb"]))
        assert (refused(at, "shop", "FLUSHDB"), refused(at, "django", "FLUSHDB|FLUSHALL")) == (
            {"FLUSHDB"},
            {"FLUSHALL"},
        )
