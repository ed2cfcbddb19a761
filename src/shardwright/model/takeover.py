"""Values of a takeover, which replaces the process of a server that something else has started by our service."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class OldFiles:
    """Where a server or Sentinel that we did not start keeps its state, as it reports that just before its stop.

    Attributes:
        config: the path of its configuration file; empty if it has none.
        directory: its data directory; empty for a Sentinel, whose state is in `config`.
        snapshot: the name of its snapshot; empty if it saves none when it stops.
        aof_directory, aof_name: the names of its append-only files; empty if it writes none.
        nodes: the name of its list of nodes; empty outside a Redis Cluster.
        primary: address and port of its primary, with a blank between them; empty for a primary.
        ports: its client ports without and with TLS; 0 if it has none.
        memory: the bytes that it uses.
        saves_once: it keeps nothing on disk, and was told to save `snapshot` when it stops.
    """

    config: str
    directory: str = ""
    snapshot: str = ""
    aof_directory: str = ""
    aof_name: str = ""
    nodes: str = ""
    primary: str = ""
    ports: tuple[int, int] = (0, 0)
    memory: int = 0
    saves_once: bool = False
