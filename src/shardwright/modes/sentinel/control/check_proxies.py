"""Checks that each haproxy routes clients to the primary, by connecting as they do. Read-only.

A proxy rejects clients for some seconds after its start, and learns of a new primary only at its next check. So a deploy
waits for the proxies before it verifies.
"""

from __future__ import annotations

from collections.abc import Iterator

from shardwright.members.run_context import RunContext
from shardwright.model.report import Finding, Severity
from shardwright.model.seat import Seat
from shardwright.model.wire import ReplyError, Silence
from shardwright.model.wording import count
from shardwright.modes.sentinel.state import State
from shardwright.modes.sentinel.topology import Topology
from shardwright.ports import Answer, Transport
from shardwright.waiting import Wait

LIMIT = 30.0
"""Time limit in seconds for proxies to find the primary."""
TIMEOUT = 5.0


def await_proxies(topology: Topology, state: State, context: RunContext) -> None:
    """Wait until all proxies route to the primary, or until the time limit. Does not wait for unreachable ones."""

    def late_proxies() -> list[Seat]:
        faults = _faults(topology, state, context.transport)
        return [seat for seat, answer in faults.items() if not _is_unreachable(answer)]

    wait = Wait(context.clock, LIMIT, 0.25, progress=context.progress, phase="proxies")
    wait.still_missing(late_proxies, lambda late: f"{late[0]} does not route to the primary yet")


def check_proxies(topology: Topology, state: State, transport: Transport) -> Iterator[Finding]:
    """A warning for each proxy that does not route to the primary. Without a primary, other checks say more."""
    if not topology.proxies or state.primary is None:
        return
    faults = _faults(topology, state, transport)
    for seat, answer in faults.items():
        if _is_unreachable(answer):
            hint = f"check that it runs, and that firewalls let this machine reach {transport.endpoint(seat)}"
        else:
            hint = "check that its host reaches the servers and most Sentinels, and look at its log"
        message = f"{seat} does not route to the primary {state.primary}: {_described(answer)}"
        yield Finding("proxy-not-routing", Severity.WARNING, seat.name, message, hint)
    if not faults:
        message = (
            f"clients reach the primary {state.primary} through {count(len(topology.proxies), 'haproxy instance')}"
        )
        yield Finding("proxies-routing", Severity.OK, topology.name, message)


def _faults(topology: Topology, state: State, transport: Transport) -> dict[Seat, Answer]:
    """The answers that come through proxies, but not from the primary."""
    if not topology.proxies or state.primary is None:
        return {}
    wanted = f"run_id:{state.servers[state.primary].run_id}".encode()
    answers = transport.ask(dict.fromkeys(topology.proxies, (("INFO", "server"),)), timeout=TIMEOUT)
    return {
        seat: answer
        for seat, answer in answers.items()
        if isinstance(answer, Silence) or not isinstance(answer[0], bytes) or wanted not in answer[0].split()
    }


def _is_unreachable(answer: Answer) -> bool:
    """A proxy without a server accepts a connection and closes it."""
    return isinstance(answer, Silence) and answer.reason != "closed"


def _described(answer: Answer) -> str:
    if isinstance(answer, Silence):
        return answer.detail
    return answer[0].message if isinstance(answer[0], ReplyError) else "another server answers"
