"""The base of all sections of `cluster.yml`, and the type of paths in them."""

from __future__ import annotations

import re
from types import NoneType, UnionType
from typing import Annotated, Any, Union, get_args, get_origin

from pydantic import AfterValidator, BaseModel, ConfigDict, ValidationInfo, field_validator

from shardwright.spec.values import names

PathText = Annotated[str, AfterValidator(names.path)]
AnyPath = Annotated[str, AfterValidator(names.short_path)]


class Section(BaseModel):
    """Base of all sections."""

    model_config = ConfigDict(extra="forbid", strict=True, frozen=True, hide_input_in_errors=True, defer_build=True)

    @field_validator("*", mode="before")
    @classmethod
    def _as_meant(cls, value: object, info: ValidationInfo) -> object:
        return as_meant(cls.model_fields[str(info.field_name)].annotation, value)


def as_meant(kind: Any, value: object) -> object:
    """The value in the type of its field. Quotes, as templates write them, don't matter where that leaves no doubt."""
    origin, arguments = get_origin(kind), [one for one in get_args(kind) if one is not NoneType]
    if origin is Annotated or (origin in (Union, UnionType) and len(arguments) == 1):
        return as_meant(arguments[0], value)
    if origin is list and isinstance(value, list):
        return [as_meant(arguments[0], item) for item in value]
    if origin is dict and isinstance(value, dict):
        return {key: as_meant(arguments[1], item) for key, item in value.items()}
    if kind is str and type(value) is int:
        return str(value)
    if kind is int and isinstance(value, str) and re.fullmatch(r"0|[1-9][0-9]{0,17}", value):
        return int(value)
    is_switch = origin is None and isinstance(kind, type) and issubclass(kind, bool | Section)  # as in  tls: true
    return {"true": True, "false": False}.get(value.lower(), value) if is_switch and isinstance(value, str) else value
