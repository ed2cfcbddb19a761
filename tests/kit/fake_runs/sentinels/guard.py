"""`Guard`: the part of the guard that decides with which role, data file and hold a server with intact files starts."""

from __future__ import annotations

from functools import partial

from tests.kit.fake_cluster import tls
from tests.kit.fake_cluster.replication import ENDLESS
from tests.kit.fake_cluster.settings import lines_of
from tests.kit.fake_runs.hosts import with_newer_file
from tests.kit.fake_sentinels.member import NEVER
from tests.kit.fake_sentinels.process import Address
from tests.kit.fake_sentinels.sentinel import Sentinel
from tests.kit.fake_sentinels.server import Server

DOWN_AFTER = "down-after-milliseconds"
NOBODY = ("127.0.0.1", 0)
DELAY, PRIORITY = "repl-diskless-sync-delay", "replica-priority"
EMPTY = {DELAY: ENDLESS, "repl-diskless-sync-max-replicas": "0", PRIORITY: "0", "replica-serve-stale-data": "no"}
HIDDEN = {**EMPTY, "replica-announced": "no"}
UNSYNCED = {DELAY: "700000000", PRIORITY: "0"}
RELEASE = ("replica-announce-ip", PRIORITY, "min-replicas-to-write", "min-replicas-max-lag")


class Guard:
    """One start of a server from the file `text`. It asks other processes with the login in that file."""

    def __init__(self, server: Server, text: str, sentinels: list[Sentinel], *, has_crashed: bool) -> None:
        self._server, self._text, self._sentinels, self._has_crashed = server, text, sentinels, has_crashed

    def try_start(self, program: tuple[str, str]) -> bool:
        """Returns False if the server has to wait."""
        server = self._server
        release = self._release_settings()
        if self._sentinels and not server.saved_primary and not release and not self._settle_role():
            return False
        server.start(with_newer_file(self._text, server), *program)
        server.settings |= release
        server.saved_settings = release
        if server.saved_primary:
            another_serves = any(one.replication.up for one in self._peers() if one.running)
            self._hold = UNSYNCED if server.keys else HIDDEN if another_serves else EMPTY
            self._usual = {name: server.settings[name] for name in self._hold}
            server.settings |= self._hold
            self._release()
        return True

    def _release_settings(self) -> dict[str, str]:
        """The guard's `release_lines`."""
        server = self._server
        saved = server.saved_settings or {}
        if server.saved_primary or saved.get("replica-announce-ip") != ".leaving":
            return {}
        files = [text for (host, _), text in server.network.files.items() if host == server.seat.host]
        is_leaving = any("\nleaving=yes " in text for text in files)
        return {name: saved[name] for name in RELEASE} if is_leaving else {}

    def _peers(self) -> list[Server]:
        processes = self._server.network.processes.values()
        return [one for one in processes if isinstance(one, Server) and one is not self._server]

    def _settle_role(self) -> bool:
        server = self._server
        if server.aof is None and server.snapshot is None and not self._has_crashed:
            server.saved_primary = NOBODY
            return True
        votes = [self._ask(one.at, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", "cache") for one in self._sentinels]
        named = [(vote[0], int(vote[1])) for vote in votes if isinstance(vote, list)]
        others = [at for at in named if at != server.at]
        is_disowned = 2 * (len(others) + votes.count(None)) > len(votes)
        if is_disowned and others:
            server.saved_primary = others[-1]
            return True
        if not self._has_crashed:
            return True
        peers = self._peers()
        heard = [one.replication for one in peers if one.running and isinstance(self._ask(one.at, "INFO"), str)]
        if not any(one.has_copied and one.primary in (server.at, None) for one in heard):
            return not others
        # A replica that has kept running may have newer writes, so it must take over.
        if is_disowned:
            server.saved_primary = NOBODY
            return True
        if 2 * len(named) > len(votes) and not others:
            self._force_failover(
                [one for one, vote in zip(self._sentinels, votes, strict=True) if isinstance(vote, list)]
            )
        return False

    def _force_failover(self, sentinels: list[Sentinel]) -> None:
        for watch in (sentinel.watch for sentinel in sentinels):
            if watch.failover or not watch.primary.is_down or watch.clock.now() - watch.primary.down_since < 5:
                return
        self._refresh_sentinels()
        # With the usual `down_after`, it would pass over replicas whose link broke long ago.
        watch = sentinels[-1].watch
        watch.clock.after(1.0, partial(watch.configure, {DOWN_AFTER: watch.options[DOWN_AFTER]}))
        watch.configure({DOWN_AFTER: "600000"})
        watch.start_failover(forced=True)

    def _ask(self, at: Address, *words: str) -> object:
        lines, network = lines_of(self._text), self._server.network
        identity = tls.loaded(network.files, self._server.seat.host, lines)
        with network.connect(at, identity, lines.get("masteruser", ""), lines.get("masterauth", "")) as connection:
            return connection.call(*words)

    def _release(self) -> None:
        server = self._server
        is_promoted = self._hold == UNSYNCED and not server.replication.primary
        if not (server.replication.has_copied or is_promoted or server.settings[DELAY] != self._hold[DELAY]):
            server.later(0.5, self._release)
            return
        for name, value in self._hold.items():
            if server.settings[name] == value:
                server.settings[name] = self._usual[name]
        self._refresh_sentinels()

    def _refresh_sentinels(self) -> None:
        for sentinel in self._sentinels:
            for member in sentinel.watch.servers if sentinel.watch else ():
                member.informed = NEVER
