"""Finds out how settings harm the data and the clients that a server has now. Pure.

There is one judge for each `Effect`. It returns the harm that one set of settings does, and does not know whether they
are old or new. `new_harms` compares both: a change is dangerous if the new settings do a harm that the current ones
don't, or more of it.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, replace
from types import MappingProxyType

from shardwright.engines import Table
from shardwright.engines.harmful_directives import Effect, effect_of
from shardwright.engines.values import bytes_of
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.wording import duration, size
from shardwright.server.limits import client_memory_limit, evictable_keys, replicas_to_write
from shardwright.server.load import ServerLoad
from shardwright.server.replica_buffers import OUTPUT_LIMITS, limits_by_class

Settings = Mapping[str, str]
NEVER = 10.0**9
"""Stands for: a crash loses everything."""
_FULL = 0.95
"""A server that has evicted keys counts as full above this share of `maxmemory`."""
_FSYNC = {"always": 0.0, "everysec": 2.0, "no": 30.0}
"""Seconds of writes that a crash of the host can lose. With everysec, a slow fsync can delay writes for another second.
With no, Linux writes them after up to 30 s."""


@dataclass(frozen=True, slots=True)
class Harm:
    """A harm that settings do on one server.

    Attributes:
        code: code of the hazard.
        amount: how bad it is; only for comparison.
        does: text about all servers together. `{count}` and `{size}` are replaced by sums.
        why: text about this server.
        count: number of affected keys or clients.
        size: number of affected bytes.
        of_keys: `count` and `size` are about keys. A replica has copies of its primary's keys, which must not count
            twice.
        limit: the limit that does the harm, if one judge checks several.
        change: the changed settings that do the harm, as text; set by `new_harms`.
    """

    code: HazardKind
    amount: float
    does: str
    why: str
    count: int = 0
    size: int = 0
    of_keys: bool = False
    limit: str = ""
    change: str = ""


def new_harms(load: ServerLoad, known: Table, found: Settings, changed: Settings) -> Iterator[Harm]:
    """Return the harm that a change adds to what the server already suffers.

    Args:
        load: the server's load.
        known: the table of the server's directives.
        found: the current settings, as `CONFIG GET` returns them.
        changed: the new values, by name in any spelling.
    """
    now = {known.canonical(name): value for name, value in found.items()}
    then = now | {known.canonical(name): value for name, value in changed.items()}
    by_effect: dict[Effect, list[str]] = defaultdict(list)
    for name, value in sorted(changed.items()):
        if effect := effect_of(known.canonical(name)):
            by_effect[effect].append(f"{name} {value or chr(34) * 2}")
    for effect, words in by_effect.items():
        suffered = {(harm.code, harm.limit): harm.amount for harm in JUDGES[effect](load, now)}
        for harm in JUDGES[effect](load, then):
            if harm.amount > suffered.get((harm.code, harm.limit), 0.0):
                yield replace(harm, change=" and ".join(words))


def _memory(load: ServerLoad, settings: Settings) -> Iterator[Harm]:
    limit = bytes_of(settings.get("maxmemory", "0")) or 0
    over = load.memory - limit
    spared = load.replicas is None and settings.get("replica-ignore-maxmemory", "yes") != "no"
    if not limit or spared:
        return
    each = max(1.0, load.dataset / load.keys) if load.keys else 1.0
    evictable = evictable_keys(settings, load.keys, load.expiring)
    if over <= 0:
        if load.evicted and not evictable and load.memory >= _FULL * limit:
            yield Harm(HazardKind.REFUSES_WRITES, 1, "writes are refused (OOM)", "is full, and has evicted keys before")
        return
    keys, why = min(evictable, round(over / each) or 1), f"uses {size(load.memory)}"
    if keys:
        gone = round(keys * each)
        yield Harm(
            HazardKind.EVICTS_KEYS, over, "about {count:,} keys ({size}) are deleted", why, keys, gone, of_keys=True
        )
    if evictable * each < over:
        yield Harm(HazardKind.REFUSES_WRITES, over, "writes are refused (OOM)", why)


def _databases(load: ServerLoad, settings: Settings) -> Iterator[Harm]:
    text = settings.get("cluster-databases") or settings.get("databases", "")
    held = {n: keys for n, keys in load.databases.items() if text.isdecimal() and n >= int(text)}
    if held:
        keys = sum(held.values())
        why = "holds keys in " + ", ".join(f"db{n}" for n in held)
        does = "{count:,} keys are in databases that would no longer exist, and a server with such keys does not start"
        yield Harm(HazardKind.DATABASES_HOLD_KEYS, keys, does, why, keys, of_keys=True)


def _replicas(load: ServerLoad, settings: Settings) -> Iterator[Harm]:
    wanted = replicas_to_write(settings)
    if load.replicas is not None and load.replicas < wanted:
        why = f"has {load.replicas} online"
        yield Harm(
            HazardKind.REFUSES_WRITES, wanted - load.replicas, "primaries with fewer replicas refuse writes", why
        )


def _connections(load: ServerLoad, settings: Settings) -> Iterator[Harm]:
    over = load.clients - int(settings.get("maxclients", "10000"))
    if over > 0:
        why = f"has {load.clients:,} connections"
        yield Harm(
            HazardKind.REFUSES_CLIENTS,
            over,
            "{count:,} clients too many are connected, and new ones are refused",
            why,
            over,
        )


def _idle(load: ServerLoad, settings: Settings) -> Iterator[Harm]:
    limit = int(settings.get("timeout", "0"))
    late = [seconds for seconds in load.idle if limit and seconds > limit]
    if late:
        why = f"has {len(late):,} that idle for up to {duration(max(late))}"
        yield Harm(HazardKind.DISCONNECTS_CLIENTS, len(late), "{count:,} idle clients are disconnected", why, len(late))


def _buffers(load: ServerLoad, settings: Settings) -> Iterator[Harm]:
    outputs = _output_limits(settings)
    for kind, limit in outputs.items():
        if above := [used for its, used in load.outputs if its == kind and used > limit]:
            does = f"{{count:,}} clients of the class {kind} are disconnected"
            why = f"has output buffers of up to {size(max(above))}"
            yield Harm(HazardKind.DISCONNECTS_CLIENTS, sum(above) - limit, does, why, len(above), limit=kind)
    for name, text, used in (
        ("client-query-buffer-limit", settings.get("client-query-buffer-limit", "0"), load.largest_request),
        ("proto-max-bulk-len", settings.get("proto-max-bulk-len", "0"), load.largest_request),
        ("client-output-buffer-limit", str(outputs.get("normal", 0)), load.largest_reply),
        ("maxmemory-clients", str(client_memory_limit(settings)), load.client_memory),
    ):
        over = used - (bytes_of(text) or used)
        if over > 0:
            why = f"has had buffers of {size(used)}"
            yield Harm(HazardKind.DISCONNECTS_CLIENTS, over, f"clients above {name} are disconnected", why, limit=name)


def _output_limits(settings: Settings) -> dict[str, int]:
    """Return the lower of the hard and the soft limit, in bytes, for each class of clients that has one."""
    classes = limits_by_class(settings.get(OUTPUT_LIMITS, ""))
    found = {kind: [*filter(None, map(bytes_of, words.split()[:2]))] for kind, words in classes.items()}
    return {kind: min(limits) for kind, limits in found.items() if limits}


def _durability(load: ServerLoad, settings: Settings) -> Iterator[Harm]:
    """A server without keys has nothing to lose."""
    cost = _crash_costs(settings)
    if load.keys and cost:
        lost = "everything" if cost == NEVER else f"the writes of {duration(cost)}"
        yield Harm(HazardKind.SHORTENS_DURABILITY, cost, f"a crash may cost {lost}", f"holds {load.keys:,} keys")


def _crash_costs(settings: Settings) -> float:
    """Return how many seconds of writes a crash can lose at worst, while only few keys change."""
    if settings.get("appendonly") != "no":
        return _FSYNC.get(settings.get("appendfsync", "everysec"), 0.0)
    points = [float(word) for word in settings.get("save", "").split()[::2]]
    return max(points, default=NEVER)


def _disk_errors(load: ServerLoad, settings: Settings) -> Iterator[Harm]:
    if load.snapshot_failed and settings.get("save", "-") and settings.get("stop-writes-on-bgsave-error") == "yes":
        yield Harm(HazardKind.REFUSES_WRITES, 1, "writes are refused (MISCONF)", "could not write its last snapshot")


JUDGES: Mapping[Effect, Callable[[ServerLoad, Settings], Iterator[Harm]]] = MappingProxyType(
    {
        Effect.MEMORY: _memory,
        Effect.DATABASES: _databases,
        Effect.REPLICAS: _replicas,
        Effect.CONNECTIONS: _connections,
        Effect.IDLE: _idle,
        Effect.BUFFERS: _buffers,
        Effect.DURABILITY: _durability,
        Effect.DISK_ERRORS: _disk_errors,
    }
)
