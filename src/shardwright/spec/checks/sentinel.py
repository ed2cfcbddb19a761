"""Checks the spec of a deployment with Sentinels, and converts the section `sentinel`.

Rejects fields that have no meaning with Sentinels.
"""

from __future__ import annotations

from shardwright.spec.checks.draft import Draft
from shardwright.spec.checks.hosts import all_local, ports_of, settle_one_shard
from shardwright.spec.checks.security import is_given
from shardwright.spec.model import SENTINEL_OFFSET, SentinelSpec, ServiceManager
from shardwright.spec.schema.document import HostSection, KubernetesSection, PersistenceSection, SentinelSection
from shardwright.spec.schema.security import SecuritySection

REPLICAS = 2
"""Default number of replicas, so that each of three Sentinels runs next to a server."""


def settle(draft: Draft) -> None:
    """Sets the defaults of the mode: one primary, replicas for three Sentinels, and the service manager.

    Must run before all checks.
    """
    if draft.with_sentinels:
        settle_one_shard(draft, "not-with-sentinels", "there is one primary; replicas says how many copies it has")
        if not draft.given("replicas"):
            draft.sections["replicas"] = REPLICAS
        if not draft.given("service_manager") and all_local(draft):
            draft.sections["service_manager"] = ServiceManager.DIRECT
        section, replicas = draft.get("sentinel", SentinelSection), draft.number("replicas")
        if draft.on_kubernetes and section and "count" not in section.model_fields_set and replicas:
            draft.sections["sentinel"] = section.model_copy(update={"count": max(3, replicas // 2 * 2 + 1)})
        if section and section.port and not draft.given("port"):
            # `sentinel.port` belongs to the Sentinel beside the first server, also if all hosts list their own ports.
            ports = [port for _, host in draft.hosts for port in ports_of(draft, host)]
            if ports and draft.number("port") not in ports:
                draft.sections["port"] = min(ports)


def check(draft: Draft) -> None:
    """Adds every problem with Sentinels to `draft`."""
    if not draft.knows_mode:
        return
    if not draft.with_sentinels:
        if draft.given("sentinel"):
            wanted = "mode: sentinel"
            draft.refuse("mode-unlike", ("sentinel",), f"mode: {draft.mode}", wanted, f"write  {wanted}", key=True)
        for index, host in draft.hosts:
            if not host.instances:
                hint = "a host without a server runs a Sentinel, which needs  mode: sentinel"
                draft.refuse(
                    "instances-out-of-range", ("hosts", index, "instances"), "0", "from 1 to 256 servers", hint
                )
        return
    _settings(draft)
    section = draft.get("sentinel", SentinelSection)
    if section is not None:
        _numbers(draft, section)
        _times(draft, section)
        _openness(draft, section)
        _ports(draft, section)
        _pods(draft, section)


def section_of(draft: Draft) -> SentinelSpec | None:
    """The section `sentinel` as a value; None in a cluster."""
    section = draft.get("sentinel", SentinelSection)
    if section is None or not draft.with_sentinels:
        return None
    return SentinelSpec(
        primary_name=section.primary_name or str(draft.sections["name"]),
        count=section.count,
        quorum=section.quorum or _majority(section),
        down_after=section.down_after,
        failover_timeout=section.failover_timeout,
        parallel_syncs=section.parallel_syncs,
        port_offset=sentinel_offset(draft),
    )


def sentinel_offset(draft: Draft) -> int:
    """The port of a Sentinel minus that of the server beside it."""
    section, first = draft.get("sentinel", SentinelSection), draft.number("port")
    if section is None or section.port is None or first is None:
        return SENTINEL_OFFSET
    return section.port - first


def is_open(draft: Draft) -> bool:
    """Whether `sentinel.open` is set."""
    section = draft.get("sentinel", SentinelSection)
    return section is not None and section.open


def serverless_ports(draft: Draft, host: HostSection) -> tuple[int, ...]:
    """The ports of the seats on `host` that have only a Sentinel.

    A host without servers has one. With two servers and no such host, the third Sentinel runs on the last host, because
    the first one starts with the primary. A host that leaves may have been the last one.
    """
    first = draft.number("port")
    if not draft.with_sentinels or first is None:
        return ()
    if not host.instances:
        return (first,)
    if _lacks_third_host(draft) and (host.leaving or [host] == _staying(draft)[-1:]):
        return (max(ports_of(draft, host)) + 1,)
    return ()


def has_sentinel_pod(draft: Draft) -> bool:
    """Whether the third Sentinel gets a pod of its own, because there are only two servers."""
    return draft.on_kubernetes and draft.with_sentinels and _lacks_third_host(draft)


def _staying(draft: Draft) -> list[HostSection]:
    return [host for _, host in draft.hosts if not host.leaving]


def _lacks_third_host(draft: Draft) -> bool:
    """Whether three Sentinels must share the hosts of two servers."""
    section = draft.get("sentinel", SentinelSection)
    smallest = draft.number("replicas") == 1 and section is not None and section.count == 3
    return smallest and all(host.instances for host in _staying(draft))


def _majority(section: SentinelSection) -> int:
    return section.count // 2 + 1


def _settings(draft: Draft) -> None:
    settings = draft.sections.get("settings")
    for name, value in settings.items() if isinstance(settings, dict) else ():
        if name.lower() in ("replica-priority", "slave-priority") and value in ("0", "1"):
            hint = "remove it: Sentinels promote no replica with 0, and a planned failover needs 1"
            draft.refuse("priority-too-low", ("settings", name), f"{name} {value}", "at least 2", hint)
        if name.lower() in ("min-replicas-to-write", "min-slaves-to-write") and value == "0":
            if draft.number("replicas") == 1:  # it is the default then
                continue
            kept = draft.get("persistence", PersistenceSection)
            fate = "keep them only in files aside, for you to import" if kept and kept.aof else "lose them"
            hint = f"a primary that is cut off would accept writes until the network is back, and then {fate}"
            draft.warn("loss-unbounded", ("settings", name), f"{name} 0", "at least 1, the default", hint)


def _numbers(draft: Draft, section: SentinelSection) -> None:
    """Checks that each Sentinel has a place, and that they can reach their quorum."""
    count, replicas = section.count, draft.number("replicas")
    if count % 2 == 0:
        found = f"{count}, which survive the loss of no more Sentinels than {count - 1} do"
        draft.warn("sentinels-even", ("sentinel", "count"), found, "an odd number")
    if replicas == 0:
        hint = "for one server, write  mode: standalone"
        draft.refuse("sentinels-without-server", ("replicas",), "0 replicas", "a replica that can take over", hint)
    elif replicas is not None and (draft.hosts_complete or draft.on_kubernetes):
        _places(draft, count, 1 + replicas)
    quorum, at = section.quorum or _majority(section), ("sentinel", "quorum")
    wanted = f"{_majority(section)} to {count}: more than half of the Sentinels"
    if quorum > count:
        draft.refuse("quorum-no-majority", at, str(quorum), wanted, f"{count} Sentinels would never start a failover")
    elif quorum < _majority(section):
        found = f"{quorum} of {count}, so a minority of Sentinels with a bad link can have a healthy primary replaced"
        draft.warn("quorum-no-majority", at, found, wanted)


def _times(draft: Draft, section: SentinelSection) -> None:
    """Warns of times that are too short for a failover, or that look like milliseconds."""
    if section.down_after > 3_600:
        found = f"{section.down_after} seconds, not milliseconds: a dead primary is replaced only after that time"
        draft.warn("down-after-out-of-range", ("sentinel", "down_after"), found, "at most 3600")
    timeout, at = section.failover_timeout, ("sentinel", "failover_timeout")
    if timeout < 5:
        found = f"{timeout} s, so Sentinels may give up a failover that is about to succeed"
        draft.warn("failover-timeout-out-of-range", at, found, "at least 5")
    elif timeout > 36_000:
        found = f"{timeout} seconds, not milliseconds: a failed failover is retried only after twice that time"
        draft.warn("failover-timeout-out-of-range", at, found, "at most 36000")


def _openness(draft: Draft, section: SentinelSection) -> None:
    """Without any password, Sentinels can't tell clients from each other."""
    security = draft.get("security", SecuritySection)
    if section.open and security is not None and not is_given(security.password) and not draft.given("users"):
        found = "no security.password, so every client can also change the Sentinels"
        draft.warn("security-open", ("sentinel", "open"), found, "a password for the servers")


def _places(draft: Draft, count: int, servers: int) -> None:
    """Checks that each Sentinel has a server or a host of its own, and that each host without a server gets one."""
    staying = _staying(draft)
    serverless = sum(not host.instances for host in staying) + has_sentinel_pod(draft)
    if serverless > count:
        found, hint = f"{serverless} hosts with instances: 0", "remove some of them, or raise sentinel.count"
        draft.refuse(
            "hosts-without-sentinel", ("hosts",), found, f"at most {count}, one for each Sentinel", hint, key=True
        )
    elif staying and _lacks_third_host(draft):
        found = f"2 of 3 Sentinels on {staying[-1].name}, so nothing fails over while that host is down"
        hint = "add a small third host with  instances: 0"
        if len(staying) > 1:
            draft.warn("sentinels-share-host", ("replicas",), found, "a host for each Sentinel", hint)
    elif count > servers + serverless:
        hint = f"write  replicas: {count - 1 - serverless}"
        hint += "" if draft.on_kubernetes else "  and add their hosts; or add hosts with  instances: 0"
        found = f"{count} Sentinels and {servers} servers"
        draft.refuse("sentinels-without-server", ("replicas",), found, "a server or a host for each Sentinel", hint)


def _ports(draft: Draft, section: SentinelSection) -> None:
    """Checks that there are not too many servers, and that each Sentinel has a free port."""
    replicas, servers = draft.number("replicas"), 0
    for index, host in draft.hosts:
        ports = ports_of(draft, host)
        servers += 0 if host.leaving else len(ports)
        if replicas is not None and servers > 1 + replicas:
            hint = "remove the other ports, or raise replicas"
            wanted = f"1 primary + {replicas} replicas = {1 + replicas}"
            draft.refuse("too-many-instances", ("hosts", index), f"{servers} servers", wanted, hint)
        _sentinel_ports(draft, section, index, host)


def _sentinel_ports(draft: Draft, section: SentinelSection, index: int, host: HostSection) -> None:
    ports, offset = ports_of(draft, host), sentinel_offset(draft)
    seats = (*ports[: section.count], *serverless_ports(draft, host))
    usable = True
    for port in seats:
        own = port + offset
        if not 1024 <= own <= 65_535 or own in ports:
            usable = False
            found = f"port {port} {'-' if offset < 0 else '+'} {abs(offset)} = {own} for the Sentinel beside it"
            hint = "choose another sentinel.port" if section.port else f"use ports up to {65_535 - offset}"
            draft.refuse("sentinel-port", ("hosts", index), found, "a port from 1024 to 65535 that no server has", hint)
    if usable and section.port and seats and draft.number("port") not in seats:
        found = f"{host.name} has its server on {seats[0]}, so its Sentinel gets the port {seats[0] + offset}"
        hint = f"Sentinels keep the distance that sentinel.port has from port, which is {draft.number('port')}"
        draft.warn("sentinel-port", ("hosts", index), found, f"{section.port}, as in sentinel.port", hint)


def _pods(draft: Draft, section: SentinelSection) -> None:
    """Checks that each pod gets a Sentinel, and that its name and port are known."""
    kube, pods = draft.get("kubernetes", KubernetesSection), 1 + (draft.number("replicas") or 0)
    if kube is None or not draft.on_kubernetes:
        return
    if section.count < pods:
        found, hint = f"{pods} pods and {section.count} Sentinels", "write  replicas: 2, 4 or 1, and no sentinel.count"
        draft.refuse("sentinels-unlike-pods", ("replicas",), found, "an odd number of pods, each with a Sentinel", hint)
    if not kube.namespace and not kube.nodes and not draft.given("tls"):  # nodes and tls have their own check
        hint = "add  namespace: default;  Sentinels name the Services with their namespace"
        draft.refuse("field-missing", ("kubernetes", "namespace"), "nothing", "the namespace of the pods", hint)
    if kube.adopt:
        wanted, hint = "none with mode: sentinel", "it moves the slots of a cluster"
        draft.refuse("not-with-sentinels", ("kubernetes", "adopt"), "adopt", wanted, hint, key=True)
    port = draft.number("port") or 0
    if section.port is None and port + SENTINEL_OFFSET > 65_535:
        wanted = f"at most {65_535 - SENTINEL_OFFSET}"
        draft.refuse("sentinel-port", ("port",), str(port), wanted, "use a lower port, or set sentinel.port")
    elif section.port == port:
        draft.refuse("sentinel-port", ("sentinel", "port"), f"{port}, the port of the servers", "a port of its own")
