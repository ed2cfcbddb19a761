"""Gives a script the functions of `small_steps.lua`, which bound what it reads by bytes."""

from __future__ import annotations

from functools import cache
from importlib.resources import files


@cache
def with_small_steps(script: bytes) -> bytes:
    """Insert the functions after the first line, which must be a shebang or a comment."""
    first, _, rest = script.partition(b"\n")
    return b"\n".join((first, files(__package__).joinpath("small_steps.lua").read_bytes(), rest))
