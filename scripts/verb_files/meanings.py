"""What an option means for one verb, for the manual and the roles."""

from __future__ import annotations

from shardwright.app.options.table import OPTIONS, default_of
from shardwright.app.verbs import Verb


def meaning_of(verb: Verb, name: str) -> str:
    """The meaning, with the default unless that is "off" or "none"."""
    if name in verb.meanings:
        return verb.meanings[name]
    option, value = OPTIONS[name], default_of(name)
    if option.default:
        return f"{option.meaning} Default: {option.default}."
    if value:
        return f"{option.meaning} Default: {str(value).lower()}."
    return option.meaning


def as_cell(text: str) -> str:
    """The text for a cell of a Markdown table."""
    return text.replace("*", r"\*").replace("|", r"\|")
