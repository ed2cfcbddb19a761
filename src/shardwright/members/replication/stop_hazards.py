"""What a stop of several servers could lose, according to the servers. Pure."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass

from shardwright.model.hazard_kind import HazardKind
from shardwright.model.plan import Hazard
from shardwright.model.seat import Seat
from shardwright.model.start_state import storage_hazard
from shardwright.model.wire import Silence
from shardwright.model.wording import count, listed
from shardwright.server.last_save import ON_EXIT, saves_on_exit
from shardwright.server.limits import disk_failures
from shardwright.server.replies import number

SETTINGS = ("save", "dir", ON_EXIT)
"""The settings that `copy_state` needs."""
_ONLINE = re.compile(r"state=online,offset=([0-9]+)")
_KEYS = re.compile(r"keys=([0-9]+)")


@dataclass(frozen=True, slots=True)
class CopyState:
    """The copy of the data that one server holds.

    Attributes:
        is_primary: whether it follows no other server.
        linked: whether it is a primary, or has a link to its primary.
        keys: the number of its keys.
        offset: its replication offset in bytes.
        acknowledged: the offset of each linked replica, as far as this server knows.
        aof_enabled: whether it writes an append-only file.
        saves: whether it writes all its data to disk before it exits.
        failing: why it can't write to its disk, in words; empty if it can.
        history: its replication ID. A replica has that of its primary.
    """

    is_primary: bool
    linked: bool = True
    keys: int = 0
    offset: int = 0
    acknowledged: tuple[int, ...] = ()
    aof_enabled: bool = False
    saves: bool = True
    failing: tuple[str, ...] = ()
    history: str = ""


def copy_state(info: Mapping[str, str], settings: Mapping[str, str]) -> CopyState:
    """Read the fields of `INFO`, and the values of `SETTINGS`."""
    is_primary = info.get("role") == "master"
    replicas = (_ONLINE.search(value) for name, value in info.items() if name.startswith("slave"))
    databases = (_KEYS.match(value) for name, value in info.items() if name.startswith("db"))
    aof = info.get("aof_enabled") == "1"
    return CopyState(
        is_primary=is_primary,
        linked=is_primary or info.get("master_link_status") == "up",
        keys=sum(int(found[1]) for found in databases if found),
        offset=number(info, "master_repl_offset"),
        acknowledged=tuple(int(found[1]) for found in replicas if found),
        aof_enabled=aof,
        saves=saves_on_exit(settings, aof=aof),
        failing=disk_failures(info, settings),
        history=info.get("master_replid", ""),
    )


def last_copy_hazards(
    stopping: Collection[Seat], copies: Mapping[Seat, CopyState], losses: Mapping[Seat, str]
) -> Iterator[Hazard]:
    """A hazard for each of the `stopping` servers that would lose its data files, unless its shard keeps a current copy.

    Args:
        stopping: the servers that stop together.
        copies: what each server holds that has answered, whether it stops or not.
        losses: see `storage_losses`.
    """

    def keeps_its_copy(seat: Seat, copy: CopyState) -> bool:
        comes_back = seat not in losses and copy.saves and not copy.failing
        return copy.linked and (seat not in stopping or comes_back)

    keepers = {seat: copy for seat, copy in copies.items() if keeps_its_copy(seat, copy)}
    histories = {copy.history for copy in keepers.values() if copy.history}
    shards = {seat.shard for seat in keepers if seat.shard}
    for seat in sorted(stopping):
        copy = copies.get(seat)
        if copy is None:
            is_kept = seat.shard in shards
        else:
            is_kept = copy.history in histories or not (copy.is_primary or copy.keys)
        if seat in losses and not is_kept:
            yield storage_hazard(seat.name, losses[seat])


def stop_hazards(
    copies: Mapping[Seat, CopyState], silences: Mapping[Seat, Silence], *, sharded: bool, aof: bool
) -> Iterator[Hazard]:
    """The hazards of stopping these servers, which all run.

    `sharded`: whether several primaries are normal. `aof`: whether they start from their append-only files.
    """
    primaries = {seat: copy for seat, copy in copies.items() if copy.is_primary}
    for seat, copy in primaries.items():
        if not copy.saves:  # even without keys: clients may write until the stop
            text = f"{seat} saves nothing when it exits: the stop deletes its {count(copy.keys, 'key')}"
            yield Hazard(HazardKind.RESTART_LOSES_KEYS, seat.name, text)
    doubts = {seat: f"runs but does not answer ({silence.detail})" for seat, silence in silences.items()}
    for seat, copy in copies.items():
        if copy.failing:
            doubts[seat] = f"can't write to its disk ({', '.join(copy.failing)})"
        elif aof and copy.is_primary and not copy.aof_enabled:
            doubts[seat] = "runs with appendonly no, but would start from an older append-only file"
        elif not copy.linked:
            doubts[seat] = "has no link to its primary, which may have failed"
    for seat, doubt in doubts.items():
        yield Hazard(HazardKind.DISCARDS_WRITES, seat.name, f"{seat} {doubt}: writes that only it has may be lost")
    staying = [seat for seat in primaries if not seat.leaving]
    if len(staying) > 1 and not sharded:
        text = f"{listed(staying)} are all primaries: after a start, only the writes of one of them are kept"
        yield Hazard(HazardKind.DISCARDS_WRITES, staying[0].name, text)


def last_in_memory(
    stopping: Collection[Seat], copies: Mapping[Seat, CopyState], *, sharded: bool
) -> dict[Seat, CopyState]:
    """Those of the `stopping` servers whose keys no server that keeps running has. A primary stands for its replicas.

    Args:
        stopping: the servers that stop together.
        copies: what each server holds that has answered, whether it stops or not.
        sharded: whether several primaries are normal.
    """
    staying = [copy for seat, copy in copies.items() if seat not in stopping and copy.linked]
    kept_histories = {copy.history for copy in staying}
    primary_histories = {copy.history for copy in copies.values() if copy.is_primary}
    primary_stays = any(copy.is_primary for copy in staying)
    last = {}
    for seat, copy in copies.items():
        if seat not in stopping or copy.history in kept_histories:
            continue
        if not copy.is_primary and (copy.history in primary_histories or not copy.keys):
            continue
        # A server that has left is a primary of its own: empty in a cluster, with old keys under Sentinels.
        has_left = seat.leaving and (not copy.keys if sharded else primary_stays)
        if not has_left:
            last[seat] = copy
    return last


def removal_hazards(last: Mapping[Seat, CopyState]) -> Iterator[Hazard]:
    """A hazard for each of the servers from `last_in_memory` that would not leave its keys on its disk."""
    for seat, copy in last.items():
        if not copy.saves:  # even without keys: clients may write until the stop
            text = f"{seat} saves nothing when it exits: the removal deletes its {count(copy.keys, 'key')}"
            yield Hazard(HazardKind.RESTART_LOSES_KEYS, seat.name, text)
        elif copy.failing:
            text = f"{seat} can't write to its disk ({', '.join(copy.failing)}): writes that only it has may be lost"
            yield Hazard(HazardKind.DISCARDS_WRITES, seat.name, text)
