"""Interfaces for everything that has effects. Adapters and platforms implement them; tests use fakes.

A transport sends pipelines to many servers at once, because round trips limit how fast a cluster forms. Each server
gets one write and one read per round, however many commands that is.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Protocol

from shardwright.model.endpoint import Endpoint
from shardwright.model.log import LogLine, LogQuery
from shardwright.model.report import Finding
from shardwright.model.script_output import Output
from shardwright.model.seat import Seat
from shardwright.model.start_state import StartState
from shardwright.model.takeover import OldFiles
from shardwright.model.wire import Answer, Command, Reply, ReplyError
from shardwright.spec.model import HostSpec

__all__ = [
    "TIMEOUT",
    "Addresses",
    "Answer",
    "BusProber",
    "Clock",
    "Command",
    "Fault",
    "Load",
    "Lock",
    "Reply",
    "ReplyError",
    "Shell",
    "Supervisor",
    "Transport",
    "Unordered",
    "Unreachable",
    "Upload",
    "WithBreaks",
]

TIMEOUT = 5.0
"""The usual `timeout` of `Transport.ask`. A module that needs a longer or a shorter one defines its own."""


class Unordered(tuple[Command, ...]):
    """Commands to one server that don't depend on each other. A transport may send them over several connections.

    For commands that the server delays one by one. Valkey, for example, answers `CLUSTER SETSLOT` only when the
    replicas have the change too.
    """

    __slots__ = ()


class WithBreaks(tuple[Command, ...]):
    """A long pipeline with commands that wait for a millisecond, so that the server serves other clients in between.

    An idle server notices the end of such a wait only ten times a second, so the transport keeps it awake. If no reply
    comes for `STALL` seconds, the transport closes the connection. The server then drops the rest at a break.
    """

    __slots__ = ()
    STALL = 3.0


class Addresses(Protocol):
    """Knows the current address of each seat. Ask again each time: an address can change."""

    def endpoint(self, seat: Seat) -> Endpoint:
        """Return the address and the ports of the server at `seat`.

        Raises:
            ObservationError: the seat has no address (``address-unknown``), or its name does not resolve to exactly one
                address (``name-unresolved``).
        """
        ...


class Transport(Addresses, Protocol):
    """Sends commands to servers. `endpoint` returns IP addresses, because nodes are introduced to each other by IP."""

    def ask(self, requests: Mapping[Seat, Sequence[Command]], *, timeout: float) -> dict[Seat, Answer]:
        """Send each server its commands as one pipeline, to all servers at once, and collect the replies.

        Args:
            requests: commands by seat. A seat without commands is not contacted. `Unordered` commands may go in several
                pipelines.
            timeout: seconds for each server, including the time to connect.

        Returns:
            For each seat, one reply per command, or a `Silence` that says why there are none. After a `Silence`, the
            server may or may not have run the commands.
        """
        ...

    def close(self) -> None:
        """Close all connections."""
        ...


class Clock(Protocol):
    """Time, real or virtual."""

    def now(self) -> float:
        """Monotonic seconds."""
        ...

    def sleep(self, seconds: float) -> None:
        """Wait `seconds`. Only call this between two checks of a wait that has a limit."""
        ...


@dataclass(frozen=True, slots=True)
class Unreachable:
    """`source` could not connect to the bus port of `target`, at `address` and `port`. `reason` is the system's.

    `behind_nat` is true if a NAT must forward that connection.
    """

    source: Seat
    target: Seat
    address: str
    port: int
    reason: str
    behind_nat: bool = False


class BusProber(Protocol):
    """Checks whether the nodes can reach each other's bus ports. Without a cluster bus, it tries client ports."""

    def probe(self, sources: Iterable[Seat], targets: Iterable[Seat]) -> tuple[Unreachable, ...]:
        """Connect from the host of each source to the bus port of each target. Return the pairs that failed."""
        ...


class UserRecord(Protocol):
    """Tells the users that deploys have given the members from those that somebody has made by hand."""

    def read(self) -> Collection[str]:
        """The users in the members' files, and those that were there or were noted since `forget`."""

    def note(self, declared: Collection[str]) -> None:
        """Add these before running members get them: the run may end before its files, and its edit be reverted."""

    def forget(self, declared: Collection[str]) -> None:
        """Note that no member lets in any of those beyond the `declared` ones. That counts as no change."""


class Supervisor(Protocol):
    """The service managers of the hosts."""

    def started(self) -> Mapping[Seat, StartState]:
        """Return how each running server was started. Servers on hosts that were not looked at are missing."""
        ...

    def restart(self, nodes: Collection[Seat]) -> Mapping[Seat, str]:
        """Restart these servers through their service managers, all at once.

        Returns:
            The servers that could not be restarted, with the reason. The others may still be loading their data.
        """
        ...

    def retire_files(self, nodes: Collection[Seat]) -> Mapping[Seat, str]:
        """Move the data files of these servers away, which run without persistence and are about to restart.

        The files stay if `cluster.yml` has persistence, or if a restore is unfinished.

        Returns:
            The servers whose files could not be moved, with the reason.
        """
        ...

    def take_over(self, node: Seat, files: OldFiles) -> str:
        """Stop a server that has an `old_runner`, and start our service with a copy of its `files`.

        Returns:
            Why that failed, and whether the old server runs; empty if it worked.
        """
        ...

    def withdraw(self, nodes: Collection[Seat]) -> None:
        """Stop sending new clients to these servers or Sentinels, which are about to leave the deployment."""
        ...

    def stop(self, nodes: Collection[Seat]) -> Mapping[Seat, str]:
        """Stop these emptied servers or released Sentinels for good. Leaves out those that it has not seen running.

        Returns:
            The servers for which that failed, with the reason. The others may still be ending.
        """
        ...

    def last_words(self, node: Seat) -> str:
        """Return the end of this server's log; empty if it can't be read."""
        ...

    def free_space(self, node: Seat) -> int | None:
        """Return the bytes that are free now on the disk with this server's data; None if that is unknown."""
        ...


class Shell(Protocol):
    """Runs scripts on hosts, as root if `cluster.yml` says so. Can be called for several hosts at once."""

    def read(self, host: HostSpec, script: str, *, seconds: float) -> Output:
        """Run a script that changes nothing. Other users of the host may see its text, so it must not contain secrets.

        Args:
            host: a host of the spec.
            script: POSIX shell.
            seconds: limit for the whole script.

        Raises:
            ObservationError: the host is unreachable, or the script did not end in time. With code ``host-left-out``,
                this run leaves the host out.
        """
        ...

    def change(self, host: HostSpec, script: str, *, seconds: float, attachment: bytes = b"") -> Output:
        """Run a script that may contain secrets.

        The script runs from a private directory, which is its `$1` and is removed at the end. If it does not arrive
        whole, it is not run. For arguments and errors, see `read`.

        `attachment` is ASCII lines that follow the script in its file, `$1/script`; the script must exit before them.
        It is not copied, so that many hosts can share a large one.
        """
        ...


class Upload(Protocol):
    """Streams a file to a host."""

    def __call__(self, host: HostSpec, script: str, parts: Iterable[bytes], *, seconds: float) -> Output:
        """Run a script without secrets, with `parts` as its input. `seconds` is the limit for each part.

        The script can't tell whether its input is complete. For errors, see `Shell.read`.
        """
        ...


RequireLock = Callable[[], None]
"""The `Lock.require` of a run. Whatever changes a host or a server calls it first."""


def no_lock() -> None:
    """The `RequireLock` of a run that has taken no lock: there is none to lose."""


class Lock(Protocol):
    """Prevents two runs from changing one cluster at the same time."""

    def take(self) -> tuple[Finding, ...]:
        """Take the lock. This run holds it until `release`, or until the process ends.

        Returns:
            Warnings: no lock could be taken, or the lock does not exclude every other run.

        Raises:
            PlanError: ``locked``: another run holds the lock; the message names it.
        """
        ...

    def require(self) -> None:
        """Check that this run has not lost the lock.

        Raises:
            PlanError: ``lock-lost``.
        """
        ...

    def release(self) -> None:
        """Release the lock; does nothing if this run does not hold it."""
        ...


class Fault(Protocol):
    """Something that is broken on purpose, and repaired again."""

    def strike(self) -> None:
        """Break it.

        Raises:
            ApplyError: it could not be broken, or only in part. `lift` repairs that too.
        """
        ...

    def lift(self) -> None:
        """Repair it; does nothing if it is not broken.

        Raises:
            ApplyError: it could not be repaired.
        """
        ...


class Load(Protocol):
    """Calls functions in the background."""

    def start(self, steps: Sequence[Callable[[], None]]) -> None:
        """Call each step again and again, independently of the others."""
        ...

    def stop(self) -> None:
        """Stop calling them, and wait for running calls to end. If a step raised an error, raise it here."""
        ...


class Logs(Protocol):
    """The logs of some processes that are read together: those of a host, or of one container."""

    @property
    def sources(self) -> tuple[Seat, ...]:
        """The processes."""

    def recent(self, query: LogQuery) -> list[LogLine]:
        """At least the lines that `query` asks for. Those of each process are in their order.

        Raises:
            ShardwrightError: they can't be read.
        """

    def follow(self) -> Iterator[list[LogLine]]:
        """Yield the lines after those that `recent` and earlier calls have read. The first list comes at once.

        It may end or fail at any time; call it again to continue. When the caller is gone, nothing keeps running.

        Raises:
            ShardwrightError: they can't be read any more.
        """
