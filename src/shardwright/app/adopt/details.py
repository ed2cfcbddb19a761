"""Reads what `adopt` needs beyond the views of servers: users, all settings, missing commands, clients. Read-only.

Unlike views, details hold passwords. They are never printed.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field

from shardwright.errors import ObservationError, PlanError
from shardwright.model.auth_state import identity_in
from shardwright.model.seat import Seat
from shardwright.model.wire import Command, Reply, ReplyError, Silence
from shardwright.model.wording import listed
from shardwright.ports import Transport
from shardwright.server.accounts import User, users_of, without_stranger
from shardwright.server.error_replies import lacks_right
from shardwright.server.replies import parse_fields, parse_settings, printable, text_of

TIMEOUT = 10.0
_QUESTIONS: tuple[Command, ...] = (
    ("ACL", "LIST"),
    ("CONFIG", "GET", "*"),
    ("INFO", "server", "modules"),
    ("CLIENT", "INFO"),
    ("CLIENT", "LIST"),
    ("ACL", "CAT", "fast"),
    ("ACL", "CAT", "slow"),
)
"""Every command is fast or slow. ACL CAT lists them by their original names, even if they are renamed or disabled."""
_LOCAL_ADDRESS = re.compile(r"(?m)^id=\d+ addr=\S+ laddr=\[?([^/\s]\S*?)\]?:([1-9]\d*) ")
"""The address and port that a client has connected to. Clients of a Unix socket have a path there, or port 0."""
_SAME_MACHINE = re.compile(r" addr=(?:127\.|(\S+):\d+ laddr=\1:\d+ )")


@dataclass(frozen=True, slots=True)
class ServerDetails:
    """What one server reports.

    Attributes:
        users: its users by name.
        config: all its settings, with those of modules, and with passwords.
        missing: the commands that `rename-command` has renamed or disabled.
        modules: the names of its modules. INFO has them even if MODULE is disabled.
        config_file: the path of its configuration; empty if it has none.
        login: the user that shardwright is logged in as.
        own_address: the address at which our connection arrived. Behind NAT, it is not the one that we dialled.
        used_addresses: the same for all clients.
        pid: its process ID.
        is_near: whether our connection came from its own machine.
    """

    users: Mapping[str, User] = field(repr=False)
    config: Mapping[str, str] = field(repr=False)
    missing: frozenset[str] = frozenset()
    modules: frozenset[str] = frozenset()
    config_file: str = ""
    login: str = ""
    own_address: str = ""
    used_addresses: frozenset[str] = frozenset()
    pid: int = 0
    is_near: bool = False


Details = Mapping[Seat, ServerDetails]


def read_details(transport: Transport, seats: Iterable[Seat]) -> dict[Seat, ServerDetails]:
    """Return the details of each server.

    Raises:
        ObservationError: ``adopt-member-silent``.
        PlanError: ``adopt-command-renamed``, ``adopt-login``.
    """
    replies = _ask(transport, dict.fromkeys(seats, _QUESTIONS))
    commands = {seat: _commands(*answer[5:]) for seat, answer in replies.items()}
    known = _ask(transport, {seat: (("COMMAND", "INFO", *names),) for seat, names in commands.items()})
    return {seat: _details(answer, commands[seat], known[seat][0]) for seat, answer in replies.items()}


def read_sentinel_users(transport: Transport, seats: Iterable[Seat]) -> dict[Seat, Mapping[str, User]]:
    """Return the users of each Sentinel. Raises the errors of `read_details`."""
    replies = _ask(transport, dict.fromkeys(seats, _QUESTIONS[:1]))
    return {seat: _users(answer[0]) for seat, answer in replies.items()}


def renamed_error(commands: Collection[str], seats: Iterable[Seat]) -> PlanError:
    """The refusal of servers that lack commands which shardwright can't do without."""
    names = ", ".join(sorted(command.upper() for command in commands))
    return PlanError(
        "adopt-command-renamed",
        f"{names} is renamed or disabled on {listed(seats)}, and shardwright needs it",
        hint="remove its rename-command line, and restart the servers one at a time; then adopt again. "
        "You can deny it to your clients with an ACL rule",
    )


def _ask(transport: Transport, requests: Mapping[Seat, Sequence[Command]]) -> dict[Seat, Sequence[Reply]]:
    replies = {}
    for seat, answer in transport.ask(requests, timeout=TIMEOUT).items():
        if isinstance(answer, Silence):
            raise ObservationError("adopt-member-silent", f"{seat} did not answer: {answer.detail}", hint="adopt again")
        for command, reply in zip(requests[seat], answer, strict=True):
            if isinstance(reply, ReplyError):
                raise _refusal(seat, command, reply)
        replies[seat] = answer
    return replies


def _refusal(seat: Seat, command: Command, reply: ReplyError) -> PlanError:
    if "unknown command" in reply.message and not lacks_right(reply.message):
        return renamed_error([str(command[0])], [seat])
    return PlanError(
        "adopt-login",
        f"{seat} refuses {' '.join(map(str, command[:2]))}: {reply.message}",
        hint="log in as an administrator: --user NAME  with its password",
    )


def _details(replies: Sequence[Reply], commands: Sequence[str], known: Reply) -> ServerDetails:
    info, own_client, clients = map(text_of, replies[2:5])
    login = re.search(r" user=(\S+)", own_client)
    pid = re.search(r"(?m)^process_id:([0-9]{1,10})", info)
    config = parse_settings(replies[1])
    ports = (config.get("port"), config.get("tls-port"))  # a replica lists its link to the primary, too
    return ServerDetails(
        users=_users(replies[0]),
        config=config,
        missing=frozenset(name for name, row in zip(commands, _items(known), strict=True) if row is None),
        modules=frozenset(map(printable, re.findall(r"(?m)^module:name=([^,]+)", info))),
        config_file=parse_fields(info).get("config_file", ""),
        login=login[1] if login else "",
        own_address="".join(address for address, _ in _LOCAL_ADDRESS.findall(own_client)),
        used_addresses=frozenset(address for address, port in _LOCAL_ADDRESS.findall(clients) if port in ports),
        pid=int(pid[1]) if pid else 0,
        is_near=bool(_SAME_MACHINE.search(own_client)),
    )


def _commands(*categories: Reply) -> list[str]:
    names = {text_of(name) for category in categories for name in _items(category)}
    return sorted(name for name in names if "|" not in name)


def _users(reply: Reply) -> dict[str, User]:
    users = without_stranger(users_of(line for line in _items(reply) if isinstance(line, bytes)))
    return {name: user for name, user in users.items() if not identity_in(name)}  # each run derives those


def _items(reply: Reply) -> list[Reply]:
    return reply if isinstance(reply, list) else []
