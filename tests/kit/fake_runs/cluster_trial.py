"""`ClusterTrial`: what the judge has to know about clusters."""

from __future__ import annotations

import pickle
from collections.abc import Iterator
from dataclasses import replace

from redis.crc import key_slot
from tests.kit.fake_cluster.server import FakeServer
from tests.kit.fake_cluster.settings import settings_in
from tests.kit.fake_runs.clients import Clients
from tests.kit.fake_runs.edits import EDITS, SLOTS, Fields, environment_of
from tests.kit.fake_runs.effects import Effect, Effects, identity_of
from tests.kit.fake_runs.hosts import FakeHosts
from tests.kit.fake_runs.judge import CONSENTS, DEPLOY, Trial
from tests.kit.fake_runs.site import FakeSession

from shardwright.app.deploy.stages import Deploy
from shardwright.app.request import Request
from shardwright.model.run import Command

_DEPLOYED: dict[tuple, bytes] = {}
"""Pickled hosts and clients. So what an idle cluster schedules must be no lambda."""


class ClusterTrial(Trial):
    """One case with a cluster.

    Attributes:
        open_slots: the slots that the first run has left open.
        has_elections_off: whether it has left a server that can't be elected.
    """

    edits = EDITS

    def set_up(self) -> None:
        key = (type(self), repr(self.edit.before), self.edit.passwords, self.edit.bare)
        if key not in _DEPLOYED:
            self._deploy()
            _DEPLOYED[key] = pickle.dumps((self.hosts, self.clients))
        self.hosts, self.clients = pickle.loads(_DEPLOYED[key])
        self.cluster = self.hosts.cluster
        self.edit.incident(self.hosts)
        if self.edit.bare and self.edit.request.command is Command.APPLY:
            Deploy(self.session(self.edit.before, DEPLOY, Effects())).install()
        # Clients move to a second port only after the run that opens it.
        after = environment_of(self.edit.after)
        if not (after.spec.tls and after.spec.tls.plain):
            self.clients.identity = identity_of(after)
        self._copies = self._fewest_replicas()

    def _deploy(self) -> None:
        before = self.edit.before
        self.hosts = FakeHosts(environment_of(before), seed=0)
        self.clients = Clients(self.hosts.cluster, SLOTS, self.edit.passwords)
        if self.edit.bare:
            return
        # Shards are added later, so that the same slots move in both directions.
        assert self._run({**before, "shards": 3}, DEPLOY, Effects()) == ""
        if "shards" in before:
            assert self._run(before, DEPLOY, Effects()) == ""
        self.clients.identity = identity_of(environment_of(before))
        self.clients.work()
        assert self.clients.errors == {}
        self.hosts.clock.sleep(0.1)

    def session(self, fields: Fields, request: Request, effects: Effects) -> FakeSession:
        request = replace(request, allow=frozenset({*CONSENTS, *request.allow}))
        return FakeSession(self.hosts, environment_of(fields), request, effects)

    def run_first(self) -> str:
        failure = super().run_first()
        self.open_slots = {slot for server in self.cluster.servers for slot in (*server.migrating, *server.importing)}
        self.has_elections_off = any(s.settings["cluster-replica-no-failover"] == "yes" for s in self.cluster.servers)
        # A manual failover takes milliseconds. No real command starts so soon that its proof would meet it.
        if self.effects.fatal and self.effects.fatal.name == "CLUSTER FAILOVER":
            self.clock.sleep(0.1)
        return failure

    def is_replaceable(self, victim: FakeServer) -> bool:
        """If a shard had no replica before the run, the crash alone would have kept it down."""
        return self._copies > 0 or bool(victim.copying.feeds)

    def note_missing_writes(self, moment: str) -> None:
        moved = {key for key in self.clients.misread if self._has_crashed and key_slot(key) in self.open_slots}
        self._note("writes are missing in open slots", sorted(moved))
        self.clients.misread -= moved
        super().note_missing_writes(moment)

    def rivals(self) -> list[str]:
        claimed, rivals = 0, []
        for server in self.cluster.servers:
            if server.running and server.ok:
                if claimed & server.owned:
                    rivals.append(str(server.seat))
                claimed |= server.owned
        return rivals

    def unlinked(self) -> list[str]:
        """The replicas and replaced primaries that get no writes. No engine can copy a newer one."""
        owners = {(server.id, server.version) for server in self.cluster.servers if server.owned}
        replicas = [server for server in self.cluster.servers if (server.myself.primary_id, server.version) in owners]
        served = {server.owned for server in self.cluster.servers if server.running and server.ok} - {0}
        replicas += [one for one in self.cluster.servers if one.running and not one.ok and one.owned in served]
        return [str(server.seat) for server in replicas if not server.copying.up]

    def victim(self) -> FakeServer:
        effect = self.effects.fatal or Effect("", "")
        touched = self.cluster[effect.seat] if effect.seat else None
        shard = (touched.id, touched.myself.primary_id) if touched else ()
        primaries = [server for server in self.cluster.servers if server.owned or server.importing]
        primaries = [server for server in primaries if server.running] or [*self.cluster.servers]
        primaries.sort(key=lambda server: (server.id not in shard, server.seat.host != effect.host))
        return primaries[self.case.victim % len(primaries)]

    def leftovers(self, fields: Fields) -> Iterator[str]:
        """How the hosts differ from those of a first deploy of `fields`."""
        environment = environment_of(fields)
        session = self.session(fields, DEPLOY, Effects())
        members = [server for server in self.cluster.servers if server.peers]
        leaving = {host.name for host in environment.spec.hosts if host.leaving}
        spares = [one for one in members if not (one.owned or one.myself.replica or one.seat.host in leaving)]
        yield from (
            f"the spare {one.seat} has keys or refuses clients" for one in spares if len(one.store) or not one.ok
        )
        if (
            len(members) - len(spares) != environment.spec.nodes_wanted
            or self._fewest_replicas() != environment.spec.replicas
        ):
            yield f"{len(members)} members, and a shard with {self._fewest_replicas()} replicas"
        yield from (f"{one.seat} has left, and runs" for one in self.cluster.servers if _lingers(one, leaving))
        if environment.spec.engine.product == "redis":
            idle = [one for one in self.cluster.servers if one.running and not (one.owned or one.myself.replica)]
            yield from (f"the spare {one.seat} runs" for one in idle)
        yield from (f"a note on {host}" for host in self.hosts.notes)
        for server in members:
            yield from (f"{difference} on {server.seat}" for difference in self.differences(server, session))
            if server.migrating or server.importing:
                yield f"an open slot on {server.seat}"
            # A move pauses replicas for 5 s. That ends by itself, but the second run may be quicker.
            ends_soon = server.myself.replica and 0 < server.paused_until - server.clock.now() <= 5
            if server.is_paused and not ends_soon:
                yield f"a pause on {server.seat}"
            if sum(not peer.handshake for peer in server.peers.values()) != len(members) - 1:
                yield f"a former member in the view of {server.seat}"
            for name, value in settings_in(session.site.wanted[server.seat], server.product, server.version).items():
                is_hold_of_spare = server in spares and name.startswith("repl-diskless-sync")
                if server.settings[name] != value and _matters(name, server) and not is_hold_of_spare:
                    yield f"{name} {server.settings.get(name)} on {server.seat}"

    def _fewest_replicas(self) -> int:
        primaries = [server for server in self.cluster.servers if server.owned]
        return min(
            (sum(s.copying.up and s.myself.primary_id == p.id for s in self.cluster.servers) for p in primaries),
            default=0,
        )


def _lingers(server: FakeServer, leaving: set[str]) -> bool:
    return server.seat.host in leaving and server.running


def _matters(setting: str, server: FakeServer) -> bool:
    """Whether it makes a difference if a server has another value than its file."""
    if setting in ("cluster-port", "cluster-announce-bus-port"):
        return int(server.settings[setting]) not in (0, server.endpoint.bus_port)
    if setting in ("tls-ca-cert-file", "tls-cert-file", "tls-key-file", "tls-auth-clients"):
        return bool(server.tls_port)
    return setting != "requirepass"
