"""`Identity`: the certificate and the CAs that a process has loaded. Only signatures count, not names or dates."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from functools import cache
from typing import NamedTuple

from cryptography.exceptions import InvalidSignature
from cryptography.x509 import load_pem_x509_certificates

Files = dict[tuple[str, str], str]
"""Texts by host and path."""
FILES = ("tls-cert-file", "tls-ca-cert-file")
"""To set one of these reloads both."""


class Identity(NamedTuple):
    certificate: str
    trusted: str


def loaded(files: Files, host: str, settings: Mapping[str, str]) -> Identity | None:
    """None unless the settings name both files, and the host has them."""
    texts = [files.get((host, settings.get(name, ""))) for name in FILES]
    return Identity(*texts) if all(texts) else None


def shake_hands(client: Identity | None, server: Identity | None, *, mutual: bool = True) -> bool:
    """Whether a new connection works. None is an end without TLS."""
    if client is None or server is None:
        return client is server
    if mutual and not _is_signed(client.certificate, server.trusted):
        return False
    return _is_signed(server.certificate, client.trusted)


@cache
def _is_signed(certificate: str, trusted: str) -> bool:
    for ca in load_pem_x509_certificates(trusted.encode()):
        with suppress(ValueError, InvalidSignature):
            load_pem_x509_certificates(certificate.encode())[0].verify_directly_issued_by(ca)
            return True
    return False
