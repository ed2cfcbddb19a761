"""Plans the steps that change settings live, and which server gets them first. Pure.

A value that no server has yet is first tried on one replica. The others get it only if that server accepts it and stays
healthy.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence

from shardwright.engines.reserved_directives import PERSISTENCE
from shardwright.members.replication.observed_server import ObservedServer
from shardwright.members.replication.resync_loop import BUFFERS, may_be_cut_off
from shardwright.members.settings.wanted import Wanted
from shardwright.model.plan import Aim, Configure, Phase, Until
from shardwright.model.seat import Seat
from shardwright.model.servers import settings_on
from shardwright.model.spec_change import AT_ONCE
from shardwright.server.setting_changes import setting_change
from shardwright.server.settings_diff import differing_settings, is_live

BYTES_A_SECOND = 10 * 2**20
"""Bytes per second that the slowest disk writes."""


def setting_steps(seat: Seat, view: ObservedServer, wanted: Mapping[str, str]) -> Iterator[Configure]:
    """The steps that change a server's settings live, if they differ and the server allows it."""
    for name, value in differing_settings(wanted, view.settings, view.product, view.version).items():
        if name in view.settings and is_live(name, view.product, view.version):
            leaves_aof = (name, value) == ("appendonly", "no") and bool(wanted.get("save", view.settings.get("save")))
            change = setting_change(name, view.settings[name], value, view, AT_ONCE)
            yield Configure(seat, name, value, after_snapshot=leaves_aof, change=change)


def persistence_steps(seat: Seat, view: ObservedServer, wanted: Mapping[str, str]) -> list[Configure]:
    """Those of `setting_steps` that a server gets even if it is no member.

    Its configuration and its data files must fit what it runs with. Otherwise, a restart would load the wrong file.
    """
    return [step for step in setting_steps(seat, view, wanted) if step.setting in PERSISTENCE]


def buffer_steps(
    wanted: Wanted, seat: Seat, primary: ObservedServer, replicas: Sequence[ObservedServer]
) -> list[Configure]:
    """The changed buffers of a primary in a resync loop. They go first, and untried: until then, no replica links."""
    if seat in wanted.left_out or not may_be_cut_off(primary, replicas):
        return []
    buffers = {name: value for name, value in settings_on(wanted, seat.host).items() if name in BUFFERS}
    return [*setting_steps(seat, primary, buffers)]


def untried_settings(differs: Iterable[Configure], servers: Mapping[Seat, ObservedServer]) -> set[tuple[str, str]]:
    """The settings and values that no healthy server has yet. Empty while the servers have no keys."""
    if not any(view.keys for view in servers.values()):
        return set()
    lacking: dict[tuple[str, str], set[Seat]] = {}
    for step in differs:
        lacking.setdefault(step.pair, set()).add(step.node)
    return {
        (name, value)
        for (name, value), nodes in lacking.items()
        if all(seat in nodes or not view.primary_link_up for seat, view in servers.items() if name in view.settings)
    }


def setting_phases(
    steps: Sequence[Configure],
    untried: Collection[tuple[str, str]],
    primaries: Collection[Seat],
    memory: Mapping[Seat, int],
    first: Sequence[Configure] = (),
) -> tuple[Phase, ...]:
    """The phases for `steps`: untried settings on one server after the other, then all others at once.

    Args:
        steps: the steps that change a setting live.
        untried: settings and values that no server has yet.
        primaries: they only try a setting if no replica can.
        memory: bytes that each server uses.
        first: further steps, which go first in the last phase.
    """
    trials = tuple(_trials(steps, untried, primaries))
    tried = {step for trial in trials for step in trial}
    rest = (*first, *(step for step in steps if step not in tried))
    phases = [
        Phase("try settings", trial, Until.TESTED, _limit(trial, memory), aim=Aim.TRY_SETTINGS) for trial in trials
    ]
    if rest:
        phases.append(Phase("settle", rest, Until.CONFIGURED, _limit(rest, memory), aim=Aim.SET_SETTINGS))
    return tuple(phases)


def _trials(
    steps: Sequence[Configure], untried: Collection[tuple[str, str]], primaries: Collection[Seat]
) -> Iterator[tuple[Configure, ...]]:
    """The steps of one server after the other, replicas first, until every untried setting has been tried."""
    left = set(untried)
    for node in sorted({step.node: None for step in steps}, key=lambda node: node in primaries):
        if trial := tuple(step for step in steps if step.node == node and step.pair in left):
            left -= {step.pair for step in trial}
            yield trial


def _limit(steps: Iterable[Configure], memory: Mapping[Seat, int]) -> float:
    """Time limit in seconds. It is longer if the servers have to rewrite their data for the append-only file."""
    writing = [memory[step.node] for step in steps if step.setting == "appendonly"]
    return 600.0 + len(writing) * max(writing) / BYTES_A_SECOND if writing else 30.0
