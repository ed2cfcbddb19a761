"""`HostDrift`: the part of a drift report that comes from the hosts. A value that platforms create."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from shardwright.model.drift import Drift, Truth
from shardwright.model.seat import Seat
from shardwright.model.start_state import StartState
from shardwright.server.config_lines import ConfigFile


@dataclass(frozen=True, slots=True)
class HostDrift:
    """Differences on the hosts, and data that a mode needs to judge its servers.

    Attributes:
        rows: differences that were found on hosts.
        files: configuration files, by server.
        starts: how servers were started.
        unseen: what was not compared.
    """

    rows: tuple[Drift, ...] = ()
    files: Mapping[Seat, ConfigFile] = field(default_factory=dict)
    starts: Mapping[Seat, StartState] = field(default_factory=dict)
    unseen: tuple[Truth, ...] = (Truth.FIREWALL,)
