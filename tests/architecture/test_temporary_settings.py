"""A setting that is changed for a while comes from `server/temporary_settings.py`. Otherwise no later run would know it."""

from __future__ import annotations

import ast
import re
from functools import cache
from pathlib import Path

import pytest

from shardwright.engines import tables
from shardwright.server.temporary_settings import TABLE, Undo

ROOT = Path(__file__).resolve().parents[2]
SRC = ROOT / "src" / "shardwright"
THE_TABLE = "server/temporary_settings.py"
SETTERS = {
    THE_TABLE: "each temporary setting, and each step of a plan",
    "server/logins.py": "the passwords of cluster.yml",
    "members/security/control/tls_change.py": "the TLS settings of cluster.yml, and CLOSING_LINKS",
    "modes/sentinel/commands.py": "a server that joins or leaves",
    "modes/sentinel/control/fail_over.py": "RARE_PINGS and WRITES_WAIT",
    "modes/sentinel/control/promotion.py": "PREFERRED_REPLICA and DOWN_AFTER",
    "imports/control/changed_keys.py": "a throw-away server on this machine",
    "imports/control/fence.py": "a setting that no server has, to try the user's rights",
}
PAUSERS = {
    "modes/cluster/control/migration/pause_replicas.py",
    "members/replication/control/last_writes.py",
    "modes/sentinel/commands.py",
    "modes/sentinel/control/fail_over.py",
}
"""Their pauses end by themselves."""
USER_CHANGERS = {
    "server/logins.py",
    "server/users.py",
    "server/greeting_ban.py",
    "server/leaked_passwords.py",
    "members/security/behind.py",
}
"""`verify` compares what they set."""
ALIAS_GIVER = "modes/sentinel/sentinel_users.py"
"""It adds only other names for commands that a user has, and they are meant to stay."""


@cache
def calls() -> list[tuple[str, str, ast.Call]]:
    """Each call in the source, with its file and the name of its function."""
    result = []
    for path in SRC.rglob("*.py"):
        for node in ast.walk(ast.parse(path.read_text(encoding="utf-8"))):
            if isinstance(node, ast.Call):
                name = getattr(node.func, "id", "") or getattr(node.func, "attr", "")
                result.append((str(path.relative_to(SRC)), name, node))
    return result


@pytest.mark.parametrize(
    ("functions", "allowed"),
    [
        ({"config_set", "config_set_all", "set_option"}, set(SETTERS)),
        ({"hold_writes"}, PAUSERS),
        ({"acl_set_user"}, {*USER_CHANGERS, ALIAS_GIVER}),
    ],
    ids=["settings", "pauses", "users"],
)
def test_no_other_module_changes_them(functions: set[str], allowed: set[str]) -> None:
    callers = {file for file, name, _ in calls() if name in functions}
    assert callers, "the functions have other names now"
    assert callers - allowed == set()


def test_only_the_table_makes_temporary_steps() -> None:
    makers = set()
    for file, name, call in calls():
        if name == "Configure" and (len(call.args) > 3 or any(word.arg == "temporary" for word in call.keywords)):
            makers.add(file)
    assert makers == {THE_TABLE}


def test_the_values_that_scripts_set_are_in_the_table() -> None:
    pairs = set()
    for script in (*(ROOT / "templates").rglob("*.sh*"), *SRC.rglob("*.sh")):
        for words in map(str.split, re.findall(r"'CONFIG SET ([a-z0-9 -]+)'", script.read_text(encoding="utf-8"))):
            pairs.update(zip(words[::2], words[1::2], strict=True))
    assert ("replica-priority", "1") in pairs
    assert pairs - {row.pair for row in TABLE} == set()


@pytest.mark.parametrize("row", [row for row in TABLE if row.undo is Undo.ANY_RUN], ids=lambda row: row.name)
def test_each_default_is_that_of_all_engines(row) -> None:
    directives = [table.get(row.name) for product in ("redis", "valkey") for table in tables(product)]
    assert {directive.default for directive in directives if directive is not None} == {row.default}
