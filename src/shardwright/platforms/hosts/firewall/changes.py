"""The changes that the firewall of a host needs.

A deploy changes it twice. Before any server starts, it adds new members and ports, and keeps the former ones
(`opening_changes`): a host that `cluster.yml` no longer has may still serve slots. It takes these away only after the
cluster is proved (`closing_changes`).

A first table also admits whoever is connected to the cluster bus, so that it cuts no link: a member may connect through
NAT or another interface. These addresses are `Rules.learned`. They go when the links show that no member needs them.
"""

from __future__ import annotations

import base64
from collections.abc import Collection, Iterable, Iterator, Mapping
from ipaddress import ip_address

from shardwright.model.wording import count
from shardwright.platforms.hosts.blueprint.model import Blueprint, File
from shardwright.platforms.hosts.changes.actions import Action, FirewallChange, InstallPackages
from shardwright.platforms.hosts.firewall import firewalld, table, ufw
from shardwright.platforms.hosts.firewall.rules import Opening, Rules, covers, in_order, ports_text
from shardwright.platforms.hosts.firewall.wanted import Names, installs_nft, service_files
from shardwright.platforms.hosts.state.model import HostState
from shardwright.platforms.hosts.state.running_instances import sha256_of

Step = tuple[str, Action]
"""A change in words, and its action."""
SHOWN = 3
INSTALL_NFT = InstallPackages(("nftables",), None, "any")


def install_changes(blueprint: Blueprint, state: HostState) -> Iterator[Step]:
    """Install nft, if the rules need it."""
    if blueprint.firewall is not None and not state.firewall.has_nft and installs_nft(blueprint):
        yield "install nftables", INSTALL_NFT


def opening_changes(blueprint: Blueprint, state: HostState) -> list[Step]:
    """The changes before the servers start. If the host is to have no rules, they remove what a deploy has left."""
    if blueprint.unfiltered:  # nft may fail only today, and an earlier table may still work
        return list(_openings(blueprint, state, Rules()))
    if blueprint.firewall is None:
        return removal_changes(blueprint, state)
    rules = rules_during_deploy(blueprint, state)
    if rules.is_bus_only:  # only the old file tells the next run that `firewall` has left rules in firewalld or ufw
        return [*_openings(blueprint, state, rules), *_table(blueprint, state, rules), *_boot(blueprint, state)]
    # The table's file comes first: it tells the next run which rules are ours, if this one is interrupted.
    return [*_table(blueprint, state, rules), *_boot(blueprint, state), *_openings(blueprint, state, rules)]


def admitting_changes(blueprint: Blueprint, state: HostState) -> list[Step]:
    """The changes that add the new members to the rules in force. They take nothing away, so they can break no link."""
    earlier = rules_in_force(blueprint, state)
    if blueprint.firewall is None or earlier is None or set(blueprint.firewall.members) <= set(earlier.members):
        return []
    rules = earlier.with_members(blueprint.firewall.members)
    return [*_table(blueprint, state, rules), *_openings(blueprint, state, rules)]


def rules_during_deploy(blueprint: Blueprint, state: HostState) -> Rules:
    """The wanted rules, with the members and ports of the last deploy, and the links that they would cut."""
    assert blueprint.firewall is not None
    rules, earlier = blueprint.firewall, state.firewall.recorded
    if earlier is not None:
        rules = rules.with_members(earlier.members).with_learned(earlier.learned)
        rules = rules.with_ports_of(earlier, _client_ports(blueprint))
    # With `firewall.clients`, the user lists all addresses, and a cut link is a hazard.
    if rules.is_bus_only and rules_in_force(blueprint, state) is None:
        rules = rules.with_learned(_linked(rules, state))
    return rules


def rules_in_force(blueprint: Blueprint, state: HostState) -> Rules | None:
    """The rules of the last deploy; None if the kernel does not have exactly these."""
    earlier = state.firewall.recorded
    if earlier is None or table.difference(Names.of(blueprint).tag, earlier, state.firewall.table):
        return None
    return earlier


def unlinked_hosts(blueprint: Blueprint, state: HostState) -> list[str]:
    """The names of the hosts that have no link to this one from an address that `cluster.yml` has for them."""
    linked = _linked(rules_during_deploy(blueprint, state), state)
    return [name for name, addresses in blueprint.linked_hosts if linked.isdisjoint(addresses)]


def not_admitted(blueprint: Blueprint, state: HostState, sources: Mapping[str, str]) -> dict[str, str]:
    """Those of `sources`, which are addresses by the names of hosts, that the rules keep from the cluster bus."""
    admitted = rules_during_deploy(blueprint, state).member_sources
    return {name: one for name, one in sources.items() if not covers(admitted, one) and not is_own(one, state)}


def admission(blueprint: Blueprint, state: HostState, sources: Mapping[str, str]) -> Step:
    """The change that adds `sources` to the table; see `not_admitted`."""
    rules = rules_during_deploy(blueprint, state).with_learned(sources.values())
    _, action = next(_table(blueprint, state, rules))
    return f"admit {_listed(f'{name} from {address}' for name, address in sources.items())} to the cluster bus", action


def is_own(address: str, state: HostState) -> bool:
    """Whether packets from `address` come through the loopback interface, which no rule closes."""
    return address in state.own or ip_address(address).is_loopback


def _linked(rules: Rules, state: HostState) -> set[str]:
    """The addresses that are connected to the cluster bus."""
    peers = (peer for peer in state.firewall.peers if peer.established and peer.port in rules.bus_ports)
    return {peer.address for peer in peers if not is_own(peer.address, state)}


def _client_ports(blueprint: Blueprint) -> list[int]:
    return [port for instance in (*blueprint.instances, *blueprint.sidecars) for port in instance.client_ports]


def _still_needed(blueprint: Blueprint, state: HostState) -> tuple[str, ...]:
    """The learned addresses that a member may still need. A link that is down now proves nothing about its address."""
    assert blueprint.firewall is not None
    rules = rules_during_deploy(blueprint, state)
    linked = [address for address in rules.learned if address in _linked(rules, state)]
    if not unlinked_hosts(blueprint, state):
        # Links in both directions are those of a node that `cluster.yml` does not list. Anybody can open just one.
        return tuple(address for address in linked if address in state.firewall.called)
    if set(rules.members) - set(blueprint.firewall.members):  # a host has left, and the others are proved to be linked
        return tuple(linked)
    return rules.learned


def final_rules(blueprint: Blueprint, state: HostState, kept: Iterable[str] = ()) -> Rules:
    """The rules at the end of a deploy, with the former members in `kept`.

    Former ports stay while the host has servers that `cluster.yml` no longer names, because these keep running.
    """
    assert blueprint.firewall is not None
    rules, earlier = blueprint.firewall.with_members(kept), state.firewall.recorded
    rules = rules.with_learned(_still_needed(blueprint, state))
    unnamed = set(state.adopted) - {instance.endpoint.port for instance in blueprint.instances}
    return rules.with_ports_of(earlier, _client_ports(blueprint)) if unnamed and earlier is not None else rules


def former(blueprint: Blueprint, state: HostState) -> str:
    """The members and ports that a deploy takes away at its end, in words; empty if there are none."""
    if blueprint.firewall is None:
        return ""
    now, then = rules_during_deploy(blueprint, state), final_rules(blueprint, state)
    words = list(in_order(set(now.member_sources) - set(then.member_sources)))
    if ports := ports_text(set(now.ports) - set(then.ports)):
        words.append(f"port {ports}")
    return ", ".join(words)


def connected_former_members(blueprint: Blueprint, state: HostState) -> tuple[str, ...]:
    """Former members that would lose a connection without their rule."""
    assert blueprint.firewall is not None
    rules, earlier = final_rules(blueprint, state), state.firewall.recorded or Rules()
    peers = (peer for peer in state.firewall.peers if peer.established and peer.address not in state.own)
    cut = {peer.address for peer in peers if not rules.admits(peer.address, peer.port)}
    return tuple(member for member in earlier.members if any(covers([member], address) for address in cut))


def needs_proof(blueprint: Blueprint, state: HostState) -> bool:
    """Whether a deploy must prove that members reach this host, because its rules change or were never proved."""
    unproved = blueprint.firewall is not None and state.path(Names.of(blueprint).proof_file).kind == "absent"
    return unproved or bool(opening_changes(blueprint, state))


def needs_closing(blueprint: Blueprint, state: HostState) -> bool:
    """Whether `closing_changes` will have something to do. `state` may be from before `opening_changes`."""
    return blueprint.firewall is not None and (needs_proof(blueprint, state) or bool(former(blueprint, state)))


def closing_changes(blueprint: Blueprint, state: HostState, kept: Collection[str]) -> list[Step]:
    """The changes after the proof: they take away former ports, and former members that are not in `kept`."""
    rules, proof_file = final_rules(blueprint, state, kept), Names.of(blueprint).proof_file
    steps = [*_openings(blueprint, state, rules), *_table(blueprint, state, rules)]
    if steps or state.path(proof_file).kind == "absent":
        steps.append(("note that members get through the firewall", File(proof_file, "", "root", "root", "0644")))
    return steps


def is_optional(blueprint: Blueprint, action: Action) -> bool:
    """Whether a deploy goes on if this action fails. The default rules must not keep it from repairing a cluster."""
    if blueprint.firewall is None or not blueprint.firewall.is_bus_only:
        return False
    if isinstance(action, FirewallChange):
        return not action.rules
    return action == INSTALL_NFT or (isinstance(action, File) and action.path in Names.of(blueprint).paths)


def removal_changes(blueprint: Blueprint, state: HostState) -> list[Step]:
    """The changes that remove all of our rules and files."""
    names = Names.of(blueprint)
    steps = list(_openings(blueprint, state, Rules()))
    if state.firewall.table or any(state.path(path).kind != "absent" for path in names.paths):
        words = ("drop_table", names.tag, names.unit, *names.paths)
        action = FirewallChange(words, f"table inet {names.tag}", "none", "left by an earlier deploy")
        steps.append((f"remove the nftables table {names.tag}, and its files", action))
    return steps


def _table(blueprint: Blueprint, state: HostState, rules: Rules) -> Iterator[Step]:
    names = Names.of(blueprint)
    text = table.table_text(names.tag, rules)
    words = ("load_table", names.table_file, base64.b64encode(text.encode()).decode())
    summary = f"close ports {ports_text(rules.ports)} to all but {_sources(rules)} (nftables)"
    if found := table.difference(names.tag, rules, state.firewall.table):
        yield summary, FirewallChange(words, f"table inet {names.tag}", "as rendered", found)
    elif found := _file_difference(File(names.table_file, text, "root", "root", "0644"), state):
        yield f"rewrite {names.table_file}", FirewallChange(words, names.table_file, "as rendered", found)


def _sources(rules: Rules) -> str:
    return _listed([count(len(rules.members), "member"), *rules.learned, *rules.clients, *rules.metrics])


def _file_difference(file: File, state: HostState) -> str:
    now = state.path(file.path)
    if now.kind == "absent":
        return "absent"
    if now.sha256 != sha256_of(file.content):
        return "another text"
    return "" if (now.mode, now.owner) == ("644", "root") else f"mode {now.mode} {now.owner}"


def _boot(blueprint: Blueprint, state: HostState) -> Iterator[Step]:
    unit = Names.of(blueprint).unit
    files = [file for file in service_files(blueprint) if _file_difference(file, state)]
    yield from ((f"write {file.path}", file) for file in files)
    if files or not state.firewall.enabled:
        found = "with other files" if state.firewall.enabled else "not enabled"
        yield f"enable {unit} at boot", FirewallChange(("enable_table", unit), unit, "started at boot", found)


def _openings(blueprint: Blueprint, state: HostState, rules: Rules) -> Iterator[Step]:
    """Make firewalld and ufw open exactly `rules`. New rules come before deletions, so that there is no gap."""
    now, tag, wanted = state.firewall, Names.of(blueprint).tag, dict.fromkeys(rules.openings())
    ports = {port for known in (rules, blueprint.firewall, now.recorded) if known for port in known.ports}
    for verb, batches in (("add", now.firewalld.missing(wanted)), ("remove", now.firewalld.surplus(ports, wanted))):
        for (configuration, zone), openings in batches.items():
            words = ("firewalld_rules", verb, configuration, zone, *map(firewalld.rich_rule, openings))
            yield _rule_step(verb, f"firewalld, zone {zone}, {configuration}", openings, words)
    for verb, openings in (("add", now.ufw.missing(wanted)), ("remove", now.ufw.surplus(tag, wanted))):
        if openings:
            yield _rule_step(verb, "ufw", openings, ("ufw_rules", verb, tag, *ufw.arguments(openings)))


def _rule_step(verb: str, place: str, openings: Collection[Opening], words: tuple[str, ...]) -> Step:
    listed = _listed(map(str, openings))
    wanted, found = (listed, "no such rule") if verb == "add" else ("no such rule", listed)
    text = f"{verb} {count(len(openings), 'rule')} ({place}): {listed}"
    return text, FirewallChange(words, place, wanted, found, len(openings))


def _listed(words: Iterable[str]) -> str:
    every = list(words)
    more = f" and {len(every) - SHOWN} more" if len(every) > SHOWN else ""
    return ", ".join(every[:SHOWN]) + more
