"""The user's known_hosts, which `strict_host_key: false` writes to."""

from __future__ import annotations

from pathlib import Path

import paramiko
import pytest

from shardwright.adapters import ssh
from shardwright.spec.model import HostSpec, Ssh

OTHER = "other ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIJ0xHcXkVt4kGRgWXz6PTX7Jq3mS8NaZ9rL1eFvYq2bD"


@pytest.mark.parametrize("before", ["", OTHER, f"{OTHER}\n"])
def test_a_new_key_gets_a_line_of_its_own(before: str, tmp_path: Path) -> None:
    known, key = tmp_path / "ssh" / "known_hosts", paramiko.ECDSAKey.generate()
    if before:
        known.parent.mkdir()
        known.write_text(before)
    ssh._AcceptNew(known).missing_host_key(paramiko.SSHClient(), "[10.0.0.1]:2222", key)
    added = f"[10.0.0.1]:2222 {key.get_name()} {key.get_base64()}"
    assert known.read_text().splitlines() == [*([OTHER] if before else []), added]


def test_a_damaged_line_is_named(tmp_path: Path) -> None:
    known = tmp_path / "known_hosts"
    known.write_text(f"{OTHER}[10.0.0.1]:2222 ssh-ed25519 AAAA\n")
    host = HostSpec("h1", "127.0.0.1", (7000,), connect="127.0.0.1", ssh=Ssh(port=1, known_hosts=str(known)))
    with pytest.raises(ConnectionError, match="known_hosts has a damaged line; correct or delete it: other ssh-ed"):
        ssh.log_in(host)
