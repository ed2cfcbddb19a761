"""Compares the clocks of running servers with that of this machine."""

from __future__ import annotations

import time
from collections.abc import Iterable

from shardwright.model.seat import Seat
from shardwright.model.wire import Silence
from shardwright.ports import Transport
from shardwright.server.load import ServerLoad
from shardwright.server.replies import parse_fields

TIMEOUT = 5.0


def read_offsets(seats: Iterable[Seat], transport: Transport) -> dict[Seat, float]:
    """For each server that tells its time: its clock minus ours, in seconds. A slow answer only lowers that."""
    answers = transport.ask(dict.fromkeys(seats, (("INFO", "server"),)), timeout=TIMEOUT)
    now = time.time()
    offsets = {}
    for seat, answer in answers.items():
        if isinstance(answer, Silence) or not isinstance(answer[0], bytes):
            continue
        clock = ServerLoad.of(parse_fields(answer[0].decode("utf-8", "replace"))).clock
        if clock is not None:
            offsets[seat] = clock - now
    return offsets
