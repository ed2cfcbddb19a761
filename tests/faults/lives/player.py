"""`play`: lets a life happen on a site, step by step, until the judge finds a fault."""

from __future__ import annotations

from collections import Counter
from contextlib import ExitStack, suppress
from dataclasses import dataclass, replace

from tests.faults.lives.application import Application
from tests.faults.lives.events import BAD_DISKS, COMMANDS, CUTS, POD_FAULTS, VERBS
from tests.faults.lives.judge import Fault, Judge
from tests.faults.lives.servers import UNREACHED, Servers
from tests.faults.lives.site import FILE, Call, hosts_of
from tests.faults.lives.user import DEPLOY, User, may_leave_shard_in_one_zone, needs_downtime

SAVE_LIMIT = 60
"""Seconds for a snapshot or a rewrite of a few hundred keys."""
FAILOVER_LIMIT = 30
"""Seconds, on top of `down_after`, in which Sentinels notice that their primary answers as a replica, and give it up."""
SAVING = ("rdb_bgsave_in_progress", "aof_rewrite_in_progress", "aof_rewrite_scheduled")


@dataclass(frozen=True)
class Result:
    """`steps` counts those that have begun. The first deploy is none."""

    steps: int
    fault: Fault | None
    excused: Counter


def play(life, site):
    with site, ExitStack() as cuts:
        player = _Player(life, site, cuts)
        try:
            player.play()
        except Fault as fault:
            site.note(f"FAULT {fault}")
            site.keep_logs()
            return Result(player.steps, fault, player.judge.excused)
    return Result(player.steps, None, player.judge.excused)


class _Player:
    """`commits` are the specs that a revert goes back through. `cuts` holds the links that are still broken.

    `refused` is the spec of a mistake that is still in Git. `may_share_zone` says whether a commit since the last
    check may have left a shard in one zone.
    """

    def __init__(self, life, site, cuts):
        self.life, self.site, self.cuts, self.steps = life, site, cuts, 0
        self.servers = Servers(site, life.first_spec)
        self.application = Application(self.servers, life.clients, life.seed)
        self.judge = Judge(self.servers, self.application)
        self.user = User(self.judge)
        self.commits, self.refused = [life.first_spec], None
        self.may_share_zone = False

    def play(self):
        self._deploy()
        has_writes = True
        for step in self.life.steps:
            self.steps += 1
            self.site.note(f"STEP {self.steps}: {step}")
            if has_writes:
                self.application.write()
            getattr(self, f"_{step.do}")(step)
            # The next thing meets the files as the operator's command has left them.
            has_writes = not (step.do == "command" and step.unnoticed)
        if not self.user.is_calm:
            self._deploy()
        self.judge.compare_with_fresh(self.user.spec)
        self.judge.check_warnings()

    def _deploy(self):
        self._type(Call(DEPLOY, self.user.spec))
        self._judge()

    def _type(self, call, **options):
        self.refused = None
        if not self.user.is_calm:
            self._heal()
        return self.user.type(call, **options)

    def _heal(self):
        """People come after the links are back, and after the servers have done what they do by themselves."""
        self.cuts.close()
        with self.application.working():
            self.site.sleep(self.site.node_timeout)

    def _judge(self, *, is_after_deploy=True):
        self.servers.specs[:] = [self.user.spec]
        self.user.is_calm, self.user.has_lost_a_disk = True, False
        spec, may_share_zone = self.user.spec, self.may_share_zone
        self.may_share_zone = False
        report = self.judge.check_deployment(spec, is_after_deploy=is_after_deploy, may_share_zone=may_share_zone)
        if may_share_zone and self.user.rebalance_replicas(report):
            self._judge()

    def _commit(self, step):
        self._deploy_commit(step, self.commits[-1].edited(*step.edits))

    def _revert(self, step):
        self._deploy_commit(step, self.commits[-1].reverted(self.commits[-2:][0]))

    def _deploy_commit(self, step, spec):
        # These edits are mistakes only for servers that exist. After a removal, a killed deploy may have made none.
        needs_servers = step.mistake and any({"port", "tls", "replicas"} & edit.keys() for edit in step.edits)
        if needs_servers and any(needs_downtime(old, self.user.spec) for old in self.servers.specs):
            self._deploy()
        # `apply` needs running servers.
        verb = step.what if step.what and self.user.is_calm else "deploy"
        call = Call((verb, FILE), spec, by=step.by, clone=step.clone, killed_at=step.killed_at)
        is_done = self._type(call, is_mistake=step.mistake, gives_up_when_killed=step.unnoticed)
        if step.mistake:
            self.judge.check_reasons(spec, [self.commits[-1].edited(edit) for edit in step.edits])
            if step.unnoticed:
                self.refused = spec
            else:
                self._deploy()
            return
        self.may_share_zone |= may_leave_shard_in_one_zone(self.commits[-1], spec)
        self.commits.append(self.user.spec)
        if is_done and verb == "apply":
            self._judge_apply()
            self._deploy()
        elif is_done:
            self._judge()

    def _judge_apply(self):
        """The files are still the old ones, but clients must be served."""
        spec = self.user.spec
        if spec.section("haproxy"):  # it takes this long to drop a server whose checks fail
            self.site.sleep(spec.get("sentinel.down_after", self.site.node_timeout) + 2)
        self.judge.check_data(spec)
        self.judge.check_urls(spec)

    def _verb(self, step):
        verb = VERBS[step.what]
        if step.what == "restore keys" and self.life.clients == "none":
            return  # a pattern that matches no key is rightly refused
        # The other verbs are for a deployment that works.
        if not self.user.is_calm and step.what != "deploy":
            self._deploy()
        spec, before = self.user.spec, self.judge.picture()
        for number, line in enumerate(verb.lines):
            call = Call(self._words(line, step), spec, by=step.by, clone=step.clone)
            if verb.only_reads:
                self.judge.read(call)
            elif step.what in ("rebuild", "restore keys"):
                self._type_without_clients(call)
            else:
                call = replace(call, clone="") if "--out" in line else call
                self._type(replace(call, killed_at=step.killed_at if number == 0 else 0))
        if step.what == "drill":
            self.application.losses.add("unconfirmed-writes")
        if verb.only_reads:
            self.judge.check_unchanged(before, "reading-changes", step.what)
            self.judge.check_data(spec)
        elif step.what == "switch over" and self._is_primary_outside_zone():
            # The next deploy moves the primary back, so only the one after it must change nothing.
            self.judge.check_data(spec)
            self._deploy()
            if self._is_primary_outside_zone():
                raise Fault("not-deployed", "the deploy has not moved the primary back to primary_zone")
        elif self.user.is_calm:
            if call.words[0] == "restart" and spec.sharded and self.site.has("pods"):
                self._let_reconciler_spread()
            self._judge(is_after_deploy=call.words[0] == "deploy")
        else:
            self._deploy()

    def _let_reconciler_spread(self):
        """Its next deploy may undo failovers, but must change nothing else."""
        spec = self.user.spec
        self.judge.check_data(spec)
        before, primaries = self.judge.picture(), self._holders("primary")
        with self.application.working():
            report = self.judge.succeed(Call(DEPLOY, spec)).report
        self.judge.check_only_roles_changed(before)
        if self._holders("primary") != primaries:
            self.judge.excuse("even-primaries")
        elif report["run"]["changed"]:
            raise Fault("second-deploy-changes", "; ".join(report["run"]["steps"]))

    def _is_primary_outside_zone(self):
        """Whether `primary_zone` has a replica, but not the primary."""
        spec = self.user.spec
        if not spec.get("primary_zone"):
            return False
        hosts = {host["name"] for host in hosts_of(spec, str) if host.get("zone") == spec.get("primary_zone")}

        def is_inside(role):
            return any(place.name.partition(":")[0] in hosts for place in self._holders(role))

        return is_inside("replica") and not is_inside("primary")

    def _type_without_clients(self, call):
        """What clients write or delete after a backup is not in it, so the user stops them."""
        clients, self.application.clients = self.application.clients, "idle"
        self._type(call)
        self.application.clients = clients

    def _words(self, line, step):
        backups = self.site.directory / "backups"
        names = {"file": FILE, "name": self.user.spec.name, "backups": backups}
        names["backup"] = max(backups.glob(f"{self.user.spec.name}-*"), default="")
        for role in ("server", "replica"):
            if f"{{{role}}}" in line:
                names[role] = self._victim(role, step.pick).name
        return tuple(word.format(**names) for word in line.split())

    def _holders(self, role):
        if role == "sentinel":
            return self.servers.sentinels
        shards = self.servers.shards()
        primaries = [shard.primary for shard in shards]
        replicas = [replica for shard in shards for replica in shard.replicas]
        if role == "all":
            return [
                *primaries,
                *replicas,
                *(place for place in self.servers.places if place not in (*primaries, *replicas)),
            ]
        return {"primary": primaries, "replica": replicas, "server": [*primaries, *replicas]}[role]

    def _victim(self, role, pick):
        """None if no server has this role."""
        holders = self._holders(role)
        return holders[pick % len(holders)] if holders else None

    def _command(self, step):
        command = COMMANDS[step.what]
        words = [str(word).format(primary_name=self.user.spec.primary_name) for word in command.words]
        places = self._holders("all") if command.to == "all" else [self._victim(command.to, step.pick)]
        for place in filter(None, places):
            self.site.note(f"{place.name}> {' '.join(words)}")
            # An operator shrugs at a server that is down, or that refuses.
            with suppress(*UNREACHED), self.servers.open(place) as server:
                server.call(*words)
                if words[0].startswith("BG"):
                    self._await_save(server)
        if words[:2] == ["CONFIG", "SET"]:
            self.judge.set_by_hand[words[2]] = words[3]
        if "FAILOVER" in words or "RESET" in words:
            self.application.losses.add("unconfirmed-writes")
            self.user.is_calm = False
            with self.application.working():
                self.site.sleep(2 * self.site.node_timeout)
        if not step.unnoticed:
            self._deploy()

    def _await_save(self, server):
        end = self.site.now() + SAVE_LIMIT
        while any(server.info("persistence")[name] != "0" for name in SAVING) and self.site.now() < end:
            self.site.sleep(0.1)
        self.site.sleep(1.1)  # an operator takes longer than the clocks of files can tell apart

    def _fault(self, step):
        if step.what == "outage":
            self._outage()
        elif victim := self._victim(step.victim, step.pick):
            self._harm(step, victim)
        self.user.is_calm = False
        if self.refused is not None:
            self._await_repairs()
        if not step.unnoticed:
            self._deploy()

    def _await_repairs(self):
        """The first deploy may have to make a pod. That starts a second one, which lets it join. So does a failover."""
        for _ in range(2):
            self._heal()
            self.judge.run(Call(DEPLOY, self.refused))
            self._pass(2 * self.site.node_timeout)
            end = self.site.now() + FAILOVER_LIMIT
            while not self.servers.shards() and self.site.now() < end:
                self._pass(1)
        # Repairs don't finish a killed deploy. Only the next good commit does.
        if len(self.servers.specs) == 1:
            self.judge.check_data(self.user.spec)

    def _outage(self):
        self.site.sleep(1.1)
        self.site.kill([*self.servers.places, *self.servers.sentinels])
        self.cuts.close()
        self._note_crash_of_all_copies()

    def _note_crash_of_all_copies(self):
        for spec in self.servers.specs:
            if spec.persistence != "aof":
                self.application.losses.add("no-persistence" if spec.persistence == "none" else "only-snapshots")

    def _harm(self, step, victim):
        site, name, seconds = self.site, step.what, step.lasts * self.site.node_timeout
        is_only_copy = any(not spec.replicas for spec in self.servers.specs)
        if is_only_copy and name in (*BAD_DISKS, "lose-node"):
            return
        site.note(f"{name} {victim.name}")
        if (step.victim == "primary" or name in site.wide_faults) and not is_only_copy:
            self.application.losses.add("unconfirmed-writes")
        if step.victim == "primary" and is_only_copy and name != "freeze":
            self._note_crash_of_all_copies()
        if name == "older-disk":
            site.copy_disk(victim)
            self.application.write()
        if name in ("freeze", "cut-and-kill", *CUTS, *POD_FAULTS):
            server = self.cuts.enter_context(self.servers.open(victim))
            self.cuts.enter_context(site.disturbed(CUTS[0] if name == "cut-and-kill" else name, victim, server))
            self._pass(seconds)
            if name in CUTS and step.unnoticed:
                return
            if name == "cut-and-kill":
                site.kill([victim])
            self.cuts.close()
            return
        with self.application.working():
            site.kill([victim])
            if name in BAD_DISKS:
                site.spoil(name, victim)
                self.user.has_lost_a_disk |= name == "reinstall"
            if name == "crash":
                site.start(victim)
        self._pass(seconds)

    def _pass(self, seconds):
        with self.application.working():
            self.site.sleep(seconds)
