"""Compares the search indexes of replicas with those of their primaries. Read-only.

Clients may create or drop an index at any time. So a difference counts only if it is still there once the replica has
all that its primary had written at the first look.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from shardwright.members.replication.control.compare_keys import SECOND_LOOK
from shardwright.members.replication.control.read_indexes import read_indexes
from shardwright.members.replication.control.read_info import read_info
from shardwright.members.replication.control.sample_replicas import TIMEOUT, Links, Sample
from shardwright.members.replication.control.save_files import WaitContext
from shardwright.model.seat import Seat
from shardwright.ports import Transport
from shardwright.server.modules import lacked_indexes
from shardwright.server.replies import number
from shardwright.waiting import Wait


class _Lacks(NamedTuple):
    """In words, the indexes that a replica lacks, and those that its primary lacks."""

    replica: str = ""
    primary: str = ""

    def __str__(self) -> str:
        parts = [f"it lacks {self.replica}"] if self.replica else []
        if self.primary:
            parts.append(f"its primary lacks {self.primary}")
        return "; ".join(parts)


_EQUAL = _Lacks()
_UNSETTLED = "its search indexes could not be compared: it lags, or they keep changing"


def replicas_without_index(links: Links, context: WaitContext) -> dict[Seat, str]:
    """The replicas that lack an index of their primaries, each with these indexes in words. Reads no key."""
    samples = {replica: Sample(has_indexes=True) for replica in links}
    compare_indexes(links, samples, context)
    return {replica: sample.index_difference for replica, sample in samples.items() if sample.lacks_index}


def compare_indexes(links: Links, samples: Mapping[Seat, Sample], context: WaitContext) -> None:
    """Note in the sample of each replica how its indexes differ, or why that stays unknown."""
    transport = context.transport
    with_indexes = {replica: primary for replica, primary in links.items() if samples[replica].has_indexes}
    first = _differences(with_indexes, transport)
    suspects = {replica: primary for replica, primary in with_indexes.items() if first.get(replica) != _EQUAL}
    if not suspects:
        return
    infos = read_info(transport, set(suspects.values()), "replication")
    goals = {primary: number(info, "master_repl_offset") for primary, info in infos.items()}
    context.clock.sleep(SECOND_LOOK)  # a fixed hold: valkey-search also spreads indexes outside the replication
    lagging = Wait(context.clock, TIMEOUT).still_missing(lambda: _lagging(suspects, goals, transport)) or ()
    second = _differences(suspects, transport)
    for replica in suspects:
        sample, lacks = samples[replica], second.get(replica)
        if lacks == _EQUAL:
            continue
        if lacks is not None and lacks == first.get(replica) and replica not in lagging:
            sample.index_difference, sample.lacks_index = str(lacks), bool(lacks.replica)
        else:
            sample.failure = sample.failure or _UNSETTLED


def _differences(links: Links, transport: Transport) -> dict[Seat, _Lacks]:
    """How the indexes of each replica differ. It is left out if one of the two is silent."""
    indexes = read_indexes({*links, *links.values()}, transport) if links else {}
    differences = {}
    for replica, primary in links.items():
        if replica in indexes and primary in indexes:
            ours, theirs = indexes[replica], indexes[primary]
            differences[replica] = _Lacks(lacked_indexes(ours, theirs), lacked_indexes(theirs, ours))
    return differences


def _lagging(links: Links, goals: Mapping[Seat, int], transport: Transport) -> list[Seat]:
    """The replicas that are not known to have reached the offset that `goals` has for their primary."""
    infos = read_info(transport, links, "replication")
    lagging = []
    for replica, primary in links.items():
        if primary not in goals or number(infos.get(replica, {}), "slave_repl_offset") < goals[primary]:
            lagging.append(replica)
    return lagging
