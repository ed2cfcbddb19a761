"""`status`: one look at servers and Sentinels, and the checks that need no more. It imports nothing that plans."""

from __future__ import annotations

from shardwright.members.replication.primary_findings import WRITE_SETTINGS, primary_findings
from shardwright.members.run_context import RunContext
from shardwright.members.security.control.members_behind import with_members_behind
from shardwright.model.report import Report
from shardwright.modes.sentinel.control.check_passwords import check_passwords
from shardwright.modes.sentinel.control.check_proxies import check_proxies
from shardwright.modes.sentinel.control.observe import observe
from shardwright.modes.sentinel.topology import Topology
from shardwright.modes.sentinel.verify import verify


def status(topology: Topology, context: RunContext) -> Report:
    """Make the checks of `verify_only` that neither write nor read keys, and that try no old password."""
    state = observe(topology, context.transport, WRITE_SETTINGS)
    primaries = {seat: view for seat, view in state.servers.items() if seat == state.primary and view.primary is None}
    found = [
        *primary_findings(primaries),
        *check_passwords(topology, state, context, old_passwords=False),
        *context.status_certificates((*state.servers, *state.sentinels), state.silences.values()),
    ]
    if not state.silences:  # the proxy on a silent host would be another wait
        found += check_proxies(topology, state, context.transport)
    report = verify(topology, state, found)
    return with_members_behind(report, state.servers, state.sentinels, state.silences.values(), context.rotation)
