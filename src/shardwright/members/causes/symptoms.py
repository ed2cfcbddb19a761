"""`Symptoms`: what one server or Sentinel reports about its memory, its clients and its delays. Pure.

The arguments of slow commands are users' data. They end here: only a checksum of the first one is kept.
"""

from __future__ import annotations

import re
import zlib
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field

from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.seat import Seat
from shardwright.model.wire import Reply
from shardwright.server.limits import evictable_keys
from shardwright.server.load import ServerLoad
from shardwright.server.replies import number, printable, text_of

MICROSECONDS = 1e6
_CALLS = re.compile(r"calls=(\d{1,19}),usec=(\d{1,19})", re.ASCII)
_CLIENT = re.compile(r"^id=(\d+) addr=(\S*) .*? name=(\S*) age=(-?\d+) .*? flags=(\S+) .*? tot-mem=(\d+) ", re.ASCII)


@dataclass(frozen=True, slots=True)
class Client:
    """A line of CLIENT LIST. `age` is in seconds, `memory` in bytes."""

    id: int
    address: str
    name: str
    age: int
    flags: str
    memory: int

    @property
    def host(self) -> str:
        """The address without its port."""
        return self.address.rpartition(":")[0]


@dataclass(frozen=True, slots=True)
class Delay:
    """A slow command, or an event of the latency monitor.

    Attributes:
        name: the command or event, in lower case.
        at: when it happened, by the server's clock.
        seconds: how long it took.
        client: who sent the command, in words.
        key: the checksum of the command's first argument.
    """

    name: str
    at: int
    seconds: float
    client: str = ""
    key: int = 0


@dataclass(frozen=True, slots=True)
class Symptoms:
    """The input of each rule.

    Attributes:
        seat: the server or Sentinel.
        info: the fields of INFO.
        load: what they say about keys and memory.
        ahead: seconds by which its clock is at least ahead of this machine's; negative if it is behind.
        peer_rate: the median commands a second of the other primaries; None if it is none, or the only one.
        slow_commands: the newest entries of its slow log.
        stalls: the samples of the latency monitor, for events that have ever taken long.
        clients: its clients, if a rule needs them.
        later: the fields of a second INFO, if a rule needs rates.
        holds_writes: whether it answers reads, but lets a command wait that may write.
        unread: what could not be read, and why.
    """

    seat: Seat
    info: Mapping[str, str]
    load: ServerLoad
    ahead: float = 0.0
    peer_rate: float | None = None
    slow_commands: tuple[Delay, ...] = ()
    stalls: tuple[Delay, ...] = ()
    clients: tuple[Client, ...] = ()
    later: Mapping[str, str] = field(default_factory=dict)
    holds_writes: bool = False
    unread: tuple[str, ...] = ()

    def number(self, name: str) -> int:
        """An integer field of INFO; 0 if it is missing."""
        return number(self.info, name)

    @property
    def now(self) -> float:
        """The server's time, in seconds since 1970."""
        return self.number("server_time_usec") / MICROSECONDS

    @property
    def elapsed(self) -> float:
        """Seconds until the second look; 0 if there was none."""
        return max(0.0, number(self.later, "server_time_usec") / MICROSECONDS - self.now)

    @property
    def rate(self) -> int:
        """Commands a second, over the last two seconds."""
        return self.number("instantaneous_ops_per_sec")

    @property
    def is_primary(self) -> bool:
        """Whether it says that it is a primary."""
        return self.info.get("role") == "master"

    @property
    def may_evict(self) -> bool:
        """Whether it would evict keys to make room."""
        policy = {"maxmemory-policy": self.info.get("maxmemory_policy", "noeviction")}
        has_limit = self.is_primary and self.number("maxmemory") > 0
        return has_limit and evictable_keys(policy, self.load.keys, self.load.expiring) > 0

    @property
    def cli(self) -> str:
        """What a user types before a command for this server."""
        return f"shardwright cli {ENVIRONMENT} {self.seat}"


def client_words(address: str, name: str) -> str:
    """A client for a message. It has chosen its name itself, so that is quoted."""
    return printable(address, 80) + (f" (named {printable(name, 60)!r})" if name else "")


def command_totals(info: Mapping[str, str]) -> dict[str, tuple[int, float]]:
    """The calls of each command since the start, and their seconds."""
    totals = {}
    for name, value in info.items():
        if name.startswith("cmdstat_") and (match := _CALLS.match(value)):
            totals[printable(name.removeprefix("cmdstat_").lower(), 40)] = int(match[1]), int(match[2]) / MICROSECONDS
    return totals


def parse_clients(reply: Reply) -> Iterator[Client]:
    """The clients in a reply to CLIENT LIST, without replicas and the primary."""
    for line in text_of(reply).splitlines() if isinstance(reply, bytes) else ():
        match = _CLIENT.match(line)
        if match and not {"S", "M"} & set(match[5]):
            yield Client(int(match[1]), match[2], match[3], int(match[4]), match[5], int(match[6]))


def parse_slow_log(reply: Reply) -> Iterator[Delay]:
    """The entries in a reply to SLOWLOG GET."""
    for entry in reply if isinstance(reply, list) else ():
        match entry:
            case [_, int(at), int(micros), [bytes(command), *arguments], bytes(address), bytes(name), *_]:
                key = zlib.crc32(repr(arguments[:1]).encode())
                client = client_words(text_of(address), text_of(name))
                yield Delay(printable(text_of(command).lower(), 40), at, micros / MICROSECONDS, client, key)


def parse_latest(reply: Reply) -> Iterator[Delay]:
    """Each event in a reply to LATENCY LATEST, with the time of its last sample and the length of its longest."""
    for entry in reply if isinstance(reply, list) else ():
        match entry:
            case [bytes(event), int(at), _, int(millis), *_]:
                yield Delay(printable(text_of(event), 40), at, millis / 1000)


def parse_history(event: str, reply: Reply) -> Iterator[Delay]:
    """The samples in a reply to LATENCY HISTORY."""
    for entry in reply if isinstance(reply, list) else ():
        match entry:
            case [int(at), int(millis), *_]:
                yield Delay(event, at, millis / 1000)
