"""The table of all settings that a run changes for a while. A run that is killed may leave any of them. Pure.

Nothing records an old value. A later run knows a setting by its odd value, and restores that of `cluster.yml`, or the
engine's default. The guard's holds are not here, because no run may undo them early: see `held_servers`.
"""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum, auto

from shardwright.model.plan import Configure
from shardwright.model.seat import Seat
from shardwright.model.wire import Command
from shardwright.server.commands import RELEASE_WRITES, config_set
from shardwright.server.last_save import ON_EXIT


class Undo(Enum):
    """Who undoes a setting that a killed run has left.

    `ANY_RUN`: it serves no purpose without that run. `DEPLOY`: it belongs to work that only a plan can finish; each
    topology has the usual value. `SAME_VERB`: it protects data until its verb ends.
    """

    ANY_RUN = auto()
    DEPLOY = auto()
    SAME_VERB = auto()


@dataclass(frozen=True, slots=True)
class TemporarySetting:
    """One row.

    Attributes:
        name: the directive.
        value: its temporary value; empty if the run computes it.
        purpose: what it is set for, as messages call it.
        undo: see `Undo`.
        default: the engines' default; only for `ANY_RUN`.
        sharded: whether it is set only in clusters, or only outside them; None: in both.
        beside: a setting and value that the server always has, too. Without that, the value is somebody else's.
    """

    name: str
    value: str
    purpose: str
    undo: Undo
    default: str = ""
    sharded: bool | None = None
    beside: tuple[str, str] | None = None

    @property
    def pair(self) -> tuple[str, str]:
        """The name and the temporary value."""
        return self.name, self.value

    def command(self, value: str | None = None) -> Command:
        """Set the temporary value, or this one."""
        return config_set(self.name, self.value if value is None else value)

    def step(self, seat: Seat, value: str | None = None) -> Configure:
        """Like `command`, as a step of a plan."""
        return Configure(seat, self.name, self.value if value is None else value, temporary=True)


_MIN_REPLICAS = "min-replicas-to-write"

RARE_PINGS = TemporarySetting("repl-ping-replica-period", "3600", "failover", Undo.ANY_RUN, "10", sharded=False)
WRITES_WAIT = TemporarySetting(_MIN_REPLICAS, "0", "failover", Undo.ANY_RUN, "0", sharded=False, beside=RARE_PINGS.pair)
PREFERRED_REPLICA = TemporarySetting("replica-priority", "1", "failover", Undo.ANY_RUN, "100", sharded=False)
SAVED_BY_SENTINELS = (RARE_PINGS, WRITES_WAIT, PREFERRED_REPLICA)
"""Sentinels make a server rewrite its file while it has these. An adopted server starts from that file, so it must be
rewritten again when they are undone."""
HIDDEN = TemporarySetting("replica-announced", "no", "first sync", Undo.ANY_RUN, "yes", sharded=False)
"""Sentinels leave such a replica out of `SENTINEL REPLICAS`. The guard sets it, and a run undoes it only after the hold."""
NO_LAST_SAVE = TemporarySetting(ON_EXIT, "nosave", "restart", Undo.ANY_RUN, "default", beside=("appendonly", "yes"))
FAST_GOSSIP = TemporarySetting("cluster-ping-interval", "1", "promotion", Undo.ANY_RUN, "0", sharded=True)
CLOSING_LINKS = TemporarySetting("cluster-link-sendbuf-limit", "1", "change of TLS", Undo.ANY_RUN, "0", sharded=True)
COPY_ON_REQUEST = TemporarySetting(
    "repl-diskless-sync-max-replicas", "1", "first sync or restart", Undo.ANY_RUN, "0", sharded=True
)
"""Lets a held server feed replicas in spite of its endless delay, and spares a restarted replica the usual one."""
NO_COPY_DELAY = TemporarySetting(
    "repl-diskless-sync-delay", "0", "start or restart", Undo.ANY_RUN, "5", sharded=True, beside=COPY_ON_REQUEST.pair
)
NO_CLIENT_LIMIT = TemporarySetting("maxmemory-clients", "137000000000000", "move, restore or import", Undo.ANY_RUN, "0")
STOPPING = TemporarySetting("acllog-max-len", "137", "stop", Undo.ANY_RUN, "128")
"""Only a mark, which ends with the process. It also says that a pause of writes is that of a stop, and safe to end."""
STOP_FENCE = (
    TemporarySetting(_MIN_REPLICAS, "137", "stop", Undo.ANY_RUN, "0", sharded=False),
    TemporarySetting("min-replicas-max-lag", "137", "stop", Undo.ANY_RUN, "10", sharded=False, beside=STOPPING.pair),
)
"""Makes a primary refuse writes. A lag of 0 would turn the first row off."""

NODE_TIMEOUT = TemporarySetting("cluster-node-timeout", "", "first deploy", Undo.DEPLOY)
NO_ELECTIONS = TemporarySetting("cluster-replica-no-failover", "yes", "first deploy", Undo.DEPLOY)
COPY_AT_ONCE = TemporarySetting("repl-diskless-sync-delay", "0", "first sync", Undo.DEPLOY)
REPLICA_MIGRATION = TemporarySetting("cluster-allow-replica-migration", "", "move of slots", Undo.DEPLOY)
WRITES_ALONE = TemporarySetting(_MIN_REPLICAS, "0", "time without replicas", Undo.DEPLOY)
DOWN_AFTER = TemporarySetting("down-after-milliseconds", "", "promotion", Undo.DEPLOY)
"""An option of a Sentinel."""

LAST_SAVE = TemporarySetting(ON_EXIT, "save", "takeover", Undo.SAME_VERB)
"""It can't be told from a user's own, which may be all that saves a cache."""
FENCE = TemporarySetting(_MIN_REPLICAS, "", "cut-over", Undo.SAME_VERB)
FENCE_LAG = TemporarySetting("min-replicas-max-lag", "10", "cut-over", Undo.SAME_VERB)
FENCED = 1_000_000
"""Added to the value of `FENCE`. Twice, if that of `FENCE_LAG` was 0, which turns it off and so had to change, too."""
RESTORING_SHARD = TemporarySetting("busy-reply-threshold", "86400001", "restore", Undo.SAME_VERB)
WHILE_RESTORING = (
    TemporarySetting("cluster-require-full-coverage", "no", "restore", Undo.SAME_VERB),
    WRITES_ALONE,
    TemporarySetting("appendonly", "no", "restore", Undo.SAME_VERB),
    TemporarySetting("save", "", "restore", Undo.SAME_VERB),
    RESTORING_SHARD,
)
"""The settings of a new primary while it gets the keys of a lost shard from a backup.

The last one keeps it from talking to peers during a script. Its odd value also marks the keys as incomplete: both are
only in memory, so they end together.
"""

TABLE = (
    *(WRITES_WAIT, RARE_PINGS, PREFERRED_REPLICA, NO_LAST_SAVE, FAST_GOSSIP, CLOSING_LINKS, *STOP_FENCE, STOPPING),
    *(NODE_TIMEOUT, NO_ELECTIONS, COPY_AT_ONCE, NO_COPY_DELAY, COPY_ON_REQUEST, HIDDEN, REPLICA_MIGRATION),
    *(DOWN_AFTER, LAST_SAVE, FENCE, FENCE_LAG, NO_CLIENT_LIMIT, *WHILE_RESTORING),
)
"""In the order of undoing: a row comes before the one that it is `beside`."""


def undone_by_any_run(*, sharded: bool) -> tuple[TemporarySetting, ...]:
    """The rows that each look at the servers of this mode reads."""
    return tuple(row for row in TABLE if row.undo is Undo.ANY_RUN and row.sharded in (None, sharded))


def configure_commands(step: Configure) -> tuple[Command, ...]:
    """The commands that change a setting of a server. The pause of a stop ends before its mark does."""
    command = config_set(step.setting, step.value)
    ends_stop = step.setting == STOPPING.name and not step.temporary
    return (RELEASE_WRITES, command) if ends_stop else (command,)
