"""Checks the patterns and command rules of a user in `cluster.yml`, which extend its role.

Errors show a rule only if it can't be a password.
"""

from __future__ import annotations

import re

from shardwright.spec.names import quoted, refuse


def pattern(text: str) -> str:
    """One pattern of keys or channels; raises a pydantic error if it is malformed."""
    if re.fullmatch(r"(%(R|W|RW)~)?[!-~]+", text) and not text.startswith(("~", "&")):
        return text
    wanted = "one pattern without blanks, such as shop:*; %R~shop:* may only be read"
    raise refuse("pattern-malformed", quoted(text), wanted, "one list item for each, without the ~ or & of ACL rules")


def rule(text: str) -> str:
    """One command or category to allow or deny; raises a pydantic error if it is malformed."""
    if re.fullmatch(r"[+-](@[a-z]+|[a-z][a-z0-9_-]*(\|[a-z0-9-]+)?)", text, re.IGNORECASE):
        return text.lower()
    if text[:1] in ("~", "%", "&"):
        field = "channels" if text[0] == "&" else "keys"
        raise refuse("rule-malformed", quoted(text), "a command or category", f"write patterns under {field}")
    found = f"text of {len(text)} characters, not shown"  # it may be a password
    wanted = "a rule such as +info, -keys, +@read or +config|get"
    raise refuse("rule-malformed", found, wanted, "passwords go into password, as {env: NAME} or {file: PATH}")
