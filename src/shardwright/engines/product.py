"""Redis, Valkey and the bundled Valkey: their names, packages and capabilities.

Knows nothing about hosts or installation. Other differences are in `upgrade_paths`, `advisories` and `data/`.
`bundled` is a Valkey that is copied from the control machine. So it has no packages, and no units of a distribution
that could get in its way.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from enum import StrEnum
from types import MappingProxyType

from shardwright.engines.releases import known_series
from shardwright.engines.systems import Family, names_by_family
from shardwright.engines.version import Version, VersionRange
from shardwright.errors import ObservationError, Problem, SpecError

USUAL_CLIENTS = 10_000
"""Default of `maxclients` in both engines.

A server that may not open enough files accepts fewer clients, and says so only in its log.
"""


class Capability(StrEnum):
    """Features that some versions have and others lack."""

    SLOT_RANGES = "cluster-addslotsrange"
    SHARDS_COMMAND = "cluster-shards"
    LINKS_COMMAND = "cluster-links"
    SHARD_ID = "cluster-myshardid"
    """Servers have a shard ID, return it from `CLUSTER MYSHARDID`, and keep it in nodes.conf."""
    ATOMIC_SLOT_MIGRATION = "cluster-migrateslots"
    """A source can send whole slots to a target."""
    ATOMIC_SLOT_IMPORT = "cluster-migration-import"
    """A target can fetch whole slots from their source."""
    MULTI_CONFIG_SET = "config-set-several"
    FOLLOWS_IN_SHARD = "cluster-primary-follows-in-shard"
    """A primary that lost its last slot becomes a replica of a member of its shard that took some of its slots.

    It does so even if other shards took slots, too.
    """
    REPLICATES_OPEN_SLOTS = "cluster-setslot-replicated"
    """Replicas know which slots their primary moves, and keep that when they take over."""
    FORGETS_VOTES = "cluster-replica-forgets-votes"
    """A manual failover starts a new election, whatever the result and time of the replica's last one."""
    IGNORES_REPORTS_OF_SPARES = "cluster-ignores-reports-of-spares"
    """Only primaries with slots count towards the majority that marks a node as failed."""
    COUNTS_ONLY_OWN_SLOTS = "cluster-counts-only-own-slots"
    """A server reports 0 keys for each slot that it neither owns nor imports, even if it holds some."""
    TABLE_PER_SLOT = "cluster-table-per-slot"
    """A cluster node keeps the keys of each slot in a table of their own, and SCAN walks through one after the other."""


_SINCE: Mapping[Capability, Mapping[str, tuple[int, int]]] = MappingProxyType(
    {
        Capability.SLOT_RANGES: {"redis": (7, 0), "valkey": (7, 2)},
        Capability.SHARDS_COMMAND: {"redis": (7, 0), "valkey": (7, 2)},
        Capability.LINKS_COMMAND: {"redis": (7, 0), "valkey": (7, 2)},
        Capability.SHARD_ID: {"redis": (7, 2), "valkey": (7, 2)},
        Capability.ATOMIC_SLOT_MIGRATION: {"valkey": (9, 0)},
        Capability.ATOMIC_SLOT_IMPORT: {"redis": (8, 4)},
        Capability.MULTI_CONFIG_SET: {"redis": (7, 0), "valkey": (7, 2)},
        Capability.FOLLOWS_IN_SHARD: {"valkey": (8, 1)},
        Capability.REPLICATES_OPEN_SLOTS: {"valkey": (8, 0)},
        Capability.FORGETS_VOTES: {"valkey": (8, 1)},
        Capability.IGNORES_REPORTS_OF_SPARES: {"valkey": (8, 0)},
        Capability.COUNTS_ONLY_OWN_SLOTS: {"redis": (8, 4)},
        Capability.TABLE_PER_SLOT: {"redis": (7, 4), "valkey": (8, 0)},
    }
)


@dataclass(frozen=True, slots=True)
class Engine:
    """One engine that a spec can choose.

    Attributes:
        name: name in the spec.
        product: ``redis`` or ``valkey``, as the server reports it.
        title: name for people.
        series: every supported major.minor that our tables describe, oldest first.
        packages: packages to install, by family; empty if nothing is installed from the host's repositories.
        services: the distribution's own server units, by family. They must not run next to shardwright's.
        sentinel_services: the distribution's own Sentinel units, by family.
    """

    name: str
    product: str
    title: str
    series: tuple[tuple[int, int], ...]
    packages: Mapping[Family, tuple[str, ...]] = field(default_factory=dict, compare=False)
    services: Mapping[Family, tuple[str, ...]] = field(default_factory=dict, compare=False)
    sentinel_services: Mapping[Family, tuple[str, ...]] = field(default_factory=dict, compare=False)

    @property
    def server(self) -> str:
        """Name of the server's binary."""
        return f"{self.product}-server"

    @property
    def cli(self) -> str:
        """Name of the command line client."""
        return f"{self.product}-cli"

    @property
    def benchmark(self) -> str:
        """Name of the load generator."""
        return f"{self.product}-benchmark"

    @property
    def check_tools(self) -> tuple[str, str]:
        """Names of the tools that check RDB and AOF files."""
        return f"{self.product}-check-rdb", f"{self.product}-check-aof"

    def can(self, capability: Capability, version: Version) -> bool:
        """Whether this engine in this version has the capability."""
        since = _SINCE[capability].get(self.product)
        return since is not None and version.series >= since

    def supports(self, version: Version) -> bool:
        """Whether this version is new enough for shardwright."""
        return version.series >= self.series[0]

    def check_range(self, wanted: VersionRange) -> tuple[Problem, ...]:
        """A problem if no supported series is in the range. Series newer than those known here are accepted."""
        newest = self.series[-1]
        newer = [(newest[0], newest[1] + n) for n in range(1, 20)] + [(newest[0] + n, 0) for n in range(1, 5)]
        if any(wanted.touches(s) for s in (*self.series, *newer)):
            return ()
        known = ", ".join(f"{a}.{b}" for a, b in self.series)
        oldest = Version(*self.series[0])
        if wanted.high is not None and wanted.high <= oldest:
            found = f"{self.name} {wanted}, which is not supported"
            least = f"{self.title} {oldest.major}.{oldest.minor} or newer"
            return (Problem("version-not-supported", "engine.version", found, least, f'write "any" or one of {known}'),)
        hint = f'write "any" or one of the series; {self.title} {known}'
        problem = Problem("version-not-released", "engine.version", f"{self.name} {wanted}", known, hint)
        return (problem,)


REDIS = Engine(
    name="redis",
    product="redis",
    title="Redis",
    series=known_series("redis"),
    packages=names_by_family("redis", "packages"),
    services=names_by_family("redis", "services"),
    sentinel_services=names_by_family("redis", "sentinel_services"),
)
VALKEY = Engine(
    name="valkey",
    product="valkey",
    title="Valkey",
    series=known_series("valkey"),
    packages=names_by_family("valkey", "packages"),
    services=names_by_family("valkey", "services"),
    sentinel_services=names_by_family("valkey", "sentinel_services"),
)
BUNDLED = replace(VALKEY, name="bundled", title="bundled Valkey", packages={}, services={}, sentinel_services={})
ENGINES: Mapping[str, Engine] = MappingProxyType({e.name: e for e in (REDIS, VALKEY, BUNDLED)})


def engine_of(name: str) -> Engine:
    """The engine with this name in a spec.

    Raises:
        SpecError: ``engine-unknown``.
    """
    try:
        return ENGINES[name]
    except KeyError:
        wanted = ", ".join(ENGINES)
        raise SpecError([Problem("engine-unknown", "engine.product", repr(name), wanted)]) from None


def identify_binary(output: str) -> tuple[str, Version]:
    """Product and version of a binary, from its `--version` output. Its file name proves nothing.

    Valkey 7.2 is the only release that does not print its name.

    Raises:
        ObservationError: ``engine-unrecognised``.
    """
    if nameless := re.search(r"^Server v=(7\.2\.\d+\S*)", output, re.MULTILINE):
        return "valkey", Version.parse(nameless[1])
    found = re.search(r"\b(redis|valkey)(?: server v=|[- ]server |-cli )(\d+\.\d+\.\d+\S*)", output, re.IGNORECASE)
    if found is None:
        said = output.strip()[:200] or "nothing"
        text = f"the server is neither Redis nor Valkey; as its version, it printed: {said}"
        raise ObservationError("engine-unrecognised", text, hint="build the bundle from another --suite")
    return found[1].lower(), Version.parse(found[2])


def is_known_series(product: str, version: Version) -> bool:
    """Whether our tables describe this version: False for another product, and for a series newer than all in them.

    Such a server may have a snapshot format and types that nothing here has heard of.
    """
    return product in ENGINES and version.series <= ENGINES[product].series[-1]
