"""Reads persistence and all non-default settings of a running cluster for a new `cluster.yml`.

Part of `app.adopt.adopted_spec`. If a setting differs between nodes, the most common value is written, but only for settings
that every plan compares anyway. Others are losses, so that a value of some nodes does not spread to all.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass

from shardwright.engines.reserved_directives import PERSISTENCE
from shardwright.errors import PlanError
from shardwright.members.replication.observed_server import ObservedServer
from shardwright.model.loss import Loss
from shardwright.model.report import Finding, Severity
from shardwright.model.seat import Seat
from shardwright.model.wording import listed
from shardwright.server.running_settings import FORMED, ServerFacts, undeclared
from shardwright.spec.model import Persistence


@dataclass(frozen=True, slots=True)
class AdoptedSettings:
    """The values for `settings` and `persistence`, and findings about them."""

    settings: tuple[tuple[str, str], ...]
    persistence: Persistence
    findings: tuple[Finding, ...]
    losses: tuple[Loss, ...]


def adopted_settings(views: Mapping[Seat, ServerFacts], own: Collection[str]) -> AdoptedSettings:
    """Read the settings of one server or more. `own` names those for which the mode has its own defaults."""
    changed = {directive.name for view in views.values() for directive, _ in undeclared(view)}
    if all(view.settings.get("cluster-enabled") == "no" for view in views.values()):
        changed = {name for name in changed if not name.startswith("cluster-")}  # they have no effect there
    written: dict[str, str] = {}
    findings: list[Finding] = []
    losses: list[Loss] = []
    for name in sorted({*changed, *PERSISTENCE, *own}):
        values = _values(name, views)
        value = max(values, key=lambda v: (len(values[v]), v))
        uniform = len(values) == 1
        if uniform or name in FORMED or name in PERSISTENCE or name in own:
            written[name] = value
        if uniform:
            continue
        each = "; ".join(f"{one or 'empty'} on {listed(where)}" for one, where in values.items())
        if name in written:
            findings.append(_differing(name, each, value))
        elif name.startswith("syslog-"):  # such as redis_6379 and redis_6380; no client depends on it
            message, hint = f"{name} is {each}: cluster.yml has none of them", "write one value under settings"
            findings.append(Finding("adopt-left-out", Severity.WARNING, name, message, hint))
        else:
            remedy = "give all servers one value; or drop it here, and then write one under settings"
            losses.append(Loss(name, f"several values of {name}: {each}", remedy))
    kept = Persistence(
        aof=written.pop("appendonly") == "yes",
        fsync=written.pop("appendfsync"),
        save=tuple(_points(written.pop("save"))),
    )
    return AdoptedSettings(tuple(sorted(written.items())), kept, tuple(findings), tuple(losses))


def _values(name: str, views: Mapping[Seat, ServerFacts]) -> dict[str, list[str]]:
    """The nodes that have each value."""
    found: dict[str, list[str]] = {}
    for seat, view in views.items():
        found.setdefault(view.settings.get(name, ""), []).append(str(seat))
    return found


def _differing(name: str, each: str, written: str) -> Finding:
    done = f"{written or 'empty'} is in cluster.yml, because most have it; the first apply sets it on the others"
    return Finding(
        "adopt-setting-differs", Severity.WARNING, name, f"{name} is {each}: {done}", "decide which value you want"
    )


def _points(save: str) -> Iterator[tuple[int, int]]:
    words = [int(word) for word in save.split() if word.isdigit()]
    yield from zip(words[::2], words[1::2], strict=False)


def port_refusals(views: Mapping[Seat, ObservedServer], *, encrypted: bool) -> Iterator[PlanError]:
    """Refuse servers that were not reached at the port that they use among themselves. `encrypted`: with TLS."""
    links = ("tls-cluster", "tls-replication")
    if not encrypted and (tls := [s for s, view in views.items() if "yes" in map(view.settings.get, links)]):
        yield PlanError(
            "adopt-tls",
            f"{len(tls)} nodes use TLS ({listed(tls)}), but were reached without it",
            hint="name a TLS port, and give the CA: --cacert FILE  (not possible for pods)",
        )
        return
    ports = {seat: view.settings.get("tls-port" if encrypted else "port") for seat, view in views.items()}
    if mapped := [f"{seat} listens on {port}" for seat, port in ports.items() if port != str(views[seat].port)]:
        yield PlanError(
            "adopt-port-mapped",
            f"{len(mapped)} nodes are known by another port than they listen on: {listed(mapped)}",
            hint="cluster.yml has one port for both; in place of a tunnel, adopt through ssh: shardwright explain adopt",
        )
