"""Explains why a wait timed out: names the nodes and the likely cause.

It looks at the cluster again, and tests the bus ports.

Causes are checked from the most certain to the least certain: a closed bus port, a wrong announced address, a wrong
password, an older engine, a failing or full disk, a resync loop. Only if none applies, the error says that the nodes
disagree or were too slow.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import islice

from shardwright.errors import ApplyError
from shardwright.members.replication.control.disk_cause import LOOK_CLOSER, disk_cause
from shardwright.members.replication.nat import NAT_HINT
from shardwright.members.replication.resync_loop import loop_cause
from shardwright.members.replication.silence_remedies import remedy
from shardwright.members.replication.stranded_replicas import stranded_cause
from shardwright.members.security.control.read_users import read_users, with_other_password
from shardwright.model.endpoint import host_port
from shardwright.model.login import Login
from shardwright.model.plan import Phase
from shardwright.model.seat import Seat
from shardwright.modes.cluster.control.observation.observe import read_state
from shardwright.modes.cluster.control.phases.wait import Unmet
from shardwright.modes.cluster.observation import Role
from shardwright.modes.cluster.state import ClusterState
from shardwright.modes.cluster.topology import Topology
from shardwright.ports import BusProber, Supervisor, Transport, Unreachable

SHOWN = 6
"""Pairs or nodes that a message names; it only counts the others."""


def unmet_error(
    phase: Phase,
    unmet: Unmet,
    topology: Topology,
    transport: Transport,
    prober: BusProber | None,
    login: Login | None,
    supervisor: Supervisor | None = None,
    before: ClusterState | None = None,
    work: str = "",
) -> ApplyError:
    """The error for a wait of `phase` that timed out because of the `unmet` nodes.

    It was planned on `before`. `work` is that of `WaitResult`.
    """
    state = read_state(topology, transport)
    code, cause, hint = (
        _connection_cause(state, transport, prober, login)
        or stranded_cause(state.stranded, state.views, unmet)
        or disk_cause(state.views, supervisor)
        or loop_cause((before or state).views, state.views, least=1)
        or _vague_cause(state, work)
    )
    lines = [f"- {seat}: {lack}" for seat, lack in islice(unmet.items(), SHOWN)]
    if len(unmet) > SHOWN:
        lines.append(f"- and {len(unmet) - SHOWN} more")
    message = (
        f"'{phase.name}' did not finish within {phase.limit:.0f} s on {len(unmet)} of {len(topology.nodes)} nodes:\n"
        + "\n".join(lines)
        + f"\nlikely cause: {cause}"
    )
    return ApplyError(code, message, hint=hint)


def bus_error(closed: tuple[Unreachable, ...]) -> ApplyError:
    """The error for bus ports that other nodes' hosts can't reach."""
    lines = [f"- {u.source} -> {u.target} ({host_port(u.address, u.port)}): {u.reason}" for u in closed[:SHOWN]]
    if len(closed) > SHOWN:
        lines.append(f"- and {len(closed) - SHOWN} more pairs")
    if any(word in u.reason for u in closed for word in ("verify error", "alert", "wrong version")):
        return ApplyError(
            "tls-peers-refused",
            f"{len(closed)} pairs of nodes refuse each other's certificate:\n" + "\n".join(lines),
            hint="compare the clocks of these hosts (date -u), and their certificates",
        )
    ports = ", ".join(sorted({str(u.port) for u in closed}))
    nat = f"; {NAT_HINT}" if any(u.behind_nat for u in closed) else ""
    return ApplyError(
        "bus-port-closed",
        f"{len(closed)} pairs of nodes can't reach each other's bus port:\n" + "\n".join(lines),
        hint=f"open TCP {ports} between the hosts (firewall, security group), then run the same command again{nat}",
    )


def _connection_cause(
    state: ClusterState, transport: Transport, prober: BusProber | None, login: Login | None
) -> tuple[str, str, str] | None:
    if state.silences:
        silence = next(iter(state.silences.values()))
        return "nodes-silent", f"{silence.seat} does not answer: {silence.detail}", remedy(silence)
    closed = prober.probe(state.nodes, state.nodes) if prober is not None else ()
    if closed:
        error = bus_error(closed)
        return error.code, error.message, error.hint
    wrong = next(_wrong_addresses(state), None)
    if wrong is not None:
        return (
            "address-differs",
            wrong,
            "compare `address` and `announce` in cluster.yml with cluster-announce-ip, -port and -bus-port",
        )
    unlinked = next(_password_differs(state, transport, login), None)
    if unlinked is not None:
        return (
            "password-differs",
            f"{unlinked} logs in to its primary with a wrong password",
            ("CONFIG SET primaryauth (masterauth) there to the cluster's password, then run again"),
        )
    return None


def _vague_cause(state: ClusterState, work: str) -> tuple[str, str, str]:
    if work:
        return "wait-timed-out", work, LOOK_CLOSER
    if not state.agreed:
        return (
            "nodes-disagree",
            "the nodes' views of the cluster differ",
            "compare CLUSTER NODES on the nodes named above",
        )
    return "wait-timed-out", "the nodes were too slow (load, packet loss)", LOOK_CLOSER


def _wrong_addresses(state: ClusterState) -> Iterator[str]:
    places = {node.id: node.view for node in state.nodes.values()}
    for seat, node in state.nodes.items():
        for peer in node.view.peers:
            seen = places.get(peer.id)
            if seen is not None and (peer.address, peer.port) != (seen.address, seen.port):
                yield f"{seat} sees {seen.seat} ({seen.at}) at {host_port(peer.address, peer.port) or 'no address'}"


def _password_differs(state: ClusterState, transport: Transport, login: Login | None) -> Iterator[Seat]:
    down = [e for e, n in state.nodes.items() if n.role is Role.REPLICA and not n.view.primary_link_up]
    yield from sorted(with_other_password(read_users(transport, down), login))
