"""The ACL rules of each role, from `data/roles.toml`, and a comparison of rules by what they allow.

Knows no user names or passwords. Redis 7.0 replaces the rules of a user with others that allow the same. So rules are
compared by the commands that they allow. For commands that Redis 7.0 does not know, the names are compared.
"""

from __future__ import annotations

import tomllib
from collections.abc import Iterable, Mapping, Sequence
from enum import StrEnum
from functools import cache, lru_cache
from importlib.resources import files
from typing import Any

from shardwright.engines.version import Version

DISPENSABLE = ("debug", "flushall", "flushdb", "keys", "monitor", "save", "shutdown")
"""Commands that people disable, and that shardwright, replicas and Sentinels can do without."""
DELETE_DOCUMENTS = ("ft.drop", "ft.dropindex", "ft._dropifx", "ft._dropindexifx")
"""With these commands, RediSearch can delete all keys of an index. No category holds them all."""
_SLOT_STREAM = ("~*", "+select", "+pfcount", "+@write", "-flushall", "-flushdb", "-swapdb")
_NAMES_OF_SYNCSLOTS = ("@all", "@admin", "@dangerous", "@slow", "cluster", "cluster|syncslots")


class Role(StrEnum):
    """The purpose of a user. A user with role `NONE` can't log in."""

    APP = "app"
    READONLY = "readonly"
    OPERATOR = "operator"
    EXPORTER = "exporter"
    REPLICATION = "replication"
    SENTINEL = "sentinel"
    BACKUP = "backup"
    NONE = "none"


def acl_rules(
    role: Role,
    product: str,
    keys: Sequence[str] | None = None,
    channels: Sequence[str] | None = None,
    further: Sequence[str] = (),
) -> tuple[str, ...]:
    """The ACL rules of a user.

    Args:
        role: role of the user.
        product: ``redis`` or ``valkey``.
        keys: patterns of the keys that the user may access; None for those of the role.
        channels: patterns of the channels that the user may access; None for those of the role.
        further: commands to allow or deny, applied after the rules of the role.
    """
    found = _read("roles")[role.value]
    if keys is None:
        keys = ("*",) if found["keys"] in (True, product) else ()
    if channels is None:
        channels = ("*",) if found["channels"] else ()
    marked = (key if key.startswith("%") else f"~{key}" for key in _without_more_than_all(keys))
    return (
        *marked,
        *(f"&{channel}" for channel in _without_more_than_all(channels)),
        *found["commands"],
        *found.get(product, ()),
        *further,
    )


def conditional_rules(role: Role) -> Sequence[Mapping[str, Any]]:
    """The rows `only_if` of a role: rules that only some servers know."""
    return tuple(_read("roles")[role.value].get("only_if", ()))


def _without_more_than_all(patterns: Sequence[str]) -> Sequence[str]:
    """Servers reject other patterns next to ``*``."""
    return ("*",) if "*" in patterns else tuple(dict.fromkeys(patterns))


def split_rules(text: str) -> tuple[str, ...]:
    """The rules in a text, as ACL SETUSER takes them: a selector, such as ``(~a:* +get)``, is one rule."""
    rules: list[str] = []
    for word in text.split():
        if rules and is_selector(rules[-1]) and not rules[-1].endswith(")"):
            rules[-1] += f" {word}"
        else:
            rules.append(word)
    return tuple(rules)


def is_selector(rule: str) -> bool:
    """Whether a rule of `split_rules` is a selector: a further set of rights, apart from the user's root rules."""
    return rule.startswith("(")


def words_of(rules: Iterable[str]) -> tuple[str, ...]:
    """The single rules, with those inside selectors."""
    return tuple(word for rule in rules for word in (rule[1:-1].split() if is_selector(rule) else (rule,)))


@lru_cache(maxsize=1024)
def grants(rules: str) -> tuple[frozenset[str], frozenset[str]]:
    """What rules allow, whatever their wording: patterns of keys and channels, and the commands of the root rules.

    The patterns include databases, selectors, `held_roles`, and `_later_rules`. Results are cached, because most
    servers of a cluster have the same rules.
    """
    parts = split_rules(rules)
    root = [rule for rule in parts if not is_selector(rule)]
    patterns = {rule.replace("%RW~", "~", 1) for rule in root if rule[:1] in ("~", "%", "&")}
    selectors = (grants(rule[1:].removesuffix(")")) for rule in parts if is_selector(rule))
    patterns |= {f"({' '.join(sorted(limits | commands))})" for limits, commands in selectors}
    return frozenset(patterns) | _databases(root) | held_roles(rules) | _later_rules(root), allowed(root)


def covers(rules: Sequence[str], needed: Sequence[str]) -> bool:
    """Whether the root rules allow all of `needed`, in every database."""
    (patterns, commands), (_, wanted) = grants(" ".join(rules)), grants(" ".join(needed))
    has_patterns = {rule for rule in needed if rule[0] in "~&"} <= patterns
    return has_patterns and wanted <= commands and not any(rule.startswith("db=") for rule in patterns)


def may_stream_slots(rules: Sequence[str]) -> bool:
    """Whether a user may surely run all that the source of an atomic slot migration of Valkey sends to the target."""
    for selector in filter(is_selector, rules):
        if may_stream_slots(split_rules(selector[1:-1])):
            return True
    # `covers` knows no categories of commands that are newer than Redis 7.0. So any such command may be a write.
    if any(rule.startswith("-") for rule in _later_rules(rules)):
        return False
    deciding = [rule for rule in rules if rule[1:].lower() in _NAMES_OF_SYNCSLOTS]
    return bool(deciding) and deciding[-1].startswith("+") and covers(rules, _SLOT_STREAM)


def held_roles(rules: str) -> frozenset[str]:
    """The rules of ACL LIST that add the rights of one of the server's own roles. Valkey 9.2 has such roles."""
    roles: set[str] = set()
    for rule in split_rules(rules):
        if rule.startswith("role="):
            roles.update(f"role={name}" for name in rule.removeprefix("role=").split(","))
    return frozenset(roles)


def names_databases(rule: str) -> bool:
    """Whether a rule says which databases a user may use. Valkey 9.1 has such rules."""
    return rule in ("alldbs", "resetdbs") or rule.startswith("db=")


def _databases(rules: Iterable[str]) -> frozenset[str]:
    """The last rule for databases decides. Empty if it allows all."""
    *_, last = "alldbs", *filter(names_databases, rules)
    if last.startswith("db="):
        return frozenset(f"db={number}" for number in last.removeprefix("db=").split(","))
    return frozenset({last} - {"alldbs"})


def _later_rules(words: Iterable[str]) -> frozenset[str]:
    """The last rule for each command and category that Redis 7.0 does not have. Later servers keep these as written.

    `allowed` does not know their categories, so it would miss the effect of ``-hpttl`` after ``+@read``.
    """
    rules: dict[str, str] = {}
    for word in words:
        sign, name = word[:1], word[1:].lower()
        if sign not in ("+", "-"):
            continue
        rules = {other: rule for other, rule in rules.items() if name not in ("@all", other.partition("|")[0])}
        if name not in _first_names():
            rules[name] = sign + name
    return frozenset(rules.values())


def first_series(product: str, rule: str) -> tuple[int, int] | None:
    """The first series of `product` with the command or category of a rule, such as ``+get``; None if none has it."""
    name = rule[1:].lower()
    if name in _first_names():
        return 7, 0
    for series, added in _read("commands")["later"][product].items():
        if name in added:
            return Version.parse(series).series
    return None


def command_of(rule: str) -> str:
    """A rule without its limit on the first argument: ``+select|0`` is ``+select``. Subcommands stay."""
    command = rule.partition("|")[0]
    has_subcommands = any(name.startswith(f"{command[1:].lower()}|") for name in _commands())
    return rule if has_subcommands else command


def names() -> tuple[str, ...]:
    """All commands and categories, as written in rules."""
    return tuple(sorted(_first_names() | _later_names()))


def allowed(rules: Iterable[str]) -> frozenset[str]:
    """The commands that rules allow, applied in order. A command with subcommands is replaced by these."""
    found: frozenset[str] = frozenset()
    for rule in rules:
        if rule[:1] not in ("+", "-"):
            continue
        name = rule[1:].lower()
        if name == "@all":  # it also ends the rules for commands that no table has
            found = frozenset()
        found = found | _named(name) if rule[0] == "+" else found - _named(name)
    return found


def _named(name: str) -> frozenset[str]:
    if name == "@all":
        return _leaves()
    if name.startswith("@"):
        return _leaves() & _categories().get(name[1:], frozenset())
    return frozenset(c for c in _leaves() if c.startswith(f"{name}|")) or frozenset({name})


@cache
def _leaves() -> frozenset[str]:
    """All commands, without those that need a subcommand, such as CONFIG."""
    return _commands() - {name.partition("|")[0] for name in _commands() if "|" in name}


@cache
def _commands() -> frozenset[str]:
    return frozenset(name for name in names() if not name.startswith("@"))


@cache
def _first_names() -> frozenset[str]:
    """The commands and categories of Redis 7.0, which all supported servers have."""
    return frozenset({"@all", *(f"@{name}" for name in _categories())}).union(*_categories().values())


@cache
def _later_names() -> frozenset[str]:
    products = _read("commands")["later"].values()
    return frozenset(name for series in products for added in series.values() for name in added)


@cache
def _categories() -> Mapping[str, frozenset[str]]:
    return {name: frozenset(commands) for name, commands in _read("commands")["categories"].items()}


@cache
def _read(name: str) -> Mapping[str, Any]:
    return tomllib.loads((files(__package__) / "data" / f"{name}.toml").read_text("utf-8"))
