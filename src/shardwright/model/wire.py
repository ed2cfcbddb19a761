"""Commands to servers and their replies, as plain values.

Knows nothing about connections. These types are in `model` because both the parser, which is pure, and `ports` need
them; a parser that imports `ports` would break the order of layers.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from shardwright.model.endpoint import host_port
from shardwright.model.seat import Seat
from shardwright.model.secret import Secret


@dataclass(frozen=True, slots=True)
class ReplyError:
    """An error reply of the server, such as ``ERR Unknown node``."""

    message: str


@dataclass(frozen=True, slots=True)
class Silence:
    """A server that did not answer usefully. `reason` is a stable code: ``refused``, ``timed-out``, ``unresolved``,
    ``unauthorised``, ``not-a-cluster-node``, ``loading``, ``closed``, ``unreadable``, ``unreachable``, ``protected``,
    ``busy`` (it runs a script), ``clients-full``, ``tls-refused``.

    `address` (an IP) and `port` are where shardwright tried to reach it; empty and 0 if no address is known.
    `dropped` says that it closed the connection before the TLS handshake. A server at `maxclients` can say no more.
    `wants_certificate` says that it refused TLS because it requires a client certificate of its CA.
    """

    seat: Seat
    reason: str
    detail: str
    address: str = ""
    port: int = 0
    wants_certificate: bool = False
    dropped: bool = False

    @property
    def at(self) -> str:
        """The address that was tried: ``10.0.0.3:6379``; empty if none is known."""
        return host_port(self.address, self.port)


Command = tuple[str | bytes | int | Secret, ...]
Reply = bytes | int | list["Reply"] | ReplyError | None
Answer = Sequence[Reply] | Silence


def refusal_of(answer: Answer) -> str:
    """Why a server did not carry out the first command, in its own words; empty if it did."""
    if isinstance(answer, Silence):
        return answer.detail
    return answer[0].message if isinstance(answer[0], ReplyError) else ""
