"""What a drill breaks, and its result, as values: `DrillTarget`, `ShardWrites`, `DrillOutcome`."""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum

from shardwright.model.seat import Seat


class DrillKind(StrEnum):
    """`PROCESS`: kill the server of one primary. `HOST`: disconnect a host and kill its servers. `ZONE`: disconnect the
    hosts of a zone from all others."""

    PROCESS = "process"
    HOST = "host"
    ZONE = "zone"


@dataclass(frozen=True, slots=True)
class DrillTarget:
    """What the drill breaks: `name` is the node, host or zone; `shards` are those whose primary is in it."""

    kind: DrillKind
    name: str
    nodes: tuple[Seat, ...]
    shards: tuple[str, ...]

    def __str__(self) -> str:
        what = {DrillKind.PROCESS: "the server", DrillKind.HOST: "host", DrillKind.ZONE: "zone"}[self.kind]
        return f"{what} {self.name}"


@dataclass(frozen=True, slots=True)
class ShardWrites:
    """The results of the writes to one shard.

    Attributes:
        shard: its name.
        acknowledged: number of acknowledged writes.
        refused: number of writes that the servers rejected.
        unknown: number of writes without an answer.
        gap: longest time without an acknowledged write, in seconds.
        read_gap: longest time without an answered read, in seconds.
        lost: number of acknowledged writes that are gone; None if they could not be read back.
        window: when the first and the last lost write were acknowledged, in seconds after the fault.
    """

    shard: str
    acknowledged: int
    refused: int
    unknown: int
    gap: float
    read_gap: float
    lost: int | None
    window: tuple[float, float] | None = None


@dataclass(frozen=True, slots=True)
class DrillOutcome:
    """The result of a drill.

    Attributes:
        target: what was broken.
        told: results of the writes, by shard, in order.
        node_timeout: seconds without an answer after which servers count as down.
        interval: seconds between two writes to one shard.
        served_after: seconds from the fault until all shards accepted writes again and kept doing so; None if they did
            not before the fault was lifted.
        whole_after: seconds from the end of the fault until the cluster was whole; None if it was not within the limit.
        lacking: what the cluster still lacked at that limit.
        failovers: (shard, primary before, primary after).
        left: number of the drill's keys that could not be deleted; they expire.
    """

    target: DrillTarget
    told: tuple[ShardWrites, ...]
    node_timeout: float
    interval: float
    served_after: float | None
    whole_after: float | None
    lacking: str = ""
    failovers: tuple[tuple[str, str, str], ...] = ()
    left: int = 0
