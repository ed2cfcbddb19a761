"""What a deploy would do before servers run: placement, survivable losses, changes on hosts. As text and as data."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from shardwright.errors import ShardwrightError
from shardwright.model.placement import NeededPorts, PlacedServer, PlaceForecast, Placement
from shardwright.model.wording import count, printable, size
from shardwright.report.columns import columns
from shardwright.spec.memory_room import HostMemory

SHOWN = 3
"""Maximum number of listed hosts; the rest is counted."""


def placement_text(placement: Placement) -> str:
    """One line for each server, then which losses the deployment survives. Empty columns are left out."""
    titles = ("shard", "server", "role", "host", "rack", "zone")
    lines = columns(titles, [_row(placed) for placed in placement.servers])
    marks = {True: "ok", False: "!"}
    return "\n".join([*lines, *(f"{marks[loss.survived]:3}{loss.message}" for loss in placement.losses)]) + "\n"


def hosts_text(forecasts: Iterable[PlaceForecast]) -> str:
    """The steps on the hosts. Hosts with the same steps share a paragraph."""
    alike: dict[tuple[str, ...], list[str]] = {}
    for forecast in forecasts:
        alike.setdefault(tuple(_said(forecast)), []).append(forecast.place)
    lines = []
    for said, places in alike.items():
        lines += [f"{_names(places)}:", *(f"  {line}" for line in said)]
    return "".join(f"{printable(line)}\n" for line in lines)


def warnings_text(forecasts: Iterable[PlaceForecast]) -> str:
    """Each warning once, with its hosts."""
    alike: dict[str, list[str]] = {}
    for forecast in forecasts:
        for warning in forecast.warnings:
            alike.setdefault(warning, []).append(forecast.place)
    return "".join(f"warning: {_names(places)}: {printable(warning)}\n" for warning, places in alike.items())


def ports_text(forecasts: Iterable[PlaceForecast]) -> str:
    """The ports that the user must open; empty if there are none. Hosts with the same ports share a row."""
    alike: dict[NeededPorts, list[str]] = {}
    for forecast in forecasts:
        for needed in forecast.ports:
            alike.setdefault(needed, []).append(forecast.place)
    if not alike:
        return ""
    rows = [(needed.ports, needed.purpose, _names(places), needed.sources) for needed, places in alike.items()]
    title = "open these ports in your firewalls, or let the deploy do it with  firewall:  in cluster.yml"
    return "\n".join([title, *(f"  {line}" for line in columns(("TCP port", "use", "on", "to"), rows))]) + "\n"


def memory_text(memories: Iterable[HostMemory]) -> str:
    """The bytes that `maxmemory` as a share comes to. Hosts with the same numbers share a line."""
    alike: dict[str, list[str]] = {}
    for memory in memories:
        text = f"{memory.maxmemory:,} bytes ({size(memory.maxmemory)}) for each server, of {size(memory.total)}"
        alike.setdefault(text, []).append(memory.host)
    return "".join(f"maxmemory on {_names(hosts)}: {text}\n" for text, hosts in alike.items())


def _names(places: list[str]) -> str:
    return ", ".join(places[:SHOWN]) + (f" and {len(places) - SHOWN} more" if len(places) > SHOWN else "")


def placement_json(placement: Placement) -> dict[str, Any]:
    """The placement as data."""
    return {
        "servers": [
            {
                "server": str(placed.seat),
                "shard": placed.shard or None,
                "role": placed.role,
                "host": placed.seat.host or None,
                "rack": placed.seat.rack or None,
                "zone": placed.seat.zone or None,
            }
            for placed in placement.servers
        ],
        "losses": [{"level": x.level, "survived": x.survived, "message": x.message} for x in placement.losses],
    }


def hosts_json(forecasts: Iterable[PlaceForecast]) -> list[dict[str, Any]]:
    """The changes on the hosts, as data."""
    return [
        {
            "host": forecast.place,
            "changes": list(forecast.changes),
            "refused": [_error_json(error) for error in forecast.refusals],
            "unseen": _error_json(forecast.unseen) if forecast.unseen is not None else None,
            "warnings": list(forecast.warnings),
            "ports": [{"ports": n.ports, "use": n.purpose, "to": n.sources} for n in forecast.ports],
        }
        for forecast in forecasts
    ]


def _error_json(error: ShardwrightError) -> dict[str, str]:
    return {"code": error.code, "message": error.message, "hint": error.hint}


def _said(forecast: PlaceForecast) -> list[str]:
    if forecast.unseen is not None:
        return [f"could not be checked: {line}" for line in str(forecast.unseen).splitlines()[:1]]
    reasons = [line for error in forecast.refusals for line in str(error).splitlines()]
    refused = ["a deploy would refuse this host:", *reasons] if reasons else []
    if not forecast.changes:
        return refused or ["nothing to do"]
    return [*(f"- {text}" for text in forecast.changes), *(f"warning: {text}" for text in forecast.warnings), *refused]


def _row(placed: PlacedServer) -> tuple[str, ...]:
    seat = placed.seat
    named = "" if seat.name.startswith(f"{seat.host}:") else seat.host  # the server's name contains its host
    return placed.shard, seat.name, placed.role, named, seat.rack, seat.zone


def servers_awaited(placement: Placement) -> str:
    """The text in place of a plan while no server runs."""
    servers, shards = _size(placement)
    if len(placement.servers) == 1:
        return f"the deploy starts {servers}\n"
    return f"the deploy starts {servers} and forms the cluster: {shards}\n"


def servers_missing(placement: Placement, silent: int) -> str:
    """The text in place of a plan while some servers do not run."""
    runs = "server does" if silent == 1 else "servers do"
    servers, shards = _size(placement)
    return (
        f"cluster.yml asks for {shards} with {servers}\n"
        f"{silent} {runs} not run: the deploy starts them first, and plans the rest then\n"
    )


def _size(placement: Placement) -> tuple[str, str]:
    """The numbers of servers and of shards, in words. Spares don't count."""
    members = [placed for placed in placement.servers if placed.shard]
    return count(len(members), "server"), count(len({placed.shard for placed in members}), "shard")
