"""Parses replies that every server gives, in any mode: text, `INFO`, `CONFIG GET`. Pure.

Raises `Unreadable` if a reply does not have the expected form. The caller turns that into a `Silence`, so that one odd
server can't stop the look at all others.
"""

from __future__ import annotations

import re
from collections.abc import Mapping

from shardwright.model.masking import masked
from shardwright.model.wire import Answer, Reply, ReplyError, Silence

_NUMBER = re.compile(r"-?[0-9]{1,19}", re.ASCII)
"""The format of the servers' 64-bit counters. `str.isdigit` also accepts digits that `int` rejects."""


class Unreadable(ValueError):
    """A reply does not have the form that the command returns."""


def text_of(reply: Reply) -> str:
    """Return the text of a bulk or simple string.

    Raises:
        Unreadable: the reply is an error, or not text.
    """
    if isinstance(reply, ReplyError):
        raise Unreadable(reply.message)
    if not isinstance(reply, bytes):
        raise Unreadable(f"a {type(reply).__name__} where text was wanted")
    return reply.decode("utf-8", "replace")


def parse_fields(text: str) -> dict[str, str]:
    """Parse `name:value` lines, as in INFO and CLUSTER INFO. Other lines are skipped."""
    fields = {}
    for line in text.splitlines():
        name, colon, value = line.partition(":")
        if colon and line[0] != "#":
            fields[name] = value
    return fields


def parse_info(reply: Reply) -> dict[str, str]:
    """Parse the reply to INFO or CLUSTER INFO.

    Raises:
        Unreadable: the reply is an error, or not text.
    """
    return parse_fields(text_of(reply))


def info_of(reply: Reply) -> dict[str, str]:
    """Like `parse_info`, but a reply that is an error, or not text, has no fields."""
    return parse_info(reply) if isinstance(reply, bytes) else {}


def is_outside_cluster(answer: Answer) -> bool:
    """Whether this answer to ``CLUSTER INFO`` is that of a server without peers and slots. False if it is silent."""
    fields = {} if isinstance(answer, Silence) else info_of(answer[0])
    return fields.get("cluster_known_nodes") == "1" and fields.get("cluster_slots_assigned") == "0"


def printable(text: str, limit: int = 200) -> str:
    """Make a server's text safe to show: replace characters that could control a terminal, and cut it to `limit`."""
    shown = masked(text)[:limit] if len(text) > limit else text
    return shown if shown.isprintable() else "".join(c if c.isprintable() else "?" for c in shown)


def parse_settings(reply: Reply) -> dict[str, str]:
    """Parse the flat list of `CONFIG GET`; empty if the server refused the command."""
    if not isinstance(reply, list):
        return {}
    texts = [text_of(item) for item in reply]
    return dict(zip(texts[::2], texts[1::2], strict=False))


def parse_clients(client_list: str) -> list[dict[str, str]]:
    """The fields of each line of `CLIENT LIST`."""
    return [dict(word.partition("=")[::2] for word in line.split()) for line in client_list.splitlines()]


def inbound_peers(reply: Reply) -> frozenset[str] | None:
    """The IDs of the nodes that have a link to the server, from CLUSTER LINKS; None if it has refused that command."""
    if not isinstance(reply, list):
        return None
    peers = set()
    for link in reply:
        if isinstance(link, list) and link[:3] == [b"direction", b"from", b"node"]:
            peers.add(text_of(link[3]))
    return frozenset(peers)


def product_of(info: Mapping[str, str]) -> tuple[str, str]:
    """Return product and version, from the server section of INFO. Valkey reports a Redis version too; ignore that."""
    if "valkey_version" in info:
        return "valkey", printable(info["valkey_version"], 40)
    return printable(info.get("server_name", "redis"), 40), printable(info.get("redis_version", ""), 40)


def number(info: Mapping[str, str], name: str) -> int:
    """Return an integer field; 0 if it is missing or not a number."""
    text = info.get(name, "0")
    return int(text) if _NUMBER.fullmatch(text) else 0
