"""The changes that the firewall of a host needs.

A deploy changes it twice. Before any server starts, it adds new members and ports, and keeps the former ones
(`opening_changes`): a host that `cluster.yml` no longer has may still serve slots. It takes these away only after the
cluster is proved (`closing_changes`).
"""

from __future__ import annotations

import base64
from collections.abc import Collection, Iterable, Iterator

from shardwright.model.wording import count
from shardwright.platforms.hosts.blueprint.model import Blueprint, File, PackageSource
from shardwright.platforms.hosts.changes.actions import Action, FirewallChange, InstallPackages
from shardwright.platforms.hosts.firewall import firewalld, table, ufw
from shardwright.platforms.hosts.firewall.rules import Opening, Rules, covers, in_order, ports_text
from shardwright.platforms.hosts.firewall.wanted import Names, service_files
from shardwright.platforms.hosts.state.model import HostState
from shardwright.platforms.hosts.state.running_instances import sha256_of

Step = tuple[str, Action]
"""A change in words, and its action."""
SHOWN = 3


def installs_nft(blueprint: Blueprint) -> bool:
    """Whether a deploy installs nft if it is missing. With a bundle, the host may have no repository."""
    return isinstance(blueprint.engine.source, PackageSource)


def install_changes(blueprint: Blueprint, state: HostState) -> Iterator[Step]:
    """Install nft, if the rules need it."""
    if blueprint.firewall is not None and not state.firewall.has_nft and installs_nft(blueprint):
        yield "install nftables", InstallPackages(("nftables",), None, "any")


def opening_changes(blueprint: Blueprint, state: HostState) -> list[Step]:
    """The changes before the servers start. If `cluster.yml` has no `firewall`, they remove what a deploy has left."""
    if blueprint.firewall is None:
        return removal_changes(blueprint, state)
    rules = rules_during_deploy(blueprint.firewall, state)
    # The table's file comes first: it tells the next run which rules are ours, if this one is interrupted.
    return [*_table(blueprint, state, rules), *_boot(blueprint, state), *_openings(blueprint, state, rules)]


def rules_during_deploy(wanted: Rules, state: HostState) -> Rules:
    """The wanted rules, with the members and ports of the last deploy."""
    earlier = state.firewall.recorded
    return wanted if earlier is None else wanted.with_members(earlier.members).with_ports_of(earlier)


def final_rules(blueprint: Blueprint, state: HostState, kept: Iterable[str] = ()) -> Rules:
    """The rules at the end of a deploy, with the former members in `kept`.

    Former ports stay while the host has servers that `cluster.yml` no longer names, because these keep running.
    """
    assert blueprint.firewall is not None
    rules, earlier = blueprint.firewall.with_members(kept), state.firewall.recorded
    unnamed = set(state.adopted) - {instance.endpoint.port for instance in blueprint.instances}
    return rules.with_ports_of(earlier) if unnamed and earlier is not None else rules


def former(blueprint: Blueprint, state: HostState) -> str:
    """The members and ports that a deploy takes away at its end, in words; empty if there are none."""
    if blueprint.firewall is None:
        return ""
    now, then = rules_during_deploy(blueprint.firewall, state), final_rules(blueprint, state)
    words = list(in_order(set(now.members) - set(then.members)))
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
    return _listed([count(len(rules.members), "member"), *rules.clients, *rules.metrics])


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
