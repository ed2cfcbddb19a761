"""The engines of Linux distributions, from `data/systems.toml`: names of packages and services, and versions."""

from __future__ import annotations

import tomllib
from collections.abc import Mapping
from dataclasses import dataclass
from enum import StrEnum
from functools import cache
from importlib.resources import files
from typing import Any

from shardwright.engines.version import Version


class Family(StrEnum):
    """Operating systems that use the same package and unit names."""

    DEBIAN = "debian"
    EL = "el"
    ALPINE = "alpine"


@dataclass(frozen=True, slots=True)
class Release:
    """A series of an engine that a system has. `source` says where, in words."""

    product: str
    series: tuple[int, int]
    source: str

    @property
    def number(self) -> str:
        """The series as text, such as ``7.0``."""
        return f"{self.series[0]}.{self.series[1]}"


@dataclass(frozen=True, slots=True)
class System:
    """One release of a distribution, or of several that are built from the same sources."""

    title: str
    ids: tuple[str, ...]
    version: str
    releases: tuple[Release, ...]


@cache
def _data() -> dict[str, Any]:
    return tomllib.loads(files("shardwright.engines").joinpath("data", "systems.toml").read_text(encoding="utf-8"))


def names_by_family(product: str, kind: str) -> Mapping[Family, tuple[str, ...]]:
    """The ``packages``, ``services`` or ``sentinel_services`` of a product."""
    return {Family(family): tuple(products[product][kind]) for family, products in _data()["families"].items()}


def systems() -> tuple[System, ...]:
    """All systems whose versions are known."""
    return tuple(
        System(row["title"], tuple(row["ids"]), row["version"], tuple(map(_release, row["releases"])))
        for row in _data()["systems"]
    )


def releases_of(os_id: str, os_version: str) -> tuple[Release, ...]:
    """The engines of the system with this ID and VERSION_ID in its os-release; empty if it is not known."""
    for system in systems():
        if os_id in system.ids and f"{os_version}.".startswith(f"{system.version}."):
            return system.releases
    return ()


def _release(row: Mapping[str, str]) -> Release:
    return Release(row["product"], Version.parse(row["series"]).series, row["source"])
