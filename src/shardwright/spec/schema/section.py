"""The base of all sections of `cluster.yml`, and the type of paths in them."""

from __future__ import annotations

from typing import Annotated

from pydantic import AfterValidator, BaseModel, ConfigDict

from shardwright.spec.values import names

PathText = Annotated[str, AfterValidator(names.path)]


class Section(BaseModel):
    """Base of all sections."""

    model_config = ConfigDict(extra="forbid", strict=True, frozen=True, hide_input_in_errors=True, defer_build=True)
