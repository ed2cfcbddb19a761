"""`observe`: asks all servers and Sentinels for their views at once. Read-only."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace

from shardwright.errors import ObservationError
from shardwright.members.replication.zones import ZONE
from shardwright.members.settings.control.read_clients import loads_with_clients
from shardwright.model.seat import Seat
from shardwright.model.wire import Silence
from shardwright.modes.sentinel.leaving import without_departed
from shardwright.modes.sentinel.living_members import living_state
from shardwright.modes.sentinel.parsing import (
    COUNT_WATCHERS,
    LIST_USERS,
    parse_sentinel,
    parse_server,
    parse_users,
    sentinel_questions,
    server_questions,
)
from shardwright.modes.sentinel.state import SentinelView, ServerView, State
from shardwright.modes.sentinel.topology import ANNOUNCED_IP, ANNOUNCED_PORT, Topology
from shardwright.ports import TIMEOUT, Answer, Command, Transport
from shardwright.server.error_replies import silence_reason
from shardwright.server.file_defaults import FILE_DEFAULTS
from shardwright.server.last_save import ON_EXIT
from shardwright.server.modules import LIST_MODULES, read_modules
from shardwright.server.replies import Unreadable, printable
from shardwright.server.temporary_settings import undone_by_any_run

ALWAYS = (
    *("maxmemory", "maxmemory-policy", "maxclients", "repl-diskless-sync-delay", "save", ON_EXIT),
    *("cluster-enabled", "dir", ANNOUNCED_IP, ANNOUNCED_PORT),
    *FILE_DEFAULTS,
    ZONE,
    *(row.name for row in undone_by_any_run(sharded=False)),
)
"""Settings to read even if `cluster.yml` does not have them. They are needed to judge other changes, and to check
the data directory and the announced address."""


def observe(topology: Topology, transport: Transport, settings: Sequence[str] = ()) -> State:
    """The views of all servers and Sentinels. `settings` are read in addition to those of `topology`.

    If one gives no view, the state has a `Silence` for it; nothing is raised.
    """
    questions = server_questions([*dict.fromkeys([*(name for name, _ in topology.settings), *ALWAYS, *settings])])
    watchers_or_users = COUNT_WATCHERS if topology.standalone else LIST_USERS
    servers = dict.fromkeys(topology.all_servers, (*questions, watchers_or_users, LIST_MODULES))
    sentinels = dict.fromkeys(topology.all_sentinels, sentinel_questions(topology.primary_name))
    views: dict[Seat, ServerView] = {}
    watching: dict[Seat, SentinelView] = {}
    silences: dict[Seat, Silence] = {}
    for seat, answer in _ask(transport, {**servers, **sentinels}).items():
        try:
            if isinstance(answer, Silence):
                silences[seat] = answer
                continue
            endpoint = transport.endpoint(seat)
            at = endpoint.host, endpoint.port
            if seat in sentinels:
                watching[seat] = parse_sentinel(at, answer)
            else:
                users = {} if topology.standalone else parse_users(answer[-2])
                banned = tuple((user.name, user.rules) for user in users.values() if user.banned)
                views[seat] = replace(parse_server(at, answer[:-1]), modules=read_modules(answer[-1]), banned=banned)
        except (Unreadable, ObservationError) as error:
            silences[seat] = Silence(seat, silence_reason(str(error)), printable(str(error)))
    state = without_departed(topology, State(views, watching, silences, standalone=topology.standalone))
    return living_state(state) if topology.down else state


def with_clients(topology: Topology, state: State, transport: Transport) -> State:
    """The state with the data of clients that is needed to judge changed settings."""
    loads = loads_with_clients(state.servers, dict(topology.settings), transport, TIMEOUT)
    views = {seat: replace(state.servers[seat], load=load) for seat, load in loads.items()}
    return replace(state, servers={**state.servers, **views})


def _ask(transport: Transport, questions: Mapping[Seat, Sequence[Command]]) -> dict[Seat, Answer]:
    """Asks again where a connection was closed: a Sentinel that changes a server's role disconnects its clients."""
    answers = transport.ask(questions, timeout=TIMEOUT)
    closed = {
        seat: questions[seat] for seat, one in answers.items() if isinstance(one, Silence) and one.reason == "closed"
    }
    return {**answers, **(transport.ask(closed, timeout=TIMEOUT) if closed else {})}
