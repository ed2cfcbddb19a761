"""Clients for write accounting in tests: one for a `FakeCluster`, one for real servers over any transport.

The base of `Writer` and its `Account` are in `members.drills.control.write_accounting`, because drills use them, too.
"""

from __future__ import annotations

from collections.abc import Iterable

from tests.kit.fake_cluster.cluster import FakeCluster
from tests.kit.fake_cluster.commands import execute
from tests.kit.fake_cluster.replies import Later
from tests.kit.fake_cluster.session import Session

from shardwright.members.drills.control import write_accounting
from shardwright.members.drills.control.write_accounting import Account, Client, Indeterminate, Refused
from shardwright.model.endpoint import Endpoint
from shardwright.model.seat import Seat
from shardwright.model.slots import slot_of
from shardwright.model.wire import Command, Reply, ReplyError, Silence
from shardwright.ports import Transport

__all__ = ["Account", "Client", "FakeClient", "Indeterminate", "Refused", "TransportClient", "Writer"]


class Writer(write_accounting.Writer):
    """A writer that reads its keys back itself."""

    def check(self) -> Account:
        """Fill in the lost writes, and check that no refused one exists. Call this when the cluster is healthy again.

        Raises:
            Refused: a key could not be read.
        """
        account = self.account
        account.lost = tuple(k for k, value in account.acknowledged.items() if self._client.get(k) != value)
        assert not [k for k in account.refused if self._client.get(k) is not None], "refused writes were stored"
        return account


class FakeClient:
    """A client of a `FakeCluster` that needs no virtual time, so it can write while time passes.

    If a server delays its answer (because it is frozen, or paused for a failover), `set` raises `Refused`, and the
    server never gets the command.
    """

    def __init__(self, cluster: FakeCluster) -> None:
        self._cluster = cluster
        self._owners: dict[int, Endpoint] = {}

    def set(self, key: str, value: str) -> None:
        """See `Client.set`."""
        self._call(key, [b"SET", key.encode(), value.encode()])

    def get(self, key: str) -> str | None:
        """See `Client.get`."""
        reply = self._call(key, [b"GET", key.encode()])
        return reply.decode() if isinstance(reply, bytes) else None

    def _call(self, key: str, argv: list[bytes]) -> Reply:
        slot = slot_of(key.encode())
        known = self._owners.get(slot)
        why = "nobody answers"
        for endpoint in [*([known] if known else []), *self._cluster.endpoints]:
            reply = self._follow(endpoint, slot, argv)
            if not isinstance(reply, ReplyError):
                return reply
            why = reply.message
        self._owners.pop(slot, None)
        raise Refused(why)

    def _follow(self, endpoint: Endpoint, slot: int, argv: list[bytes]) -> Reply:
        asking = False
        for _ in range(5):
            server = self._cluster.at(endpoint)
            if server is None or not server.running or server.frozen or not self._cluster.reaches_clients(server):
                return ReplyError(f"no answer from {endpoint}")
            reply = execute(server, Session(logged_in=True, asking=asking), argv)
            if isinstance(reply, Later):
                return ReplyError("paused")
            if not isinstance(reply, ReplyError) or not reply.message.startswith(("MOVED ", "ASK ")):
                if not isinstance(reply, ReplyError):
                    self._owners[slot] = endpoint
                return reply
            word, _, at = reply.message.split(" ")
            host, _, port = at.rpartition(":")
            endpoint, asking = Endpoint(host, int(port), 0), word == "ASK"
        return ReplyError("too many redirections")


class TransportClient:
    """A client over any `ports.Transport`, so also for real servers.

    Asks one node at a time and follows redirections.
    """

    def __init__(self, transport: Transport, seats: Iterable[Seat], timeout: float = 1.0) -> None:
        self._transport = transport
        self._seats = list(seats)
        self._timeout = timeout
        self._owners: dict[int, Seat] = {}

    def set(self, key: str, value: str) -> None:
        """See `Client.set`."""
        self._call(key, ("SET", key, value))

    def get(self, key: str) -> str | None:
        """See `Client.get`."""
        try:
            reply = self._call(key, ("GET", key))
        except Indeterminate as error:
            raise Refused(str(error)) from error
        return reply.decode() if isinstance(reply, bytes) else None

    def _call(self, key: str, command: Command) -> Reply:
        slot = slot_of(key.encode())
        known = self._owners.pop(slot, None)
        why = "nobody answers"
        for first in [*([known] if known else []), *self._seats]:
            seat, batch = first, [command]
            for _ in range(5):
                answer = self._transport.ask({seat: batch}, timeout=self._timeout)[seat]
                if isinstance(answer, Silence):
                    if answer.reason != "refused":
                        raise Indeterminate(f"{seat}: {answer.detail}")
                    why = answer.detail
                    break
                reply = answer[-1]
                if not isinstance(reply, ReplyError):
                    self._owners[slot] = seat
                    return reply
                why = reply.message
                if not why.startswith(("MOVED ", "ASK ")):
                    raise Refused(why)
                seat = self._place(why.split(" ")[2])
                batch = [("ASKING",), command] if why.startswith("ASK ") else [command]
        raise Refused(why)

    def _place(self, at: str) -> Seat:
        for seat in self._seats:
            if str(self._transport.endpoint(seat)) == at:
                return seat
        raise Refused(f"it is said to be at {at}, and no seat is there")
