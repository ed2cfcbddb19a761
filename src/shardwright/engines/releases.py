"""The release series of each product, from `data/releases.toml`."""

from __future__ import annotations

import tomllib
from dataclasses import dataclass
from functools import cache
from importlib.resources import files
from typing import Any

from shardwright.engines.version import Version

PRODUCTS = ("redis", "valkey")


@dataclass(frozen=True, slots=True)
class Series:
    """A major and minor number, and the RDB format that it writes. `known`: whether our tables have its types."""

    number: tuple[int, int]
    format: int
    known: bool


@cache
def released(product: str) -> tuple[Series, ...]:
    """The supported series of one of `PRODUCTS`, oldest first."""
    rows = release_data()[product]["series"]
    return tuple(Series(Version.parse(row["number"]).series, row["format"], row.get("known", True)) for row in rows)


def known_series(product: str) -> tuple[tuple[int, int], ...]:
    """The numbers of the series whose types our tables have, oldest first."""
    return tuple(series.number for series in released(product) if series.known)


@cache
def release_data() -> dict[str, Any]:
    """The content of the file."""
    return tomllib.loads(files("shardwright.engines").joinpath("data", "releases.toml").read_text(encoding="utf-8"))
