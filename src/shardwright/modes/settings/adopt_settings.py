"""Reads persistence and all non-default settings of a running cluster for a new `cluster.yml`.

Part of `app.adopt.adopted_spec`. If a setting differs between nodes, the most common value is written, but only for settings
that every plan compares anyway. Others are left out, so that a value of some nodes does not spread to all.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass

from shardwright.model.report import Finding, Severity
from shardwright.model.seat import Seat
from shardwright.server.running_settings import FORMED, ServerFacts, undeclared
from shardwright.spec.model import Persistence

_KEPT = ("appendonly", "appendfsync", "save")


@dataclass(frozen=True, slots=True)
class AdoptedSettings:
    """The values for `settings` and `persistence`, and findings about them."""

    settings: tuple[tuple[str, str], ...]
    persistence: Persistence
    findings: tuple[Finding, ...]


def adopted_settings(views: Mapping[Seat, ServerFacts], own: Collection[str]) -> AdoptedSettings:
    """Read the settings of one server or more. `own` names those for which the mode has its own defaults."""
    changed = {directive.name for view in views.values() for directive, _ in undeclared(view)}
    if all(view.settings.get("cluster-enabled") == "no" for view in views.values()):
        changed = {name for name in changed if not name.startswith("cluster-")}  # they have no effect there
    written: dict[str, str] = {}
    findings: list[Finding] = []
    for name in sorted({*changed, *_KEPT, *own}):
        values = _values(name, views)
        value = max(values, key=lambda v: (len(values[v]), v))
        uniform = len(values) == 1
        if uniform or name in FORMED or name in _KEPT or name in own:
            written[name] = value
        if not uniform:
            findings.append(_differing(name, values, written.get(name)))
    kept = Persistence(
        aof=written.pop("appendonly") == "yes",
        fsync=written.pop("appendfsync"),
        save=tuple(_points(written.pop("save"))),
    )
    findings += _users(views)
    return AdoptedSettings(tuple(sorted(written.items())), kept, tuple(findings))


def _values(name: str, views: Mapping[Seat, ServerFacts]) -> dict[str, list[str]]:
    """The nodes that have each value."""
    found: dict[str, list[str]] = {}
    for seat, view in views.items():
        found.setdefault(view.settings.get(name, ""), []).append(str(seat))
    return found


def _differing(name: str, values: dict[str, list[str]], written: str | None) -> Finding:
    each = "; ".join(f"{value or 'empty'} on {', '.join(where[:6])}" for value, where in values.items())
    if written is None:
        done = "cluster.yml does not have it, and nothing changes it until you write it under settings"
    else:
        done = f"{written or 'empty'} is in cluster.yml, because most have it; the first apply sets it on the others"
    return Finding(
        "adopt-setting-differs", Severity.WARNING, name, f"{name} is {each}: {done}", "decide which value you want"
    )


def _points(save: str) -> Iterator[tuple[int, int]]:
    words = [int(word) for word in save.split() if word.isdigit()]
    yield from zip(words[::2], words[1::2], strict=False)


def _users(views: Mapping[Seat, ServerFacts]) -> Iterator[Finding]:
    files = Counter(view.settings.get("aclfile", "") for view in views.values())
    if any(files):
        yield Finding(
            "adopt-users",
            Severity.WARNING,
            "aclfile",
            f"the servers have users of their own ({', '.join(sorted(filter(None, files)))}), which are not in "
            "cluster.yml",
            "they stay as they are on the running servers; keep the file for new hosts",
        )
