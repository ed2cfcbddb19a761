"""Links of the cluster bus that work in one direction only, from replies as the servers give them."""

from __future__ import annotations

import pytest

from shardwright.model.wire import ReplyError
from shardwright.server.bus_links import missing_links, read_links

A, B, C = "a" * 40, "b" * 40, "c" * 40
HOSTS = {A: "h1", B: "h2", C: "h3"}
NOW = 1_800_000_000_000


def nodes(ping_to_b: int = 0, flags: str = "master") -> bytes:
    lines = (
        f"{A} 10.0.0.1:6379@16379 myself,master - 0 {NOW + 60_000} 1 connected 0-5460",
        f"{B} 10.0.0.2:6379@16379,cache-2 {flags} - {ping_to_b} {NOW - 20_000} 2 connected 5461-10922",
        f"{C} fd00::3:6379@16379 master - 0 {NOW} 3 connected 10923-16383",
    )
    return "\n".join(lines).encode()


def links(*inbound: str) -> list:
    outbound = [[b"direction", b"to", b"node", peer.encode()] for peer in (B, C)]
    return [*outbound, *([b"direction", b"from", b"node", peer.encode()] for peer in inbound)]


@pytest.mark.parametrize(
    ("replies", "running", "missing"),
    [
        ((nodes(), links(B, C)), HOSTS, set()),
        ((nodes(), links(C)), HOSTS, {("h2", "h1")}),
        ((nodes(NOW - 9000), links(B, C)), HOSTS, {("h1", "h2")}),
        ((nodes(NOW - 100), links(B, C)), HOSTS, set()),
        ((nodes(NOW - 9000), links(C)), {A: "h1", C: "h3"}, set()),
        ((nodes(NOW - 9000), links(C)), HOSTS | {B: "h1"}, set()),
        ((nodes(flags="handshake"), links(C)), HOSTS, set()),
        ((nodes(), ReplyError("NOPERM")), HOSTS, set()),
        ((ReplyError("NOPERM"), links()), HOSTS, set()),
    ],
    ids=["whole", "no inbound", "no pong", "fresh ping", "peer down", "one host", "handshake", "untold", "refused"],
)
def test_a_link_is_missing_only_between_running_members(replies, running, missing) -> None:
    assert missing_links({A: read_links(*replies)}, running) == missing


def test_the_addresses_of_peers_are_read() -> None:
    assert read_links(nodes()).addresses == {B: "10.0.0.2", C: "fd00::3"}
