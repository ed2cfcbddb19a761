"""The ACL rules that must stay out of the files of a host, because a server there could not start with them. Pure.

A new package does not count until the servers run it. Before that, the user may still install the old one again.
"""

from __future__ import annotations

from shardwright.engines import identify_binary
from shardwright.engines.acl_roles import split_rules, words_of
from shardwright.engines.module_rules import OLDEST
from shardwright.errors import ObservationError, SpecError
from shardwright.platforms.hosts.blueprint.model import Blueprint, Instance
from shardwright.platforms.hosts.state.model import HostState
from shardwright.platforms.hosts.state.running_instances import has_left, is_running, server_process


def lacked_rules(blueprint: Blueprint, state: HostState) -> frozenset[str]:
    """The `too_new_rules`, the `untried_rules`, and those whose command the program or the module lacks."""
    absent = {need.rule.lower() for need in blueprint.rule_needs if need.sign_in_file in state.absent_signs}
    return too_new_rules(blueprint, state) | untried_rules(blueprint, state) | absent


def untried_rules(blueprint: Blueprint, state: HostState) -> frozenset[str]:
    """The newer rules that the file of a stopped server lacks. That server may never have run the installed engine."""
    newer = {need.rule.lower() for need in blueprint.rule_needs if not need.is_met_by(blueprint.engine.product, OLDEST)}
    rules: set[str] = set()
    for server in blueprint.servers if newer else ():
        if not is_running(server, state, blueprint.manager) and not has_left(server, state):
            rules |= _unwritten(newer, server, state)
    return frozenset(rules)


def unwritten_grants(blueprint: Blueprint, state: HostState) -> frozenset[str]:
    """The commands that roles allow only on some servers, and that the present files don't allow yet."""
    grants = {need.rule for need in blueprint.rule_needs if need.of_role and need.rule.startswith("+")}
    return frozenset(rule for server in blueprint.servers for rule in _unwritten(grants, server, state))


def _unwritten(rules: set[str], server: Instance, state: HostState) -> set[str]:
    """Those of the rules that the server's file is known to lack."""
    lines = state.config_of(server.name).lower().splitlines()
    if not lines or "user" in lines:  # there is no file, or the host hides a line that may hold a password
        return set()
    return rules - {word for line in lines if line.startswith("user ") for word in words_of(split_rules(line))}


def too_new_rules(blueprint: Blueprint, state: HostState) -> frozenset[str]:
    """The rules that the version of a running server does not know, in lower case."""
    rules: set[str] = set()
    for server in blueprint.servers:
        process = state.process(server_process(server, state, blueprint.manager))
        if process is None:
            continue
        try:
            product, version = identify_binary(process.version)
        except ObservationError, SpecError:
            continue  # the installed version decides
        rules |= {need.rule.lower() for need in blueprint.rule_needs if not need.is_met_by(product, version.series)}
    return frozenset(rules)
