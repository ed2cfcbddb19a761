"""A preview as text and as data: placement before the first deploy, changes on hosts, plan for the servers."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from shardwright.model.plan import AddSlots
from shardwright.model.wording import listed
from shardwright.report.placement_text import (
    hosts_json,
    hosts_text,
    memory_text,
    placement_json,
    placement_text,
    ports_text,
    servers_awaited,
    servers_missing,
)
from shardwright.report.plan_text import SCHEMA, plan_json, plan_text

if TYPE_CHECKING:
    from shardwright.app.preview import Preview


def preview_text(seen: Preview, *, full: bool = False) -> str:
    """The preview as text. `full` lists every change and every step."""
    parts = [placement_text(seen.placement)] if _is_first(seen) and not seen.restores else []
    told = seen.error is not None  # the error lists refusals and unreachable hosts
    shown = [place for place in seen.places if place.changes or not (told or place.settled)]
    if shown:
        parts.append(hosts_text(shown, full=full))
    if _is_first(seen) and (ports := ports_text(seen.places)):
        parts.append(ports)
    if seen.memories:
        parts.append(memory_text(seen.memories))
    if seen.restores:
        return "\n".join(parts)
    if not seen.recovery.empty:
        lines = [*map(str, seen.recovery.steps), *(f"{h.code} (allowed): {h.message}" for h in seen.recovery.hazards)]
        parts.append("so that the newest copy of each shard leads:\n" + "".join(f"  {line}\n" for line in lines))
    if seen.servers is not None and seen.servers.made.empty and not _settled(seen):
        parts.append("the cluster needs no other steps\n")
    elif seen.servers is not None:
        parts.append(plan_text(seen.servers.made, seen.servers.price, full=full))
    elif seen.error is None and seen.has_data and not seen.silent:
        parts.append("the deploy starts the servers with their data, and plans the rest when they answer\n")
    elif seen.error is None and seen.silent:
        parts.append(servers_missing(seen.placement, seen.silent))
    elif seen.error is None:
        parts.append(servers_awaited(seen.placement))
    if seen.down:
        parts.append(f"down and behind, and not in this plan: {listed(sorted(seen.down))}\n")
    if seen.warnings:
        parts.append("".join(f"warning: {finding.text}\n" for finding in seen.warnings))
    return "\n".join(parts)


def preview_json(seen: Preview) -> dict[str, Any]:
    """The preview as data. `empty` is true only if every living host was checked and nothing is to be done anywhere."""
    servers = seen.servers
    planned = (
        plan_json(servers.made, servers.price)
        if servers is not None
        else {"schema": SCHEMA, "fingerprint": "", "empty": False, "phases": [], "hazards": []}
    )
    nothing = bool(planned["empty"]) and _settled(seen)
    around = {"servers_run": servers is not None, "placement": placement_json(seen.placement)}
    around["missing"] = [seat.name for seat in sorted(seen.down)]
    if seen.memories:
        around["maxmemory"] = {memory.host: memory.maxmemory for memory in seen.memories}
    around["warnings"] = warnings_json(seen)
    recovery = [str(step) for step in seen.recovery.steps]
    return {**planned, "empty": nothing, **around, "hosts": hosts_json(seen.places), "recovery": recovery}


def warnings_json(seen: Preview) -> list[dict[str, str]]:
    """The warnings of the preview, with the keys of a report's findings."""
    return [
        {
            "code": one.code,
            "severity": one.severity.value,
            "subject": one.subject,
            "message": one.message,
            "hint": one.hint,
        }
        for one in seen.warnings
    ]


def _settled(seen: Preview) -> bool:
    return all(place.settled for place in seen.places)


def _is_first(seen: Preview) -> bool:
    """Whether the deployment does not exist yet: no server runs, or none has slots."""
    if seen.servers is None:
        if seen.has_data or seen.silent or any(place.running for place in seen.places):
            return False
        return seen.error is None or any(place.changes for place in seen.places)
    shards = {placed.shard for placed in seen.placement.servers if placed.shard}
    return sum(isinstance(step, AddSlots) for step in seen.servers.made.steps) >= len(shards)
