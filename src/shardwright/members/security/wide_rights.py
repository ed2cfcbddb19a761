"""Finds users of `cluster.yml` whose rights reach further than their role or their keys suggest. Pure.

ACL rules can't exclude one channel, and functions belong to no key. So no role can prevent these cases without taking
rights that other applications need. The user has to write the narrower rule.
"""

from __future__ import annotations

from collections.abc import Iterator
from fnmatch import fnmatchcase

from shardwright.engines.acl_roles import Role, allowed
from shardwright.model.report import Finding, Severity
from shardwright.server.greeting_ban import HELLO
from shardwright.spec.model import Security, UserSpec

_CHANGE_FUNCTIONS = frozenset({"function|delete", "function|flush", "function|load", "function|restore"})


def hello_publishers(security: Security) -> Iterator[Finding]:
    """A warning for each application that can make the Sentinels name another primary."""
    for user in _applications(security):
        channels = (rule[1:] for rule in user.rules if rule.startswith("&"))
        if "publish" in allowed(user.rules) and any(_matches(HELLO, channel) for channel in channels):
            message = f"the user {user.name} may publish on {HELLO}, and so make all Sentinels name another primary"
            hint = f'under users.{user.name}, list its channels: channels: ["{user.name}:*"], or channels: [] for none'
            yield Finding("user-steers-sentinels", Severity.WARNING, user.name, message, hint)


def function_writers(security: Security) -> Iterator[Finding]:
    """A warning for each application that is limited to some keys, but can change the functions of all others.

    A rule such as ``+function|load`` shows that this is intended.
    """
    for user in _applications(security):
        has_all_keys = bool({"~*", "%RW~*"} & {*user.rules})
        is_intended = any(rule.lower().startswith("+function") for rule in user.rules)
        if _CHANGE_FUNCTIONS & allowed(user.rules) and not has_all_keys and not is_intended:
            message = f"the user {user.name} is limited to some keys, but may replace or delete all functions"
            hint = f'under users.{user.name}, add rules: ["-function"]; FCALL still works'
            yield Finding("user-changes-functions", Severity.WARNING, user.name, message, hint)


def _applications(security: Security) -> Iterator[UserSpec]:
    return (user for user in security.users if user.role in (Role.APP, Role.READONLY))


def _matches(name: str, pattern: str) -> bool:
    """Whether a glob pattern of the server matches. Its patterns negate with ``^``, and escape with a backslash."""
    return fnmatchcase(name, pattern.replace("[^", "[!").replace("\\", ""))
