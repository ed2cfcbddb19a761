"""`read_usage`: asks the servers how applications use them, in two round trips. Read-only.

The first reply has a fixed size. It tells whether the lists of clients and channels are short enough to ask for.
A third one follows only if a client may be Sidekiq.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import replace

from shardwright.members.clients.usage import Usage, may_list_channels, may_list_clients, worker_databases
from shardwright.members.replication.control.read_info import read_info
from shardwright.model.seat import Seat
from shardwright.model.slots import slot_of
from shardwright.model.wire import Command, Silence
from shardwright.ports import Transport
from shardwright.server.commands import HAS_BUILDS
from shardwright.server.replies import text_of

TIMEOUT = 3.0
_SECTIONS = ("clients", "memory", "stats", "replication", "commandstats")
_CLIENTS: Command = ("CLIENT", "LIST")
_CHANNELS: Command = ("PUBSUB", "SHARDCHANNELS")
_PROCESSES: Command = ("TYPE", "processes")
"""Each running process of Sidekiq is a member of the set with this name."""


def read_usage(servers: Collection[Seat], transport: Transport) -> dict[Seat, Usage]:
    """The usage of each server that answers. Plans and proofs report those that don't."""
    usages: dict[Seat, Usage] = {}
    questions: dict[Seat, list[Command]] = {}
    for seat, info in read_info(transport, servers, *_SECTIONS, timeout=TIMEOUT).items():
        usages[seat] = Usage.of(info)
        if may_list_clients(info):
            questions.setdefault(seat, []).append(_CLIENTS)
        if usages[seat].script_calls:
            questions.setdefault(seat, []).append(HAS_BUILDS)
        if may_list_channels(info):
            questions.setdefault(seat, []).append(_CHANNELS)

    client_lists: dict[Seat, str] = {}
    for seat, answer in transport.ask(questions, timeout=TIMEOUT).items():
        if isinstance(answer, Silence):
            continue
        replies = dict(zip(questions[seat], answer, strict=True))
        # A refused or renamed command leaves the counts of INFO.
        if isinstance(clients := replies.get(_CLIENTS), bytes):
            client_lists[seat] = text_of(clients)
            usages[seat] = usages[seat].with_clients(client_lists[seat])
        if isinstance(channels := replies.get(_CHANNELS), list):
            slots = tuple(slot_of(channel) for channel in channels if isinstance(channel, bytes))
            usages[seat] = replace(usages[seat], channel_slots=slots)
        # An import runs our own script by its hash. Without a client, the calls are taken to be those.
        if replies.get(HAS_BUILDS) == [1] and not usages[seat].drivers and not usages[seat].unlisted:
            usages[seat] = replace(usages[seat], script_calls=0)
    for seat, databases in _with_sidekiq(client_lists, transport).items():
        usages[seat] = usages[seat].with_clients(client_lists[seat], databases)
    return usages


def _with_sidekiq(client_lists: Mapping[Seat, str], transport: Transport) -> dict[Seat, list[int]]:
    """The databases of each server in which Sidekiq has processes. Only its latest versions tell their name."""
    candidates = {seat: databases for seat, text in client_lists.items() if (databases := worker_databases(text))}
    if not candidates:
        return {}
    questions: dict[Seat, list[Command]] = {}
    for seat, databases in candidates.items():
        questions[seat] = []
        for database in databases:
            questions[seat] += [("SELECT", database), _PROCESSES]
        questions[seat].append(("SELECT", 0))  # the connection is used again
    found = {}
    for seat, answer in transport.ask(questions, timeout=TIMEOUT).items():
        if not isinstance(answer, Silence):
            kinds = zip(candidates[seat], answer[1::2], strict=True)
            found[seat] = [database for database, kind in kinds if kind == b"set"]
    return found
