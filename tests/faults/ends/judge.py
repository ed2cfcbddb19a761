"""One run: end a command, watch, crash something, watch again, and run the same or the reverted commit."""

from __future__ import annotations

import re
import subprocess
import time
from contextlib import ExitStack
from dataclasses import dataclass, field, replace

from tests.faults.checker import Problem, Unsettled, compare_history
from tests.faults.ends import preparations
from tests.faults.ends.changes import CHANGES, Commit
from tests.faults.ends.clients import ANSWERED, Clients
from tests.faults.ends.ending import EFFECTS, LAST_EFFECT
from tests.faults.ends.leftovers import leftovers
from tests.faults.ends.members import BALLAST_BYTES
from tests.faults.ends.site import last_words
from tests.faults.history import Outcome
from tests.faults.power.servers import NOT_YET, PASSWORD, patiently
from tests.faults.wire import Connection

GRACE = 30
"""Seconds beyond the node timeout, until clients must be served again."""
JOB_TIMEOUT = 15
"""Seconds after which a command with a silent connection is killed, as by the time limit of a CI job."""
IN_FLIGHT = 2.0
"""Seconds before a crash in which an acknowledged write may not have reached a replica or a file."""
SETTLING = 120
"""Seconds for what has no promised time, such as the sync of a restarted replica."""


@dataclass(frozen=True)
class Case:
    """The command ends at the `effect`th of its effects that match the pattern `at`; with 0, it ends by itself."""

    change: str
    ending: str = "kill"
    effect: int = 0
    at: str = ""
    crash: str = "process"
    then: str = "same"
    by: str = ""
    """One of `FRONT_ENDS`, for both runs."""

    def __str__(self):
        pattern = f" --at '{self.at}'" if self.at else ""
        end = f"--ending {self.ending} --effect {self.effect}{pattern}"
        front_end = f" --by {self.by}" if self.by else ""
        return f"--change {self.change}{front_end} {end} --crash {self.crash} --then {self.then}"


@dataclass
class Verdict:
    """`waits` has the seconds until all clients were served, after the `end`, the `crash`, and the victim's `return`."""

    case: Case
    last_effect: str = ""
    effects: list = field(default_factory=list)
    exit_code: int | None = None
    waits: dict = field(default_factory=dict)
    acknowledged: int = 0
    lost_by_crash: int = 0
    lost: int = 0
    seconds: float = 0.0
    problems: list = field(default_factory=list)

    @property
    def kinds(self):
        return sorted({problem.kind for problem in self.problems})

    def __str__(self):
        end = f"at {self.last_effect}" if self.last_effect else f"after all {len(self.effects)} effects"
        waits = "".join(f"; served {seconds:.1f} s after the {moment}" for moment, seconds in self.waits.items())
        facts = f"exit {self.exit_code} {end}{waits}; {self.acknowledged} writes"
        title = f"{self.case} ({self.seconds:.0f} s): {facts}: {'FAILED' if self.problems else 'ok'}"
        return "\n".join([title, *(f"  {str(problem)[:900]}" for problem in self.problems)])


def judge(site, case, *, grace=GRACE, watch=None):
    """Play a case. The judge runs nothing for at least `watch` seconds; by default, until a dead server is noticed."""
    run = Run(site, case, site.node_timeout + grace, site.node_timeout + 2 if watch is None else watch)
    began = time.monotonic()
    try:
        run.play()
    except (*NOT_YET, subprocess.TimeoutExpired) as reason:
        run.fail("not-played", f"{type(reason).__name__}: {reason}")
    finally:
        site.end_command()
    if run.verdict.problems or run.change.one_way:
        site.commit = None
    run.verdict.seconds = time.monotonic() - began
    return run.verdict


class Run:
    def __init__(self, site, case, limit, watch):
        self.site, self.case, self.limit, self.watch = site, case, limit, watch
        self.change, self.members, self.verdict = CHANGES[case.change], site.members, Verdict(case)
        self.line = case.by or self.change.command
        self.is_refused = "harmful" in self.change.edit
        name = f"{time.time():.0f}"
        self.clients = Clients(self.members, name, ()) if self.change.quiet else Clients(self.members, name)
        self.crashed_at = self.recovered_at = None
        self.is_served = False

    def fail(self, kind, text):
        self.site.note(f"PROBLEM {kind}: {text}")
        self.verdict.problems.append(Problem(kind, text))

    def play(self):
        site = self.site
        site.note(f"=== {self.case}")
        self._set_up()
        with ExitStack() as resources, self.clients:
            with ExitStack() as obstacles:
                began = time.time()
                patiently(lambda: self._require_service(began), SETTLING)
                getattr(preparations, self.change.preparation)(site, obstacles, resources)
                self.old, self.old_places = site.commit, {*self.members.places, *self.members.sentinels}
                site.commit = self.new = replace(site.commit, **self.change.edit)
                site.find_members(keep=True)
                self._end_command()
            # A command that has finished has only shown its effects.
            if self.verdict.last_effect or self.verdict.exit_code:
                site.find_members(keep=True)
                self._watch("end", time.time(), self.watch)
                self._check_files()
                self._crash()
                site.end_command()
                is_proved = self._run_again()
            else:
                is_proved = self._complete()
            if is_proved:
                self._check_result()
        writes = self.clients.writes()
        site.history += writes
        self.verdict.acknowledged += sum(write.outcome in ANSWERED for write in writes)

    def _set_up(self):
        site, before = self.site, self.change.before
        # Servers with one port can't change to TLS while they run, and a new mount would hide their data.
        needs_new_servers = before.get("tls") == "only" or before.get("mounted")
        if site.commit is None or self.change.origin or (needs_new_servers and not self.change.fits(site.commit)):
            site.renew(Commit(**before))
            if self.change.origin:
                getattr(preparations, self.change.origin)(site)
            patiently(self.members.fill, SETTLING)
        elif not self.change.fits(site.commit):
            site.commit = replace(site.commit, **before)
            site.run("deploy")
        site.begin_run()
        patiently(lambda: self.members.require_whole(site.shards, site.replicas), SETTLING)
        if not site.commit.aof:
            patiently(self.members.save, SETTLING)

    def _end_command(self):
        site, case, verdict = self.site, self.case, self.verdict
        command = site.start(self.line, case.ending, case.effect, case.at)
        began = time.time()
        note = site.directory / LAST_EFFECT
        while command.running and not note.read_text() and time.time() < began + command.limit:
            time.sleep(0.05)
        verdict.last_effect = note.read_text()
        site.note(f"{case.ending} at: {verdict.last_effect or 'no effect'}")
        if verdict.last_effect and case.ending == "silence":
            try:
                command.process.wait(JOB_TIMEOUT)
            except subprocess.TimeoutExpired:
                command.kill()
        # A frozen command keeps its connections open until after the crash.
        if not (verdict.last_effect and case.ending == "freeze"):
            verdict.exit_code = command.wait()
        verdict.effects = (site.directory / EFFECTS).read_text().splitlines()
        if any(line.startswith("Traceback") for line in command.lines):
            self.fail("traceback", " | ".join(command.lines[-6:]))
        if self.is_refused and verdict.exit_code == 0:
            self.fail("not-refused", last_words(command))
        elif verdict.exit_code and not verdict.last_effect and not self.is_refused:
            raise Unsettled(f"the command failed by itself: {last_words(command)}")

    def _require_service(self, since):
        if rivals := self.members.rivals():
            raise Unsettled(f"{rivals} are primaries")
        self.members.primaries()
        if self.site.import_source and self.crashed_at is None:
            with Connection(self.site.import_source, PASSWORD, 5) as source:
                source.call("DEL", "absent")
        if unserved := self.clients.unserved(since):
            raise Unsettled(f"not served: {', '.join(unserved)}")

    def _watch(self, moment, since, at_least=0):
        """Wait until all clients are served. Harm that shows within `at_least` seconds counts, too."""
        way_out = self.change.way_out
        limit = self.watch if way_out else self.limit
        try:
            patiently(lambda: self._require_service(since), since + limit - time.time())
            served = time.time()
            if served < since + at_least:
                time.sleep(since + at_least - served)
                try:
                    self._require_service(served)
                except NOT_YET:
                    patiently(lambda: self._require_service(since + at_least), since + limit - time.time())
                    served = time.time()
        except Unsettled as reason:
            self.is_served = False
            if way_out:
                self._check_status(moment, since)
            else:
                self.fail(
                    "two-primaries" if self.members.rivals() else "down", f"{limit} s after the {moment}: {reason}"
                )
            return
        self.is_served = True
        self.verdict.waits[moment] = served - since
        self.site.note(f"served {served - since:.1f} s after the {moment}")
        if not self.change.quiet:
            self._check_data(moment)

    def _check_status(self, moment, since):
        """Clients are kept out. Unless that passes by itself, `status` must name the way out."""
        self.site.end_command()
        status = self.site.start("status")
        status.wait()
        if not re.search(self.change.way_out, "\n".join(status.lines)):
            try:
                patiently(lambda: self._require_service(since), since + self.limit - time.time())
            except Unsettled as reason:
                self.fail("no-way-out", f"after the {moment}: {reason}; status says: {last_words(status)}")

    def _check_files(self):
        if self.change.name == "reboot":
            patiently(lambda: self._require_running(self.old_places), SETTLING)
        if rejected := self.site.rejected_files():
            self.fail("bad-file", f"{len(rejected)} servers would not start: {rejected[0]}")
        if self.change.name == "backup" and not self.site.has_whole_backup():
            self.fail("lost", "no backup has its manifest and all its snapshots")
        if self.is_refused:
            text = self.site.configuration()
            assert "maxmemory-samples" in text, "the judge has found the files"
            for name, value in self.new.harmful.items():
                if re.search(f"{name} .?{re.escape(value)}", text):
                    self.fail("unchecked-file", f"a file has {name} {value}")

    def _crash(self):
        site, members, kind = self.site, self.members, self.case.crash
        running = members.running()
        primaries = sorted(patiently(members.primaries, SETTLING)) if self.is_served else []
        candidates = primaries or sorted(running.intersection(members.places))
        if kind == "none" or not candidates:
            return
        victim = candidates[self.case.effect % len(candidates)]
        victims = [*members.places, *members.sentinels] if kind == "outage" else site.neighbours(victim)
        stays_off = kind == "host" and self._can_elect(primaries, victims)
        site.note(f"crash: {kind} of {victim}{', which stays off' * stays_off}")
        run_id, self.crashed_at = members.run_id(victim), time.time()
        if kind == "process":
            site.crash_process(victim)
        elif kind == "reboot":
            site.reboot(victim)
        else:
            site.power_off(victims)
            if not stays_off:
                site.power_on(victims)
        self._watch("crash", time.time())
        self.recovered_at = time.time()
        if stays_off:
            site.power_on(victims)
        if self.is_served or stays_off:
            servers, sentinels = site.places()
            staying = running & self.old_places & {*servers, *sentinels}
            try:
                patiently(lambda: self._require_running(staying), SETTLING)
            except Unsettled as reason:
                self.fail("not-started", str(reason))
        # A former primary that returns must not lead again beside its successor.
        if self.is_served:
            self._watch("return", time.time())
        if run_id and members.run_id(victim) == run_id:
            raise Unsettled(f"the crash has missed {victim}")

    def _can_elect(self, primaries, victims):
        """Whether the engine can fail over without the victims. Otherwise, their host returns at once."""
        voters = primaries if self.members.sharded else self.members.sentinels
        survivors = [voter for voter in voters if voter not in victims]
        is_on_two_hosts = self.new.size < 0 or self.change.name == "remount"
        return len(survivors) > len(voters) / 2 and not is_on_two_hosts and not self.change.way_out

    def _require_running(self, places):
        if silent := places - self.members.running():
            raise Unsettled(f"{sorted(silent)} do not answer")

    def _run_again(self):
        line = self.line
        if self.is_refused or (self.case.then == "reverted" and not self.change.one_way):
            # New servers stay as spares: a deploy refuses to drop members unasked.
            self.site.commit = replace(self.old, spares=self.new.spares)
            line = {"stop": "start", "remove": "deploy", "restart": "deploy"}.get(self.change.name, line)
        self.site.begin_run()
        options = self.change.after_crash if self.crashed_at else ""
        return self._prove(f"{line} {options}".strip()) and (line != self.line or self._complete())

    def _complete(self):
        """Some verbs leave no deployment that runs as its files say."""
        self.site.find_members()
        line = {"stop": "start", "remove": "deploy", "apply": "deploy", "storage": "deploy"}.get(self.line.split()[0])
        return line is None or self._prove(line)

    def _prove(self, line):
        try:
            self.site.run(line)
        except Unsettled as reason:
            self.fail("not-proved", str(reason))
            return False
        return True

    def _check_result(self):
        site, since = self.site, time.time()
        site.import_source = None  # it stays fenced
        for text in patiently(lambda: leftovers(site), SETTLING):
            self.fail("leftover", text)
        try:
            patiently(lambda: self._require_service(since), self.limit)
            patiently(lambda: self.members.require_whole(site.shards, site.replicas), self.limit)
        except Unsettled as reason:
            self.fail("not-whole", str(reason))
            return
        self._check_data("last run")
        lengths = patiently(lambda: self.members.on_ballast("STRLEN"), SETTLING)
        if missing := len(lengths) - lengths.count(BALLAST_BYTES):
            self.fail("lost", f"{missing} of the {len(lengths)} oldest keys")

    def _check_data(self, moment):
        history, values = patiently(lambda: self.clients.history_around(self.members.read), SETTLING)
        problems, missing = compare_history([*self.site.history, *history], values)
        missing += [problem.write for problem in problems if problem.kind in ("lost", "undeleted")]
        lost = [write for write in missing if not self._is_excused(write, history)]
        if lost:
            times = [time.strftime("%H:%M:%S", time.localtime(end(one.sent for one in lost))) for end in (min, max)]
            self.fail("lost", f"after the {moment}: {len(lost)} writes of {'-'.join(times)}, such as {lost[0]}")
        if strange := [problem for problem in problems if problem.kind == "never-written"]:
            self.fail("never-written", f"after the {moment}: {strange[0].text}")
        for write in missing:
            write.outcome = Outcome.EXCUSED
        self.verdict.acknowledged += len(missing)
        self.verdict.lost += len(lost)
        self.verdict.lost_by_crash += len(missing) - len(lost)

    def _is_excused(self, write, history):
        """Whether the crash alone could have lost this write."""
        is_of_this_run = bool(history) and write.sent >= history[0].sent - IN_FLIGHT
        is_unconfirmed = write.outcome is Outcome.ACKNOWLEDGED
        if self.change.name == "drill" and is_of_this_run and is_unconfirmed:
            return True  # a drill is a crash, too
        if self.crashed_at is None or write.sent > (self.recovered_at or time.time()):
            return False
        all_have_crashed = self.case.crash == "outage" or self.site.mode == "standalone"
        if all_have_crashed and not (self.old.aof and self.new.aof):
            return is_of_this_run  # the last snapshot may be from its start
        return write.sent >= self.crashed_at - IN_FLIGHT and (is_unconfirmed or all_have_crashed)
