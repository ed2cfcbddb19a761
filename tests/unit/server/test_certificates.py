"""Certificates that the tool makes are judged by openssl; those that openssl makes badly are judged by the tool."""

from __future__ import annotations

from datetime import timedelta
from pathlib import Path

import pytest
from tests.kit.projects.certificates import Authority, openssl

from shardwright.model.certificates import Leaf
from shardwright.model.secret import Secret
from shardwright.server.certificates import current_time, days_left, faults, new_ca, new_leaf

HOST = "10.0.0.1"
NOW = current_time()


def read(files: tuple[Path, Path]) -> Leaf:
    return Leaf(files[0].read_text(), Secret(files[1].read_text()))


@pytest.mark.parametrize("purpose", ["sslserver", "sslclient"])
@pytest.mark.parametrize("address", [HOST, "2001:db8::1"])
def test_openssl_accepts_what_is_made(tmp_path: Path, purpose: str, address: str) -> None:
    ca = new_ca("cache", NOW)
    leaf = new_leaf(ca, (address, "h1"), NOW)
    (tmp_path / "ca").write_text(ca.certificate)
    (tmp_path / "leaf").write_text(leaf.pem)
    words = ["-x509_strict", "-CAfile", tmp_path / "ca", "-purpose", purpose, "-verify_ip", address]
    assert openssl("verify", *words, tmp_path / "leaf").endswith(": OK\n")
    assert faults(ca.certificate, leaf, address, NOW) == ()
    assert 364 < days_left(leaf.certificate, NOW) <= 365


def test_each_fault_has_its_code(tmp_path: Path) -> None:
    ours, other = Authority(tmp_path), Authority(tmp_path, "other")
    good = ours.leaf("good", HOST)
    between = Authority(tmp_path, "between", ours)
    encrypted = tmp_path / "encrypted.key"
    openssl("pkcs8", "-topk8", "-in", good[1], "-out", encrypted, "-passout", "pass:secret")

    def found(leaf: Leaf, days: float = 0) -> list[str]:
        then = current_time() + timedelta(days=days)
        return [fault.code for fault in faults(ours.cert.read_text(), leaf, HOST, then)]

    assert found(read(good)) == []
    assert found(read(good), 366) == ["tls-expired"]
    assert found(read(good), -1) == ["tls-not-yet-valid"]
    assert found(read(ours.leaf("h2", "10.0.0.2"))) == ["tls-name-mismatch"]
    assert found(read(ours.leaf("server", HOST, usage="serverAuth"))) == ["tls-usage"]
    assert found(read(other.leaf("foreign", HOST))) == ["tls-wrong-ca"]
    assert found(read((good[0], other.key))) == ["tls-key-mismatch"]
    assert found(read((good[0], encrypted))) == ["tls-key-encrypted"]
    assert found(read((good[0], good[0]))) == ["tls-not-pem"]
    assert found(read((good[1], good[1]))) == ["tls-not-pem"]

    last = read(between.leaf("last", HOST))
    assert found(last) == ["tls-wrong-ca"]
    assert found(Leaf(last.certificate + between.cert.read_text(), last.key)) == []
