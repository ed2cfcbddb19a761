"""Commands that change a server are spelled in four pure modules and nowhere else: whoever has one to send has a step.

Found in the source: string constants that are such a command's word, wherever they stand; and of commands that read as
well, tuples and lists that begin with one and go on with anything but a subcommand that reads.
"""

from __future__ import annotations

import ast
from collections.abc import Iterator
from functools import cache
from pathlib import Path

SRC = Path(__file__).resolve().parents[2] / "src" / "shardwright"
SOURCES = sorted(str(p.relative_to(SRC)) for p in SRC.rglob("*.py"))
SPELLING = {
    "server/commands.py",
    "modes/cluster/commands.py",
    "modes/cluster/migration_commands.py",
    "modes/sentinel/commands.py",
}
WRITES = {
    *("ADDSLOTS", "ADDSLOTSRANGE", "BGREWRITEAOF", "BGSAVE", "BUMPEPOCH", "CANCELSLOTMIGRATIONS", "DELSLOTS"),
    *(
        "DELSLOTSRANGE",
        "EVAL",
        "FAILOVER",
        "FLUSHALL",
        "FLUSHDB",
        "DELUSER",
        "FLUSHSLOTS",
        "FORGET",
        "FUNCTION",
        "IMPORTING",
        "MEET",
    ),
    *("MIGRATE", "MIGRATESLOTS", "MIGRATING", "PSYNC", "REPLICAOF", "REPLICATE", "RESET", "RESTORE", "REWRITE", "SAVE"),
    *("SAVECONFIG", "SET-CONFIG-EPOCH", "SETSLOT", "SETUSER", "SHUTDOWN", "SLAVEOF", "STABLE", "SWAPDB", "SYNC"),
}
READS = {
    "ACL": {"CAT", "DRYRUN", "LIST", "LOG", "WHOAMI"},
    "CLIENT": {"INFO", "LIST", "NO-TOUCH"},
    "CLUSTER": {
        *("COUNTKEYSINSLOT", "GETKEYSINSLOT", "GETSLOTMIGRATIONS"),
        *("INFO", "LINKS", "MYID", "NODES", "SHARDS", "SLOTS"),
    },
    "CONFIG": {"GET"},
    "MEMORY": {"USAGE"},
    "MODULE": {"LIST"},
    "SENTINEL": {"CKQUORUM", "MASTER", "MASTERS", "MYID", "REPLICAS", "SENTINELS"},
}
"""The subcommands that change nothing."""
KEYS = frozenset({"APPEND", "DEL", "GETDEL", "GETSET", "INCR", "MSET", "SET", "SETEX", "UNLINK"})
MEASURING = {
    "modes/cluster/control/canary_keys.py",
    "members/drills/control/writers.py",
    "members/drills/control/write_accounting.py",
    "modes/sentinel/control/single_writer.py",
}
"""Write keys of their own and remove them: measurements, not steps."""


@cache
def nodes(source: str) -> tuple[ast.AST, ...]:
    return tuple(ast.walk(ast.parse((SRC / source).read_text(encoding="utf-8"), source)))


def words(source: str) -> set[str]:
    """Every string constant."""
    return {n.value for n in nodes(source) if isinstance(n, ast.Constant) and isinstance(n.value, str)}


def beginnings(source: str) -> Iterator[tuple[str, str]]:
    """The first word of every tuple or list that has a word in front, with the second one; empty where that is computed."""
    for node in nodes(source):
        if isinstance(node, ast.Tuple | ast.List) and node.elts:
            said = [n.value if isinstance(n, ast.Constant) and isinstance(n.value, str) else "" for n in node.elts[:2]]
            yield said[0], said[-1] if len(said) > 1 else ""


def test_commands_that_change_a_server_are_spelled_in_one_place() -> None:
    others = [s for s in SOURCES if s not in SPELLING]
    assert {(s, word) for s in others for word in words(s) & WRITES} == set()
    assert {(s, a, b) for s in others for a, b in beginnings(s) if a in READS and b not in READS[a]} == set()


def test_keys_are_written_only_to_measure() -> None:
    assert {s for s in SOURCES if words(s) & KEYS and s not in SPELLING} == MEASURING


def test_the_modules_that_write_commands_exist() -> None:
    assert set(SOURCES) >= SPELLING
    assert {"MEET", "FORGET", "SETSLOT", "ADDSLOTSRANGE", "REPLICATE", "FAILOVER", "RESET", "SETUSER", "MIGRATE"} <= {
        word for source in SPELLING for word in words(source)
    }
    assert ("CONFIG", "SET") in {pair for source in SPELLING for pair in beginnings(source)}
