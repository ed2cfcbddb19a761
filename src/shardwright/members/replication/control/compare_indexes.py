"""Compares the search indexes of replicas with those of their primaries. Read-only.

Clients may create or drop an index at any time. So a difference counts only if it is still there once the replica has
all that its primary had written at the first look.
"""

from __future__ import annotations

from collections.abc import Mapping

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


def compare_indexes(links: Links, samples: Mapping[Seat, Sample], context: WaitContext) -> None:
    """Note in the sample of each replica how its indexes differ, or why that stays unknown."""
    transport = context.transport
    with_indexes = {replica: primary for replica, primary in links.items() if samples[replica].has_indexes}
    first = _differences(with_indexes, transport)
    suspects = {replica: primary for replica, primary in with_indexes.items() if first.get(replica) != ""}
    if not suspects:
        return
    infos = read_info(transport, set(suspects.values()), "replication")
    goals = {primary: number(info, "master_repl_offset") for primary, info in infos.items()}
    context.clock.sleep(SECOND_LOOK)  # a fixed hold: valkey-search also spreads indexes outside the replication
    lagging = Wait(context.clock, TIMEOUT).still_missing(lambda: _lagging(suspects, goals, transport)) or ()
    second = _differences(suspects, transport)
    for replica in suspects:
        sample, difference = samples[replica], second.get(replica)
        if difference and difference == first.get(replica) and replica not in lagging:
            sample.index_difference = difference
        elif difference != "":
            sample.failure = (
                sample.failure or "its search indexes could not be compared: it lags, or they keep changing"
            )


def _differences(links: Links, transport: Transport) -> dict[Seat, str]:
    """How the indexes of each replica differ; empty if they don't. It is left out if one of the two is silent."""
    indexes = read_indexes({*links, *links.values()}, transport) if links else {}
    differences = {}
    for replica, primary in links.items():
        if replica not in indexes or primary not in indexes:
            continue
        parts = []
        if lacked := lacked_indexes(indexes[replica], indexes[primary]):
            parts.append(f"it lacks {lacked}")
        if extra := lacked_indexes(indexes[primary], indexes[replica]):
            parts.append(f"its primary lacks {extra}")
        differences[replica] = "; ".join(parts)
    return differences


def _lagging(links: Links, goals: Mapping[Seat, int], transport: Transport) -> list[Seat]:
    """The replicas that are not known to have reached the offset that `goals` has for their primary."""
    infos = read_info(transport, links, "replication")
    lagging = []
    for replica, primary in links.items():
        if primary not in goals or number(infos.get(replica, {}), "slave_repl_offset") < goals[primary]:
            lagging.append(replica)
    return lagging
