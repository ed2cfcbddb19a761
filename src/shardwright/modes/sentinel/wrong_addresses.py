"""Finds servers and Sentinels that announce an address other than their own. Pure.

The Sentinels then know the right number of members, but can't use this one in a failover.
"""

from __future__ import annotations

from collections.abc import Iterator

from shardwright.model.endpoint import host_port
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.report import Finding, Severity
from shardwright.model.seat import Seat
from shardwright.modes.sentinel.forget_lost import strangers
from shardwright.modes.sentinel.state import Address, ServerView, State
from shardwright.modes.sentinel.topology import ANNOUNCED_IP, ANNOUNCED_PORT


def wrong_addresses(state: State) -> Iterator[Finding]:
    """An error for each server or Sentinel that announces a wrong address, or that a Sentinel knows by one."""
    for seat, server in state.staying.items():
        attached = server.primary in state.named and server.primary_link_up
        if text := _announces(seat, server) or (attached and _mistaken(seat, server.at, state)):
            reconnect = "CLIENT KILL TYPE master"  # a replica announces its address when it connects
            announce = f"CONFIG SET {ANNOUNCED_IP} {server.at[0]} {ANNOUNCED_PORT} 0"
            yield _finding(seat, server.at, text, announce, reconnect)
    for seat, sentinel in state.sentinels.items():
        if seat in state.watches and not seat.leaving and (text := _mistaken(seat, sentinel.at, state)):
            announce = "SENTINEL CONFIG SET announce"
            yield _finding(seat, sentinel.at, text, f"{announce}-ip {sentinel.at[0]}", f"{announce}-port 0")


def _announces(seat: Seat, server: ServerView) -> str:
    """A primary counts, too: it announces that address as soon as it becomes a replica."""
    host, port = server.at
    said = server.settings.get(ANNOUNCED_IP) or host, int(server.settings.get(ANNOUNCED_PORT, 0)) or port
    return "" if said == server.at else f"{seat} announces {host_port(*said)}, wanted {host_port(host, port)}"


def _mistaken(seat: Seat, at: Address, state: State) -> str:
    """The first Sentinel that lacks this member, and knows an address of no member instead; empty if there is none."""
    if state.silences:  # the address of a silent member looks like a stranger's
        return ""
    for sentinel, watch in state.watches.items():
        known = {*watch.sentinels} if seat in state.sentinels else {*watch.replicas, watch.primary}
        if sentinel != seat and at not in known and (instead := known & strangers(state, watch) - state.departed):
            return f"{sentinel} does not know {seat} at {host_port(*at)}; it knows {host_port(*min(instead))} instead"
    return ""


def _finding(seat: Seat, at: Address, text: str, *commands: str) -> Finding:
    hint = f"run on {host_port(*at)}: {'  then: '.join(commands)}  then, from here: shardwright deploy {ENVIRONMENT}"
    return Finding("address-differs", Severity.ERROR, str(seat), text, hint)
