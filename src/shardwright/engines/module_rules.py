"""ACL rules that depend on a server's version or modules: those that a role adds, and those that users write. Pure.

No table lists all commands of a module, because `cluster.yml` does not say which version of it a file holds. The prefix
of a name says which module it needs. A trial server with that module then judges the name.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence

from shardwright.engines.acl_roles import Role, command_of, conditional_rules, first_series
from shardwright.engines.known_modules import KNOWN
from shardwright.engines.version import Version, VersionRange
from shardwright.model.rule_need import RuleNeed, Series
from shardwright.model.server_modules import Module

OLDEST: Series = (7, 0)
PRODUCTS = ("redis", "valkey")
CATEGORIES = {
    "@json": "json",
    "@search": "search",
    "@timeseries": "timeseries",
    **dict.fromkeys(("@bloom", "@cuckoo", "@cms", "@topk", "@tdigest"), "bloom"),
}
"""The categories that the known modules add, each with the name of its module in `cluster.yml`."""
_PREFIXES = {
    "json": "json",
    **dict.fromkeys(("ft", "_ft", "search"), "search"),
    **dict.fromkeys(("ts", "timeseries"), "timeseries"),
    **dict.fromkeys(("bf", "cf", "cms", "topk", "tdigest"), "bloom"),
}
"""What stands before the dot in their commands."""
_WITH_CATEGORIES = (("redis", (7, 4)), ("valkey", (8, 0)))
"""From these series on, a module can add a category."""
_ANY = tuple((product, OLDEST) for product in PRODUCTS)
_VECTOR_SETS = re.compile("v(add|card|dim|emb|getattr|info|ismember|links|randmember|range|rem|setattr|sim)")
_VECTOR_SIGN = "VISMEMBER"


def module_named_by(rule: str) -> str:
    """The known module that has the command or category of a rule, by its name in `cluster.yml`; empty if none has."""
    name = rule[1:].lower()
    prefix, dot, _ = name.partition(".")
    return _PREFIXES.get(prefix, "") if dot else CATEGORIES.get(name, "")


def providers(rule: str, modules: Sequence[Module]) -> tuple[Module, ...]:
    """Those of the modules that may have a name that the engine lacks. An unknown module may have any name."""
    kind = module_named_by(rule)
    named = tuple(module for module in modules if _kind_of(module) == kind)
    return named or tuple(module for module in modules if not _kind_of(module))


def need_of(product: str, rule: str, modules: Sequence[Module]) -> RuleNeed | None:
    """What a server needs for a rule of `cluster.yml`; None if all accept it, or if no table or module explains it."""
    first = _first_series(product, rule)
    if first == OLDEST:
        return None
    if first is not None:
        firsts = ((name, _first_series(name, rule)) for name in PRODUCTS)
        since = tuple((name, series) for name, series in firsts if series is not None)
        return RuleNeed(rule, since, sign=_VECTOR_SIGN if _VECTOR_SETS.fullmatch(rule[1:].lower()) else "")
    if needed := providers(rule, modules):
        return RuleNeed(rule, _WITH_CATEGORIES if rule[1] == "@" else _ANY, needed)
    return None


def is_too_new(product: str, version: Version, rule: str) -> bool:
    """Whether only later versions accept this rule, whatever their modules."""
    first = _first_series(product, rule)
    if first is None and rule[1:2] == "@":
        first = dict(_WITH_CATEGORIES)[product]
    return first is not None and version.series < first


def role_needs(role: Role, product: str, versions: VersionRange, modules: Sequence[Module]) -> Iterator[RuleNeed]:
    """The rules that a role adds on those servers that know them, as far as `versions` and `modules` allow such servers."""
    for row in conditional_rules(role):
        since = {name: Version.parse(text).series for name, text in row.get("since", {}).items()} or dict(_ANY)
        if product not in since or (versions.high is not None and versions.high <= Version(*since[product])):
            continue
        needed = tuple(module for module in modules if _kind_of(module) == row.get("module"))
        if "module" in row and not needed:
            continue
        for rule in row["commands"]:
            yield RuleNeed(rule, tuple(since.items()), needed, of_role=True, sign=row["sign"])


def _first_series(product: str, rule: str) -> Series | None:
    return first_series(product, command_of(rule))


def _kind_of(module: Module) -> str:
    """The key of `KNOWN` that a module's name or file stands for; empty if it is unknown."""
    for kind, known in KNOWN.items():
        if module.name in (kind, *known.names) or (not module.name and module.path.endswith(f"/{known.file}")):
            return kind
    return ""
