"""What backups and restores share: the lock, connections, the servers' memory, and the restore marker."""

from __future__ import annotations

import socket
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import replace

from shardwright.adapters.logged_in_socket import logged_in
from shardwright.app.leftovers import undo_killed_run
from shardwright.app.session import Session
from shardwright.backups.control.ask_servers import ask
from shardwright.errors import ShardwrightError
from shardwright.members.replication.control.compare_replicas import differing_replicas
from shardwright.members.replication.recopy import recopy_hint
from shardwright.members.run_context import RunContext
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.seat import Seat
from shardwright.model.shard_state import ShardState
from shardwright.model.slots import slot_of
from shardwright.model.start_state import StartState
from shardwright.ports import Transport
from shardwright.server.commands import RESTORING
from shardwright.server.fork_memory import Fork, fork_in_pod, fork_on_host
from shardwright.server.load import ServerLoad
from shardwright.server.replies import printable, text_of

MARKER_SLOT_KEYS = 100_000
"""How many keys of the marker's slot are searched: all of them, in a cluster of up to a billion keys."""
MARKER_LENGTH = 100_000
"""How many characters of the marker are read. It lists each unfinished restore, with its pattern."""


@contextmanager
def undisturbed(session: Session) -> Iterator[RunContext]:
    """Hold the cluster's lock, find the servers, and provide the `RunContext`.

    Raises:
        ShardwrightError: ``locked``, or the platform can't find the servers.
    """
    with session.locked() as warned, session.context() as context:
        for finding in warned:
            session.warn(finding.message)
        session.find_servers()
        undo_killed_run(session, context, warned)
        yield context


def connect(session: Session, seat: Seat) -> socket.socket:
    """Open a stream to a server, and log in. For errors, see `logged_in`."""
    return logged_in(seat, session.open_stream, session.environment.spec.security.login)


def members(shards: Sequence[ShardState]) -> list[Seat]:
    """Return all primaries, and all replicas that are in sync."""
    return [seat for shard in shards for seat in (shard.primary, *shard.replicas)]


def free_memory(session: Session, loads: Mapping[Seat, ServerLoad]) -> Mapping[Seat, int]:
    """Return the free bytes on each server's host, or within its pod's limit. Omits unknown values."""
    return read_memory(session, loads, read_starts(session))[0]


def read_starts(session: Session) -> Mapping[Seat, StartState]:
    """Return what the hosts say about their servers; empty for pods, and if a host can't be asked."""
    supervisor = session.platform.supervisor
    if supervisor is None or session.environment.spec.own_memory is not None:
        return {}
    try:
        return supervisor.started()
    except ShardwrightError as error:
        session.warn(f"the hosts' memory was not checked: {error.message}")
        return {}


def read_memory(
    session: Session, loads: Mapping[Seat, ServerLoad], starts: Mapping[Seat, StartState]
) -> tuple[Mapping[Seat, int], Mapping[Seat, Fork]]:
    """Return `free_memory`, and the fork that each server would make."""
    own = session.environment.spec.own_memory
    if own is not None:
        forks = {seat: fork_in_pod(seat, load, own.limit, own.request) for seat, load in loads.items()}
        return {seat: max(0, own.limit - load.memory) for seat, load in loads.items() if own.limit}, forks
    rooms = {seat.host: start.memory for seat, start in starts.items() if start.memory}
    forks = {
        seat: fork_on_host(seat, load, starts[seat].fork_room if seat in starts else rooms.get(seat.host))
        for seat, load in loads.items()
    }
    return {seat: start.memory for seat, start in starts.items() if start.memory}, forks


def note_keeper(shards: Sequence[ShardState]) -> Seat:
    """Return the primary that keeps the restore marker."""
    return next(shard.primary for shard in shards if slot_of(RESTORING.encode()) in shard.slots)


def unfinished_restore(shards: Sequence[ShardState], transport: Transport) -> str:
    """Return the name of the set whose restore has begun and not ended; empty if there is none."""
    (name,) = ask(transport, note_keeper(shards), ("GET", RESTORING))
    return printable(text_of(name), MARKER_LENGTH) if name else ""


def has_restore_marker(shards: Sequence[ShardState], transport: Transport) -> bool:
    """Return whether one of some shards notes an unfinished restore. Works while the cluster refuses to read keys."""
    slot = slot_of(RESTORING.encode())
    for keeper in (shard.primary for shard in shards if slot in shard.slots):
        (keys,) = ask(transport, keeper, ("CLUSTER", "GETKEYSINSLOT", slot, MARKER_SLOT_KEYS))
        return isinstance(keys, list) and RESTORING.encode() in keys
    return False


def finish_restore(begun: str) -> str:
    """Return the hint on how to finish a restore. `begun` is what `unfinished_restore` returns."""
    first = begun.partition("; ")[0]
    consent = "" if " --shard " in first or " --keys " in first else " --into running --allow serves-partial-data"
    command = f"shardwright restore {ENVIRONMENT} --from DIRECTORY/{first}{consent}"
    return f"finish that restore (add any other options that you used): {command}"


def without_differing_replicas(session: Session, shards: Sequence[ShardState], context: RunContext) -> list[ShardState]:
    """The shards without the replicas that differ from their primaries. Warns of each."""
    differing = differing_replicas({seat: shard.primary for shard in shards for seat in shard.replicas}, context)
    for difference in differing.values():
        session.warn(f"{difference.text}. It is not backed up [replica-differs]\n  hint: {recopy_hint()}")
    return [replace(shard, replicas=tuple(s for s in shard.replicas if s not in differing)) for shard in shards]
