"""Finds clients that run MONITOR. Read-only.

Only CLIENT LIST shows them, and a long list stalls its server. So a server with many clients is asked for the list only
if its statistics count a MONITOR command.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping

from shardwright.members.replication.observed_server import ObservedServer
from shardwright.model.report import Finding, Severity
from shardwright.model.seat import Seat
from shardwright.model.wire import Command, Silence
from shardwright.ports import Transport
from shardwright.server.replies import printable

MANY_CLIENTS = 1_000
TIMEOUT = 5.0


def monitor_findings(servers: Mapping[Seat, ObservedServer], transport: Transport) -> Iterator[Finding]:
    """A warning for each client that runs MONITOR."""
    crowded = [seat for seat, server in servers.items() if server.load.clients > MANY_CLIENTS]
    statistics = _ask(transport, crowded, ("INFO", "commandstats"))
    suspects = [seat for seat in servers if seat not in crowded or "cmdstat_monitor:" in statistics.get(seat, "")]
    for seat, clients in _ask(transport, suspects, ("CLIENT", "LIST", "TYPE", "normal")).items():
        for line in clients.splitlines():
            client = dict(field.partition("=")[::2] for field in line.split())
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


def _ask(transport: Transport, seats: Collection[Seat], command: Command) -> dict[Seat, str]:
    """The text that each server replies. Other checks report servers that are silent or refuse commands."""
    answers = transport.ask(dict.fromkeys(seats, (command,)), timeout=TIMEOUT) if seats else {}
    return {
        seat: answer[0].decode("utf-8", "replace")
        for seat, answer in answers.items()
        if not isinstance(answer, Silence) and isinstance(answer[0], bytes)
    }
