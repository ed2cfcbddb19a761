"""Ends a run after one effect, runs nothing, crashes something, and runs again. It judges by clients and memory.

The clients rest for a moment before the crash, so that replicas have all writes. The crash alone then loses none.
"""

from __future__ import annotations

import signal
from collections.abc import Iterator
from dataclasses import dataclass
from enum import StrEnum
from functools import cache
from random import Random

from redis.crc import key_slot
from tests.kit.fake_cluster.admin import digest
from tests.kit.fake_cluster.server import FakeServer
from tests.kit.fake_cluster.transport import Killed
from tests.kit.fake_runs.clients import Clients
from tests.kit.fake_runs.edits import EDITS, NEW, NODE_TIMEOUT, SLOTS, VERBS, Fields, environment_of
from tests.kit.fake_runs.effects import Effect, Effects, Way
from tests.kit.fake_runs.hosts import FakeHosts, passwords_in, settings_in
from tests.kit.fake_runs.site import RESTART_SECONDS, FakeSession

from shardwright.app.deploy.stages import Deploy
from shardwright.app.request import Request
from shardwright.errors import ShardwrightError
from shardwright.model.run import Command

WATCH = 8.0
"""Seconds between the end of the run and the crash: a manual failover and a full copy end in that time."""
SERVED_LIMIT = 1.5 * NODE_TIMEOUT + 30
REBOOT_SECONDS = 3 * NODE_TIMEOUT
DEPLOY = Request(Command.DEPLOY)


class Crash(StrEnum):
    """What happens to a primary after the run.

    - `NONE`: nothing, and the next run starts at once.
    - `BRIEF`: it dies, and starts again before anybody notices.
    - `LASTING`: it dies, and stays down until clients are served without it.
    - `REBOOT`: its host loses power, and returns after the time of a failover.
    """

    NONE = "none"
    BRIEF = "brief"
    LASTING = "lasting"
    REBOOT = "reboot"


@dataclass(frozen=True)
class Case:
    """The run of `edit` ends at effect `last`. `victim` counts the primaries from that of this effect's shard or host."""

    edit: str
    last: int
    way: Way
    crash: Crash
    victim: int = 0
    reverted: bool = False


@cache
def effects_of(edit: str) -> tuple[Effect, ...]:
    """All effects of an undisturbed run."""
    trial = Trial(Case(edit, 0, Way.KILL, Crash.NONE))
    failure = trial.run_first()
    assert bool(failure) != EDITS[edit].finishes, failure
    return tuple(trial.effects.log)


def cases_of(edit: str, seed: int = 0) -> Iterator[Case]:
    """Each effect with each way. The seed deals the four crashes to the four ways, and picks the rest."""
    random = Random(f"{edit} {seed}")
    for last in range(1, len(effects_of(edit)) + 1):
        for way, crash in zip(Way, random.sample(list(Crash), 4), strict=True):
            reverted = not (EDITS[edit].finishes and EDITS[edit].repeats) or (
                EDITS[edit].reverts and random.random() < 0.5
            )
            yield Case(edit, last, way, crash, random.choice((0, 0, 0, 1, 2, 3)), reverted)


class Trial:
    """One case on hosts of its own.

    Attributes:
        flaws: each broken rule, with what was seen.
        open_slots: the slots that the first run has left open.
        has_elections_off: whether it has left a server that can't be elected.
    """

    def __init__(self, case: Case) -> None:
        self.case, self.edit = case, EDITS[case.edit]
        self.hosts = FakeHosts(environment_of(self.edit.before), seed=0)
        self.cluster, self.clock = self.hosts.cluster, self.hosts.cluster.clock
        self.clients = Clients(self.cluster, SLOTS, self.edit.passwords)
        self.effects = Effects(case.last, case.way, self.clients.work)
        self.flaws: dict[str, str] = {}
        self.open_slots: set[int] = set()
        self.has_elections_off = self._has_crashed = False
        if not self.edit.bare:
            # Shards are added later, so that the same slots move in both directions.
            assert self._run({**self.edit.before, "shards": 3}, DEPLOY, Effects()) == ""
            if "shards" in self.edit.before:
                assert self._run(self.edit.before, DEPLOY, Effects()) == ""
            self.clients.work()
            assert self.clients.errors == {}
            self.clock.sleep(0.1)
            self.edit.incident(self.hosts)
        elif self.edit.request.command is Command.APPLY:
            Deploy(FakeSession(self.hosts, environment_of(self.edit.before), DEPLOY, Effects())).install()
        self._copies = self._fewest_replicas()
        self.clock.every(1.0, self.clients.work)

    def play(self) -> dict[str, str]:
        """Play the case, and return its flaws."""
        self.run_first()
        assert len(self.effects.log) >= self.case.last, "the run has taken another course"
        if self.edit.aftermath:
            self._require_service("after the run")
            self.clock.sleep(self.edit.aftermath)
        if self.case.crash is not Crash.NONE:
            self.clock.sleep(WATCH)
            # Nobody relies on a new cluster before it has acknowledged a write.
            if self.clients.values:
                self._require_service("before the crash")
                self._crash()
        self._run_again()
        return self.flaws

    def run_first(self) -> str:
        """The run that ends early. Returns why it was not proved."""
        handler = signal.signal(signal.SIGINT, signal.default_int_handler)  # background jobs ignore it
        try:
            failure = self._run({**self.edit.before, **self.edit.change}, self.edit.request, self.effects)
        except (Killed, KeyboardInterrupt):
            if self.effects.fatal is None:
                raise
            failure = "ended"
        finally:
            signal.signal(signal.SIGINT, handler)
        self.open_slots = {slot for server in self.cluster.servers for slot in (*server.migrating, *server.importing)}
        self.has_elections_off = any(s.settings["cluster-replica-no-failover"] == "yes" for s in self.cluster.servers)
        self._note("a server can't start", [seat for seat in self.hosts.files if not self.hosts.can_start(seat)])
        return failure

    def _run(self, fields: Fields, request: Request, effects: Effects) -> str:
        session = FakeSession(self.hosts, environment_of(fields), request, effects)
        try:
            with session.resources:
                VERBS[request.command](session)
        except ShardwrightError as error:
            return f"{error.code}: {error.message}"
        errors = [finding for finding in session.proof.report.findings if finding.severity.value == "error"]
        return "; ".join(f"{finding.code}: {finding.message}" for finding in errors)

    def _crash(self) -> None:
        crash, victim = self.case.crash, self._victim()
        servers = self.hosts.servers_on(victim.seat.host) if crash is Crash.REBOOT else [victim]
        # If a shard had no replica before the run, the crash alone would have kept it down.
        is_replaceable = self._copies > 0 or bool(victim.copying.feeds)
        self.clients.resting = True
        self.clock.sleep(0.05)
        self.clients.resting, self._has_crashed = False, True
        for server in servers:
            self.cluster.kill(server, host_lost=crash is Crash.REBOOT)
        if crash is Crash.LASTING and is_replaceable:
            self._require_service("while a primary is down")
            down = 0.0
        else:
            down = RESTART_SECONDS if crash is Crash.BRIEF else REBOOT_SECONDS
            self.clock.sleep(down)
        self.hosts.boots[victim.seat.host] += crash is Crash.REBOOT
        for server in servers:
            self.hosts.start(server)
        self.clock.sleep(WATCH)
        self._require_service("after the crash", SERVED_LIMIT - down - WATCH)
        self.clock.run_until(self.clock.now() + WATCH, lambda: not self._unlinked())
        self._note("a replica is not linked after the crash", self._unlinked())

    def _unlinked(self) -> list[str]:
        """The replicas of primaries with slots that get no writes. No engine can copy a newer one."""
        owners = {(server.id, server.version) for server in self.cluster.servers if server.owned}
        replicas = [server for server in self.cluster.servers if (server.myself.primary_id, server.version) in owners]
        return [str(server.seat) for server in replicas if not server.copying.up]

    def _victim(self) -> FakeServer:
        effect = self.effects.fatal or Effect("", "")
        touched = self.cluster[effect.seat] if effect.seat else None
        shard = (touched.id, touched.myself.primary_id) if touched else ()
        primaries = [server for server in self.cluster.servers if server.owned or server.importing]
        primaries.sort(key=lambda server: (server.id not in shard, server.seat.host != effect.host))
        return primaries[self.case.victim % len(primaries)]

    def _run_again(self) -> None:
        if self.case.reverted:
            fields, request = self.edit.before, DEPLOY
        else:
            fields, request = {**self.edit.before, **self.edit.change}, self.edit.request
        failure = self._run(fields, request, Effects())
        self._note("the next run fails", failure)
        if not failure:
            self._require_service("after the next run", 1.0)
            self._note("writes are lost", self.clients.lost())
            self._note("something remains", [*self._leftovers(fields)])

    def _require_service(self, moment: str, seconds: float = SERVED_LIMIT) -> None:
        deadline = self.clock.now() + seconds
        self.clients.work()
        while self.clients.errors and self.clock.now() < deadline:
            self.clock.sleep(1.0)
        self._note(f"clients are not served {moment}", sorted(set(self.clients.errors.values())))
        moved = {key for key in self.clients.misread if self._has_crashed and key_slot(key) in self.open_slots}
        self._note("writes are missing in open slots", sorted(moved))
        self._note(f"writes are missing {moment}", sorted(self.clients.misread - moved))
        self.clients.misread.clear()
        claimed = 0
        for server in self.cluster.servers:
            if server.running and server.ok:
                self._note(f"slots have two primaries {moment}", (claimed & server.owned).bit_count())
                claimed |= server.owned

    def _leftovers(self, fields: Fields) -> Iterator[str]:
        """How the hosts differ from those of a first deploy of `fields`."""
        environment = environment_of(fields)
        wanted_files = FakeSession(self.hosts, environment, DEPLOY, Effects()).site.wanted
        members = [server for server in self.cluster.servers if server.peers]
        if len(members) != environment.spec.nodes_wanted or self._fewest_replicas() != environment.spec.replicas:
            yield f"{len(members)} members, and a shard with {self._fewest_replicas()} replicas"
        yield from (f"a note on {host}" for host in self.hosts.notes)
        for server in members:
            text = wanted_files[server.seat]
            if self.hosts.files[server.seat] != text:
                yield f"another file for {server.seat}"
            if (server.product, server.version) != self.hosts.programs[server.seat.host]:
                yield f"{server.version} on {server.seat}"
            if server.migrating or server.importing or server.election.pause_until:
                yield f"an open slot or a pause on {server.seat}"
            if sum(not peer.handshake for peer in server.peers.values()) != len(members) - 1:
                yield f"a former member in the view of {server.seat}"
            # A run removes only the passwords that its file names.
            unnamed = {digest(NEW)} - passwords_in(text) if self.case.reverted else set()
            if set(server.passwords) - unnamed != passwords_in(text):
                yield f"other passwords on {server.seat}"
            for name, value in settings_in(text, server.product).items():
                if name not in ("user", "requirepass") and server.settings.get(name) != value:
                    yield f"{name} {server.settings.get(name)} on {server.seat}"

    def _fewest_replicas(self) -> int:
        primaries = [server for server in self.cluster.servers if server.owned]
        return min(
            (sum(s.copying.up and s.myself.primary_id == p.id for s in self.cluster.servers) for p in primaries),
            default=0,
        )

    def _note(self, rule: str, evidence: object) -> None:
        if evidence:
            self.flaws.setdefault(rule, str(evidence))
