"""`ServerWork` asks servers how far their loads, copies or saves have come, for `Wait.work`. Read-only."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field

from shardwright.model.seat import Seat
from shardwright.model.wire import Command, Silence
from shardwright.model.work import Work
from shardwright.ports import Transport
from shardwright.server.replies import Unreadable, parse_fields, text_of
from shardwright.server.work import copy_work

TIMEOUT = 2.0
_QUESTIONS: tuple[Command, ...] = (("INFO", "persistence"), ("INFO", "replication"))


@dataclass(slots=True)
class ServerWork:
    """The work of `seats`, which a loop may change between looks. `kind` is a function of `server.work`."""

    transport: Transport
    seats: Iterable[Seat]
    kind: Callable[[str, Mapping[str, str]], Iterable[Work]] = copy_work
    _latest: dict[Seat, list[Work]] = field(default_factory=dict)

    def __call__(self) -> list[Work]:
        """Ask the servers."""
        earlier, self._latest = self._latest, {}
        for seat, answer in self.transport.ask(dict.fromkeys(self.seats, _QUESTIONS), timeout=TIMEOUT).items():
            if not isinstance(answer, Silence):
                with suppress(Unreadable):
                    info = parse_fields("\n".join(map(text_of, answer)))
                    self._latest[seat] = list(self.kind(str(seat), info))
            elif answer.reason == "timed-out":
                # A replica answers nobody while it syncs its copy to the disk, or frees its old keys.
                self._latest[seat] = earlier.get(seat, [])
        return [work for works in self._latest.values() for work in works]
