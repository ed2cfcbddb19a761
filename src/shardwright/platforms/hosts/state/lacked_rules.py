"""The ACL rules that must stay out of the files of a host, because a server there could not start with them. Pure.

A new package does not count until the servers run it. Before that, the user may still install the old one again.
"""

from __future__ import annotations

from shardwright.engines import identify_binary
from shardwright.errors import ObservationError, SpecError
from shardwright.platforms.hosts.blueprint.model import Blueprint
from shardwright.platforms.hosts.state.model import HostState
from shardwright.platforms.hosts.state.running_instances import server_process


def lacked_rules(blueprint: Blueprint, state: HostState) -> frozenset[str]:
    """The `too_new_rules`, and those whose command the program or the module lacks."""
    absent = {need.rule.lower() for need in blueprint.rule_needs if need.sign_in_file in state.absent_signs}
    return too_new_rules(blueprint, state) | absent


def too_new_rules(blueprint: Blueprint, state: HostState) -> frozenset[str]:
    """The rules that the version of a running server does not know, in lower case."""
    rules: set[str] = set()
    for server in blueprint.servers:
        process = state.process(server_process(server, state, blueprint.manager))
        if process is None:
            continue
        try:
            product, version = identify_binary(process.version)
        except (ObservationError, SpecError):
            continue  # the installed version decides
        rules |= {need.rule.lower() for need in blueprint.rule_needs if not need.is_met_by(product, version.series)}
    return frozenset(rules)
