"""The settings of a fake server: names, defaults, and the error messages of CONFIG SET.

Only settings that the simulation uses have an effect. All others are just stored, so that a deploy can read them back.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Mapping
from functools import cache

from shardwright.engines import engine_of, is_live, tables_in
from shardwright.engines.version import Version
from shardwright.errors import SpecError

_COMMON = {
    "databases": "16",
    "requirepass": "",
    "masterauth": "",
    "masteruser": "",
    "appendonly": "no",
    "appendfsync": "everysec",
    "save": "",
    "maxmemory": "0",
    "maxmemory-policy": "noeviction",
    "cluster-enabled": "yes",
    "cluster-node-timeout": "15000",
    "cluster-replica-no-failover": "no",
    "cluster-replica-validity-factor": "10",
    "cluster-require-full-coverage": "yes",
    "cluster-migration-barrier": "1",
    "cluster-allow-replica-migration": "yes",
    "cluster-announce-ip": "",
    "min-replicas-to-write": "0",
    "min-replicas-max-lag": "10",
    "repl-diskless-sync-delay": "5",
    "repl-diskless-sync-max-replicas": "0",
    "repl-timeout": "60",
    "repl-ping-replica-period": "10",
    "repl-backlog-size": "1048576",
}
_ALIASES = {
    "primaryauth": "masterauth",
    "primaryuser": "masteruser",
    "cluster-slave-no-failover": "cluster-replica-no-failover",
    "cluster-slave-validity-factor": "cluster-replica-validity-factor",
    "min-slaves-to-write": "min-replicas-to-write",
    "min-slaves-max-lag": "min-replicas-max-lag",
}
_NUMBERS = frozenset(name for name, value in _COMMON.items() if value.isdigit() and name != "maxmemory")


def defaults(product: str) -> dict[str, str]:
    """The default settings of `product`."""
    return _COMMON | ({"repl-backlog-size": "10485760"} if product == "valkey" else {})


@cache
def lines_of(text: str) -> Mapping[str, str]:
    """The values in a configuration file. The names of `user` and `sentinel` lines have two words."""
    values: dict[str, str] = {}
    for words in (shlex.split(line) for line in text.splitlines() if line[:1].isalpha()):
        length = 2 if words[0] in ("user", "sentinel") else 1
        values[" ".join(words[:length])] = " ".join(words[length:])
    return values


@cache
def settings_in(text: str, product: str, version: str) -> Mapping[str, str]:
    """The settings of a server that starts from this file."""
    table = tables_in(product, Version.parse(version))[-1]
    defaults = {name: directive.default or "" for name, directive in table.directives.items()}
    lines = {name: value for name, value in lines_of(text).items() if " " not in name}
    return {canonical(name): shown(name, value) for name, value in (*defaults.items(), *lines.items())}


def canonical(name: str) -> str:
    """The name under which a setting is stored."""
    return _ALIASES.get(name.lower(), name.lower())


def names(pattern: str, settings: dict[str, str], product: str) -> dict[str, str]:
    """The names that CONFIG GET returns for an exact name, each with the name under which it is stored."""
    name = pattern.lower()
    if name.startswith("primary") and product != "valkey":
        return {}
    return {name: canonical(name)} if canonical(name) in settings else {}


def refusal(name: str, value: str, settings: dict[str, str], product: str, version: str) -> str | None:
    """The error of CONFIG SET for this value; None if the value is accepted."""
    kept = canonical(name)
    if kept not in settings:
        return f"ERR Unknown option or number of arguments for CONFIG SET - '{name}'"
    failed = f"ERR CONFIG SET failed (possibly related to argument '{name}') - "
    if not _live(kept, product, version):
        return failed + "can't set immutable config"
    if kept in _NUMBERS and not shown(kept, value).lstrip("-").isdigit():
        return failed + "argument couldn't be parsed into an integer"
    if kept in _NUMBERS and value.startswith("-"):
        return failed + "argument must be between 0 and 9223372036854775807 inclusive"
    is_switch = _COMMON.get(kept, settings[kept]) in ("yes", "no") and kept != "tls-auth-clients"
    if is_switch and value not in ("yes", "no"):
        return failed + "argument must be 'yes' or 'no'"
    return failed + "Invalid locale name" if is_unusable(kept, value) else None


def is_unusable(name: str, value: str) -> bool:
    """Whether a well-formed value fails on the host, both live and at a start."""
    return name == "locale-collate" and value not in ("", "C")


def shown(name: str, value: str) -> str:
    """A value as CONFIG GET shows it: sizes are converted to bytes."""
    found = re.fullmatch(r"(\d+)(b|k|kb|m|mb|g|gb)?", value.lower())
    if name not in ("maxmemory", "repl-backlog-size") or found is None:
        return value
    unit = found[2] or "b"
    base = 1024 if unit.endswith("b") else 1000
    return str(int(found[1]) * base ** "bkmg".index(unit[0]))


def _live(name: str, product: str, version: str) -> bool:
    try:
        return is_live(engine_of(product), Version.parse(version), name)
    except SpecError:
        return name != "cluster-enabled"
