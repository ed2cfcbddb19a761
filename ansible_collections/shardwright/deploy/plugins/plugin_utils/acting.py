# SPDX-License-Identifier: Apache-2.0
"""What our action plugins share: they find the cluster of the play, read their arguments, and return errors as results."""

from __future__ import annotations

import os
from collections.abc import Mapping
from dataclasses import replace
from functools import cache, partial
from pathlib import Path

from ansible.errors import AnsibleActionFail, AnsibleError, AnsibleUndefinedVariable
from ansible.plugins.action import ActionBase
from ansible.utils.display import Display
from ansible_collections.shardwright.deploy.plugins.plugin_utils.requirements import CODE, MISSING, has_default_callback

if not MISSING:
    # Here and not below: the main process imports this file before it forks a worker for every host and task.
    from ansible_collections.shardwright.deploy.plugins.plugin_utils.pasted_commands import options_for_commands
    from ansible_collections.shardwright.deploy.plugins.plugin_utils.running_play import (
        RunningPlay,
        has_rescue,
        is_for_people,
        is_new_error,
        printed_once,
    )

    from shardwright.frontends.ansible import (
        by_host,
        cluster,
        conditions,
        hosts,
        members,
        play_checks,
        results,
        runs,
        specs,
    )
    from shardwright.frontends.ansible.interruption import ending_in_order
    from shardwright.report.output import shown
else:
    # The action plugins import these, and must load to show the error.
    by_host = cluster = conditions = hosts = play_checks = None

STAGES = ("engine", "mounts", "ownership", "firewall", "files", "kernel", "services", "identities")
ROLES = Path(__file__).resolve().parents[2] / "roles"


class Action(ActionBase):
    """An action of this collection. `result` does its work."""

    _supports_check_mode = True
    _supports_diff = True
    _requires_connection = False

    def run(self, tmp=None, task_vars=None):
        """Act, and say of an error all that its reader needs, once."""
        super().run(tmp, task_vars)
        if MISSING:
            Display().display(f"ERROR {MISSING}", color="red", stderr=not has_default_callback())
            return {"failed": True, "msg": f"[{CODE}] see the error above", "code": CODE}
        self.variables = task_vars or {}
        result = self.result()
        if not result.get("failed") or not is_for_people(self._task):
            return result
        # A result is shown as one line of JSON, on each host. The report of a verdict is already printed.
        if "verdict" not in result and is_new_error(self._task, result["msg"]):
            Display().display(shown(f"ERROR {result['msg']}"), color="red")
        return printed_once(results.brief(result))

    def result(self):
        """The result of the task."""
        raise NotImplementedError


class Acting(Action):
    """An action for a whole cluster. `OPTIONS` are its arguments beside `spec`, and `act` gives its result.

    With `run_once`, Ansible templates arguments for the first host of the play, which may be a web server that knows
    nothing of the cluster. So they arrive as written, and are templated here, for the hosts of the cluster.
    """

    OPTIONS: dict = {}
    needs_hosts = True
    """Whether it does nothing in a play without hosts of the cluster. Then it reads no password either."""
    may_install = True
    """Whether new servers may get the passwords that it reads."""
    obeys_when = False
    """Whether a `when` may choose among the hosts of the cluster."""
    ignores_when = False
    """Whether it works on the whole cluster if a `when` is true for any host."""
    has_limit = True
    """Whether it accepts --limit."""
    only_reads = False
    """Whether it changes nothing. Then it may be repeated, and check hosts that the recap does not show."""

    @classmethod
    def finalize_task_arg(cls, name, value, templar, context):  # noqa: ARG003 - Ansible's signature
        """Leave the argument as it is written."""
        return value

    def result(self):
        """The result of the task. That of a role's task is `run`, which the role's next tasks give to the hosts."""
        self.written = self._task.args  # see `finalize_task_arg`
        self.play = RunningPlay(self, self.variables)
        self.play.end_with_play()
        self.found, self.sources = None, {}
        reporting = self.reporting_hosts()
        with ending_in_order():
            whole = results.run_task(self.work)
        # Only a failure under run_once sends all hosts to the user's `rescue`.
        if not reporting or whole.get("skipped") or (whole.get("failed") and has_rescue(self._task)):
            return whole
        # A spec with mistakes names no hosts. Those that have it stand in.
        names = self.found.inventory_names() if self.found is not None else {host: host for host in self.sources}
        silent = [host for host in self.variables["ansible_play_hosts_all"] if host not in reporting]
        if not self.ignores_when and (warning := by_host.unreported(whole, names, silent)):
            self.play.warn(warning)
        whole = {"failed": False} | whole | {"hosts": by_host.shares(whole, names, reporting)}
        return {"changed": False, "run": whole}

    def reporting_hosts(self):
        """The hosts that run `host_result` after this task; empty if the task must report for itself.

        The task's variable says `all`, or names the variable under which the role has registered its include.
        """
        which = self._task.vars.get("shardwright_reporting_hosts")
        if which is None or play_checks.has_own_pace(self.play.strategy):
            return []
        return self.play.hosts if which == "all" else self.including(str(which))

    def including(self, variable):
        """The hosts that have just included this task. The role's include registers under this name."""
        including = []
        for host in self.play.hosts:
            result = self.play.written(host, variable)
            # An include's result has no key of its own. All of ours have one of these.
            if isinstance(result, Mapping) and not result.get("skipped") and result.keys().isdisjoint(("steps", "msg")):
                including.append(host)
        return including

    def work(self):
        """The result of the task. Raises the errors of shardwright."""
        self.apply_condition()
        self.refuse_removed_variables(self.play.hosts)
        self.sources = self.specs_of(self.play.hosts)
        if not self.sources:
            return self.without_spec()
        source = self.own_spec()
        if self.needs_hosts and members.is_left_out(self.play, source):
            return runs.skipped(self.play)
        found = self.cluster_of(source)
        with found.in_use():
            self.host = found.leader() or self.play.host
            return self.act(found, self.arguments(found))

    def refuse_removed_variables(self, hosts):
        """Refuse them in a task of our own roles. In the user's tasks and roles, such names are the user's."""
        role = Path(self.variables.get("role_path", "")).resolve()
        if role.parent == ROLES:
            play_checks.refuse_removed_variables(self.play, role.name, hosts)

    def apply_condition(self):
        """Keep only the hosts for which the user's `when` is true. Refuses one that this action can't obey."""
        play = self.play
        if self.ignores_when or play_checks.has_own_pace(play.strategy):
            return  # where hosts run ahead, the others have not come to the condition yet
        variable = self._task.vars.get("shardwright_reporting_hosts", "all")
        is_in_role = variable != "all"
        runs_once = play.is_inside_run_once() or (self._task.run_once and not is_in_role)
        chosen = self.including(str(variable)) if is_in_role else []
        if play.host not in chosen:
            chosen = play.passing_conditions()
        if play.host not in chosen or len(chosen) == len(play.hosts):
            return
        if runs_once or not self.obeys_when:
            # Hosts of another cluster may be left out. Without a spec, the chosen hosts have no cluster of their own.
            sources = self.specs_of(chosen) or self.specs_of(play.hosts)
            passing = [*dict.fromkeys([*chosen, *play.passing_conditions()])]
            if runs_once and self.only_reads:
                chosen = passing  # the first host reports for all
            for source in specs.distinct(sources.values()):
                in_play = [host for host in members.members_of(play, source) if host in play.hosts]
                conditions.require_all_hosts(in_play, passing, runs_once=runs_once, has_limit=self.has_limit)
                conditions.require_arrival(in_play, chosen, runs_once=runs_once)
        play.hosts = chosen

    def specs_of(self, hosts):
        """The spec of each of these hosts that has one."""
        return {host: spec for host in hosts if (spec := self.spec_of(host))}

    def own_spec(self):
        """The spec as the cluster's own hosts have it. Other hosts may fill it with mere defaults of its variables."""
        play, sources = self.play, dict(self.sources)
        candidates = specs.distinct(sources.values())
        if len(candidates) == 1 and self.needs_hosts:
            return candidates[0]
        for candidate in candidates:
            own = members.members_of(play, candidate)
            strangers = [
                host for host, its in self.sources.items() if specs.is_same(its, candidate) and host not in own
            ]
            if not strangers:
                continue
            if any(host in play.hosts for host in own):
                if any(host in self.sources for host in own):
                    sources = {host: its for host, its in sources.items() if host not in strangers}
            elif len(candidates) == 1 and isinstance(candidate, Mapping):
                # As on localhost. This play may have chosen another spec than the inventory gives to those hosts.
                written = play.written(strangers[0], "shardwright_spec")
                theirs = self.specs_of(host for host in own if play.written(host, "shardwright_spec") == written)
                sources = sources | theirs if self.may_install else theirs or sources
        return specs.only_one(sources or self.sources)

    def cluster_of(self, source):
        """The `PlayCluster` of this spec."""
        # Loading may already read a Secret. Each task has a process of its own.
        if kubeconfig := self.play.environment.get("KUBECONFIG"):
            os.environ["KUBECONFIG"] = kubeconfig
        holders = [*self.sources] or [self.play.host]
        environment = members.load(self.play, source, holders, may_install=self.may_install, spec_of=self.spec_of)
        self.found = found = members.PlayCluster(self.play, environment)
        if play_checks.is_mitogen(self.play.strategy) and found.is_in_inventory():
            raise play_checks.mitogen_refused(self.play.strategy)
        written = self.written.get("spec") or self.play.written(holders[0], "shardwright_spec")
        options = cache(partial(options_for_commands, found, source, written))  # most tasks show no command
        found.environment = replace(found.environment, ansible_options=options)
        return found

    def act(self, found, given):
        """Do the work on the `PlayCluster`, with the checked arguments."""
        raise NotImplementedError

    def spec_of(self, host):
        """The path or mapping that the task or a variable gives for this host; None if it has none."""
        try:
            written = self.play.template(host, self.written.get("spec"))
        except AnsibleUndefinedVariable:
            return None
        return written or self.play.variable(host, "shardwright_spec")

    def without_spec(self):
        """Skip a play that has left out the hosts with a spec. Else fail; for an undefined variable, as Ansible does."""
        for host in self.play.hosts:
            self.play.template(host, [self.written.get("spec"), self.play.written(host, "shardwright_spec")])
        if any(map(self.may_have_spec, self.play.left_out())):
            return runs.skipped(self.play)
        raise AnsibleActionFail("no host of this play has a spec; set shardwright_spec to the path of cluster.yml")

    def may_have_spec(self, host):
        """Whether a host outside the play has a spec. Its variables may be in a vault that this run can't open."""
        try:
            return bool(self.play.written(host, "shardwright_spec") or self.spec_of(host))
        except AnsibleError:
            return True

    def arguments(self, found):
        """The arguments, templated for `self.host`. A hazard is allowed only if all of `option_hosts` allow it."""
        given = self.arguments_of(self.host)
        if "allow" in given:
            for host in self.option_hosts(found):
                allowed = self.arguments_of(host)["allow"]
                given["allow"] = tuple(hazard for hazard in given["allow"] if hazard in allowed)
            found.allow(given["allow"])
        return given

    def option_hosts(self, found):
        """The hosts whose variables give the options."""
        return found.names_in_play() or [*self.sources]

    def arguments_of(self, host):
        """The arguments, templated for this host. The hazards of `shardwright_allow` are always allowed."""
        original = self._task.args
        values = {name: self.play.template(host, value) for name, value in self.written.items() if name != "spec"}
        self._task.args = {name: value for name, value in values.items() if value is not None}
        try:
            _, given = self.validate_argument_spec(argument_spec=self.OPTIONS)
        finally:
            self._task.args = original
        if "allow" in given:
            given["allow"] = play_checks.consents(given["allow"], self.play.variable(host, "shardwright_allow"))
        return given

    def check_play(self, reports=""):
        """Refuse a play that would change some hosts before all are checked."""
        play_checks.check_play(**self.pace(), reports=reports)

    def pace(self):
        """The strategy of the play, the hosts that it works on together, and all of its hosts."""
        batch = self.variables.get("ansible_play_batch", self.play.hosts)
        # For an action that only reads, each batch of `serial` is a play of its own.
        hosts = batch if self.only_reads else self.variables.get("ansible_play_hosts", self.play.hosts)
        return {"strategy": self.play.strategy, "batch": batch, "hosts": hosts}

    def of_hosts(self, given):
        """By host: what the tasks registered whose variables are named in `results`."""
        found = {}
        hostvars = self.variables["hostvars"]
        for host in self.variables.get("ansible_play_hosts_all", []):
            values = [hostvars[host].get(name) for name in given["results"]]
            kept = [value for value in values if isinstance(value, dict) and "host" in value]
            if kept:
                found.setdefault(kept[0]["host"], []).extend(kept)
        return found


class ActingOnHost(Acting):
    """An action that Ansible runs for each host. It skips hosts that are not in the cluster."""

    def work(self):
        """The result of the task on this host."""
        self.host = self.play.host
        self.refuse_removed_variables([self.host])
        if not (source := self.spec_of(self.host)):
            return results.outside() if any(map(self.spec_of, self.play.hosts)) else self.without_spec()
        if members.is_left_out(self.play, source):
            return runs.skipped(self.play)
        found = self.cluster_of(source)
        with found.in_use():
            host = found.own_host(self.play.template(self.host, self.written.get("host")))
            return self.act_on(found, host, self.arguments(found)) if host else results.outside()

    def option_hosts(self, _found):
        """Each host has its own options."""
        return [self.host]

    def act_on(self, found, host, given):
        """Do the work on this host of the spec."""
        raise NotImplementedError


class Running(Acting):
    """An action that does a whole verb. shardwright checks the values of its options."""

    VERB = ""

    @property
    def OPTIONS(self):
        """The options of the verb."""
        return {name: {"type": "raw"} for name in runs.option_names(self.VERB)}

    @property
    def needs_hosts(self):
        """See `Acting`. A verb with a login of its own also works on localhost, unless it refuses a limit."""
        return not runs.role_of(self.VERB).own_login or runs.is_limited(self.play, self.VERB)

    @property
    def may_install(self):
        """See `Acting`. A backup and an import only log in."""
        return self.VERB not in ("backup", "import")

    @property
    def obeys_when(self):
        """See `Acting`."""
        return self.VERB in conditions.OBEYING_VERBS

    @property
    def ignores_when(self):
        """See `Acting`. A backup of the whole cluster harms no host, but a refused one may be missed."""
        return self.VERB == "backup"

    @property
    def has_limit(self):
        """See `Acting`."""
        return runs.accepts_limit(self.VERB)

    @property
    def only_reads(self):
        """See `Acting`."""
        return runs.only_reads(self.VERB)

    def act(self, found, _given):
        """Run the verb."""
        role = runs.role_of(self.VERB)
        if role.any_strategy:
            play_checks.refuse_repetition(**self.pace())
        else:
            self.check_play()
        if role.own_login and not self.ignores_when:
            # It writes to all hosts of the cluster, also to those that have dropped out of the play.
            named = self.variables.get("ansible_play_hosts_all", ())
            in_play = [host for host in found.inventory_names().values() if host in named]
            conditions.require_arrival(in_play, self.play.hosts, runs_once=False)
        arguments = {host: self.arguments_of(host) for host in self.option_hosts(found)}
        return runs.carry_out(found, self.VERB, arguments)


__all__ = [
    "STAGES",
    "Acting",
    "ActingOnHost",
    "Action",
    "Running",
    "by_host",
    "cluster",
    "conditions",
    "hosts",
    "play_checks",
]
