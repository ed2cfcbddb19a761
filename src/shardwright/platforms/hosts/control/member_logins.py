"""Reads whose members a host has. This comes before its inspection, which already needs the wanted files."""

from __future__ import annotations

import re
import secrets
import shlex
from collections.abc import Collection
from dataclasses import dataclass, field
from ipaddress import ip_address

from shardwright.errors import ShardwrightError
from shardwright.model.auth_state import MEMBER_PREFIX, SIDECAR, identity_in
from shardwright.model.secret import Secret
from shardwright.platforms.hosts.blueprint.paths import HostPaths
from shardwright.platforms.hosts.state.host_questions import script_text
from shardwright.platforms.hosts.state.parse import proc_address
from shardwright.ports import Shell
from shardwright.spec.model import ClusterSpec, HostSpec

SECONDS = 30.0


@dataclass(frozen=True, slots=True)
class MemberLogins:
    """The servers and Sentinels of one host.

    Attributes:
        identities: those that their files log in with.
        installed: the ports of those that a deploy has started before.
        listening: those of their ports on which any program listens. Only read if there are no `identities`.
        has_way_back: whether one can still be given back to the service that it was taken over from.
        sidecar_lines: the line of the sidecars' user in each file.
    """

    identities: frozenset[str]
    installed: frozenset[int]
    listening: frozenset[int]
    has_way_back: bool
    sidecar_lines: tuple[str, ...] = field(default=(), repr=False)


def read_member_logins(spec: ClusterSpec, host: HostSpec, ports: Collection[int], shell: Shell) -> MemberLogins | None:
    """None if the host does not tell. Whatever needs that host reports why."""
    directory = shlex.quote(str(HostPaths.of(spec).config))
    try:
        output = shell.read(
            host, f"set -- {directory} {MEMBER_PREFIX} {SIDECAR}\n{script_text('member_logins.sh')}", seconds=SECONDS
        )
    except ShardwrightError:
        return None
    if not output.ok:
        return None
    identities, notes, listening = set(), set(), set()
    sidecar_lines = []
    for line in output.lines:
        kind, _, value = line.partition(" ")
        if kind == "user":
            identities.add(identity_in(value))
        elif kind == "sidecar":
            sidecar_lines.append(value)
        elif kind == "note":
            notes.add(value)
        elif kind == "listener":
            digits, _, port = value.partition(":")
            address = ip_address(proc_address(digits))
            if address.is_unspecified or address == ip_address(host.address):
                listening.add(int(port, 16))
    return MemberLogins(
        frozenset(identities - {""}),
        frozenset(port for port in ports if f"{port}.expected" in notes),
        frozenset(listening.intersection(ports)),
        any(f"{port}.give-back" in notes for port in ports),
        tuple(sidecar_lines),
    )


def read_sidecar_password(spec: ClusterSpec, host: HostSpec, shell: Shell) -> Secret | None:
    """The password in the start scripts of a host's exporters and proxies; None if they have none of ours.

    Raises:
        ObservationError: see `Shell.read`.
    """
    directory, pad = shlex.quote(str(HostPaths.of(spec).config)), secrets.token_hex(64)
    output = shell.read(host, f"set -- {directory} {pad}\n{script_text('sidecar_password.sh')}", seconds=SECONDS)
    masked = next((line for line in output.lines if re.fullmatch("([0-9a-f]{64}){1,2}", line)), None)
    if masked is None:
        return None
    digits = "".join(f"{(int(digit, 16) - int(offset, 16)) % 16:x}" for digit, offset in zip(masked, pad, strict=False))
    is_of_haproxy = len(digits) == len(pad)
    return Secret(bytes.fromhex(digits).decode(errors="replace") if is_of_haproxy else digits)
