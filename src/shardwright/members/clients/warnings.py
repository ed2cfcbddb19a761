"""`client_warnings`: what the clients of a deployment will notice of a plan, and how to cure it. Pure; for both modes.

A server can't tell whether an application has the cure already. So these are warnings, and they need no consent.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping

from shardwright.members.clients.disruption import Disruption
from shardwright.members.clients.libraries import KNOWN, WEAKNESSES, Event, library_of
from shardwright.members.clients.usage import Driver, Usage
from shardwright.model.auth_state import MEMBER_PREFIX
from shardwright.model.plan import Step
from shardwright.model.report import Finding, Severity
from shardwright.model.seat import Seat
from shardwright.model.security_steps import SwapPassword
from shardwright.model.wording import count, listed

SHOWN_SERVERS = 3


def client_warnings(disruption: Disruption, usages: Mapping[Seat, Usage], *, sharded: bool) -> list[Finding]:
    """One warning for each kind of client that is affected. Its subject names that kind.

    `sharded`: whether the servers form a cluster.
    """
    return [
        *_scripts(disruption, usages),
        *_queries(disruption, usages),
        *_sharded_subscribers(disruption, usages),
        *_replica_readers(disruption, usages),
        *_idle_clients(disruption, usages),
        *_known_libraries(disruption, usages, sharded=sharded),
        *_unknown_libraries(disruption, usages, sharded=sharded),
    ]


def closed_connections(steps: Iterable[Step]) -> list[Finding]:
    """The warning about a leaked password. It holds for all clients, so no server is asked about them."""
    users = {name for step in steps if isinstance(step, SwapPassword) for name in step.users}
    if not users:
        return []
    names = sorted(name for name in users if not name.startswith(MEMBER_PREFIX)) or sorted(users)
    message = (
        f"the retired password ends before the servers learn the new one, and all connections of {', '.join(names)} "
        "are closed. Writes fail until the clients, replicas and Sentinels that used it have logged in with the new one"
    )
    hint = "give the clients the new password. If the old one has not leaked, deploy it as previous first"
    return [_warning("retired password", message, hint)]


def _scripts(disruption: Disruption, usages: Mapping[Seat, Usage]) -> Iterator[Finding]:
    calls: dict[Seat, int] = {}
    for seat, usage in usages.items():
        # A replica without readers has its count from its time as a primary.
        has_readers = usage.readers or usage.unlisted or usage.readonly_calls
        is_in_use = usage.script_calls and (usage.is_primary or has_readers)
        if usage.has_only_sidekiq:  # it loads its script again
            continue
        if is_in_use and seat in disruption.restarted | disruption.demoted | disruption.sources:
            calls[seat] = usage.script_calls
    if not calls:
        return
    message = (
        f"clients run scripts by hash: {count(sum(calls.values()), 'call')} of EVALSHA on {_servers(calls)}. "
        "A restarted server or a new primary lacks these scripts, and answers NOSCRIPT until a client loads them again"
    )
    hint = (
        "on NOSCRIPT, send the script with EVAL. These do that for you: register_script (redis-py), defineCommand "
        "(ioredis), Script.Run (go-redis), RedisScript (Spring). If you load scripts only once, load them again "
        "after the run"
    )
    yield _warning("EVALSHA", message, hint)


def _queries(disruption: Disruption, usages: Mapping[Seat, Usage]) -> Iterator[Finding]:
    # Such a query asks all shards, so it does not matter which server has got it.
    calls = {seat: usage.query_calls for seat, usage in usages.items() if usage.query_calls}
    if not calls or not disruption.sources:
        return
    message = (
        f"clients query search indexes or many time series: {count(sum(calls.values()), 'call')} on {_servers(calls)}. "
        "While slots move, such a query can fail, or miss the keys of these slots without an error"
    )
    yield _warning("queries of modules", message, "deploy at a quiet time, and let clients repeat a query that fails")


def _sharded_subscribers(disruption: Disruption, usages: Mapping[Seat, Usage]) -> Iterator[Finding]:
    channels: dict[Seat, int] = {}
    is_exact = True
    for seat, usage in usages.items():
        if seat in disruption.restarted | disruption.demoted | disruption.emptied:
            affected = usage.shard_channels
        elif usage.channel_slots is not None:
            affected = sum(slot in disruption.slots for slot in usage.channel_slots)
        else:
            # Any of its channels may be in a slot that moves. We don't know the shard of a replica.
            may_lose_slots = seat in disruption.sources or (disruption.sources and not usage.is_primary)
            affected = usage.shard_channels if may_lose_slots else 0
            is_exact = is_exact and not affected
        if affected:
            channels[seat] = affected
    if not channels:
        return
    number = ("" if is_exact else "up to ") + count(sum(channels.values()), "sharded channel")
    message = (
        f"the subscribers of {number} (SSUBSCRIBE) on {_servers(channels)} lose their subscriptions. "
        "Some libraries then hear nothing more, and report no error"
    )
    hint = (
        "subscribe again with a new client after each reconnect, and whenever the server sends sunsubscribe; or use "
        "SUBSCRIBE and PUBLISH. Otherwise restart the subscribers after the run"
    )
    yield _warning("SSUBSCRIBE", message, hint)


def _replica_readers(disruption: Disruption, usages: Mapping[Seat, Usage]) -> Iterator[Finding]:
    connections: dict[Seat, int] = {}
    readonly_calls: dict[Seat, int] = {}
    is_exact = True
    for seat, usage in usages.items():
        if usage.is_primary or seat not in disruption.restarted | disruption.emptied:
            continue
        if usage.readers or usage.unlisted:
            connections[seat] = usage.readers + usage.unlisted
            is_exact = is_exact and not usage.unlisted
        elif usage.readonly_calls:
            readonly_calls[seat] = usage.readonly_calls
    signs = []
    if connections:
        number = ("" if is_exact else "up to ") + count(sum(connections.values()), "connection")
        signs.append(f"{number} on {_servers(connections)}")
    if readonly_calls:
        number = count(sum(readonly_calls.values()), "call")
        signs.append(f"{number} of READONLY on {_servers(readonly_calls)}, by clients that are not connected now")
    if not signs:
        return
    message = (
        f"clients read from replicas that restart, sync again or leave: {'; '.join(signs)}. "
        "Meanwhile their reads can fail with LOADING or MASTERDOWN, or return old values"
    )
    hint = "repeat a failed read on the primary, and read there whatever must be current"
    yield _warning("read from replicas", message, hint)


def _idle_clients(disruption: Disruption, usages: Mapping[Seat, Usage]) -> Iterator[Finding]:
    # A host refuses connections to a stopped server. The address of a deleted Service does not answer at all.
    pods = [seat for seat in disruption.stopped if seat.shard]
    connections = sum(_drivers(usages).values()) + sum(usage.unlisted for usage in usages.values())
    if not pods or not connections:
        return
    message = (
        f"{count(len(pods), 'pod ends', 'pods end')} for good, and nothing answers there any more. Clients that are "
        f"idle during the run (up to {count(connections, 'connection')}) can wait there for a minute or more"
    )
    hint = "keep them busy during the run, so that they are redirected. Otherwise restart them after the run"
    yield _warning("idle clients", message, hint)


def _known_libraries(disruption: Disruption, usages: Mapping[Seat, Usage], *, sharded: bool) -> Iterator[Finding]:
    events = _events(disruption) if sharded else {}
    if disruption.idle_sentinels:
        events[Event.IDLE_SENTINEL] = count(len(disruption.idle_sentinels), "Sentinel leaves", "Sentinels leave")
    if disruption.reset:
        events[Event.RESET] = count(len(disruption.reset), "server is reset", "servers are reset")
    if ending := [seat for seat in disruption.stopped if seat in usages and usages[seat].has_subscribers]:
        events[Event.SUBSCRIPTIONS_END] = count(
            len(ending), "server with subscribers stops", "servers with subscribers stop"
        )
    if disruption.reset_sentinels and any(usage.readers for usage in usages.values()):
        events[Event.NO_REPLICAS] = "the Sentinels rebuild their list of replicas"
    drivers = _drivers(usages)
    for weakness in WEAKNESSES:
        connections = sum(number for driver, number in drivers.items() if weakness.applies_to(driver))
        if connections and weakness.event in events:
            message = (
                f"{weakness.title} has {count(connections, 'connection')}, and {events[weakness.event]}. "
                f"{weakness.effect}"
            )
            yield _warning(weakness.kind, message, weakness.hint)


def _unknown_libraries(disruption: Disruption, usages: Mapping[Seat, Usage], *, sharded: bool) -> Iterator[Finding]:
    connections = sum(number for driver, number in _drivers(usages).items() if library_of(driver) not in KNOWN)
    unlisted = sum(usage.unlisted for usage in usages.values())
    if not connections + unlisted:
        return
    has_primary_restart = any(usage.is_primary for seat, usage in usages.items() if seat in disruption.restarted)
    if sharded and (events := _events(disruption)):
        change = events.get(Event.NEW_OWNER) or events[Event.OTHER_SERVERS]
        hint = (
            "check that they follow MOVED, and read the topology again after it, also for pipelines. Lettuce 6 needs "
            "enableAllAdaptiveRefreshTriggers(), and Jedis a topologyRefreshPeriod"
        )
    elif disruption.demoted:
        change = "the primary hands over, which closes their connections"
        hint = "check that they reconnect through the Sentinels or haproxy, repeat a failed call, and subscribe again"
    elif has_primary_restart:
        change = "a primary restarts, which closes their connections"
        hint = "check that they reconnect, repeat a failed call, and subscribe again"
    else:
        return
    number = ("up to " if unlisted else "") + count(connections + unlisted, "connection")
    yield _warning("unknown libraries", f"unknown libraries have {number}, and {change}", hint)


def _events(disruption: Disruption) -> dict[Event, str]:
    """What happens to a cluster, each with its cause in words."""
    causes = []
    if disruption.slots:
        causes.append(count(len(disruption.slots), "slot moves", "slots move"))
    if disruption.demoted:
        causes.append(count(len(disruption.demoted), "primary hands over", "primaries hand over"))
    events = {Event.NEW_OWNER: " and ".join(causes)} if causes else {}
    # A client may still take a server that stops for the primary that it once was.
    if disruption.stopped:
        causes.append(count(len(disruption.stopped), "server stops", "servers stop"))
    # The target of a move may have joined in an earlier run, after the client has started.
    if causes and (disruption.slots or disruption.has_new_servers or disruption.stopped):
        events[Event.OTHER_SERVERS] = " and ".join(causes)
    return events


def _drivers(usages: Mapping[Seat, Usage]) -> Counter[Driver]:
    drivers: Counter[Driver] = Counter()
    for usage in usages.values():
        drivers.update(usage.drivers)
    return drivers


def _servers(numbers: Mapping[Seat, int]) -> str:
    return listed(sorted(numbers), SHOWN_SERVERS)


def _warning(kind: str, message: str, hint: str) -> Finding:
    return Finding("clients-affected", Severity.WARNING, kind, message, hint)
