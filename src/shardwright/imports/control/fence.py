"""The fence: a source that wants a million replicas refuses each write with NOREPLICAS, and still serves reads.

CLIENT PAUSE would be no fence, as the writes that it holds back go through when it ends. The old value of the setting
is part of the new one. So any machine can lift the fence, without a file or the target.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence

from shardwright.errors import ApplyError, ObservationError
from shardwright.imports.control.source_access import SECONDS, SourceAccess, replies_of
from shardwright.imports.control.source_shards import Listed, SourceShard, info_of
from shardwright.model.seat import Seat
from shardwright.model.wire import Command, Reply
from shardwright.server.commands import REWRITE_CONFIGURATION, config_set
from shardwright.server.replies import number, parse_settings

REPLICAS, LAG = "min-replicas-to-write", "min-replicas-max-lag"
FENCED = 1_000_000
"""Added to `REPLICAS`. Twice, if `LAG` was 0, which turns that setting off and so had to change, too."""
_READ: Command = ("CONFIG", "GET", "min-replicas-*")
_BEFORE_7 = re.compile(r"[0-6]\.")
_Settings = Mapping[str, str]


class Fence:
    """Sets and lifts the fence of a source.

    Attributes:
        own: the servers that this object has fenced, or has tried to.
    """

    def __init__(self, access: SourceAccess) -> None:
        self._access = access
        self.own: list[Seat] = []

    def find(self, seats: Iterable[Seat]) -> tuple[list[Seat], dict[Seat, str]]:
        """Return those of the servers that are fenced, and for each one that does not tell, why not."""
        settings, faults = self._read(seats)
        return [seat for seat, each in settings.items() if number(each, REPLICAS) >= FENCED], faults

    def require_possible(self, primaries: Iterable[Seat]) -> None:
        """Raise ``source-not-fenced`` unless these servers show their settings."""
        _require_none(self._read(primaries)[1])

    def leaking(self, primaries: Iterable[Seat]) -> list[Seat]:
        """Return those that have run scripts, and are older than Redis 7.0. Their scripts write despite the fence."""
        answers, _ = self._ask(dict.fromkeys(primaries, (("INFO", "server"), ("INFO", "commandstats"))))
        infos = {seat: info_of(server) | info_of(commands) for seat, (server, commands) in answers.items()}
        old = [seat for seat, info in infos.items() if _BEFORE_7.match(info.get("redis_version", ""))]
        return [seat for seat in old if infos[seat].keys() & {"cmdstat_eval", "cmdstat_evalsha"}]

    def replicas_of(self, shards: Sequence[SourceShard | Listed]) -> tuple[list[Seat], dict[Seat, str]]:
        """Return the replicas that prove to be ones, and for each other why not.

        An address that a replica announces may lead to another server from this machine.
        """
        seats = [seat for shard in shards for seat in (shard.primary, *shard.replicas)]
        answers, faults = self._ask(dict.fromkeys(seats, (("INFO", "replication"),)))
        histories = {seat: info_of(replies[0]).get("master_replid") for seat, replies in answers.items()}
        replicas = []
        for shard in shards:
            faults.pop(shard.primary, None)
            for seat in filter(histories.__contains__, shard.replicas):
                if histories[seat] == histories.get(shard.primary, histories[seat]):
                    replicas.append(seat)
                else:
                    faults[seat] = f"{seat} does not replicate {shard.primary}"
        return replicas, faults

    def set(self, seats: Iterable[Seat]) -> dict[Seat, str]:
        """Fence these servers, all at once. Return why not, for each one that may not be fenced."""
        settings, faults = self._read(seats)
        requests = {seat: _setting(each) for seat, each in settings.items() if number(each, REPLICAS) < FENCED}
        self.own += requests
        return faults | self._ask(requests)[1]

    def require_set(self, primaries: Iterable[Seat]) -> None:
        """Like `set`, but raise ``source-not-fenced``."""
        _require_none(self.set(primaries))

    def require_held(self, primaries: Sequence[Seat]) -> None:
        """Raise ``source-not-fenced`` if somebody has lifted the fence."""
        fenced, faults = self.find(primaries)
        _require_none({seat: f"the fence of {seat} is gone" for seat in primaries if seat not in fenced} | faults)

    def lift(self, seats: Iterable[Seat]) -> tuple[list[Seat], dict[Seat, str]]:
        """Lift the fence. Return the servers that had it, and why not for each one that may still have it.

        A failover by Sentinels makes servers store their settings, with the fence. So a server that has rewritten its
        configuration file before does that again.
        """
        settings, faults = self._read(seats)
        requests = {seat: _lifting(each) for seat, each in settings.items() if number(each, REPLICAS) >= FENCED}
        lifted, refusals = self._ask(requests)
        statistics, _ = self._ask(dict.fromkeys(lifted, (("INFO", "commandstats"),)))
        stored = [seat for seat, (reply,) in statistics.items() if "cmdstat_config|rewrite" in info_of(reply)]
        self._ask(dict.fromkeys(stored, (REWRITE_CONFIGURATION,)))
        return [*lifted], faults | refusals

    def _read(self, seats: Iterable[Seat]) -> tuple[dict[Seat, _Settings], dict[Seat, str]]:
        answers, faults = self._ask(dict.fromkeys(seats, (_READ,)))
        settings: dict[Seat, _Settings] = {seat: parse_settings(replies[0]) for seat, replies in answers.items()}
        for seat in [seat for seat in settings if REPLICAS not in settings[seat]]:
            faults[seat] = f"the source {seat} has no setting {REPLICAS}"
            del settings[seat]
        return settings, faults

    def _ask(self, requests: Mapping[Seat, Sequence[Command]]) -> tuple[dict[Seat, Sequence[Reply]], dict[Seat, str]]:
        answers, faults = {}, {}
        for seat, answer in self._access.transport.ask(requests, timeout=SECONDS).items():
            try:
                answers[seat] = replies_of(seat, answer)
            except ObservationError as error:
                faults[seat] = error.message
        return answers, faults


def _setting(settings: _Settings) -> list[Command]:
    old = number(settings, REPLICAS)
    if number(settings, LAG):
        return [config_set(REPLICAS, str(FENCED + old))]
    return [config_set(REPLICAS, str(2 * FENCED + old)), config_set(LAG, "10")]


def _lifting(settings: _Settings) -> list[Command]:
    times, old = divmod(number(settings, REPLICAS), FENCED)
    return [*([config_set(LAG, "0")] if times > 1 else []), config_set(REPLICAS, str(old))]


def _require_none(faults: Mapping[Seat, str]) -> None:
    if faults:
        hint = (
            "give the user the rights +config|get +config|set. Or stop all clients that write, and copy by SCAN:  "
            "--writers-stopped"
        )
        raise ApplyError("source-not-fenced", f"the source can't be fenced: {'; '.join(faults.values())}", hint=hint)
