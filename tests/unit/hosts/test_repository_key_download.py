"""The key of Valkey's repository is fetched from each mirror that apt accepts."""

import ssl
import urllib.request

import pytest

from shardwright.errors import ApplyError
from shardwright.platforms.hosts.bundle.valkey_repository import _pinned_key


def test_the_chain_and_the_name_are_checked_but_not_the_extensions_of_a_ca(monkeypatch: pytest.MonkeyPatch) -> None:
    used = []

    def refuse(_url: str, *, context: ssl.SSLContext | None = None, **_: object) -> None:
        used.append(context or ssl.create_default_context())
        raise ConnectionRefusedError

    monkeypatch.setattr(urllib.request, "urlopen", refuse)
    with pytest.raises(ApplyError, match="could not get"):
        _pinned_key("https://mirror.invalid/key.asc", ())
    (tls,) = used
    assert (tls.verify_mode, tls.check_hostname) == (ssl.CERT_REQUIRED, True)
    assert not tls.verify_flags & ssl.VERIFY_X509_STRICT
