"""`Call`: one call of a verb in a deploy script, which pyinfra reads once for each host.

The call is one run. pyinfra starts it when all hosts have ended the operation before. The first host that gets there
starts the whole request over the connections of all, and each host waits for its result. So the order of stages is not
pyinfra's business, and the user's operations come wholly before or after.

The last operation of a call stands for the whole run. Before it, a deploy has one for each stage: see `stages`.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Collection, Generator, Iterator, Mapping, Sequence
from contextlib import closing
from dataclasses import dataclass, field, replace
from functools import cached_property, partial
from typing import Any, TextIO

from pyinfra import logger
from pyinfra.api import BaseStateCallback, FunctionCommand, Host, State, operation
from pyinfra.api.operation import OperationMeta
from pyinfra.context import ctx_host

from shardwright.app.clients.members import has_spares, with_observed_members
from shardwright.app.environment import Environment
from shardwright.app.front_end import FrontEnd
from shardwright.app.request import Request
from shardwright.app.run import Outcome, record_refusal
from shardwright.app.session import Session
from shardwright.errors import ObservationError, OptionError, ShardwrightError, SpecError, about, merged
from shardwright.frontends.outcome_text import show_diffs, show_error, show_outcome
from shardwright.frontends.preview_text import Detail
from shardwright.frontends.pyinfra import internals
from shardwright.frontends.pyinfra.command_line import CommandLine, spelling
from shardwright.frontends.pyinfra.connections import PyinfraConnections
from shardwright.frontends.pyinfra.inventory import login_errors
from shardwright.frontends.pyinfra.nested_operations import Function, nested_operations
from shardwright.frontends.pyinfra.stages import StagedRun, stage_titles
from shardwright.frontends.reviewed_run import reviewed_run
from shardwright.model.deploy_stage import EVERY_HOST, DeployStage
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.run import Command
from shardwright.model.wording import listed
from shardwright.platforms.hosts.platform import LIMITED
from shardwright.platforms.hosts.state.host_findings import LeftOut
from shardwright.report import terminal
from shardwright.report.output import echo, shown_crashes, write
from shardwright.spec.model import HostSpec

SKIPPED = LeftOut("this run (--limit, _if, or a branch of the script)", "run it on all hosts of the cluster")


@dataclass
class Call:
    """One call, for all hosts.

    Attributes:
        state: pyinfra's state.
        line: the program `pyinfra`; None under its API.
        environment: the loaded spec.
        members: pyinfra's hosts that the spec names, by their names in the spec.
        request: the verb and its options.
        earlier: the calls for the same cluster that come before this one.
        callers: the hosts that have made the call, and their global arguments.
        functions: for a reboot, the function with the operations of each host.
        outcome: the result of the run or of its preview; None before, and if no host of the cluster takes part.
        error: the error that has ended the run or its preview.
        executed: whether pyinfra has reached its first operation.
    """

    state: State
    line: CommandLine | None
    environment: Environment
    members: Mapping[str, Host]
    request: Request
    earlier: Sequence[Call] = ()
    callers: dict[Host, Mapping[str, Any]] = field(default_factory=dict)
    functions: dict[Host, Function] = field(default_factory=dict)
    outcome: Outcome | None = None
    error: ShardwrightError | None = None
    executed: bool = False
    _unsettled: set[Host] = field(default_factory=set)
    _conditions: dict[Host, bool] = field(default_factory=dict)
    _operations: dict[DeployStage, str] = field(default_factory=dict)
    _detected: dict[tuple[Host, DeployStage], OperationMeta] = field(default_factory=dict)
    _previewed: bool = False
    _session: Session | None = None

    @cached_property
    def for_clients(self) -> Environment:
        """The environment whose addresses a script gets. The servers are asked at most once, for all hosts."""
        environment = self.environment
        if not has_spares(environment):
            return environment
        try:
            return with_observed_members(environment.with_passwords())
        except SpecError as error:  # a job on other hosts need not have the passwords
            causes = "; ".join(f"{problem.path}: {problem.found}" for problem in error.problems)
            logger.warning(f"{environment.spec.name}: some addresses may be spares; no server can be asked ({causes})")
            return environment

    @cached_property
    def _titles(self) -> dict[DeployStage, str]:
        return stage_titles(self.environment.spec) if self.request.command is Command.DEPLOY else {}

    @cached_property
    def _staged(self) -> StagedRun:
        return StagedRun((*self._titles, DeployStage.FINISH))

    @property
    def failed(self) -> bool:
        """Whether the run has ended with an error, or without a proof."""
        return self.error is not None or (self.outcome is not None and self.outcome.exit_code != 0)

    def add(self, host: Host, arguments: Mapping[str, Any]) -> None:
        """Add the operations for one host. The last host of the cluster to get here makes the preview, if one is wanted.

        Raises:
            OptionError: ``option-refused``: hosts make the call at different places of the script.
        """
        if not self.callers and self.line is not None:
            self.line.endings.append(self._end)
            self.line.calls += 1
        self.callers[host] = arguments
        if host.op_hash_order:
            self._unsettled.add(host)
        awaited = {member for member in self.members.values() if member in self.state.active_hosts}
        previews = self.state.check_for_changes or (self.line is not None and self.line.dry)
        if previews and not self.state.is_executing and awaited <= self.callers.keys():
            self._preview()
        cluster = self.environment.spec.name
        for stage, title in self._titles.items():
            name = f"{arguments['name'] or cluster} | {title}"
            CommandLine.stage_names.add(name)
            self._add_operation(host, stage, name)
        name = arguments["name"] or f"shardwright: {self.request.command} {cluster}"
        self._add_operation(host, DeployStage.FINISH, name)

    def _add_operation(self, host: Host, stage: DeployStage, name: str) -> None:
        arguments = self.callers[host]
        self._detected[host, stage] = carry_out(
            call=self,
            stage=stage,
            name=name,
            _if=[lambda: self._takes_part(host)] if arguments["_if"] else [],
            _ignore_errors=arguments["_ignore_errors"],
            _run_once=False,
            _serial=False,
            _retries=0,
        )
        if self._operations.setdefault(stage, host.op_hash_order[-1]) != host.op_hash_order[-1]:
            text = f"hosts call this function for {self.environment.spec.name} at different places of the script"
            raise OptionError("option-refused", text, hint="call it once, outside of any branch: it skips other hosts")

    def commands(self, host: Host, stage: DeployStage) -> Iterator[FunctionCommand]:
        """Start the run if no other host has, and wait for the end of a stage. Tell pyinfra what it meant for this host."""
        if self.state.is_executing:
            if not self.executed:
                self.executed = True
                self.outcome, self.error = None, None
                self._staged.in_step = self._has_adjacent_operations()
                handler = _AfterOperation(self._stop_other_hosts)
                self.state.add_callback_handler(handler)  # type: ignore[no-untyped-call]
                self._staged.start(self._execute)
            self._staged.watch(stage)
        if self._fails(host, stage):
            yield FunctionCommand(_fail, (), {})
        elif self._changes(host, stage):
            yield FunctionCommand(_succeed, (), {})

    def _has_adjacent_operations(self) -> bool:
        """Whether pyinfra runs them in a row. It may put in those of hosts that have taken another branch of the script."""
        ours = [*self._operations.values()]
        if len(ours) < len(self._staged.stages):  # the call is made inside a running operation
            return False
        order = self.state.get_op_order()  # type: ignore[no-untyped-call]
        first = order.index(ours[0])
        return bool(order[first : first + len(ours)] == ours)

    def _fails(self, host: Host, stage: DeployStage) -> bool:
        """The hosts that have caused a failure fail in its stage. For the others, see `_stop_other_hosts`."""
        if not self.failed:
            return False
        if stage is DeployStage.FINISH:
            return True
        if not self.executed or stage < self._staged.reached:
            return False
        if stage > self._staged.reached:
            host.log("Not run: an earlier stage has failed")
            return True
        causes = {self.members.get(name) for name in self.error.hosts} if self.error is not None else set()
        if self._session is None or self._session.stages.current is DeployStage.CHECK:
            host.log("Not run: the checks before the first stage have failed")
        return host in causes or not causes & self.state.active_hosts

    def _stop_other_hosts(self, operation: str) -> None:
        """After the operation in which the run has failed, no caller may go on, unless it ignores errors.

        Raises:
            PyinfraError: no host is left.
        """
        if not self.failed or operation != self._operations.get(self._staged.reached):
            return
        stopped = {host for host, given in self.callers.items() if not given["_ignore_errors"]}
        healthy = {host for host in stopped if self._takes_part(host)}
        if healthy and self.error is not None:
            others = listed(sorted(host.name for host in healthy))
            logger.info(f"The run has failed on {listed(sorted(self.error.hosts))}, so it also ends on {others}")
        internals.forget_later_operations(self.state, healthy | (stopped & self.state.failed_hosts))
        self.state.fail_hosts(healthy)  # type: ignore[no-untyped-call]

    def _changes(self, host: Host, stage: DeployStage) -> bool:
        changed: Collection[str]
        if stage is DeployStage.FINISH:
            if self.outcome is None or not self.outcome.changed:
                return False
            changed = self.outcome.changed_hosts.union(*self.outcome.stages.values()) or {EVERY_HOST}
        elif self.executed:
            changed = self._session.stages.changed.get(stage, ()) if self._session is not None else ()
        else:
            changed = self.outcome.stages.get(stage, ()) if self.outcome is not None else ()
        if self.environment.spec.kubernetes is not None:
            return bool(changed)
        names = {name for name, member in self.members.items() if member is host}
        # A server that cluster.yml no longer names has no host of its own.
        is_everywhere = EVERY_HOST in changed or not self.members.keys() >= set(changed)
        return bool(names) if is_everywhere else not names.isdisjoint(changed)

    def _takes_part(self, host: Host) -> bool:
        """Whether the host has made the call, and its conditions hold. They are evaluated once, as pyinfra would."""
        if host not in self.callers or host not in self.state.active_hosts:
            return False
        if not self.state.is_executing:
            return True
        if host not in self._conditions:
            with ctx_host.use(host):
                self._conditions[host] = all(condition() for condition in self.callers[host]["_if"])
        return self._conditions[host]

    def _preview(self) -> None:
        if not self._previewed:
            self._previewed = True
            self._run(replace(self.request, dry=True))
            self._correct_detected_changes()
            if self.line is None or not self.line.dry:  # the user reads it before the prompt
                self._show()

    def _correct_detected_changes(self) -> None:
        """Put the preview into pyinfra's table and JSON. It has asked the earlier hosts before there was one."""
        if self.state.check_for_changes:
            for (host, stage), detected in self._detected.items():
                internals.set_detected_change(detected, changes=self._fails(host, stage) or self._changes(host, stage))

    def _execute(self) -> None:
        self._session = None
        try:
            self._run(self.request)
        except BaseException:
            self.error = ObservationError("host-failed", "shardwright has crashed; its traceback is above")
            raise
        if self.line is None:
            self._show()
        elif self.failed and not self._ignores_errors:
            self.line.failed = True

    def _run(self, request: Request) -> None:
        arguments = {name: self.callers[host] for name, host in self.members.items() if host in self.callers}
        for name, host in self.members.items():  # the lock needs hosts outside of --limit, too
            arguments.setdefault(name, {"_sudo_password": host.data.get("_sudo_password") or self._any_password})
        with (
            shown_crashes(),
            closing(PyinfraConnections(self.members, arguments)) as connections,
            closing(terminal.progress_to(sys.stderr, verbose=self.line is not None and self.line.verbose)) as progress,
        ):
            included = [name for name, host in self.members.items() if self._takes_part(host)]
            skipped = any(self.state.is_host_in_limit(h) for n, h in self.members.items() if n not in included)
            front_end = FrontEnd(
                connections,
                hosts=included if len(included) < len(self.members) and self.environment.spec.hosts else None,
                left_out=SKIPPED if skipped else LIMITED,
                unsettled=[name for name, host in self.members.items() if host in self._unsettled],
                earlier=[call.request.command for call in self.earlier if call.outcome and call.outcome.changed],
                progress=progress,
                wording=spelling(),
                begun=self._watch,
                stage_begins=self._staged.enter,
                operations=nested_operations(self.functions, self.members),
            )
            try:
                self._watch(None)
                errors = self._lost_hosts(request, connections)
                lost = _as_one(errors)
                if included and _may_be_down(request, self.environment, errors):
                    hosts = [*included, *errors]
                    is_limited = len(hosts) < len(self.members)
                    front_end = replace(front_end, hosts=hosts if is_limited else None, unreachable=errors)
                elif lost is not None and included and _rescues_shards(request, self.environment):
                    front_end = replace(front_end, lost_hosts=lost)
                elif lost is not None:
                    record_refusal(self.environment, request, front_end, lost)
                    raise lost
                has_work = bool(included) or not self.environment.spec.hosts
                # After a preview, the user has seen the differences.
                request = replace(request, diff=self._shows_diffs and (request.dry or not self._previewed))
                show = partial(show_diffs, stream=self._stream)
                self.outcome = reviewed_run(self.environment, request, front_end, show) if has_work else None
                self.error = self.outcome.error if self.outcome is not None else None
            except ShardwrightError as error:
                self.error = error
            finally:
                self._watch(None, working=False)

    @property
    def _any_password(self) -> str | None:
        """The password for sudo if all callers have the same."""
        passwords = {arguments["_sudo_password"] for arguments in self.callers.values()}
        return passwords.pop() if len(passwords) == 1 else None

    def _watch(self, session: Session | None, *, working: bool = True) -> None:
        self._session = session or self._session
        if self.line is not None:
            self.line.session, self.line.working = session, working

    def _lost_hosts(self, request: Request, connections: PyinfraConnections) -> dict[str, ShardwrightError]:
        """The reason for each host that pyinfra has lost, by name. Kubernetes nodes matter only to a deploy."""
        spec = self.environment.spec
        if spec.kubernetes is not None and request.command is not Command.DEPLOY:
            return {}
        hosts = [
            host for host in (spec.kubernetes.nodes if spec.kubernetes else spec.hosts) if host.name in self.members
        ]
        lost = [host for host in hosts if self.members[host.name] in self.state.failed_hosts]
        # The living members tell whether such a host is down, so the reason is not worth a second time-out.
        tries_again = HazardKind.SKIPS_DOWN_MEMBERS not in request.allow
        reasons = login_errors(
            self.state, {host: self.members[host.name] for host in lost}, connections, tries_again=tries_again
        )
        errors = {host.name: (reasons.get(host) or _failed_before(host)).about(host.name) for host in lost}
        if spec.kubernetes is not None and not errors:
            errors = {
                host.name: _node_left_out(host) for host in hosts if not self._takes_part(self.members[host.name])
            }
        return errors

    @property
    def _ignores_errors(self) -> bool:
        return all(arguments["_ignore_errors"] for arguments in self.callers.values())

    def _end(self) -> int:
        """Print the result when pyinfra ends, and return the exit code."""
        assert self.line is not None
        if self.line.dry and not self.line.failed and not self.line.aborted:
            self._preview()  # still due if the script leaves out a host of the cluster
        elif not self.executed:
            declined = self._previewed and not self.state.is_executing
            lost_hosts = any(member in self.state.failed_hosts for member in self.members.values())
            if declined or self.line.failed or not lost_hosts:
                echo(f"{self.environment.spec.name}: {self.request.command} did not run", err=True)
                return 0
            self.outcome, self.error = None, None
            self._run_without_hosts()
        self._show()
        if self.outcome is not None and not self.failed:
            verdict = self.outcome.record.verdict if self.outcome.record is not None else "previewed"
            self.line.verdicts.append(f"{self.environment.spec.name}: {verdict}")
            self.line.down |= {self.members[seat.host] for seat in self.outcome.down if seat.host in self.members}
        if self._ignores_errors:
            return 0
        if self.error is not None:
            return self.error.exit_code
        return self.outcome.exit_code if self.outcome is not None else 0

    def _run_without_hosts(self) -> None:
        """Find the error of a call that pyinfra never reached, because hosts had failed before."""
        with closing(PyinfraConnections(self.members, {})) as connections:
            self.error = _as_one(self._lost_hosts(self.request, connections))
        if self.error is not None:
            record_refusal(self.environment, self.request, FrontEnd(wording=spelling()), self.error)

    @property
    def _stream(self) -> TextIO:
        return self.line.results if self.line is not None else sys.stdout

    @property
    def _shows_diffs(self) -> bool:
        """A config.py, or a user of pyinfra's API, may ask for them without ``--diff``."""
        return self.request.command is Command.DEPLOY and bool(self.state.config.DIFF)

    @property
    def _detail(self) -> Detail:
        """Under pyinfra, ``-v`` stands for ``--full``. The preview of a restart is about the order of its steps."""
        is_verbose = self.line is not None and self.line.verbose
        full = is_verbose or CommandLine.lists_steps or self.request.command is Command.RESTART
        return Detail(full, "-v" if CommandLine.command is None else "--full")

    def _show(self) -> None:
        stream = self._stream
        if self.line is not None and self.line.calls > 1:
            write(stream, f"\n{self.environment.spec.name}: {self.request.command}\n")
        if self.outcome is not None:
            if self.outcome.preview is not None:
                show_diffs(self.outcome.preview, stream)
            show_outcome(self.outcome, self.environment, stream, self._detail)
        elif self.error is None:
            logger.warning(f"{self.environment.spec.name}: skipped, because none of its hosts takes part")
        if self.error is not None:
            show_error(self.error, sys.stderr)


@dataclass
class _AfterOperation(BaseStateCallback):
    """Calls `then` with the hash of each operation that all hosts have ended."""

    then: Callable[[str], None]

    def operation_end(self, state: State, op_hash: str) -> None:  # type: ignore[override]  # noqa: ARG002
        """Pyinfra calls it before it starts the next operation."""
        self.then(op_hash)


@operation()
def carry_out(call: Call, stage: DeployStage) -> Generator[FunctionCommand]:
    """An operation of a call. It waits before it yields, so that pyinfra counts a change only if there was one."""
    yield from call.commands(ctx_host.get(), stage)  # type: ignore[no-untyped-call]


def _fail(state: State, host: Host) -> bool:  # noqa: ARG001 - these names make pyinfra heed what is returned
    return False


def _succeed(state: State, host: Host) -> bool:  # noqa: ARG001 - see `_fail`
    return True


def _as_one(errors: Mapping[str, ShardwrightError]) -> ShardwrightError | None:
    return merged(errors.values(), subject="checks or changes") if errors else None


def _may_be_down(request: Request, environment: Environment, errors: Mapping[str, ShardwrightError]) -> bool:
    """Whether the run itself decides about the hosts that pyinfra has lost: it may be able to skip them."""
    can_skip = _rescues_shards(request, environment) or request.command is Command.RESTART
    return can_skip and {error.code for error in errors.values()} == {"host-unreachable"}


def _rescues_shards(request: Request, environment: Environment) -> bool:
    """Whether a run that has lost hosts can still let replicas take over from their primaries."""
    return request.command is Command.DEPLOY and request.from_backup is None and environment.spec.kubernetes is None


def _failed_before(host: HostSpec) -> ShardwrightError:
    text = about(host.name, "pyinfra has failed there before shardwright began; its output is above")
    return ObservationError("host-failed", text, hint="fix that, then run the same command again")


def _node_left_out(host: HostSpec) -> ShardwrightError:
    text = f"the node {host.name} is left out of {SKIPPED.of}, but a deploy prepares all of kubernetes.nodes"
    return OptionError("option-refused", text, hint=SKIPPED.hint)
