"""How a change of a directive can harm data or clients: its `Effect`, from `data/effects.toml`.

`server.setting_harms` decides whether a change is harmful.
"""

from __future__ import annotations

import tomllib
from collections.abc import Mapping
from enum import StrEnum
from functools import cache
from importlib.resources import files


class Effect(StrEnum):
    """Kinds of directives whose changes are checked against the running servers.

    `MEMORY`: limit at which a server evicts keys or rejects writes. `DATABASES`: number of databases, which may contain
    keys. `REPLICAS`: replicas without which a primary rejects writes. `CONNECTIONS`: maximum number of clients. `IDLE`:
    time after which idle clients are disconnected. `BUFFERS`: memory at which a client is disconnected. `DURABILITY`:
    data that a crash may lose. `DISK_ERRORS`: whether writes are rejected while snapshots fail.
    """

    MEMORY = "memory"
    DATABASES = "databases"
    REPLICAS = "replicas"
    CONNECTIONS = "connections"
    IDLE = "idle"
    BUFFERS = "buffers"
    DURABILITY = "durability"
    DISK_ERRORS = "disk-errors"


def effect_of(name: str) -> Effect | None:
    """The effect of a directive; None if changes can't harm data or clients. Does not know aliases."""
    return _judged().get(name.lower())


@cache
def _judged() -> Mapping[str, Effect]:
    listed = tomllib.loads((files(__package__) / "data" / "effects.toml").read_text("utf-8"))
    return {name: Effect(kind) for kind, names in listed["judged"].items() for name in names}
