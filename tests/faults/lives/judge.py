"""`Judge`: what must hold after each run, after each step, and at the end of a life.

It reads exit codes, the documented JSON, the files of the hosts and the servers' replies. It imports nothing of the
product. It demands only what holds whatever the timing, and raises `Fault` at the first step that breaks a rule.
"""

from __future__ import annotations

import json
import re
import shutil
from collections import Counter
from difflib import unified_diff
from hashlib import sha256
from itertools import groupby
from typing import NamedTuple
from urllib.parse import unquote, urlsplit

from tests.faults.checker import Unsettled
from tests.faults.history import slot_of
from tests.faults.lives.excuses import EXCUSES
from tests.faults.lives.servers import UNREACHED
from tests.faults.lives.site import FILE, SENTINEL_OFFSET, Call
from tests.faults.lives.survival import CONSENT, survived
from tests.faults.wire import Refusal

CATCH_UP = 30
"""Seconds for replicas to get the last writes, and for proxies to find the primary."""
OF_THE_ROLE = ("replicaof", "slaveof")
"""Settings in which a primary differs from its replicas."""
ONLY_WITH_TLS = ("tls-auth-clients", "tls-ca-cert-file", "tls-cert-file", "tls-key-file")
LAST_CONSENTS = {"disconnects-clients", "locks-out-clients"}
SIDECAR, STRANGER = "shardwright:member:sidecar", "shardwright:member:stranger"
MEMBER_ID = re.compile(r"shardwright:member:replication:([\w-]+\.[0-9a-f]{12})\b")


class Fault(Exception):
    """A broken rule. `kind` names the rule, and the code if an error has broken it."""

    def __init__(self, kind, text):
        super().__init__(f"{kind}: {text}")
        self.kind = kind


class Picture(NamedTuple):
    """All that a run may change, apart from keys."""

    processes: dict
    files: dict


def tagged(kind, codes):
    return f"{kind}[{','.join(sorted(codes))}]"


class Judge:
    """The judge of one life.

    Attributes:
        excused: how often each of the `EXCUSES` was needed.
        warnings: those that nothing explains. They fail the life only at its end, so that they hide no worse fault.
        set_by_hand: the settings that an operator has given to servers.
    """

    def __init__(self, servers, application):
        self.site, self.servers, self.application = servers.site, servers, application
        self.excused, self.warnings = Counter(), {}
        self.set_by_hand, self._has_lost_a_primary = {}, False
        self._former_logins = set()
        self._first_servers = self.site.servers(servers.specs[0])
        self._is_single = False
        self._unretired = set()

    def excuse(self, name):
        assert name in EXCUSES, name
        self.site.note(f"excused: {name}")
        self.excused[name] += 1

    def picture(self):
        # The copies of nodes.conf have the roles and IDs, which the servers change by themselves.
        files = {name: text for name, text in self.site.files().items() if not name.endswith(".nodes.conf")}
        return Picture(self.servers.processes(), files)

    def run(self, call):
        """Run a call that may fail, but must neither crash nor hang."""
        self._former_logins |= _logins_of(call.spec)
        try:
            outcome = self.site.run(call)
        except TimeoutError as error:
            raise Fault("hangs", f"{' '.join(call.words)}: {error}") from None
        if "Traceback (most recent call last)" in outcome.stdout + outcome.stderr:
            raise Fault("traceback", outcome.stderr[-500:])
        self._unretired |= _hashes_in(call.spec, "password")
        if call.words[0] == "deploy" and outcome.exit == 0:
            self._unretired -= _hashes_in(call.spec, "retired")
        return outcome

    def succeed(self, call):
        outcome = self.run(call)
        if outcome.exit != 0:
            raise failure(call, outcome)
        return outcome

    def read(self, call):
        """Run a command that only reads. `drift` may list what stays on purpose, and nothing else."""
        outcome = self.run(call)
        rows = json.loads(outcome.stdout)["drift"] if call.words[0] == "drift" and outcome.exit == 1 else ()
        if outcome.exit != 0 and not rows:
            raise failure(call, outcome)
        for row in rows:
            if row["name"] in self.set_by_hand and not call.spec.get(f"settings.{row['name']}"):
                self.excuse("set-by-hand")
            else:
                raise Fault(f"drift[{row['code']}]", json.dumps(row))

    # After a run.

    def check_unchanged(self, before, kind, why):
        if differences := _differences(before, self.picture()):
            raise Fault(kind, f"{why}: {'; '.join(differences[:5])}")

    def check_only_roles_changed(self, before):
        if differences := _differences(_without_roles(before), _without_roles(self.picture())):
            raise Fault("second-deploy-changes", "; ".join(differences[:5]))

    def check_run(self, before, preview, run, *, is_calm, all_ran):
        """Compare a run with its preview. `all_ran` says whether the preview could ask all servers of the spec."""
        is_whole = is_calm and all_ran
        # What a preview can't see may hide a refusal, but is no reason for one. After a fault, the servers still change.
        refuses_alone = is_calm and preview.exit != 0 and run.exit == 0
        asks_at_the_end = bool(run.consents) and run.consents <= LAST_CONSENTS and "all else is done" in run.error
        if (preview.exit, preview.consents) != (run.exit, run.consents):
            if is_whole or refuses_alone:
                text = f"the preview exits with {preview.exit}, the run with {run.exit}: {run.error or preview.error}"
                raise Fault(
                    tagged("preview-differs", preview.consents ^ run.consents or run.codes ^ preview.codes), text
                )
            self.excuse("unseen-servers")
        if run.exit != 0 and _differences(before, self.picture()):
            if is_whole and not asks_at_the_end:
                self.check_unchanged(before, tagged("refusal-changes", run.consents or run.codes), run.error)
            self.excuse("last-step" if asks_at_the_end else "unseen-servers")
        if run.exit == 0:
            self._check_restarts(before, preview, is_whole=is_whole)

    def check_survival(self, before, old, call):
        """An edit of the spec `old` has needed its consent exactly if it has ended one of the survivals `before`."""
        after = survived(self.servers, call.spec, call.spec)
        if after is None:  # `check_deployment` says what is missing
            return
        ended, has_asked = before - after, CONSENT in call.allow
        if has_asked and not ended:
            raise Fault("asks-in-vain", f"the deployment has survived {sorted(before)}, and survives {sorted(after)}")
        if ended and not has_asked:
            if not self.site.has("unread-nodes") or call.spec.members <= old.members:
                raise Fault("survival-ended", f"nobody was asked, but a lost {' or '.join(sorted(ended))} is fatal now")
            self.excuse("unread-nodes")

    def check_reasons(self, spec, parts):
        """The refusal of a spec names the reasons of all `parts`: those are specs with only one of its mistakes."""
        if len(parts) < 2:
            return
        whole, *alone = (self.run(Call(("plan", FILE, "--json"), one)) for one in (spec, *parts))
        for part in alone:
            # A file that does not load is not compared with the servers.
            if part.exit == whole.exit and (hidden := part.codes - whole.codes):
                raise Fault(tagged("reason-hidden", hidden), whole.error)

    def _check_restarts(self, before, preview, *, is_whole):
        after = self.servers.processes()
        restarted = [place for place, old in before.processes.items() if after.get(place, old).run_id != old.run_id]
        # A Sentinel restarts with its pod.
        names = [place.name.partition("/")[0] if self.site.has("pods") else place.name for place in restarted]
        if unnamed := [name for name in names if not _names_restart(preview, name)]:
            if is_whole:
                raise Fault("restart-not-named", f"the preview does not restart {unnamed}")
            self.excuse("unseen-servers")

    # After a step.

    def check_deployment(self, spec, *, is_after_deploy=True, may_share_zone=False):
        """The rules for a deployment that a deploy or another verb has just proved. Returns the second deploy's report.

        With `may_share_zone`, the caller must follow the hint of `domain-shared`, and then check again.
        """
        self.check_data(spec)
        before = self.picture()
        self._check_settings(spec, before.processes)
        self._check_logins(spec)
        report = self.succeed(Call(("deploy", FILE), spec)).report
        was_single, self._is_single = self._is_single, spec.mode == "standalone"
        if was_single and not self._is_single and any("gets the watcher" in step for step in report["run"]["steps"]):
            self.excuse("watcher-later")
            return self.check_deployment(spec)
        if report["run"]["changed"]:
            changes = [*(change["change"] for change in report["run"]["host_changes"]), *report["run"]["steps"]]
            only_copies = bool(changes) and all(change.startswith("copy nodes.conf") for change in changes)
            if is_after_deploy or not only_copies:
                raise Fault("second-deploy-changes", "; ".join(changes[:5]))
            self.excuse("node-lists")
        self.check_unchanged(before, "second-deploy-changes", "it says that it has changed nothing")
        self._note_warnings(spec, report, may_share_zone=may_share_zone)
        self.check_urls(spec)
        return report

    def check_data(self, spec):
        shards, values, libraries = self._patiently("not-deployed", lambda: self._read_data(spec))
        self._has_lost_a_primary |= "unconfirmed-writes" in self.application.losses
        problems, excuses = self.application.compare(values, libraries)
        if problems:
            raise Fault(problems[0].kind, f"{len(problems)} such as {problems[0].text}")
        for name in excuses:
            self.excuse(name)
        self.application.meet(shards)

    def _patiently(self, kind, read):
        end = self.site.now() + CATCH_UP
        while True:
            try:
                return read()
            except (Unsettled, *UNREACHED) as reason:
                if self.site.now() > end:
                    raise Fault(kind, str(reason)) from None
                self.site.sleep(0.5)

    def _read_data(self, spec):
        shards = self.servers.shards()
        if [len(shard.replicas) for shard in shards] != [spec.replicas] * spec.shards:
            raise Unsettled(f"the shards are {[(shard.primary.name, len(shard.replicas)) for shard in shards]}")
        counts = [len(shard.slots) for shard in shards]
        if sum(counts) != 16384 or min(counts) < 0.97 * 16384 / spec.shards:
            raise Unsettled(f"the primaries have {counts} slots")
        for sentinel in self.site.sentinels(spec):
            if self.servers.at(*self.servers.named_primary(sentinel)) != shards[0].primary:
                raise Unsettled(f"{sentinel.name} does not name {shards[0].primary.name}")
        values, libraries = {}, []
        for shard in shards:
            data = self.servers.data(shard.primary)
            for replica in shard.replicas:
                if self.servers.data(replica) != data:
                    raise Unsettled(f"{replica.name} has other data than its primary {shard.primary.name}")
            if strays := [key for _, key in data[0] if slot_of(key) not in shard.slots]:
                raise Fault("stray-key", f"{shard.primary.name} has {strays[0]}, but not its slot")
            values |= data[0]
            libraries.append(data[1])
        return shards, values, libraries

    def _members(self):
        return [place for shard in self.servers.shards() for place in (shard.primary, *shard.replicas)]

    def _check_settings(self, spec, processes):
        hosts = self.site.document(spec).get("hosts", ())
        leaving = {host["address"] for host in hosts if host.get("leaving")}
        for place in self._members():
            if place.host in leaving:
                raise Fault("not-deployed", f"{place.name} is still a member")
            _require(place, processes[place].settings, _wanted_settings(spec))
            with self.servers.open(place) as server:
                info = server.info("server")
            product = info.get("server_name", "redis")
            series = info[f"{product}_version"].rpartition(".")[0]
            _require(place, {"engine": (product, series)}, {"engine": spec.engine})
        for place in self.site.sentinels(spec):
            _require(place, processes[place].settings, _wanted_options(spec))

    def _check_logins(self, spec):
        owners = {"default": "security", **{name: f"users.{name}" for name in spec.users}}
        for place in self._members():
            for name, path in owners.items():
                for field, is_valid in (("password", True), ("previous", True), ("retired", False)):
                    password = spec.password(f"{path}.{field}")
                    if password and self._accepts(place, spec, (name, password)) != is_valid:
                        raise Fault(
                            "wrong-login", f"{place.name} {'refuses' if is_valid else 'accepts'} {path}.{field}"
                        )
            if spec.password() and self._accepts(place, spec, ("default", "")):
                raise Fault("wrong-login", f"{place.name} needs no password")
        if not spec.password() and not spec.users:
            return  # an open server takes any password
        for place in (*self._members(), *self.site.sentinels(spec)):
            for name, password in sorted(self._former_logins - _logins_of(spec)):
                # The reconciler keeps a replaced password for a day. Open Sentinels take any.
                may_stay = (
                    self.site.has("secrets") and spec.users.get(name, "" if name == "default" else "none") != "none"
                )
                is_open = name == "default" and (spec.get("sentinel.open") or spec.get("security.open"))
                if not may_stay and not is_open and self._accepts(place, spec, (name, password)):
                    raise Fault("wrong-login", f"{place.name} accepts a former login of {name}")

    def _accepts(self, place, spec, login):
        try:
            self.servers.log_in(place, spec, login).close()
        except Refusal:
            return False
        return True

    def _note_warnings(self, spec, report, *, may_share_zone):
        warnings = {one["code"]: one["message"] for one in report["findings"] if one["severity"] == "warning"}
        for text in report["run"]["warnings"]:
            warnings |= dict.fromkeys(re.findall(r"\[([a-z-]+)\]", text) or [text], text)
        for code, text in warnings.items():
            if code == "user-in-use" and any(f"the user {name} " in text for name in self._linked_users()):
                self.excuse("linked-user")
            elif code == "newer-files-aside" and self._has_lost_a_primary:
                self.excuse("writes-aside")
            elif code == "keys-missing" and self.excused["only-snapshots"]:
                self.excuse("only-snapshots")  # the warning is true
            elif code == "domain-shared" and may_share_zone:
                self.excuse("replicas-stay")
            elif code not in self.site.warnings or not self.site.warnings[code](spec):
                self.warnings.setdefault(code, text)

    def check_urls(self, spec):
        """Each URL of `connect` leads to a server that serves this login."""
        user = ("--user", "shop") if spec.users.get("shop") == "app" else ()
        reveal = ("--password",) if spec.password() else ()
        connection = json.loads(self.succeed(Call(("connect", FILE, "--json", *reveal, *user), spec)).stdout)
        is_sentinel = connection["primary_name"] is not None and spec.mode == "sentinel"
        question = ("SENTINEL", "GET-MASTER-ADDR-BY-NAME", connection["primary_name"]) if is_sentinel else ("PING",)
        questions = {server["url"]: question for server in connection["servers"]}
        questions |= {proxy["url"]: ("PING",) for proxy in connection["proxies"]}
        questions |= dict.fromkeys(connection["read_urls"], ("PING",))
        if not connection["client_urls"] or not questions.keys() >= {*connection["client_urls"]}:
            raise Fault("url-fails", f"the URLs for clients are {connection['client_urls']}")
        for url, words in questions.items():
            self._patiently("url-fails", lambda url=url, words=words: self._ask(url, words))

    def _ask(self, url, words):
        parts = urlsplit(url)
        try:
            with self.site.connect(parts.hostname, parts.port, tls=parts.scheme == "rediss") as server:
                if parts.password:
                    server.call("AUTH", *filter(None, (unquote(parts.username), unquote(parts.password))))
                if not server.call(*words):
                    raise Refusal("an empty reply")
        except UNREACHED as error:
            raise Unsettled(f"{url}: {error!r}") from None

    # At the end.

    def check_warnings(self):
        if self.warnings:
            raise Fault(tagged("warning", self.warnings), "; ".join(self.warnings.values()))

    def compare_with_fresh(self, spec):
        """Replace the deployment by a first deploy of its spec, and compare the two. Their members may be others."""
        old, members = self.picture(), {*self._members(), *self.site.sentinels(spec)}
        linked = self._linked_users()
        self.site.wipe()
        shutil.rmtree(self.site.home / "reports", ignore_errors=True)  # they name the backups of the life
        self.site.note("a fresh deploy of the last spec")
        self.succeed(Call(("deploy", FILE), spec))
        fresh = self.picture()
        members &= {*self._members(), *self.site.sentinels(spec)}
        old_id, fresh_id = _member_id(old), _member_id(fresh)
        if old_id and fresh_id and old_id != fresh_id and self.site.servers(spec) != self._first_servers:
            old = _with_member_id(old, old_id, fresh_id)
            self.excuse("first-hosts")
        if self.site.has("secrets"):
            self._forget_replaced_passwords(spec, old.files, fresh.files)
        pictures = []
        for picture in (old, fresh):
            processes = {place: _without_chance(picture.processes[place], self.site.by_chance) for place in members}
            pictures.append(
                Picture(processes, {name: _file_without_chance(text) for name, text in picture.files.items()})
            )
        for place in members:
            process, fresh_process = (picture.processes[place] for picture in pictures)
            for one in (process, fresh_process):
                _keep_only_effects(one.settings)
                _drop_needless_rules(one.users)
                _sort_rules(one.users)
            has_several = sum(rule.startswith("#") for rule in process.users["default"]) > 1
            if has_several and process.settings.get("requirepass") != fresh_process.settings.get("requirepass"):
                process.settings["requirepass"] = fresh_process.settings["requirepass"]
                self.excuse("two-passwords")
            self._forget_switched_off(process.users, fresh_process.users, linked)
            # On the fakes, Sentinels have no identity. So only a server that has started without them has this user.
            if not self.site.has("real") and spec.mode == "sentinel":
                process.users.pop(STRANGER, None)
            for name, value in self.set_by_hand.items():
                if process.settings.get(name) == value and not spec.get(f"settings.{name}"):
                    process.settings[name] = fresh_process.settings[name]
                    self.excuse("set-by-hand")
        has_hosts_without_sentinel = spec.mode == "sentinel" and spec.servers > 3
        for name in pictures[0].files.keys() - fresh.files.keys():
            if has_hosts_without_sentinel and ("sentinel" in name or str(spec.port + SENTINEL_OFFSET) in name):
                del pictures[0].files[name]
                self.excuse("former-sentinel")
        if differences := _differences(*pictures):
            raise Fault("differs-from-fresh", f"the life has -, a fresh deploy +: {'; '.join(differences[:5])}")

    def _forget_replaced_passwords(self, spec, files, fresh_files):
        """The reconciler keeps a replaced password in the `user` lines for a day, unless a commit retires it."""
        replaced = self._unretired - _hashes_in(spec, "password", "previous", "retired")
        for name in files.keys() & fresh_files.keys():
            lines = []
            for line in files[name].split("\n"):
                words = line.split(" ")
                if words[0] != "user" or replaced.isdisjoint(words):
                    lines.append(line)
                    continue
                self.excuse("replaced-password")
                # With one password, `requirepass` may be enough for `default`.
                if words[1] != "default" or "\nuser default " in fresh_files[name]:
                    lines.append(" ".join(word for word in words if word not in replaced))
            files[name] = "\n".join(lines)

    def _linked_users(self):
        """The users that replicas have logged in as, for the links that they have now."""
        users = set()
        for shard in self.servers.shards():
            with self.servers.open(shard.primary) as server:
                users.update(re.findall(r" flags=S\b.*? user=(\S+)", server.call("CLIENT", "LIST")))
        return users

    def _forget_switched_off(self, users, fresh_users, linked):
        for name in [name for name, rules in users.items() if "off" in rules]:
            if "off" in fresh_users.get(name, ()):
                users[name] = fresh_users[name]  # the rights of a user who can't log in have no effect
            elif name in linked and name not in fresh_users:
                del users[name]
                self.excuse("linked-user")


def failure(call, outcome):
    """The fault of a call that should have succeeded."""
    findings = (outcome.report or {}).get("findings", ())
    errors = {one["code"]: one["message"] for one in findings if one["severity"] == "error"}
    text = outcome.error or "; ".join(errors.values()) or (outcome.stdout + outcome.stderr)[-1000:]
    codes = outcome.consents or outcome.codes or errors
    return Fault(tagged("fails", codes), f"`{' '.join(call.words)}` exits with {outcome.exit}: {text}")


def _logins_of(spec):
    """Each user with each password that it may log in with."""
    owners = {name: f"users.{name}" for name in spec.users} | {"default": "security"}
    logins = set()
    for name, path in owners.items():
        if spec.users.get(name) != "none":
            logins.update((name, spec.password(f"{path}.{field}")) for field in ("password", "previous"))
    return {(name, password) for name, password in logins if password}


def _hashes_in(spec, *fields):
    """The passwords in these fields of all users, as rules of an ACL."""
    passwords = [spec.password(path) for path in spec.fields if path.rpartition(".")[2] in fields]
    return {f"#{sha256(password.encode()).hexdigest()}" for password in passwords}


def _names_restart(preview, name):
    """Only `plan` has JSON. The previews of other verbs must at least name the server."""
    if not preview.stdout.startswith("{"):
        return name in preview.stdout
    steps = [step for phase in json.loads(preview.stdout)["phases"] for step in phase["steps"]]
    return any(step["kind"] == "Restart" and step["node"] == name for step in steps)


def _require(place, found, wanted):
    for name, value in wanted.items():
        if found.get(name) != value:
            raise Fault("not-deployed", f"{place.name} has {name} {found.get(name)}, wanted {value}")


def _wanted_settings(spec):
    """As CONFIG GET shows them."""
    wanted = {path.removeprefix("settings."): str(value) for path, value in spec.section("settings").items()}
    wanted.pop("rename-command", None)
    if "maxmemory" in wanted:
        wanted["maxmemory"] = str(int(wanted["maxmemory"].removesuffix("mb")) << 20)
    wanted["appendonly"] = "yes" if spec.persistence == "aof" else "no"
    if spec.persistence == "aof":
        wanted["appendfsync"] = spec.get("persistence.fsync", "everysec")
    if spec.get("persistence.save") is not None:
        wanted["save"] = " ".join(spec.get("persistence.save"))
    if spec.has_tls:
        wanted["tls-auth-clients"] = spec.get("tls.auth_clients", "optional")
    return wanted


def _wanted_options(spec):
    wanted = {}
    for field, option, factor in (
        ("quorum", "quorum", 1),
        ("down_after", "down-after-milliseconds", 1000),
        ("failover_timeout", "failover-timeout", 1000),
        ("parallel_syncs", "parallel-syncs", 1),
    ):
        if value := spec.get(f"sentinel.{field}"):
            wanted[option] = str(value * factor)
    return wanted


def _without_chance(process, by_chance):
    """A process without what each first deploy draws: its ID, its role, and the password of the sidecars."""
    settings = {name: value for name, value in process.settings.items() if name not in (*OF_THE_ROLE, *by_chance)}
    users = {}
    for name, rules in process.users.items():
        hashes = [] if name == SIDECAR else sorted(rule for rule in rules if rule.startswith("#"))
        users[name] = [*hashes, *(rule for rule in rules if not rule.startswith("#"))]
    return process._replace(run_id="", settings=settings, users=users)


def _keep_only_effects(settings):
    """A change of TLS needs no restart, so it can leave other values with the same effect as those of a start."""
    if settings.get("tls-port") == "0":
        for name in ONLY_WITH_TLS:
            settings.pop(name, None)
    if "cluster-port" in settings:
        client_port = int(settings["tls-port" if settings.get("tls-cluster") == "yes" else "port"])
        announced, own = int(settings.pop("cluster-announce-bus-port", 0)), int(settings.pop("cluster-port"))
        settings["the bus port that peers learn"] = announced or own or client_port + 10_000


def _drop_needless_rules(users):
    """A command that was once disabled may still be named in the rules of a user who lacks its whole category.

    Redis 7.0 lists `sanitize-payload` only after a `reset` of the user. Only its opposite has an effect.
    """
    for rules in users.values():
        if "sanitize-payload" in rules:
            rules.remove("sanitize-payload")
        for command in ("flushall", "keys", "config"):
            if "-@dangerous" in rules and f"+{command}" not in rules and f"-{command}" in rules:
                rules.remove(f"-{command}")


def _sort_rules(users):
    """Redis 7.0 lists rules in another order in each process. Their order has an effect only where they overlap."""
    for name, rules in users.items():
        users[name] = []
        for kind, group in groupby(rules, _kind_of_rule):
            neighbours = list(group)
            if kind == "command":
                neighbours = _by_command(neighbours)
            elif kind == "+@":
                neighbours.sort()
            users[name] += neighbours


def _kind_of_rule(rule):
    return "command" if re.match(r"[+-]\w", rule) else rule[:2]


def _by_command(rules):
    """The rules for a command and for its subcommands keep their order."""
    names = {rule[1:] for rule in rules}

    def key(rule):
        command = rule[1:].partition("|")[0]
        return command if command in names else rule[1:]

    return sorted(rules, key=key)


def _without_roles(picture):
    processes = {}
    for place, process in picture.processes.items():
        settings = {name: value for name, value in process.settings.items() if name not in OF_THE_ROLE}
        processes[place] = process._replace(settings=settings)
    return Picture(processes, picture.files)


def _member_id(picture):
    """The ID in the names of the members' users; empty if they have none."""
    found = MEMBER_ID.search(repr(picture.processes))
    return found[1] if found else ""


def _with_member_id(picture, old, new):
    """The ID also picks the public password of open Sentinels, which is the only one that `STRANGER` lacks."""
    old_password, new_password = (f"shardwright:open:{sha256(one.encode()).digest()[0]:03}" for one in (old, new))
    old_rule, new_rule = (f"#{sha256(one.encode()).hexdigest()}" for one in (old_password, new_password))
    swapped = {old_rule: new_rule, new_rule: old_rule}  # without Sentinels, it has both

    def renamed(text):
        return text.replace(old, new).replace(old_password, new_password)

    processes = {}
    for place, process in picture.processes.items():
        settings = {name: renamed(value) for name, value in process.settings.items()}
        users = {renamed(name): rules for name, rules in process.users.items()}
        if STRANGER in users:
            users[STRANGER] = [swapped.get(rule, rule) for rule in users[STRANGER]]
        processes[place] = process._replace(settings=settings, users=users)
    return Picture(processes, {name: renamed(text) for name, text in picture.files.items()})


def _file_without_chance(text):
    """A file without the sidecars' password, and without its certificates and their hashes: any valid one may stay."""
    text = re.sub(r"(?s)(-----BEGIN [A-Z ]+-----).*?-----END", r"\1", text)
    return re.sub(r"\b[0-9a-f]{16,}\b", "RANDOM", text)


def _differences(old, new):
    found = []
    for place in {**old.processes, **new.processes}:
        before, after = old.processes.get(place), new.processes.get(place)
        if before is None or after is None or before.run_id != after.run_id:
            found.append(f"{place.name} has started or stopped")
            continue
        for was, now in ((before.settings, after.settings), (before.users, after.users)):
            names = [name for name in {**was, **now} if was.get(name) != now.get(name)]
            found += [f"{name} on {place.name}: -{was.get(name)} +{now.get(name)}" for name in names]
    for name in sorted({*old.files, *new.files}):
        if old.files.get(name) != new.files.get(name):
            lines = unified_diff(old.files.get(name, "").splitlines(), new.files.get(name, "").splitlines(), n=0)
            found.append(f"{name}: {' '.join([*lines][3:8])[:400]}")
    return found
