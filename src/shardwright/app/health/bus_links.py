"""Checks that the hosts of a cluster have bus links in both directions. It asks only servers, so it needs no login.

A filter is the same for all servers of a host, so one server of each host tells its links.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from shardwright.app.session import Session
from shardwright.errors import choices
from shardwright.model.option_words import DEPLOY_LINE
from shardwright.model.plan import Meet
from shardwright.model.report import Finding, Report, Severity
from shardwright.model.seat import Seat
from shardwright.model.wire import Silence
from shardwright.model.wording import listed
from shardwright.ports import TIMEOUT, Transport
from shardwright.server.bus_links import missing_links, read_links
from shardwright.server.commands import GREET_PEERS
from shardwright.server.replies import number, parse_settings, text_of
from shardwright.waiting import Wait

NODE_TIMEOUT = "cluster-node-timeout"
SPARE = 3.0
"""Seconds beyond the node timeout, after which a server has given up a hanging link and opened another."""
_OF_LINKS = frozenset({"link-down", "node-unknown"})


def link_findings(session: Session, report: Report) -> list[Finding]:
    """An error for each host to which another one has no link.

    In a healthy cluster, a missing link has one node timeout to appear: servers may just have started.
    """
    errors = {finding.code for finding in report.server_errors}
    if not session.environment.has_bus_between_hosts or "firewall-list-old" in errors:
        return []
    # Beside other errors, such as a server that has just started, a missing link says little.
    if errors and not errors & _OF_LINKS:
        return []
    names = {row.node for shard in report.shards for row in (shard.primary, *shard.replicas) if row and row.address}
    servers = session.environment.servers
    members = [seat for seat in (*servers.nodes, *servers.spares) if seat.name in names]
    with session.context() as context:
        seats, node_timeout = _identities(members, context.transport)
        limit = 0.0 if errors else node_timeout + SPARE
        wait = Wait(context.clock, limit, 0.2, longest_pause=1.0, progress=session.progress, phase="verify")
        should_greet = any(isinstance(step, Meet) for phase in session.steps.all_phases for step in phase.steps)

        def look() -> list[tuple[str, str]]:
            nonlocal should_greet
            missing = _missing(seats, context.transport)
            # A server lists a link only after a packet from a sender that it already knows. After a join, the next
            # ping may take half of the node timeout. If a server refuses the command, that ping still comes.
            if missing and should_greet:
                should_greet = False
                context.transport.ask(dict.fromkeys(seats.values(), (GREET_PEERS,)), timeout=TIMEOUT)
            return missing

        pairs = wait.still_missing(look, lambda pairs: "a bus link from {} to {}".format(*pairs[0]))
    addresses = {host.name: host.announced for host in session.environment.spec.hosts}
    sources: dict[str, list[str]] = {}
    for source, target in pairs or ():
        sources.setdefault(target, []).append(f"{source} ({addresses[source]})")
    return [_finding(target, hosts) for target, hosts in sources.items()]


def _identities(members: Sequence[Seat], transport: Transport) -> tuple[dict[str, Seat], float]:
    """The members that answer, by node ID, and their longest node timeout in seconds."""
    questions = (("CLUSTER", "MYID"), ("CONFIG", "GET", NODE_TIMEOUT))
    seats, node_timeout = {}, 0
    for seat, answer in sorted(transport.ask(dict.fromkeys(members, questions), timeout=TIMEOUT).items()):
        if not isinstance(answer, Silence) and isinstance(answer[0], bytes):
            seats[text_of(answer[0])] = seat
            node_timeout = max(node_timeout, number(parse_settings(answer[1]), NODE_TIMEOUT))
    return seats, node_timeout / 1000


def _missing(seats: Mapping[str, Seat], transport: Transport) -> list[tuple[str, str]]:
    hosts = {node: seat.host for node, seat in seats.items()}
    asked = {seats[node]: node for node in {host: node for node, host in hosts.items()}.values()}
    answers = transport.ask(dict.fromkeys(asked, (("CLUSTER", "NODES"), ("CLUSTER", "LINKS"))), timeout=TIMEOUT)
    links = {asked[seat]: read_links(*answer) for seat, answer in answers.items() if not isinstance(answer, Silence)}
    return sorted(missing_links(links, hosts))


def _finding(target: str, sources: Sequence[str]) -> Finding:
    message = f"{target} does not admit {listed(sources)} to its cluster bus, so a failover may lack votes"
    hint = choices(
        f"if {target} has missed a change of the members, give it the current list:  {DEPLOY_LINE}",
        "if a host connects from another address (ip route get ADDRESS), add that to firewall.members, and deploy",
        "open the bus ports in your own firewall or security group",
    )
    return Finding("link-down", Severity.ERROR, target, message, hint)
