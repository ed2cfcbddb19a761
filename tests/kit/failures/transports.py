"""Transports that wrap a real one: `Dying` kills the run at an effect, `Watching` lets a test observe or interfere.

An effect is a pipeline with at least one write, sent to one node. In each round, the nodes get theirs in the order of
the request. Nothing is sent after the fatal effect.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from enum import StrEnum

from tests.kit.loopback.clusters import Lab

from shardwright.model.endpoint import Endpoint
from shardwright.model.seat import Seat
from shardwright.model.wire import Answer, Command, Silence
from shardwright.ports import Transport

_PLAIN_READS = frozenset(
    {
        *("INFO", "READONLY", "GET", "MEMORY", "DUMP", "DBSIZE", "MULTI", "EXEC"),
        *("SELECT", "SCAN", "EVAL_RO", "WATCH", "UNWATCH", "TIME", "TYPE", "WAIT", "FT._LIST"),
    }
)
_READS = frozenset(
    {
        ("CLUSTER", "MYID"),
        ("CLUSTER", "INFO"),
        ("CLUSTER", "LINKS"),
        ("CLUSTER", "NODES"),
        ("CLUSTER", "COUNTKEYSINSLOT"),
        ("CLUSTER", "GETKEYSINSLOT"),
        ("CLUSTER", "GETSLOTMIGRATIONS"),
        ("COMMAND", "INFO"),
        ("CONFIG", "GET"),
        ("ACL", "LIST"),
        ("ACL", "LOG"),
        ("MODULE", "LIST"),
        ("CLIENT", "NO-TOUCH"),
    }
)
Look = Callable[[list[tuple[str, ...]]], None]


class Death(BaseException):
    """The process was killed. This is a BaseException, so no code of ours catches it."""


class Fate(StrEnum):
    """What happens at the fatal effect.

    - `LAST`: it is done completely, then the process dies.
    - `HALF`: only the first half of its commands arrives, then the process dies.
    - `REPLY_LOST`: it is done, but its reply is lost. The process continues.
    """

    LAST = "last"
    HALF = "half"
    REPLY_LOST = "reply-lost"


class Wrapping:
    """A `ports.Transport` that passes everything on to another one. Subclasses override `ask`."""

    def __init__(self, inner: Transport) -> None:
        self._inner = inner

    def ask(self, requests: Mapping[Seat, Sequence[Command]], *, timeout: float) -> dict[Seat, Answer]:
        return self._inner.ask(requests, timeout=timeout)

    def endpoint(self, seat: Seat) -> Endpoint:
        return self._inner.endpoint(seat)

    def close(self) -> None:
        self._inner.close()


class Dying(Wrapping):
    """A transport that fails at one effect.

    `fatal` is the number of the effect, starting at 1; 0 for no fault.
    """

    def __init__(self, inner: Transport, fatal: int = 0, fate: Fate = Fate.LAST) -> None:
        super().__init__(inner)
        self._fatal = fatal
        self._fate = fate
        self.effects: list[tuple[Seat, tuple[Command, ...]]] = []

    def ask(self, requests: Mapping[Seat, Sequence[Command]], *, timeout: float) -> dict[Seat, Answer]:
        writing = [e for e, batch in requests.items() if any(not reads(command) for command in batch)]
        first = len(self.effects) + 1
        self.effects += [(e, tuple(requests[e])) for e in writing]
        if not first <= self._fatal < first + len(writing):
            return self._inner.ask(requests, timeout=timeout)
        victim = writing[self._fatal - first]
        if self._fate is Fate.REPLY_LOST:
            answers = self._inner.ask(requests, timeout=timeout)
            answers[victim] = Silence(victim, "closed", "the connection was cut")
            return answers
        earlier = {e: requests[e] for e in writing[: self._fatal - first]}
        batch = requests[victim]
        keep = len(batch) if self._fate is Fate.LAST else len(batch) // 2
        self._inner.ask({**earlier, victim: batch[:keep]}, timeout=timeout)
        raise Death


def reads(command: Command) -> bool:
    return command[0] in _PLAIN_READS or command[:2] in _READS or command[1:3] == ("MIGRATION", "STATUS")


class Watching(Wrapping):
    """A transport that wraps that of a lab.

    It calls `before` and `after` with the commands of each round as text.
    """

    def __init__(self, made: Lab, before: Look | None = None, after: Look | None = None) -> None:
        super().__init__(made.transport)
        self._before, self._after = before, after

    def ask(self, requests: Mapping[Seat, Sequence[Command]], *, timeout: float) -> dict[Seat, Answer]:
        commands = [
            tuple(w.decode("latin-1") if isinstance(w, bytes) else str(w) for w in command)
            for batch in requests.values()
            for command in batch
        ]
        if self._before:
            self._before(commands)
        answers = self._inner.ask(requests, timeout=timeout)
        if self._after:
            self._after(commands)
        return answers

    def close(self) -> None:
        """Does nothing: the lab closes its own transport."""
