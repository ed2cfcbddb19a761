"""Ends a run after one effect, runs nothing, crashes something, and runs again. It judges by clients and memory.

The clients rest for a moment before the crash, so that replicas have all writes. The crash alone then loses none.
"""

from __future__ import annotations

import re
import signal
from abc import ABC, abstractmethod
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from enum import StrEnum
from types import SimpleNamespace
from unittest.mock import patch

from tests.kit.fake_cluster.transport import Killed
from tests.kit.fake_cluster.users import users_in
from tests.kit.fake_runs.edits import FORMER_PROGRAMS, NODE_TIMEOUT, VERBS, Edit, Fields
from tests.kit.fake_runs.effects import Effects, Way
from tests.kit.fake_runs.site import RESTART_SECONDS, FakeSession

from shardwright.app.data_safety import recovery
from shardwright.app.health.status import status
from shardwright.app.request import Request
from shardwright.errors import ShardwrightError
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.run import Command

WATCH = 8.0
"""Seconds between the end of the run and the crash: a manual failover and a full copy end in that time."""
SERVED_LIMIT = 1.5 * NODE_TIMEOUT + 30
REBOOT_SECONDS = 3 * NODE_TIMEOUT
DEPLOY, START = Request(Command.DEPLOY), Request(Command.START)
UNDONE_BY = {Command.STOP: START, Command.REMOVE: DEPLOY}
CONSENTS = frozenset({HazardKind.SHORTENS_DURABILITY, HazardKind.STOPS_SERVERS, HazardKind.LOCKS_OUT_CLIENTS})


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


class Trial(ABC):
    """One case on hosts of its own.

    Attributes:
        flaws: each broken rule, with what was seen.
    """

    edits: Mapping[str, Edit]
    link_limit = WATCH
    """Seconds for all replicas to link, once clients are served after the crash."""

    def __init__(self, case: Case) -> None:
        self.case, self.edit = case, self.edits[case.edit]
        self.flaws: dict[str, str] = {}
        self._has_crashed = False
        self.set_up()
        self.clock, self.hosts.is_surveyed = self.hosts.clock, self.edit.surveyed
        self.effects = Effects(case.last, case.way, self.clients.work)
        self.clock.every(1.0, self.clients.work)

    @abstractmethod
    def set_up(self) -> None:
        """Make `hosts` and `clients`, as the run meets them."""

    @abstractmethod
    def session(self, fields: Fields, request: Request, effects: Effects) -> FakeSession: ...

    @abstractmethod
    def victim(self):
        """The primary that crashes now."""

    @abstractmethod
    def is_replaceable(self, victim) -> bool: ...

    @abstractmethod
    def rivals(self) -> list[str]:
        """The primaries beside the first one of their shard."""

    @abstractmethod
    def unlinked(self) -> list[str]: ...

    @abstractmethod
    def leftovers(self, fields: Fields) -> Iterator[str]: ...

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
                self._require_service("before the crash", SERVED_LIMIT - WATCH)
                self._crash()
        self._run_again()
        return self.flaws

    def run_first(self) -> str:
        """The run that ends early. Returns why it was not proved."""
        handler = signal.signal(signal.SIGINT, signal.default_int_handler)  # background jobs ignore it
        try:
            failure = self._run(self.edit.after, self.edit.request, self.effects)
        except Killed, KeyboardInterrupt:
            if self.effects.fatal is None:
                raise
            failure = "ended"
        finally:
            signal.signal(signal.SIGINT, handler)
        self._note("a server can't start", [seat for seat in self.hosts.files if not self.hosts.can_start(seat)])
        return failure

    def _run(self, fields: Fields, request: Request, effects: Effects) -> str:
        session = self.session(fields, request, effects)
        try:
            with session.resources, patch.object(recovery, "time", SimpleNamespace(time=self.hosts.clock.now)):
                if session.verb.looks:
                    session.look()
                VERBS[request.command](session)
        except ShardwrightError as error:
            return f"{error.code}: {error.message}"
        if request.command in (*UNDONE_BY, Command.PRUNE):
            return ", ".join(self._undone_work(request))
        errors = [finding for finding in session.proof.report.findings if finding.severity.value == "error"]
        return "; ".join(f"{finding.code}: {finding.message}" for finding in errors)

    def _undone_work(self, request: Request) -> Iterator[str]:
        """These verbs have no proof."""
        hosts = self.hosts
        if request.command is Command.PRUNE:
            yield from (f"{host} has {paths}" for host, paths in hosts.unused.items() if paths != [FORMER_PROGRAMS[0]])
            return
        yield from (f"{seat} runs" for seat, one in hosts.processes.items() if one.running or seat in hosts.waiting)
        if request.command is Command.REMOVE:
            yield from (f"the file {name} is left" for name in (*hosts.files, *hosts.other_files))
        if request.deletes_data:
            yield from (f"{seat} has data" for seat in sorted(hosts.marked))

    def _crash(self) -> None:
        self.clients.resting = True
        self.clock.sleep(0.05)
        self.clients.resting, self._has_crashed = False, True
        crash, victim = self.case.crash, self.victim()
        servers = self.hosts.processes_on(victim.seat.host) if crash is Crash.REBOOT else [victim]
        if self.edit.way_out:  # a boot starts nothing that was stopped
            servers = [server for server in servers if server.running]
        is_replaceable = self.is_replaceable(victim)
        for server in servers:
            self.hosts.kill(server, host_lost=crash is Crash.REBOOT)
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
        if self.edit.way_out:
            return
        self.clock.run_until(self.clock.now() + self.link_limit, lambda: not self.unlinked())
        self._note("a replica is not linked after the crash", self.unlinked())

    def _run_again(self) -> None:
        if self.case.reverted:
            fields, request = self.edit.before, DEPLOY
        else:
            fields, request = self.edit.after, self.edit.request
        # Without Sentinels, a crashed primary stays down. A stop refuses to give up its writes, so take the other way out.
        if request.command is Command.STOP and self.hosts.waiting:
            request = START
        failure = self._run(fields, request, Effects())
        if request.command in UNDONE_BY and not request.deletes_data:
            failure = failure or self._run(fields, UNDONE_BY[request.command], Effects())
        self._note("the next run fails", failure)
        if not failure and not request.deletes_data:
            self._require_service("after the next run", 1.0)
            self._note("writes are lost", self.clients.lost())
            self._note("something remains", [*self.leftovers(fields)])

    def differences(self, process, session: FakeSession) -> Iterator[str]:
        """How a member's file, program, certificates and users differ from those of a first deploy."""
        seat, certificates = process.seat, session.environment.certificates
        text = session.site.wanted[seat]
        has_files = self.case.reverted or self.edit.request.command is not Command.APPLY
        if has_files and self.hosts.files[seat] != text:
            yield "another file"
        if (process.product, process.version) != self.hosts.programs[seat.host]:
            yield process.version
        if process.identity != (certificates and (certificates.leaf(seat).pem, certificates.ca)):
            yield "other certificates"
        if not certificates and (seat.host, session.site.blueprints[seat.host].certificate) in self.hosts.other_files:
            yield "an unused key"
        wanted_users = users_in(text)
        for name, wanted in wanted_users.items():
            user = process.users[name]
            rest = replace(user, hashes=wanted.hashes, rules=user.rules if user.active else wanted.rules)
            if user.hashes.keys() != wanted.hashes.keys() or rest.line() != wanted.line():
                yield user.line()
        for name, user in process.users.items():
            if name not in wanted_users and user.active and not name.startswith("shardwright:member:"):
                yield user.line()

    def _require_service(self, moment: str, seconds: float = SERVED_LIMIT) -> None:
        deadline = self.clock.now() + seconds
        self.clients.work()
        while self.clients.errors and self.clock.now() < deadline:
            self.clock.sleep(1.0)
        if self.clients.errors and not self._has_way_out():
            self._note(f"clients are not served {moment}", sorted(set(self.clients.errors.values())))
        self.note_missing_writes(moment)
        self._note(f"a shard has two primaries {moment}", self.rivals())

    def note_missing_writes(self, moment: str) -> None:
        self._note(f"writes are missing {moment}", sorted(self.clients.misread))
        self.clients.misread.clear()

    def _has_way_out(self) -> bool:
        if not self.edit.way_out:
            return False
        report = status(self.session(self.edit.after, Request(Command.STATUS), Effects()))
        return any(re.search(self.edit.way_out, finding.hint) for finding in report.findings)

    def _note(self, rule: str, evidence: object) -> None:
        if evidence:
            self.flaws.setdefault(rule, str(evidence))
