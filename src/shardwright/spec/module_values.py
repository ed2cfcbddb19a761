"""Checks single values of an item of `modules`. Pure, like `names`."""

from __future__ import annotations

import re

from shardwright.spec import names
from shardwright.spec.names import quoted, refuse
from shardwright.spec.single_values import MAX_SETTING


def name(text: str) -> str:
    """The name of a module."""
    if not re.fullmatch(r"[A-Za-z0-9_-]{1,64}", text):
        raise refuse("module-malformed", quoted(text), "a name of letters, digits, _ and -")
    return text


def path(text: str) -> str:
    """The absolute path of a module's file."""
    if " " in text:
        raise refuse("module-malformed", quoted(text), "only the path", "write the other words under arguments")
    if not re.fullmatch(r"(/(?!\.\.?(/|$))[^/]+)+", names.path(text)):
        raise refuse("module-malformed", quoted(text), "the absolute path of a file, without . or ..")
    return text


def argument(text: str) -> str:
    """One argument of a module."""
    if not text.isprintable() or len(text) > MAX_SETTING:
        raise refuse("module-malformed", quoted(text), f"one line of at most {MAX_SETTING:,} characters")
    return text


def key_type(text: str) -> str:
    """The type of a module's keys. Servers allow only such names."""
    if not re.fullmatch(r"[A-Za-z0-9_-]{9}", text):
        raise refuse("module-malformed", quoted(text), "9 letters, digits, _ or -", "copy the reply to TYPE KEY")
    return text
