"""A preview as text and as data. The changes come first; then what clients notice, the consents, and the time."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from shardwright.model.consent import hazards_of
from shardwright.model.plan import AddSlots, Hazard
from shardwright.model.report import CLIENTS_AFFECTED
from shardwright.model.wording import count, listed, roughly
from shardwright.report.change_text import change_lines, changes_json, heading
from shardwright.report.placement_text import (
    hosts_json,
    hosts_text,
    memory_text,
    placement_json,
    placement_text,
    ports_text,
    servers_awaited,
    servers_missing,
    warnings_text,
)
from shardwright.report.plan_text import SCHEMA, estimate_json, plan_json, plan_text

if TYPE_CHECKING:
    from shardwright.app.preview import Preview


@dataclass(frozen=True, slots=True)
class Detail:
    """How much of a preview the user has asked for.

    Attributes:
        full: whether to list every step.
        for_steps: the option of this front end that asks for them.
    """

    full: bool = False
    for_steps: str = "--full"


BRIEF = Detail()


def preview_text(seen: Preview, detail: Detail = BRIEF, *, indent: str = "  ") -> str:
    """The preview as text. `indent` stands before each change."""
    is_first = _is_first(seen)
    summary = [*_changes(seen, detail, indent), *_outlook(seen), *_clients(seen), *_consents(seen)]
    summary += _last_lines(seen, detail)
    parts = ["".join(f"{line}\n" for line in summary)]
    if is_first and not seen.restores:
        parts.append(placement_text(seen.placement))
    if is_first:
        parts.append(ports_text(seen.places))
    if seen.memories and (is_first or detail.full):
        parts.append(memory_text(seen.memories))
    parts += _steps(seen) if detail.full else [_places(seen)]
    others = [finding for finding in seen.warnings if finding.code != CLIENTS_AFFECTED]
    parts.append("".join(f"warning: {finding.text}\n" for finding in others))
    return "\n".join(filter(None, parts))


def _changes(seen: Preview, detail: Detail, indent: str) -> Iterator[str]:
    listing = seen.listing
    if not listing.changes and not listing.other_steps:
        return
    yield heading(seen.cluster, listing) + (", as an estimate" if seen.estimate is not None else "")
    yield from (indent + line for line in change_lines(listing.changes, full=detail.full))
    if not listing.changes and not detail.full:  # the reviewer must not be left with a bare number
        steps = [text for place in seen.places for text in place.changes]
        steps += map(str, seen.servers.made.steps if seen.servers is not None else ())
        yield f"{indent}{listed(dict.fromkeys(steps), 3)}"


def _outlook(seen: Preview) -> Iterator[str]:
    """What the list can't say: that there is nothing to do, or that the rest is not known yet."""
    if seen.restores:
        return
    if seen.servers is not None and seen.servers.made.empty and _settled(seen):
        yield plan_text(seen.servers.made).rstrip()
    elif seen.plan is None and seen.error is None:
        if seen.silent:
            yield servers_missing(seen.placement, seen.silent).rstrip()
        elif seen.has_data:
            yield "the deploy starts the servers with their data, and plans the rest when they answer"
        else:
            yield servers_awaited(seen.placement).rstrip()
    if seen.down:
        yield f"down and behind, and not in this plan: {listed(sorted(seen.down))}"


def _clients(seen: Preview) -> Iterator[str]:
    """The warnings about the clients that are connected now. Without any, what each client would notice."""
    warnings = [finding.text for finding in seen.warnings if finding.code == CLIENTS_AFFECTED]
    costs = [change.cost for change in seen.listing.changes if change.is_noticed]
    effects = []
    if any(cost.restarts for cost in costs):
        effects.append("a restart closes their connections")
    if any(cost.failovers for cost in costs):
        effects.append("a failover pauses writes for a moment")
    if any(cost.slots for cost in costs):
        effects.append("slots that move redirect them")
    for text in warnings or filter(None, ["; ".join(effects)]):
        yield f"Clients will notice: {text}"


def _consents(seen: Preview) -> Iterator[str]:
    """All consents in one line. Then the harm of those that were given: the error has that of the others."""
    plan = seen.plan
    planned = (*seen.recovery.hazards, *((*plan.made.hazards, *plan.made.postponed) if plan is not None else ()))
    missing = [hazard for part in seen.error.parts for hazard in hazards_of(part)] if seen.error is not None else []
    by_code: dict[str, list[Hazard]] = {}
    for hazard in (*planned, *missing):
        by_code.setdefault(hazard.code, []).append(hazard)
    if by_code:
        yield f"Needs: --data allow={','.join(sorted(by_code))}"
    for code, (first, *others) in sorted(by_code.items()):
        if all(hazard.code != code for hazard in missing):
            more = f" (and {len(others):,} more of this kind)" if others else ""
            yield f"  ! {code}: {first.message}{more}"


def _last_lines(seen: Preview, detail: Detail) -> Iterator[str]:
    """What could not be counted, what would be cheaper, the time, and how to see more."""
    plan, listing, sentences = seen.plan, seen.listing, []
    if plan is not None and not plan.made.empty:
        if seen.estimate is not None or not detail.full:  # the steps end with these
            if plan.price.gaps:
                yield f"Not counted: {listed(plan.price.gaps, 3)}"
            yield from (f"Note: {advice}" for advice in plan.price.advice)
        total = plan.price.total
        after = " after the new servers have started" if seen.estimate is not None else ""
        alone = "; at times, a shard has no replica in sync" if total.in_sync == 0 and _has_replicas(seen) else ""
        sentences.append(f"About {roughly(total.seconds)}{after}{alone}.")
    if listing.changes and listing.other_steps:
        sentences.append(f"{count(listing.other_steps, 'other step')}.")
    if (listing.changes or listing.other_steps) and not detail.full:
        sentences.append(f"{'The steps so far' if seen.servers is None else 'All steps'}: {detail.for_steps}.")
        if any(place.changes for place in seen.places) and not any(place.diffs for place in seen.places):
            sentences.append("The files: --diff.")
    if sentences:
        yield " ".join(sentences)


def _has_replicas(seen: Preview) -> bool:
    return any(placed.role == "replica" for placed in seen.placement.servers)


def _places(seen: Preview) -> str:
    """The warnings of the places that change. If the preview has an error, that names those that are refused or silent."""
    obstacles = [place for place in seen.places if place.errors] if seen.error is None else []
    return hosts_text(obstacles) + warnings_text(
        place for place in seen.places if place.changes and place not in obstacles
    )


def _steps(seen: Preview) -> Iterator[str]:
    """The paragraphs with every step."""
    told = seen.error is not None  # the error lists refusals and unreachable hosts
    yield hosts_text(place for place in seen.places if place.changes or not (told or place.settled))
    if not seen.recovery.empty:
        lines = [*map(str, seen.recovery.steps), *(f"{h.code} (allowed): {h.message}" for h in seen.recovery.hazards)]
        yield "so that the newest copy of each shard leads:\n" + "".join(f"  {line}\n" for line in lines)
    if seen.servers is not None and not seen.servers.made.empty:
        yield plan_text(seen.servers.made, seen.servers.price)
    elif seen.servers is not None and not _settled(seen):
        yield "the cluster needs no other steps\n"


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
    around |= changes_json(seen.listing)
    around["estimate"] = estimate_json(seen.estimate.made, seen.estimate.price) if seen.estimate is not None else None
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
        if seen.estimate is not None or seen.has_data or seen.silent or any(place.running for place in seen.places):
            return False
        return seen.error is None or any(place.changes for place in seen.places)
    shards = {placed.shard for placed in seen.placement.servers if placed.shard}
    return sum(isinstance(step, AddSlots) for step in seen.servers.made.steps) >= len(shards)
