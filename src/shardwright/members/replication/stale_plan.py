"""Checks whether a saved plan still fits the cluster, and lists the differences. Pure.

The plan is rejected if any fact that it was made from has changed, even if the steps are the same: the user has
reviewed it for that state only. The file must also contain every step, because it may have been edited.
`model.saved_plan` defines the file.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping
from typing import Any

from shardwright.errors import PlanError
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.plan import Phase, Plan, steps_of
from shardwright.model.saved_plan import SavedPlan

SHOWN = 6
CUT = 60
_HINT = f"make a new one and read it: shardwright plan {ENVIRONMENT} --out FILE"


def refuse_foreign_plan(saved: SavedPlan, *, cluster: str, spec_sha256: str, tool_version: str) -> None:
    """Reject a plan for another cluster, from another `cluster.yml`, or by another version of shardwright.

    Raises:
        PlanError: ``plan-of-another-cluster``, ``stale-plan``.
    """
    if saved.cluster != cluster:
        raise PlanError(
            "plan-of-another-cluster",
            f"the plan is for the cluster {saved.cluster}, and cluster.yml describes {cluster}",
            hint=f"give the environment that it was made for ({saved.spec_path}), or a plan of this one",
        )
    different = []
    if saved.spec_sha256 != spec_sha256:
        different.append(f"cluster.yml has changed: sha256 {saved.spec_sha256[:12]} then, {spec_sha256[:12]} now")
    if saved.tool_version != tool_version:
        different.append(f"made by shardwright {saved.tool_version}, this is {tool_version}")
    if different:
        raise PlanError(
            "stale-plan",
            f"the plan of {saved.made} is stale:\n" + "\n".join(f"- {d}" for d in different),
            hint=_HINT,
        )


def refuse_stale_plan(saved: SavedPlan, now: Mapping[str, Any], made: Plan) -> None:
    """Reject a saved plan that differs from `made`, the current plan, which was made from `now`.

    Raises:
        PlanError: ``stale-plan``; the message lists the differences.
    """
    read = frozenset(saved.steps)
    if saved.fingerprint == made.fingerprint and all(str(step) in read for step in made.steps):
        return
    found = [*differences(saved.basis, now)] or ["the file lacks steps that are needed now"]
    lines = [f"- {line}" for line in found[:SHOWN]]
    if len(found) > SHOWN:
        lines.append(f"- and {len(found) - SHOWN} more")
    raise PlanError(
        "stale-plan",
        f"the cluster is not what the plan was made for (fingerprint {made.fingerprint[:12]}, wanted "
        f"{saved.fingerprint[:12]}):\n" + "\n".join(lines),
        hint=_HINT,
    )


def unreviewed(phases: Iterable[Phase], reviewed: Collection[str]) -> list[str]:
    """The steps of `phases`, in words, that are not among the `reviewed` steps of a saved plan."""
    return [str(step) for step in steps_of(phases) if str(step) not in reviewed]


def refuse_unreviewed(phases: Iterable[Phase], reviewed: Collection[str]) -> None:
    """Reject phases with a step that is not among the `reviewed` steps of a saved plan.

    Raises:
        PlanError: ``stale-plan``.
    """
    if steps := unreviewed(phases, reviewed):
        lines = "".join(f"\n- {step}" for step in steps[:SHOWN])
        raise PlanError("stale-plan", f"the plan lacks steps that are needed now:{lines}", hint=_HINT)


def differences(then: Mapping[str, Any], now: Mapping[str, Any]) -> Iterator[str]:
    """The differences between two bases in words, nodes first."""
    before, after = then.get("nodes", {}), now.get("nodes", {})
    for seat in sorted(before.keys() | after.keys()):
        if seat not in after:
            yield f"{seat} answered then, and does not answer now"
        elif seat not in before:
            yield f"{seat} answers now, and did not answer then"
        else:
            yield from (f"{seat} {words}" for words in _of_node(before[seat], after[seat]))
    for what, words in (("strangers", "the node {}, which cluster.yml does not name,"), ("open_slots", "slot {}")):
        was, found = then.get(what, {}), now.get(what, {})
        for name in sorted(was.keys() | found.keys()):
            if was.get(name) != found.get(name):
                change = "is there now" if name not in was else "was there then" if name not in found else "has changed"
                yield f"{words.format(name[:8])} {change.replace('there', 'open') if what == 'open_slots' else change}"
    wanted, wants = then.get("wanted", {}), now.get("wanted", {})
    yield from (
        f"other {name} are wanted" for name in sorted(wanted.keys() | wants.keys()) if _differs(wanted, wants, name)
    )


def _of_node(then: Mapping[str, Any], now: Mapping[str, Any]) -> Iterator[str]:
    if _differs(then, now, "id"):
        yield f"is another node: {str(then.get('id'))[:8]} then, {str(now['id'])[:8]} now"
    if _differs(then, now, "runs"):
        yield f"ran {then.get('runs')} and runs {now['runs']}"
    if _differs(then, now, "role"):
        yield f"was a {then.get('role')} and is a {now['role']}"
    elif _differs(then, now, "primary"):
        yield f"replicates {str(now['primary'])[:8]} and replicated {str(then.get('primary'))[:8]}"
    if _differs(then, now, "follows"):
        yield f"followed {then.get('follows') or 'no primary'} and follows {now['follows'] or 'no primary'}"
    if _differs(then, now, "slots"):
        yield f"owned {_cut(then.get('slots'))} and owns {_cut(now['slots'])}"
    if _differs(then, now, "holds_keys"):
        yield "holds keys now and held none" if now["holds_keys"] else "held keys and holds none now"
    if _differs(then, now, "knows") or _differs(then, now, "misplaced"):
        yield "knows other nodes, or at other addresses"
    if _differs(then, now, "stray"):
        yield "holds keys of other slots without an owner"
    was, runs = then.get("settings", {}), now["settings"]
    names = [name for name in sorted(was.keys() | runs.keys()) if _differs(was, runs, name)]
    if names:
        yield f"runs with other settings: {', '.join(names)}"


def _differs(then: Mapping[str, Any], now: Mapping[str, Any], name: str) -> bool:
    return bool(then.get(name) != now.get(name))


def _cut(slots: object) -> str:
    text = str(slots) or "no slots"
    return text if len(text) <= CUT else f"{text[:CUT]}..."
