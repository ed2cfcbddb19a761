"""`User`: types a command after its preview, gives the consents that the edit implies, and does what the hints say."""

from __future__ import annotations

import re
from dataclasses import replace

from tests.faults.lives.judge import Fault, failure
from tests.faults.lives.site import FILE, Call
from tests.faults.lives.survival import CONSENT, changes_shape, survived

ROUNDS = 5
"""Runs of one command. Each refusal must bring the user a step further."""
DEPLOY, REMOVE = ("deploy", FILE), ("remove", FILE)
WITHOUT_PREVIEW = ("plan", "backup")
ENDS_SERVERS = ("stop", "remove", "reboot", "drill")
"""Verbs whose subject is that servers end or start. Their previews need not list restarts."""


def implied_consents(words, old, new):
    """The consents that somebody who types these words for this edit has to expect."""

    def changes(*sections):
        return any(old.section(name) != new.section(name) for name in sections)

    verb = words[0]
    swaps_only_replicas = "--rebalance-replicas" in words and new.replicas == 1
    is_alone = not (old.replicas and new.replicas)
    is_cache = "none" in (old.persistence, new.persistence)
    logins = ("security", "users", "settings.rename-command", "sentinel.open")
    conditions = {
        "stops-servers": verb in ("stop", "remove"),
        "restarts-without-replica": is_alone,
        "restart-loses-keys": is_cache and (is_alone or verb in ("stop", "remove")),
        "shortens-durability": changes("persistence"),
        "disconnects-clients": changes(*logins, "haproxy", "tls") or new.members < new.servers,
        "locks-out-clients": changes("security", "users"),
        "closes-used-port": changes("tls", "haproxy", "exporter"),
        "drops-last-replica": old.replicas > new.replicas == 0 or swaps_only_replicas,
        CONSENT: changes_shape(old, new) and bool(old.replicas),  # the judge checks whether a survival has ended
        "moves-most-slots": changes("leaving"),  # after failovers, that host may have most primaries
        "switches-to-valkey": old.engine[0] != new.engine[0],
        "serves-partial-data": verb == "restore",
    }
    return {name for name, is_implied in conditions.items() if is_implied}


def needs_downtime(old, new):
    """The edits of the table "Changes that need downtime" that a life draws."""
    if old.password() and not new.password():
        return True
    if old.has_tls == new.has_tls:
        return old.get("tls.port_offset") != new.get("tls.port_offset")
    return not (old if old.has_tls else new).get("tls.plain")


def may_leave_shard_in_one_zone(old, new):
    """Whether the edit gives zones to a cluster with running replicas, or lets one of its hosts leave."""
    if not (new.sharded and new.get("zones") and old.replicas):
        return False
    starts_to_leave = bool(new.get("leaving")) and not old.get("leaving")
    return not old.get("zones") or starts_to_leave


class User:
    """`is_calm`: whether nothing has harmed the deployment since a deploy has proved it.

    `has_lost_a_disk`: whether the data directory of a server was deleted since then.
    """

    def __init__(self, judge):
        self.judge, self.site, self.servers, self.application = judge, judge.site, judge.servers, judge.application
        self.is_calm, self.has_lost_a_disk = True, False

    @property
    def spec(self):
        """That of the last run that may have changed something."""
        return self.servers.specs[-1]

    def type(self, call, *, is_mistake=False, gives_up_when_killed=False):
        """Get a call carried out. Returns whether it was. Its spec may get the edits that hints ask for."""
        # The fake hosts don't refuse these edits. There, the user has read the manual.
        has_checks = self.site.has("real") or self.site.has("pods")
        is_unchecked = call.words[0] == "deploy" and not has_checks and not is_mistake
        if is_unchecked and needs_downtime(self.spec, call.spec):
            self.type(Call(REMOVE, self.spec))
        for _ in range(ROUNDS):
            outcome = self._preview_and_run(call)
            if outcome.exit is None:
                self.is_calm = False
                if gives_up_when_killed:
                    return False
                call = replace(call, killed_at=0)
            elif is_mistake:
                if outcome.exit not in (2, 4):
                    raise Fault("not-refused", f"the deploy exits with {outcome.exit}: {outcome.error}")
                return False
            elif outcome.exit == 0:
                return True
            else:
                call = self._follow(call, outcome)
        raise failure(call, outcome)

    def rebalance_replicas(self, report):
        """Type the command in the hint of `domain-shared`. Returns whether the report has that warning."""
        hints = [finding["hint"] for finding in report["findings"] if finding["code"] == "domain-shared"]
        if not hints:
            return False
        command = re.match(r"shardwright (deploy \S+ --rebalance-replicas)  ", hints[0])
        if not command:
            raise Fault("warning[domain-shared]", f"its hint is: {hints[0]}")
        self.type(Call(tuple(command[1].split()), self.spec))
        return True

    def _preview_and_run(self, call):
        judge, verb, specs = self.judge, call.words[0], self.servers.specs
        if verb in WITHOUT_PREVIEW:
            return judge.run(replace(call, killed_at=0))
        before = judge.picture()
        all_ran = self._all_run(before, call.spec)
        is_plain_deploy = verb == "deploy" and not {"--plan", "--from-backup"} & {*call.words}
        words = ("plan", *call.words[1:], "--json") if is_plain_deploy else (*call.words, *_dry_flags(verb))
        preview = judge.run(replace(call, words=words, by="", killed_at=0))
        if self.is_calm:
            judge.check_unchanged(before, "preview-changes", " ".join(words))
        earlier, survived_before = [*specs], None
        if self.is_calm and is_plain_deploy and changes_shape(self.spec, call.spec):
            survived_before = survived(self.servers, self.spec, call.spec)
        specs.append(call.spec)
        with self.application.working():
            run = judge.run(call)
        if "restart-loses-keys" in call.allow:
            self.application.losses.add("no-persistence")
        if run.exit is None:
            return run
        if run.exit in (1, 5):
            raise failure(call, run)
        if verb in ENDS_SERVERS and run.exit == 0:
            before = before._replace(processes={})
        judge.check_run(before, preview, run, is_calm=self.is_calm, all_ran=all_ran)
        if run.exit == 0 and survived_before is not None:
            judge.check_survival(survived_before, earlier[-1], call)
        if run.exit != 0 and not (run.report and run.report["run"]["changed"]):
            specs[:] = earlier
        return run

    def _all_run(self, picture, spec):
        """Spares may be stopped, unless the spec needs one of them."""
        running = [place for place in picture.processes if place in self.site.servers(spec)]
        has_sentinels = all(place in picture.processes for place in self.site.sentinels(spec))
        is_new = spec.servers > self.spec.servers or self.spec.get("leaving") != spec.get("leaving")
        return len(running) >= spec.members and has_sentinels and not is_new

    def _follow(self, call, refusal):
        """The call after the steps in the hints of its refusal."""
        codes = refusal.codes
        if "tls-changed" in codes or ("password-refused" in codes and not call.spec.password()):
            return self._after_downtime(call, refusal)
        if "password-refused" in codes:
            return self._after_demotion(call, refusal) or self._with_previous_password(call, refusal)
        if codes == {"data-dir-unmarked"} and self.has_lost_a_disk and "starts-empty" not in call.allow:
            return replace(call, allow=(*call.allow, "starts-empty"))
        if codes == {"confirmation-differs"} and "--delete-data" not in call.words:
            return self._with_deletion(call, refusal)
        implied = set()
        for old in self.servers.specs:
            implied |= implied_consents(call.words, old, call.spec)
        asked = refusal.consents - {*call.allow}
        if codes != {"hazard-not-allowed"} or not asked or asked - implied:
            raise failure(call, refusal)
        return replace(call, allow=(*call.allow, *sorted(asked)))

    def _after_downtime(self, call, refusal):
        hint = re.search(r"shardwright remove \S+ --allow (stops-servers)", refusal.error)
        if not hint or not any(needs_downtime(old, call.spec) for old in self.servers.specs):
            raise failure(call, refusal)
        self.type(Call(REMOVE, self.spec, allow=(hint[1],)))
        return call

    def _with_deletion(self, call, refusal):
        """In pods, the removal of a plain cache counts as the deletion of its data."""
        hint = re.search(r"to delete them anyway: (--delete-data) (\S+)", refusal.error)
        if not hint or call.spec.persistence != "none":
            raise failure(call, refusal)
        self.application.losses.add("no-persistence")
        return replace(call, words=(*call.words, *hint.groups()))

    def _after_demotion(self, call, refusal):
        """Deploy a removed operator with the role in the hint. None if the call removes no operator."""
        hint = re.search(r"put it back with its password and +role: (\w+)", refusal.error)
        edit = {}
        for name, role in self.spec.users.items():
            if hint and role == "operator" and call.spec.users.get(name, "none") == "none":
                edit |= self.spec.section(f"users.{name}") | {f"users.{name}.role": hint[1]}
        if not edit:
            return None
        self.type(replace(call, spec=call.spec.edited(edit)))
        return call

    def _with_previous_password(self, call, refusal):
        """After the revert of a commit that has retired a password."""
        edit = {}
        for path in re.findall(r"\b((?:security|users\.[\w-]+)\.previous)\b", refusal.error):
            owner = path.removesuffix(".previous")
            if self.spec.password(f"{owner}.password") not in ("", call.spec.password(f"{owner}.password")):
                edit[path] = self.spec.get(f"{owner}.password")
        if call.spec.edited(edit) == call.spec:
            raise failure(call, refusal)
        return replace(call, spec=call.spec.edited(edit))


def _dry_flags(verb):
    """The judge looks for each restarted server, and a list of changes names none if all restart."""
    return ("--dry", "--full") if verb in ("deploy", "apply") else ("--dry",)
