"""`Checks`: finds all that can't be imported, before the first write. One refusal names all of it.

A key that the target already has with the same value is no obstacle. So an import can be repeated, and continued.
"""

from __future__ import annotations

import re
import time
from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import compress

from shardwright.backups.backup_modules import uncopied_indexes
from shardwright.backups.control.ask_servers import ask_info, read_functions
from shardwright.backups.control.snapshot_trial import read_engine
from shardwright.backups.restore_hazards import room_hazards
from shardwright.backups.restore_target import RestoreTarget
from shardwright.engines.known_modules import KNOWN, OLD_INDEX
from shardwright.engines.listpack_fault import listpack_warning
from shardwright.engines.product import is_known_series
from shardwright.engines.snapshot_formats import format_of, has_field_ttls
from shardwright.engines.version import Version
from shardwright.errors import PlanError
from shardwright.imports.control.compare import Comparison, existing_keys
from shardwright.imports.control.copy_keys import largest_dump, largest_value, page_bytes, takes_dumps, unfinished_name
from shardwright.imports.control.duplicates import KeyNames
from shardwright.imports.control.source import DUMPED, FIELD_TTLS, PRODUCER_IDS, Sighting, Source
from shardwright.imports.control.target import Target
from shardwright.members.replication.clocks import hazards_against, voted_clock_hazards
from shardwright.members.replication.control.read_clocks import read_offsets
from shardwright.members.replication.control.read_indexes import named_indexes
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.plan import Hazard
from shardwright.model.slots import ALL_SLOTS, slot_of
from shardwright.model.wire import ReplyError
from shardwright.model.wording import count, duration, key_text, size
from shardwright.server.commands import restore_key
from shardwright.server.error_replies import RefusalReason, reason_of
from shardwright.server.load import ServerLoad
from shardwright.server.modules import MODULE_INFO, may_have_rules
from shardwright.server.replies import info_of, number

NAMED = 3
"""Keys that a message names."""
CLOCK_SECONDS = 5
"""A larger difference between two clocks is worth a warning."""
_EXPIRING_FIELDS = re.compile(r"(?:subexpiry|keys_with_volatile_items)=[1-9]")
_VALKEY_API = re.compile(rb"\bserver\.(?:register_function|p?call)\b")
_TIME_SERIES = KNOWN["timeseries"].types
_NOT_DATA = ("used_memory_startup", "mem_total_replication_buffers", "mem_clients_normal", "mem_aof_buffer")

Origin = tuple[str, Version]
"""Product and version of the server that has written the data."""


@dataclass
class _Keys:
    """How many keys have something in common, and the first of them."""

    number: int = 0
    first: list[bytes] = field(default_factory=list)
    named: int = NAMED

    def add(self, key: bytes) -> None:
        self.number += 1
        if len(self.first) < self.named:
            self.first.append(key)

    def __str__(self) -> str:
        names = ", ".join(map(key_text, self.first))
        return f"{count(self.number, 'key')} ({names}{', ...' if self.number > self.named else ''})"


class Checks:
    """The checks of one import. For errors while reading, see `Source` and `Target`.

    Args:
        target: only read. A value of a special type is tried with an expired RESTORE, which stores nothing.
        existing: whether to look for keys that the target has.
        resumed: whether an earlier run has begun this import, and nobody else has written since. Values of special
            types can't be compared, so otherwise each that exists counts as different.
        keeps: whether the copy leaves existing keys as they are. If not, and unless it is `resumed`, each that is too
            large to compare counts as different.
        names: finds keys that several sources have; None if they can't.
        named: how many keys `replaced` names.

    Attributes:
        keys: how many the sources have.
        expired: how many more they have that have expired. Only a server that keeps these, as replicas do, shows them.
        equal: how many of them the target has, with the same value and TTL.
        functions: the code of the sources' libraries, by name.
        warnings: what the user should know, although the import can go on.
    """

    def __init__(
        self,
        target: Target,
        existing: bool = True,
        *,
        resumed: bool = False,
        keeps: bool = False,
        names: KeyNames | None = None,
        named: int = NAMED,
    ) -> None:
        self._target, self._resumed, self._names = target, resumed, names
        self._keeps = keeps
        self._engine = min(target.servers.values(), key=lambda server: format_of(server.product, _version(server)))
        self._rooms, self._loads = target.rooms(), target.loads()
        self._occupied = {database for load in self._loads.values() for database in load.databases if existing}
        self._needs = [0.0] * len(target.shards)
        self._obstacles: list[tuple[str, str]] = []
        self._hazards: list[Hazard] = []
        self._different = _Keys(named=named)
        self._surveys: list[_Survey] = []
        self.keys = self.expired = self.equal = 0
        self.functions: dict[str, bytes] = {}
        self.warnings: list[str] = []

    def add(self, source: Source, origin: Origin | None, clock_offset: float | None = None, saved_at: int = 0) -> None:
        """Check one more source. It is not needed afterwards.

        Args:
            source: the server that has the keys now.
            origin: the server that has written them; None for a file that does not name it.
            clock_offset: its clock minus ours, in seconds, if it runs.
            saved_at: otherwise, its time when it saved the file; 0 if unknown.
        """
        unknown = origin if origin is not None and not is_known_series(*origin) else None
        info = ask_info(source.transport, source.seat)
        load = ServerLoad.of(info)
        memory = max(0, number(info, "used_memory") - sum(number(info, name) for name in _NOT_DATA))
        self._check_functions(source)
        self._check_clock(source, load)
        self._check_early_expiry(source, load, clock_offset, saved_at)
        has_modules = self._check_modules(source)
        weighs = sum(self._needs) + memory > self._least_room() or memory > largest_value(self._target) // 2
        weighs = weighs or unknown is not None
        converts = not takes_dumps(source, self._target)
        if origin is not None and not converts:
            self._check_listpacks(origin)
        finds_ttls = not has_field_ttls(self._engine.product, _version(self._engine)) and any(
            _EXPIRING_FIELDS.search(line) for line in info.values()
        )
        is_plain = not (weighs or converts or has_modules) and source.slots == ALL_SLOTS
        if self._occupied or self._names or not is_plain:
            survey = _Survey(source, Comparison(source, self._target), weighs, finds_ttls, len(self._needs))
            for database in load.databases:
                self._survey(survey, database)
            self._check_traits(survey, format_of(*read_engine(source.transport, source.seat)), converts)
            self._check_rules(survey)
            if unknown is not None:
                self._check_conversion(survey, unknown, converts)
            self._surveys.append(survey)
            self.expired += max(0, load.keys - survey.seen)
            databases = survey.databases
            shares = [weight / max(1, survey.weight) for weight in survey.weights]
        else:
            databases = Counter(load.databases)
            if load.expiring:
                databases = Counter({database: sum(map(len, source.scan(database))) for database in databases})
                self.expired += max(0, load.keys - databases.total())
            shares = [len(shard.slots) / len(ALL_SLOTS) for shard in self._target.shards]
        self._needs = [need + memory * share for need, share in zip(self._needs, shares, strict=True)]
        self.keys += databases.total()
        self._check_databases(source, databases)

    def require_fit(self, allowed: Collection[str], more: Iterable[Hazard] = ()) -> tuple[Hazard, ...]:
        """Return all hazards, also `more`, unless there are obstacles.

        Raises:
            PlanError: ``import-does-not-fit``, with all obstacles, and the hazards that are not `allowed`.
        """
        hazards, obstacles = (*self._all_hazards(), *more), [*self._obstacles, *self._duplicates()]
        if obstacles:
            lines = [text for text, _ in obstacles]
            lines += [f"{hazard.code}: {hazard.message}" for hazard in hazards if hazard.code not in allowed]
            text = "not all data can be imported:\n" + "\n".join(f"- {line}" for line in lines)
            raise PlanError("import-does-not-fit", text, hint="; ".join(dict.fromkeys(hint for _, hint in obstacles)))
        return hazards

    @property
    def different(self) -> int:
        """How many keys the target has with another value."""
        return self._different.number

    @property
    def replaced(self) -> str:
        """The keys that the target has with another value, in words; empty if there are none."""
        return str(self._different) if self._different.number else ""

    def revivals(self) -> Iterator[Hazard]:
        """Yield a hazard if the target has only a part of a source's keys: clients may have deleted the others.

        Each file counts on its own. The shards of a running source count together.
        """
        surveys = [survey for survey in self._surveys if survey.present or self._names is None]
        absent = _Keys(
            sum(survey.absent.number for survey in surveys),
            [key for survey in surveys for key in survey.absent.first][:NAMED],
        )
        if absent.number and any(survey.present for survey in surveys):
            text = (
                f"the target has keys of this source, but lacks {absent}. If clients have deleted these since an "
                "earlier import, this one would bring them back"
            )
            yield Hazard(HazardKind.OVERWRITES_KEYS, "deleted keys", text)

    def _all_hazards(self) -> Iterator[Hazard]:
        target = self._target
        if self.replaced:
            yield Hazard(
                HazardKind.OVERWRITES_KEYS, "keys", f"the import would replace {self.replaced} with other values"
            )
        loaded = [read_functions(target.context.transport, seat) for seat in target.primaries if self.functions]
        if names := [name for name, code in self.functions.items() if any(f.get(name, code) != code for f in loaded)]:
            yield Hazard(
                HazardKind.OVERWRITES_KEYS, "functions", f"the import would replace the libraries {', '.join(names)}"
            )
        yield from self._hazards
        if any(self._needs):
            yield from room_hazards([*map(int, self._needs)], target.shards, self._rooms, adds=True)

    def _check_listpacks(self, origin: Origin) -> None:
        """DUMP hands a listpack on as its writer has encoded it."""
        for server in self._target.servers.values():
            warning = listpack_warning(origin, (server.product, server.versions))
            if warning is not None and warning.text not in self.warnings:
                self.warnings.append(warning.text)

    def _least_room(self) -> float:
        """The bytes that fit, however the keys are spread."""
        rooms = self._rooms.values()
        places = Counter(room.place for room in rooms)
        limits: list[float] = [room.maxmemory - room.used for room in rooms if room.maxmemory]
        limits += [room.free / places[room.place] for room in rooms if room.free is not None]
        return min(limits, default=float("inf"))

    def _survey(self, survey: _Survey, database: int) -> None:
        source, owners = survey.source, self._target.owners(survey.source.slots)
        for sighting in source.survey(database, sizes=survey.weighs, field_ttls=survey.finds_ttls):
            indexes = [owners[slot_of(key)] for key in sighting.keys]
            keys = [*compress(sighting.keys, (index >= 0 for index in indexes))]
            survey.seen += len(indexes)
            survey.databases[database] += len(keys)
            if self._names is not None:
                self._names.add(source.name, database, keys)
            present = self._check_existing(survey.comparison, database, keys, sighting.traits)
            survey.present += len(present)
            if self._occupied:
                self._note_absent(survey, database, [key for key in keys if key not in present])
            self._find_rules(survey, database, [key for key, kind in sighting.traits.items() if kind in _TIME_SERIES])
            weights = sighting.sizes or [1] * len(indexes)
            survey.weight += sum(weights)
            for key, index, weight in zip(sighting.keys, indexes, weights, strict=True):
                if index >= 0 and key not in present:
                    survey.weights[index] += weight
            for key, trait in sighting.traits.items():
                if slot_of(key) in source.slots:
                    survey.traits.setdefault(trait, _Keys()).add(key)
                    survey.samples.setdefault(trait, (database, key))
            self._check_sizes(survey, database, sighting)

    def _check_existing(
        self, comparison: Comparison, database: int, keys: Sequence[bytes], traits: Mapping[bytes, str]
    ) -> set[bytes]:
        """Return the keys that the target has. They need no more memory."""
        if database not in self._occupied:
            return set()
        present = existing_keys(self._target, database, self._target.shares(keys))
        different = {difference.key for difference in comparison.of(database, present)}
        if not self._resumed:
            different |= {key for key in present if traits.get(key, FIELD_TTLS) not in (FIELD_TTLS, PRODUCER_IDS)}
            uncompared = [key for key in present if (database, key) in comparison.oversized and key not in different]
            if self._keeps:
                self.warnings += map(_kept_uncompared, uncompared)
            else:
                different.update(uncompared)
        for key in sorted(different):
            self._different.add(key)
        self.equal += len(present) - len(different)
        return set(present)

    def _note_absent(self, survey: _Survey, database: int, keys: Sequence[bytes]) -> None:
        """The first ones are looked at again: a key that has just expired is not absent."""
        if len(survey.absent.first) < NAMED and all(database < s.databases for s in self._target.servers.values()):
            keys = [difference.key for difference in survey.comparison.of(database, keys)]
        for key in keys:
            survey.absent.add(key)

    def _find_rules(self, survey: _Survey, database: int, series: Sequence[bytes]) -> None:
        replies = survey.source.send([("TS.INFO", key) for key in series], database) if series else ()
        for key, reply in zip(series, replies, strict=True):
            if may_have_rules(reply):
                survey.with_rules.add(key)

    def _check_rules(self, survey: _Survey) -> None:
        """DUMP leaves the rules out. A rule also writes to its destination without naming it to replicas."""
        if survey.with_rules.number:
            text = (
                f"{survey.source.name} has {survey.with_rules} with compaction rules. Time series are copied without "
                "them, so downsampling stops with the first copy, until you create them again with TS.CREATERULE"
            )
            self._hazards.append(Hazard(HazardKind.LOSES_INDEXES, f"rules of {survey.source.name}", text))

    def _check_conversion(self, survey: _Survey, origin: Origin, converts: bool) -> None:
        """Only DUMP into the same series, or a later one, keeps what an unknown series may have added to its types."""
        product, version = origin
        servers = self._target.servers.values()
        others = [each for each in servers if each.product != product or _version(each).series < version.series]
        if others or converts:
            how = f"its keys would be converted for {next(iter(others), self._engine).engine}"
        elif survey.paged.number:
            how = f"{survey.paged} would be built by commands, being too large for DUMP"
        else:
            return
        text = (
            f"{survey.source.name} is from {product} {version}, which is newer than this shardwright, and {how}. "
            "What that series has added, such as TTLs of members, would be lost, and the comparison would not see it"
        )
        self._hazards.append(Hazard(HazardKind.CONVERTS_UNKNOWN_SERIES, survey.source.name, text))
        if HazardKind.CONVERTS_UNKNOWN_SERIES in self._target.context.allowed:
            self.warnings.append(f"what {product} {version} has added to its types is neither copied nor compared")

    def _check_sizes(self, survey: _Survey, database: int, sighting: Sighting) -> None:
        source, limit, page = survey.source, largest_value(self._target), page_bytes(self._target)
        most_dumped = largest_dump(self._target)
        for key, memory in zip(sighting.keys, sighting.sizes, strict=False):
            if memory > most_dumped:
                survey.paged.add(key)
            if memory <= limit // 2 or slot_of(key) not in source.slots:
                continue
            longest = len(_dump(source, database, key))
            for part in source.pages(database, key, page):
                longest = max(longest, part.length if part.kind == b"string" else len(part.commands))
                if part.kind == b"string":
                    break
            if longest > limit:
                survey.too_large.add(key)

    def _check_traits(self, survey: _Survey, rdb_format: int, converts: bool) -> None:
        source, engine = survey.source, self._engine.engine
        if survey.too_large.number:
            limit = size(largest_value(self._target))
            hint = "raise proto-max-bulk-len and client-query-buffer-limit in the settings of cluster.yml"
            self._obstacles.append((f"{source.name} has {survey.too_large} with a value of more than {limit}", hint))
        for trait, keys in survey.traits.items():
            found = f"{source.name} has {keys}"
            if trait == FIELD_TTLS:
                text = f"{found} with fields that expire, which {engine} does not have"
                self._obstacles.append((text, "deploy Valkey 9, or Redis 7.4 or newer"))
            elif trait == PRODUCER_IDS:
                if converts:
                    self.warnings.append(f"{found} with IDs of XADD IDMP. The entries are copied, these IDs are not")
            elif refusal := self._try_type(source, *survey.samples[trait], rdb_format):
                hint = "deploy an engine and modules that have these types, or delete those keys in the source"
                self._obstacles.append((f"{found} of the type {trait}, which {engine} {refusal}", hint))
        if OLD_INDEX in survey.traits and len(self._target.shards) > 1:
            text = f"{source.name} has indexes of RediSearch 1: the keys of each would be spread over the shards"
            self._hazards.append(Hazard(HazardKind.LOSES_INDEXES, source.name, text))

    def _try_type(self, source: Source, database: int, key: bytes, rdb_format: int) -> str:
        """Say why the servers can't take a key that only DUMP can copy; empty if they can."""
        if not all(server.reads(rdb_format) for server in self._target.servers.values()):
            return "can't read"
        value, shard = _dump(source, database, key), self._target.shards[0]
        if not 0 < len(value) <= largest_value(self._target):
            return ""  # it is gone, or too large
        trial = restore_key(unfinished_name(next(iter(shard.slots))) + b":trial", b"1", value)
        send = self._target.try_write if source.changing else self._target.send  # see `other_writers`
        (reply,) = send({shard.primary: [trial]})[shard.primary]
        refused = isinstance(reply, ReplyError) and reason_of(reply.message) is not RefusalReason.KEY_EXISTS
        return f"refuses: {reply.message}" if refused and isinstance(reply, ReplyError) else ""

    def _check_databases(self, source: Source, databases: Mapping[int, int]) -> None:
        server = min(self._target.servers.values(), key=lambda server: server.databases)
        if lacking := {database: keys for database, keys in databases.items() if keys and database >= server.databases}:
            found = ", ".join(f"{count(keys, 'key')} in database {database}" for database, keys in lacking.items())
            last = "only database 0" if server.databases == 1 else f"the databases 0 to {server.databases - 1}"
            wanted = max(lacking) + 1
            if server.sharded:
                hint = f"deploy Valkey 9 with settings: {{cluster-databases: {wanted}}}, or a mode without shards"
            else:
                hint = f"deploy with settings: {{databases: {wanted}}}"
            self._obstacles.append((f"{source.name} has {found}; {server.name} has {last}", hint))

    def _check_functions(self, source: Source) -> None:
        for name, code in source.functions().items():
            if self.functions.setdefault(name, code) != code:
                text = f"{source.name} and another source have different libraries that are both named {name}"
                self._obstacles.append((text, "import these sources one after the other, with overwrites-keys"))
            elif self._engine.product == "redis" and _VALKEY_API.search(code):
                text = f"the library {name} of {source.name} uses Valkey's object `server`, which Redis does not have"
                self._obstacles.append((text, "write redis. for server. in that library"))

    def _check_modules(self, source: Source) -> bool:
        """Return whether the source has modules that may have types."""
        (reply,) = source.send([MODULE_INFO])
        indexes = named_indexes({source.seat: info_of(reply)}, source.transport)[source.seat]
        self._hazards += uncopied_indexes(source.name, indexes, self._target.servers.values())
        return not isinstance(reply, bytes) or bool(re.search(rb"module:name=(?!lua,)", reply))

    def _check_clock(self, source: Source, load: ServerLoad) -> None:
        if not load.expiring:
            return
        before = _seconds(source.ask(("TIME",))[0])
        answers = self._target.ask(dict.fromkeys(self._target.primaries, (("TIME",),)))
        after = _seconds(source.ask(("TIME",))[0])
        gap, seat = max((max(before - (t := _seconds(reply)), t - after), seat) for seat, (reply,) in answers.items())
        if gap > CLOCK_SECONDS:
            text = f"the clock of {seat} differs by {duration(gap)} from the one that reads {source.name}"
            self.warnings.append(f"{text}, so keys may expire earlier or later by as much")

    def _check_early_expiry(self, source: Source, load: ServerLoad, clock_offset: float | None, saved_at: int) -> None:
        if not load.has_ttls:
            return
        offsets = read_offsets(self._target.servers, self._target.context.transport)
        primaries = [shard.primary for shard in self._target.shards if shard.slots & source.slots]
        if clock_offset is None:
            # No file is from the future. If it seems so, our clock is behind.
            self._hazards += voted_clock_hazards(primaries, offsets, own=max(0.0, saved_at - time.time()))
        else:
            self._hazards += hazards_against(primaries, offsets, clock_offset, f"that of {source.name}")

    def _duplicates(self) -> Iterator[tuple[str, str]]:
        pairs: dict[tuple[str, str], _Keys] = {}
        for key, first, second in self._names.duplicates() if self._names is not None else ():
            pairs.setdefault((first, second), _Keys()).add(key)
        hint = "give one file for each shard; or import the files one after the other, so that the last one wins"
        for (first, second), keys in pairs.items():
            yield f"{first} and {second} both have {keys}", hint


@dataclass
class _Survey:
    """What was seen in one source.

    Attributes:
        weighs: whether keys count by their memory. Otherwise each counts as 1.
        weights: of the keys that each shard would get.
        weight: of all keys.
        seen: the number of all keys, also those of other slots.
        samples: database and name of a key, by trait.
        present: the number of keys that the target has, with any value.
        absent: the keys that it lacks, unless it is empty.
        paged: keys that may be too large for DUMP, if `weighs`.
    """

    source: Source
    comparison: Comparison
    weighs: bool
    finds_ttls: bool
    shards: int
    weight: int = 0
    seen: int = 0
    databases: Counter[int] = field(default_factory=Counter)
    traits: dict[str, _Keys] = field(default_factory=dict)
    samples: dict[str, tuple[int, bytes]] = field(default_factory=dict)
    too_large: _Keys = field(default_factory=_Keys)
    present: int = 0
    absent: _Keys = field(default_factory=_Keys)
    paged: _Keys = field(default_factory=_Keys)
    with_rules: _Keys = field(default_factory=_Keys)

    def __post_init__(self) -> None:
        self.weights = [0] * self.shards


def _kept_uncompared(key: bytes) -> str:
    return (
        f"{key_text(key)} exists with the same type, length and TTL, and is too large to compare. It stays as it is; "
        "to replace it, allow overwrites-keys"
    )


def _dump(source: Source, database: int, key: bytes) -> bytes:
    """The DUMP of a key that commands can't build; empty for all others."""
    rows = (row for batch in source.rows(database, [key], 1, 0) for row in batch)
    return next((value for _, _, form, value in rows if form == DUMPED), b"")


def _version(server: RestoreTarget) -> Version:
    assert isinstance(server.versions, Version)
    return server.versions


def _seconds(time: object) -> int:
    assert isinstance(time, list)
    return int(time[0])
