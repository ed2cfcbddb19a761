"""`HostKeys`: judges the key that a host shows, as the ssh program does. Our logins and pyinfra's both use it.

It is stricter in one point: a `@revoked` key is rejected for all hosts, whatever names its line has.
"""

from __future__ import annotations

import threading
import time

import paramiko

from shardwright.adapters import known_hosts
from shardwright.adapters.host_certificate import SUFFIX, Certificate, read_certificate
from shardwright.adapters.known_hosts import AUTHORITY, REVOKED, Entry, fingerprint, line_for, type_for, type_of
from shardwright.adapters.ssh_config import Login
from shardwright.model.host_key import KeyFault, KeyRejected

_SAVING = threading.Lock()


class HostKeys:
    """What the known_hosts files say about one host.

    Args:
        login: its names and files.
        saved_as: the name under which pyinfra saves its key, if that may differ from `login.key_name`.
    """

    def __init__(self, login: Login, saved_as: str = "") -> None:
        self._login = login
        self._name = login.key_alias or login.key_name
        self._saved_as = saved_as or login.key_name
        self._read()

    def _read(self) -> None:
        login = self._login
        entries = list(known_hosts.read_entries(dict.fromkeys((*login.known_hosts, *login.system_known_hosts))))

        def lines(marker: str, name: str) -> list[Entry]:
            return [entry for entry in entries if entry.marker == marker and entry.matches(name)]

        without_port = login.key_alias or login.hostname
        # pyinfra 3.10 saves a new key under the host's name, even if it has an alias.
        self._own = lines("", self._name) or lines("", self._saved_as)
        # A line without the port can vouch for a key, but not contradict one: it may be about another sshd.
        self._accepted = self._own or lines("", without_port)
        self._authorities = lines(AUTHORITY, self._name) + lines(AUTHORITY, without_port)
        self._revoked = [entry for entry in entries if entry.marker == REVOKED]

    @property
    def needs_certificate(self) -> bool:
        """Whether the host's certificate, if it has one, can change the verdict."""
        return bool(self._authorities or self._revoked)

    @property
    def accepts_new(self) -> bool:
        """Whether the ssh configuration says to accept the key of a new host."""
        return self._login.accepts_new

    def ask_for_known_types(self, transport: paramiko.Transport) -> None:
        """Call this before the key exchange: a host has several keys, and shows the first that is asked for."""
        known_types = {type_of(entry.key) for entry in self._accepted}

        def rank(algorithm: str) -> tuple[bool, bool]:
            is_certificate = algorithm.endswith(SUFFIX)
            is_known = type_for(algorithm.removesuffix(SUFFIX)) in known_types
            can_be_checked = is_known or (is_certificate and bool(self._authorities))
            return not can_be_checked, is_certificate != self.needs_certificate

        transport.get_security_options().key_types = sorted(transport.preferred_keys, key=rank)

    def knows(self, key: paramiko.PKey) -> bool:
        """Whether a line vouches for the key or its certificate. If not, the host is a new one.

        Raises:
            KeyRejected: the key is revoked, or the host has another.
        """
        shown, certificate = key.asbytes(), _certificate_of(key)
        self._refuse_revoked(shown, certificate)
        if not self._certificate_fault(certificate):
            return True
        if any(entry.key == shown for entry in self._accepted):
            return True
        if not self._own:
            return False
        expected = next(iter(self.rivals(key)), self._own[0])
        text = (
            f"the ssh host key of {self._name} is not the one in {expected} "
            f"(found {fingerprint(shown)}, expected {fingerprint(expected.key)})"
        )
        if self._authorities:
            text += f", and {self._certificate_fault(certificate)}"
        raise KeyRejected(KeyFault.CHANGED, text, expected.file, self._name)

    def rivals(self, key: paramiko.PKey) -> list[Entry]:
        """The lines that give the host another key of the same type."""
        shown = key.asbytes()
        return [entry for entry in self._own if entry.key != shown and type_of(entry.key) == type_of(shown)]

    def unknown(self, key: paramiko.PKey) -> KeyRejected:
        """The error for a new host, where those are not accepted."""
        files = self._login.known_hosts
        text = f"no ssh host key for {self._name} in {', '.join(files)} (found {fingerprint(key.asbytes())})"
        if not self._authorities:
            return KeyRejected(KeyFault.UNKNOWN, text, files[0])
        text += (
            f"; {self._authorities[0]} has a {AUTHORITY} for it, but {self._certificate_fault(_certificate_of(key))}"
        )
        return KeyRejected(KeyFault.UNCERTIFIED, text, files[0])

    def save(self, key: paramiko.PKey) -> None:
        """Add the key of a new host to the user's first file.

        Raises:
            OSError: the file can't be written, or a parallel login has saved another key.
        """
        with _SAVING:
            self._read()
            if not self.knows(key):
                known_hosts.append(self._login.known_hosts[0], line_for(self._name, key.asbytes()))

    def _refuse_revoked(self, shown: bytes, certificate: Certificate | None) -> None:
        for entry in self._revoked:
            listed = read_certificate(entry.key)
            revoked = listed.key if listed else entry.key
            if revoked == shown:
                subject = "the ssh host key"
            elif certificate and revoked == certificate.authority:
                subject = "the authority behind the host certificate"
            else:
                continue
            text = f"{subject} of {self._name} is {REVOKED} in {entry} ({fingerprint(revoked)})"
            raise KeyRejected(KeyFault.REVOKED, text, entry.file)

    def _certificate_fault(self, certificate: Certificate | None) -> str:
        if certificate is None:
            return "it shows no host certificate"
        if not any(entry.key == certificate.authority for entry in self._authorities):
            return f"its host certificate is from another authority ({fingerprint(certificate.authority)})"
        name = self._login.key_alias or self._login.hostname
        fault = certificate.fault(name.lower(), time.time())
        return f"its host certificate {fault}" if fault else ""


def _certificate_of(key: paramiko.PKey) -> Certificate | None:
    """The certificate that came with the key. It must be for that key, whose possession the host has proved."""
    certificate = read_certificate(key.public_blob.key_blob) if key.public_blob else None
    return certificate if certificate and certificate.key == key.asbytes() else None
