"""Checks the patterns and command rules of a user in `cluster.yml`, which extend its role.

Errors show a rule only if it can't be a password.
"""

from __future__ import annotations

import re

from shardwright.engines.acl_roles import is_selector, split_rules, words_of
from shardwright.spec.names import quoted, refuse

_ACL_WORD = re.compile(
    r"(%(R|W|RW)~|[~&])[^\x00-\x20\x7f]*|[+-][@\w.|-]+|db=\d+(,\d+)*|alldbs|resetdbs|resetchannels|skip-sanitize-payload"
)
"""The words in which ACL LIST states rights."""


def acl_text(text: str) -> str:
    """Rights as ACL LIST prints them, without name, flags and passwords; raises a pydantic error for anything else."""
    rules = split_rules(text)
    if any(is_selector(rule) and not rule.endswith(")") for rule in rules):
        raise refuse("rule-malformed", "a ( without its )", "selectors such as (~shop:* +get)")
    for number, word in enumerate(words_of(rules), 1):
        if not _ACL_WORD.fullmatch(word):
            found = f"word {number}, not shown"  # it may be a password
            wanted = "rights as ACL LIST prints them, such as  ~shop:* &* +@read"
            raise refuse("rule-malformed", found, wanted, "leave out the name, on, nopass and all passwords")
    return " ".join(rules)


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
