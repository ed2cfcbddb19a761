"""`find_drift`: reads all servers and Sentinels once, and compares them with `cluster.yml`. Changes nothing.

A failover is not drift. Nor is what servers and Sentinels write to their copies of the configuration files.
"""

from __future__ import annotations

from dataclasses import replace

from shardwright.members.run_context import RunContext
from shardwright.members.settings.control.monitor_clients import monitor_findings
from shardwright.members.settings.server_drift import as_drift, drift_findings, in_order, server_differences
from shardwright.model.drift import Drift, Fix, Truth
from shardwright.model.report import Report, Severity
from shardwright.modes.sentinel.control.check_passwords import check_passwords
from shardwright.modes.sentinel.control.observe import observe
from shardwright.modes.sentinel.control.read_restart_needs import RestartNeeds
from shardwright.modes.sentinel.topology import Topology
from shardwright.modes.sentinel.verify import DEPLOY, verify
from shardwright.server.host_drift import HostDrift
from shardwright.server.running_settings import readable_settings

_FIXES = {
    "sentinel-idle": (Fix.LIVE, "every Sentinel to watch the primary"),
    "sentinel-option": (Fix.LIVE, "the options of cluster.yml"),
    "sentinel-counts": (Fix.LIVE, "only the members of cluster.yml"),
    "address-differs": (Fix.PERSON, "the addresses of cluster.yml"),
    "sentinel-no-quorum": (Fix.PERSON, "enough Sentinels for a failover"),
    "sentinels-disagree": (Fix.LIVE, "the same primary on all Sentinels"),
    "primary-doubted": (Fix.PERSON, "a primary that all Sentinels reach"),
    "role-differs": (Fix.LIVE, "one primary that all other servers copy"),
    "not-alone": (Fix.PERSON, "a server that no Sentinel watches"),
    "replication-password": (Fix.LIVE, "the password of cluster.yml"),
    "password-open": (Fix.LIVE, "a password"),
    "password-retired": (Fix.LIVE, "the passwords of cluster.yml"),
    "password-previous": (Fix.LIVE, "the passwords of cluster.yml"),
}


def find_drift(topology: Topology, context: RunContext, hosts: HostDrift | None) -> Report:
    """Report every difference; healthy if there is none. `hosts` is None if the hosts were not checked."""
    state = observe(topology, context.transport, readable_settings())
    logins = [*check_passwords(topology, state, context)]
    report = verify(topology, state, logins)
    faults = (finding for finding in report.findings if finding.severity in (Severity.ERROR, Severity.WARNING))
    notes = (finding for finding in logins if finding.severity is Severity.INFO)  # such as users that the file lacks
    there = hosts or HostDrift()
    found = [*as_drift(faults, _FIXES), *as_drift(notes, {}), *there.rows]
    found += context.encryption_drift((*state.servers, *state.sentinels))
    for seat in topology.nodes:
        found += server_differences(
            topology, seat, state.servers.get(seat), there.files.get(seat), there.starts.get(seat)
        )
    for seat, reasons in RestartNeeds(there.starts).add(topology, state).outdated.items():
        if seat in topology.sentinels:
            wanted, why = "started with the current files", "; ".join(reasons)
            found.append(
                Drift("drift-restart", Truth.SERVICE, seat.name, "its start", wanted, why, Fix.RESTART, DEPLOY)
            )
    rows = in_order(found)
    warnings = monitor_findings(state.servers, context.transport)
    return replace(report, findings=drift_findings(topology, rows, hosts, warnings), drift=rows)
