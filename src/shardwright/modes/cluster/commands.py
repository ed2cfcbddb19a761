"""Translates steps into server commands. Pure; does not read replies.

Slot moves have no fixed commands, because they continue until the slots are empty (`migration_commands`).
`server.logins` makes the commands that contain a password.
"""

from __future__ import annotations

from shardwright.model.plan import (
    AddSlots,
    Configure,
    Failover,
    ForceFullResync,
    Forget,
    Meet,
    Promote,
    RaiseEpoch,
    Replicate,
    Reset,
    SetEpoch,
    Step,
)
from shardwright.model.slot_steps import CancelImport, CloseSlot, NameOwner
from shardwright.model.wire import Command
from shardwright.modes.cluster.migration_commands import SlotMark, cancel_task, set_slot
from shardwright.ports import Addresses
from shardwright.server.commands import FLUSH_ALL, FLUSH_FUNCTIONS, RESET_STATISTICS
from shardwright.server.temporary_settings import configure_commands

REFRESH_TIME_SERIES: Command = ("TIMESERIES.REFRESHCLUSTER",)
"""That of `RefreshTimeSeries`."""
SHUT_DOWN: Command = ("SHUTDOWN", "NOSAVE")
"""That of `Shutdown`."""
SAVE_NODES: Command = ("CLUSTER", "SAVECONFIG")


def commands(step: Step, addresses: Addresses) -> tuple[Command, ...]:
    """The commands of `step`, for the node that it names.

    Args:
        step: the step to carry out.
        addresses: gives the current IP addresses of peers.

    Raises:
        ValueError: the step has no fixed commands: it moves slots, restarts a process, or needs a password.
        ObservationError: a peer has no address.
    """
    match step:
        case Configure():
            return configure_commands(step)
        case SetEpoch(epoch=epoch):
            return (("CLUSTER", "SET-CONFIG-EPOCH", epoch),)
        case RaiseEpoch():  # Redis tells the others of its epoch only with the next message
            return (("CLUSTER", "BUMPEPOCH"), ("PUBLISH", "shardwright:epoch", ""))
        case AddSlots(slots=slots):
            bounds = [bound for r in slots.ranges() for bound in (r.first, r.last)]
            return (("CLUSTER", "ADDSLOTSRANGE", *bounds),)
        case Meet(peer=peer):
            at = addresses.endpoint(peer)
            return (("CLUSTER", "MEET", at.host, at.peer_port, at.bus_port),)
        case Replicate(primary_id=primary_id):
            return (("CLUSTER", "REPLICATE", primary_id),)
        case ForceFullResync():  # a write that changes the history; the full copy replaces the functions anyway
            return (FLUSH_FUNCTIONS,)
        case Failover():
            return (("CLUSTER", "FAILOVER"),)
        case Promote(voted=voted):
            return (("CLUSTER", "FAILOVER", "FORCE" if voted else "TAKEOVER"),)
        case Forget(id=node_id):
            return (("CLUSTER", "FORGET", node_id),)
        case NameOwner(slot=slot, owner_id=owner_id):
            return (set_slot(slot, SlotMark.NODE, owner_id),)
        case CloseSlot(slot=slot):
            return (("CLUSTER", "SETSLOT", slot, "STABLE"),)
        case CancelImport(task_id=task_id):
            return (cancel_task(task_id),)
        case Reset(keys=keys):
            emptied = (FLUSH_ALL,) if keys else ()
            return (*emptied, ("CLUSTER", "RESET", "HARD"), RESET_STATISTICS)
        case _:
            raise ValueError(f"{type(step).__name__} has no fixed commands")
