"""Proves a seed boot: the primaries have the keys that the manifest counts, and the values that the seeds have loaded."""

from __future__ import annotations

import time
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import cast

from shardwright.backups.control.ask_servers import SECONDS, read_info, read_loads
from shardwright.backups.control.restore_keys import LARGEST_SAMPLE, SAMPLES
from shardwright.backups.control.restore_proof import SOON_MS, Value, comparable_kinds, read_values, sender
from shardwright.model.backup import BackupSet
from shardwright.model.seat import Seat
from shardwright.model.shard_state import ShardState
from shardwright.model.slots import slot_of
from shardwright.model.wire import Silence
from shardwright.modes.cluster.control.databases import count_keys
from shardwright.ports import Transport
from shardwright.server.replies import number

SCANNED = 1_000
"""For each seed and database: about how many keys the samples are chosen from."""


@dataclass
class SeedProof:
    """The proof of `backup` on the servers at `seats`. Make it before they load any data."""

    backup: BackupSet
    seats: Sequence[Seat]
    transport: Transport
    _evicted: dict[str, int] = field(init=False)
    _processes: dict[Seat, str] = field(default_factory=dict)
    _samples: dict[tuple[int, bytes], tuple[str, Value]] = field(default_factory=dict)

    def __post_init__(self) -> None:
        """Note what the servers have evicted in earlier runs."""
        self._evicted = {info.get("run_id", ""): number(info, "evicted_keys") for info in self._infos().values()}

    def note_processes(self) -> None:
        """From now on, a restart is a fault: it may lose keys with a time to live, and no count would show that."""
        self._processes = {seat: info.get("run_id", "") for seat, info in self._infos().items()}

    def take_samples(self, seeds: Iterable[Seat]) -> None:
        """Read some small values of each type. The seeds must have formed a cluster."""
        for seat, load in read_loads(self.transport, seeds).items():
            for database in load.databases:
                send = sender(self.transport, seat, database)
                _, keys = cast("tuple[bytes, list[bytes]]", send([("SCAN", 0, "COUNT", SCANNED)])[0])
                sizes = zip(keys, send([("MEMORY", "USAGE", key, "SAMPLES", 0) for key in keys]), strict=True)
                small = [key for key, size in sizes if isinstance(size, int) and size < LARGEST_SAMPLE]
                seen, kinds = Counter[str](), dict[bytes, str]()
                for key, kind in comparable_kinds(send, small).items():
                    seen[kind] += 1
                    if seen[kind] <= SAMPLES:
                        kinds[key] = kind
                self._samples |= {(database, k): (kinds[k], value) for k, value in read_values(send, kinds).items()}

    def faults(self, shards: Sequence[ShardState], *, marked: bool = False) -> Iterator[str]:
        """Yield each difference between the primaries of `shards` and the backup. `marked`: the restore marker exists."""
        owned = {shard.primary: shard.slots for shard in shards}
        counts = count_keys(owned, read_loads(self.transport, owned), self.transport, SECONDS)
        differing = list(self._differing(shards))
        loads, infos = read_loads(self.transport, owned), self._infos()  # read last, because keys expire meanwhile
        fields = sum(number(info, name) for info in infos.values() for name in ("expired_fields", "expired_subkeys"))
        for seat, info in infos.items():
            if number(info, "evicted_keys") > self._evicted.get(info.get("run_id", ""), 0):
                yield f"{seat} has evicted keys"
            if self._processes.get(seat) not in (None, info.get("run_id", "")):
                yield f"{seat} has restarted"
        for seat, found in counts.items():
            if isinstance(found, Silence):
                yield f"{seat} does not answer: {found.detail}"
            elif (stray := loads[seat].keys - sum(found.values())) > 0:
                yield f"{seat} has {stray:,} keys in slots that it does not own"
            elif not fields:  # a hash ends with its last field, although it has no time to live itself
                yield from self._short_slots(seat, found)
        expiring = sum(load.expiring for load in loads.values())
        lasting = sum(load.keys for load in loads.values()) - expiring - marked
        wanted = self.backup.keys - self.backup.expiring
        if not wanted - fields <= lasting <= wanted:
            yield f"there are {lasting:,} keys without a time to live, wanted {wanted:,}"
        if expiring > self.backup.expiring:
            yield f"there are {expiring:,} keys with a time to live, wanted at most {self.backup.expiring:,}"
        yield from (text for kind, text in differing if not (fields and kind == "hash"))

    def _short_slots(self, seat: Seat, found: Mapping[int, int]) -> Iterator[str]:
        for snapshot in self.backup.shards:
            for slot, wanted in zip(snapshot.slots, snapshot.keys_per_slot, strict=False):
                if found.get(slot, wanted) < wanted:
                    yield f"{seat} has {found[slot]:,} keys in slot {slot}, wanted at least {wanted:,}"

    def _differing(self, shards: Sequence[ShardState]) -> Iterator[tuple[str, str]]:
        """Yield the type of each sample that differs, and a text."""
        groups: dict[tuple[Seat, int], dict[bytes, str]] = defaultdict(dict)
        for (database, key), (kind, (_, expires)) in self._samples.items():
            if expires == -1 or expires > time.time() * 1000 + SOON_MS:
                groups[next(s.primary for s in shards if slot_of(key) in s.slots), database][key] = kind
        for (seat, database), kinds in groups.items():
            for key, value in read_values(sender(self.transport, seat, database), kinds).items():
                if value != self._samples[database, key][1]:
                    yield kinds[key], f"the {kinds[key]} {key[:100]!r} on {seat} differs from the backup"

    def _infos(self) -> dict[Seat, dict[str, str]]:
        return {seat: read_info(self.transport, seat) for seat in self.seats}
