"""The Redis commands for each step. Pure; `parsing` reads the replies."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from shardwright.model.auth_state import DEFAULT
from shardwright.model.login import Login
from shardwright.model.plan import Configure, ForceFullResync, Promote, Replicate, Step
from shardwright.model.seat import Seat
from shardwright.model.security_steps import AdmitPassword, LimitUsers, RenewLogin, RetirePassword, SetUsers
from shardwright.model.sentinel_steps import Detach, EndFailover, ForgetLost, Monitor, StopMonitoring, TellPassword
from shardwright.model.wire import Command
from shardwright.modes.sentinel.sentinel_users import alias_commands, sent_login, sentinel_security
from shardwright.modes.sentinel.state import RELEASED
from shardwright.modes.sentinel.topology import ANNOUNCED_IP, Topology
from shardwright.ports import Addresses
from shardwright.server import users
from shardwright.server.commands import (
    DETACH_SETTINGS,
    RELEASE_WRITES,
    RESET_STATISTICS,
    REWRITE_CONFIGURATION,
    close_sessions,
    config_set,
    config_set_all,
    hold_writes,
)
from shardwright.server.greeting_ban import lift_ban
from shardwright.server.leaked_passwords import password_of
from shardwright.server.logins import admit_commands
from shardwright.server.temporary_settings import configure_commands
from shardwright.spec.model import Security

CLOSE_CLIENTS: tuple[Command, ...] = (("CLIENT", "KILL", "TYPE", "normal"), ("CLIENT", "KILL", "TYPE", "pubsub"))
SAVE_SENTINEL: Command = ("SENTINEL", "FLUSHCONFIG")
"""A Sentinel writes and syncs its file, or says that it failed."""
PASSWORDS_ASKED: tuple[Command, ...] = (("ACL", "LIST"), ("SENTINEL", "CONFIG", "GET", "sentinel-*"))
"""Read-only: the users of a Sentinel, with the hashes of their passwords, and the login that it uses for other
Sentinels."""
_PROMOTE: tuple[Command, ...] = (("REPLICAOF", "NO", "ONE"), ("CONFIG", "REWRITE"))
_DETACH: tuple[Command, ...] = (
    # A Sentinel that still knows the server attaches it again. Those that forgot it can't reach this address.
    config_set(ANNOUNCED_IP, RELEASED),
    config_set_all(DETACH_SETTINGS.items()),
    *_PROMOTE,
    *CLOSE_CLIENTS,
)


def commands(step: Step, topology: Topology, addresses: Addresses, login: Login | None) -> tuple[Command, ...]:
    """The commands that carry out `step` on its server or Sentinel.

    Args:
        step: the step to carry out.
        topology: what `cluster.yml` asks for.
        addresses: knows the current IP address and port of each server.
        login: the login that Sentinels use for servers; None if they send none.

    Raises:
        ValueError: this mode has no such step, or its commands are not fixed.
        ObservationError: a server has no address.
    """
    name = topology.primary_name
    match step:
        case Replicate(node=node, primary=primary):
            own = config_set(ANNOUNCED_IP, addresses.endpoint(node).host)  # see _DETACH
            # A run that died during a failover has left the old primary paused.
            return own, *follow(primary, addresses), RELEASE_WRITES
        case ForceFullResync(primary=primary):
            # As a primary, it starts a history of its own. In the transaction, no client or Sentinel sees that role.
            at = addresses.endpoint(primary)
            return ("MULTI",), ("REPLICAOF", "NO", "ONE"), ("REPLICAOF", at.host, at.port), RESET_STATISTICS, ("EXEC",)
        case Monitor(primary=primary):
            at = addresses.endpoint(primary)
            watch: Command = ("SENTINEL", "MONITOR", name, at.host, at.port, topology.quorum)
            # A Sentinel that stops watching a primary also forgets its password. So each new watch sets it.
            words = ("auth-user", login.user, "auth-pass", login.password) if login is not None else ()
            options = (word for option in topology.options for word in option)
            return watch, ("SENTINEL", "SET", name, *words, *options)
        case Configure(node=node, setting=option, value=value):
            return (set_option(name, option, value),) if node in topology.sentinels else configure_commands(step)
        case EndFailover(users=banned):
            return RELEASE_WRITES, *(lift_ban(user, rules) for user, rules in banned)
        case ForgetLost():
            return (("SENTINEL", "RESET", name),)
        case StopMonitoring():
            return (("SENTINEL", "REMOVE", name),)
        case Promote() | Detach():
            return _PROMOTE if isinstance(step, Promote) else _DETACH
        case _:
            raise ValueError(f"a {type(step).__name__} has no fixed commands with Sentinels")


def fail_over(name: str) -> Command:
    """Tell a Sentinel to replace the primary `name`. The primary hears of it only later."""
    return ("SENTINEL", "FAILOVER", name)


def greeting(peer: Mapping[str, str], name: str, primary: tuple[str, int], epoch: int, primary_epoch: int) -> Command:
    """The message by which the Sentinel `peer` tells another one its epoch, and that of the primary `name`."""
    fields = (peer["ip"], peer["port"], peer["runid"], epoch, name, *primary, primary_epoch)
    return ("PUBLISH", "__sentinel__:hello", ",".join(map(str, fields)))


def request_vote(primary: tuple[str, int], epoch: int, run_id: str) -> Command:
    """Ask a Sentinel to vote for the Sentinel `run_id`. It takes the epoch if its own is lower."""
    return ("SENTINEL", "IS-MASTER-DOWN-BY-ADDR", *primary, epoch, run_id)


def set_option(name: str, option: str, value: str | int) -> Command:
    """Change an option that a Sentinel has for the primary `name`."""
    return ("SENTINEL", "SET", name, option, value)


def follow(primary: Seat, addresses: Addresses) -> tuple[Command, ...]:
    """Make a server a replica of `primary`, also after its next start."""
    at = addresses.endpoint(primary)
    return ("REPLICAOF", at.host, at.port), REWRITE_CONFIGURATION


def step_down(successor: Seat, addresses: Addresses) -> tuple[Command, ...]:
    """Make a paused primary a replica of its successor.

    This closes its client connections: they must find the new primary. In the transaction, none gets an error reply.
    """
    return (
        ("MULTI",),
        *follow(successor, addresses),
        *CLOSE_CLIENTS,
        ("EXEC",),
        RELEASE_WRITES,
    )


def let_writes_through(closed_first: Iterable[int], pause: Command) -> tuple[Command, ...]:
    """Close these clients, carry out the paused writes of the others, and `pause` again before they can send more.

    A server resumes clients between two reads of 16 KiB. So the commands need one between them that fills several reads.
    """
    kills = (("CLIENT", "KILL", "ID", client) for client in closed_first)
    return *kills, RELEASE_WRITES, ("PING", "x" * 40_000), pause


def shorten_pause(milliseconds: int) -> tuple[Command, ...]:
    """Let a pause of writes end after this time. By itself, a new pause can only prolong it."""
    return ("MULTI",), RELEASE_WRITES, hold_writes(milliseconds), ("EXEC",)


def renew_server_login(step: RenewLogin, name: str, security: Security) -> Command:
    """The first part of this step: the password for the servers."""
    return ("SENTINEL", "SET", name, "auth-pass", password_of(step.owner, security))


def password_commands(step: Step, name: str, security: Security) -> tuple[Command, ...]:
    """The commands of a step that changes users and passwords of a Sentinel. `name` is the name of the primary.

    `sentinel-pass`, the password for other Sentinels, is set last. If it is the new one, the whole step was done.
    """
    match step:
        case AdmitPassword() | RetirePassword(closing=True):
            return admit_commands(security)
        case SetUsers(users=names):
            # Clients that came without a password must not get the new rights of `default`.
            closing = (*admit_commands(security), close_sessions(DEFAULT)) if DEFAULT in names else ()
            return *closing, *users.set_commands(sentinel_security(security), names), *alias_commands(security, names)
        case LimitUsers(users=names):
            return *users.limit_commands(sentinel_security(security), names), *alias_commands(security, names)
        case TellPassword():
            login = sent_login(security)
            user, password = (login.user, login.password) if login is not None else ("", "")
            return (
                ("SENTINEL", "SET", name, "auth-user", user, "auth-pass", password),
                ("SENTINEL", "CONFIG", "SET", "sentinel-user", user),
                ("SENTINEL", "CONFIG", "SET", "sentinel-pass", password),
            )
        case RenewLogin(owner=owner):
            for_peers = ("SENTINEL", "CONFIG", "SET", "sentinel-pass", password_of(owner, security))
            return renew_server_login(step, name, security), for_peers
        case RetirePassword():
            return (users.retire_command(security.default),)
        case _:
            raise ValueError(f"a {type(step).__name__} changes no password of a Sentinel")
