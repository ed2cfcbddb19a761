"""Finds wanted settings that a server does not run with. Compares like the engine: `1gb` equals `1073741824`."""

from __future__ import annotations

from collections.abc import Mapping
from functools import lru_cache

from shardwright.engines import engine_of, same
from shardwright.engines import is_live as engine_is_live
from shardwright.engines.version import Version
from shardwright.errors import SpecError


def differing_settings(
    wanted: Mapping[str, str], found: Mapping[str, str], product: str, version: str
) -> dict[str, str]:
    """Return the wanted settings, by name, that have another value on a server, or that its version does not know."""
    return {name: value for name, value in wanted.items() if not _holds(name, value, found, product, version)}


def is_live(name: str, product: str, version: str) -> bool:
    """Return whether `CONFIG SET` can change the setting."""
    try:
        return engine_is_live(engine_of(product), Version.parse(version), name)
    except SpecError:
        return False


def _holds(name: str, value: str, found: Mapping[str, str], product: str, version: str) -> bool:
    seen = found.get(name.lower())
    return seen is not None and _is_same(name, value, seen, product, version)


@lru_cache(maxsize=4_096)
def _is_same(name: str, value: str, seen: str, product: str, version: str) -> bool:
    """Most servers have the same values, and each plan compares them all."""
    try:
        return same(engine_of(product), Version.parse(version), name, value, seen)
    except SpecError:
        return value == seen
