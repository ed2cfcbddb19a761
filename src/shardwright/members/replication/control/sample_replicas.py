"""`sample_replicas`: a first look at all replicas, in three exchanges whatever their number. Read-only.

It yields only suspicions, which `KeyComparison` confirms. The sample is the first keys of SCAN, not random ones: so
`verify`, `plan` and `deploy` see the same, and RANDOMKEY can loop for ever on a paused server whose keys have expired.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from shardwright.members.replication.control.batch_digests import LONGEST_NAME, KeyPage, scan
from shardwright.members.replication.control.compare_keys import follows
from shardwright.members.replication.control.key_digests import AFTER, BEFORE, UNREADABLE, aligned, summaries
from shardwright.members.replication.failed_commands import failed_commands
from shardwright.members.replication.key_counts import is_unexplained
from shardwright.model.seat import Seat
from shardwright.model.wire import Answer, Command, Reply, ReplyError, Silence
from shardwright.ports import Transport
from shardwright.server.load import ServerLoad
from shardwright.server.modules import count_indexes
from shardwright.server.replies import number, parse_info

SAMPLE = 100
"""About so many keys of each database are compared."""
TIMEOUT = 5.0
"""Seconds for one exchange."""
_INFO: Command = ("INFO", "replication", "keyspace", "stats", "modules", "server", "cluster", "commandstats")

Links = Mapping[Seat, Seat]
"""The primary of each replica."""
Counts = dict[int, tuple[int, int]]
"""Keys of the primary and of the replica, by database."""


@dataclass
class Sample:
    """What the first look shows of one replica.

    Attributes:
        failure: why the look is not complete; empty if it is.
        errors: replicated commands that the replica could not run.
        counts: the databases whose key counts differ by more than the lag explains.
        suspects: database and name of the keys for which the two servers gave unequal answers.
        read: keys that both servers answered for.
        large: how many of them are large. Only their types, lengths and TTLs were compared.
        long_names: keys that were left out, because their names are too long.
        has_indexes: whether it or its primary has search indexes.
        index_difference: how these differ, once `compare_indexes` has confirmed that.
        lacks_index: whether the replica lacks one of them.
    """

    failure: str = ""
    errors: int = 0
    counts: Counts = field(default_factory=dict)
    suspects: list[tuple[int, bytes]] = field(default_factory=list)
    read: int = 0
    large: int = 0
    long_names: int = 0
    has_indexes: bool = False
    index_difference: str = ""
    lacks_index: bool = False


def sample_replicas(links: Links, transport: Transport) -> dict[Seat, Sample]:
    """Count the keys of all servers, and compare the digests of some."""
    samples, databases = count_keys(links, transport)
    scans = {
        seat: dict.fromkeys(numbers, scan(b"0", SAMPLE, longest=LONGEST_NAME)) for seat, numbers in databases.items()
    }
    pages = _ask_databases(scans, transport)
    keys = {
        seat: {database: _page_of(page).others for database, page in found.items()} for seat, found in pages.items()
    }
    reads = {seat: {db: summaries(names) for db, names in found.items() if names} for seat, found in keys.items()}
    reads |= {replica: reads[primary] for replica, primary in links.items() if primary in reads}
    digests = _ask_databases(reads, transport)
    for replica, primary in links.items():
        sample = samples[replica]
        for database, page in pages.get(primary, {}).items():
            sample.long_names += _page_of(page).left_out
            if isinstance(page, ReplyError):
                sample.failure = page.message
            elif names := keys[primary][database]:
                _compare(sample, database, names, digests[primary][database], digests[replica][database])
    return samples


def count_keys(links: Links, transport: Transport) -> tuple[dict[Seat, Sample], dict[Seat, Sequence[int]]]:
    """The samples without any values yet, and the databases in which each primary has keys."""
    answers = transport.ask(dict.fromkeys((*links.values(), *links), (_INFO,)), timeout=TIMEOUT)
    replies = {seat: _replies(seat, answer, 1)[0] for seat, answer in answers.items()}
    infos = {seat: parse_info(reply) for seat, reply in replies.items() if isinstance(reply, bytes)}
    samples: dict[Seat, Sample] = {}
    databases: dict[Seat, Sequence[int]] = {}
    for replica, primary in links.items():
        errors = [reply for reply in (replies[primary], replies[replica]) if isinstance(reply, ReplyError)]
        if errors:
            samples[replica] = Sample(errors[0].message)
        elif not follows(infos[replica], infos[primary]):
            samples[replica] = Sample(f"it does not follow {primary} any more")
        else:
            failed = failed_commands(infos[replica])
            counts = _unequal_counts(infos[primary], infos[replica])
            has_indexes = bool(count_indexes(infos[primary]) or count_indexes(infos[replica]))
            samples[replica] = Sample(errors=failed, counts=counts, has_indexes=has_indexes)
            databases[primary] = tuple(ServerLoad.of(infos[primary]).databases)
    return samples, databases


def _unequal_counts(primary: Mapping[str, str], replica: Mapping[str, str]) -> Counts:
    """A replica that accepts writes may have keys of its own."""
    offsets = number(primary, "master_repl_offset"), number(replica, "slave_repl_offset")
    originals, copies = ServerLoad.of(primary).databases, ServerLoad.of(replica).databases
    writable = replica.get("slave_read_only") == "0"
    counts = {}
    for database in sorted({*originals, *copies}):
        wanted, found = originals.get(database, 0), copies.get(database, 0)
        if is_unexplained(wanted, found, *offsets) and not (writable and found > wanted):
            counts[database] = wanted, found
    return counts


def _compare(sample: Sample, database: int, keys: Sequence[bytes], originals: Reply, copies: Reply) -> None:
    if not (isinstance(originals, bytes) and isinstance(copies, bytes)):
        error = next((reply.message for reply in (originals, copies) if isinstance(reply, ReplyError)), "no digests")
        sample.failure = sample.failure or error
        return
    read = sample.read
    for key, *pair in zip(keys, originals.split(b"\n"), copies.split(b"\n"), strict=False):
        original, copy = aligned(*pair)
        if UNREADABLE in (original, copy):  # its slot is moving
            continue
        sample.read += 1
        sample.large += b" large" in original
        if original != copy:
            sample.suspects.append((database, key))
    if sample.read == read:
        sample.failure = sample.failure or f"the servers serve none of the sampled keys of database {database}"


def _page_of(reply: Reply) -> KeyPage:
    match reply:
        case [bytes(), None, bytes() | None, int()]:
            return KeyPage.of(reply)
    return KeyPage(b"0", [], [], 0)


def _ask_databases(
    requests: Mapping[Seat, Mapping[int, Command]], transport: Transport
) -> dict[Seat, dict[int, Reply]]:
    """Run one command in each of some databases, and return to database 0. A silence becomes error replies."""
    batches = {
        seat: [*BEFORE, *(c for db, command in commands.items() for c in (("SELECT", db), command)), *AFTER]
        for seat, commands in requests.items()
        if commands
    }
    results: dict[Seat, dict[int, Reply]] = {}
    for seat, answer in (transport.ask(batches, timeout=TIMEOUT) if batches else {}).items():
        replies = _replies(seat, answer, len(batches[seat]))[len(BEFORE) : -len(AFTER)]
        rows = zip(requests[seat], replies[::2], replies[1::2], strict=True)
        results[seat] = {db: selected if isinstance(selected, ReplyError) else reply for db, selected, reply in rows}
    return results


def _replies(seat: Seat, answer: Answer, commands: int) -> list[Reply]:
    """The replies, with the server's name in each error."""
    if isinstance(answer, Silence):
        return [ReplyError(f"{seat}: {answer.detail}")] * commands
    return [ReplyError(f"{seat}: {reply.message}") if isinstance(reply, ReplyError) else reply for reply in answer]
