"""The fields of one item of `modules`. Rules between them are in `spec.modules`."""

from __future__ import annotations

from typing import Annotated, Any

from pydantic import AfterValidator, BeforeValidator, Field, model_validator

from shardwright.spec import module_values, single_values
from shardwright.spec.section import PathText, Section


class ModuleSection(Section):
    """A module. ``json`` is short for ``{name: json}``, and ``/opt/a.so`` for ``{path: /opt/a.so}``."""

    name: Annotated[str, AfterValidator(module_values.name)] = Field(
        default="", description="json, bloom, timeseries or search; with a path, the name in MODULE LIST"
    )
    path: Annotated[str, AfterValidator(module_values.path)] = Field(
        default="", description="its file on the hosts, or in the image"
    )
    arguments: list[Annotated[str, AfterValidator(module_values.argument)]] = Field(
        default=[], description="words that it gets when it is loaded"
    )
    settings: dict[str, Annotated[str, BeforeValidator(single_values.setting)]] = Field(
        default={}, description="its own directives"
    )
    types: list[Annotated[str, AfterValidator(module_values.key_type)]] = Field(
        default=[], description="types of its keys, as TYPE names them"
    )
    local: PathText = Field(default="", description="its file on this machine, for backups; default: path")

    @model_validator(mode="before")
    @classmethod
    def _short_form(cls, data: Any) -> Any:
        if not isinstance(data, str):
            return data
        return {"path" if "/" in data or "." in data else "name": data}
