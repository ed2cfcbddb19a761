"""Spares replicas the delay before a full sync, if no other replica would come to share that sync.

Only the usual delay is skipped. One that a user has chosen stays, and so does the endless one of a held server. A server
may have restarted as a held one since the last look, so each change follows a new reading of its settings.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator, Mapping
from contextlib import contextmanager

from shardwright.members.replication.control.read_info import read_info
from shardwright.model.plan import Phase, Restart
from shardwright.model.seat import Seat
from shardwright.model.wire import Silence
from shardwright.modes.cluster.state import ClusterState
from shardwright.ports import TIMEOUT, Transport
from shardwright.server.replies import number, parse_settings
from shardwright.server.temporary_settings import COPY_ON_REQUEST, NO_COPY_DELAY

_ROWS = (COPY_ON_REQUEST, NO_COPY_DELAY)
"""The first alone would leave the sync to a timer that runs once a second. It marks the second as temporary."""
_USUAL = {row.name: row.default for row in _ROWS}


def delaying_primaries(phase: Phase, before: ClusterState) -> list[Seat]:
    """The primaries that would keep a replica waiting that `phase` restarts. Its readers get old values meanwhile.

    The replica needs no link: a failover may end before the former primary has one. For stranded ones, see `expect`.
    """
    restarted = {step.node for step in phase.steps if isinstance(step, Restart)} - before.stranded.keys()
    primaries = {primary for seat, primary in before.followed.items() if seat in restarted}
    return sorted(seat for seat in primaries if _is_usual(before.nodes[seat].view.settings))


@contextmanager
def syncing_at_once(primaries: Collection[Seat], transport: Transport) -> Iterator[None]:
    """Meanwhile, these servers begin a full sync as soon as one replica asks. One that refuses only takes longer."""
    try:
        _skip_delay(primaries, transport)
        yield
    finally:
        restore_delay(primaries, transport)


def restore_delay(primaries: Collection[Seat], transport: Transport) -> None:
    """Undo the temporary settings that these servers still have."""
    requests = {}
    for seat, settings in _read_settings(primaries, transport).items():
        if COPY_ON_REQUEST.pair in settings.items():
            requests[seat] = [row.command(row.default) for row in reversed(_ROWS) if row.pair in settings.items()]
    if requests:
        transport.ask(requests, timeout=TIMEOUT)


class AwaitedSyncs:
    """The full syncs that a wait may depend on, after servers have started by other means than a phase."""

    def __init__(self, transport: Transport) -> None:
        self._transport = transport
        self._replicas: dict[Seat, int] = {}
        self._hastened: list[Seat] = []

    def expect(self, state: ClusterState) -> None:
        """Watch the primaries that have a replica without a link in `state`.

        A stranded replica asks again and again. Only the delay spaces the forks of its primary.
        """
        followed, left_alone = state.followed, {*self._hastened, *state.stranded.values()}
        replicas = Counter(followed.values())
        self._replicas = {}
        for seat, primary in followed.items():
            if state.nodes[seat].view.primary_link_up or primary in left_alone:
                continue
            if _is_usual(state.nodes[primary].view.settings):
                self._replicas[primary] = replicas[primary]

    def hasten(self) -> None:
        """Skip the delay of each watched primary whose replicas have all asked, if one of them needs a full sync."""
        if not self._replicas:
            return
        infos = read_info(self._transport, self._replicas, "replication")
        asked = [seat for seat, info in infos.items() if number(info, "connected_slaves") >= self._replicas[seat]]
        self._replicas = {seat: count for seat, count in self._replicas.items() if seat not in asked}
        due = [seat for seat in asked if any(",state=wait_bgsave," in value for value in infos[seat].values())]
        self._hastened += due
        _skip_delay(due, self._transport)

    def restore(self) -> bool:
        """Undo that. Returns whether a look may have seen temporary settings."""
        hastened, self._hastened = self._hastened, []
        restore_delay(hastened, self._transport)
        return bool(hastened)


def _skip_delay(primaries: Collection[Seat], transport: Transport) -> None:
    usual = [seat for seat, settings in _read_settings(primaries, transport).items() if _is_usual(settings)]
    if usual:
        transport.ask(dict.fromkeys(usual, tuple(row.command() for row in _ROWS)), timeout=TIMEOUT)


def _is_usual(settings: Mapping[str, str]) -> bool:
    return _USUAL.items() <= settings.items()


def _read_settings(seats: Collection[Seat], transport: Transport) -> dict[Seat, dict[str, str]]:
    if not seats:
        return {}
    answers = transport.ask(dict.fromkeys(seats, (("CONFIG", "GET", *_USUAL),)), timeout=TIMEOUT)
    return {seat: parse_settings(answer[0]) for seat, answer in answers.items() if not isinstance(answer, Silence)}
