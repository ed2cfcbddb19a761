"""Reads and checks an OpenSSH host certificate. paramiko negotiates one, but uses only the key inside it."""

from __future__ import annotations

from dataclasses import dataclass

import paramiko
from paramiko.pkey import UnknownKeyType

from shardwright.adapters.known_hosts import fits, type_of

SUFFIX = "-cert-v01@openssh.com"
"""The end of the name of each type of certificate."""
_FOR_HOSTS = 2
_ALGORITHMS = ("ssh-ed25519", "ecdsa-sha2-", "rsa-sha2-")
"""How the names of accepted signatures begin. Like ssh, we accept none with SHA-1."""


@dataclass(frozen=True, slots=True)
class Certificate:
    """The fields that decide about a login. Keys are in the wire format, and times in seconds since 1970."""

    key: bytes
    purpose: int
    principals: tuple[str, ...]
    valid_after: int
    valid_before: int
    critical_options: bytes
    authority: bytes
    signed_part: bytes
    signature: bytes

    def fault(self, name: str, now: float) -> str:
        """Why it does not vouch for this host, even if its authority is trusted; empty if it does."""
        algorithm = type_of(self.signature)
        if not algorithm.startswith(_ALGORITHMS):
            return f"is signed with {algorithm!r}, which is not supported"
        if not self._is_signed():
            return "has a wrong signature"
        if self.purpose != _FOR_HOSTS:
            return "is for a user"
        if now < self.valid_after:
            return "is not valid yet"
        if now >= self.valid_before:
            return "has expired"
        # Its owner could pose as any host. OpenSSH rejects it since 10.3.
        if not self.principals:
            return f"has no principals, wanted {name!r} (sign it again, with ssh-keygen's option -n)"
        if not any(fits(principal, name) for principal in self.principals):
            return f"is for {', '.join(map(repr, self.principals))}, not for {name!r}"
        if self.critical_options:
            return "has critical options"
        return ""

    def _is_signed(self) -> bool:
        try:
            authority = paramiko.PKey.from_type_string(type_of(self.authority), self.authority)
            return authority.verify_ssh_sig(self.signed_part, paramiko.Message(self.signature))
        except paramiko.SSHException, UnknownKeyType, ValueError, OverflowError:
            return False


def read_certificate(blob: bytes) -> Certificate | None:
    """The certificate in this wire format; None for a plain key. A damaged one has a `fault`."""
    kind = type_of(blob)
    if not kind.endswith(SUFFIX):
        return None
    message = paramiko.Message(blob)
    message.get_binary()  # its type
    message.get_binary()  # a nonce
    key = paramiko.Message()
    key.add_string(kind.removesuffix(SUFFIX))
    key_fields = 1 if kind.startswith("ssh-ed25519") else 2
    for _ in range(key_fields):
        key.add_string(message.get_binary())
    message.get_int64()  # its serial number
    purpose = message.get_int()
    message.get_binary()  # its ID
    names = paramiko.Message(message.get_binary()[: len(blob)])  # paramiko pads a field that is cut short
    principals = []
    while names.get_remainder():
        principals.append(names.get_binary().decode(errors="replace"))
    valid_after = message.get_int64()
    valid_before = message.get_int64()
    critical_options = message.get_binary()
    message.get_binary()  # extensions
    message.get_binary()  # reserved
    authority = message.get_binary()
    signed_part = message.get_so_far()
    return Certificate(
        key=key.asbytes(),
        purpose=purpose,
        principals=tuple(principals),
        valid_after=valid_after,
        valid_before=valid_before,
        critical_options=critical_options,
        authority=authority,
        signed_part=signed_part,
        signature=message.get_binary(),
    )
