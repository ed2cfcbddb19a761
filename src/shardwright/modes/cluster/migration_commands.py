"""Makes the commands that move slots and their keys. Pure.

They are not part of a step, because a move sends as many as it needs. `control.migration` sends them.
"""

from __future__ import annotations

from collections.abc import Sequence
from enum import StrEnum

from shardwright.model.endpoint import NodeId
from shardwright.model.login import Login
from shardwright.model.secret import Secret
from shardwright.model.slots import SlotSet
from shardwright.model.wire import Command

CANCEL: Command = ("CLUSTER", "CANCELSLOTMIGRATIONS")
"""Cancels all atomic migrations of a source, which keeps their slots."""
LIST_TASKS: Command = ("CLUSTER", "MIGRATION", "STATUS", "ALL")
"""Lists the imports and exports of a Redis server, with the last ones that have ended."""
DESCRIBE_IMPORT_COMMANDS: Command = (
    *("COMMAND", "INFO", "SELECT", "FUNCTION", "RESTORE", "SET", "RPUSH", "SADD", "ZADD", "HMSET", "HPEXPIREAT"),
    *("XADD", "XSETID", "XGROUP", "XCLAIM", "PEXPIREAT", "TRIMSLOTS"),
)
"""Asks for the commands that an import is made of. One that `rename-command` hides has no entry."""


class SlotMark(StrEnum):
    """What `CLUSTER SETSLOT` says about a slot: imported from a node, migrating to a node, or owned by a node."""

    IMPORTING = "IMPORTING"
    MIGRATING = "MIGRATING"
    NODE = "NODE"


def set_slot(slot: int, mark: SlotMark, node_id: NodeId) -> Command:
    """Mark a slot as moving, or set its owner."""
    return ("CLUSTER", "SETSLOT", slot, mark.value, node_id)


def migrate_keys(
    keys: Sequence[bytes],
    address: str,
    port: int,
    login: Login | None,
    *,
    limit: int,
    replace: bool = False,
    database: int = 0,
) -> Command:
    """Send keys of one slot to another server. Without `replace`, the target refuses keys that it already has.

    Args:
        keys: the names of the keys.
        address: the target's IP, as the source reaches it.
        port: the target's client port.
        login: how the source logs in to the target.
        limit: milliseconds that the source waits for the target.
        replace: overwrite the target's values.
        database: the target's database. The source uses the database that the connection has selected.
    """
    auth: tuple[str | Secret, ...] = ("AUTH2", login.user, login.password) if login else ()
    again = ("REPLACE",) if replace else ()
    return ("MIGRATE", address, port, "", database, limit, *again, *auth, "KEYS", *keys)


def migrate_slots(slots: SlotSet, target_id: NodeId) -> Command:
    """Start one atomic migration of these slots."""
    return ("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", *_bounds(slots), "NODE", target_id)


def import_slots(slots: SlotSet) -> Command:
    """Make a Redis primary fetch these slots from their owner. The reply is the ID of the task."""
    return ("CLUSTER", "MIGRATION", "IMPORT", *_bounds(slots))


def cancel_task(task_id: str) -> Command:
    """End an import or export on this server alone."""
    return ("CLUSTER", "MIGRATION", "CANCEL", "ID", task_id)


def _bounds(slots: SlotSet) -> list[int]:
    return [bound for r in slots.ranges() for bound in (r.first, r.last)]
