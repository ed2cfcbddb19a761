"""The ACL rules that make a server refuse the greetings of Sentinels during a planned failover. Pure.

A Sentinel publishes a greeting on each server every 2 s. A pause of writes holds that back, and with it all that follows on
this connection. So Sentinels take a paused primary for down, replace it, and can't demote it. A refused greeting blocks
nothing, and Sentinels also greet each other directly.

Clients may share the user of the Sentinels, so a selector keeps the other channels open. The usual rules can be read from
the changed ones: a later run needs no record.
"""

from __future__ import annotations

from shardwright.engines.acl_roles import allowed, is_selector, split_rules
from shardwright.model.wire import Command
from shardwright.server.commands import acl_set_user

HELLO = "__sentinel__:hello"
"""The channel on servers through which Sentinels tell each other the current primary."""
_MARK = "&shardwright:failover"
"""A channel that tells our selector from those of the user."""


def is_banned(rules: str) -> bool:
    """Whether these rules of ACL LIST have the ban."""
    return any(map(_is_ours, split_rules(rules)))


def without_ban(rules: str) -> str:
    """The rules that a user had before the ban."""
    if not is_banned(rules):
        return rules
    parts = split_rules(rules)
    root = [rule for rule in parts if not is_selector(rule) and rule != "-publish"]
    if "publish" not in allowed(root):
        root.append("+publish")
    selectors = [rule for rule in parts if is_selector(rule) and not _is_ours(rule)]
    return " ".join((*root, *selectors))


def ban_greetings(user: str, rules: str) -> Command:
    """Ban them for a user whose usual `rules` allow PUBLISH. It replaces an earlier ban."""
    channels = [rule for rule in split_rules(rules) if rule.startswith("&") and rule != f"&{HELLO}"]
    if "&*" in channels:
        # ACLs can't exclude a channel. These patterns match the empty name, and all that begin or end differently.
        channels = ["&", f"&*[^{HELLO[-1]}]"]
        channels += [f"&{HELLO[:length]}[^{letter}]*" for length, letter in enumerate("__sentinel__")]
    return *lift_ban(user, rules), "-publish", f"({' '.join((_MARK, *channels))} +publish)"


def lift_ban(user: str, rules: str) -> Command:
    """Give a user the commands and selectors of its usual `rules` again."""
    kept = [rule for rule in split_rules(rules) if rule[0] in "+-("]
    return acl_set_user(user, "clearselectors", "-@all", *kept)


def _is_ours(rule: str) -> bool:
    return is_selector(rule) and _MARK in rule.strip("()").split()
