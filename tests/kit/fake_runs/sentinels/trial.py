"""`SentinelTrial`: what the judge has to know about Sentinels and single servers."""

from __future__ import annotations

import pickle
from collections.abc import Iterator
from dataclasses import replace
from functools import cache

from tests.kit.fake_cluster.settings import lines_of, settings_in
from tests.kit.fake_runs.edits import VERBS, Edit, Fields
from tests.kit.fake_runs.effects import Effects, identity_of
from tests.kit.fake_runs.judge import CONSENTS, DEPLOY, Crash, Trial
from tests.kit.fake_runs.sentinels.clients import SentinelClients
from tests.kit.fake_runs.sentinels.edits import SENTINEL_EDITS, environment_of
from tests.kit.fake_runs.sentinels.hosts import SentinelHosts
from tests.kit.fake_runs.sentinels.site import SentinelSession
from tests.kit.fake_sentinels.sentinel import Sentinel
from tests.kit.fake_sentinels.server import Server

from shardwright.app.request import Request
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.run import Command


class SentinelTrial(Trial):
    """One case with Sentinels or a single server.

    Attributes:
        has_lone_sentinel: whether only one Sentinel watched at the crash.
        has_only_paused_replica: whether the victim's only replica was paused then.
    """

    has_lone_sentinel = has_only_paused_replica = False
    edits = SENTINEL_EDITS
    link_limit = 60.0

    def set_up(self) -> None:
        self.hosts, self.clients = pickle.loads(_deployed(type(self), self.case.edit))

    def session(self, fields: Fields, request: Request, effects: Effects) -> SentinelSession:
        consents = {*CONSENTS, *request.allow}
        if _is_single(self.edit):
            consents.add(HazardKind.RESTARTS_WITHOUT_REPLICA)
        return SentinelSession(self.hosts, environment_of(fields), replace(request, allow=frozenset(consents)), effects)

    def _running(self) -> list[Server]:
        return [server for server in self.hosts.servers if server.running]

    def _primaries(self) -> list[Server]:
        """Those that take writes, now or after their pause. A released server never does."""
        primaries = [server for server in self._running() if not server.replication.primary]
        return [one for one in primaries if len(one.replication.online) >= int(one.settings["min-replicas-to-write"])]

    def rivals(self) -> list[str]:
        return [str(server.seat) for server in self._primaries()[1:]]

    def victim(self) -> Server:
        servers = self._primaries() or self._running() or self.hosts.servers
        victim = servers[0]
        if self.case.crash is Crash.REBOOT:  # the host of a replica has a Sentinel, too
            servers = [victim, *(server for server in self._running() if server is not victim)]
            victim = servers[self.case.victim % len(servers)]
        # The crash alone loses what has changed since the last snapshot.
        if _is_single(self.edit) and not victim.has_aof and "persistence" in self.edit.change:
            self.clients.values = {"once": self.clients.values["once"]}
        self.has_lone_sentinel = sum(sentinel.watch is not None for sentinel in self.hosts.sentinels) == 1
        self.has_only_paused_replica = [server.is_paused for server in self._running() if server is not victim] == [
            True
        ]
        return victim

    def is_replaceable(self, victim: Server) -> bool:
        return not _is_single(self.edit)

    def unlinked(self) -> list[str]:
        """Only a deploy attaches new servers, and those of a leaving host need no link."""
        before, after = (environment_of(fields).servers.nodes for fields in (self.edit.before, self.edit.after))
        members = [server for server in self.hosts.servers if server.seat in before and server.seat in after]
        primaries = self._primaries()
        linked = [*primaries, *(replica.server for primary in primaries for replica in primary.replication.online)]
        return [str(server.seat) for server in members if server not in linked]

    def leftovers(self, fields: Fields) -> Iterator[str]:
        session = self.session(fields, DEPLOY, Effects())
        topology = session.mode.topology
        yield from (f"a note on {host}" for host in self.hosts.notes)
        for seat in topology.all_sentinels:
            if seat.leaving and self.hosts.processes[seat].running:
                yield f"{seat} has left, and runs"
        for seat in (*topology.nodes, *topology.sentinels):
            process, text = self.hosts.processes[seat], session.site.wanted[seat]
            differences = [*self.differences(process, session)]
            if isinstance(process, Server):
                differences += _of_server(process, text, len(topology.nodes))
            else:
                differences += _of_sentinel(process, text, topology)
            yield from (f"{difference} on {seat}" for difference in differences)


def _is_single(edit: Edit) -> bool:
    return edit.before["mode"] == "standalone"


def _of_server(server: Server, text: str, servers: int) -> Iterator[str]:
    replication = server.replication
    if server.is_paused:
        yield "a pause"
    if server.saved_primary != replication.primary:
        yield "an unsaved role"
    if not replication.primary and len(replication.online) != servers - 1:
        yield f"{len(replication.online)} replicas"
    for name, value in settings_in(text, server.product, server.version).items():
        usual = (value, server.at[0]) if name == "replica-announce-ip" else (value,)
        if name != "requirepass" and server.settings[name] not in usual:
            yield f"{name} {server.settings[name]}"


def _of_sentinel(sentinel: Sentinel, text: str, topology) -> Iterator[str]:
    watch, wanted = sentinel.watch, dict(topology.options)
    for part in ("user", "pass"):
        wanted[f"auth-{part}"] = wanted[f"sentinel-{part}"] = lines_of(text).get(f"sentinel sentinel-{part}", "")
    found = watch.options | sentinel.settings
    yield from (f"{name} {found.get(name)}" for name, value in wanted.items() if found.get(name, "") != value)
    if len(watch.members) != len(topology.nodes) + len(topology.sentinels) - 1:
        yield f"{len(watch.members)} known members"


@cache
def _deployed(kind: type[SentinelTrial], name: str) -> bytes:
    """The hosts and clients before the run of this edit, pickled."""
    edit = kind.edits[name]
    hosts = SentinelHosts(environment_of(edit.before), environment_of(edit.after))
    clients = SentinelClients(hosts, edit.passwords, hosts.servers[0].at if _is_single(edit) else None)
    if not edit.bare:
        session = SentinelSession(hosts, environment_of(edit.before), DEPLOY, Effects())
        VERBS[Command.DEPLOY](session)
        assert session.proof.report.healthy, session.proof.report.findings
        clients.identity = identity_of(session.environment)
        clients.work()
        assert clients.errors == {}
        hosts.clock.sleep(60)
        for server in hosts.servers:
            if server.running and not server.has_aof:
                server.save()
        edit.incident(hosts)
        clients.identity = identity_of(environment_of(edit.after))
    return pickle.dumps((hosts, clients))
