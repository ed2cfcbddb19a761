"""Checks that Sentinels can reach the servers behind NAT, before they begin to watch them.

A Sentinel knows every server by its announced address, even the one on its own host. Many routers don't send such
connections back inside.
"""

from __future__ import annotations

from shardwright.errors import ApplyError
from shardwright.model.endpoint import host_port
from shardwright.model.plan import Phase
from shardwright.model.sentinel_steps import Monitor
from shardwright.modes.replication.nat import NAT_HINT
from shardwright.modes.run_context import RunContext
from shardwright.modes.sentinel.state import State

SHOWN = 6


def require_routes(phase: Phase, state: State, context: RunContext) -> None:
    """Try the connections that the Sentinels of a phase will need. Contacts no host unless a server is behind NAT.

    Raises:
        ApplyError: ``announce-unreachable``.
    """
    sentinels = [step.node for step in phase.steps if isinstance(step, Monitor)]
    if context.prober is None or not sentinels:
        return
    servers = [seat for seat in state.staying if context.transport.endpoint(seat).behind_nat]
    closed = context.prober.probe(sentinels, servers) if servers else ()
    if not closed:
        return
    lines = [f"- {u.source} -> {u.target} ({host_port(u.address, u.port)}): {u.reason}" for u in closed[:SHOWN]]
    if len(closed) > SHOWN:
        lines.append(f"- and {len(closed) - SHOWN} more pairs")
    text = "Sentinels can't reach servers at their announced addresses:\n" + "\n".join(lines)
    raise ApplyError("announce-unreachable", text, hint=NAT_HINT)
