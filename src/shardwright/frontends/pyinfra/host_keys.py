"""Makes pyinfra check host keys as ssh does, for all hosts: a script may give the cluster's password to any of them.

pyinfra reads known_hosts only up to its first `@` or damaged line, and knows no wildcards, aliases or system files. It takes
the hosts that it misses for new ones, and by default appends their keys (pyinfra issue 1944). From then on, ssh trusts these
keys too. So for a login from before our first import, that line is taken back before the key is judged.

A job of CI starts without known hosts, so each of its runs would trust whichever machine answers. There, a key that only
pyinfra's default accepts is saved nowhere, and its host gets nothing, unless the spec of the first call accepts it.
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import cache
from weakref import WeakKeyDictionary, WeakSet

from gevent.lock import Semaphore
from paramiko import MissingHostKeyPolicy, PKey, SSHClient, Transport
from pyinfra import logger
from pyinfra.api import Host, State
from pyinfra.api.exceptions import PyinfraError
from pyinfra.context import ctx_state

from shardwright.app.hosts.host_keys import HostKeys, in_ci, keys_of, take_back_key
from shardwright.errors import ObservationError, ShardwrightError, about, merged
from shardwright.frontends.pyinfra import internals, ssh_internals
from shardwright.frontends.pyinfra.command_line import command_line
from shardwright.frontends.pyinfra.ssh_internals import PyinfraLogin
from shardwright.model.host_key import KeyFault, KeyRejected
from shardwright.parallel import run_parallel
from shardwright.platforms.hosts.login_errors import failed_login
from shardwright.spec.model import HostSpec, Ssh

_HINT = "begin the inventory with:  from shardwright.inventory import check_host_keys; check_host_keys()"
_PARALLEL_LOGINS = 8
"""They may share a jump host, whose sshd drops connections while ten others have not logged in yet."""


@dataclass
class _Review:
    """The hosts of one run that we reject, those whose key pyinfra has refused, and what was compared with a spec."""

    rejected: dict[Host, ShardwrightError] = field(default_factory=dict)
    refused_by_pyinfra: set[Host] = field(default_factory=set)
    compared: set[tuple[Ssh, Transport | None]] = field(default_factory=set)


_CHECKED: WeakSet[Transport] = WeakSet()
_REVIEWS: WeakKeyDictionary[State, _Review] = WeakKeyDictionary()
_TURN = Semaphore()
_UNKNOWN: dict[Host, tuple[PyinfraLogin, PKey]] = {}
"""In CI, the hosts with a new key that the user has not chosen to accept."""


def check_host_keys() -> None:
    """From now on, pyinfra checks host keys and certificates as ssh does. For inventory.py or config.py.

    Connections that are open already are checked now. If one is rejected, its next command ends the run.
    """
    _install()
    state = ctx_state.get()  # type: ignore[no-untyped-call]
    if state is not None and state.initialised:
        _review(state)


@cache
def _install() -> None:
    ssh_internals.watch_logins(_before_key_exchange, _before_command)


def refuse_wrong_keys(state: State, members: Mapping[HostSpec, Host]) -> None:
    """Refuse a run in which pyinfra has logged in to a host that we reject. The spec has a say about its `members`.

    Raises:
        ObservationError: ``host-key-changed``, ``host-key-unknown``, or another error of a login.
    """
    review = _review(state)
    for spec, host in members.items():
        transport = ssh_internals.transport_of(host)
        if not (host.connected and transport) or host in review.rejected or (spec.ssh, transport) in review.compared:
            continue
        try:
            _compare_with_spec(spec, host)
        except OSError as error:
            review.rejected[host] = failed_login(spec, error)
        review.compared.add((spec.ssh, transport))
    errors = dict(review.rejected)
    for host, (login, key) in list(_UNKNOWN.items()):
        if host.state is state and host not in errors:
            errors[host] = _login_error(host, login, _keys(login).unknown(key))
    if errors:
        raise merged(list(errors.values()), subject="checks or changes")


def _compare_with_spec(spec: HostSpec, host: Host) -> None:
    """Raise `KeyRejected` if `ssh.known_hosts` contradicts the host's key. Accept a new key if the spec does."""
    is_in_file = False
    # If the inventory names a file, the login was judged by that one.
    if spec.ssh.known_hosts and not host.data.get("ssh_known_hosts_file"):
        # A jump host only forwards the encrypted connection.
        for login, key in ssh_internals.shown_keys(host)[:1]:
            keys = _keys_in(spec.ssh.known_hosts, login)
            try:
                is_in_file = keys.knows(key)
            except KeyRejected as error:
                # This login has not asked for the types in that file, so a key of another type proves nothing.
                if error.fault is KeyFault.REVOKED or keys.rivals(key):
                    raise
    if host in _UNKNOWN and (is_in_file or not spec.ssh.strict_host_key):
        login, key = _UNKNOWN[host]
        _keys(login).save(key)
        del _UNKNOWN[host]


def misread_known_hosts(host: Host) -> ShardwrightError | None:
    """For a host that passes our check: the error if pyinfra has refused its key before that."""
    if host not in _review(host.state).refused_by_pyinfra:
        return None
    text = about(
        host.name,
        "known_hosts vouches for its ssh host key, but pyinfra has refused it. By itself, pyinfra knows no "
        "host certificates, wildcards or second keys, and stops reading at a @cert-authority, @revoked or damaged line",
    )
    return ObservationError("host-key-unknown", text, hint=_HINT)


def _keys(login: PyinfraLogin) -> HostKeys:
    return keys_of(login.name, login.ssh, hostname=login.hostname, files=login.files, saved_as=login.saved_as)


def _keys_in(file: str, login: PyinfraLogin) -> HostKeys:
    return _keys(replace(login, files=(file,), ssh=replace(login.ssh, known_hosts=file)))


def _login_error(host: Host, login: PyinfraLogin, error: Exception) -> ShardwrightError:
    return failed_login(HostSpec(host.name, login.hostname, ()), error)


def _hold_back(login: PyinfraLogin, keys: HostKeys, key: PKey) -> bool:
    """In CI, note a new key as unknown, unless the user has chosen to accept such keys. Returns whether it is noted."""
    host = login.host
    # For a jump host, pyinfra has no default that accepts new keys.
    if host is None or not in_ci() or keys.accepts_new or host.data.get("ssh_strict_host_key_checking"):
        return False
    _UNKNOWN[host] = login, key
    return True


def _before_key_exchange(login: PyinfraLogin, client: SSHClient, transport: Transport) -> None:
    keys = _keys(login)
    keys.ask_for_known_types(transport)
    client.set_missing_host_key_policy(_Check(login, keys))
    _CHECKED.add(transport)


class _Check(MissingHostKeyPolicy):
    """Judges each key, since the client knows none. The user's `StrictHostKeyChecking` decides about new hosts."""

    def __init__(self, login: PyinfraLogin, keys: HostKeys) -> None:
        self._login = login
        self._keys = keys

    def missing_host_key(self, client: SSHClient, hostname: str, key: PKey) -> None:  # noqa: ARG002
        try:
            if self._keys.knows(key):
                return
            is_held_back = _hold_back(self._login, self._keys, key)
            # The spec may still accept the key, but it comes too late for what the login itself sends.
            if self._login.is_strict or (is_held_back and self._login.has_secret):
                raise self._keys.unknown(key)
        except KeyRejected:
            client.close()
            raise
        if is_held_back:
            return
        ssh_internals.announce_new_key(self._login, client, key)
        if self._login.saves_new:
            self._keys.save(key)


def _before_command(host: Host) -> None:
    """The facts of the user's operations may come before our first call, and carry the password for sudo."""
    if host not in _review(host.state).rejected and host not in _UNKNOWN:
        return
    try:
        refuse_wrong_keys(host.state, {})
    except ShardwrightError as error:
        line = command_line()
        if line is None:
            raise
        line.refuse(error)


def _review(state: State) -> _Review:
    with _TURN:
        if state not in _REVIEWS:
            _REVIEWS[state] = _review_logins(state)
        return _REVIEWS[state]


def _review_logins(state: State) -> _Review:
    review = _Review()
    routes: dict[Host, list[tuple[PyinfraLogin, PKey]]] = {}
    for host in state.inventory:
        transport = ssh_internals.transport_of(host)
        if transport is not None and transport not in _CHECKED:
            routes[host] = ssh_internals.shown_keys(host)

    def reject(host: Host, error: Exception) -> None:
        login, _ = routes[host][0]
        review.rejected[host] = _login_error(host, login, error)

    # All lines go first, because hosts may share a jump host or an address.
    for host, route in routes.items():
        for login, key in route:
            if ssh_internals.has_refused(login, key):
                review.refused_by_pyinfra.add(host)
            try:
                take_back_key(login.files[0], ssh_internals.new_names(login), key.asbytes())
            except OSError as error:
                # If pyinfra could not write the file either, its login has failed.
                if host.connected:
                    reject(host, error)

    def judge(host: Host) -> None:
        try:
            settled = [_settle(login, key) for login, key in routes[host]]
            if not all(settled):
                ssh_internals.replace_connection(host)
        except (OSError, PyinfraError) as error:
            reject(host, error)

    run_parallel(judge, [host for host in routes if host.connected], limit=_PARALLEL_LOGINS)
    for host in review.rejected:
        internals.forget_sessions(host)
        internals.ssh_client(host).close()
    return review


def _settle(login: PyinfraLogin, key: PKey) -> bool:
    """Accept the key if it is known or new. Otherwise only another login can tell, which asks for the right type."""
    keys = _keys(login)
    with suppress(KeyRejected):
        is_known = keys.knows(key)
        if is_known and (rivals := keys.rivals(key)):
            logger.warning(
                f"{rivals[0]} has another key for {login.saved_as}. An earlier run of pyinfra may have added the current "
                f"one unchecked. Delete the wrong line, and {_HINT}"
            )
        if keys.needs_certificate:
            return False
        if not is_known and not _hold_back(login, keys, key) and login.saves_new:
            keys.save(key)
        return True
    return False
