"""Checks rules between the fields of a spec: hosts, ports, and whether the shards fit on the hosts.

Pure: it only reads a `Draft`. A check is skipped if a field that it needs is invalid, because that problem is already
reported. Rules for disks are in `storage`, rules for passwords in `security`.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from itertools import groupby

from shardwright.engines import BUNDLED, ENGINES, VersionRange, check_setting, engine_of, newest_advisory
from shardwright.engines.settings import UNCHECKED
from shardwright.model.input_limits import REDIS_SERVERS, VALKEY_SERVERS, WRONG_SETTINGS
from shardwright.spec.checks import addresses
from shardwright.spec.checks.draft import Draft
from shardwright.spec.failure_domains import Key, room, widest
from shardwright.spec.memory_room import is_share
from shardwright.spec.model import Domain, HostSpec
from shardwright.spec.schema.document import EngineSection, HostSection, SshSection
from shardwright.spec.schema.field_hints import hint_for
from shardwright.spec.text.pasted_text import look_alike
from shardwright.spec.text.yaml_lines import Path
from shardwright.spec.values.names import LOCAL

MAX_NODES = {"redis": REDIS_SERVERS, "valkey": VALKEY_SERVERS, "bundled": VALKEY_SERVERS}
"""Maximum number of nodes in a cluster, from the documentation of the engines."""
LEAST_NODE_TIMEOUT = 500
"""Minimum in milliseconds. With less, a normal short pause of a server (a fork, a large key) would cause a failover."""
REPLICATION = (
    "for a primary with a replica, write  mode: sentinel  and  replicas: 1  If the primary dies, your application then "
    "gets another one within seconds, and a restart only pauses its writes. If it knows no Sentinels, add  "
    "haproxy: {reads: true}  for one address for writes, and one for reads"
)
"""For those who ask for replicas without Sentinels, which no mode has."""


def check(draft: Draft) -> None:
    """Adds every problem and warning about hosts, ports, room and settings to `draft`."""
    _same_machine(draft)
    addresses.check(draft, all_local=all_local(draft))
    for index, host in draft.hosts:
        _ports(draft, index, host)
    _shards(draft)
    _room(draft)
    _primary_zone(draft)
    _engine(draft)
    _settings(draft)


def settle_one_shard(draft: Draft, code: str, reason: str) -> None:
    """For the modes without hash slots. Refuses more shards: the user would count on memory that is not there."""
    wanted = f"none with mode: {draft.mode}"
    if draft.given("shards") and draft.number("shards") != 1:
        draft.refuse(code, ("shards",), "shards", wanted, reason, key=True)
    if draft.given("bus_offset"):
        draft.warn(code, ("bus_offset",), "bus_offset, which is ignored", wanted, "only nodes of a cluster have a bus")
    draft.sections["shards"] = 1


def ports_of(draft: Draft, host: HostSection) -> tuple[int, ...]:
    """The client ports of a host; empty if the first port is invalid."""
    first = draft.number("port")
    if host.ports:
        return tuple(host.ports)
    return tuple(range(first, first + host.instances)) if first is not None else ()


def ssh_of(draft: Draft, host: HostSection) -> SshSection:
    """The ssh fields of a host: its own, then those for all hosts."""
    common = draft.get("ssh", SshSection) or SshSection()
    return common.model_copy(update={name: getattr(host.ssh, name) for name in host.ssh.model_fields_set})


def all_local(draft: Draft) -> bool:
    """Whether every host is this machine."""
    return bool(draft.hosts) and all(host.connect == LOCAL for _, host in draft.hosts)


def _same_machine(draft: Draft) -> None:
    """Rejects two entries with the same name, address or ssh target: they would be one machine and fail together.

    Hosts behind different NATs may have the same private address.
    """
    seen: dict[tuple[str, str], int] = {}
    for index, host in draft.hosts:
        field, known_by = ("announce", host.announce) if host.announce else ("address", host.address)
        keys = [("name", host.name), (field, known_by)]
        if host.connect not in (known_by, draft.dns_names.get((index, field))):
            keys.append(("connect", f"{host.connect}, ssh port {ssh_of(draft, host).port}"))
        for what, value in keys:
            first = seen.setdefault(("address" if what == field else what, value), index)
            if first == index:
                continue
            line = draft.line(("hosts", first, what))
            found = f"{addresses.shown(draft, index, what, value)}, as {draft.named(('hosts', first))}"
            found += f" on line {line}" if line and not draft.inventory_names else ""
            hint = "one entry for each machine; for several servers on it, write  instances: 2  or  ports: [6379, 6380]"
            code = f"duplicate-host-{what}"
            draft.refuse(code, ("hosts", index, what), found, f"each {what} once", "" if what == "name" else hint)


def _ports(draft: Draft, index: int, host: HostSection) -> None:
    """Checks that the client and bus ports of a host are in range and unique."""
    offset = draft.number("bus_offset")
    ports = ports_of(draft, host)
    owners: dict[int, str] = {}
    for n, port in enumerate(ports):
        at: Path = ("hosts", index, "ports", n) if host.ports else ("hosts", index)
        if port in owners:
            draft.refuse("duplicate-port", at, f"{port} again on {host.name}", "each port once on a host")
        elif port > 65_535:
            found = f"port {ports[0]} + {n} = {port} for instance {n + 1} of {host.name}"
            draft.refuse("port-out-of-range", at, found, "at most 65535", "use a lower port, or fewer instances")
        owners.setdefault(port, f"client port {port}")
    if offset is None or not draft.sharded:
        return
    for n, port in enumerate(ports):
        at = ("hosts", index, "ports", n) if host.ports else ("hosts", index)
        bus = port + offset
        if bus > 65_535 and port <= 65_535:
            found = f"bus = port {port} + bus_offset {offset} = {bus} > 65535"
            hint = f"use a port up to {65_535 - offset}, or a lower bus_offset"
            draft.refuse("bus-port-out-of-range", at, found, "a bus port of at most 65535", hint)
        elif bus in owners:
            found = f"bus = port {port} + bus_offset {offset} = {bus}, which is a {owners[bus]} of {host.name}"
            hint = "choose ports that are further apart, or another bus_offset"
            draft.refuse("bus-port-taken", at, found, "a bus port of its own for each server", hint)


def _shards(draft: Draft) -> None:
    shards, replicas, engine = draft.number("shards"), draft.number("replicas"), draft.get("engine", EngineSection)
    if shards is not None and shards < 3 and draft.sharded:
        hint = "of 2 primaries no majority is left when one fails, so no replica could ever take over"
        if shards == 1:
            hint = REPLICATION if replicas else "for one server, write  mode: standalone"
            hint += (
                ". Clients for Redis Cluster can't use that mode; the smallest cluster is  shards: 3  and  replicas: 0"
            )
            hint += "" if draft.on_kubernetes else "  on one host with  instances: 3"
        draft.refuse("too-few-shards", ("shards",), f"have {shards}", "need at least 3 (a majority of primaries)", hint)
    if replicas == 0 and draft.sharded:
        hint = "any host that fails takes its slots with it; write  replicas: 1"
        draft.warn("no-replicas", ("replicas",), "0 replicas", "at least 1 replica of each shard", hint)
    if shards is not None and replicas is not None and engine is not None:
        nodes, limit = shards * (1 + replicas), MAX_NODES[engine.product]
        if nodes > limit:
            found = f"{shards} x (1 + {replicas}) = {nodes:,} servers"
            draft.refuse("too-many-nodes", ("shards",), found, f"at most {limit:,} in a cluster of {engine.product}")
        elif draft.sharded and (servers := _servers_that_stay(draft)) > limit:
            found = f"{servers:,} servers, of which {servers - nodes:,} are spares"
            wanted = f"at most {limit:,} of {engine.product}"
            hint = "remove spares: their hosts, ports or instances"
            draft.refuse("too-many-nodes", ("hosts",), found, wanted, hint, key=True)


def _servers_that_stay(draft: Draft) -> int:
    return sum(len(ports_of(draft, host)) for _, host in draft.hosts if not host.leaving)


def _room(draft: Draft) -> None:
    """Checks that there are enough servers, and enough failure domains to keep the members of each shard apart."""
    shards, replicas = draft.number("shards"), draft.number("replicas")
    if not draft.hosts_complete or shards is None or replicas is None or "spread" not in draft.sections:
        return
    if not draft.knows_mode or (draft.sharded and shards < 3):  # those are refused already
        return
    hosts = [_bare(draft, host) for _, host in draft.hosts if not host.leaving]
    wanted, have = shards * (1 + replicas), sum(len(h.ports) for h in hosts)
    sum_text = f"{shards} x (1 + {replicas}) = {wanted}"
    if have < wanted:
        found = f"{_count(have, 'server')} on {_count(len(hosts), 'host')}"
        found += " that stay" if len(hosts) < len(draft.hosts) else ""
        hint = f"{wanted - have} more: add hosts, or {_more_instances(draft, len(hosts), wanted, replicas)}"
        hint += f"; or write  replicas: {have - 1}" if draft.with_sentinels and have > 1 else ""
        hint = _with_other_mode(draft, have, hint)
        draft.refuse("not-enough-instances", ("hosts",), found, f"{sum_text} servers", hint, key=True)
        return
    spread = Domain(draft.sections["spread"])
    if spread is Domain.NONE:
        return
    _labels(draft, spread)
    paths = [path for host in hosts for path in host.paths]
    rooms = room(paths, spread, shards)
    total = sum(rooms.values())
    if total < wanted:
        found = f"{total} places: {_sum(rooms)}"
        need = f"{sum_text} places, with at most {shards} (one of each shard) in a {spread.value}"
        possible = widest(paths, shards, 1 + replicas)
        hint = f"a shard has {1 + replicas} members; add {spread.value}s, or write  spread: {possible.value}"
        draft.refuse("spread-infeasible", ("spread",), found, need, hint)


def _with_other_mode(draft: Draft, servers: int, hint: str) -> str:
    """The hint, also for those who may not know that the default is a cluster. The likelier way comes first."""
    if draft.given("mode") or draft.given("shards") or not 1 <= servers <= 3:
        return hint
    if servers == 1:
        return f"for a single server, write  mode: standalone;  a cluster needs {hint}"
    return f"{hint}; or, for one primary with replicas, write  mode: sentinel"


def _primary_zone(draft: Draft) -> None:
    """Checks that every host has a zone, and that servers stay in the primary one."""
    zone = draft.sections.get("primary_zone")
    if not zone or not draft.hosts_complete or not draft.hosts:
        return
    zones = set()
    for index, host in draft.hosts:
        if not host.zone:
            draft.refuse("zone-missing", ("hosts", index), f"{host.name} has no zone", "a zone, as primary_zone is set")
        elif _bare(draft, host).ports and not host.leaving:
            zones.add(host.zone)
    if zones and zone not in zones:
        found, wanted = f"{zone}, where no server stays", f"one of {', '.join(sorted(zones))}"
        draft.refuse("zone-missing", ("primary_zone",), found, wanted, "name one of these zones, or remove the field")


def _more_instances(draft: Draft, hosts: int, wanted: int, replicas: int) -> str:
    """How to get enough servers from these hosts. It names a number only if each shard's members could stay apart."""
    fits = hosts > replicas or (hosts > 0 and draft.sections["spread"] == Domain.NONE)
    each = -(-wanted // hosts) if fits else 0
    if draft.counted_by_inventory:
        change = f"set shardwright_instances to {each}" if each else "raise shardwright_instances"
        return f"{change} in the inventory, whose shardwright_instances and shardwright_ports win over this file"
    if not each:
        return "ports or instances on a host"
    place = "beside group" if draft.inventory_names else "for each host"
    if any(host.ports for _, host in draft.hosts):
        return f"list {each} ports {place}"
    return f"write  instances: {each}  {place}"


def _count(number: int, noun: str) -> str:
    return f"{number:,} {noun}" if number == 1 else f"{number:,} {noun}s"


def _bare(draft: Draft, host: HostSection) -> HostSpec:
    ports = ports_of(draft, host) or tuple(range(host.instances))
    return HostSpec(host.name, host.address, ports, host.zone, host.rack)


def _labels(draft: Draft, spread: Domain) -> None:
    if spread not in (Domain.ZONE, Domain.RACK):
        return
    for index, host in draft.hosts:
        if not getattr(host, spread.value):
            found = f"{host.name} has no {spread.value}"
            draft.refuse(
                f"{spread.value}-missing", ("hosts", index), found, f"a {spread.value}, as spread: {spread.value}"
            )


def _sum(rooms: dict[Key, int]) -> str:
    """``a: 3, b: 1``; many domains are grouped by size."""
    named = [("/".join(filter(None, key)) or "(no name)", size) for key, size in rooms.items()]
    if len(named) <= 6:
        return ", ".join(f"{name}: {size}" for name, size in named)
    sizes = sorted(size for _, size in named)
    return ", ".join(f"{len(list(same))} with {size}" for size, same in groupby(sizes))


def _engine(draft: Draft) -> None:
    section = draft.get("engine", EngineSection)
    if section is None:
        return
    engine, wanted = engine_of(section.product), VersionRange.parse(section.version)
    for problem in engine.check_range(wanted):
        draft.refuse(problem.code, ("engine", "version"), problem.found, problem.wanted, problem.hint)
    if wanted.is_exact and (advisory := newest_advisory(engine.product, wanted.low, cluster=False)):
        found = f"{engine.title} {wanted.low}, which lacks security fixes (latest: {advisory.month})"
        fixed = (newest_advisory(engine.product, wanted.low, cluster=True) or advisory).fixed  # for any mode
        draft.warn("version-insecure", ("engine", "version"), found, f"{fixed} or newer")


def _settings(draft: Draft) -> None:
    settings, section = draft.sections.get("settings"), draft.get("engine", EngineSection)
    if not isinstance(settings, dict):
        return
    # Without a valid engine, a setting is wrong only if every engine refuses it.
    engines = [engine_of(section.product)] if section is not None else [*ENGINES.values()]
    if section is not None and section.bundle:
        engines = [replace(engines[0], name=BUNDLED.name)]  # we know how bundles are built
    wanted = VersionRange.parse(section.version if section is not None else "any")
    before = len(draft.problems)
    for name, value in settings.items():
        if len(draft.problems) - before >= WRONG_SETTINGS:
            found = f"{WRONG_SETTINGS} wrong settings before this one; the rest was not checked"
            draft.refuse("too-many-settings", ("settings", name), found, "valid settings", "correct them", key=True)
            break
        if is_share(name, value):
            continue  # see `checks.memory`
        answers = [check_setting(engine, wanted, name, value) for engine in engines]
        for problem in () if () in answers else answers[0]:
            at = ("settings", name)
            if problem.code == UNCHECKED:
                draft.warn(problem.code, at, problem.found, problem.wanted, problem.hint)
                continue
            whole_key = problem.code != "setting-value"
            pasted = None if whole_key else look_alike(value, "", 0)
            hint = f"it has {pasted.found}: {pasted.hint}" if pasted else problem.hint
            if problem.code == "setting-unknown":
                hint = hint_for(("settings",), name, in_pods=draft.on_kubernetes) or hint
            draft.refuse(problem.code, at, problem.found, problem.wanted, hint, key=whole_key)
    for lower, first, second in _case_twins(settings):
        line = draft.line(("settings", first))
        found = f"{second}; {first} on line {line}" if line else f"{second} and {first}"
        draft.refuse("setting-twice", ("settings", second), found, f"{lower} once: the servers ignore case", key=True)
    _min_replicas(draft, settings)
    _node_timeout(draft, settings)
    _hostnames(draft, settings)


def _case_twins(settings: dict[str, str]) -> Iterator[tuple[str, str, str]]:
    seen: dict[str, str] = {}
    for name in settings:
        first = seen.setdefault(name.lower(), name)
        if first != name:
            yield name.lower(), first, name


def _min_replicas(draft: Draft, settings: dict[str, str]) -> None:
    replicas = draft.number("replicas")
    for name, value in settings.items():
        asked = name.lower() in ("min-replicas-to-write", "min-slaves-to-write") and value.isdecimal()
        if asked and replicas is not None and int(value) > replicas:
            found = f"{name} {value}, with {replicas} replicas of each shard"
            draft.refuse(
                "never-writable", ("settings", name), found, f"at most {replicas}: otherwise, all writes are rejected"
            )


def _node_timeout(draft: Draft, settings: dict[str, str]) -> None:
    for name, value in settings.items():
        if name.lower() == "cluster-node-timeout" and value.isdecimal() and int(value) < LEAST_NODE_TIMEOUT:
            hint = f"it is in milliseconds: {value} seconds are {int(value) * 1000}; the usual value is 15000"
            wanted = f"at least {LEAST_NODE_TIMEOUT}: otherwise, each short pause of a server causes a failover"
            draft.refuse("node-timeout-short", ("settings", name), f"{name} {value}", wanted, hint)


def _hostnames(draft: Draft, settings: dict[str, str]) -> None:
    """Without a hostname to announce, a server sends clients to `?`."""
    name = next((n for n in settings if n.lower() == "cluster-preferred-endpoint-type"), "")
    if settings.get(name, "").lower() != "hostname":
        return
    unnamed = [host.name for _, host in draft.hosts if not host.hostname]
    if unnamed or draft.on_kubernetes:
        found = f"{name} hostname, and {', '.join(unnamed) or 'pods'} without a hostname"
        hint = f"remove {name}" if draft.on_kubernetes else "write  hostname: NAME  to each host"
        draft.refuse("hostname-missing", ("settings", name), found, "a name that clients can look up", hint)
