"""A deployment with Sentinels as it should be, and as it is seen: one primary, two replicas, three Sentinels."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from typing import Any

from shardwright.model.seat import Seat
from shardwright.model.wire import Silence
from shardwright.modes.sentinel.state import Known, SentinelView, ServerView, State, Watch
from shardwright.modes.sentinel.topology import Topology, place
from shardwright.spec.load import loads

SPEC = """\
name: ha
mode: sentinel
engine: bundled
spread: none
hosts:
  - {name: local, address: 127.0.0.1, connect: "@local", ports: [7000, 7001, 7002]}
"""
A, B, C = (Seat(f"local:{port}", "local") for port in (7000, 7001, 7002))
AT = {seat: ("127.0.0.1", port) for seat, port in zip((A, B, C), (7000, 7001, 7002), strict=True)}
OTHERS = dict.fromkeys([("127.0.0.1", 27001), ("127.0.0.1", 27002)], Known())
"""Other Sentinels, as each knows them."""


def wanted(more: str = "sentinel: {primary_name: cache}") -> Topology:
    """What the spec means, with `more` lines."""
    return place(loads(SPEC + more, directory=Path("/nowhere"), env={})[0], (A, B, C))


SENTINELS = wanted().sentinels


def server(seat: Seat, above: Seat | None = None, **changed: Any) -> ServerView:
    """A primary, or a replica of `above`."""
    view = ServerView(
        at=AT[seat],
        primary=AT[above] if above is not None else None,
        loading=False,
        primary_link_up=True,
        offset=1000,
        keys=5,
        memory=1 << 20,
        product="valkey",
        version="9.1.2",
        settings=dict(wanted().settings),
        run_id=f"first of {seat}",
    )
    return replace(view, **changed)


def watch(primary: Seat = A, **changed: Any) -> Watch:
    """What a Sentinel knows where all is well."""
    replicas = {at: Known() for seat, at in AT.items() if seat != primary}
    return replace(Watch(AT[primary], (), 0, dict(wanted().options), replicas, OTHERS, ""), **changed)


def watching(found: Watch | None, **changed: Any) -> SentinelView:
    """A Sentinel that watches this, or nothing."""
    names = frozenset({"cache"}) if found else frozenset[str]()
    view = SentinelView(False, names, found, product="valkey", version="9.1.2", run_id="first")
    return replace(view, **changed)


def fresh() -> State:
    """Servers and Sentinels that have just been started for the first time."""
    servers = {seat: server(seat, keys=0) for seat in AT}
    return State(servers, dict.fromkeys(SENTINELS, watching(None)), {})


def formed(primary: Seat = A) -> State:
    """All is well."""
    servers = {seat: server(seat, None if seat == primary else primary) for seat in AT}
    places = [("127.0.0.1", 27000), *OTHERS]
    sentinels = {
        seat: watching(watch(primary, sentinels={other: Known() for other in places if other != at}), at=at)
        for seat, at in zip(SENTINELS, places, strict=True)
    }
    return State(servers, sentinels, {})


def but(state: State, **changed: Any) -> State:
    """The state with other views of some, by kind, or with other fields."""
    kinds = {kind: {**getattr(state, kind), **changed.pop(kind, {})} for kind in ("servers", "sentinels", "silences")}
    return replace(state, **kinds, **changed)


def silent(seat: Seat) -> dict[Seat, Silence]:
    """Nobody listens there."""
    return {seat: Silence(seat, "refused", "nothing listens on that port")}
