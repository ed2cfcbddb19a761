"""One outage: play a history under writers, cut the power, boot beside the twin, and make the deployment whole again."""

from __future__ import annotations

import re
import subprocess
import time
from dataclasses import replace
from functools import partial

from tests.faults.checker import Problem, Unsettled, compare_history
from tests.faults.history import Outcome
from tests.faults.power.disks import describe_shard, find_scars
from tests.faults.power.histories import APPEND_ONLY
from tests.faults.power.servers import NAME, patiently
from tests.faults.power.twin import start_twin
from tests.faults.power.verdict import Result, Service, reasons_to_stay_down
from tests.faults.writers import Writers

SETTLE = 240
"""Seconds for what the test needs, but does not time."""
FIRST_WRITES = 60
WORK = {"grow": r"move slots", "roll": r"\] (restart|hand|fail)"}
ANY_WORK = r"^\[ *[\d.]+ s\]"
"""The lines of a deploy's output by which a cut is timed."""
MISSING = ("lost", "undeleted")


def watch(servers, writes, synced, limit):
    """The `Service` of these servers, and the writes that they lack. Writes are known by their `id`."""
    start = time.monotonic()
    try:
        values = patiently(servers.read, limit)
    except Unsettled as reason:
        return Service(None, detail=str(reason)), set()
    seconds = round(time.monotonic() - start, 1)
    problems, _ = compare_history(writes, values)
    lost = [problem for problem in problems if problem.kind in MISSING]
    lost_synced = [problem for problem in lost if id(problem.write) in synced]
    wrong = [problem for problem in problems if problem.kind not in MISSING]
    example = next(map(str, [*wrong, *lost_synced]), "")
    return Service(seconds, len(lost), len(lost_synced), len(wrong), example), {id(one.write) for one in lost}


def require_success(command):
    if command.wait():
        raise Unsettled("the deploy failed: " + " | ".join(command.lines[-12:]))


class Outage:
    """`writes` has all writes to this deployment, also those of earlier outages. `limit` is in seconds."""

    def __init__(self, project, writes, cut, directory, limit):
        self.project, self.writes, self.cut, self.directory, self.limit = project, writes, cut, directory, limit
        self.history, self.lab = cut.history, project.lab
        self.shards, self.down = {}, []
        self.synced, self.synced_everywhere = set(), set()
        self.consents = ["shortens-durability"] if self.history.change in ("everysec", "snapshots") else []
        self.command = self.twin = None
        self.is_whole = False

    def play(self):
        """The `Result`, still without the twin's part: `twin` is its future."""
        history, project = self.history, self.project
        project.note(f"CUT {self.cut.number}: {history!r}")
        earlier_writes = len(self._confirmed())
        self._write_until_the_cut()
        confirmed = len(self._confirmed()) - earlier_writes
        scars = self._cut_again() if history.second_cut else []
        disks = self.directory / "disks"
        project.copy_disks(disks)

        victim = self._victim()
        absent = None if history.all_return else victim
        boots = {host.address: seconds for host, seconds in zip(project.hosts, history.boots, strict=True)}
        boots[victim.address] += history.late_by
        reasons = []
        if absent:
            del boots[absent.address]
            reasons = self._reasons(disks, absent)
            if self._leaves_only_stale_copies(absent):
                self.synced = self.synced_everywhere
        servers = project.servers(without=absent)
        look = partial(watch, servers, list(self.writes), self.synced)
        self.twin = start_twin(
            project.engine(), disks, self.directory / "twin", servers, boots, lambda: look(self.limit)[0]
        )
        if history.fate == "reinstalled":
            self.lab.reset(absent)
        self._boot(boots)
        # Where we must serve, a longer look tells slow from down.
        ours, lost = look(self.limit / 2 if reasons else self.limit * 2)
        project.note(f"ours: {ours!r}")
        scars = sorted({*scars, *find_scars(disks)})
        result = Result(ours, all_return=history.all_return, reasons=reasons, confirmed=confirmed, scars=scars)
        try:
            if absent and not ours.is_up:
                result.after_deploy, lost = self._deploy_without(absent)
            if (result.after_deploy or ours).is_up:
                result.later += self._make_whole(absent, lost, was_deployed=bool(result.after_deploy))
        except (Unsettled, subprocess.TimeoutExpired) as reason:
            result.later.append(Problem("not-whole", str(reason)))
        return result

    # --- before the cut ----------------------------------------------------------------------------------------------

    def _write_until_the_cut(self):
        history, project = self.history, self.project
        servers = project.servers()
        self.shards = patiently(self._whole_shards, SETTLE)
        project.note(f"shards: {self.shards}")
        with Writers(servers, self.writes, str(self.cut.number), range(1)):
            self._await_writes()
            self._sync(servers)
            self.synced_everywhere = self.synced
            if history.down:
                self._take_down(servers)
                time.sleep(history.down_for)
                self._await_writes()
                self._sync(servers)
            if history.change:
                self._change()
            if not history.lines:
                time.sleep(history.pause)
            if history.other_syncs:
                project.sync_other_file()
            project.note("POWER CUT")
            self.lab.cut_power(*(host for host in project.hosts if host.machine.supervisor()))
            if self.command:
                self.command.kill()
                self.command.wait()
        # Such a primary has synced each write before its reply.
        if self.cut.setup.persistence == "always" and history.all_return and not history.change:
            self.synced = self._confirmed()

    def _confirmed(self):
        return {id(write) for write in list(self.writes) if write.outcome is Outcome.CONFIRMED}

    def _await_writes(self):
        wanted = len(self._confirmed()) + FIRST_WRITES

        def require_enough():
            if len(self._confirmed()) < wanted:
                raise Unsettled(f"fewer than {FIRST_WRITES} writes were confirmed")

        patiently(require_enough, SETTLE)

    def _whole_shards(self, servers=None):
        """The replicas of each primary, if all members that are not down are linked."""
        setup = self.project.setup
        shards = (servers or self.project.servers()).shards()
        wanted = (3 + setup.grown if setup.mode == "cluster" else 1) * (1 + setup.replicas) - len(self.down)
        if len(shards) + sum(map(len, shards.values())) != wanted:
            raise Unsettled(f"wanted {wanted} linked members, found {shards}")
        return shards

    def _sync(self, servers):
        confirmed, persistence = self._confirmed(), self.project.setup.persistence
        patiently(lambda: servers.write_files(self._whole_shards(servers), persistence), SETTLE)
        # WAITAOF can't stand in for this: Valkey 8.0.1 answers it before the writes are on disk.
        for place in servers.places:
            self.project.sync_append_only_file(place)
        if persistence != "none":
            self.synced = confirmed

    def _take_down(self, servers):
        project = self.project
        if self.history.down == "replica":
            replicas = sorted(place for replicas in self.shards.values() for place in replicas)
            replica = replicas[self.history.pick % len(replicas)]
            project.host_of(replica).exec(["systemctl", "stop", f"shardwright-{NAME}@{replica[1]}"])
            self.down = [replica]
        else:
            # A cluster fails over only while most primaries run.
            leaders = [project.host_of(primary) for primary in self.shards]
            hosts = [host for host in project.hosts if project.instances(host) and leaders.count(host) < 2]
            host = hosts[self.history.pick % len(hosts)]
            self.lab.cut_power(host)
            self.down = [place for place in servers.places if place[0] == host.address]
            others = project.servers(without=host)
            servers.places, servers.sentinels = others.places, others.sentinels
        project.note(f"down: {self.down}")
        patiently(partial(self._whole_shards, servers), SETTLE)
        servers.most_replicas -= 1

    def _change(self):
        self.project.edit(self.history.change)
        self.command = command = self.project.deploy(*self.consents)
        work = re.compile(WORK.get(self.history.change, ANY_WORK))
        end = time.monotonic() + 2 * SETTLE
        while self.history.lines and command.running and time.monotonic() < end:
            if sum(bool(work.search(line)) for line in command.lines) >= self.history.lines:
                return
            time.sleep(0.05)
        require_success(command)

    # --- after the cut -----------------------------------------------------------------------------------------------

    def _cut_again(self):
        """Boot, and cut the power once more. Returns the scars of the first cut."""
        self.project.copy_disks(self.directory / "first-disks")
        self.lab.power_on(*self.project.hosts)
        time.sleep(self.history.second_cut)
        self.project.note("SECOND POWER CUT")
        self.lab.cut_power(*self.project.hosts)
        return find_scars(self.directory / "first-disks")

    def _victim(self):
        hosts = self.project.hosts
        leaders = [self.project.host_of(primary) for primary in self.shards]
        if self.history.victim == "primary":
            hosts = leaders
        elif self.history.victim == "replica":
            hosts = [host for host in hosts if self.project.instances(host) and host not in leaders]
        return hosts[self.history.pick // 10 % len(hosts)]

    def _members(self):
        return [[primary, *replicas] for primary, replicas in self.shards.items()]

    def _reasons(self, disks, absent):
        kinds = {self.project.setup.persistence}
        if self.history.lines:
            kinds.add(self.cut.setup.persistence)
        is_append_only = kinds <= set(APPEND_ONLY)
        return reasons_to_stay_down(
            [describe_shard(disks, one, absent.address, is_append_only) for one in self._members()]
        )

    def _leaves_only_stale_copies(self, absent):
        return any(all(place in self.down or place[0] == absent.address for place in one) for one in self._members())

    def _boot(self, boots):
        self.project.note(f"BOOT {boots}")
        start = time.monotonic()
        for seconds in sorted(set(boots.values())):
            time.sleep(max(start + seconds - time.monotonic(), 0))
            self.lab.power_on(*(host for host in self.project.hosts if boots.get(host.address) == seconds))

    def _deploy_without(self, absent):
        """One deploy, as the manual says. While a host is off, it fails even if it has brought all keys back."""
        is_off = self.history.fate == "never"
        consents = list(self.consents)
        if is_off or self._leaves_only_stale_copies(absent):
            consents.append("discards-writes")
        self.command = self.project.deploy(*consents)
        self.command.wait()
        return watch(self.project.servers(without=absent if is_off else None), self.writes, self.synced, self.limit)

    def _make_whole(self, absent, lost, was_deployed):
        """Bring back the host, and finish the change. Nothing that has been served since the boot may vanish."""
        history, project = self.history, self.project
        for index, write in enumerate(self.writes):
            if id(write) in lost:
                self.writes[index] = replace(write, outcome=Outcome.EXCUSED)  # the twin still reads the old one
        if history.fate == "never":
            servers = replace(project.servers(without=absent), most_replicas=0)
            with Writers(servers, self.writes, f"{self.cut.number}.meanwhile", range(1)):
                self._await_writes()
            self._boot({absent.address: 0})
        if history.fate == "reinstalled" and was_deployed:
            require_success(self.command)
        elif history.fate == "reinstalled" or history.lines:
            patiently(self._require_ssh, SETTLE)
            self.command = project.deploy(*self.consents)
            require_success(self.command)
        self.down = []
        patiently(self._whole_shards, 2 * self.limit)
        problems, _ = compare_history(self.writes, patiently(project.servers().read, SETTLE))
        self.is_whole = not problems
        return [Problem("lost-later", f"{len(problems)} writes, such as {problem}") for problem in problems[:1]]

    def _require_ssh(self):
        for host in self.project.hosts:
            if host.ssh("true", check=False).returncode:
                raise Unsettled(f"{host.name} accepts no login")
