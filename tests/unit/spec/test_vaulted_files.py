"""A file of ansible-vault, as a program sees it that is given its path."""

import subprocess

import pytest

from shardwright.errors import OptionError
from shardwright.spec.local_files.vaulted_files import plain_file, without_vault

ENCRYPTED = b"$ANSIBLE_VAULT;1.1;AES256\n3031\n"


def test_another_program_reads_the_plain_content_only_during_the_block(tmp_path):
    (tmp_path / "key").write_bytes(ENCRYPTED)
    with plain_file(tmp_path / "key", {ENCRYPTED: b"the key\n"}.get) as path:
        assert subprocess.run(["cat", path], capture_output=True, timeout=10, check=True).stdout == b"the key\n"
        assert path.stat().st_mode & 0o777 == 0o600
    assert not path.exists()
    assert [file.read_bytes() for file in tmp_path.iterdir()] == [ENCRYPTED]


def test_a_run_without_the_vaults_password_names_the_file(tmp_path):
    (tmp_path / "key").write_bytes(ENCRYPTED)
    with (
        pytest.raises(OptionError, match="key is encrypted with ansible-vault"),
        plain_file(tmp_path / "key", without_vault),
    ):
        pass
