"""Jump hosts, written as for ssh's `ProxyJump`: ``[user@]host[:port]``, several separated by commas.

Unlike those of `ProxyJump`, the jump hosts of `ssh.jump` get the other ssh fields of `cluster.yml`.
"""

from __future__ import annotations

import re
import shlex
from dataclasses import replace

from shardwright.spec.model import HostSpec, Ssh

NONE = "none"
"""Connect directly, whatever the ssh configuration says."""

_HOP = re.compile(
    r"(?:ssh://)?(?:(?P<user>\w[\w.@-]{0,99})@)?"
    r"(?:(?:(?P<name>\w[\w.-]{0,252})|\[(?P<bracketed>[\w:][\w.:-]{0,252})\])(?::(?P<port>[1-9][0-9]{0,4}))?"
    r"|(?P<ipv6>[0-9A-Fa-f]*:[0-9A-Fa-f]*:[0-9A-Fa-f:.]*))",
    re.ASCII,
)


def hops(text: str, login: Ssh) -> tuple[tuple[str, Ssh], ...]:
    """The name and the login of each jump host, starting with the nearest. `login` has what the text does not say.

    Raises:
        ValueError: the text is not a list of jump hosts.
    """
    result = []
    for part in text.split(","):
        match = _HOP.fullmatch(part.strip())
        if match is None or int(match["port"] or 0) > 65_535:
            raise ValueError(f"{part!r} is not [user@]host[:port]")
        port = int(match["port"]) if match["port"] else login.port
        name = match["name"] or match["bracketed"] or match["ipv6"]
        result.append((name, replace(login, user=match["user"] or login.user, port=port, jump=None)))
    return tuple(result)


def jump_hosts(host: HostSpec) -> tuple[tuple[str, Ssh], ...]:
    """The `hops` of the host's `ssh.jump`. If the host is one of them, only those before it."""
    if not host.ssh.jump or host.ssh.jump == NONE:
        return ()
    route = hops(host.ssh.jump, host.ssh)
    for number, (name, login) in enumerate(route):
        if name in (host.name, host.announced, host.connect) and (login.port or 22) == (host.ssh.port or 22):
            return route[:number]
    return route


def jump_of(host: HostSpec) -> str:
    """The jump host next to the host; empty if it has none."""
    route = jump_hosts(host)
    return route[-1][0] if route else ""


def through(host: HostSpec, target: str) -> list[str]:
    """The arguments of a `ProxyCommand` through the host's jump hosts. `target` is host and port: ``[%h]:%p``."""
    words: list[str] = []
    route = jump_hosts(host)
    for number, (name, ssh) in enumerate(route, start=1):
        earlier = shlex.join(words).replace("%", "%%")  # each ssh expands the tokens of its own ProxyCommand
        words = ["ssh", "-W", target if number == len(route) else "[%h]:%p"]
        words += ["-o", "BatchMode=yes", "-o", f"StrictHostKeyChecking={strictness(host)}"]
        words += ["-o", f"ProxyCommand={earlier}"] if earlier else []
        words += ["-o", f"UserKnownHostsFile={ssh.known_hosts}"] if ssh.known_hosts else []
        for flag, value in (("-F", ssh.config), ("-i", ssh.key), ("-l", ssh.user), ("-p", ssh.port)):
            words += [flag, str(value)] if value else []
        words.append(name)
    return words


def strictness(host: HostSpec) -> str:
    """How ssh treats an unknown host key (`StrictHostKeyChecking`). Changed keys are always rejected."""
    return "yes" if host.ssh.strict_host_key else "accept-new"
