"""`find_differences`: lists all differences between `cluster.yml` and the running cluster. Pure.

This module does not contact hosts or servers. The caller passes in the differences on the hosts and the configuration
files.

A failover is not drift, nor are changes that a server writes itself (nodes.conf, lines that CONFIG REWRITE adds). A
setting that `cluster.yml` does not name is drift: someone changed it on the server, and the next restart loses it.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence

from shardwright.members.settings.server_drift import drift_findings, in_order, server_differences
from shardwright.model.drift import Drift, Fix, Truth
from shardwright.model.report import Finding, Report
from shardwright.model.seat import Seat
from shardwright.model.start_state import StartState
from shardwright.modes.cluster.cluster_drift import cluster_differences
from shardwright.modes.cluster.shard_rows import shard_rows, slots_elsewhere
from shardwright.modes.cluster.state import ClusterState
from shardwright.modes.cluster.topology import Topology
from shardwright.server.config_lines import ConfigFile
from shardwright.server.host_drift import HostDrift


def find_differences(
    topology: Topology,
    state: ClusterState,
    *,
    unlike: Collection[Seat] = (),
    users: Iterable[Finding] = (),
    logins: Mapping[Seat, str] | None = None,
    unlike_users: Mapping[Seat, Sequence[str]] | None = None,
    files: Mapping[Seat, ConfigFile] | None = None,
    starts: Mapping[Seat, StartState] | None = None,
    hosts: Iterable[Drift] = (),
) -> tuple[Drift, ...]:
    """Find all differences, ordered by kind (`Truth`) and subject.

    Args:
        topology: the wanted topology, fitted to the state.
        state: the state of all nodes, with every setting that `running_settings.readable_settings` lists.
        unlike: nodes that would log in to a new primary with a wrong password.
        users: findings of `verify` about users.
        logins: the passwords that nodes accept, by the names of their fields, if these are not the declared ones.
        unlike_users: names of users whose rights or passwords differ, by node.
        files: configuration files by node; None if the hosts were not checked.
        starts: how nodes were started; None if the hosts were not checked.
        hosts: other differences on the hosts, and those of loaded certificates.
    """
    files, starts, logins = files or {}, starts or {}, logins or {}
    views = state.views
    found = [*cluster_differences(topology, state, users), *hosts]
    for node in topology.nodes:
        found += server_differences(topology, node, views.get(node), files.get(node), starts.get(node))
        if node in logins:
            found.append(_login(node, logins[node]))
        if names := (unlike_users or {}).get(node):
            found.append(_users(node, names))
        if node in unlike:
            found.append(_password(node))
    return in_order(found)


def drift_report(
    topology: Topology,
    state: ClusterState,
    rows: tuple[Drift, ...],
    hosts: HostDrift | None,
    warnings: Iterable[Finding] = (),
) -> Report:
    """Make a report: each difference is an error. Each kind without differences gets a finding that says so."""
    return Report(
        topology.name,
        topology.product,
        drift_findings(topology, rows, hosts, warnings),
        shard_rows(topology, state),
        rows,
        slots_elsewhere(topology, state),
    )


def _password(node: Seat) -> Drift:
    hint = "CONFIG SET masterauth to the cluster's password there; otherwise it can't replicate after the next failover"
    return Drift(
        "drift-replication-password",
        Truth.SERVER,
        node.name,
        "masterauth",
        "the cluster's password",
        "another one",
        Fix.LIVE,
        hint,
    )


def _login(node: Seat, taken: str) -> Drift:
    hint = "a deploy makes the server accept the passwords of cluster.yml and no others"
    return Drift(
        "drift-password",
        Truth.SERVER,
        node.name,
        "passwords",
        "security.password, and previous",
        taken,
        Fix.LIVE,
        hint,
    )


def _users(node: Seat, names: Sequence[str]) -> Drift:
    hint = "a deploy sets them; once the cluster is healthy, it also removes what they should not have"
    found = f"other rights or passwords for {', '.join(names)}"
    return Drift("drift-user-rights", Truth.SERVER, node.name, "users", "as in cluster.yml", found, Fix.LIVE, hint)
