"""Checks an ACL rule of the spec against the commands that an engine has. Pure.

A server does not start if a rule names a command that it lacks. As with `settings`, a rule is valid for a range of
versions if any of them has it, and a version that is newer than all tables judges for itself. So does a module.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from difflib import get_close_matches

from shardwright.engines.acl_roles import first_series, names, words_of
from shardwright.engines.directives import is_newer_than_known, newer_advice, tables
from shardwright.engines.module_rules import CATEGORIES, is_too_new, module_named_by, providers
from shardwright.engines.version import Version, VersionRange
from shardwright.errors import Problem
from shardwright.model.server_modules import Module

UNCHECKED = "rule-unchecked"
"""The one code of `check_rule` that is only a warning."""


def check_rule(
    product: str, version: Version | VersionRange, rule: str, modules: Sequence[Module] = ()
) -> tuple[Problem, ...]:
    """The problem with a rule such as ``-xdelex`` or ``+@read``, if there is one: ``rule-unknown`` or `UNCHECKED`."""
    first = first_series(product, rule)
    if first is not None and _reaches(version, first):
        return ()
    found, wanted = f'"{rule[:60]}"', f"a command or category of {product}"
    if str(version) != "any":
        wanted += f" {version}"
    if first is None and providers(rule, modules):
        if not isinstance(version, Version) or not is_too_new(product, version, rule):
            return ()
        hint = "name the module's commands instead: in this version, a module can't add a category"
        return (Problem("rule-unknown", rule, found, wanted, hint),)
    if first is None and (module := module_named_by(rule)):
        return (Problem("rule-unknown", rule, found, wanted, f"it needs a module: add {module} to modules"),)
    if is_newer_than_known(product, version):
        found += f", which {tables(product)[-1].series} does not have"
        hint = "shardwright knows no newer version, so the servers judge it: they do not start if it is wrong"
        return (Problem(UNCHECKED, rule, found, wanted, hint),)
    return (Problem("rule-unknown", rule, found, wanted, _hint(product, rule, first)),)


def command_rules(rules: Iterable[str]) -> tuple[str, ...]:
    """The rules for commands and categories, also those in selectors."""
    return tuple(word for word in words_of(rules) if word.startswith(("+", "-")))


def _reaches(version: Version | VersionRange, series: tuple[int, int]) -> bool:
    if isinstance(version, Version):
        return version.series >= series
    return version.high is None or version.high > Version(*series)


def _hint(product: str, rule: str, first: tuple[int, int] | None) -> str:
    if first is not None:
        return f'remove it, or ask for version ">={first[0]}.{first[1]}"'
    other = "valkey" if product == "redis" else "redis"
    if first_series(other, rule) is not None:
        return f"remove it: only {other} has it; {newer_advice(product)}"
    near = get_close_matches(rule[1:].lower(), (*names(), *CATEGORIES), n=1, cutoff=0.55)
    return f"did you mean {near[0]}?" if near else f"remove it; {newer_advice(product)}"
