"""`SharedTransport`: lets several threads use one transport, which has only one connection to each server."""

from __future__ import annotations

import threading
from collections.abc import Mapping, Sequence
from contextlib import ExitStack

from shardwright.model.endpoint import Endpoint
from shardwright.model.seat import Seat
from shardwright.ports import Answer, Command, Transport


class SharedTransport:
    """A `ports.Transport` on which threads take turns for each server. A silent server delays only those who ask it."""

    def __init__(self, transport: Transport) -> None:
        self._transport = transport
        self._turns: dict[Seat, threading.Lock] = {}

    def ask(self, requests: Mapping[Seat, Sequence[Command]], *, timeout: float) -> dict[Seat, Answer]:
        """See `ports.Transport.ask`."""
        with ExitStack() as turns:
            for seat in sorted(requests):
                turns.enter_context(self._turns.setdefault(seat, threading.Lock()))
            return self._transport.ask(requests, timeout=timeout)

    def endpoint(self, seat: Seat) -> Endpoint:
        """See `ports.Addresses.endpoint`."""
        return self._transport.endpoint(seat)

    def close(self) -> None:
        """See `ports.Transport.close`."""
        self._transport.close()
