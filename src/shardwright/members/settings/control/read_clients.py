"""Reads the list of clients from servers whose limits for clients will change. Read-only."""

from __future__ import annotations

from collections.abc import Mapping

from shardwright.members.replication.observed_server import ObservedServer
from shardwright.model.seat import Seat
from shardwright.model.wire import Silence
from shardwright.ports import Transport
from shardwright.server.load import ServerLoad
from shardwright.server.settings_diff import differing_settings

_LIMITS = ("timeout", "client-output-buffer-limit")
"""Only these settings are judged by the list of clients, which can be long."""


def loads_with_clients(
    views: Mapping[Seat, ObservedServer], wanted: Mapping[str, str], transport: Transport, timeout: float
) -> dict[Seat, ServerLoad]:
    """Loads with the data of clients, for servers whose limits differ from `wanted`."""
    limits = {name: wanted[name] for name in _LIMITS if wanted.get(name, "0") != "0"}
    asked = [s for s, view in views.items() if differing_settings(limits, view.settings, view.product, view.version)]
    answers = transport.ask(dict.fromkeys(asked, (("CLIENT", "LIST"),)), timeout=timeout) if asked else {}
    return {
        seat: views[seat].load.with_clients(answer[0].decode("utf-8", "replace").splitlines())
        for seat, answer in answers.items()
        if not isinstance(answer, Silence) and isinstance(answer[0], bytes)
    }
