"""The functions of `shardwright.deploys`, one for each verb. Each builds a `Request`, and adds its operations.

All take a spec first: a path, or a mapping with the same fields. Without one, they use the spec of `load_inventory`, or
the `cluster.yml` beside the inventory file. Their other arguments are the options of `shardwright COMMAND --help`, and
pyinfra's global arguments. An option of ``--data`` overrides the argument of its name; consents are added up.
"""

from __future__ import annotations

import os
import sys
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Literal, Unpack
from weakref import WeakKeyDictionary

from gevent.lock import Semaphore
from pyinfra import logger
from pyinfra.api import Host, State
from pyinfra.context import ctx_host, ctx_state

from shardwright.app.clients.connect import (
    ClientKind,
    Connection,
    EndpointFields,
    client_addresses,
    client_of,
    client_urls,
    declared_connection,
    usual_user,
)
from shardwright.app.environment import Environment
from shardwright.app.front_end import FrontEnd
from shardwright.app.options.declared_backup import with_declared_backup
from shardwright.app.options.parse_request import check_confirmations, parse_request
from shardwright.app.options.run_options import check_names
from shardwright.app.options.table import without_unset
from shardwright.app.request import Request
from shardwright.app.run import record_refusal
from shardwright.app.verbs import VERBS
from shardwright.errors import OptionError, ShardwrightError, unchanged
from shardwright.frontends.pyinfra import global_arguments, internals, wrong_calls
from shardwright.frontends.pyinfra.call import Call
from shardwright.frontends.pyinfra.command_line import CommandLine, command_line, spelling
from shardwright.frontends.pyinfra.global_arguments import GlobalArguments
from shardwright.frontends.pyinfra.host_keys import refuse_wrong_keys
from shardwright.frontends.pyinfra.inventory import default_cluster, reports_of, unclaimed_names
from shardwright.frontends.pyinfra.members import find_spec, is_left_out, load_cluster
from shardwright.model.backup_place import cluster_of, is_on_hosts
from shardwright.model.run import Command

PathLike = str | os.PathLike[str]
Spec = PathLike | Mapping[str, object] | None
Consents = str | Sequence[str] | None


@dataclass(frozen=True)
class Result:
    """What a function returns, on every host. The addresses come from the spec, so they are known at once."""

    _call: Call = field(repr=False)

    @property
    def name(self) -> str:
        """The cluster's name."""
        return self._call.environment.spec.name

    @property
    def urls(self) -> tuple[str, ...]:
        """The URLs that clients start with, without a password: of all nodes, or of all Sentinels."""
        return client_urls(self._call.for_clients)

    @property
    def addresses(self) -> tuple[tuple[str, int], ...]:
        """Host and port of each of `urls`."""
        return client_addresses(self._call.for_clients)

    @property
    def primary_name(self) -> str | None:
        """The name under which Sentinels know the primary; None for a Redis Cluster."""
        sentinel = self._call.environment.spec.sentinel
        return sentinel.primary_name if sentinel is not None else None

    @property
    def mode(self) -> str:
        """``cluster``, ``sentinel`` or ``standalone``."""
        return self._connection["mode"]

    @property
    def client(self) -> ClientKind:
        """The kind of client that `client_urls` are for: ``cluster``, ``sentinel`` or ``plain``."""
        return self._connection["client"]

    @property
    def servers(self) -> list[EndpointFields]:
        """All nodes, or all Sentinels."""
        return self._connection["servers"]

    @property
    def proxies(self) -> list[EndpointFields]:
        """Where haproxy listens; empty without it."""
        return self._connection["proxies"]

    @property
    def read_proxies(self) -> list[EndpointFields]:
        """Where haproxy listens for clients that only read; empty without `haproxy.reads`."""
        return self._connection["read_proxies"]

    @property
    def tls(self) -> bool:
        """Whether the servers use TLS."""
        return self._connection["tls"]

    @property
    def ca(self) -> str | None:
        """The local file with the CA that clients must trust; None without TLS."""
        return self._connection.get("ca")

    @property
    def certificate(self) -> str | None:
        """A local file with a client certificate and its key, if servers require one and shardwright makes it."""
        return self._connection.get("certificate")

    @property
    def client_urls(self) -> list[str]:
        """The URLs for an application, without a password: those of haproxy if it has any, or else as `urls`."""
        return self.connect()["client_urls"]

    @property
    def read_urls(self) -> list[str]:
        """The URLs of `read_proxies` for an application, without a password."""
        return self.connect()["read_urls"]

    @property
    def user(self) -> str:
        """The user of `client_urls`."""
        return self.connect()["user"]

    @property
    def password_needed(self) -> bool:
        """Whether `user` has a password."""
        return self.connect()["password_needed"]

    @property
    def _connection(self) -> Connection:
        environment = self._call.environment
        return declared_connection(self._call.for_clients, usual_user(environment.spec), reveal=False)

    def connect(self, user: str | None = None, *, password: bool = False) -> Connection:
        """The fields of ``shardwright connect --json``. With `password`, they have the password in clear text."""
        environment = self._call.environment
        try:
            with unchanged():
                login = client_of(environment, user, "connect(user=...)")
                return declared_connection(self._call.for_clients, login, reveal=password)
        except ShardwrightError as error:
            if self._call.line is None:
                raise
            self._call.line.refuse(error)

    def did_change(self) -> bool:
        """Whether the run has succeeded and changed anything, on any host or in the cluster. For `_if`."""
        outcome = self._call.outcome
        return self.did_succeed() and self._call.executed and outcome is not None and outcome.changed

    def did_not_change(self) -> bool:
        """The opposite of `did_change`."""
        return not self.did_change()

    def did_succeed(self) -> bool:
        """Whether the run has ended without an error, or was skipped."""
        if not self._call.state.is_executing:
            raise RuntimeError("the result is not known yet: pass the method itself, as in _if=result.did_change")
        return not (self._call.executed and self._call.failed)

    def did_error(self) -> bool:
        """Whether the run has failed. Later operations see that only with `_ignore_errors`."""
        return not self.did_succeed()


def cluster(
    spec: Spec = None,
    *,
    allow: Consents = None,
    plan: PathLike | None = None,
    restart: bool | None = None,
    rebalance_primaries: bool | None = None,
    rebalance_replicas: bool | None = None,
    primary: str | None = None,
    bandwidth: str | None = None,
    deep: bool | None = None,
    apt_lock_wait: int | None = None,
    from_backup: PathLike | Literal[False] | None = None,
    into: Literal["new", "lost-shards"] | None = None,
    identity: PathLike | None = None,
    signers: PathLike | None = None,
    server: PathLike | None = None,
    reports: PathLike | None = None,
    **arguments: Unpack[GlobalArguments],
) -> Result:
    """Turn whatever is there into the cluster of the spec, and prove it.

    With ``from_backup=False``, ``--data from_backup`` does not apply to this call.
    """
    return _call(Command.DEPLOY, spec, locals(), arguments)


def restore(
    spec: Spec = None,
    *,
    from_backup: PathLike | None = None,
    into: Literal["new", "lost-shards", "running"] | None = None,
    shard: str | None = None,
    keys: str | None = None,
    start_over: bool | None = None,
    allow: Consents = None,
    identity: PathLike | None = None,
    signers: PathLike | None = None,
    server: PathLike | None = None,
    restart: bool | None = None,
    rebalance_primaries: bool | None = None,
    rebalance_replicas: bool | None = None,
    primary: str | None = None,
    bandwidth: str | None = None,
    deep: bool | None = None,
    apt_lock_wait: int | None = None,
    reports: PathLike | None = None,
    **arguments: Unpack[GlobalArguments],
) -> Result:
    """Bring back the data of a backup. Unlike `cluster`, it refuses to run without `from_backup`."""
    return _call(Command.RESTORE, spec, locals(), arguments)


def verify(
    spec: Spec = None,
    *,
    deep: bool | None = None,
    reports: PathLike | None = None,
    **arguments: Unpack[GlobalArguments],
) -> Result:
    """Prove the cluster again. Changes nothing but one test key in each shard."""
    return _call(Command.VERIFY, spec, locals(), arguments)


def drift(spec: Spec = None, *, reports: PathLike | None = None, **arguments: Unpack[GlobalArguments]) -> Result:
    """Compare the spec with files, servers, cluster, kernel and services. Fails if they differ; changes nothing."""
    return _call(Command.DRIFT, spec, locals(), arguments)


def remove(
    spec: Spec = None,
    *,
    allow: Consents = None,
    delete_data: str | None = None,
    reports: PathLike | None = None,
    **arguments: Unpack[GlobalArguments],
) -> Result:
    """Remove what was deployed. Deletes the data only if `delete_data` is the cluster's name."""
    return _call(Command.REMOVE, spec, locals(), arguments)


def prune(
    spec: Spec = None, *, keep: int | None = None, reports: PathLike | None = None, **arguments: Unpack[GlobalArguments]
) -> Result:
    """Remove unused versions of bundled engines, except the newest `keep`."""
    return _call(Command.PRUNE, spec, locals(), arguments)


def drill(
    spec: Spec = None,
    *,
    drill: Literal["process", "host", "zone"] | None = None,
    drill_target: str | None = None,
    confirm_drill: str | None = None,
    reports: PathLike | None = None,
    **arguments: Unpack[GlobalArguments],
) -> Result:
    """In staging: break something, and report what clients noticed. `confirm_drill` must be the cluster's name."""
    return _call(Command.DRILL, spec, locals(), arguments)


def restart(
    spec: Spec = None,
    *,
    servers: str | Sequence[str] | None = None,
    allow: Consents = None,
    rebalance_primaries: bool | None = None,
    reports: PathLike | None = None,
    **arguments: Unpack[GlobalArguments],
) -> Result:
    """Restart all servers in turn, or those that `servers` names, and prove the cluster."""
    return _call(Command.RESTART, spec, locals(), arguments)


def stop(
    spec: Spec = None, *, allow: Consents = None, reports: PathLike | None = None, **arguments: Unpack[GlobalArguments]
) -> Result:
    """Stop all servers, without a failover and without losing a write. It needs the consent ``stops-servers``."""
    return _call(Command.STOP, spec, locals(), arguments)


def start(spec: Spec = None, *, reports: PathLike | None = None, **arguments: Unpack[GlobalArguments]) -> Result:
    """Start stopped servers with the same primaries, and prove the cluster. Changes no configuration."""
    return _call(Command.START, spec, locals(), arguments)


def reboot(
    spec: Spec = None,
    *,
    operations: Callable[[], object] | None = None,
    run: str | None = None,
    if_needed: bool | None = None,
    run_wait: int | None = None,
    boot_wait: int | None = None,
    start_over: bool | None = None,
    allow: Consents = None,
    reports: PathLike | None = None,
    **arguments: Unpack[GlobalArguments],
) -> Result:
    """Patch and reboot one host at a time. `operations` is called for each host, once its primaries are elsewhere."""
    return _call(Command.REBOOT, spec, locals(), arguments)


def backup(
    spec: Spec = None,
    *,
    to: PathLike | None = None,
    keep: int | None = None,
    resume: bool | None = None,
    recipients: PathLike | None = None,
    signing_key: PathLike | None = None,
    group: str | None = None,
    copy_to: str | None = None,
    via: str | None = None,
    keep_copies: int | None = None,
    partial: bool | None = None,
    bandwidth: str | None = None,
    server: PathLike | None = None,
    reports: PathLike | None = None,
    **arguments: Unpack[GlobalArguments],
) -> Result:
    """Copy a snapshot of every shard to a new folder below `to`. Without `to`, follow the spec's section `backup`."""
    return _call(Command.BACKUP, spec, locals(), arguments)


def import_data(
    spec: Spec = None,
    *,
    sources: PathLike | Sequence[PathLike] | None = None,
    allow: Consents = None,
    server: PathLike | None = None,
    bandwidth: str | None = None,
    cut_over: bool | None = None,
    lift_fence: bool | None = None,
    writers_stopped: bool | None = None,
    follow: int | None = None,
    source_password_file: PathLike | None = None,
    sentinel_password_file: PathLike | None = None,
    source_ca: PathLike | None = None,
    source_cert: PathLike | None = None,
    source_key: PathLike | None = None,
    reports: PathLike | None = None,
    **arguments: Unpack[GlobalArguments],
) -> Result:
    """Copy the data of other servers into the cluster, and compare every key. Files are read on this machine."""
    return _call(Command.IMPORT, spec, locals(), arguments)


@dataclass
class _Calls:
    """The calls of one run of pyinfra. The n-th call of a verb for a cluster is the same call on all hosts."""

    clusters: list[tuple[Spec, tuple[Environment, dict[str, Host]]]] = field(default_factory=list)
    calls: dict[tuple[Command, str, int], Call] = field(default_factory=dict)
    made: Counter[tuple[Host, Command, str]] = field(default_factory=Counter)
    skipped: set[str] = field(default_factory=set)
    turn: Semaphore = field(default_factory=Semaphore)


_CALLS: WeakKeyDictionary[State, _Calls] = WeakKeyDictionary()


def _call(command: Command, spec: Spec, options: Mapping[str, object], arguments: Mapping[str, Any]) -> Result:
    state, host = ctx_state.get(), ctx_host.get()  # type: ignore[no-untyped-call]
    if state is None or host is None:
        wrong_calls.refuse_without_pyinfra(sys._getframe(2))
    internals.check(host)
    line, known = command_line(), _CALLS.setdefault(state, _Calls())
    environment = None
    try:
        with unchanged():
            wrong_calls.check_arguments(command, spec, arguments)
            with known.turn:  # loading may wait for a program, and other hosts would load it again meanwhile
                environment, members = _load(known, state, line, spec)
                hosts = environment.spec.kubernetes.nodes if environment.spec.kubernetes else environment.spec.hosts
                refuse_wrong_keys(state, {one: members[one.name] for one in hosts if one.name in members})
            if line is not None:
                line.check_limits(state.inventory)
            if is_left_out(environment, members):
                return _skip(known, Call(state, line, environment, members, Request(command)))
            request = _request(command, options, state, line, environment)
            check_confirmations(request, environment.spec)
            cluster_name = environment.spec.name
            known.made[host, command, cluster_name] += 1
            key = (command, cluster_name, known.made[host, command, cluster_name])
            if key not in known.calls:
                _refuse_shared_backup(known, state, request, cluster_name)
                earlier = [call for call in known.calls.values() if call.environment.spec.name == cluster_name]
                known.calls[key] = Call(state, line, environment, members, request, earlier)
            call = known.calls[key]
            if call.request != request or call.environment is not environment:
                text = f"the spec or the options for {cluster_name} on {host.name} differ from those on other hosts"
                raise OptionError("option-refused", text, hint="give this function the same values on all hosts")
            if (operations := options.get("operations")) is not None:
                if not callable(operations):
                    text = f"operations is a {type(operations).__name__}, wanted a function that calls operations"
                    raise OptionError("option-refused", text, hint="pass the function itself, without calling it")
                call.functions[host] = operations
            call.add(host, global_arguments.resolve(state, host, arguments))
    except ShardwrightError as error:
        if line is None:
            raise
        if environment is not None and not line.failed:
            reports = reports_of(state.inventory.override_data, options)
            record_refusal(
                environment, Request(command, line.dry, reports=reports), FrontEnd(wording=spelling()), error
            )
        line.refuse(error)
    return Result(call)


def _skip(known: _Calls, call: Call) -> Result:
    """A job on other hosts gets the cluster's addresses. Nothing that only the call would refuse is checked."""
    name = call.environment.spec.name
    if name not in known.skipped:
        known.skipped.add(name)
        logger.warning(f"{name}: skipped, because the limit leaves out all of its hosts")
    return Result(call)


def _load(known: _Calls, state: State, line: CommandLine | None, spec: Spec) -> tuple[Environment, dict[str, Host]]:
    if line is not None:
        line.began = True
    inventory_path = line.flags.inventory if line is not None else None
    source: Spec = None
    if isinstance(spec, Mapping):
        source = dict(spec)
    elif spec is not None:
        script = line.flags.operations[state.current_op_file_number] if line and line.runs_scripts else None
        source = find_spec(Path(spec), script)
    for other, loaded in known.clusters:
        if other == source:
            return loaded
    if source is None:
        loaded = default_cluster(state, inventory_path)
    else:
        loaded = load_cluster(source, state.inventory, inventory_path)
    known.clusters.append((source, loaded))
    return loaded


def _request(
    command: Command, options: Mapping[str, object], state: State, line: CommandLine | None, environment: Environment
) -> Request:
    data = without_unset(state.inventory.override_data)
    if line is not None:
        line.check_order()
    check_names(unclaimed_names(state), VERBS[command].options)
    given = {**options, **data}
    if options.get("from_backup") is False:
        given |= {"from_backup": None, "into": None}
    given["allow"] = [*_listed(options.get("allow")), *_listed(data.get("allow"))]
    return parse_request(command, with_declared_backup(command, given, environment.spec))


def _refuse_shared_backup(known: _Calls, state: State, request: Request, cluster_name: str) -> None:
    """Refuse a ``--data from_backup`` that would put one cluster's keys into several.

    Raises:
        OptionError: ``option-refused``.
    """
    place = request.from_backup
    if place is None or "from_backup" not in without_unset(state.inventory.override_data):
        return
    from shardwright.backups.control.store import open_store  # only restores need its imports

    others = {call.environment.spec.name for call in known.calls.values() if call.request.from_backup == place}
    if not others - {cluster_name}:
        return
    # No host is logged in to yet, so there the name must tell.
    is_set = bool(cluster_of(place.name)) if is_on_hosts(place) else open_store(place).is_set()
    if is_set:
        names = " and ".join(sorted({*others, cluster_name}))
        text = f"from_backup is one backup, {place}, but it would be restored into {names}"
        hint = "name the directory above it, where each cluster finds its own; or give from_backup to one call"
        raise OptionError("option-refused", text, hint=hint)


def _listed(value: object) -> list[object]:
    if value is None:
        return []
    return list(value) if isinstance(value, list | tuple | set | frozenset) else [value]
