"""Reads the search indexes of servers. Read-only. Only a server that counts some in `INFO` is asked for their names."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from shardwright.members.replication.control.read_info import read_info
from shardwright.model.seat import Seat
from shardwright.model.server_modules import SearchIndexes
from shardwright.model.wire import Silence
from shardwright.ports import TIMEOUT, Transport
from shardwright.server.modules import LIST_INDEXES, count_indexes, index_names


def read_indexes(seats: Iterable[Seat], transport: Transport) -> dict[Seat, SearchIndexes]:
    """The indexes of each server. One that is silent, or refuses `INFO`, is left out."""
    return named_indexes(read_info(transport, seats, "modules"), transport)


def named_indexes(infos: Mapping[Seat, Mapping[str, str]], transport: Transport) -> dict[Seat, SearchIndexes]:
    """The indexes of each server, from the fields of its `INFO modules`. If it does not list them, they have no names."""
    indexes = {seat: SearchIndexes(count_indexes(info)) for seat, info in infos.items()}
    requests = {seat: (LIST_INDEXES,) for seat, found in indexes.items() if found.count}
    answers = transport.ask(requests, timeout=TIMEOUT) if requests else {}
    for seat, answer in answers.items():
        if not isinstance(answer, Silence):
            names = index_names(answer[0])
            indexes[seat] = SearchIndexes(max(indexes[seat].count, len(names)), names)
    return indexes
