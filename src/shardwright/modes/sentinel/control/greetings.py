"""Tells Sentinels an epoch, or the primary of an epoch.

No command does that. But a Sentinel takes both from the greeting of a peer, so it gets one in the name of a
peer that it knows.
"""

from __future__ import annotations

from collections.abc import Iterable

from shardwright.model.seat import Seat
from shardwright.model.wire import Silence, refusal_of
from shardwright.modes.sentinel.commands import greeting
from shardwright.modes.sentinel.state import Address
from shardwright.ports import Transport
from shardwright.server.replies import parse_settings

TIMEOUT = 2.0


class Greetings:
    """Looks up a peer of each Sentinel at once, so that `send` takes only one round trip. `name` is that of the primary."""

    def __init__(self, sentinels: Iterable[Seat], name: str, transport: Transport) -> None:
        self._name, self._transport = name, transport
        self._peers: dict[Seat, dict[str, str]] = {}
        self._refusals: dict[Seat, str] = {}
        questions = dict.fromkeys(sentinels, (("SENTINEL", "SENTINELS", name),))
        for seat, answer in transport.ask(questions, timeout=TIMEOUT).items():
            if not isinstance(answer, Silence) and isinstance(answer[0], list) and answer[0]:
                self._peers[seat] = parse_settings(answer[0][0])
            else:
                self._refusals[seat] = refusal_of(answer) or "it knows no other Sentinel"

    def send(self, epoch: int, primary: Address, primary_epoch: int) -> dict[Seat, str]:
        """A Sentinel takes each of these epochs if its own is lower. Returns the refusals."""
        commands = {
            seat: (greeting(peer, self._name, primary, epoch, primary_epoch),) for seat, peer in self._peers.items()
        }
        refusals = dict(self._refusals)
        for seat, answer in self._transport.ask(commands, timeout=TIMEOUT).items():
            if refusal := refusal_of(answer):
                refusals[seat] = refusal
        return refusals
