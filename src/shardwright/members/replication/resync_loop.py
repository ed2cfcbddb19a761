"""Recognises full copies that never end, because clients write more during a copy than the replica's buffer holds. Pure.

A primary counts its full copies and the connections that it has cut off since its start. So one look shows a loop only
together with a replica that still waits, and a run that waits compares the counts with those of its first look.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from shardwright.members.replication.observed_server import ObservedServer
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.report import Finding, Severity
from shardwright.model.seat import Seat
from shardwright.model.wording import count
from shardwright.server.load import ServerLoad

REPEATS = 3
"""Extra full copies, and closed connections, from which the buffer counts as too small."""
BUFFERS = ("client-output-buffer-limit", "repl-backlog-size")
"""The settings of a primary that end a loop."""
HINT = (
    "in cluster.yml, raise the replica class of client-output-buffer-limit, and repl-backlog-size; then  "
    f"shardwright deploy {ENVIRONMENT}  sets them live. Or reduce writes until the replica has synced"
)


def is_looping(primary: ObservedServer, replicas: Sequence[ObservedServer]) -> bool:
    """Whether one of these replicas waits for a copy, and their primary has broken off several."""
    waiting = any(not replica.primary_link_up or replica.syncing for replica in replicas)
    repeats = primary.load.full_copies - len(replicas)
    return waiting and repeats >= REPEATS and primary.load.cut_off >= REPEATS


def loop_findings(
    subject: str, seat: Seat, primary: ObservedServer, replicas: Sequence[ObservedServer]
) -> Iterator[Finding]:
    """An error if the primary at `seat` is in a loop."""
    if is_looping(primary, replicas):
        message = (
            f"{seat} has started {primary.load.full_copies} full syncs (replicas: {len(replicas)}), and closed "
            f"{primary.load.cut_off} connections at their output buffer limit: the sync keeps restarting"
        )
        yield Finding("copies-repeat", Severity.ERROR, subject, message, HINT)


def may_be_cut_off(primary: ObservedServer, replicas: Sequence[ObservedServer]) -> bool:
    """Like `is_looping`, but one broken copy is enough, and so is a repeated one where the server does not say why."""
    waiting = any(not replica.primary_link_up or replica.syncing for replica in replicas)
    load = primary.load
    return waiting and load.full_copies > len(replicas) and (load.cut_off > 0 or not load.counts_cut_off)


def loop_since(before: Mapping[Seat, ObservedServer], now: Mapping[Seat, ServerLoad], least: int = REPEATS) -> str:
    """The first server that has broken off at `least` so many full copies since `before`, in words; else empty."""
    for seat, load in now.items():
        earlier = before[seat].load if seat in before else load
        begun = load.full_copies - earlier.full_copies
        broken = min(begun, load.cut_off - earlier.cut_off)
        if broken >= least:
            copies = count(broken, "full sync", "full syncs")
            return f"{seat} has broken off {copies} meanwhile, because the buffer for a replica was full"
        if not load.counts_cut_off and begun - max(1, load.attached) >= REPEATS:
            return (
                f"{seat} has begun {begun} full syncs meanwhile. If its log says 'output buffer limits', the buffer "
                "for a replica was full"
            )
    return ""


def loop_cause(
    before: Mapping[Seat, ObservedServer], now: Mapping[Seat, ObservedServer], least: int = REPEATS
) -> tuple[str, str, str] | None:
    """The code, the cause and the hint, if a loop is the reason why a wait has not ended; else None."""
    words = loop_since(before, {seat: server.load for seat, server in now.items()}, least)
    return ("copies-repeat", words, HINT) if words else None


def link_hint(replica: Seat, primary: ObservedServer, replicas: Sequence[ObservedServer]) -> str:
    """What to do about a replica without a link. `replicas` are all that follow `primary`."""
    if is_looping(primary, replicas):
        return HINT
    return (
        f"shardwright logs {ENVIRONMENT} {replica}  says why. Check two causes that a replica does not report: "
        "its disk is too full for a sync (df -h), or it can't reach its primary's port"
    )
