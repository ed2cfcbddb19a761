"""`read_engines`: asks the servers which engine they run, in one round trip. Read-only."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass

from shardwright.model.seat import Seat
from shardwright.model.wire import Silence
from shardwright.ports import Transport
from shardwright.server.replies import parse_fields, product_of, text_of

TIMEOUT = 3.0


@dataclass(frozen=True, slots=True)
class RunningEngine:
    """An `ObservedEngine`."""

    product: str
    version: str


def read_engines(servers: Collection[Seat], transport: Transport) -> dict[Seat, RunningEngine]:
    """The engine of each server that answers. Plans and proofs report those that don't."""
    engines = {}
    for seat, answer in transport.ask(dict.fromkeys(servers, (("INFO", "server"),)), timeout=TIMEOUT).items():
        if not isinstance(answer, Silence) and isinstance(answer[0], bytes):
            engines[seat] = RunningEngine(*product_of(parse_fields(text_of(answer[0]))))
    return engines
