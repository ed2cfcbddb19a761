"""Finds clients that run MONITOR. Read-only.

Only CLIENT LIST shows them, and a long list stalls its server. So a server with many clients is asked for the list only
if its statistics count a MONITOR command.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from shardwright.members.replication.control.read_info import read_info
from shardwright.members.replication.observed_server import ObservedServer
from shardwright.model.report import Finding, Severity
from shardwright.model.seat import Seat
from shardwright.model.wire import Command, Silence
from shardwright.ports import TIMEOUT, Transport
from shardwright.server.replies import parse_clients, printable, text_of

MANY_CLIENTS = 1_000
_CLIENTS: Command = ("CLIENT", "LIST", "TYPE", "normal")


def monitor_findings(servers: Mapping[Seat, ObservedServer], transport: Transport) -> Iterator[Finding]:
    """A warning for each client that runs MONITOR."""
    crowded = [seat for seat, server in servers.items() if server.load.clients > MANY_CLIENTS]
    statistics = read_info(transport, crowded, "commandstats") if crowded else {}
    suspects = [seat for seat in servers if seat not in crowded or "cmdstat_monitor" in statistics.get(seat, {})]
    for seat, answer in transport.ask(dict.fromkeys(suspects, (_CLIENTS,)), timeout=TIMEOUT).items():
        if isinstance(answer, Silence) or not isinstance(answer[0], bytes):
            continue  # other checks report that
        for client in parse_clients(text_of(answer[0])):
            if "O" in client.get("flags", ""):
                yield _finding(seat, client)


def _finding(seat: Seat, client: Mapping[str, str]) -> Finding:
    address, user, age, number = (printable(client.get(name, "?")) for name in ("addr", "user", "age", "id"))
    message = (
        f"the client {address} (user {user}, connected for {age} s) runs MONITOR on {seat}: "
        "it sees every command with its values, and slows the server"
    )
    hint = f"stop that client, or run on {seat}: CLIENT KILL ID {number}"
    return Finding("monitor-attached", Severity.WARNING, seat.name, message, hint)
