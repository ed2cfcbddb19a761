"""`Disk`: what the data directory of one server holds, as a platform has read it.

All times are seconds since 1970, by the clock of the machine that runs shardwright.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from shardwright.model.slots import SlotSet


@dataclass(frozen=True, slots=True)
class Position:
    """How far one copy of a shard has come. An append-only file has no replication history, so times stand in for it.

    Attributes:
        written: when it got its last write, or its files were made; 0 if that is not known.
        complete: it has all writes until this time. Later than `written` only for a primary that was idle.
        error: seconds by which these times may be wrong.
        by_write: whether `written` is the time of a write.
        from_snapshot: whether `written` is only the time of a snapshot. A replica may have lost its link long before.
        tail: a hash of its last writes; empty if unknown.
        history: the replication ID that `offset` counts in; empty if unknown.
        offset: its replication offset in bytes.
        former_history: the replication ID before its last promotion or restart.
        forked: the offset at which it left that history.
        blank: whether it is known to have neither keys nor functions.
        at_least: if the two times are only upper bounds, the time until which it surely has all writes, or 0.
            A rewrite gives a replica's files a new time, however long its link has been down. So does `cp`.
        incomplete: whether its server may have had much more than these files.
        base_size: the bytes of data in its base file, if no write follows that; else 0.
        slots: those of its shard when the files were noted; empty if unknown, and without a cluster.
        of_replica: for files aside, whether their server was a replica.
    """

    written: float = 0.0
    complete: float = 0.0
    error: float = 0.0
    by_write: bool = False
    from_snapshot: bool = False
    tail: str = ""
    history: str = ""
    offset: int = 0
    former_history: str = ""
    forked: int = 0
    blank: bool = False
    at_least: float | None = None
    incomplete: bool = False
    base_size: int = 0
    slots: SlotSet = SlotSet()
    of_replica: bool = False

    @property
    def is_upper_bound(self) -> bool:
        """Whether its data may be much older than its times."""
        return self.at_least is not None


@dataclass(frozen=True, slots=True)
class Start:
    """The last start of a server.

    Attributes:
        time: when it started.
        position: the data that it started with; None if it had no data files.
        allowed: whether an operator or a run has told it to start with this data.
    """

    time: float
    position: Position | None
    allowed: bool = False


@dataclass(frozen=True, slots=True)
class FailedReplica:
    """A replica that a node of a cluster had marked as failed when that node crashed, while the replica's primary was well.

    Attributes:
        node: the replica's ID.
        seen: when it last answered.
        noted: when the node started again. It crashed between these two times.
    """

    node: str
    seen: float
    noted: float


@dataclass(frozen=True, slots=True)
class Disk:
    """The data directory of one server.

    Attributes:
        unknown: why it could not be read, such as ``its host does not answer``; empty if it was read.
        pending: whether it is unknown only for now: the run will mount it, or a preview may not look.
        fenced: whether it is unknown because its machine is known to be off.
        running: whether the platform runs a server on it.
        position: how new its data is; None if it has no data files.
        damage: why the server can't load these files; empty if it can, or if they were not checked.
        crashed: whether its server has not ended in order, or still runs.
        replica: whether its server starts as a replica.
        follows: with Sentinels, the address and port of its primary.
        nodes: in a cluster, the text of its `nodes.conf`.
        start: see `Start`; None if the server started as a replica, or the guard has not noted it.
        aside: the data files that the server keeps aside, by their directory.
        reported: those of these directories that may expire, because a run has found that the primary has their writes.
        newer: those of them in which a run has found writes that the shard lacks. They don't expire.
        replica_start: like `start`, if the server started as a replica.
        waiting: why its guard waits, or has refused the start; empty if it does neither.
        failed_replicas: see `FailedReplica`.
        replaced: the directories of `aside` with the files of a primary that was replaced while it was cut off.
        missed: whether it is unknown although the run has tried to mount and read it, as its copy may have to lead.
        still_persists: whether its configuration has persistence, although `cluster.yml` describes a plain cache.
    """

    unknown: str = ""
    pending: bool = False
    fenced: bool = False
    running: bool = False
    position: Position | None = None
    damage: str = ""
    crashed: bool = False
    replica: bool = False
    follows: tuple[str, int] | None = None
    nodes: str = ""
    start: Start | None = None
    aside: Mapping[str, Position] = field(default_factory=dict)
    reported: frozenset[str] = frozenset()
    newer: frozenset[str] = frozenset()
    replica_start: Start | None = None
    waiting: str = ""
    failed_replicas: tuple[FailedReplica, ...] = ()
    replaced: frozenset[str] = frozenset()
    missed: bool = False
    still_persists: bool = False


NOT_LOOKED_AT = Disk(unknown="its disk was not checked")
