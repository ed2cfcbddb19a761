"""The fields of one item of `modules`."""

from __future__ import annotations

import re
from typing import Annotated, Any

from pydantic import AfterValidator, BeforeValidator, Field, model_validator

from shardwright.model.input_limits import SETTING_CHARACTERS
from shardwright.spec.schema.section import PathText, Section
from shardwright.spec.values import names, single_values
from shardwright.spec.values.names import quoted, refuse


def _check_name(text: str) -> str:
    """The name of a module."""
    if not re.fullmatch(r"[A-Za-z0-9_-]{1,64}", text):
        raise refuse("module-malformed", quoted(text), "a name of letters, digits, _ and -")
    return text


def _check_path(text: str) -> str:
    """The absolute path of a module's file."""
    if " " in text:
        raise refuse("module-malformed", quoted(text), "only the path", "write the other words under arguments")
    if not re.fullmatch(r"(/(?!\.\.?(/|$))[^/]+)+", names.path(text)):
        raise refuse("module-malformed", quoted(text), "the absolute path of a file, without . or ..")
    return text


def _check_argument(text: str) -> str:
    """One argument of a module."""
    if not text.isprintable() or len(text) > SETTING_CHARACTERS:
        raise refuse("module-malformed", quoted(text), f"one line of at most {SETTING_CHARACTERS:,} characters")
    return text


def _check_key_type(text: str) -> str:
    """The type of a module's keys. Servers allow only such names."""
    if not re.fullmatch(r"[A-Za-z0-9_-]{9}", text):
        raise refuse("module-malformed", quoted(text), "9 letters, digits, _ or -", "copy the reply to TYPE KEY")
    return text


class ModuleSection(Section):
    """A module. ``json`` is short for ``{name: json}``, and ``/opt/a.so`` for ``{path: /opt/a.so}``."""

    name: Annotated[str, AfterValidator(_check_name)] = Field(
        default="", description="json, bloom, timeseries or search; with a path, the name in MODULE LIST"
    )
    path: Annotated[str, AfterValidator(_check_path)] = Field(
        default="", description="its file on the hosts, or in the image"
    )
    arguments: list[Annotated[str, AfterValidator(_check_argument)]] = Field(
        default=[], description="words that it gets when it is loaded"
    )
    settings: dict[str, Annotated[str, BeforeValidator(single_values.setting)]] = Field(
        default={}, description="its own directives"
    )
    types: list[Annotated[str, AfterValidator(_check_key_type)]] = Field(
        default=[], description="types of its keys, as TYPE names them"
    )
    local: PathText = Field(default="", description="its file on this machine, for backups; default: path")

    @model_validator(mode="before")
    @classmethod
    def _short_form(cls, data: Any) -> Any:
        if not isinstance(data, str):
            return data
        return {"path" if "/" in data or "." in data else "name": data}
