"""Replies of real servers, captured by `tests.kit.engines.capture_replies`, and what redis-py said of the same moment."""

from __future__ import annotations

import json
from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from shardwright.model.seat import Seat
from shardwright.model.wire import Reply, ReplyError, Silence
from shardwright.modes.cluster.merge_views import merge_views
from shardwright.modes.cluster.observation import NodeView, Observation
from shardwright.modes.cluster.parsing import parse_view
from shardwright.modes.cluster.state import ClusterState
from shardwright.modes.cluster.topology import Shard, Topology

REPLIES = Path(__file__).resolve().parents[2] / "data" / "replies"
ADDRESS = "127.0.0.1"
VERSIONS = sorted({path.name.rpartition("-")[0] for path in REPLIES.glob("*.json")})


@dataclass(frozen=True)
class Asked:
    """One node that was asked: its replies, or why there are none, and what is to be found in them."""

    seat: Seat
    port: int
    replies: tuple[Reply, ...]
    expected: dict[str, Any]
    silence: str = ""

    def view(self) -> NodeView:
        return parse_view(self.seat, ADDRESS, self.port, self.replies)


def nodes(version: str, state: str) -> list[Asked]:
    document = json.loads((REPLIES / f"{version}-{state}.json").read_text())
    return [_asked(n, row) for n, row in enumerate(sorted(document["nodes"], key=lambda row: row["port"]))]


def _asked(number: int, row: dict[str, Any]) -> Asked:
    seat = Seat(f"h{number}:{row['port']}", f"h{number}")
    replies = tuple(_reply(reply) for reply in row.get("replies", ()))
    return Asked(seat, row["port"], replies, row.get("expected", {}), row.get("silence", ""))


def _reply(plain: Any) -> Reply:
    if isinstance(plain, dict):
        return ReplyError(plain["error"])
    if isinstance(plain, list):
        return [_reply(item) for item in plain]
    return plain.encode() if isinstance(plain, str) else plain


def observation(version: str, state: str) -> Observation:
    asked = nodes(version, state)
    views = {one.seat: one.view() for one in asked if one.replies}
    silences = {one.seat: Silence(one.seat, one.silence, "captured", ADDRESS, one.port) for one in asked if one.silence}
    return Observation(views, silences)


def state_of(version: str, state: str) -> ClusterState:
    return merge_views(observation(version, state))


def topology(version: str, *, quota: int = 0) -> Topology:
    """What the captured cluster was formed as: three shards of two in the order of the ports, six hosts, three zones."""
    seats = [one.seat for one in nodes(version, "formed")]
    members = [replace(seat, zone="abc"[(n % 3 + n // 3) % 3]) for n, seat in enumerate(seats)]
    quotas = [quota or q for q in (5462, 5461, 5461)]
    shards = tuple(Shard(f"shard-{n + 1}", (members[n], members[n + 3]), quotas[n]) for n in range(3))
    product, _, _ = version.partition("-")
    return Topology("test", shards, live=(("cluster-node-timeout", "15000"),), product=product)


def changed(seen: Observation, seat: Seat, **fields: Any) -> Observation:
    """The same observation with one view's fields replaced; those of `PeerView` go to the node's own line."""
    own = {
        name: fields.pop(name) for name in list(fields) if name in {"role", "primary_id", "slots", "epoch", "importing"}
    }
    view = seen.views[seat]
    view = replace(view, myself=replace(view.myself, **own), **fields)
    return Observation({**seen.views, seat: view}, seen.silences)


def lines(asked: Asked) -> Iterator[str]:
    """The node's list of nodes, a line each."""
    reply = asked.replies[2]
    assert isinstance(reply, bytes)
    yield from reply.decode().splitlines()
